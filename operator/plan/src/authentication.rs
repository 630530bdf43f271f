//! `spec.auth`: whether clients have to be users.
//!
//! Authentication is switched on only once it locks no user out: every `EtcdUser` of the cluster is ready, and what shows the
//! common certificate of the cluster's clients is a user, too. The operator itself is root, whom etcd always lets in.

use std::collections::BTreeMap;

use crds::cluster::Auth;
use crds::store::NameRef;
use crds::user::{Access, Credential, EtcdUserSpec, Permission, SecretLayout};
use crds::{EtcdCluster, EtcdUser, Reason};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::action::Action;
use crate::facts::{Facts, Step};
use crate::observed::{PasswordAnswer, ReadAnswer, authentication};
use crate::pki::{ROOT, Role, Source, common_name_in, source, value};
use crate::reading::Reading;
use crate::resources::volume_owner;
use crate::user::is_ready;
use crate::waiting::Waiting;

/// Key of the Secret with the password of root.
const PASSWORD: &str = "password";
/// Longest password in bytes: what takes its hash ignores the rest.
const PASSWORD_BYTES_MAX: usize = 72;

/// The next step to authentication as the spec wants it.
pub fn step(facts: &Facts<'_>) -> Step {
    let Some(wanted) = &facts.cluster.spec.auth else { return Step::Rest };
    // The members would refuse it, and the condition says why; or clients of former members still have to move.
    let is_refused = facts.observed.linearizable_read == Reading::Fresh(ReadAnswer::Denied);
    if is_refused || facts.company().is_some() {
        return Step::Rest;
    }
    let Some(now) = authentication(&facts.observed.answers) else {
        return if wanted.is_enabled() { untold(facts) } else { Step::Rest };
    };
    if !wanted.is_enabled() {
        return if now.enabled { Step::Act(Action::DisableAuthentication) } else { Step::Rest };
    }
    if let Err(waiting) = password_of_root(wanted, &facts.observed.secrets) {
        return Step::Wait(waiting);
    }
    if !now.enabled {
        return not_root(facts)
            .or_else(|| locked_out(facts))
            .map_or(Step::Act(Action::EnableAuthentication), Step::Wait);
    }
    match facts.observed.root_password {
        Some(PasswordAnswer::Wrong) => Step::Act(Action::SetRootPassword),
        Some(PasswordAnswer::Unused) => Step::Wait(Waiting::Human {
            reason: Reason::RootWithoutPassword,
            message: "the user root was made without a password, and etcd gives it none while authentication is on; set \
                      spec.auth.enabled to false, wait until status.auth says so, and set it to true"
                .to_owned(),
        }),
        Some(PasswordAnswer::Right) | None => Step::Rest,
    }
}

/// Members of an image that knows nothing of users do not tell whether they have authentication enabled.
fn untold(facts: &Facts<'_>) -> Step {
    if !facts.all_serving().any(|(_, member)| member.process.is_some() && !member.is_learner) {
        return Step::Rest;
    }
    let message = "spec.auth is for a newer image than that of the members, which do not tell whether authentication is on; \
                   set spec.updatePolicy to Automatic, or spec.image"
        .to_owned();
    Step::Wait(Waiting::Human { reason: Reason::UpdateWaits, message })
}

/// The password that the spec gives to root, if it gives one.
pub fn root_password(cluster: &EtcdCluster, secrets: &BTreeMap<String, Secret>) -> Option<String> {
    password_of_root(cluster.spec.auth.as_ref()?, secrets).ok()?
}

fn password_of_root(auth: &Auth, secrets: &BTreeMap<String, Secret>) -> Result<Option<String>, Waiting> {
    let Some(NameRef { name }) = &auth.root_password_secret_ref else { return Ok(None) };
    let trouble = |reason, message: String| Err(Waiting::Human { message, reason });
    let Some(secret) = secrets.get(name) else {
        let message = format!(
            "Secret {name} (spec.auth.rootPasswordSecretRef) does not exist; create it with the key {PASSWORD}"
        );
        return trouble(Reason::SecretMissing, message);
    };
    let password = String::from_utf8(value(secret, PASSWORD)).unwrap_or_default();
    if password.is_empty() || password.len() > PASSWORD_BYTES_MAX {
        let message = format!(
            "Secret {name} (spec.auth.rootPasswordSecretRef) needs the key {PASSWORD} with a text of 1 to \
             {PASSWORD_BYTES_MAX} bytes"
        );
        return trouble(Reason::SecretMalformed, message);
    }
    Ok(Some(password))
}

