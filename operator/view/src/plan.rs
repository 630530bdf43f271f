//! The steps that are left of the work on a cluster, each with the margin of the quorum.
//!
//! Never: decides. The operator plans one step at a time; this only spells out the work that the status tells of.

use std::cmp::Reverse;

use crds::EtcdCluster;
use crds::cluster::{EtcdClusterStatus, MemberHealth, MemberRole, MemberStatus};
use crds::progress::OperationType;
use serde::Serialize;

use super::table::{BAD, BUSY, Cell, GOOD, columns, plain, titles};

/// What is left to do.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// What kind of work is under way.
    pub work: Option<OperationType>,
    /// What is done or waited for right now, or why no step is known.
    pub message: String,
    /// The quorum as it is.
    pub now: Quorum,
    /// In the order in which they are expected.
    pub steps: Vec<Step>,
}

/// One step.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// What is done.
    pub step: String,
    /// The quorum once it is done; of a restart, while the member is away.
    #[serde(flatten)]
    pub quorum: Quorum,
}

/// How safe a quorum is.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Quorum {
    /// Members with a vote.
    pub voters: i32,
    /// Those of them that are healthy.
    pub healthy: i32,
    /// How many of these may fail before the quorum is lost; below zero, how many it lacks.
    pub margin: i32,
}

impl Quorum {
    fn of(members: &[MemberStatus]) -> Self {
        let voters = members.iter().filter(|member| votes(member));
        let none = Self { voters: 0, healthy: 0, margin: -1 };
        voters.fold(none, |quorum, member| quorum.plus(1, i32::from(is_healthy(member))))
    }

    fn plus(self, voters: i32, healthy: i32) -> Self {
        let (voters, healthy) = (self.voters + voters, (self.healthy + healthy).max(0));
        Self { voters, healthy, margin: healthy - (voters / 2 + 1) }
    }

    fn line(self, step: String) -> Vec<Cell> {
        let style = match self.margin {
            ..0 => BAD,
            0 => BUSY,
            1.. => GOOD,
        };
        let figures = [self.voters, self.healthy].map(|figure| Cell::new(figure.to_string()));
        [Cell::new(step)]
            .into_iter()
            .chain(figures)
            .chain([Cell::painted(self.margin.to_string(), style)])
            .collect()
    }
}

fn votes(member: &MemberStatus) -> bool {
    member.id.is_some() && !member.learner
}

fn is_healthy(member: &MemberStatus) -> bool {
    member.healthy == MemberHealth::True
}

impl Plan {
    /// What the status of a cluster says is left.
    pub fn of(cluster: &EtcdCluster) -> Self {
        let status = cluster.status.clone().unwrap_or_default();
        let now = Quorum::of(&status.members);
        let without_steps =
            |message: &str| Self { work: None, message: message.to_owned(), now, steps: Vec::new() };
        if cluster.status.is_none() || status.observed_generation != cluster.metadata.generation {
            return without_steps("the operator has not looked at this spec yet");
        }
        if cluster.is_paused() {
            return without_steps("the cluster is paused");
        }
        let waiting = status.waiting.as_ref().map(|waiting| waiting.message.as_str());
        let Some(operation) = &status.operation else {
            return without_steps(waiting.unwrap_or("no member is being added, removed or restarted"));
        };
        let step = |step: &str, quorum| Step { step: step.to_owned(), quorum };
        let steps = match operation.type_ {
            OperationType::Hibernate => vec![step("stop all members", now.plus(0, -now.healthy))],
            OperationType::Wake => vec![step("start all members", now.plus(0, now.voters - now.healthy))],
            // The status does not list the former members, and they vote, too.
            OperationType::Adopt => Vec::new(),
            // Without a quorum the list of members is the last one that was read.
            _ if now.voters > 0 && now.margin < 0 => Vec::new(),
            OperationType::Roll => {
                // The status counts the members that are left, and does not name them. One goes once all others are back.
                let left = operation.progress.total.saturating_sub(operation.progress.done);
                let away = now.plus(0, now.voters - now.healthy - 1);
                (0..now.voters).zip(0..left).map(|_| step("restart a member", away)).collect()
            }
            OperationType::Bootstrap
            | OperationType::Restore
            | OperationType::ScaleUp
            | OperationType::ScaleDown
            | OperationType::Replace
            | OperationType::MoveVolumes
            | OperationType::RecoverQuorum => membership(cluster, &status, now),
        };
        Self {
            work: Some(operation.type_),
            steps,
            ..without_steps(waiting.unwrap_or("the next step follows"))
        }
    }

    /// The screen.
    pub fn text(&self) -> String {
        let work = self.work.map(|work| format!("{}: ", work.as_str())).unwrap_or_default();
        let head = format!("{work}{}\n", plain(&self.message));
        if self.work == Some(OperationType::Adopt) {
            return head
                + "The status does not list the former members, so steps and margins are not known.\n";
        }
        let steps = (1..).zip(&self.steps).map(|(n, step)| step.quorum.line(format!("{n}. {}", step.step)));
        let first = [titles(&["STEP", "VOTERS", "HEALTHY", "MARGIN"]), self.now.line("now".to_owned())];
        format!("{head}\n{}", columns(first.into_iter().chain(steps)))
    }
}

/// Members that lack join first, the learner before the others. Then those that are too many go, healthy ones last.
fn membership(cluster: &EtcdCluster, status: &EtcdClusterStatus, mut quorum: Quorum) -> Vec<Step> {
    let names = cluster.names();
    let replicas = cluster.spec.replicas.unsigned_abs();
    let listed = |name: &str| status.members.iter().find(|member| member.name == name && member.id.is_some());
    let mut lacking: Vec<String> = (0..replicas).map(|ordinal| names.pod(ordinal)).collect();
    lacking.retain(|name| !listed(name).is_some_and(votes));
    lacking.sort_by_key(|name| listed(name).is_none());
    let mut steps = Vec::new();
    for name in lacking {
        let is_first = quorum.voters == 0;
        if !is_first && listed(&name).is_none() {
            steps.push(Step { step: format!("add {name} as a learner"), quorum });
        }
        quorum = quorum.plus(1, 1);
        let step = if is_first {
            format!("start {name} as the first member")
        } else {
            format!("promote {name} to voter")
        };
        steps.push(Step { step, quorum });
    }
    let ordinal = |member: &MemberStatus| names.ordinal_of_pod(&member.name);
    let mut surplus: Vec<&MemberStatus> =
        status.members.iter().filter(|member| votes(member) && ordinal(member) >= Some(replicas)).collect();
    surplus.sort_by_key(|member| (is_healthy(member), Reverse(ordinal(member))));
    for member in surplus {
        if member.role == MemberRole::Leader {
            steps.push(Step { step: format!("move leadership away from {}", member.name), quorum });
        }
        quorum = quorum.plus(-1, -i32::from(is_healthy(member)));
        steps.push(Step { step: format!("remove {}", member.name), quorum });
    }
    steps
}
