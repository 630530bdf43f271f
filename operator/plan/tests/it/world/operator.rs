//! What the operator does in this world: a pass as the shell makes it, which can end before any of its writes.

use crds::names::{JOINED_FINALIZER, MEMBERS_ANNOTATION, TEMPLATE_ANNOTATION, TEMPLATE_HASH_ANNOTATION};
use k8s_openapi::api::apps::v1::StatefulSet;
use operator_plan::action::{Expect, PodEnd};
use operator_plan::resources::{RecordWrite, record_write};
use operator_plan::{Objects, ticket};

use super::*;

/// How a pass ends before one of its writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// The operator dies; another one starts, which remembers nothing.
    Dies,
    /// The API server refuses the write: another client has changed the object since.
    Conflict,
}

impl World {
    /// One pass of the operator: plan, tell, apply, act. Returns the plan it followed.
    pub fn pass(&mut self) -> Plan {
        let plan = plan(&self.seen_by_watches());
        if self.carry_out(&plan) == Err(Cut::Dies) {
            self.failures = Failures::default();
        }
        plan
    }

    /// Members are asked each time; objects are as the watches last told of them.
    fn seen_by_watches(&self) -> Observed {
        let fresh = self.observe();
        match &self.lag {
            None => fresh,
            Some(old) => Observed {
                cluster: EtcdCluster { status: fresh.cluster.status, ..old.cluster.clone() },
                identity: old.identity.clone(),
                stateful_set: old.stateful_set.clone(),
                pods: old.pods.clone(),
                volumes: old.volumes.clone(),
                ..fresh
            },
        }
    }

    /// Asked before each write.
    fn write(&mut self) -> Result<(), Cut> {
        match &mut self.cut {
            Some((0, cut)) => {
                let cut = *cut;
                self.cut = None;
                return Err(cut);
            }
            Some((left, _)) => *left -= 1,
            None => {}
        }
        self.writes += 1;
        Ok(())
    }

    /// What a pass does with its plan, which was made of what there is now.
    pub fn carry_out(&mut self, plan: &Plan) -> Result<(), Cut> {
        if self.cluster.status.as_ref() != Some(&plan.report.status) {
            self.write()?;
            self.cluster.status = Some(plan.report.status.clone());
        }
        let writes = self.writes;
        if let Some(objects) = &plan.objects
            && let Err(cut) = self.apply(objects)
        {
            self.failures.objects_failed(self.now, "the object has been modified");
            return Err(cut);
        }
        self.failures.objects_made(plan.action.as_ref());
        let Some(action) = &plan.action else { return Ok(()) };
        // The guard: look again, and act only if the same is still wanted. What did not change meanwhile gives the same plan.
        if self.lag.is_none() && self.writes == writes {
            return self.act(action);
        }
        match self::plan(&self.observe()).action {
            Some(again) if again.same_as(action) => self.act(&again),
            _ => Ok(()),
        }
    }

    fn apply(&mut self, objects: &Objects) -> Result<(), Cut> {
        for change in &objects.claim_owners {
            self.write()?;
            assert_eq!(change.owner.uid, UID, "no other owner is touched");
            let live = self.volumes.values_mut().find(|v| v.uid == change.claim.uid);
            // What watches do not show yet is written again, and a claim that is gone refuses its UID.
            assert!(self.lag.is_some() || live.as_ref().is_some_and(|v| v.owned != change.owned));
            if let Some(volume) = live {
                volume.owned = change.owned;
            }
        }
        let copy = objects.peer_service.metadata.annotations.as_ref();
        self.remembered_copy = copy.and_then(|all| all.get(TEMPLATE_ANNOTATION)).cloned();
        if let Some(wanted) = &objects.stateful_set {
            self.apply_set(wanted)?;
        }
        if objects.seed_claim.is_some() && !self.volumes.contains_key(&0) {
            self.write()?;
            let uid = self.next("claim");
            let storage = self.cluster.spec.storage.clone();
            self.volumes.insert(0, Volume::blank(uid, storage.size, storage.storage_class_name));
        }
        if let Some(job) = &objects.restore_job
            && self.restore_job.is_none()
        {
            self.write()?;
            let uid = self.next("job");
            self.restore_job = Some(JobView { uid, ..JobView::from_objects(job, &[]) });
            self.restore_job_ends_in = 3;
        }
        if let Some(backup) = &objects.backup {
            self.write()?;
            self.backups.push(backup.clone());
        }
        if let Some(user) = &objects.client_user {
            self.write()?;
            self.access.users.push(user.clone());
        }
        for told in &objects.outdated_members {
            self.write()?;
            // One that is gone refuses its UID, and the pass ends; the next one sees what took its place.
            let live = self.pods.values_mut().find(|p| p.uid == told.pod.uid).ok_or(Cut::Conflict)?;
            live.members = Some(told.members);
        }
        Ok(())
    }

