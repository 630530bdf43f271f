//! What is true of a leader after each of its steps: it leads its term alone, it knows where each member is, and it goes on for
//! as long as a quorum answers, and no longer.

use std::collections::BTreeMap;

use kvnode_mvcc::MemberId;
use kvnode_raft::{Role, Status};

use crate::{
    clock::SECOND,
    machine::{Machine, TICK},
    oracle::{ELECTION_TIMEOUT, Judgement, Violation},
    world::World,
};

/// For so long a leader may go on without a quorum: it looks once in each election timeout whom it heard since the last look.
const ALONE: u64 = 2 * ELECTION_TIMEOUT + SECOND;

/// A member's time as the leader of one term.
#[derive(Debug)]
pub struct Tenure {
    term: u64,
    /// When its raft part last took a step.
    stepped: u64,
    /// For how long that part has run. A pause counts as one tick, as it does for the member.
    awake: u64,
    /// For each voter, how long the leader had run when it last heard that one, or came to know it.
    heard: BTreeMap<u64, u64>,
    /// To whom it was handing over at its last step, if it was.
    transferee: MemberId,
}

impl Tenure {
    /// A message of another member arrives.
    pub fn hears(&mut self, member: MemberId) {
        self.heard.entry(member.0).and_modify(|heard| *heard = self.awake);
    }

    /// The leader takes a step. Returns whether it has heard a quorum lately.
    fn goes_on(&mut self, status: &Status, now: u64) -> bool {
        let voters = status.progress.iter().filter(|peer| !peer.learner);
        let voters: Vec<u64> = voters.map(|peer| peer.id.0).collect();
        let before = std::mem::replace(&mut self.transferee, status.transferee);
        let begins_transfer = status.transferee.is_some() && status.transferee != before;
        self.awake += (now - std::mem::replace(&mut self.stepped, now)).min(TICK);
        // Another membership has another quorum, which the leader has not looked for yet. A transfer gets a whole election timeout,
        // as in etcd, and puts the next look off.
        if !self.heard.keys().eq(&voters) || begins_transfer {
            self.heard = voters.iter().map(|voter| (*voter, self.awake)).collect();
        }
        self.hears(status.leader);
        self.heard.values().filter(|heard| self.awake - **heard <= ALONE).count() > voters.len() / 2
    }
}

/// Judges a member after a step of its raft part. Returns whether it has just been elected.
pub fn judge(world: &World, home: &mut Machine) -> Result<bool, Violation> {
    let (machine, Some(process)) = (home.number, &mut home.process) else { return Ok(false) };
    let (raft, own, now) = (process.parts.raft(), process.member.member_id(), world.clock.micros());
    let (role, term) = (raft.role().0, raft.term_and_commit().0);
    let tenure = process.tenure.take().filter(|tenure| tenure.term == term);
    if role != Role::Leader {
        let Some(tenure) = tenure else { return Ok(false) };
        if tenure.heard.keys().eq([&own.0]) && raft.conf_state().voters == [own.0] {
            let what = format!("m{machine} is the only voter and gave up leading in term {term}");
            return Err(Violation(what));
        }
        world.stats.borrow_mut().made_room += u64::from(process.log_hangs);
        return Ok(false);
    }
    let status = raft.status();
    judge_progress(machine, &status)?;
    let mut tenure = tenure.unwrap_or(Tenure {
        term,
        stepped: now,
        awake: 0,
        heard: BTreeMap::new(),
        transferee: MemberId::NONE,
    });
    if !tenure.goes_on(&status, now) {
        return Err(Violation(format!("m{machine} goes on leading term {term} and hears no quorum")));
    }
    process.tenure = Some(tenure);
    world.oracle.borrow_mut().leads(machine, term, now)
}

/// A leader never goes back to entries that a member is known to have.
fn judge_progress(machine: u64, status: &Status) -> Judgement {
    let behind = status.progress.iter().find(|peer| peer.next <= peer.matched);
    behind.map_or(Ok(()), |peer| {
        let (next, matched) = (peer.next, peer.matched);
        Err(Violation(format!("m{machine} goes on with entry {next} for a member that has {matched}")))
    })
}
