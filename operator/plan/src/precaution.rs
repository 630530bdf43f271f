//! A backup before the members do what may cost data: by each schedule of the cluster that is not suspended.

use crds::backup::BackupPhase;
use crds::conditions::{ConditionType, find};
use crds::{EtcdBackup, EtcdBackupSchedule};
use serde::Serialize;

use crate::backup::{TRY_AGAIN, of_schedule};
use crate::facts::Facts;
use crate::resources::digest;
use crate::waiting::{Risk, Waiting};

/// A backup that has to succeed first.
#[derive(Clone, Debug)]
pub struct Unsaved<'a> {
    risk: Risk,
    schedule: &'a EtcdBackupSchedule,
    name: String,
    backup: Option<&'a EtcdBackup>,
}

/// The first schedule that has no backup yet which was made for this wish. What is not the same wish must not serialize the same.
pub fn unsaved<'a>(facts: &Facts<'a>, risk: Risk, wish: &impl Serialize) -> Option<Unsaved<'a>> {
    let observed = facts.observed;
    // As long as the end of a scheduled backup's name, which is a time.
    let wish: String = digest(wish).chars().take(10).collect();
    let follows = |schedule: &&EtcdBackupSchedule| {
        !schedule.spec.suspend && schedule.metadata.deletion_timestamp.is_none()
    };
    observed.schedules.iter().filter(follows).find_map(|schedule| {
        let name = format!("{}-{wish}", schedule.metadata.name.as_deref().unwrap_or_default());
        let backup = observed.backups.iter().find(|backup| backup.metadata.name.as_ref() == Some(&name));
        let phase = backup.map(EtcdBackup::phase);
        (phase != Some(BackupPhase::Succeeded)).then_some(Unsaved { risk, schedule, name, backup })
    })
}

impl Unsaved<'_> {
    /// What the members wait for.
    pub fn waiting(&self) -> Waiting {
        let failed = self.backup.filter(|backup| backup.phase() == BackupPhase::Failed);
        let failure = failed.and_then(|backup| backup.status.as_ref()).map(|status| {
            let ready = find(&status.conditions, ConditionType::Ready);
            let why = ready.map_or("it gave no reason", |ready| ready.message.as_str());
            why.strip_suffix(TRY_AGAIN).unwrap_or(why).to_owned()
        });
        let schedule = self.schedule.metadata.name.clone().unwrap_or_default();
        Waiting::Backup { risk: self.risk, backup: self.name.clone(), schedule, failure }
    }

    /// The backup, if it does not exist yet.
    pub fn to_make(&self, facts: &Facts<'_>) -> Option<EtcdBackup> {
        let uid = Some(facts.cluster.uid.as_str());
        let make = || of_schedule(self.schedule, uid, self.name.clone(), facts.observed.now);
        self.backup.is_none().then(make)
    }
}
