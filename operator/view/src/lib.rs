//! What people are shown of clusters, made of what the API server and the members say: for the kubectl plugin, and for the
//! operator's page.
//!
//! Never: asks for anything, or reads a clock. The time is part of what was [`Seen`].
//!
//! Read next: [`status`] for one cluster, [`mod@explain`] for why nothing happens.

use std::collections::BTreeMap;

use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdOperation, EtcdUser};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use budget::Budget;
use figures::Figures;

pub mod alarms;
pub mod budget;
pub mod evidence;
pub mod explain;
pub mod figures;
pub mod members;
pub mod plan;
pub mod status;
pub mod table;
pub mod task;

/// What was seen of one cluster at one moment.
#[derive(Clone, Debug)]
pub struct Seen {
    pub now: Timestamp,
    pub cluster: EtcdCluster,
    /// Pods with the cluster's label: members and Jobs.
    pub pods: Vec<Pod>,
    pub schedules: Vec<EtcdBackupSchedule>,
    pub backups: Vec<EtcdBackup>,
    pub operations: Vec<EtcdOperation>,
    pub users: Vec<EtcdUser>,
    /// Its disruption budget, if it has one and that was asked for.
    pub budget: Option<Budget>,
    /// What its members say of themselves, by name, or why one says nothing. A member that was not asked has no entry.
    pub figures: BTreeMap<String, Result<Figures, String>>,
}

impl Seen {
    /// A cluster of which nothing else was looked at.
    pub fn alone(cluster: EtcdCluster, now: Timestamp) -> Self {
        Self {
            now,
            cluster,
            pods: Vec::new(),
            schedules: Vec::new(),
            backups: Vec::new(),
            operations: Vec::new(),
            users: Vec::new(),
            budget: None,
            figures: BTreeMap::new(),
        }
    }

    /// Forgets the schedules, backups, operations and users of other clusters: the API server lists those of the namespace.
    pub fn keep_its_own(&mut self) {
        let name = self.cluster.name_any();
        self.schedules.retain(|schedule| schedule.spec.cluster_ref.name == name);
        self.backups.retain(|backup| backup.spec.cluster_ref.name == name);
        self.operations.retain(|operation| operation.spec.cluster_ref.name == name);
        self.users.retain(|user| user.spec.cluster_ref.name == name);
    }

    /// The pod of a member.
    pub fn pod(&self, member: &str) -> Option<&Pod> {
        self.pods.iter().find(|pod| pod.metadata.name.as_deref() == Some(member))
    }

    /// Members whose containers run, so that they can be asked something.
    pub fn running_members(&self) -> Vec<String> {
        let names = self.cluster.names();
        let running = |pod: &&Pod| pod.status.as_ref().is_some_and(|s| s.phase.as_deref() == Some("Running"));
        let members = self.pods.iter().filter(running).map(ResourceExt::name_any);
        members.filter(|name| names.ordinal_of_pod(name).is_some()).collect()
    }
}

/// How much a table says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Width {
    /// What fits into a terminal.
    Narrow,
    /// Everything.
    Wide,
}

/// Whether a table shows objects of more than one namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Namespaces {
    /// The one that was asked for.
    One,
    /// Several, so that each line names its own.
    Several,
}
