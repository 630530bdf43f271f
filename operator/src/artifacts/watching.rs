//! Alerts and dashboards: they ask for what members and the operator tell, promtool accepts them, each alert fires when it
//! should and only then, and Grafana gets what it reads.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::chart::{objects, of_kind, tool};
use super::promql::take_apart;
use super::{exposition, read, repository};

/// References of metrics, each with the labels that the chart's monitors add.
const REFERENCES: [(&str, &[&str]); 2] = [
    ("kvnode/docs/metrics.md", &["namespace", "cluster", "instance"]),
    ("operator/docs/metrics.md", &["namespace", "pod"]),
];

const ALERT_TESTS: &str = "operator/testdata/alerts.yaml";

pub(super) fn yaml(path: &str) -> Value {
    serde_saphyr::from_str(&read(path)).unwrap()
}

pub(super) fn items(list: &Value) -> Vec<Value> {
    list.as_array().unwrap().clone()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn alerts() -> Vec<Value> {
    let rules = yaml("charts/kvnode-operator/rules/kvnode.yaml");
    items(&rules["groups"]).iter().flat_map(|group| items(&group["rules"])).collect()
}

/// The panels of all dashboards, as the chart's files describe them.
fn panels() -> Vec<Value> {
    let folder = "charts/kvnode-operator/dashboards";
    let files = fs::read_dir(repository().join(folder)).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let dashboards = names.map(|name| yaml(&format!("{folder}/{name}")));
    let rows = dashboards.flat_map(|dashboard| items(&dashboard["rows"]));
    rows.flat_map(|row| items(&row["panels"])).collect()
}

/// What alerts and panels ask, by their names.
fn queries() -> Vec<(String, String)> {
    let alerts = alerts().into_iter().map(|alert| (text(&alert["alert"]).to_owned(), alert["expr"].clone()));
    let panels = panels().into_iter().map(|panel| (text(&panel["title"]).to_owned(), panel["query"].clone()));
    alerts.chain(panels).map(|(who, query)| (who, text(&query).to_owned())).collect()
}

/// Every series that can be asked for, with its labels.
pub(super) fn told() -> BTreeMap<String, BTreeSet<String>> {
    let mut told = BTreeMap::new();
    for (reference, added) in REFERENCES {
        for line in read(reference).lines().filter_map(|line| line.strip_prefix("| `")) {
            let (name, rest) = line.split_once("` | ").unwrap();
            let cells: Vec<&str> = rest.split(" | ").collect();
            let labels = || added.iter().copied().chain(cells[1].split('`').skip(1).step_by(2));
            let series: &[(&str, Option<&str>)] = match cells[0] {
                "histogram" => &[("_bucket", Some("le")), ("_count", None), ("_sum", None)],
                _ => &[("", None)],
            };
            for (suffix, bound) in series {
                let labels = labels().chain(*bound).map(str::to_owned).collect();
                told.insert(format!("{name}{suffix}"), labels);
            }
        }
    }
    told
}

#[test]
fn queries_name_metrics_and_labels_that_exist() {
    let told = told();
    let tests = items(&yaml(ALERT_TESTS)["tests"]);
    let inputs = tests.iter().flat_map(|test| items(&test["input_series"]));
    let inputs = inputs.map(|input| (ALERT_TESTS.to_owned(), text(&input["series"]).to_owned()));
    for (who, query) in queries().into_iter().chain(inputs) {
        let (selectors, grouped) = take_apart(&query);
        assert!(!selectors.is_empty(), "{who} asks for nothing");
        let mut known = BTreeSet::new();
        for selector in &selectors {
            let metric = selector.metric;
            let labels = told.get(metric).unwrap_or_else(|| panic!("{who}: nothing tells {metric}"));
            for label in selector.labels() {
                assert!(labels.contains(label), "{who}: {metric} has no label {label}");
            }
            known.extend(labels.iter().map(String::as_str));
        }
        for label in grouped {
            assert!(known.contains(label), "{who}: nothing it asks for has a label {label}");
        }
    }
}

#[test]
fn queries_choose_series_of_the_operator_that_exist() {
    let exposition = exposition();
    for (who, query) in queries() {
        let selectors = take_apart(&query).0.into_iter();
        let own = selectors.filter(|selector| selector.metric.starts_with("kvnode_operator_"));
        // Variables of Grafana, patterns and exclusions may mean anything, and Prometheus adds the namespace.
        let is_exact =
            |matcher: &&str| !matcher.contains(['$', '~', '!']) && !matcher.starts_with("namespace=");
        let exact = own.flat_map(|selector| selector.matchers).filter(is_exact);
        for matcher in exact {
            assert!(exposition.contains(matcher), "{who}: no series has {matcher}");
        }
    }
}

/// Wants promtool to be content, if it is there.
fn promtool(arguments: &[&str]) {
    let Some(promtool) = tool("promtool") else { return };
    let output = Command::new(promtool).args(arguments).current_dir(repository()).output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&said));
}

