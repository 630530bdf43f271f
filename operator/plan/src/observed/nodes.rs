//! The one fact about a node that decisions depend on: whether its pods may have to go.

use k8s_openapi::api::core::v1::{Node, Taint};

/// Taints by which the Cluster Autoscaler and Karpenter announce that they drain a node.
const DRAIN_TAINTS: [&str; 3] =
    ["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted", "karpenter.sh/disruption"];

/// Prefix of the taints by which Kubernetes itself tells of a node's condition.
const CONDITION_TAINTS: &str = "node.kubernetes.io/";

/// How likely the pods of a node are to go. The order is from the best place for a leader to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeState {
    /// Nothing says that they will, or the node cannot be read.
    #[default]
    Ordinary,
    /// A taint evicts those that do not tolerate it. Nodes that are set apart for some pods have such a taint for good, so it is a
    /// weaker sign than a cordon.
    Tainted,
    /// It is cordoned, an autoscaler is about to remove it, or Kubernetes evicts its pods because it does not work.
    Draining,
}

impl NodeState {
    /// The state of a node.
    pub fn of(node: &Node) -> Self {
        let Some(spec) = &node.spec else { return Self::Ordinary };
        if spec.unschedulable == Some(true) {
            return Self::Draining;
        }
        spec.taints.iter().flatten().map(Self::by_taint).max().unwrap_or_default()
    }

    fn by_taint(taint: &Taint) -> Self {
        let evicts = taint.effect == "NoExecute";
        if DRAIN_TAINTS.contains(&taint.key.as_str()) || (evicts && taint.key.starts_with(CONDITION_TAINTS)) {
            Self::Draining
        } else if evicts {
            Self::Tainted
        } else {
            Self::Ordinary
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn cordons_and_taints_that_evict_tell_that_pods_may_go() {
        let taint = |key: &str, effect: &str| json!({"taints": [{"key": key, "effect": effect}]});
        for (spec, state) in [
            (json!({}), NodeState::Ordinary),
            (taint("dedicated", "NoSchedule"), NodeState::Ordinary),
            (taint("node.kubernetes.io/disk-pressure", "NoSchedule"), NodeState::Ordinary),
            (taint("DeletionCandidateOfClusterAutoscaler", "PreferNoSchedule"), NodeState::Ordinary),
            (taint("dedicated", "NoExecute"), NodeState::Tainted),
            (json!({"unschedulable": true}), NodeState::Draining),
            (taint("node.kubernetes.io/not-ready", "NoExecute"), NodeState::Draining),
            (taint("ToBeDeletedByClusterAutoscaler", "NoSchedule"), NodeState::Draining),
            (taint("karpenter.sh/disrupted", "NoSchedule"), NodeState::Draining),
        ] {
            let node = serde_json::from_value(json!({"spec": spec})).unwrap();
            assert_eq!(NodeState::of(&node), state, "{spec}");
        }
    }
}
