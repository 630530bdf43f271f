//! What is true of a cluster that was healed and then left alone.

use std::collections::BTreeSet;

use futures::FutureExt as _;
use kvnode_member::Credentials;
use kvnode_mvcc::{MemberId, View, membership::Member};
use kvnode_proto::raftpb::ConfState;
use kvnode_raft::Role;

use crate::{
    checkpoints::is_scrubbed,
    machine::Process,
    oracle::{Judgement, Violation},
    sim::Sim,
    watchers,
    world::Members,
};

impl Sim {
    fn members(&self) -> impl Iterator<Item = (u64, Option<&Process>)> {
        let machines: Vec<u64> = self.world.members.borrow().by_machine.keys().copied().collect();
        machines.into_iter().map(move |machine| (machine, self.process(machine)))
    }

    pub(crate) fn process(&self, machine: u64) -> Option<&Process> {
        self.machines.get(&machine)?.process.as_ref()
    }

    /// Whether all members run and know the newest membership.
    pub(crate) fn is_settled(&self, members: &Members) -> bool {
        let part = |member: &Member| (member.id, member.is_learner);
        let newest: BTreeSet<_> = members.by_machine.values().map(part).collect();
        members.by_machine.keys().all(|machine| {
            self.process(*machine).is_some_and(|process| {
                process.member.reader().view().members().iter().map(part).collect::<BTreeSet<_>>() == newest
            })
        })
    }

    /// Whether all members run, and a write succeeded that was asked for after the healing.
    pub(crate) fn serves(&self) -> bool {
        self.world.newest_write.get() > self.healed_at && self.members().all(|(_, process)| process.is_some())
    }

    /// Whether every member has done all there is to do.
    pub(crate) fn rests(&self) -> bool {
        self.unrest().is_none()
    }

    /// What keeps the members from rest; `None` once they all know the same and are done with everything.
    pub(crate) fn unrest(&self) -> Option<String> {
        let mut commits = BTreeSet::new();
        for (machine, process) in self.members() {
            let Some(process) = process else { return Some(format!("m{machine} is down")) };
            commits.insert(process.parts.raft().term_and_commit());
            if let Some(what) = self.unrest_of(machine, process) {
                return Some(format!("m{machine} {what}"));
            }
        }
        (commits.len() > 1).then(|| format!("members know different terms and commits: {commits:?}"))
    }

    fn unrest_of(&self, machine: u64, process: &Process) -> Option<&'static str> {
        let (member, raft) = (&process.member, process.parts.raft());
        let (view, newest) = (member.reader().view(), self.world.oracle.borrow().history.newest());
        let heard = self.world.heard.borrow().get(&machine).copied();
        let leads = raft.role().0 == Role::Leader;
        let members = self.world.members.borrow();
        let is_known = |id: &MemberId| view.member(*id).is_some() || view.is_removed(*id);
        let is_taken = |shown: &Credentials| {
            shown.token.is_some() && matches!(member.identify(shown).now_or_never(), Some(Ok(_)))
        };
        let ids = |members: &[Member]| members.iter().map(|member| member.id).collect::<BTreeSet<_>>();
        let is_learner = view.member(member.member_id()).is_some_and(|own| own.is_learner);
        let facts = [
            (view.applied().0.0 == raft.term_and_commit().1, "has not applied everything"),
            (view.revision().0 == newest, "lacks changes"),
            (heard == Some(newest), "owes changes to its watchers"),
            (is_scrubbed(&view), "has not forgotten everything that was compacted"),
            (view.leases().is_empty() && member.leases_by_expiry().is_empty(), "has leases left"),
            (
                member.decides_about_leases() == leads,
                "decides about leases and does not lead, or the other way round",
            ),
            (
                member.auth_enabled() == view.authorizer().is_enabled(),
                "is wrong about whether it asks for tokens",
            ),
            (!self.world.outdated.borrow().iter().any(is_taken), "takes a token of a former password"),
            (view.alarms(0).is_empty(), "has an alarm although nothing is wrong"),
            (conf_state(&view) == raft.conf_state(), "counts members that raft does not, or others"),
            (ids(&process.peers) == ids(&view.members()), "keeps connections to other members than it has"),
            (member.is_learner() == is_learner, "is wrong about whether it is a learner"),
            (members.ever.iter().all(is_known), "forgot that there was a member"),
        ];
        facts.into_iter().find(|(is_so, _)| !is_so).map(|(_, what)| what)
    }

    /// Members that agree would write the same checkpoint, and let watchers begin at the same revisions.
    pub(crate) fn judge_rest(&self) -> Judgement {
        self.members().try_for_each(|(machine, process)| {
            let Some(process) = process else { return Ok(()) };
            watchers::judge_edge(machine, &process.member)?;
            self.world.oracle.borrow_mut().checkpoints.compare(machine, &process.member.reader().view())
        })
    }

    /// Whether, for every running member, too few of the voters it knows have a disk left.
    ///
    /// The membership that counts for a member is the applied one. If all that applied a removal crash before they wrote
    /// the commit index down, and one more is lost then, the others still wait for the members that are gone. etcd is the
    /// same.
    pub(crate) fn is_quorum_gone(&self) -> bool {
        let lost = self.world.lost.borrow();
        let is_left =
            |id: &&u64| self.addresses.get(&MemberId(**id)).is_some_and(|machine| !lost.contains(machine));
        let running = self.machines.values().filter_map(|machine| machine.process.as_ref());
        running.map(|process| process.parts.raft().conf_state().voters).all(|voters| {
            let left = voters.iter().filter(is_left).count();
            left * 2 <= voters.len()
        })
    }

    pub(crate) fn describe(&self) -> String {
        let members = self.world.members.borrow();
        let mut lines = vec![format!("members {:?}", members.by_machine.keys().collect::<Vec<_>>())];
        lines.extend(self.unrest());
        for (number, machine) in &self.machines {
            lines.push(match &machine.process {
                None => format!("m{number} is down"),
                Some(process) => {
                    let view = process.member.reader().view();
                    let (revision, leases) = (view.revision(), view.leases().len());
                    format!("m{number} at {revision}, {leases} leases, {:?}", process.parts.raft().status())
                }
            });
        }
        lines.join("\n")
    }
}

/// A member that has applied all that it knows to be committed counts the same members in its state and in raft.
pub(crate) fn judge_members(machine: u64, process: &Process, view: &View) -> Judgement {
    let (raft, index) = (process.parts.raft(), view.applied().0.0);
    if index == raft.term_and_commit().1 && conf_state(view) != raft.conf_state() {
        return Err(Violation(format!(
            "at index {index} raft and the state of m{machine} count other members"
        )));
    }
    Ok(())
}

/// The members of a state as raft should count them.
pub(crate) fn conf_state(view: &View) -> ConfState {
    let members = view.members();
    let ids = |are_learners: bool| {
        let mut ids: Vec<u64> =
            members.iter().filter(|m| m.is_learner == are_learners).map(|member| member.id.0).collect();
        ids.sort_unstable();
        ids
    };
    ConfState { voters: ids(false), learners: ids(true), ..ConfState::default() }
}
