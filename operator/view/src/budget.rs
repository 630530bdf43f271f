//! What the disruption budget of a cluster allows: whether a drain of a node may evict a member now.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde::Serialize;

/// What is shown of a disruption budget.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub enum Budget {
    /// As Kubernetes has counted.
    Known {
        /// Members that may be evicted now.
        disruptions_allowed: i32,
        /// Members that are ready.
        current_healthy: i32,
        /// Members that have to stay ready.
        desired_healthy: i32,
    },
    /// There are no figures.
    Unknown {
        /// Why there are none.
        error: String,
    },
}

impl Budget {
    /// What the status of a budget says, unless that is about a former spec.
    pub fn of(budget: &PodDisruptionBudget) -> Self {
        match budget.status.as_ref().filter(|status| status.observed_generation == budget.metadata.generation)
        {
            Some(status) => Self::Known {
                disruptions_allowed: status.disruptions_allowed,
                current_healthy: status.current_healthy,
                desired_healthy: status.desired_healthy,
            },
            None => Self::Unknown { error: "Kubernetes has not counted the pods yet".to_owned() },
        }
    }

    /// The same in words.
    pub fn text(&self) -> String {
        match self {
            Self::Known { disruptions_allowed, current_healthy, desired_healthy } => {
                format!(
                    "{disruptions_allowed} allowed: {current_healthy} ready, and {desired_healthy} must stay"
                )
            }
            Self::Unknown { error } => format!("not known: {error}"),
        }
    }
}
