//! Whether the room that members have will last: on their volumes, below their quota, and in their memory.
//!
//! The figures change all the time, and the status must not. So the condition names no figure and no member, and the bounds for
//! "low" and "enough" lie apart. The alerts of the chart name the member.

use crds::Reason;
use crds::conditions::{ConditionStatus, ConditionType, NewCondition, find, whole_seconds};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::status::Told;
use crate::facts::Facts;
use crate::ids::Ordinal;
use crate::limits;
use crate::quota;
use crate::reading::Reading;
use crate::resources::memory;
use crate::validate::quantity_bytes;
use crate::volumes;

/// Something that runs out: how it is told, and how much a member has in use of how much.
struct Resource {
    reason: Reason,
    message: &'static str,
    share: fn(&Told<'_>, Ordinal) -> Option<(u64, u64)>,
}

const RESOURCES: [Resource; 3] = [
    Resource {
        reason: Reason::DiskLow,
        message: "a volume is nearly full; raise spec.storage.size, or let volumes grow by themselves with \
            spec.storage.autoGrow",
        share: |told, ordinal| {
            let room = told.facts.room(ordinal)?;
            Some((room.volume_bytes.saturating_sub(room.volume_free_bytes), room.volume_bytes))
        },
    },
    Resource {
        reason: Reason::QuotaLow,
        message: "the data has nearly reached its quota; delete keys or raise spec.options.quotaBackendBytes, before \
            members refuse writes",
        share: |told, ordinal| {
            let member = told.facts.serving(ordinal)?;
            Some((member.size_bytes, member.quota_bytes?))
        },
    },
    Resource {
        reason: Reason::MemoryLow,
        message: "a member takes more memory than it requests, or nearly all that it can have; raise the memory of \
            spec.resources or delete keys, before the member is evicted or ended",
        share: memory_share,
    },
];

/// A kubelet that is short of memory first evicts pods that take more than they request. So memory is low above the request,
/// however much the node has left.
fn memory_share(told: &Told<'_>, ordinal: Ordinal) -> Option<(u64, u64)> {
    let room = told.facts.room(ordinal)?;
    let request = memory::requested(&told.members.template).and_then(|request| quantity_bytes(&request.0));
    let low_above = |bytes: u64| bytes.div_ceil(limits::LOW_PERCENT).saturating_mul(100);
    let by_request = request.filter(|bytes| *bytes > 0).map_or(u64::MAX, low_above);
    Some((room.memory_bytes, room.memory_limit_bytes.min(by_request)))
}

/// What is told instead of [`Reason::DiskLow`] once volumes have grown to the maximum.
const AT_MAXIMUM: (Reason, &str) = (
    Reason::GrowthLimitReached,
    "a volume is nearly full, and as large as spec.storage.autoGrow.maximum allows; raise that, or delete keys",
);

/// The condition `SpaceLow`.
pub(super) fn space_low(told: &Told<'_>, previous: &[Condition]) -> NewCondition {
    let facts = told.facts;
    let before = find(previous, ConditionType::SpaceLow);
    let was = |reason: Reason| before.filter(|before| before.reason == reason.as_str());
    let condition = |status, reason, message: String| NewCondition {
        type_: ConditionType::SpaceLow,
        status,
        reason,
        message,
    };
    if let Some(trouble) = quota::trouble(facts) {
        return condition(ConditionStatus::True, Reason::QuotaFull, trouble);
    }
    if let (Reading::Unreachable { .. }, Some(before)) = (&facts.observed.no_space, was(Reason::QuotaFull)) {
        // That no member tells of the alarm does not end it.
        return condition(ConditionStatus::True, Reason::QuotaFull, before.message.clone());
    }
    if let Some((reason, message)) = low(told, before) {
        return condition(ConditionStatus::True, reason, message.to_owned());
    }
    let is_known =
        |resource: &Resource| facts.pods().any(|pod| (resource.share)(told, pod.ordinal).is_some());
    if !RESOURCES.iter().any(is_known) {
        let message = "no member tells how much room it has".to_owned();
        return condition(ConditionStatus::Unknown, Reason::NotYetObserved, message);
    }
    let (status, reclaimed) = (ConditionStatus::False, Reason::SpaceReclaimed);
    match (was(reclaimed), was(Reason::QuotaFull)) {
        (Some(before), _) => condition(status, reclaimed, before.message.clone()),
        (None, Some(_)) => condition(status, reclaimed, what_happened(facts)),
        (None, None) => {
            let message = "there is room on the volumes, below the quota and in memory".to_owned();
            condition(status, Reason::EnoughSpace, message)
        }
    }
}

/// The first resource of which little is left.
fn low(told: &Told<'_>, before: Option<&Condition>) -> Option<(Reason, &'static str)> {
    let facts = told.facts;
    RESOURCES.iter().find_map(|Resource { reason, message, share }| {
        let words = match reason {
            Reason::DiskLow if volumes::are_at_maximum(facts) => AT_MAXIMUM,
            _ => (*reason, *message),
        };
        let was_low = before.is_some_and(|before| before.reason == words.0.as_str());
        let percent = if was_low { limits::ENOUGH_PERCENT } else { limits::LOW_PERCENT };
        let is_low = |(used, all): (u64, u64)| used > all / 100 * percent;
        facts.pods().any(|pod| share(told, pod.ordinal).is_some_and(is_low)).then_some(words)
    })
}

fn what_happened(facts: &Facts<'_>) -> String {
    let until = whole_seconds(facts.observed.now);
    let history =
        facts.leader().and_then(|(_, leader)| leader.history).filter(|history| history.compacted > 0);
    let oldest = history.map(|h| format!(", and the oldest revision that can be read is {}", h.compacted));
    format!(
        "the data had reached its quota; members accept writes again since {until}{}",
        oldest.unwrap_or_default()
    )
}
