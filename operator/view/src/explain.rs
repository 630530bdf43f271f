//! Why nothing happens: what is waited for and what is not as it should be, the gravest first, each with what to do.

use crds::Reason;
use crds::conditions::{ConditionStatus, ConditionType, find};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use serde::Serialize;

use super::Seen;
use super::table::{age, plain};
use super::task::under_way;

/// Conditions, the gravest first. Those that follow from others say the same and are left out then.
const ORDER: [ConditionType; 11] = [
    ConditionType::Degraded,
    ConditionType::Progressing,
    ConditionType::Stalled,
    ConditionType::Available,
    ConditionType::Ready,
    ConditionType::SpaceLow,
    ConditionType::TLSReady,
    ConditionType::BackupHealthy,
    ConditionType::Hibernated,
    ConditionType::Fenced,
    ConditionType::UpdateAvailable,
];

/// What a person does where the operator says nothing.
const FIND_THE_OPERATOR: &str = "Wait a moment. If it stays so, see whether the operator runs, and serves this namespace: \
    kubectl get pods --all-namespaces -l app.kubernetes.io/name=kvnode-operator";

/// One thing that is waited for, or not as it should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Which condition or object says so, and since when.
    pub from: String,
    /// What it says.
    pub message: String,
    /// What a person can do.
    pub next_step: String,
}

/// Everything that is waited for or not as it should be; nothing if all is well.
pub fn explain(seen: &Seen) -> Vec<Finding> {
    let mut findings = Vec::new();
    let generation = seen.cluster.metadata.generation;
    // The API server gives a new object a status without conditions.
    let told = seen.cluster.status.as_ref().filter(|status| !status.conditions.is_empty());
    let conditions: &[Condition] = match told {
        None => {
            findings.push(silent("the operator has not looked at this cluster yet"));
            &[]
        }
        Some(status) => {
            if status.observed_generation != generation {
                findings.push(silent("the operator has not followed the last change of the spec yet"));
            }
            status.conditions.as_slice()
        }
    };
    for type_ in ORDER {
        let Some(condition) = find(conditions, type_).filter(|condition| is_news(type_, condition)) else {
            continue;
        };
        if !findings.iter().any(|finding| finding.message == condition.message) {
            findings.push(of_condition(seen, condition));
        }
    }
    findings.extend(under_way(seen).into_iter().map(|task| Finding {
        from: match task.since {
            Some(since) => format!("{} is {} for {}", task.object, task.phase.as_str(), age(since, seen.now)),
            None => format!("{} is {}", task.object, task.phase.as_str()),
        },
        message: task.message,
        next_step: task.reason.map_or("Wait.", Reason::next_step).to_owned(),
    }));
    findings
}

fn silent(message: &str) -> Finding {
    Finding {
        from: "The operator is silent".to_owned(),
        message: message.to_owned(),
        next_step: FIND_THE_OPERATOR.to_owned(),
    }
}

/// True for what a person wants to know who asks why nothing happens.
fn is_news(type_: ConditionType, condition: &Condition) -> bool {
    let is = |status: ConditionStatus| condition.status == status.as_str();
    let remarks = [Reason::Settled, Reason::VolumesLarger, Reason::NodeShared];
    let settled = || remarks.iter().any(|remark| remark.as_str() == condition.reason);
    match type_ {
        ConditionType::Degraded => !is(ConditionStatus::False),
        // False while something stands in the way, too.
        ConditionType::Progressing => is(ConditionStatus::True) || !settled(),
        ConditionType::Available | ConditionType::Ready | ConditionType::TLSReady => {
            !is(ConditionStatus::True)
        }
        ConditionType::BackupHealthy => is(ConditionStatus::False),
        ConditionType::Fenced => condition.reason != Reason::Unfenced.as_str(),
        ConditionType::Hibernated
        | ConditionType::SpaceLow
        | ConditionType::Stalled
        | ConditionType::UpdateAvailable => is(ConditionStatus::True),
    }
}

fn of_condition(seen: &Seen, condition: &Condition) -> Finding {
    let Condition { type_, status, reason, message, last_transition_time, .. } = condition;
    let since = age(last_transition_time.0, seen.now);
    let next = Reason::named(reason).map_or("See the message.", Reason::next_step);
    Finding {
        from: format!("{type_} is {status} for {since} ({reason})"),
        message: message.clone(),
        next_step: next.to_owned(),
    }
}

/// Findings as numbered sentences.
pub fn text(seen: &Seen, findings: &[Finding]) -> String {
    let cluster = format!("{}/{}", seen.cluster.namespace().unwrap_or_default(), seen.cluster.name_any());
    if findings.is_empty() {
        return format!("{cluster} waits for nothing, and nothing is broken.\n");
    }
    let mut text = format!("{cluster}, the gravest first:\n");
    for (number, Finding { from, message, next_step }) in findings.iter().enumerate() {
        let number = number + 1;
        text.push_str(&format!("\n{number}. {from}:\n   {}\n   -> {next_step}\n", plain(message)));
    }
    text
}
