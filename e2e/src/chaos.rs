//! The sequence of faults of a chaos run. The seed alone decides it.

use std::time::Duration;

use anyhow::Result;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use crate::{
    cluster::Cluster,
    fault::{self, MemberFault, PodsAway, SilentNode},
    operator,
    trial::Trial,
};

/// Members of the cluster under chaos.
pub const REPLICAS: u16 = 3;

/// Certificates and authorities that are made again when they are deleted.
const SECRETS: [&str; 5] = ["server-tls", "peer-tls", "client-tls", "ca", "peer-authority"];

/// How long quorum stays lost.
const LOST: Duration = Duration::from_secs(15);

/// How long it may take until the member of a node that is gone was replaced, when the operator is gone with it.
const REPLACED_LIMIT: Duration = Duration::from_secs(300);

/// One disturbance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disturbance {
    /// One member suffers a fault.
    Member(MemberFault, u16),
    /// All pods are deleted at once.
    AllPods,
    /// The node of a member is drained and given back.
    Drain(u16),
    /// An `EtcdOperation` of this type.
    Operation(&'static str),
    /// An option of all members is changed to this value.
    Roll(u16),
    /// The members get the next image, or the operator's choice again.
    Image(Release),
    /// This many members, then the usual number.
    ScaleToAndBack(u16),
    /// Two members at once cannot run for a while: quorum is lost and comes back.
    QuorumLost(u16),
    /// The node of a member is gone until the member was replaced.
    NodeGone(u16),
    /// The operator is replaced by one that makes new members of this image.
    Operator(Release),
    /// A Secret with certificates is deleted.
    SecretDeleted(&'static str),
}

/// One of two images of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// That of the beginning.
    First,
    /// The one after it.
    Next,
}

impl Disturbance {
    /// Whether another member has to take the place of this one.
    pub fn replaces(&self, pod: &str) -> bool {
        let ordinal = pod.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse::<u16>().ok());
        match *self {
            Self::Member(fault, struck) => fault.loses_data() && ordinal == Some(struck),
            Self::NodeGone(struck) => ordinal == Some(struck),
            Self::ScaleToAndBack(replicas) => ordinal.is_some_and(|one| one >= replicas),
            Self::AllPods
            | Self::Drain(_)
            | Self::Operation(_)
            | Self::Roll(_)
            | Self::Image(_)
            | Self::QuorumLost(_)
            | Self::Operator(_)
            | Self::SecretDeleted(_) => false,
        }
    }
}

/// A disturbance, and whether the operator is killed just then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    /// What happens.
    pub disturbance: Disturbance,
    /// Whether the operator is killed in the middle of it.
    pub kills_operator: bool,
}

/// The rounds of a seed, without end.
pub fn rounds(seed: u64) -> impl Iterator<Item = Round> {
    let mut dice = StdRng::seed_from_u64(seed);
    std::iter::from_fn(move || {
        let disturbance = disturbance(&mut dice);
        Some(Round { disturbance, kills_operator: dice.random_ratio(1, 3) })
    })
}

fn disturbance(dice: &mut StdRng) -> Disturbance {
    let ordinal = dice.random_range(0..REPLICAS);
    // What befalls a disk or a pod is the heart of it.
    match dice.random_range(0..20) {
        0 => Disturbance::AllPods,
        1 => Disturbance::Drain(ordinal),
        2 => Disturbance::Operation(chosen(dice, &["MoveLeader", "Defragment", "Restart"])),
        3 => Disturbance::Roll(dice.random_range(128..1024)),
        4 => Disturbance::Image(release(dice)),
        5 => Disturbance::ScaleToAndBack(if dice.random() { 1 } else { REPLICAS + 2 }),
        6 => Disturbance::QuorumLost(ordinal),
        7 => Disturbance::NodeGone(ordinal),
        8 => Disturbance::Operator(release(dice)),
        9 => Disturbance::SecretDeleted(chosen(dice, &SECRETS)),
        _ => {
            let fault = MemberFault::ALL.choose(dice).copied().unwrap_or(MemberFault::Killed);
            Disturbance::Member(fault, ordinal)
        }
    }
}

