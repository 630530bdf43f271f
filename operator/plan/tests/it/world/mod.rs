//! A toy world that plans are applied to: pods, volumes and a cluster that behave like the real ones where
//! decisions depend on it, and nowhere else. Time passes only by `tick`.
//!
//! [`commands`] is the language in which scripts and random cases say what happens; [`operator`] carries out plans and can be
//! interrupted before any write; [`promises`] checks each of its steps.

mod access;
mod commands;
mod elsewhere;
mod faults;
mod fences;
mod files;
mod late;
mod operator;
mod promises;
mod recovery;
mod room;
mod seen;
mod siblings;

use std::collections::{BTreeMap, BTreeSet};

use crds::cluster::EtcdClusterSpec;
use crds::names::ClusterNames;
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kvnode_contract::admission::{Admission, Applicant, admit, is_at_home};
use kvnode_contract::{
    Authentication, CONTRACT_VERSION, LogEnd, MemberExit, MemberReport, MemberState, Nonce, Ticket,
    bootstrap_member_id, cluster_id,
};
use operator_plan::identity::IdentityRecord;
use operator_plan::ids::{ClusterId, MemberId, Ordinal};
use operator_plan::observed::{
    ClaimRef, ContainerState, IdentityView, JobOutcome, JobView, KeyHash, Member, MemberAnswer, MemberList,
    NodeState, Observed, OperatorPeer, PodPhase, PodRef, PodTrouble, PodView, ReadAnswer, Refusal, Resize,
    ServingMember, Settings, StatefulSetView, StorageClassView, TokenEndpoints, VolumePhase, VolumeView,
    electorate, quorum,
};
use operator_plan::version::Version;
use operator_plan::{Action, Failures, Plan, Reading, pki, plan_cluster_given};

use files::Files;

pub use operator::Cut;

pub const UID: &str = "3f1c7a52-0000-4000-8000-000000000001";

/// A storage class that exists and makes no volume.
const BROKEN_CLASS: &str = "broken";

/// Seconds that one tick takes.
const TICK_SECONDS: i64 = 2;

/// Entries that a member which is behind makes up for in one tick.
pub const ENTRIES_A_TICK: u64 = 5000;

/// A member's process and the pod around it.
#[derive(Clone, Debug)]
pub struct Pod {
    pub uid: String,
    pub hash: String,
    pub ticket: Option<Ticket>,
    pub ticket_given_at: Option<Timestamp>,
    /// Its kubelet missed that the ticket was put on it.
    pub misses_ticket: bool,
    /// Its process was let create the cluster, and a sibling has data of it.
    pub declined: bool,
    /// How many ordinals may hold data, as it was told.
    pub members: Option<u32>,
    /// The process in it; another one each time it starts.
    pub nonce: Nonce,
    /// Since when no kubelet reports it.
    pub down_since: Option<Timestamp>,
    /// Ticks until it runs.
    pub starts_in: u32,
    /// Ticks until it is gone, once it is being deleted.
    pub gone_in: Option<u32>,
    pub applied: u64,
    pub image: String,
    /// Ticks for which its process has asked its siblings; `None` once it goes on.
    pub asks_for: Option<u32>,
    /// Scheduling gates; it does not start while it has one.
    pub gates: Vec<String>,
}

/// What a member has on its volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Data {
    /// The ordinal that the volume was made for.
    pub home: u32,
    pub member: MemberId,
    /// The last entry of its log.
    pub last: u64,
    /// The voters by that log, and every member that it ever knew.
    pub voters: Vec<MemberId>,
    pub known: BTreeSet<MemberId>,
    /// Members that it left behind.
    pub removed: BTreeSet<MemberId>,
    /// What it remembers of the others' logs.
    pub peers: BTreeMap<MemberId, u64>,
}

impl Data {
    /// Of a member that begins with an empty log.
    fn new(home: u32, member: MemberId, voters: Vec<MemberId>) -> Self {
        let known = voters.iter().copied().collect();
        Self { home, member, last: 0, voters, known, removed: BTreeSet::new(), peers: BTreeMap::new() }
    }
}

