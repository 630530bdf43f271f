//! What must hold of every step, whatever the planner thought. Each assertion says what a user was promised; the invariants
//! that no step can break alone are checked where a case ends (see `toy.rs`).

use operator_plan::maintenance::Maintenance;

use super::*;

impl World {
    pub(super) fn check_before(&self, action: &Action) {
        assert!(self.members.iter().filter(|m| m.is_learner).count() <= 1, "one change at a time");
        self.check_sleep(action);
        match action {
            Action::Admit { .. } if self.gives_up_members() => {
                assert!(!self.has_quorum(), "members are given up only where nothing else helps");
            }
            Action::Admit { .. } => {
                assert_eq!(self.creations, 0, "a cluster is created once");
                assert!(self.members.is_empty());
            }
            Action::DeletePod { pod } => {
                let (ordinal, _) = self.pods.iter().find(|(_, p)| p.uid == pod.uid).expect("the very pod");
                if let Some(member) = self.member_at(*ordinal).filter(|_| self.runs(*ordinal)) {
                    self.check_restart(*ordinal, member);
                }
            }
            Action::RemoveMember { member, .. } => {
                assert!(self.has_quorum(), "members are removed by quorum only");
                let found = self.members.iter().find(|m| m.id == member.id).expect("a member");
                let ordinal = self.names().ordinal_of_pod(&member.name).map(Ordinal);
                assert_eq!(found.ordinal(self.names()), ordinal, "ID and name belong together");
                assert_ne!(self.leader, Some(member.id), "a leader is never removed without a transfer");
                if self.elsewhere.contains_key(&member.id) {
                    self.check_dismissal(member.id);
                }
            }
            Action::QuarantineVolume { ordinal, .. } => {
                let is_given_up = self.gives_up_members() && !self.has_quorum();
                assert!(
                    self.member_at(ordinal.0).is_none() || is_given_up,
                    "the volume of a member is never taken from it"
                );
            }
            Action::DiscardVolume { claim } => self.check_discard(claim),
            Action::Promote { member } => {
                let ordinal = self.names().ordinal_of_pod(&member.name).expect("a pod");
                let behind = self.log - self.pods.get(&ordinal).map_or(0, |p| p.applied.min(self.log));
                assert!(behind <= 1000, "only a learner that caught up is promoted");
            }
            Action::DisarmCorrupt { member } => assert!(self.removed.contains(member), "of a former member"),
            Action::Compact { .. } | Action::DisarmNoSpace { .. } => {
                assert!(!self.used.alarmed.is_empty(), "history is given up for one reason alone");
            }
            Action::Hibernate { pods } => {
                assert!(self.cluster.spec.hibernated, "nobody sleeps unasked");
                let ordinals = self.members.iter().filter_map(|member| self.ordinal_of(member));
                let with_data = ordinals.filter(|ordinal| self.data(*ordinal).is_some());
                assert!(with_data.max() < Some(*pods), "every member that has data wakes again");
            }
            Action::EndHibernation => assert!(!self.cluster.spec.hibernated, "nobody wakes unasked"),
            Action::ReplaceStatefulSet { uid, .. } => self.check_set(uid),
            Action::AllowDeletion => self.check_parting(),
            Action::RecordIdentity { .. }
            | Action::HoldDeletion
            | Action::Fence { .. }
            | Action::Unfence { .. }
            | Action::OpenGates { .. }
            | Action::AddLearner { .. }
            | Action::ShowTicket { .. }
            | Action::MoveLeader { .. }
            | Action::Downgrade { .. }
            | Action::ExpandVolume { .. }
            | Action::EnableAuthentication
            | Action::DisableAuthentication
            | Action::SetRootPassword
            | Action::DeleteRestoreJob { .. } => {}
        }
    }

    fn check_sleep(&self, action: &Action) {
        let sleep = self.set.as_ref().is_some_and(|set| set.hibernated.is_some());
        let leaves_them = matches!(action, Action::EndHibernation | Action::RecordIdentity { .. });
        let starts_one = matches!(action, Action::OpenGates { .. } | Action::Unfence { .. });
        assert!(
            !sleep || leaves_them || starts_one,
            "nothing is done to members that sleep or only wake: {action}"
        );
    }

    fn check_set(&self, uid: &str) {
        let set = self.set.as_ref().filter(|set| set.uid == uid).expect("the very set");
        assert!(set.gates.is_empty(), "the record of a fence stays");
    }

    fn check_discard(&self, claim: &ClaimRef) {
        let found = self.volumes.iter().find(|(_, volume)| volume.uid == claim.uid);
        let member = self.member_at(*found.expect("the very claim").0);
        assert!(member.is_none_or(|m| m.is_learner), "no data of a voter is deleted");
    }

