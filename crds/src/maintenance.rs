//! When the members of a cluster may be disturbed.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::cron::{CRON_RULE, CRON_WORDS};

/// A span of time that comes again and again, in which members that work may be restarted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceWindow {
    /// When it opens, as five cron fields: minute, hour, day of month, month, day of week.
    #[schemars(length(min = 9, max = 128))]
    #[x_kube(validation = Rule::new(CRON_RULE).message(CRON_WORDS))]
    pub schedule: String,
    /// Time zone of the schedule, a name of the IANA database such as `Europe/Berlin`.
    #[serde(default = "default_time_zone")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,
    /// Seconds for which it stays open: ten minutes to a week. A member takes about half a minute to restart; what is not done when
    /// the window closes follows in the next one.
    #[schemars(range(min = 600, max = 604_800))]
    pub duration_seconds: i64,
}

pub(crate) fn default_time_zone() -> String {
    "UTC".to_owned()
}