    /// Server-side apply: a set that is as wanted is not written.
    fn apply_set(&mut self, wanted: &StatefulSet) -> Result<(), Cut> {
        let spec = wanted.spec.as_ref().unwrap();
        let view = StatefulSetView::from_object(wanted);
        let annotations = spec.template.metadata.as_ref().unwrap().annotations.as_ref().unwrap();
        assert!(
            annotations.contains_key(TEMPLATE_HASH_ANNOTATION)
                && annotations.contains_key(MEMBERS_ANNOTATION)
        );
        // Neither of the two is among the fields that are applied.
        let kept = self.set.as_ref().map(|set| (set.uid.clone(), set.hibernated));
        let (uid, hibernated) = kept.clone().unwrap_or_default();
        let view = StatefulSetView { uid, hibernated, ..view };
        if self.set.as_ref() == Some(&view) {
            return Ok(());
        }
        self.write()?;
        if let Some(before) = &self.set {
            assert_eq!(before.template_storage, view.template_storage, "Kubernetes refuses to change it");
            assert_eq!(before.template_class, view.template_class, "Kubernetes refuses to change it");
        }
        let retention = spec.persistent_volume_claim_retention_policy.as_ref();
        self.set_takes_claims = retention.unwrap().when_deleted.as_deref() == Some("Delete");
        let containers = &spec.template.spec.as_ref().unwrap().containers;
        let image = containers[0].image.clone().unwrap();
        self.check_image(&image);
        self.set_image = image;
        let uid = kept.map_or_else(|| self.next("set"), |(uid, _)| uid);
        self.set = Some(StatefulSetView { uid, ..view });
        Ok(())
    }

    pub fn act(&mut self, action: &Action) -> Result<(), Cut> {
        self.check_before(action);
        self.check_fences(action);
        if matches!(action, Action::ExpandVolume { .. }) && self.fixed_size {
            self.failures.failed(action, self.now, "the storage class does not allow it");
            return Ok(());
        }
        let quorum_before = self.has_quorum();
        let done = self.perform(action);
        match done {
            Ok(()) => self.failures.succeeded(action),
            Err(_) => self.failures.failed(action, self.now, "the object has been modified"),
        }
        self.check_after(action, quorum_before);
        done
    }

    fn perform(&mut self, action: &Action) -> Result<(), Cut> {
        self.write()?;
        match action {
            Action::RecordIdentity { record, expect } => {
                assert!(self.record(record, expect), "compare and swap");
            }
            Action::Admit { record, expect, pod, ticket } => {
                assert!(self.record(record, expect), "compare and swap");
                self.write()?;
                self.give_ticket(pod, (**ticket).clone());
            }
            Action::AddLearner { ordinal, pod, nonce, peer_url, cluster_uid, cluster_id, may_hold_data } => {
                assert_eq!(Some(*cluster_id), self.cluster_id);
                let id = self.add_learner(peer_url);
                self.write()?;
                let list = MemberList { cluster_id: *cluster_id, members: self.members.clone() };
                let name = self.names().pod(ordinal.0);
                self.give_ticket(pod, ticket::join(cluster_uid, nonce.clone(), id, &name, &list));
                let told = self.pods.values_mut().find(|p| p.uid == pod.uid).expect("it has a ticket");
                told.members = Some(*may_hold_data);
            }
            Action::ShowTicket { pod } => self.show_ticket(pod),
            Action::Promote { member } => self.promote(member.id),
            Action::RemoveMember { member, .. } => {
                let found = self.members.iter().find(|m| m.id == member.id).expect("a member");
                assert!(found.is_learner || self.voters().len() > 1, "the last voter is never removed");
                self.members.retain(|m| m.id != member.id);
                self.removed.insert(member.id);
                self.elect();
            }
            Action::MoveLeader { to, .. } => self.leader = Some(to.id),
            Action::DeletePod { pod } | Action::Fence { pod } | Action::Unfence { pod } => {
                self.delete_pod(pod);
            }
            Action::OpenGates { pod, left } => self.pod_of(pod).gates.clone_from(left),
            Action::DisarmCorrupt { member } => self.corrupt.retain(|id| id != member),
            Action::DisarmNoSpace { member } => self.used.disarm(*member),
            Action::Compact { revision } => self.used.compact(*revision),
            Action::QuarantineVolume { claim, pod, ordinal, end } => {
                self.set_aside(claim, *ordinal);
                if let Some(pod) = pod {
                    self.write()?;
                    self.delete_pod(pod);
                    if *end == PodEnd::NodeGone {
                        self.pods.remove(&ordinal.0);
                    }
                }
            }
            Action::Downgrade { to } => self.downgrade = *to,
            Action::DiscardVolume { claim } => self.volume_of(claim).deleting = true,
            Action::ExpandVolume { claim, size } => self.expand(claim, size),
            Action::ReplaceStatefulSet { .. } => self.delete_set(),
            Action::Hibernate { pods } => self.note_hibernation(Some(*pods)),
            Action::EndHibernation => self.note_hibernation(None),
            Action::EnableAuthentication => self.enable_authentication(),
            Action::DisableAuthentication => self.access.enabled = false,
            Action::SetRootPassword => self.set_root_password(),
            Action::HoldDeletion => self.hold(&[JOINED_FINALIZER]),
            Action::AllowDeletion => self.hold(&[]),
            Action::DeleteRestoreJob { uid, .. } => {
                assert_eq!(self.restore_job.as_ref().map(|j| &j.uid), Some(uid));
                self.restore_job = None;
            }
        }
        Ok(())
    }

