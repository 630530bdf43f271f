//! The memory that Kubernetes reserves for a member. `operator/docs/sizing.md` explains the formula.
//!
//! Never: replaces a request or a limit that a user has set.

use k8s_openapi::api::core::v1::{Container, PodTemplateSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::statefulset::MEMBER_CONTAINER;
use crate::limits;

const MEMORY: &str = "memory";

/// What the member's container requests. Kubernetes takes the limit for a request that is missing.
pub(crate) fn requested(template: &PodTemplateSpec) -> Option<&Quantity> {
    let member = template.spec.as_ref()?.containers.iter().find(|c| c.name == MEMBER_CONTAINER)?;
    let resources = member.resources.as_ref()?;
    [&resources.requests, &resources.limits].into_iter().flatten().find_map(|amounts| amounts.get(MEMORY))
}

/// Requests what a member takes whose data has reached the quota, and no less than the default.
pub(super) fn request_for(template: &mut PodTemplateSpec, quota_bytes: u64) {
    let data = quota_bytes.saturating_mul(limits::MEMORY_PERCENT_OF_DATA).div_ceil(100 << 20);
    let mebibytes = (limits::MEMORY_BASE_MEBIBYTES + data).max(limits::MEMORY_REQUEST_MEBIBYTES);
    if let Some(member) = member(template) {
        let requests = member.resources.get_or_insert_default().requests.get_or_insert_default();
        requests.insert(MEMORY.to_owned(), Quantity(format!("{mebibytes}Mi")));
    }
}

/// Gives the member's container these resources and no others.
pub(super) fn set_resources(template: &mut PodTemplateSpec, resources: Option<ResourceRequirements>) {
    if let Some(member) = member(template) {
        member.resources = resources;
    }
}

fn member(template: &mut PodTemplateSpec) -> Option<&mut Container> {
    template.spec.as_mut()?.containers.iter_mut().find(|c| c.name == MEMBER_CONTAINER)
}