/// A claim and what is written on its volume.
#[derive(Clone, Debug)]
pub struct Volume {
    pub uid: String,
    /// What it was asked to have, and what it has.
    pub size: String,
    pub capacity: String,
    pub class: String,
    pub deleting: bool,
    pub data: Option<Data>,
    /// The oldest copy of that data that there is.
    pub copy: Option<Data>,
    /// A first log that was never confirmed.
    pub founded: Option<MemberId>,
    /// The data lacks what its member acknowledged, or another process is that member: a process that starts here ends and says
    /// so.
    pub lost: bool,
    /// The node it is bound to is gone.
    pub stranded: bool,
    /// Its PersistentVolume was deleted by force.
    pub unbound: bool,
    /// The EtcdCluster is among its owners.
    pub owned: bool,
}

impl Volume {
    /// The claim gets no volume, so its pod does not start.
    fn is_pending(&self) -> bool {
        self.class == BROKEN_CLASS
    }

    fn blank(uid: String, size: String, class: Option<String>) -> Self {
        Self {
            uid,
            class: class.unwrap_or_else(|| "standard".to_owned()),
            capacity: size.clone(),
            size,
            deleting: false,
            data: None,
            copy: None,
            founded: None,
            lost: false,
            stranded: false,
            unbound: false,
            owned: false,
        }
    }
}

/// Safeguards that a test takes away, to show that other tests can fail.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lapses {
    /// Processes take the ticket of the process before them: what once destroyed clusters.
    pub takes_old_tickets: bool,
    /// Members that start go on without a word of their siblings.
    pub asks_no_sibling: bool,
    /// Members start on copies of each other's disks.
    pub takes_copies: bool,
    /// The API server takes each write of the identity record, whatever it expects to be there.
    pub writes_blindly: bool,
    /// Members say that they use what their Secrets hold, whatever they do use.
    pub claims_new_certificates: bool,
}

/// Everything there is.
#[derive(Clone, Debug)]
pub struct World {
    pub now: Timestamp,
    pub cluster: EtcdCluster,
    pub identity: Option<(IdentityRecord, u64)>,
    pub secrets: BTreeMap<String, Secret>,
    /// What kubelets have brought to the members' pods.
    pub files: BTreeMap<u32, Files>,
    pub set: Option<StatefulSetView>,
    /// What the members' Service keeps of its template.
    pub remembered_copy: Option<String>,
    /// Image in the template of the StatefulSet.
    pub set_image: String,
    /// The StatefulSet takes its claims along when it is deleted.
    pub set_takes_claims: bool,
    pub pods: BTreeMap<u32, Pod>,
    /// Why the API server refuses new pods, and since when.
    pub refusal: Option<Refusal>,
    /// The operator may not read Events.
    pub unheard: bool,
    pub volumes: BTreeMap<u32, Volume>,
    pub members: Vec<Member>,
    /// Those of them that are none of our pods, and were there before ours.
    pub elsewhere: BTreeMap<MemberId, elsewhere::Elsewhere>,
    pub cluster_id: Option<ClusterId>,
    pub leader: Option<MemberId>,
    pub term: u64,
    pub log: u64,
    /// The last entry that each member acknowledged. Nothing in this world may forget it.
    pub acknowledged: BTreeMap<MemberId, u64>,
    /// Ordinals whose nodes are cut off from everything.
    pub partitioned: BTreeSet<u32>,
    /// Nodes that are cordoned or tainted, by the ordinal whose volume is there.
    pub nodes: BTreeMap<Ordinal, NodeState>,
    /// Ordinals that the operator reaches and the other members do not, with what their members go on telling.
    pub isolated: BTreeMap<u32, Option<ServingMember>>,
    /// Ordinals whose readiness probe fails although the member takes part.
    pub unready: BTreeSet<u32>,
    /// Ordinals beside whose member another container fails.
    pub sidecar_fails: BTreeSet<u32>,
    /// Ordinals whose volume is full: their process waits for room.
    pub full: BTreeSet<u32>,
    /// How full volumes, quota and memory are.
    pub used: room::Use,
    pub bad_images: BTreeSet<String>,
    /// Images whose process runs and takes part in nothing.
    pub weak_images: BTreeSet<String>,
    /// Images whose members come to other data than the others.
    pub odd_images: BTreeSet<String>,
    /// The version of etcd that is to be able to read the members' data, if not their own.
    pub downgrade: Option<Version>,
    /// Images whose members speak version 9 of the contract, which this operator does not know.
    pub foreign_images: BTreeSet<String>,
    /// What the watches show: Kubernetes as it was. `None`: as it is.
    pub lag: Option<Box<Observed>>,
    /// The operator reaches no member, although they reach each other.
    pub blind: bool,
    /// Kubelets look away when a pod gets a ticket.
    pub kubelets_look_away: bool,
    pub restore_job: Option<JobView>,
    pub restore_job_ends_in: u32,
    pub restore_fails: Option<String>,
    pub backups: Vec<EtcdBackup>,
    /// Why backups that are made from now on fail, if they do.
    pub backups_fail: Option<String>,
    pub schedules: Vec<EtcdBackupSchedule>,
    pub storage_class: StorageClassView,
    pub creations: u32,
    pub quarantined: Vec<String>,
    pub removed: BTreeSet<MemberId>,
    /// What was on the volume of an ordinal before it was emptied.
    pub former: BTreeMap<u32, Data>,
    /// Members for which the CORRUPT alarm stands.
    pub corrupt: Vec<MemberId>,
    /// How the operator is interrupted, and before which write from now on.
    pub cut: Option<(u32, Cut)>,
    /// What another operator is about to do, which is slow and looked before this one did.
    pub late: Option<Action>,
    /// Writes of the operator so far.
    pub writes: u64,
    /// Safeguards that are taken away.
    pub lapses: Lapses,
    /// The API server refuses to let volumes grow.
    pub fixed_size: bool,
    /// The storage class says that it lets no volume grow.
    pub fixed_class: bool,
    /// Growing a volume is allowed, and fails.
    pub growth_fails: bool,
    pub failures: Failures,
    /// The output of a test tells what each pass decides.
    pub tells: bool,
    /// Who may do what.
    pub access: access::Access,
    names: ClusterNames,
    serial: u64,
}

