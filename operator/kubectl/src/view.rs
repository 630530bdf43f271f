//! What the commands print: what `operator-view` makes of clusters, as text, JSON or YAML.

use crds::EtcdCluster;
use jiff::Timestamp;
use serde::Serialize;

use crate::cli::{Format, Targets};
use crate::failure::Failure;
use members::Member;
use plan::Plan;
use status::Status;

pub use operator_view::{
    Namespaces, Seen, Width, alarms, budget, evidence, explain, figures, members, plan, status, table, task,
};

/// The screen of one cluster.
///
/// # Errors
/// None that a user can cause; likewise below.
pub fn show_status(seen: &Seen, output: Option<Format>) -> Result<String, Failure> {
    let status = Status::of(seen);
    render(&status, output, |width| status.text(seen.now, width))
}

/// Clusters, a line each.
///
/// # Errors
/// See [`show_status`].
pub fn show_clusters(seen: &[Seen], targets: &Targets) -> Result<String, Failure> {
    let clusters: Vec<(Status, Timestamp)> = seen.iter().map(|seen| (Status::of(seen), seen.now)).collect();
    let data: Vec<&Status> = clusters.iter().map(|(status, _)| status).collect();
    render(&data, targets.output, |width| status::overview(&clusters, namespaces(targets), width))
}

/// The members of clusters, a line each.
///
/// # Errors
/// See [`show_status`].
pub fn show_members(seen: &[Seen], targets: &Targets) -> Result<String, Failure> {
    let members: Vec<Member> = seen.iter().flat_map(members::members).collect();
    render(&members, targets.output, |width| members::table(&members, namespaces(targets), width))
}

/// The alarms that stand.
///
/// # Errors
/// See [`show_status`].
pub fn show_alarms(seen: &Seen, output: Option<Format>) -> Result<String, Failure> {
    let alarms = alarms::Alarms::of(seen);
    render(&alarms, output, |_| alarms.text())
}

/// Why nothing happens.
///
/// # Errors
/// See [`show_status`].
pub fn show_explanation(seen: &Seen, output: Option<Format>) -> Result<String, Failure> {
    let findings = explain::explain(seen);
    render(&findings, output, |_| explain::text(seen, &findings))
}

/// The steps that are left.
///
/// # Errors
/// See [`show_status`].
pub fn show_plan(cluster: &EtcdCluster, output: Option<Format>) -> Result<String, Failure> {
    let plan = Plan::of(cluster);
    render(&plan, output, |_| plan.text())
}

fn namespaces(targets: &Targets) -> Namespaces {
    if targets.all_namespaces { Namespaces::Several } else { Namespaces::One }
}

/// Data as JSON or YAML, or as the text that a person reads.
fn render<T: Serialize>(
    data: &T,
    output: Option<Format>,
    text: impl FnOnce(Width) -> String,
) -> Result<String, Failure> {
    match output {
        None => Ok(text(Width::Narrow)),
        Some(Format::Wide) => Ok(text(Width::Wide)),
        Some(Format::Yaml) => yaml(data),
        Some(Format::Json) => match serde_json::to_string_pretty(data) {
            Ok(json) => Ok(json + "\n"),
            Err(error) => Err(Failure::Impossible(format!("this cannot be shown as JSON: {error}"))),
        },
    }
}

/// Data as YAML.
///
/// # Errors
/// If the data has no such form, which would be a defect of its type.
pub fn yaml<T: Serialize>(data: &T) -> Result<String, Failure> {
    serde_saphyr::to_string(data)
        .map_err(|error| Failure::Impossible(format!("this cannot be shown as YAML: {error}")))
}
