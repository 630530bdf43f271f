//! The cluster's administrator: replaces members whose disk is lost, adds, updates, promotes and removes members, moves the
//! leader.

use std::rc::Rc;

use kvnode_member::{Identity, MemberKind};
use kvnode_mvcc::{MemberId, membership::Member};

use crate::{
    clock::SECOND,
    network::{Reached, url},
    world::{Newcomer, Phase, World},
};

/// Goes on for ever, if the cluster has an administrator.
pub async fn run(world: Rc<World>) {
    // A member that stays alone takes other ways than one with company.
    if world.members.borrow().by_machine.len() == 1 && world.chance(400) {
        return;
    }
    // One change may follow closely on another.
    let patience = if world.chance(300) { SECOND / 2 } else { 3 * SECOND };
    loop {
        world.pause(patience).await;
        if let Some(leader) = world.leader() {
            act(&world, leader).await;
        }
    }
}

/// Refused or lost: the next round sees it and asks again.
async fn act(world: &World, leader: u64) {
    let lost = world.lost.borrow().clone();
    let members: Vec<(u64, Member)> = world
        .members
        .borrow()
        .by_machine
        .iter()
        .map(|(machine, member)| (*machine, member.clone()))
        .collect();
    let voters: Vec<u64> =
        members.iter().filter(|(_, m)| !m.is_learner).map(|(machine, _)| *machine).collect();
    let of = |machine: u64| members.iter().find(|(other, _)| *other == machine).map(|(_, member)| member.id);
    if let Some((machine, member)) = members.iter().find(|(machine, _)| lost.contains(machine)) {
        return remove(world, leader, *machine, member.id).await;
    }
    if let Some((machine, learner)) = members.iter().find(|(_, member)| member.is_learner) {
        return match world.below(10) {
            // A second learner has to be refused.
            0 if world.phase.get() == Phase::Storm => add(world, leader).await,
            1 => update(world, *machine, learner.id).await,
            _ => promote(world, *machine, learner.id).await,
        };
    }
    if world.phase.get() != Phase::Storm {
        return;
    }
    let chosen = world.random.borrow_mut().pick(&voters);
    match (world.below(10), chosen) {
        (0..=3, _) if voters.len() < 5 => add(world, leader).await,
        (4..=5, Some(machine)) if voters.len() > 3 => {
            let Some(id) = of(machine) else { return };
            remove(world, leader, machine, id).await;
        }
        (6..=7, Some(machine)) if machine != leader => {
            let Some(id) = of(machine) else { return };
            let transfer = move |member: Reached| async move { member.move_leader(id).await.is_ok() };
            if world.ask_at(leader, transfer).await == Some(true) {
                world.stats.borrow_mut().transfers += 1;
                world.note(|| format!("m{leader} handed over to m{machine}"));
            }
        }
        (8, Some(machine)) => {
            let Some(id) = of(machine) else { return };
            update(world, machine, id).await;
        }
        _ => {}
    }
}

async fn promote(world: &World, machine: u64, id: MemberId) {
    let promote =
        move |member: Reached| async move { member.member_promote(id, &Default::default()).await.is_ok() };
    if world.ask(promote).await == Some(true) {
        world.note(|| format!("m{machine} was promoted"));
    }
}

/// Updates a member with the URL that it has already.
async fn update(world: &World, machine: u64, id: MemberId) {
    let update =
        move |member: Reached| async move { member.member_update(id, vec![url(machine)]).await.is_ok() };
    if world.ask(update).await == Some(true) {
        world.stats.borrow_mut().conf_changes += 1;
        world.note(|| format!("m{machine} was updated"));
    }
}

async fn remove(world: &World, leader: u64, machine: u64, id: MemberId) {
    let remove = move |member: Reached| async move { member.member_remove(id).await.is_ok() };
    if world.ask_at(leader, remove).await == Some(true) {
        world.stats.borrow_mut().conf_changes += 1;
        world.note(|| format!("m{machine} was removed"));
    }
}

/// Machines are never used again.
async fn add(world: &World, leader: u64) {
    let machine = world.last_machine.get() + 1;
    world.last_machine.set(machine);
    let add = move |member: Reached| async move {
        let (added, members) = member.member_add(vec![url(machine)], MemberKind::Learner).await?;
        Ok::<_, kvnode_member::MemberError>((added, members, member.cluster_id()))
    };
    let Some(Ok((added, members, cluster))) = world.ask_at(leader, add).await else {
        // If it was added all the same, it has to go.
        world.lost.borrow_mut().insert(machine);
        return;
    };
    world.stats.borrow_mut().conf_changes += 1;
    world.note(|| format!("m{machine} was added"));
    let identity = Identity { cluster, member: added.id, name: format!("m{machine}") };
    world.newcomers.borrow_mut().push(Newcomer { machine, identity, members });
}