impl World {
    pub fn new(spec: EtcdClusterSpec) -> Self {
        let now: Timestamp = "2026-11-23T06:00:00Z".parse().unwrap();
        let mut cluster = EtcdCluster::new("core", spec);
        let about = &mut cluster.metadata;
        (about.namespace, about.uid) = (Some("db".into()), Some(UID.into()));
        (about.generation, about.creation_timestamp) = (Some(1), Some(Time(now)));
        Self {
            now,
            cluster,
            identity: None,
            secrets: BTreeMap::new(),
            files: BTreeMap::new(),
            set: None,
            remembered_copy: None,
            set_image: String::new(),
            set_takes_claims: false,
            pods: BTreeMap::new(),
            refusal: None,
            unheard: false,
            volumes: BTreeMap::new(),
            members: Vec::new(),
            elsewhere: BTreeMap::new(),
            cluster_id: None,
            leader: None,
            term: 1,
            log: 0,
            acknowledged: BTreeMap::new(),
            partitioned: BTreeSet::new(),
            nodes: BTreeMap::new(),
            isolated: BTreeMap::new(),
            unready: BTreeSet::new(),
            sidecar_fails: BTreeSet::new(),
            full: BTreeSet::new(),
            used: room::Use::default(),
            bad_images: BTreeSet::new(),
            weak_images: BTreeSet::new(),
            odd_images: BTreeSet::new(),
            downgrade: None,
            foreign_images: BTreeSet::new(),
            lag: None,
            blind: false,
            kubelets_look_away: false,
            restore_job: None,
            restore_job_ends_in: 0,
            restore_fails: None,
            backups: Vec::new(),
            backups_fail: None,
            schedules: Vec::new(),
            storage_class: StorageClassView::Usable,
            creations: 0,
            quarantined: Vec::new(),
            removed: BTreeSet::new(),
            former: BTreeMap::new(),
            corrupt: Vec::new(),
            cut: None,
            late: None,
            writes: 0,
            lapses: Lapses::default(),
            fixed_size: false,
            fixed_class: false,
            growth_fails: false,
            failures: Failures::default(),
            tells: false,
            access: access::Access::default(),
            names: ClusterNames::new("db", "core"),
            serial: 100,
        }
    }

