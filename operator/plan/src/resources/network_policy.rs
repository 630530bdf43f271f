//! Who may reach the members.

use std::collections::BTreeMap;

use crds::bootstrap::JoinSource;
use crds::names::{CLIENT_PORT, CLUSTER_LABEL, METRICS_PORT, PEER_PORT};
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{Component, member_selector, metadata, selector, texts};
use crate::validate::ValidatedCluster;

/// Label that Kubernetes puts on each namespace.
const NAMESPACE_NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// The policy, unless it is switched off. Only members reach the peer port: a pod that reaches it can write to the log. The
/// members of a cluster that is joined may be anywhere, so only their certificates keep others out until they have left.
pub fn network_policy(cluster: &ValidatedCluster, company: Option<&JoinSource>) -> Option<NetworkPolicy> {
    let wished = cluster.spec.network_policy.clone().unwrap_or_default();
    if wished.enabled == Some(false) {
        return None;
    }
    let members = in_namespace(member_selector(&cluster.names));
    let jobs = in_namespace(texts([(CLUSTER_LABEL, cluster.names.cluster())]));
    // A list that is not set means all peers; one that is set is added to those the cluster cannot do without.
    let clients = wished.clients_from.map(|mut from| {
        from.extend([jobs, operator(cluster)]);
        from
    });
    // A member that would go on alone asks its siblings first, on this port.
    let mut watchers = wished.metrics_from.unwrap_or_else(|| vec![every_pod()]);
    watchers.extend([operator(cluster), members.clone()]);
    Some(NetworkPolicy {
        metadata: metadata(cluster, cluster.names.network_policy(), Component::Member),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(selector(member_selector(&cluster.names))),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(vec![
                rule(PEER_PORT, company.is_none().then(|| vec![members])),
                rule(CLIENT_PORT, clients),
                rule(METRICS_PORT, Some(watchers)),
            ]),
            egress: None,
        }),
    })
}

fn rule(port: u16, from: Option<Vec<NetworkPolicyPeer>>) -> NetworkPolicyIngressRule {
    NetworkPolicyIngressRule {
        from,
        ports: Some(vec![NetworkPolicyPort {
            port: Some(IntOrString::Int(i32::from(port))),
            protocol: Some("TCP".to_owned()),
            end_port: None,
        }]),
    }
}

fn operator(cluster: &ValidatedCluster) -> NetworkPolicyPeer {
    let peer = &cluster.operator_peer;
    let namespace = texts([(NAMESPACE_NAME_LABEL, peer.namespace.as_str())]);
    NetworkPolicyPeer {
        namespace_selector: Some(selector(namespace)),
        pod_selector: (!peer.labels.is_empty()).then(|| selector(peer.labels.clone())),
        ip_block: None,
    }
}

fn in_namespace(labels: BTreeMap<String, String>) -> NetworkPolicyPeer {
    NetworkPolicyPeer { pod_selector: Some(selector(labels)), ..NetworkPolicyPeer::default() }
}

fn every_pod() -> NetworkPolicyPeer {
    NetworkPolicyPeer { namespace_selector: Some(LabelSelector::default()), ..NetworkPolicyPeer::default() }
}