    /// What runs is stopped only if the others go on without it; while quorum is absent, only to take a new template,
    /// while nothing serves, and one at a time.
    fn check_restart(&self, ordinal: u32, member: &Member) {
        if self.has_quorum() {
            // The cluster does not need a member that takes part in nothing.
            if !self.alive(member) {
                return;
            }
            let is_left_alone = self.is_ready(ordinal) && self.is_closed();
            assert!(!is_left_alone, "a member that works is restarted in a maintenance window");
            let others =
                self.voters().into_iter().filter(|m| m.id != member.id && self.is_current(m)).count();
            let needed = quorum(self.voters().len());
            let alone = self.voters().len() == 1;
            assert!(member.is_learner || alone || others >= needed, "those that are left serve at once");
            return;
        }
        let hash = self.set.as_ref().and_then(|s| s.template_hash.clone());
        assert_ne!(
            Some(&self.pods[&ordinal].hash),
            hash.as_ref(),
            "without quorum only a template is a reason"
        );
        // Nothing runs in a pod that waits at a gate.
        let mut pods = self.pods.values().filter(|p| p.gates.is_empty());
        assert!(pods.all(|p| p.gone_in.is_none()), "without quorum one pod goes at a time");
    }

    /// Members may not be disturbed now.
    fn is_closed(&self) -> bool {
        Maintenance::at(self.now, &self.cluster.spec.maintenance_windows).closed_until().is_some()
    }

    /// The StatefulSet is about to get another image. Every pod that is made from then on has it.
    pub(super) fn check_image(&self, image: &str) {
        let is_news = self.set_image != image && self.pods.values().all(|pod| pod.image != image);
        let all_work = self.pods.keys().all(|ordinal| self.is_ready(*ordinal));
        // What watches do not show yet may have been the spec before.
        let is_held = self.set.is_some() && is_news && all_work && self.lag.is_none() && self.is_closed();
        assert!(!is_held, "members that work get another image in a maintenance window");
    }

    pub(super) fn check_after(&self, action: &Action, quorum_before: bool) {
        if quorum_before && self.voters().len() > 1 {
            assert!(self.has_quorum(), "our own hand took quorum away: {action}");
        }
        assert!(self.creations <= 1, "a cluster is created once");
    }

    /// At rest no voter is on a better node than the leader.
    pub fn check_leadership(&self) {
        let node = |member: &Member| self.ordinal_of(member).and_then(|o| self.nodes.get(&Ordinal(o)));
        let leader = self.members.iter().find(|member| Some(member.id) == self.leader).expect("a leader");
        let best = self.voters().into_iter().map(node).min();
        assert_eq!(Some(node(leader)), best, "leadership leaves a node that is drained");
    }

    /// A process goes on with the data on its volume.
    pub(super) fn check_memory(&self, ordinal: u32) {
        let data = self.volumes[&ordinal].data.as_ref().expect("it has data");
        let acknowledged = self.acknowledged.get(&data.member).copied().unwrap_or(0);
        assert!(
            data.last >= acknowledged,
            "a member never goes on without what it acknowledged: {data:?} lacks {acknowledged}, beside {:?}",
            self.pods
        );
    }

    /// A process takes part as the member on its volume.
    pub(super) fn check_alone(&self, ordinal: u32) {
        let takes_part = |other: &u32| {
            let is_lost = self.volumes.get(other).is_none_or(|volume| volume.lost);
            let asks = self.pods.get(other).is_some_and(|pod| pod.asks_for.is_some());
            *other != ordinal && self.runs(*other) && !is_lost && !asks
        };
        let mut others = self.pods.keys().filter(|other| takes_part(other));
        let twice = others.find(|other| self.data(**other) == self.data(ordinal));
        assert_eq!(twice, None, "a disk never votes twice: {ordinal} is the same member");
    }

    /// Members that might lead alone after a restart know where the new one may be.
    pub(super) fn check_whereabouts(&self, added: MemberId) {
        let ordinal = self.members.iter().find(|m| m.id == added).and_then(|m| self.ordinal_of(m));
        let needed = ordinal.map_or(0, |ordinal| ordinal + 1);
        let voters = self.voters().into_iter().filter_map(|m| self.pods.get(&self.ordinal_of(m)?));
        // A pod that is on its way out starts no process again, and the next one is made from the StatefulSet.
        let voters = voters.filter(|pod| pod.gone_in.is_none());
        let told = voters.map(|pod| pod.members).chain([self.set.as_ref().and_then(|set| set.members)]);
        assert!(
            told.into_iter().all(|members| members >= Some(needed)),
            "every voter knows of the new ordinal"
        );
    }
}