    pub fn names(&self) -> &ClusterNames {
        &self.names
    }

    fn next_nonce(&mut self) -> Nonce {
        Nonce::from_text(&self.next("process"))
    }

    fn next(&mut self, what: &str) -> String {
        self.serial += 1;
        format!("{what}-{}", self.serial)
    }

    // --- the cluster of members ---

    fn runs(&self, ordinal: u32) -> bool {
        self.pods.get(&ordinal).is_some_and(|p| p.gone_in.is_none()) && self.has_started(ordinal)
    }

    /// Its own container runs, perhaps to be ended soon.
    fn has_started(&self, ordinal: u32) -> bool {
        !self.volumes.get(&ordinal).is_some_and(|v| v.stranded || v.is_pending())
            && self
                .pods
                .get(&ordinal)
                .is_some_and(|p| p.starts_in == 0 && !self.bad_images.contains(&p.image))
    }

    fn is_weak(&self, ordinal: u32) -> bool {
        self.pods.get(&ordinal).is_some_and(|p| self.weak_images.contains(&p.image))
    }

    /// Which member's data is on the volume of an ordinal.
    fn data(&self, ordinal: u32) -> Option<MemberId> {
        self.volumes.get(&ordinal).and_then(|v| v.data.as_ref()).map(|data| data.member)
    }

    /// What is on the volume of an ordinal was made for another one.
    fn is_copy(&self, ordinal: u32) -> bool {
        let data = self.volumes.get(&ordinal).and_then(|volume| volume.data.as_ref());
        data.is_some_and(|data| !is_at_home(&self.names().pod(ordinal), &self.names().pod(data.home)))
    }

    /// The member whose disk is on the volume of an ordinal, and no copy of it.
    fn member_at(&self, ordinal: u32) -> Option<&Member> {
        let id = self.data(ordinal).filter(|_| !self.is_copy(ordinal))?;
        self.members.iter().find(|m| m.id == id)
    }

    /// A member belongs to an ordinal.
    pub fn is_of_a_member(&self, ordinal: u32) -> bool {
        self.members.iter().any(|m| self.ordinal_of(m) == Some(ordinal))
    }

    fn ordinal_of(&self, member: &Member) -> Option<u32> {
        if self.elsewhere.contains_key(&member.id) {
            return None;
        }
        // A process answers where it is, whatever its peers are told.
        let names = self.names();
        member.ordinal(names).map(|o| o.0).or_else(|| names.ordinal_of_pod(&member.name))
    }

    /// Its process takes part with its data, and others hear it.
    pub fn alive(&self, member: &Member) -> bool {
        if let Some(elsewhere) = self.elsewhere.get(&member.id) {
            return elsewhere.works;
        }
        let Some(ordinal) = self.ordinal_of(member) else { return false };
        let lost = self.volumes.get(&ordinal).is_some_and(|v| v.lost);
        let asks = self.pods.get(&ordinal).is_some_and(|p| p.asks_for.is_some());
        let waits = asks || self.full.contains(&ordinal);
        let works = self.runs(ordinal) && !self.is_weak(ordinal) && !lost && !waits;
        works && self.data(ordinal) == Some(member.id) && !self.is_cut_off(ordinal)
    }

    /// The other members do not hear it.
    fn is_cut_off(&self, ordinal: u32) -> bool {
        self.partitioned.contains(&ordinal) || self.isolated.contains_key(&ordinal)
    }

    /// The last entry that it has applied.
    fn applied(&self, member: &Member) -> u64 {
        if self.elsewhere.contains_key(&member.id) {
            return self.log;
        }
        self.ordinal_of(member).and_then(|o| self.pods.get(&o)).map_or(0, |p| p.applied)
    }

    /// It works, and has applied nearly everything.
    fn is_current(&self, member: &Member) -> bool {
        self.alive(member) && self.log.saturating_sub(self.applied(member)) <= 2000
    }

