//! Troubles that only a rough run has: alarms, checkpoints that fail, and leaders that are paused in the middle of a round. In
//! every run they would leave little time for all else.

use std::rc::Rc;

use bytes::Bytes;
use kvnode_member::MemberError;
use kvnode_mvcc::{ApplyError, Command, auth::ROOT};
use kvnode_proto::{
    etcdserverpb::{AlarmRequest, AlarmType, DeleteRangeRequest, PutRequest, alarm_request::AlarmAction},
    raftpb::{Message, MessageType},
};
use kvnode_storage::vfs::{CrashPlan, SimDisk};

use crate::{
    clock::SECOND,
    holders,
    network::Reached,
    oracle::Violation,
    rights::insist,
    sim::{Event, Sim},
    users::User,
    world::{Phase, World},
};

/// How often writes are tried while an alarm stands.
const TRIES: usize = 3;

/// Long enough for an election and for the time that the next leader adds to leases. It is below the request timeout of a rough run.
const PAUSE: u64 = 5 * SECOND;

/// Raises the alarm NOSPACE, sees that it stops what it should, and disarms it, for ever.
pub async fn alarms(world: Rc<World>) {
    let mut root = User::new(Rc::clone(&world), ROOT);
    loop {
        world.pause(8 * SECOND).await;
        if world.phase.get() == Phase::Storm && !world.is_new() {
            // Each alarm is for another member, so that a late attempt to disarm one leaves the next alone.
            insist(&mut root, &alarm(AlarmAction::Activate, world.number())).await;
            world.stats.borrow_mut().alarms += 1;
            for _ in 0..TRIES {
                world.pause(2 * SECOND).await;
                try_writes(&mut root).await;
            }
        }
        let raised = |member: Reached| async move { member.reader().view().alarms(AlarmType::Nospace) };
        for raised in world.ask(raised).await.unwrap_or_default() {
            insist(&mut root, &alarm(AlarmAction::Deactivate, raised.member_id)).await;
        }
    }
}

fn alarm(action: AlarmAction, member_id: u64) -> Command {
    Command::Alarm(AlarmRequest { action: action as i32, member_id, alarm: AlarmType::Nospace as i32 })
}

/// A full store takes no put, and lets clients delete.
async fn try_writes(root: &mut User) {
    let (key, value) = (Bytes::from("alarmed"), format!("alarmed{}", root.world.number()).into());
    let put = PutRequest { key: key.clone(), value, ..PutRequest::default() };
    if let Some(Ok(_)) = root.propose(Command::Put(put)).await {
        root.world.judge(Err(Violation("a put succeeds while the alarm NOSPACE stands".to_owned())));
    }
    let deletion = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
    if let Some(Err(MemberError::Apply(ApplyError::NoSpace))) =
        root.propose(Command::DeleteRange(deletion)).await
    {
        root.world.judge(Err(Violation("the alarm NOSPACE stops a deletion".to_owned())));
    }
}

/// Renews a lease twice in a row at a leader that [`pause_in_round`] stops. Once in a run.
pub async fn renewals(world: Rc<World>) {
    let mut user = User::new(Rc::clone(&world), ROOT);
    let (lease, key, leader) = loop {
        world.pause(SECOND).await;
        if world.phase.get() != Phase::Storm {
            return;
        }
        if !world.is_new()
            && let Some((lease, key)) = holders::grant(&mut user, None, holders::LONG_SECONDS).await
            && let Some(leader) = world.leader()
        {
            break (lease, key, leader);
        }
    };
    world.leader_to_pause.set(Some(leader));
    let clock = world.clock.clone();
    let renew = move |member: Reached| async move {
        let first = (clock.micros(), member.renew_here(lease).await);
        [first, (clock.micros(), member.renew_here(lease).await)]
    };
    for (began, outcome) in world.wires.call(leader, renew).await.into_iter().flatten() {
        if let Ok(Ok(seconds)) = outcome.map(u64::try_from) {
            world.oracle.borrow_mut().lease_lives(&key, began, seconds * SECOND, world.clock.micros());
        }
    }
}

/// A message arrives at a machine. If it answers a round of the leader that is to be paused, the leader reads it when others have
/// long gone on, and hears nothing else for a while.
pub(crate) fn pause_in_round(sim: &mut Sim, machine: u64, message: &Message) {
    let answers = message.r#type() == MessageType::MsgHeartbeatResp && !message.context.is_empty();
    if answers && sim.world.leader_to_pause.get() == Some(machine) && sim.world.phase.get() == Phase::Storm {
        sim.world.leader_to_pause.set(None);
        sim.world.note(|| format!("m{machine} is paused in a round"));
        let until = sim.world.clock.micros() + PAUSE;
        sim.machines.entry(machine).and_modify(|home| home.paused_until = until);
        sim.machines.keys().for_each(|other| sim.world.wires.cut(*other, machine));
        sim.after(PAUSE + SECOND, Event::Mend);
    }
}

/// A member is about to write a checkpoint. In a rough run the next sync of its disk often fails, in place of any
/// trouble that was planned for the disk.
pub(crate) fn fail_checkpoint(world: &World, disk: &SimDisk) {
    if world.is_rough && world.phase.get() == Phase::Storm && world.chance(400) {
        disk.arm(CrashPlan::FailedSync(0));
    }
}
