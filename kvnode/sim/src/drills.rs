//! Power cuts that do not happen: a member is started from a copy of its disk, as a cut at this moment could have left it. The
//! copy must hold all that the member has promised or applied.
//!
//! A real cut shows a missing sync only if it comes before the next sync, and only if no other member makes up for the loss.

use kvnode_member::{Found, PartName, Runtime as _};

use crate::{
    machine::read_copy,
    oracle::{Judgement, LogEnd, Violation},
    sim::Sim,
};

/// After how many of a thousand steps that may have written there is a drill.
const DRILLS_PERMILLE: u64 = 30;
/// What a failed checkpoint has harmed is seen only until the next one.
const ROUGH_DRILLS_PERMILLE: u64 = 120;

impl Sim {
    /// A part has taken a step, and its messages have left.
    pub(crate) fn drill(&mut self, machine: u64, part: PartName) -> Judgement {
        let Some(home) = self.machines.get_mut(&machine) else { return Ok(()) };
        let Some(process) = &mut home.process else { return Ok(()) };
        // The log writes how far entries are committed at its leisure, but not where the members have changed.
        let now = self.world.clock.now();
        let is_done = process.members_changed > 0 && process.parts.due(PartName::Log, now).is_none();
        let changed = if is_done { std::mem::take(&mut process.members_changed) } else { 0 };
        let permille = if self.world.is_rough { ROUGH_DRILLS_PERMILLE } else { DRILLS_PERMILLE };
        if changed > 0 || (part == PartName::Log && self.drills.chance(permille)) {
            self.drill_now(machine, changed)?;
        }
        Ok(())
    }

    /// A member has started. It answers for all that it has read without another sync, and writes on as if nothing lay behind it.
    pub(crate) fn drill_start(&mut self, machine: u64, last: LogEnd) -> Judgement {
        let home = &self.machines[&machine];
        let refused =
            |error| Violation(format!("m{machine} has started, and would not start again: {error}"));
        let found = read_copy(&home.disk.image(self.drills.next()), home.segment_bytes).map_err(refused)?;
        let is_torn = found.as_ref().is_some_and(Found::was_torn);
        let recovered = found.map(|found| found.recover(String::new(), self.member_settings.store));
        let copy =
            recovered.transpose().map_err(refused)?.map(|found| LogEnd::of(&found.raft)).unwrap_or_default();
        if is_torn || copy != last {
            let what = format!("m{machine} starts with {last:?}, and its disk has {copy:?}");
            return Err(Violation(format!("{what}; remains of a write follow: {is_torn}")));
        }
        Ok(())
    }

    /// The copy must also know that the entry at `committed` is committed.
    fn drill_now(&mut self, machine: u64, committed: u64) -> Judgement {
        let Some(home) = self.machines.get(&machine) else { return Ok(()) };
        let Some(process) = &home.process else { return Ok(()) };
        let wrong = |what: String| Violation(format!("after a power cut now, {what}"));
        let copy = home.disk.image(self.drills.next());
        let refused = |error| wrong(format!("m{machine} would not start: {error}"));
        let found = read_copy(&copy, home.segment_bytes).map_err(refused)?;
        if home.disk.is_synced() && found.as_ref().is_some_and(Found::was_torn) {
            return Err(wrong(format!(
                "m{machine} would find remains behind its log, and no write is under way"
            )));
        }
        let recovered = found.map(|found| found.recover(String::new(), self.member_settings.store));
        let raft = recovered.transpose().map_err(refused)?.map(|found| found.raft).unwrap_or_default();
        let (state, last) = (raft.hard_state, LogEnd::of(&raft));
        let applied = process.member.reader().view().applied().0.0;
        if last.index < applied.max(state.commit) || state.commit.max(raft.applied) < committed {
            return Err(wrong(format!("m{machine} would have {last:?} and {state:?}; it applied {applied}")));
        }
        let siblings = self.machines.values().filter_map(|sibling| sibling.process.as_ref());
        let mut remembered =
            siblings.filter_map(|sibling| sibling.parts.raft().promises().get(&home.member()));
        if let Some(more) = remembered.find(|known| known.term > state.term || known.index > last.index) {
            return Err(wrong(format!(
                "m{machine} would be taken for an older copy: a sibling remembers {more:?}"
            )));
        }
        self.world.stats.borrow_mut().drills += 1;
        self.world.oracle.borrow().started(machine, &state, last).map_err(|Violation(what)| wrong(what))
    }
}