    fn promote(&mut self, id: MemberId) {
        let found = self.members.iter_mut().find(|m| m.id == id).expect("a member");
        assert!(found.is_learner, "only a learner is promoted");
        found.is_learner = false;
    }

    fn hold(&mut self, finalizers: &[&str]) {
        let finalizers: Vec<String> = finalizers.iter().map(|&finalizer| finalizer.to_owned()).collect();
        self.cluster.metadata.finalizers = Some(finalizers).filter(|finalizers| !finalizers.is_empty());
    }

    fn pod_of(&mut self, pod: &PodRef) -> &mut Pod {
        self.pods.values_mut().find(|p| p.uid == pod.uid).expect("UID precondition")
    }

    fn volume_of(&mut self, claim: &ClaimRef) -> &mut Volume {
        self.volumes.values_mut().find(|volume| volume.uid == claim.uid).expect("the very claim")
    }

    fn note_hibernation(&mut self, pods: Option<u32>) {
        self.set.as_mut().expect("a place for the note").hibernated = pods;
    }

    fn set_aside(&mut self, claim: &ClaimRef, ordinal: Ordinal) {
        let volume = self.volumes.get_mut(&ordinal.0).expect("a claim");
        assert_eq!(volume.uid, claim.uid, "UID precondition");
        volume.deleting = true;
        self.quarantined.push(claim.uid.clone());
    }

    fn add_learner(&mut self, peer_url: &str) -> MemberId {
        assert!(self.has_quorum(), "MemberAdd needs quorum");
        assert!(self.members.iter().all(|m| !m.is_learner), "one learner at a time");
        let id = MemberId(0x1000 + self.serial);
        self.serial += 1;
        let peer_urls = vec![peer_url.to_owned()];
        self.members.push(Member { id, name: String::new(), peer_urls, is_learner: true });
        self.check_whereabouts(id);
        id
    }

    /// What the API server makes of a write of the identity record. False: it refuses.
    pub(super) fn record(&mut self, record: &IdentityRecord, expect: &Expect) -> bool {
        let write = record_write(self.names(), record, expect);
        let takes = self.takes(&write);
        if takes {
            let (RecordWrite::Create(map) | RecordWrite::Replace(map)) = &write;
            let written = IdentityRecord::from_config_map(map).expect("a record reads back");
            let version = self.identity.as_ref().map_or(0, |(_, version)| *version);
            self.identity = Some((written, version + 1));
        }
        takes
    }

    /// The rules of the API server: nothing is created twice, and what a replacement names has to be there.
    pub(super) fn takes(&self, write: &RecordWrite) -> bool {
        let version = self.identity.as_ref().map(|(_, version)| version.to_string());
        match write {
            _ if self.lapses.writes_blindly => true,
            RecordWrite::Create(_) => version.is_none(),
            RecordWrite::Replace(map) => match &map.metadata.resource_version {
                Some(seen) => version.as_ref() == Some(seen),
                None => version.is_some(),
            },
        }
    }

    pub(super) fn give_ticket(&mut self, pod: &PodRef, ticket: Ticket) {
        let found = self.pods.values_mut().find(|p| p.uid == pod.uid).expect("UID precondition");
        (found.ticket, found.ticket_given_at) = (Some(ticket), Some(self.now));
        (found.misses_ticket, found.declined) = (self.kubelets_look_away, false);
    }

    fn expand(&mut self, claim: &ClaimRef, size: &str) {
        let volume = self.volume_of(claim);
        let bytes = |size: &str| operator_plan::validate::quantity_bytes(size).expect("a size");
        assert!(bytes(size) > bytes(&volume.capacity), "volumes never shrink");
        size.clone_into(&mut volume.size);
    }

    fn show_ticket(&mut self, pod: &PodRef) {
        let found = self.pods.values_mut().find(|p| p.uid == pod.uid).expect("UID precondition");
        (found.ticket_given_at, found.misses_ticket) = (None, false);
    }

    fn delete_pod(&mut self, pod: &PodRef) {
        let found = self.pods.values_mut().find(|p| p.uid == pod.uid).expect("UID precondition");
        found.gone_in.get_or_insert(2);
        self.elect();
    }
}
