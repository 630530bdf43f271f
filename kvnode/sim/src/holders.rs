//! Clients that hold leases, each with a key on it. They renew at one member or at any, and stop one day: the lease
//! then has to end, but never before its time.

use std::rc::Rc;

use bytes::Bytes;
use kvnode_member::Applied;
use kvnode_mvcc::{Command, LeaseId, Response};
use kvnode_proto::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest, PutRequest};

use crate::{
    clock::SECOND,
    network::Reached,
    oracle::Violation,
    users::User,
    world::{Phase, World},
};

/// Only a lease this long outlasts an election and the pause of a leader.
pub const LONG_SECONDS: u64 = 10;

/// Goes on for ever.
pub async fn run(world: Rc<World>) {
    let mut user = User::new(Rc::clone(&world), "root");
    loop {
        world.pause(2 * SECOND).await;
        take_lease(&mut user).await;
    }
}

/// Holds one lease, from now on.
pub async fn once(world: Rc<World>) {
    take_lease(&mut User::new(world, "root")).await;
}

async fn take_lease(user: &mut User) {
    let mut revoked = None;
    while user.world.phase.get() == Phase::Storm
        && !user.world.is_new()
        && let Some((lease, key)) = grant(user, revoked, draw_seconds(&user.world)).await
        && hold(user, lease, &key, revoked.is_some()).await
        // That judge knows a lease by the name of its key.
        && !user.world.is_for_etcd()
    {
        revoked = Some(lease);
    }
}

fn draw_seconds(world: &World) -> u64 {
    if world.chance(300) { LONG_SECONDS } else { 2 + world.below(4) }
}

/// A new lease of `ttl` seconds, and the key on it. It gets the ID of the one that was `revoked`, if there is one.
pub async fn grant(user: &mut User, revoked: Option<LeaseId>, ttl: u64) -> Option<(LeaseId, Bytes)> {
    let number = user.world.number();
    let (id, began) =
        (revoked.map_or(i64::try_from(number).ok()?, |lease| lease.0), user.world.clock.micros());
    let request = LeaseGrantRequest { id, ttl: i64::try_from(ttl).ok()? };
    let Ok(Applied { response: Response::LeaseGrant(granted), .. }) =
        user.propose(Command::LeaseGrant(request)).await?
    else {
        return None;
    };
    let key = Bytes::from(format!("lease{number}"));
    let value = Bytes::from(format!("{number}"));
    let put = PutRequest { key: key.clone(), value, lease: id, ..PutRequest::default() };
    user.propose(Command::Put(put)).await?.ok()?;
    let lives = u64::try_from(granted.ttl_seconds).unwrap_or(0) * SECOND;
    user.world.oracle.borrow_mut().lease_lives(&key, began, lives, user.world.clock.micros());
    user.world.stats.borrow_mut().leases += 1;
    Some((granted.id, key))
}

/// The lease that a key belongs to.
pub fn lease_of(key: &[u8]) -> Option<i64> {
    std::str::from_utf8(key).ok()?.strip_prefix("lease")?.parse().ok()
}

/// Renews it for a while. Returns whether it was revoked in its time, so that no leader is about to revoke its ID.
async fn hold(user: &mut User, lease: LeaseId, key: &Bytes, is_reused: bool) -> bool {
    let world = Rc::clone(&user.world);
    // Some holders keep their connection to the member that leads now, whatever becomes of it.
    let kept = world.leader().filter(|_| world.chance(500));
    // A leader that was replaced and has not heard of it cannot know the lease. It is asked first, before it notices.
    let mut former = world.wires.former_leader();
    for _ in 0..world.below(12) {
        if former.is_none() {
            world.pause(2 * SECOND).await;
        }
        let began = world.clock.micros();
        let renew = move |member: Reached| async move { member.lease_renew(lease).await };
        let answer = match former.take().or(kept) {
            Some(machine) => world.ask_at(machine, renew).await,
            None => world.ask(renew).await,
        };
        match answer {
            Some(Ok(0)) => {
                world.judge(world.oracle.borrow().lease_refused(key, world.clock.micros()));
                return false;
            }
            Some(Ok(seconds)) => {
                let told = u64::try_from(seconds).unwrap_or(0) * SECOND;
                // A renewal does not wait for the applier. A leader that is behind may still tell the time of the former lease.
                let lives = if is_reused { told.min(world.oracle.borrow().granted(key)) } else { told };
                world.oracle.borrow_mut().lease_lives(key, began, lives, world.clock.micros());
                world.stats.borrow_mut().renewals += 1;
                ask_leader(&world, lease, key).await;
            }
            Some(Err(_)) | None => {}
        }
    }
    if !world.chance(if world.is_rough { 800 } else { 300 }) {
        return false;
    }
    let until = world.oracle.borrow_mut().lease_ends(key);
    // The answer may be lost; then it ends by itself.
    let answer = user.propose(Command::LeaseRevoke(LeaseRevokeRequest { id: lease.0 })).await;
    let Some(Ok(applied)) = answer else { return false };
    let is_in_time = world.clock.micros() < until;
    if world.is_rough {
        ask_for_revoked(&world, lease, applied.index.0).await;
    }
    is_in_time
}

/// A lease was revoked at `index`. A leader that knows this entry to be committed must not tell of the lease, also if it applies
/// later than the member that answered.
async fn ask_for_revoked(world: &World, lease: LeaseId, index: u64) {
    let Some(leader) = world.leader() else { return };
    let ask =
        move |member: Reached| async move { (member.status().commit, member.time_to_live_here(lease).await) };
    if let Some((committed, Ok(left))) = world.ask_at(leader, ask).await
        && committed >= index
    {
        world.judge(Err(Violation(format!("m{leader} tells of the revoked lease {lease}: {left:?}"))));
    }
}

/// Whichever member renewed the lease, the leader has to know of that much time.
async fn ask_leader(world: &World, lease: LeaseId, key: &Bytes) {
    let Some(leader) = world.leader() else { return };
    let ask =
        move |member: Reached| async move { (member.status().term, member.time_to_live_here(lease).await) };
    if let Some((term, Ok(left))) = world.ask_at(leader, ask).await {
        // It tells whole seconds.
        let ends_before = world.clock.micros() + u64::try_from(left.ttl_seconds + 1).unwrap_or(0) * SECOND;
        world.judge(world.oracle.borrow().lease_is_counted(key, term, ends_before));
    }
}
