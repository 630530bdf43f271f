//! What the operator may do with which kind. [`super::read::Reader`] and [`super::write::Writer`] take a kind only for
//! what stands here, so the compiler refuses any other call; a test compares the chart's roles with the same lists.
//!
//! A right that no call needs any more goes from here first: the test then tells the rule to take out.

use crds::cert_manager::Certificate;
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdOperation, EtcdUser};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{
    ConfigMap, Event, Namespace, Node, PersistentVolume, PersistentVolumeClaim, Pod, Secret, Service,
};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::storage::v1::StorageClass;

/// Declares the rights: for each a trait, and the verbs of Kubernetes that it takes.
macro_rules! verbs {
    ($($(#[$doc:meta])* $right:ident: $resource:literal [$($verb:literal),*];)*) => {
        $($(#[$doc])* pub trait $right {})*

        /// The subresource (after a slash) that a right is about, and the verbs it takes.
        #[cfg(test)]
        fn verbs_of(right: &str) -> (&'static str, &'static [&'static str]) {
            match right {
                $(stringify!($right) => ($resource, &[$($verb),*]),)*
                other => panic!("no such right: {other}"),
            }
        }
    };
}

verbs! {
    /// It is read by name.
    Get: "" ["get"];
    /// It is listed.
    List: "" ["list"];
    /// It is kept in a cache.
    Watch: "" ["list", "watch"];
    /// It is made as it should be, by a server-side apply.
    Apply: "" ["create", "patch"];
    /// It is created.
    Create: "" ["create"];
    /// It is replaced as a whole.
    Replace: "" ["update"];
    /// Some of it is changed.
    Patch: "" ["patch"];
    /// It is deleted.
    Delete: "" ["delete"];
    /// Its status is written.
    Status: "/status" ["patch"];
}

/// Gives rights to kinds, and lists them for the test.
macro_rules! rights {
    ($list:ident: $($kind:ty: $($right:ident)+;)*) => {
        $($(impl $right for $kind {})*)*

        #[cfg(test)]
        fn $list() -> Vec<(String, String, &'static str)> {
            vec![$($((
                <$kind as kube::Resource>::group(&()).into_owned(),
                <$kind as kube::Resource>::plural(&()).into_owned(),
                stringify!($right),
            ),)*)*]
        }
    };
}

rights! { in_namespaces:
    EtcdCluster: Get Watch Patch Status;
    EtcdBackup: Get Watch Create Patch Delete Status;
    EtcdBackupSchedule: Watch Status;
    EtcdOperation: Watch Delete Status;
    EtcdUser: Get Watch Create Patch Status;
    StatefulSet: Get Watch Apply Patch Delete;
    Service: Get Watch Apply Delete;
    PodDisruptionBudget: Get Watch Apply Delete;
    NetworkPolicy: Get Watch Apply Delete;
    ConfigMap: Get Watch Create Replace;
    Secret: Get Watch Apply;
    Certificate: Get List Apply;
    Pod: List Watch Patch Delete;
    PersistentVolumeClaim: Get List Watch Create Patch Delete;
    Job: Get Watch Create Delete;
    Event: List;
    k8s_openapi::api::events::v1::Event: Create;
}

rights! { in_the_cluster:
    StorageClass: Watch;
    Node: Watch;
    PersistentVolume: Get Patch;
    Namespace: Get;
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    struct Rule {
        api_groups: Vec<String>,
        resources: Vec<String>,
        verbs: Vec<String>,
    }

    type Rights = BTreeSet<(String, String, String)>;

    fn template(name: &str) -> String {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../charts/kvnode-operator/templates").join(name);
        std::fs::read_to_string(path).unwrap()
    }

    /// The rules between a line that begins with `from` and the next action of the template.
    fn rules(text: &str, from: &str) -> Rights {
        let (_, rest) = text.split_once(from).unwrap();
        let (_, rest) = rest.split_once("-}}").unwrap();
        let (yaml, _) = rest.split_once("{{-").unwrap();
        let rules: Vec<Rule> = serde_saphyr::from_str(yaml).unwrap();
        let mut rights = Rights::new();
        for rule in rules {
            for group in &rule.api_groups {
                for resource in &rule.resources {
                    for verb in &rule.verbs {
                        let right = (group.clone(), resource.clone(), verb.clone());
                        assert!(rights.insert(right.clone()), "{right:?} is given twice");
                    }
                }
            }
        }
        rights
    }

    fn needed(list: &[(String, String, &'static str)], besides: &[(&str, &str, &str)]) -> Rights {
        let mut needed = Rights::new();
        for (group, plural, right) in list {
            let (subresource, verbs) = verbs_of(right);
            let resource = format!("{plural}{subresource}");
            needed.extend(verbs.iter().map(|verb| (group.clone(), resource.clone(), (*verb).to_owned())));
        }
        let own = |(g, r, v): &(&str, &str, &str)| ((*g).to_owned(), (*r).to_owned(), (*v).to_owned());
        needed.extend(besides.iter().map(own));
        needed
    }

    fn compare(given: &Rights, needed: &Rights) {
        let unneeded: Vec<_> = given.difference(needed).collect();
        let lacking: Vec<_> = needed.difference(given).collect();
        assert!(
            unneeded.is_empty() && lacking.is_empty(),
            "not needed: {unneeded:#?}\nlacking: {lacking:#?}"
        );
    }

    #[test]
    fn the_roles_give_what_the_calls_need_and_nothing_else() {
        let text = template("_rules.tpl");
        // No call: owners that hold up the end of what they own. The API server lets only those set them who may change
        // finalizers.
        let besides = [
            ("kvnode.io", "etcdclusters/finalizers", "update"),
            ("kvnode.io", "etcdbackups/finalizers", "update"),
        ];
        let given = rules(&text, "define \"kvnode-operator.namespacedRules\"");
        compare(&given, &needed(&in_namespaces(), &besides));
        // A Role goes with its namespace before the backups and users in it do: their finalizers are taken off without it.
        let besides = [
            ("kvnode.io", "etcdbackups", "list"),
            ("kvnode.io", "etcdbackups", "watch"),
            ("kvnode.io", "etcdbackups", "patch"),
            ("kvnode.io", "etcdusers", "list"),
            ("kvnode.io", "etcdusers", "watch"),
            ("kvnode.io", "etcdusers", "patch"),
        ];
        let given = rules(&text, "define \"kvnode-operator.clusterRules\"");
        compare(&given, &needed(&in_the_cluster(), &besides));
    }
}