    /// Its kubelet gets a linearizable read.
    fn is_ready(&self, ordinal: u32) -> bool {
        let member = self.member_at(ordinal).filter(|m| !m.is_learner);
        let serves = member.is_some_and(|m| self.is_current(m)) && self.has_quorum();
        serves && !self.unready.contains(&ordinal)
    }

    pub fn voters(&self) -> Vec<&Member> {
        self.members.iter().filter(|m| !m.is_learner).collect()
    }

    fn voter_ids(&self) -> Vec<MemberId> {
        let mut ids: Vec<_> = self.voters().iter().map(|m| m.id).collect();
        ids.sort_unstable();
        ids
    }

    pub fn has_quorum(&self) -> bool {
        let voters = self.voters();
        let alive = voters.iter().filter(|m| self.alive(m)).count();
        !voters.is_empty() && alive >= quorum(voters.len())
    }

    /// Voters whose data is intact, reachable or not, without the given ordinal.
    pub fn intact_without(&self, ordinal: u32) -> usize {
        let voters = self.voters().into_iter();
        voters.filter(|m| self.ordinal_of(m).is_some_and(|o| o != ordinal && self.is_intact(o, m.id))).count()
    }

    fn is_intact(&self, ordinal: u32, id: MemberId) -> bool {
        let volume = self.volumes.get(&ordinal).filter(|v| !v.lost && !v.stranded);
        let data = volume.and_then(|v| v.data.as_ref()).filter(|data| data.member == id);
        data.is_some_and(|data| data.last >= self.acknowledged.get(&id).copied().unwrap_or(0))
            && !self.corrupt.contains(&id)
    }

    fn elect(&mut self) {
        if !self.has_quorum() {
            self.leader = None;
            return;
        }
        let leads = self.leader.and_then(|id| self.voters().into_iter().find(|m| m.id == id).cloned());
        if leads.is_none_or(|m| !self.alive(&m)) {
            // No member votes for one that lacks what it has itself.
            let alive = self.voters().into_iter().filter(|m| self.alive(m)).rev();
            self.leader = alive.max_by_key(|m| self.applied(m)).map(|m| m.id);
            self.term += 1;
        }
    }

    // --- time ---

    pub fn tick(&mut self) {
        self.now = self.now.checked_add(SignedDuration::from_secs(TICK_SECONDS)).unwrap();
        self.run_stateful_set();
        for pod in self.pods.values_mut() {
            pod.starts_in = pod.starts_in.saturating_sub(u32::from(pod.gates.is_empty()));
            pod.gone_in = pod.gone_in.map(|n| n.saturating_sub(1));
        }
        self.pods.retain(|_, p| p.gone_in != Some(0));
        let used: BTreeSet<u32> = self.pods.keys().copied().collect();
        self.volumes.retain(|o, v| !v.deleting || used.contains(o));
        self.grow_volumes();
        self.run_restore();
        self.run_backups();
        self.run_users();
        self.admit_processes();
        self.leave_others();
        self.hear_siblings();
        self.note_down();
        // A member that its peers do not answer stops to follow or to lead.
        self.isolated.values_mut().flatten().for_each(|told| told.leader = None);
        self.elect();
        if self.leader.is_some() {
            self.log += 10;
        }
        self.replicate();
    }

    /// The operator makes so many passes, and time passes after each.
    pub fn run(&mut self, passes: u32) {
        for _ in 0..passes {
            self.pass();
            self.tick();
        }
    }

    /// Time in which nothing happens.
    pub fn wait(&mut self, seconds: i64) {
        self.now = self.now.checked_add(SignedDuration::from_secs(seconds)).unwrap();
    }

    fn run_stateful_set(&mut self) {
        let Some(set) = self.set.clone() else { return };
        for ordinal in 0..set.replicas {
            if !self.volumes.contains_key(&ordinal) {
                let uid = self.next("claim");
                let size = set.template_storage.clone().unwrap_or_default();
                self.volumes.insert(ordinal, Volume::blank(uid, size, set.template_class.clone()));
            }
            let blocked = self.volumes.get(&ordinal).is_some_and(|v| v.deleting);
            if !self.pods.contains_key(&ordinal) && !blocked && self.refusal.is_none() {
                let pod = self.new_pod(&set);
                self.pods.insert(ordinal, pod);
                self.bring_secrets(ordinal);
            }
        }
        for (ordinal, pod) in &mut self.pods {
            if *ordinal >= set.replicas && pod.gone_in.is_none() {
                pod.gone_in = Some(2);
            }
        }
    }

