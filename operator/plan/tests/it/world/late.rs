//! What a search over many orders of events needs: actions that come late, and a name for each state.

use operator_plan::identity::Origin;
use operator_plan::resources::record_write;

use super::*;

/// Small numbers for names, in the order in which they are met.
#[derive(Default)]
struct Names {
    met: Vec<String>,
}

impl Names {
    fn of(&mut self, name: &str) -> usize {
        self.met.iter().position(|met| met == name).unwrap_or_else(|| {
            self.met.push(name.to_owned());
            self.met.len() - 1
        })
    }
}

/// The record by what it allows.
fn name_record(names: &mut Names, record: &IdentityRecord) -> String {
    let granted = record.grant.as_ref().map(|grant| match &grant.origin {
        Origin::Created { nonce, .. } => names.of(nonce.as_str()),
        Origin::Restored { .. } | Origin::Observed { .. } | Origin::Joined { .. } => usize::MAX,
    });
    let founded = record.founding.as_ref().map(|founding| names.of(founding.nonce.as_str()));
    format!("r{granted:?}{founded:?}{};", record.formed_at.is_some())
}

impl World {
    /// The action of the other operator, whose look is old: the API server and the members refuse what does not fit any more.
    pub fn act_late(&mut self) {
        let has_pod = |world: &Self, uid: &str| world.pods.values().any(|p| p.uid == uid);
        let Some(action) = self.late.take() else { return };
        match &action {
            Action::Admit { record, expect, pod, ticket } => {
                let recorded = self.record(record, expect);
                if recorded && has_pod(self, &pod.uid) {
                    self.give_ticket(pod, (**ticket).clone());
                }
            }
            Action::RecordIdentity { record, expect } => drop(self.record(record, expect)),
            Action::AddLearner { pod, .. } => {
                let takes = self.has_quorum() && self.members.iter().all(|m| !m.is_learner);
                if takes && has_pod(self, &pod.uid) {
                    let _no_cut = self.act(&action);
                }
            }
            Action::RemoveMember { member, .. } => {
                let found = self.members.iter().find(|m| m.id == member.id).cloned();
                let left = |m: &&Member| m.id != member.id;
                let voters = self.voters().into_iter().filter(left).count();
                let alive = self.voters().into_iter().filter(left).filter(|m| self.alive(m)).count();
                if found.is_some_and(|m| m.is_learner || alive >= quorum(voters)) && self.has_quorum() {
                    let _no_cut = self.act(&action);
                }
            }
            Action::Promote { member } => {
                let learns = self.members.iter().any(|m| m.id == member.id && m.is_learner && self.alive(m));
                if learns && self.has_quorum() {
                    let _no_cut = self.act(&action);
                }
            }
            Action::QuarantineVolume { claim, pod, ordinal, .. } => {
                let same = self.volumes.get(&ordinal.0).is_some_and(|v| v.uid == claim.uid);
                if same && pod.as_ref().is_none_or(|pod| has_pod(self, &pod.uid)) {
                    let _no_cut = self.act(&action);
                }
            }
            Action::DeletePod { pod } if has_pod(self, &pod.uid) => {
                let _no_cut = self.act(&action);
            }
            _ => {}
        }
    }

    /// The same of an operator that has lost its lease meanwhile: of what it was about to write one request is on its way, and it
    /// sends no other.
    pub fn write_late(&mut self) {
        if let Some(Action::Admit { record, expect, .. } | Action::RecordIdentity { record, expect }) =
            self.late.take()
        {
            let _taken = self.record(&record, &expect);
        }
    }

    /// Forgets what the other operator is about to do, if the API server refuses it from now on: versions never come back.
    pub fn forget_refused(&mut self) {
        if let Some(Action::Admit { record, expect, .. } | Action::RecordIdentity { record, expect }) =
            &self.late
            && !self.takes(&record_write(self.names(), record, expect))
        {
            self.late = None;
        }
    }

