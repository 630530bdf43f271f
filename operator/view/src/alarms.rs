//! The alarms of etcd that stand in a cluster, as its members tell them.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde::Serialize;

use super::Seen;
use super::figures::Alarm;
use super::table::{BAD, Cell, columns, plain, titles};

/// What the members say.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Alarms {
    /// Each alarm that a member knows of.
    pub alarms: Vec<Standing>,
    /// Members that answered.
    pub heard: Vec<String>,
    /// Members that did not, and why.
    pub unheard: BTreeMap<String, String>,
}

/// One alarm.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Standing {
    #[serde(flatten)]
    pub alarm: Alarm,
    /// Name of the member that it is for, if the cluster's status has one with its ID.
    pub member: Option<String>,
}

impl Alarms {
    /// What was heard of a cluster. A member that is behind may lack an alarm, so each one counts that any member tells.
    pub fn of(seen: &Seen) -> Self {
        let members =
            seen.cluster.status.as_ref().map(|status| status.members.as_slice()).unwrap_or_default();
        let standing = |alarm: &Alarm| {
            let member = members.iter().find(|member| member.id.as_ref() == Some(&alarm.member_id));
            Standing { alarm: alarm.clone(), member: member.map(|member| member.name.clone()) }
        };
        let mut found = Self { alarms: Vec::new(), heard: Vec::new(), unheard: BTreeMap::new() };
        for (member, answer) in &seen.figures {
            match answer {
                Ok(figures) => {
                    found.heard.push(member.clone());
                    found.alarms.extend(figures.alarms.iter().map(standing));
                }
                Err(why) => found.unheard.extend([(member.clone(), why.clone())]),
            }
        }
        found.alarms.sort();
        found.alarms.dedup();
        found
    }

    /// A table, and the members of which nothing is known.
    pub fn text(&self) -> String {
        let line = |Standing { alarm, member }: &Standing| {
            let member = if alarm.member_id == "0" { Some("all") } else { member.as_deref() };
            vec![Cell::painted(&alarm.kind, BAD), Cell::maybe(member), Cell::new(&alarm.member_id)]
        };
        let mut text = match (self.heard.is_empty(), self.alarms.is_empty()) {
            (true, _) => "No member answers, so it is not known whether an alarm stands.\n".to_owned(),
            (false, true) => "No alarm stands.\n".to_owned(),
            (false, false) => {
                columns([titles(&["ALARM", "MEMBER", "ID"])].into_iter().chain(self.alarms.iter().map(line)))
            }
        };
        for (member, why) in &self.unheard {
            // A string takes all that is written to it.
            let _ = writeln!(text, "{} does not answer: {}", plain(member), plain(why));
        }
        text
    }
}