    fn new_pod(&mut self, set: &StatefulSetView) -> Pod {
        Pod {
            uid: self.next("pod"),
            hash: set.template_hash.clone().unwrap_or_default(),
            ticket: None,
            ticket_given_at: None,
            misses_ticket: false,
            declined: false,
            members: set.members,
            nonce: self.next_nonce(),
            down_since: None,
            starts_in: 2,
            gone_in: None,
            applied: 0,
            image: self.set_image.clone(),
            asks_for: Some(0),
            gates: set.gates.clone(),
        }
    }

    /// No kubelet reports a pod whose node is gone or cut off.
    fn note_down(&mut self) {
        let now = self.now;
        for (ordinal, pod) in &mut self.pods {
            let stranded = self.volumes.get(ordinal).is_some_and(|v| v.stranded);
            let down = pod.gates.is_empty() && (stranded || self.partitioned.contains(ordinal));
            pod.down_since = if down { Some(pod.down_since.unwrap_or(now)) } else { None };
        }
    }

    fn grow_volumes(&mut self) {
        if self.growth_fails {
            return;
        }
        for (ordinal, volume) in &mut self.volumes {
            if volume.capacity != volume.size {
                volume.capacity.clone_from(&volume.size);
                self.full.remove(ordinal);
            }
        }
    }

    fn run_restore(&mut self) {
        let Some(job) = &mut self.restore_job else { return };
        if job.outcome != JobOutcome::Running || self.refusal.is_some() {
            return;
        }
        self.restore_job_ends_in = self.restore_job_ends_in.saturating_sub(1);
        if self.restore_job_ends_in > 0 {
            return;
        }
        job.ended_at = Some(self.now);
        if let Some(error) = &self.restore_fails {
            job.outcome = JobOutcome::Failed;
            job.said = Some(error.clone());
            return;
        }
        job.outcome = JobOutcome::Succeeded;
        // What a former Job restored is left as it is.
        if self.volumes.get(&0).is_some_and(|volume| volume.data.is_some()) {
            return;
        }
        let id = bootstrap_member_id(&[self.names().peer_url(0)], UID);
        if let Some(volume) = self.volumes.get_mut(&0) {
            volume.data = Some(Data::new(0, id, vec![id]));
        }
        self.create(id);
    }

    /// A backup that was asked for ends in the next moment, if there is anything to read.
    fn run_backups(&mut self) {
        if !self.has_quorum() {
            return;
        }
        for backup in self.backups.iter_mut().filter(|backup| backup.status.is_none()) {
            backup.status = Some(crate::backups::finished(self.now, self.backups_fail.as_deref()));
        }
    }

    /// The cluster exists from now on.
    fn create(&mut self, id: MemberId) {
        let (name, url) = (self.names().pod(0), self.names().peer_url(0));
        self.creations += 1;
        self.members = vec![Member { id, name, peer_urls: vec![url], is_learner: false }];
        self.cluster_id = Some(cluster_id(&[id]));
    }

    /// Processes without an identity take their ticket, by the rules that members use.
    fn admit_processes(&mut self) {
        for ordinal in self.pods.keys().copied().collect::<Vec<_>>() {
            if !self.runs(ordinal) || self.data(ordinal).is_some() || self.full.contains(&ordinal) {
                continue;
            }
            let (Some(pod), Some(volume)) = (self.pods.get(&ordinal), self.volumes.get(&ordinal)) else {
                continue;
            };
            let Some(ticket) = pod.ticket.as_ref().filter(|_| !pod.misses_ticket && !pod.declined) else {
                continue;
            };
            let urls = [self.names().peer_url(ordinal)];
            let founded = volume.founded.map(|id| (cluster_id(&[id]), id));
            let nonce = if self.lapses.takes_old_tickets { &ticket.nonce } else { &pod.nonce };
            let applicant = Applicant { cluster_uid: UID, nonce, peer_urls: &urls, founded };
            match admit(&applicant, &ticket.to_json()) {
                Ok(Admission::Create(_)) if self.hears_of_the_cluster(ordinal) => {
                    self.pods.get_mut(&ordinal).expect("looked up").declined = true;
                }
                Ok(admission) => self.follow(ordinal, admission),
                Err(_) => {}
            }
        }
    }

