//! Which Secrets the shell has to look up before it asks for a plan.

use std::collections::BTreeSet;

use crds::{EtcdBackup, EtcdCluster, EtcdUser};

use crate::pki::{self, Role, Source};
use crate::resources::store_secrets;
use crate::user::secret_names;

/// Names of the Secrets `Observed.secrets` should hold for a cluster: its own, those of `spec.tls`, and those of the cluster it joins
/// or the store it begins from. `source` is the `EtcdBackup` that `spec.bootstrap` names, if it exists.
pub fn wanted_secrets(cluster: &EtcdCluster, source: Option<&EtcdBackup>) -> Vec<String> {
    let mut wanted: BTreeSet<String> = pki::secrets(cluster).into_iter().collect();
    let auth = cluster.spec.auth.as_ref().and_then(|auth| auth.root_password_secret_ref.as_ref());
    wanted.extend(auth.map(|secret| secret.name.clone()));
    wanted.extend(cluster.spec.joined().map(|join| join.client_secret_ref.name.clone()));
    let from = cluster.spec.restored_from();
    let stores = [from.and_then(|f| f.store.as_ref()), source.map(|s| &s.spec.store)];
    for store in stores.into_iter().flatten() {
        wanted.extend(store_secrets(store).into_iter().map(|secret| secret.name));
    }
    wanted.into_iter().collect()
}

/// Names of the Secrets `ObservedBackup.secrets` should hold: those of its store, and the operator's of its
/// cluster. None for a backup that will have no Job any more, so that it costs no reads for as long as it is kept.
pub fn wanted_backup_secrets(backup: &EtcdBackup, cluster: Option<&EtcdCluster>) -> Vec<String> {
    if backup.is_at_rest() {
        return Vec::new();
    }
    let mut wanted: BTreeSet<String> =
        store_secrets(&backup.spec.store).into_iter().map(|secret| secret.name).collect();
    wanted.extend(cluster.map(|cluster| cluster.names().operator_secret()));
    wanted.into_iter().collect()
}

/// Names of the Secrets `ObservedUser.secrets` should hold: its own, and those by which its cluster signs and trusts. None for a
/// user that goes.
pub fn wanted_user_secrets(user: &EtcdUser, cluster: Option<&EtcdCluster>) -> Vec<String> {
    let mut wanted = secret_names(user);
    if wanted.is_empty() || user.metadata.deletion_timestamp.is_some() {
        return Vec::new();
    }
    if let Some(cluster) = cluster {
        let names = cluster.names();
        let is_signed = pki::source(cluster.spec.tls.as_ref(), &names, Role::Client) == Source::Operator;
        wanted.push(names.operator_secret());
        wanted.extend(is_signed.then(|| names.ca_secret()));
    }
    wanted
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn authorities_that_sign_nothing_are_not_looked_up() {
        let secret = |name: &str| json!({"name": name});
        let provided = json!({"serverSecretRef": secret("a"), "clientSecretRef": secret("b"), "operatorSecretRef": secret("c")});
        let of = |tls: serde_json::Value| {
            let spec = json!({"replicas": 3, "tls": tls});
            wanted_secrets(&EtcdCluster::new("core", serde_json::from_value(spec).unwrap()), None)
        };
        let own = [
            "core-client-tls",
            "core-operator-tls",
            "core-peer-authority",
            "core-peer-tls",
            "core-server-tls",
        ];
        let wanted = |more: &[&str]| {
            let mut all: Vec<String> =
                own.into_iter().chain(more.iter().copied()).map(str::to_owned).collect();
            all.sort();
            all
        };
        assert_eq!(of(json!(null)).len(), 6);
        assert_eq!(of(json!({"provided": provided})), wanted(&["a", "b", "c"]));
        assert_eq!(of(json!({"issuerRef": {"name": "ca"}})), wanted(&["core-server-tls-issued", "core-ca"]));
    }
}
