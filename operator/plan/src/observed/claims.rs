//! The few facts about a member's volume claim that decisions depend on.

use crds::names::ClusterNames;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use crate::ids::Ordinal;

/// One volume claim, so exactly that a replacement of the same name is another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimRef {
    pub name: String,
    /// UID: precondition of every write and delete.
    pub uid: String,
    /// resourceVersion when it was read.
    pub resource_version: String,
}

/// How far a claim is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumePhase {
    /// No volume yet.
    Pending,
    /// It has its volume.
    Bound,
    /// Its volume is gone: the data is lost.
    Lost,
}

/// How growing a claim goes, as Kubernetes reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resize {
    /// Nothing is said: it has not begun, or it is done.
    Silent,
    /// The storage grows the volume.
    Growing,
    /// The volume has grown, and the kubelet of the pod's node has still to grow its file system.
    FileSystemPending,
    /// It failed. Kubernetes tries again by itself.
    Failed { message: String },
}

/// A member's volume claim as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeView {
    /// The ordinal whose pod mounts it.
    pub ordinal: Ordinal,
    pub reference: ClaimRef,
    pub phase: VolumePhase,
    /// True once its deletion was accepted.
    pub terminating: bool,
    /// Size that was asked for.
    pub requested: Option<String>,
    /// Size that it has: what the file system can hold.
    pub capacity: Option<String>,
    pub class: Option<String>,
    pub resize: Resize,
    pub created_at: Option<Timestamp>,
    /// UIDs of its owners: it goes when all of them are gone.
    pub owners: Vec<String>,
}

impl VolumeView {
    /// The facts of a claim, if it is a data volume of this cluster.
    pub fn from_object(claim: &PersistentVolumeClaim, names: &ClusterNames) -> Option<Self> {
        let name = claim.metadata.name.clone()?;
        let ordinal = Ordinal(names.ordinal_of_claim(&name)?);
        let requests =
            claim.spec.as_ref().and_then(|s| s.resources.as_ref()).and_then(|r| r.requests.as_ref());
        let phase = match claim.status.as_ref().and_then(|s| s.phase.as_deref()) {
            Some("Bound") => VolumePhase::Bound,
            Some("Lost") => VolumePhase::Lost,
            _ => VolumePhase::Pending,
        };
        Some(Self {
            ordinal,
            reference: ClaimRef {
                name,
                uid: claim.metadata.uid.clone().unwrap_or_default(),
                resource_version: claim.metadata.resource_version.clone().unwrap_or_default(),
            },
            phase,
            terminating: claim.metadata.deletion_timestamp.is_some(),
            requested: requests.and_then(|r| r.get("storage").map(|q| q.0.clone())),
            capacity: claim
                .status
                .as_ref()
                .and_then(|s| s.capacity.as_ref())
                .and_then(|c| c.get("storage").map(|q| q.0.clone())),
            class: claim.spec.as_ref().and_then(|spec| spec.storage_class_name.clone()),
            resize: resize(claim),
            created_at: claim.metadata.creation_timestamp.as_ref().map(|t| t.0),
            owners: claim.metadata.owner_references.iter().flatten().map(|owner| owner.uid.clone()).collect(),
        })
    }
}

/// Values of `allocatedResourceStatuses` of a claim that will not grow as it was asked to.
const INFEASIBLE: [&str; 2] = ["ControllerResizeInfeasible", "NodeResizeInfeasible"];

fn resize(claim: &PersistentVolumeClaim) -> Resize {
    let Some(status) = claim.status.as_ref() else { return Resize::Silent };
    let conditions = status.conditions.as_deref().unwrap_or_default();
    let held = |type_: &str| conditions.iter().find(|c| c.type_ == type_ && c.status == "True");
    let allocated = status.allocated_resource_statuses.as_ref().and_then(|s| s.get("storage"));
    let infeasible = allocated.filter(|s| INFEASIBLE.contains(&s.as_str()));
    if let Some(error) = held("ControllerResizeError").or_else(|| held("NodeResizeError")) {
        let message = error.message.clone().filter(|m| !m.is_empty());
        return Resize::Failed { message: message.unwrap_or_else(|| error.type_.clone()) };
    }
    match (infeasible, held("FileSystemResizePending"), held("Resizing")) {
        (Some(state), _, _) => Resize::Failed { message: state.clone() },
        (None, Some(_), _) => Resize::FileSystemPending,
        (None, None, Some(_)) => Resize::Growing,
        (None, None, None) => Resize::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_says_what_it_has_and_how_growing_it_goes() {
        let view = |status: serde_json::Value| {
            let claim: PersistentVolumeClaim = serde_json::from_value(
                serde_json::json!({"metadata": {"name": "data-core-0"}, "status": status}),
            )
            .unwrap();
            VolumeView::from_object(&claim, &ClusterNames::new("db", "core")).unwrap()
        };
        let held = |type_: &str| serde_json::json!([{"type": type_, "status": "True", "message": "why"}]);
        let pending = view(serde_json::json!({
            "capacity": {"storage": "8Gi"}, "conditions": held("FileSystemResizePending"),
        }));
        assert_eq!((pending.capacity.as_deref(), pending.resize), (Some("8Gi"), Resize::FileSystemPending));
        let failed = view(serde_json::json!({"conditions": held("ControllerResizeError")}));
        assert_eq!(failed.resize, Resize::Failed { message: "why".to_owned() });
        let infeasible =
            view(serde_json::json!({"allocatedResourceStatuses": {"storage": "ControllerResizeInfeasible"}}));
        assert!(matches!(infeasible.resize, Resize::Failed { .. }));
        assert_eq!(view(serde_json::json!({"conditions": held("Resizing")})).resize, Resize::Growing);
        assert_eq!(view(serde_json::json!({})).resize, Resize::Silent);
    }
}
