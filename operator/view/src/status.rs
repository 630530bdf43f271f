//! Whether clusters are well, what they wait for, and since when.

use crds::EtcdCluster;
use crds::conditions::{ConditionStatus, ConditionType, find, is};
use jiff::Timestamp;
use kube::ResourceExt;
use serde::Serialize;

use super::budget::Budget;
use super::members::{self, Member, members};
use super::table::{BAD, BUSY, Cell, GOOD, age, columns, titles};
use super::task::{Task, under_way};
use super::{Namespaces, Seen, Width};

/// How a cluster is, in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Health {
    /// It is what its spec says, and works.
    Ready,
    /// No member runs, as its spec asks.
    Hibernated,
    /// Something is being changed, or waited for.
    Busy,
    /// Something is broken.
    Broken,
    /// The operator says nothing, or does not know.
    Unknown,
}

impl Health {
    /// What the conditions say.
    pub fn of(cluster: &EtcdCluster) -> Self {
        let Some(status) = &cluster.status else { return Self::Unknown };
        let holds = |type_, value| is(&status.conditions, type_, value);
        let ready = find(&status.conditions, ConditionType::Ready);
        let of_now = ready.is_some_and(|ready| ready.observed_generation == cluster.metadata.generation);
        if holds(ConditionType::Degraded, ConditionStatus::True) {
            Self::Broken
        } else if holds(ConditionType::Hibernated, ConditionStatus::True) && of_now {
            Self::Hibernated
        } else if holds(ConditionType::Ready, ConditionStatus::True) && of_now {
            Self::Ready
        } else if holds(ConditionType::Ready, ConditionStatus::Unknown) || ready.is_none() {
            Self::Unknown
        } else {
            Self::Busy
        }
    }
}

/// What is shown of one cluster.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    pub namespace: String,
    pub name: String,
    /// How it is, in one word.
    pub health: Health,
    /// The operator's few words for it.
    pub summary: Option<String>,
    /// Healthy voters of wished-for members, such as `2/3`.
    pub ready: Option<String>,
    /// What is waited for or broken, and since when; what holds if all is well.
    pub message: Option<String>,
    /// etcd version that the members stand for.
    pub version: Option<String>,
    /// Image that they are made with.
    pub image: Option<String>,
    pub leader: Option<String>,
    /// URL of the Service for clients.
    pub endpoint: Option<String>,
    /// Day on which the first certificate in use expires.
    pub certificates_expire: Option<String>,
    /// End of the newest successful backup.
    pub last_backup: Option<Timestamp>,
    /// When the next backup is due.
    pub next_backup: Option<Timestamp>,
    /// Absent if there is none, and in a list of clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disruption_budget: Option<Budget>,
    /// Backups, operations and users that are not done.
    pub tasks: Vec<Task>,
    pub members: Vec<Member>,
}

impl Status {
    /// What is shown of a cluster that was seen so.
    pub fn of(seen: &Seen) -> Self {
        let status = seen.cluster.status.clone().unwrap_or_default();
        let next = seen
            .schedules
            .iter()
            .filter_map(|schedule| schedule.status.as_ref()?.next_schedule_time.as_ref());
        Self {
            namespace: seen.cluster.namespace().unwrap_or_default(),
            name: seen.cluster.name_any(),
            health: Health::of(&seen.cluster),
            message: find(&status.conditions, ConditionType::Ready).map(|ready| ready.message.clone()),
            summary: status.summary,
            ready: status.ready,
            version: status.version,
            image: status.image,
            leader: status.leader,
            endpoint: status.endpoint,
            certificates_expire: status.certificates_expire,
            last_backup: status.last_backup_time.map(|time| time.0),
            next_backup: next.map(|time| time.0).min(),
            disruption_budget: seen.budget.clone(),
            tasks: under_way(seen),
            members: members(seen),
        }
    }