/// The operator itself would lose access if authentication were switched on now.
fn not_root(facts: &Facts<'_>) -> Option<Waiting> {
    let name = facts.names().operator_secret();
    let shown = common_name_in(facts.observed.secrets.get(&name)?);
    let user = match shown {
        Some(user) if user == ROOT => return None,
        Some(user) => format!("of the user {user}"),
        None => "of no user".to_owned(),
    };
    let message = format!(
        "authentication stays off, since the certificate in Secret {name} is {user}, and the operator could not repair, \
         scale or back up; {}",
        how_to_be_root(facts)
    );
    Some(Waiting::Human { reason: Reason::CertificateInvalid, message })
}

/// What a person does so that the certificate of the operator is made out to root.
pub(crate) fn how_to_be_root(facts: &Facts<'_>) -> String {
    match source(facts.cluster.spec.tls.as_ref(), facts.names(), Role::Operator) {
        Source::Operator | Source::CertManager { .. } => "the operator is replacing it".to_owned(),
        Source::User { secret, field } => {
            format!("put one with the common name {ROOT} into Secret {secret} ({field})")
        }
    }
}

/// Who would lose access if authentication were switched on now.
fn locked_out(facts: &Facts<'_>) -> Option<Waiting> {
    let name = |user: &EtcdUser| user.metadata.name.clone().unwrap_or_default();
    let users = facts.observed.users.iter().filter(|user| user.metadata.deletion_timestamp.is_none());
    let mut unready = users.filter(|user| !is_ready(user, &facts.cluster.uid));
    let user = unready.next().map(name).or_else(|| client_user(facts).as_ref().map(name))?;
    Some(Waiting::User { user })
}

/// The user for whom the certificate in the Secret of the cluster's clients stands. It may do what its holders could do before
/// authentication was switched on: read and write all keys. It is made only then, so that a person can narrow or delete it. Users who
/// make the certificates themselves make this user, too.
pub fn client_user(facts: &Facts<'_>) -> Option<EtcdUser> {
    let cluster = facts.cluster;
    let is_wanted = cluster.spec.auth.as_ref().is_some_and(Auth::is_enabled);
    let is_off = authentication(&facts.observed.answers).is_some_and(|now| !now.enabled);
    let name = format!("{}-client", cluster.names.cluster());
    let exists = facts.observed.users.iter().any(|user| user.metadata.name.as_ref() == Some(&name));
    let source = source(cluster.spec.tls.as_ref(), &cluster.names, Role::Client);
    let is_early = facts.company().is_some();
    if !is_wanted || !is_off || is_early || exists || matches!(source, Source::User { .. }) {
        return None;
    }
    let metadata = ObjectMeta {
        name: Some(name),
        namespace: Some(cluster.names.namespace().to_owned()),
        owner_references: Some(vec![volume_owner(cluster)]),
        ..ObjectMeta::default()
    };
    let all =
        Permission { access: Access::ReadWrite, key: None, range_end: None, prefix: Some(String::new()) };
    let spec = EtcdUserSpec {
        cluster_ref: NameRef::new(cluster.names.cluster()),
        permissions: vec![all],
        admin: false,
        credential: Credential::None,
        layout: SecretLayout::Plain,
        secret_name: None,
    };
    Some(EtcdUser { metadata, spec, status: None })
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;

    use super::*;

    #[test]
    fn a_password_of_root_that_etcd_could_not_keep_whole_is_refused() {
        let auth = Auth { enabled: None, root_password_secret_ref: Some(NameRef::new("core-root")) };
        let reason = |secrets: &BTreeMap<String, Secret>| match password_of_root(&auth, secrets) {
            Ok(password) => password.unwrap(),
            Err(waiting) => waiting.reason().as_str().to_owned(),
        };
        assert_eq!(reason(&BTreeMap::new()), "SecretMissing");
        for (password, expected) in [
            (b"secret".to_vec(), "secret"),
            (Vec::new(), "SecretMalformed"),
            (vec![b'x'; 73], "SecretMalformed"),
            (vec![0xff], "SecretMalformed"),
        ] {
            let data = [(PASSWORD.to_owned(), ByteString(password))];
            let secret = Secret { data: Some(data.into()), ..Secret::default() };
            assert_eq!(reason(&[("core-root".to_owned(), secret)].into()), expected);
        }
    }
}
