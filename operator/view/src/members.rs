//! The members of a cluster, each with its figures.

use crds::cluster::{MemberHealth, MemberRole, MemberStatus};
use crds::units::human_bytes;
use kube::ResourceExt;
use serde::Serialize;

use super::figures::Figures;
use super::table::{BAD, BUSY, Cell, GOOD, columns, plain, titles};
use super::{Namespaces, Seen, Width};

/// One member.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Namespace of its cluster.
    pub namespace: String,
    /// Name of the member and of its pod.
    pub name: String,
    /// Member ID in hexadecimal.
    pub id: Option<String>,
    /// The part it plays.
    pub role: MemberRole,
    /// Whether it works.
    pub healthy: MemberHealth,
    /// etcd version it stands for.
    pub version: Option<String>,
    /// Machine of Kubernetes on which it runs.
    pub node: Option<String>,
    /// Raft entries by which it is behind the member that knows of the most.
    pub lag: Option<u64>,
    /// What it says of itself.
    pub figures: Option<Figures>,
    /// Why it says nothing, if it was asked.
    pub silent: Option<String>,
}

/// Every member that the operator tells of, by ordinal.
pub fn members(seen: &Seen) -> Vec<Member> {
    let told = seen.cluster.status.as_ref().map(|status| status.members.as_slice()).unwrap_or_default();
    let committed = seen.figures.values().filter_map(|answer| answer.as_ref().ok()?.committed_index).max();
    let member = |told: &MemberStatus| {
        let answer = seen.figures.get(&told.name);
        let figures = answer.and_then(|answer| answer.as_ref().ok());
        let applied = figures.and_then(|figures| figures.applied_index);
        Member {
            namespace: seen.cluster.namespace().unwrap_or_default(),
            name: told.name.clone(),
            id: told.id.clone(),
            role: told.role,
            healthy: told.healthy,
            version: told.version.clone(),
            node: seen.pod(&told.name).and_then(|pod| pod.spec.as_ref()?.node_name.clone()),
            lag: committed.zip(applied).map(|(committed, applied)| committed.saturating_sub(applied)),
            figures: figures.cloned(),
            silent: answer.and_then(|answer| answer.as_ref().err().cloned()),
        }
    };
    told.iter().map(member).collect()
}

/// Members as a table, with a line for each that was asked and said nothing.
pub fn table(members: &[Member], namespaces: Namespaces, width: Width) -> String {
    let mut head =
        titles(&["MEMBER", "ROLE", "HEALTHY", "VERSION", "REVISION", "LAG", "DATA", "DISK", "NODE"]);
    if namespaces == Namespaces::Several {
        head.insert(0, Cell::new("NAMESPACE"));
    }
    if width == Width::Wide {
        head.extend(titles(&["APPLIED", "ID"]));
    }
    let line = |member: &Member| {
        let mut line = cells(member);
        if namespaces == Namespaces::Several {
            line.insert(0, Cell::new(member.namespace.clone()));
        }
        if width == Width::Wide {
            let figures = member.figures.as_ref();
            line.push(Cell::maybe(figures.and_then(|f| f.applied_index)));
            line.push(Cell::maybe(member.id.clone()));
        }
        line
    };
    let mut text = columns([head].into_iter().chain(members.iter().map(line)));
    for member in members {
        if let Some(why) = &member.silent {
            text.push_str(&format!("{} tells no figures: {}\n", member.name, plain(why)));
        }
    }
    text
}

fn cells(member: &Member) -> Vec<Cell> {
    let figures = member.figures.as_ref();
    let (healthy, style) = match member.healthy {
        MemberHealth::True => ("True", GOOD),
        MemberHealth::False => ("False", BAD),
        MemberHealth::Unknown => ("Unknown", BUSY),
    };
    vec![
        Cell::new(member.name.clone()),
        Cell::new(role(member.role)),
        Cell::painted(healthy, style),
        Cell::maybe(member.version.clone()),
        Cell::maybe(figures.and_then(|f| f.revision)),
        Cell::maybe(member.lag),
        Cell::maybe(figures.and_then(|f| f.data_bytes).map(human_bytes)),
        Cell::maybe(figures.and_then(disk)),
        Cell::maybe(member.node.clone()),
    ]
}

const fn role(role: MemberRole) -> &'static str {
    match role {
        MemberRole::Leader => "Leader",
        MemberRole::Follower => "Follower",
        MemberRole::Learner => "Learner",
        MemberRole::Joining => "Joining",
        MemberRole::Hibernated => "Hibernated",
        MemberRole::Fenced => "Fenced",
        MemberRole::Unknown => "Unknown",
    }
}

/// How full the volume is.
fn disk(figures: &Figures) -> Option<String> {
    let (size, available) = figures.volume_size_bytes.zip(figures.volume_available_bytes)?;
    let percent = size.saturating_sub(available).saturating_mul(100).checked_div(size)?;
    Some(format!("{percent}% of {}", human_bytes(size)))
}