fn chosen(dice: &mut StdRng, among: &[&'static str]) -> &'static str {
    among.choose(dice).copied().unwrap_or_default()
}

fn release(dice: &mut StdRng) -> Release {
    if dice.random() { Release::First } else { Release::Next }
}

impl Round {
    /// Lets it happen. The cluster may be in the middle of healing afterwards.
    pub async fn strike(&self, trial: &mut Trial<'_>, number: usize) -> Result<()> {
        let scenario = trial.scenario;
        if self.kills_operator {
            fault::kill_operator(scenario).await?;
        }
        match self.disturbance {
            Disturbance::Member(fault, ordinal) => {
                fault.strike(scenario, &trial.cluster, &pod(&trial.cluster, ordinal)).await
            }
            Disturbance::AllPods => fault::delete_all_pods(&trial.cluster).await,
            // Two members whose volumes are tied to one node never leave it together: quorum would be lost.
            Disturbance::Drain(ordinal) | Disturbance::NodeGone(ordinal)
                if shares_node(&trial.cluster, ordinal).await? =>
            {
                MemberFault::Deleted.strike(scenario, &trial.cluster, &pod(&trial.cluster, ordinal)).await
            }
            Disturbance::Drain(ordinal) => {
                let node = fault::node_of(&trial.cluster, &pod(&trial.cluster, ordinal)).await?;
                fault::drain(&trial.cluster, &node).await
            }
            Disturbance::Operation(kind) => {
                fault::operate(&trial.cluster, &format!("chaos-{number}"), kind).await
            }
            Disturbance::Roll(value) => {
                trial.cluster.patch_spec(&format!("{{\"options\":{{\"maxTxnOps\":{value}}}}}")).await
            }
            Disturbance::Image(release) => {
                let image = match release {
                    Release::First => "null".to_owned(),
                    Release::Next => format!("{:?}", operator::image_named(operator::NEXT_MEMBER_IMAGE)?),
                };
                trial.cluster.patch_spec(&format!("{{\"image\":{image}}}")).await
            }
            Disturbance::ScaleToAndBack(replicas) => {
                trial.cluster.scale(replicas).await?;
                trial.heals().await?;
                trial.cluster.scale(REPLICAS).await
            }
            Disturbance::QuorumLost(spared) => {
                let others = (0..REPLICAS).filter(|one| *one != spared);
                let away = PodsAway::send(&trial.cluster, others.map(|one| pod(&trial.cluster, one))).await;
                tokio::time::sleep(LOST).await;
                away.come_back(&trial.cluster).await
            }
            Disturbance::NodeGone(ordinal) => {
                let gone = pod(&trial.cluster, ordinal);
                let before = trial.cluster.identities().await?.remove(&gone).unwrap_or_default();
                let silent = SilentNode::silence(&fault::node_of(&trial.cluster, &gone).await?).await?;
                let replaced = silent.until_replaced(&trial.cluster, &gone, &before, REPLACED_LIMIT).await;
                silent.give_back(&trial.cluster).await?;
                replaced
            }
            Disturbance::Operator(release) => match release {
                Release::First => operator::install_again(&scenario.context).await,
                Release::Next => operator::install_with_next_member(&scenario.context).await,
            },
            Disturbance::SecretDeleted(which) => {
                let secret = format!("{}-{which}", trial.cluster.name);
                trial.cluster.kubectl(&["delete", "secret", &secret]).await?;
                Ok(())
            }
        }
    }
}

/// True if another member runs on the same node. That comes about when a node was gone.
async fn shares_node(cluster: &Cluster, ordinal: u16) -> Result<bool> {
    let node = fault::node_of(cluster, &pod(cluster, ordinal)).await?;
    Ok(fault::pods_on(cluster, &node).await?.len() > 1)
}

fn pod(cluster: &Cluster, ordinal: u16) -> String {
    format!("{}-{ordinal}", cluster.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_a_sequence() {
        let first: Vec<Round> = rounds(7).take(200).collect();
        assert_eq!(first, rounds(7).take(200).collect::<Vec<_>>());
        assert_ne!(first, rounds(8).take(200).collect::<Vec<_>>());
    }

    #[test]
    fn every_fault_of_a_member_comes_soon() {
        let rounds: Vec<Round> = rounds(1).take(200).collect();
        for fault in MemberFault::ALL {
            let comes =
                |round: &Round| matches!(round.disturbance, Disturbance::Member(one, _) if one == fault);
            assert!(rounds.iter().any(comes), "{fault:?} does not come in 200 rounds");
        }
    }
}