    /// The screen of one cluster.
    pub fn text(&self, now: Timestamp, width: Width) -> String {
        let line = |title: &str, cell: Cell| vec![Cell::new(title), cell];
        let mut head = vec![
            line("Cluster", Cell::new(format!("{}/{}", self.namespace, self.name))),
            line("Status", self.health()),
        ];
        if self.health != Health::Ready {
            head.push(line("Why", self.why()));
        }
        let budget = self.disruption_budget.as_ref().map_or_else(|| "no budget".to_owned(), Budget::text);
        head.extend([
            line("Members", Cell::new(format!("{} ready", self.ready.as_deref().unwrap_or("none")))),
            line("Disruptions", Cell::new(budget)),
            line("Version", Cell::maybe(self.version.clone())),
            line("Endpoint", Cell::maybe(self.endpoint.clone())),
            line("Certificates", Cell::new(self.certificates())),
            line("Backup", Cell::new(self.backup(now))),
        ]);
        if width == Width::Wide {
            head.push(line("Image", Cell::maybe(self.image.clone())));
        }
        let mut text = columns(head);
        if !self.members.is_empty() {
            text.push('\n');
            text.push_str(&members::table(&self.members, Namespaces::One, width));
        }
        if !self.tasks.is_empty() {
            text.push('\n');
            text.push_str(&columns(task_lines(&self.tasks, now)));
        }
        text
    }

    fn health(&self) -> Cell {
        let style = match self.health {
            Health::Ready | Health::Hibernated => GOOD,
            Health::Busy | Health::Unknown => BUSY,
            Health::Broken => BAD,
        };
        Cell::painted(self.summary.as_deref().unwrap_or("Unknown"), style)
    }

    fn why(&self) -> Cell {
        Cell::new(self.message.as_deref().unwrap_or("the operator has not looked at it yet"))
    }

    fn certificates(&self) -> String {
        match &self.certificates_expire {
            Some(day) => format!("the first expires on {day}"),
            None => "none yet".to_owned(),
        }
    }

    fn backup(&self, now: Timestamp) -> String {
        let last = self.last_backup.map(|at| format!("last {} ago", age(at, now)));
        let next = self.next_backup.map(|at| format!("next in {}", age(now, at)));
        let known: Vec<String> = last.into_iter().chain(next).collect();
        if known.is_empty() { "none".to_owned() } else { known.join(", ") }
    }
}

fn task_lines(tasks: &[Task], now: Timestamp) -> Vec<Vec<Cell>> {
    let line = |task: &Task| {
        vec![
            Cell::new(task.object.clone()),
            Cell::painted(task.phase.as_str(), BUSY),
            Cell::maybe(task.since.map(|since| age(since, now))),
            Cell::new(task.message.clone()),
        ]
    };
    let head = titles(&["WORK", "PHASE", "AGE", "MESSAGE"]);
    [head].into_iter().chain(tasks.iter().map(line)).collect()
}

/// Clusters as a table, each with the moment at which it was seen.
pub fn overview(clusters: &[(Status, Timestamp)], namespaces: Namespaces, width: Width) -> String {
    let mut head = titles(&["NAME", "STATUS", "READY", "VERSION", "BACKUP", "CERTIFICATES"]);
    if namespaces == Namespaces::Several {
        head.insert(0, Cell::new("NAMESPACE"));
    }
    if width == Width::Wide {
        head.extend(titles(&["LEADER", "ENDPOINT", "MESSAGE"]));
    }
    let line = |(cluster, now): &(Status, Timestamp)| {
        let mut line = vec![
            Cell::new(cluster.name.clone()),
            cluster.health(),
            Cell::maybe(cluster.ready.clone()),
            Cell::maybe(cluster.version.clone()),
            Cell::maybe(cluster.last_backup.map(|at| age(at, *now))),
            Cell::maybe(cluster.certificates_expire.clone()),
        ];
        if namespaces == Namespaces::Several {
            line.insert(0, Cell::new(cluster.namespace.clone()));
        }
        if width == Width::Wide {
            line.push(Cell::maybe(cluster.leader.clone()));
            line.push(Cell::maybe(cluster.endpoint.clone()));
            line.push(cluster.why());
        }
        line
    };
    columns([head].into_iter().chain(clusters.iter().map(line)))
}
