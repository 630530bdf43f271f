//! An `EtcdBackupSchedule`: the backup that is due, those that may go, its report.

use std::sync::Arc;

use crds::names::SCHEDULE_LABEL;
use crds::schedule::EtcdBackupScheduleStatus;
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster};
use jiff::Timestamp;
use kube::ResourceExt;
use operator_plan::backup::{ObservedSchedule, SchedulePlan, plan_schedule};

use super::cache::own;
use super::caches::Caches;
use super::context::Context;
use super::pass::{Controller, Done, PassError};
use super::report::News;
use super::write::Seen;

/// The controller of schedules.
pub struct Schedules;

impl Controller for Schedules {
    type Object = EtcdBackupSchedule;
    type Seen = ObservedSchedule;
    type Plan = SchedulePlan;
    const KIND: &'static str = "EtcdBackupSchedule";

    async fn observe(
        ctx: &Context,
        schedule: Arc<EtcdBackupSchedule>,
    ) -> Result<Option<ObservedSchedule>, PassError> {
        let namespace = schedule.namespace().unwrap_or_default();
        Ok(Some(ObservedSchedule {
            now: Timestamp::now(),
            cluster: Caches::get(&ctx.caches.clusters, &namespace, &schedule.spec.cluster_ref.name)
                .map(|cluster| cluster.as_ref().clone()),
            backups: backups(ctx, &namespace, &schedule),
            clusters: clusters(ctx, &namespace),
            schedule: Arc::unwrap_or_clone(schedule),
        }))
    }

    fn plan(seen: &ObservedSchedule) -> SchedulePlan {
        plan_schedule(seen)
    }

    /// Nothing: the status says which backup was made last, and it is made only now.
    fn known(_: &mut SchedulePlan) -> Option<News<EtcdBackupScheduleStatus>> {
        None
    }

    fn measure(_: &Context, _: &EtcdBackupSchedule, _: &SchedulePlan) {}

    async fn carry_out(
        ctx: &Context,
        schedule: &EtcdBackupSchedule,
        seen: &ObservedSchedule,
        plan: SchedulePlan,
    ) -> Result<Done<EtcdBackupScheduleStatus>, PassError> {
        let namespace = schedule.namespace().unwrap_or_default();
        if let Some(backup) = &plan.create {
            let live = Caches::get(&ctx.caches.backups, &namespace, &backup.name_any());
            ctx.writer.ensure(&namespace, backup, live.as_deref()).await?;
        }
        for expired in &plan.delete {
            let of_uid = |backup: &&EtcdBackup| backup.uid().as_ref() == Some(&expired.uid);
            if let Some(backup) = seen.backups.iter().find(of_uid) {
                // Marked first: only what retention deletes takes its stored object along.
                let marked = match expired.patch() {
                    Some(mark) => Some(ctx.writer.patch::<EtcdBackup>(&Seen::object(backup), mark).await?),
                    None => None,
                };
                let seen = Seen::object(marked.as_ref().unwrap_or(backup));
                ctx.writer.delete::<EtcdBackup>(&seen).await?;
            }
        }
        let news = News { status: plan.status, events: plan.events };
        Ok(Done { again: plan.recheck, news: Some(news) })
    }
}

/// The clusters of a namespace that begin from a backup: few, where there may be thousands.
fn clusters(ctx: &Context, namespace: &str) -> Vec<EtcdCluster> {
    let restored = |cluster: &EtcdCluster| {
        cluster.metadata.namespace.as_deref() == Some(namespace) && cluster.spec.restored_from().is_some()
    };
    own(ctx.caches.clusters.state_filter(restored))
}

fn backups(ctx: &Context, namespace: &str, schedule: &EtcdBackupSchedule) -> Vec<EtcdBackup> {
    let name = schedule.name_any();
    let made = |backup: &Arc<EtcdBackup>| backup.labels().get(SCHEDULE_LABEL) == Some(&name);
    let of_cluster = ctx.caches.backups.of_cluster(namespace, &schedule.spec.cluster_ref.name);
    own(of_cluster.into_iter().filter(made))
}
