//! How far a Job is with the bytes of a backup: what it answers on its port, and what a status tells of that.
//!
//! Never: a decision. The answer is only shown, and a Job that cannot be asked does its work all the same.

use crds::conditions::whole_seconds;
use crds::progress::{Transfer, TransferStage};
use crds::units::human_bytes;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::observed::{JobActivity, JobOutcome, JobView};

/// Port of a Job's pod on which it answers, in plain HTTP.
pub const PORT: u16 = 2382;
/// What it is asked for.
pub const PATH: &str = "/progress";

/// What a Job says of the transfer that it began last. Its answer is `null` before the first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Moved {
    pub stage: TransferStage,
    pub done_bytes: u64,
    pub total_bytes: u64,
    /// Seconds since the stage began, by the Job's clock.
    pub elapsed_seconds: u32,
}

/// True for a Job that has something to say.
pub fn is_at_work(job: &JobView) -> bool {
    job.outcome == JobOutcome::Running && job.activity == JobActivity::AtWork
}

/// What to tell of a Job, where `before` was told. That stays while the Job does not answer or moves nothing: its age shows it.
pub(crate) fn told(job: Option<&JobView>, before: Option<&Transfer>, now: Timestamp) -> Option<Transfer> {
    let job = job.filter(|job| is_at_work(job))?;
    let Some(moved) = job.moved else { return before.cloned() };
    let number = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let (now, done_bytes) = (whole_seconds(now), number(moved.done_bytes));
    // Fewer bytes than before are those of another attempt.
    let same = before.filter(|before| before.stage == moved.stage && before.done_bytes <= done_bytes);
    let is_recent =
        |before: &Transfer| now.duration_since(before.updated_at.0).unsigned_abs() < limits::TRANSFER_TOLD;
    if let Some(same) = same.filter(|same| same.done_bytes == done_bytes || is_recent(same)) {
        return Some(same.clone());
    }
    let after = |seconds: i64| now.checked_add(SignedDuration::from_secs(seconds)).ok().map(Time);
    let began = after(-i64::from(moved.elapsed_seconds)).unwrap_or(Time(now));
    let (done, total) = (human_bytes(moved.done_bytes), human_bytes(moved.total_bytes));
    Some(Transfer {
        stage: moved.stage,
        done_bytes,
        total_bytes: number(moved.total_bytes),
        summary: format!("{}: {done} of {total}", moved.stage.as_str()),
        started_at: same.map_or(began, |same| same.started_at.clone()),
        updated_at: Time(now),
        estimated_end: seconds_left(moved).and_then(|seconds| after(seconds.into())),
    })
}

/// Seconds that the rest takes at the pace so far, if there is a pace and a rest.
fn seconds_left(moved: Moved) -> Option<u32> {
    let left_bytes = moved.total_bytes.saturating_sub(moved.done_bytes);
    let weight =
        Some(u128::from(left_bytes) * u128::from(moved.elapsed_seconds)).filter(|weight| *weight > 0)?;
    u32::try_from(weight.checked_div(moved.done_bytes.into())?).ok()
}