    /// All that decides what may happen next, with names for pods, claims, processes and members that do not depend on
    /// how many there were before.
    pub fn fingerprint(&self) -> String {
        let mut names = Names::default();
        let mut text = String::new();
        for (ordinal, pod) in &self.pods {
            let ticket = pod.ticket.as_ref().map(|t| {
                let kind = std::mem::discriminant(&t.kind);
                format!("{kind:?}/{}/{}", names.of(t.nonce.as_str()), names.of(&t.member.to_string()))
            });
            let process = names.of(pod.nonce.as_str());
            let caught_up = pod.applied + 10 >= self.log;
            let Pod { starts_in, gone_in, asks_for, members, declined, .. } = pod;
            text += &format!(
                "p{ordinal}:{process}{ticket:?}{starts_in}{gone_in:?}{caught_up}{asks_for:?}{members:?}{declined}{};",
                names.of(&pod.uid)
            );
        }
        for (ordinal, volume) in &self.volumes {
            text +=
                &format!("v{ordinal}:{}{};", self.name_volume(&mut names, volume), self.is_copy(*ordinal));
        }
        for member in &self.members {
            let id = names.of(&member.id.to_string());
            let at = member.ordinal(self.names());
            text += &format!("m{id}{at:?}{}{};", member.name.is_empty(), member.is_learner);
        }
        if let Some((record, _)) = &self.identity {
            text += &name_record(&mut names, record);
        }
        let leader = self.leader.map(|id| names.of(&id.to_string()));
        let set = self.set.as_ref().map(|set| (set.replicas, set.members));
        text += &format!("l{leader:?}s{set:?}c{}", self.creations);
        text + &self.late.as_ref().map_or_else(String::new, |action| self.name_action(&mut names, action))
    }

    /// What members have and what is remembered of them. Entries are compared and nothing else, so their order says it all.
    pub fn memory(&self) -> String {
        let mut names = Names::default();
        let disks = || self.volumes.iter().flat_map(|(o, v)| [(o, &v.data), (o, &v.copy)]);
        let applied = || self.pods.iter().map(|(o, pod)| (o, pod.applied));
        let held =
            disks().filter_map(|(_, data)| data.as_ref()).flat_map(|d| d.peers.values().chain([&d.last]));
        let entries: BTreeSet<u64> = held.copied().chain(applied().map(|(_, applied)| applied)).collect();
        let order = |entry: &u64| entries.range(..entry).count();
        let mut text = String::new();
        for (ordinal, data) in disks() {
            let Some(Data { home, member, last, voters, known, peers, .. }) = data else { continue };
            let mut name = |id: &MemberId| names.of(&id.to_string());
            text += &format!("d{ordinal}:{home}/{}/{}", name(member), order(last));
            text += &format!(
                "{:?}{:?}",
                voters.iter().map(&mut name).collect::<Vec<_>>(),
                known.iter().map(&mut name).collect::<Vec<_>>()
            );
            text +=
                &format!("{:?};", peers.iter().map(|(id, last)| (name(id), order(last))).collect::<Vec<_>>());
        }
        for (ordinal, applied) in applied() {
            text += &format!("a{ordinal}:{};", order(&applied));
        }
        text
    }

    fn name_volume(&self, names: &mut Names, volume: &Volume) -> String {
        let data =
            volume.data.as_ref().map(|data| (names.of(&data.member.to_string()), data.voters.len() == 1));
        let former = volume.data.as_ref().is_some_and(|data| self.removed.contains(&data.member));
        format!("{data:?}{former}{}{}{}", volume.founded.is_some(), volume.deleting, volume.lost)
    }

    fn name_action(&self, names: &mut Names, action: &Action) -> String {
        let about = match action {
            Action::Admit { record, pod, ticket, .. } => {
                let record = name_record(names, record);
                format!("{record}{}/{}", names.of(&pod.uid), names.of(ticket.nonce.as_str()))
            }
            Action::RecordIdentity { record, .. } => name_record(names, record),
            Action::AddLearner { pod, nonce, .. } => {
                format!("{}/{}", names.of(&pod.uid), names.of(nonce.as_str()))
            }
            Action::DeletePod { pod } => names.of(&pod.uid).to_string(),
            Action::QuarantineVolume { claim, .. } => {
                let same = self.volumes.values().any(|volume| volume.uid == claim.uid);
                same.to_string()
            }
            Action::RemoveMember { member, .. } | Action::Promote { member } => {
                names.of(&member.id.to_string()).to_string()
            }
            _ => String::new(),
        };
        format!("a{:?}{about}", std::mem::discriminant(action))
    }
}
