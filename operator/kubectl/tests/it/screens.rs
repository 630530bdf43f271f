//! What commands show of recorded objects: `testdata/NAME.yaml` has the objects, `testdata/NAME.txt` commands and their answers.
//! `UPDATE=1` writes the answers anew.

use std::path::{Path, PathBuf};

use clap::Parser;
use jiff::Timestamp;
use kubectl_kvnode::cli::{Cli, ClusterCommand, Command};
use kubectl_kvnode::view::budget::Budget;
use kubectl_kvnode::view::figures::Figures;
use kubectl_kvnode::view::{
    Seen, evidence, show_alarms, show_clusters, show_explanation, show_members, show_plan, show_status,
};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The moment at which everything was recorded.
const NOW: &str = "2026-12-21T11:20:00Z";

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(path(name)).unwrap()
}

fn seen(case: &str) -> Seen {
    let list: Value = serde_saphyr::from_str(&read(&format!("{case}.yaml"))).unwrap();
    let items = list["items"].as_array().unwrap();
    fn of_kind<T: DeserializeOwned>(items: &[Value], kind: &str) -> Vec<T> {
        let chosen = items.iter().filter(|item| item["kind"] == kind);
        chosen.map(|item| serde_json::from_value(item.clone()).unwrap()).collect()
    }
    let metrics = items.iter().filter(|item| item["kind"] == "Metrics").map(|item| {
        let answer = match item["error"].as_str() {
            Some(error) => Err(error.to_owned()),
            None => Ok(Figures::of_metrics(item["text"].as_str().unwrap())),
        };
        (item["metadata"]["name"].as_str().unwrap().to_owned(), answer)
    });
    let now: Timestamp = NOW.parse().unwrap();
    let mut seen = Seen {
        pods: of_kind(items, "Pod"),
        schedules: of_kind(items, "EtcdBackupSchedule"),
        backups: of_kind(items, "EtcdBackup"),
        operations: of_kind(items, "EtcdOperation"),
        users: of_kind(items, "EtcdUser"),
        budget: of_kind(items, "PodDisruptionBudget").first().map(Budget::of),
        figures: metrics.collect(),
        ..Seen::alone(of_kind(items, "EtcdCluster").remove(0), now)
    };
    seen.keep_its_own();
    seen
}

fn answer(seen: &Seen, command: &str) -> String {
    let words = ["kubectl-kvnode"].into_iter().chain(command.split_whitespace());
    let Command::Cluster(command) = Cli::try_parse_from(words).unwrap().command else {
        panic!("{command} shows no cluster")
    };
    let all = std::slice::from_ref(seen);
    let shown = match command {
        ClusterCommand::Status(args) if args.targets.cluster.is_some() => {
            show_status(seen, args.targets.output)
        }
        ClusterCommand::Status(args) => show_clusters(all, &args.targets),
        ClusterCommand::Members(targets) => show_members(all, &targets),
        ClusterCommand::Alarms(args) => show_alarms(seen, args.output),
        ClusterCommand::Explain(args) => show_explanation(seen, args.output),
        ClusterCommand::Plan(args) => show_plan(&seen.cluster, args.output),
        // What it shows before it asks.
        ClusterCommand::Recover(_) => Ok(seen
            .operations
            .iter()
            .filter_map(|it| it.status.as_ref()?.evidence.as_ref())
            .map(evidence::text)
            .collect()),
        command => panic!("{command:?} shows nothing"),
    };
    anstream::adapter::strip_str(&shown.unwrap()).to_string()
}

fn check(case: &str) {
    let (seen, script) = (seen(case), read(&format!("{case}.txt")));
    let commands = script.lines().filter_map(|line| line.strip_prefix("$ kubectl kvnode "));
    let answers = commands.map(|command| format!("$ kubectl kvnode {command}\n{}", answer(&seen, command)));
    let answers = answers.collect::<Vec<_>>().join("\n");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path(&format!("{case}.txt")), &answers).unwrap();
    }
    assert!(
        answers == script,
        "testdata/{case}.txt has other answers than these; UPDATE=1 writes them:\n{answers}"
    );
}

#[test]
fn a_cluster_that_is_well() {
    check("healthy");
}

#[test]
fn a_cluster_that_waits() {
    check("waiting");
}

#[test]
fn a_cluster_without_quorum() {
    check("broken");
}

#[test]
fn a_cluster_that_no_operator_has_seen() {
    check("new");
}

#[test]
fn clusters_that_change_and_one_that_is_to_be_recovered() {
    ["restored", "shrinking", "rolling", "lost"].into_iter().for_each(check);
}

#[test]
fn a_cluster_that_refuses_writes() {
    check("alarmed");
}
