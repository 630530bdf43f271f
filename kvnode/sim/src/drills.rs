//! Power cuts that do not happen: a member is started from a copy of its disk, as a cut at this moment could have left it. The
//! copy must hold all that the member has promised or applied.
//!
//! A real cut shows a missing sync only if it comes before the next sync, and only if no other member makes up for the loss.

use kvnode_member::{PartName, Runtime as _};

use crate::{
    machine::recover_copy,
    oracle::{Judgement, LogEnd, Violation},
    sim::Sim,
};

/// After how many of a thousand steps that may have written there is a drill.
const DRILLS_PERMILLE: u64 = 30;

impl Sim {
    /// A part has taken a step, and its messages have left.
    pub(crate) fn drill(&mut self, machine: u64, part: PartName) -> Judgement {
        let Some(home) = self.machines.get_mut(&machine) else { return Ok(()) };
        let Some(process) = &mut home.process else { return Ok(()) };
        // The log writes how far entries are committed at its leisure, but not where the members have changed.
        let now = self.world.clock.now();
        let is_done = process.members_changed > 0 && process.parts.due(PartName::Log, now).is_none();
        let changed = if is_done { std::mem::take(&mut process.members_changed) } else { 0 };
        if changed == 0 && !(part == PartName::Log && self.drills.chance(DRILLS_PERMILLE)) {
            return Ok(());
        }
        let wrong = |what: String| Violation(format!("after a power cut now, {what}"));
        let copy = home.disk.image(self.drills.next());
        let found = recover_copy(&copy, home.segment_bytes, self.member_settings.store);
        let found = found.map_err(|error| wrong(format!("m{machine} would not start: {error}")))?;
        let raft = found.map(|found| found.raft).unwrap_or_default();
        let (state, last) = (raft.hard_state, LogEnd::of(&raft));
        let applied = process.member.reader().view().applied().0.0;
        if last.index < applied.max(state.commit) || state.commit.max(raft.applied) < changed {
            return Err(wrong(format!("m{machine} would have {last:?} and {state:?}; it applied {applied}")));
        }
        self.world.stats.borrow_mut().drills += 1;
        self.world.oracle.borrow().started(machine, &state, last).map_err(|Violation(what)| wrong(what))
    }
}