#[test]
fn promtool_accepts_the_query_of_every_panel() {
    let rule = |(number, panel): (usize, Value)| {
        let query = text(&panel["query"]).replace("$__rate_interval", "5m");
        json!({"record": format!("panel:{number}"), "expr": query})
    };
    let rules: Vec<Value> = panels().into_iter().enumerate().map(rule).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, json!({"groups": [{"name": "panels", "rules": rules}]}).to_string()).unwrap();
    promtool(&["check", "rules", file.path().to_str().unwrap()]);
}

#[test]
fn each_alert_fires_when_it_should_and_only_then() {
    let tests = items(&yaml(ALERT_TESTS)["tests"]);
    let cases: Vec<Value> = tests.iter().flat_map(|test| items(&test["promql_expr_test"])).collect();
    for alert in alerts() {
        let name = text(&alert["alert"]);
        let about = format!("alertname=\"{name}\"");
        let tried = cases.iter().filter(|case| text(&case["expr"]).contains(&about));
        let (fires, quiet): (Vec<_>, Vec<_>) = tried.partition(|case| case["exp_samples"].is_array());
        assert!(!fires.is_empty() && !quiet.is_empty(), "{ALERT_TESTS} lacks {name}, firing or not");
        let annotations = alert["annotations"].to_string();
        for said in annotations.split("$labels.").skip(1) {
            let label = said.split([' ', '}']).next().unwrap();
            let has = fires.iter().all(|case| case["exp_samples"].to_string().contains(&format!("{label}=")));
            assert!(has, "the texts of {name} name {label}, which it has not");
        }
    }
    promtool(&["test", "rules", ALERT_TESTS]);
}

#[test]
fn grafana_gets_every_panel_with_a_unit_and_a_word_on_bad_values() {
    let Some(objects) = objects(&["metrics.dashboards.enabled=true"]) else { return };
    let map = of_kind(&objects, "ConfigMap")[0];
    assert_eq!(map["metadata"]["labels"]["grafana_dashboard"], "1");
    let names: BTreeSet<String> = alerts().iter().map(|alert| text(&alert["alert"]).to_owned()).collect();
    let mut shown = BTreeSet::new();
    for dashboard in map["data"].as_object().unwrap().values() {
        let dashboard: Value = serde_json::from_str(text(dashboard)).unwrap();
        let all = items(&dashboard["panels"]);
        let place = |panel: &Value| format!("{} {}", panel["gridPos"]["x"], panel["gridPos"]["y"]);
        let places: BTreeSet<String> = all.iter().map(place).collect();
        let ids: BTreeSet<String> = all.iter().map(|panel| panel["id"].to_string()).collect();
        assert_eq!((places.len(), ids.len()), (all.len(), all.len()), "two panels share a place or an ID");
        for panel in all.iter().filter(|panel| panel["type"] != "row") {
            let field = |path| panel.pointer(path).and_then(Value::as_str).unwrap_or_default();
            let (title, description) = (field("/title"), field("/description"));
            assert!(description.ends_with('.'), "{title} does not say what a bad value means");
            assert!(!field("/fieldConfig/defaults/unit").is_empty(), "{title} has no unit");
            let mut words = description.split(|c: char| !c.is_ascii_alphanumeric());
            let unknown = words.find(|word| word.starts_with("Kvnode") && !names.contains(*word));
            assert_eq!(unknown, None, "{title} names an alert that does not exist");
            shown.insert(field("/targets/0/expr").to_owned());
        }
    }
    let wanted: BTreeSet<String> = panels().iter().map(|panel| text(&panel["query"]).to_owned()).collect();
    assert_eq!(shown, wanted);
}