    fn follow(&mut self, ordinal: u32, admission: Admission) {
        let name = self.names().pod(ordinal);
        let volume = self.volumes.get_mut(&ordinal).expect("a process has a volume");
        match admission {
            Admission::Create(id) => volume.founded = Some(id),
            Admission::Confirm => {
                let id = volume.founded.take().expect("only a founded log is confirmed");
                volume.data = Some(Data::new(ordinal, id, vec![id]));
                self.create(id);
            }
            Admission::Join { member, members, .. } => {
                let voters = members.iter().filter(|m| !m.is_learner).map(|m| m.id).collect();
                volume.data = Some(Data::new(ordinal, member, voters));
                if let Some(member) = self.members.iter_mut().find(|m| m.id == member) {
                    assert!(member.name.is_empty(), "a blank disk is the member again that lost its data");
                    member.name = name;
                }
            }
        }
        // It was admitted by a ticket, which is newer than what its siblings may know.
        self.pods.get_mut(&ordinal).expect("a process has a pod").asks_for = None;
    }

    /// What was acknowledged is on the disks of those that take part, and all of them remember it of each other.
    fn replicate(&mut self) {
        if self.leader.is_none() {
            return;
        }
        let voters = self.voter_ids();
        let ids: Vec<MemberId> = self.members.iter().map(|m| m.id).collect();
        let alive: Vec<(u32, MemberId)> = self
            .members
            .iter()
            .filter(|m| self.alive(m))
            .filter_map(|m| Some((self.ordinal_of(m)?, m.id)))
            .collect();
        let mut held = BTreeMap::new();
        for (ordinal, id) in &alive {
            let Some(pod) = self.pods.get_mut(ordinal) else { continue };
            let gap = self.log - pod.applied.min(self.log);
            pod.applied += gap.min(ENTRIES_A_TICK);
            let data = self.volumes.get_mut(ordinal).and_then(|v| v.data.as_mut()).expect("it has data");
            data.last = data.last.max(pod.applied);
            data.voters.clone_from(&voters);
            // A log also names those that were removed before its member joined.
            data.known.extend(ids.iter().chain(&self.removed));
            held.insert(*id, data.last);
            let volume = self.volumes.get_mut(ordinal).expect("looked up");
            if volume.copy.is_none() {
                volume.copy.clone_from(&volume.data);
            }
        }
        // The leader knows it of each of them, and they tell each other what they know.
        for (ordinal, _) in &alive {
            let data = self.volumes.get_mut(ordinal).and_then(|v| v.data.as_mut()).expect("it has data");
            data.peers.extend(&held);
        }
        self.acknowledged.extend(held);
    }
}

pub fn settings() -> Settings {
    Settings {
        member_image: "kvnode:test".into(),
        member_version: Version::read("3.7").unwrap(),
        member_images: BTreeMap::new(),
        operator_image: "operator:test".into(),
        member_image_pull_policy: None,
        operator_image_pull_policy: None,
        dns_domain: "cluster.local".into(),
        operator_peer: OperatorPeer {
            namespace: "operators".into(),
            labels: BTreeMap::from([("app.kubernetes.io/component".to_owned(), "operator".to_owned())]),
        },
        token_endpoints: TokenEndpoints::CloudsOnly,
    }
}

/// The plan, with the certificates taken to be good: what is checked about them has its own tests.
pub fn plan(observed: &Observed) -> Plan {
    plan_cluster_given(observed, |_| pki::CertificatesPlan {
        expires: Some("2027-02-21T06:00:00Z".parse().unwrap()),
        ..pki::CertificatesPlan::default()
    })
}

/// The smallest spec, with the defaults that admission fills in.
pub fn spec(replicas: i32) -> EtcdClusterSpec {
    serde_json::from_value(serde_json::json!({ "replicas": replicas })).unwrap()
}
