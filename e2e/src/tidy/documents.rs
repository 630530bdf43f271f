//! Rules about documents: what they link to exists, and so does what they name.

use std::{
    collections::HashSet,
    fs,
    path::{Path, PathBuf},
};

use crds::{ConditionType, Reason, names::ClusterNames};
use kvnode_proto::ETCD_VERSION;
use serde_json::Value;

use super::{files, report, root, rust_files};

/// The one index of all documents.
const INDEX: &str = "operator/docs/README.md";

/// Its rows name the tests that prove them. A word in code type with an underscore is such a name.
const PROOFS: &str = "operator/docs/failure-modes.md";

/// Names that other programs and projects gave, and that stand in documents alone.
const OF_OTHERS: [&str; 34] = [
    "AbortMultipartUpload",
    "ConfigMaps",
    "CoreDNS",
    "DeleteObject",
    "GOOGLE_BASE_URL",
    "GetObject",
    "ListBucket",
    "MinIO",
    "NO_PROXY",
    "PostgreSQL",
    "PutObject",
    "TestAuth",
    "TestGrpc",
    "TestWatchDelay",
    "anyExtendedKeyUsage",
    "caFile",
    "certFile",
    "certificateAuthority",
    "clientCertificate",
    "compact_rev_key",
    "etcd-prefix",
    "field-selector",
    "force-conflicts",
    "interval_seconds",
    "io_EtcdCluster",
    "keyFile",
    "keyPath",
    "mTLS",
    "overwrite",
    "path",
    "preserve-digests",
    "reset-then-reuse-values",
    "secretReference",
    "tlsConfig",
];

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("read {path}: {error}"))
}

fn documents() -> impl Iterator<Item = (String, String)> {
    files().into_iter().filter(|(name, _)| name.ends_with(".md"))
}

/// Targets of the links to files, and the headings that they name.
fn links(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let inside = targets.filter(|target| !target.contains("://") && !target.starts_with("mailto:"));
    inside.map(|target| target.split_once('#').unwrap_or((target, "")))
}

/// What links call the headings of a page.
fn headings(text: &str) -> impl Iterator<Item = String> {
    let titles =
        text.lines().filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim());
    titles.map(|title| {
        let letters = title.to_lowercase().replace(' ', "-");
        letters
            .chars()
            .filter(|letter| letter.is_alphanumeric() || matches!(letter, '-' | '_'))
            .collect::<String>()
    })
}

#[test]
fn links_lead_somewhere() {
    let mut offences = Vec::new();
    for (name, text) in documents() {
        let page = root().join(&name);
        let folder = page.parent().expect("a file lies in a folder");
        for (path, heading) in links(&text) {
            let target = if path.is_empty() { page.clone() } else { folder.join(path) };
            let leads = match heading {
                "" => target.exists(),
                _ => {
                    fs::read_to_string(target).is_ok_and(|text| headings(&text).any(|found| found == heading))
                }
            };
            if !leads {
                offences.push(format!("{name}: {path}#{heading}"));
            }
        }
    }
    report("links in documents lead to files and headings that exist", offences);
}

#[test]
fn the_index_leads_to_every_document() {
    let index = root().join(INDEX);
    let folder = index.parent().expect("a file lies in a folder");
    let real = |path: &Path| path.canonicalize().ok();
    let text = read(INDEX);
    let listed: HashSet<PathBuf> = links(&text).filter_map(|(path, _)| real(&folder.join(path))).collect();
    let names = documents().map(|(name, _)| name).filter(|name| name != INDEX && name != "README.md");
    let is_listed = |name: &str| real(&root().join(name)).is_some_and(|path| listed.contains(&path));
    report(&format!("{INDEX} links to every document"), names.filter(|name| !is_listed(name)).collect());
}

/// What a document says, without addresses and targets of links.
fn said(text: &str) -> String {
    let mut parts = text.split("](");
    let mut said = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        said.push(' ');
        said.push_str(part.split_once(')').map_or("", |(_, rest)| rest));
    }
    said.split_whitespace().filter(|word| !word.contains("://")).collect::<Vec<_>>().join(" ")
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
}

/// True for words that no language but a computer's has: `fsGroup`, `SpaceLow`, `snake_case`.
fn is_name(word: &str) -> bool {
    let mut pairs = word.bytes().zip(word.bytes().skip(1));
    let has_hump = pairs.any(|(one, next)| one.is_ascii_lowercase() && next.is_ascii_uppercase());
    let is_number = word.starts_with(|letter: char| letter.is_ascii_digit());
    !is_number && (has_hump || word.trim_matches('_').contains('_'))
}

/// Flags such as `--no-wait`, without the dashes before them.
fn flags(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices("--").filter_map(move |(at, _)| {
        let (before, rest) = (&text[..at], &text[at + 2..]);
        let begins = !before.ends_with(|letter: char| letter.is_ascii_alphanumeric() || letter == '-');
        let is_part = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
        let end = rest.find(|letter: char| !is_part(letter)).unwrap_or(rest.len());
        (begins && rest.starts_with(|letter: char| letter.is_ascii_lowercase())).then_some(&rest[..end])
    })
}

#[test]
fn names_in_documents_stand_in_other_files_as_well() {
    let made = read(".gitattributes");
    let is_made =
        |name: &str| made.lines().any(|line| line.strip_suffix(" linguist-generated") == Some(name));
    let (written, others): (Vec<_>, Vec<_>) =
        files().into_iter().partition(|(name, _)| name.ends_with(".md") && !is_made(name));
    let names: HashSet<&str> = others.iter().flat_map(|(_, text)| words(text)).collect();
    let known_flags: HashSet<&str> = others.iter().flat_map(|(_, text)| flags(text)).collect();
    // These name their flags by the fields that hold them.
    let commands = read("operator/src/cli.rs") + &read("operator/kubectl/src/cli.rs");
    let is_field = |flag: &str| commands.contains(&format!("pub {}:", flag.replace('-', "_")));
    let mut offences = Vec::new();
    for (document, text) in &written {
        let said = said(text);
        let unknown = words(&said).filter(|word| is_name(word) && !names.contains(word));
        let unknown_flags = flags(&said).filter(|flag| !known_flags.contains(flag) && !is_field(flag));
        let unknown = unknown.chain(unknown_flags).filter(|name| !OF_OTHERS.contains(name));
        offences.extend(unknown.map(|name| format!("{document}: {name}")));
    }
    report("names and flags in documents exist, or are listed here as those of others", offences);
}

/// The definitions of our kinds, from `spec` and `status` on.
fn schemas() -> Vec<Value> {
    let definitions = crds::all();
    let schemas = definitions.iter().filter_map(|one| one.spec.versions.first()?.schema.as_ref());
    let schemas = schemas.map(|schema| serde_json::to_value(schema).expect("a schema is JSON"));
    schemas.map(|mut schema| schema["openAPIV3Schema"].take()).collect()
}

/// True if a definition has a field at a path such as `spec.storage.size`. What Kubernetes explains is taken as it is.
fn has_field(mut schema: &Value, path: &str) -> bool {
    for field in path.split('.') {
        while schema["items"].is_object() {
            schema = &schema["items"];
        }
        if schema["x-kubernetes-preserve-unknown-fields"] == true
            || schema["additionalProperties"].is_object()
        {
            return true;
        }
        schema = &schema["properties"][field];
    }
    schema.is_object()
}

#[test]
fn fields_and_metrics_in_documents_exist() {
    let schemas = schemas();
    let metrics = read("kvnode/docs/metrics.md") + &read("operator/docs/metrics.md");
    let mut offences = Vec::new();
    for (document, text) in documents() {
        let said = said(&text);
        let paths = said.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '.');
        let paths = paths.map(|path| path.trim_end_matches('.'));
        let fields = paths.filter(|path| path.starts_with("spec.") || path.starts_with("status."));
        let unknown = fields.filter(|path| !schemas.iter().any(|schema| has_field(schema, path)));
        offences.extend(unknown.map(|path| format!("{document}: {path}")));
        let series = words(&said).filter(|word| {
            ["etcd_", "grpc_server_", "kvnode_"].iter().any(|prefix| word.starts_with(prefix))
        });
        for name in series {
            let parts = ["_bucket", "_count", "_sum"];
            let family = parts.iter().find_map(|part| name.strip_suffix(part)).unwrap_or(name);
            if !metrics.contains(&format!("`{family}`")) && !metrics.contains(&format!("`{name}`")) {
                offences.push(format!("{document}: {name}"));
            }
        }
    }
    report("fields and metrics in documents exist", offences);
}

#[test]
fn conditions_and_reasons_in_documents_exist() {
    let mut offences = Vec::new();
    for (document, text) in documents() {
        let said = said(&text);
        let all: Vec<&str> = said.split(' ').collect();
        for pair in all.windows(2) {
            let name = words(pair[1]).find(|part| !part.is_empty()).unwrap_or_default();
            let exists = match pair[0] {
                "condition" | "conditions" => ConditionType::ALL.iter().any(|one| one.as_str() == name),
                "reason" | "reasons" => Reason::named(name).is_some(),
                _ => continue,
            };
            if !exists && name.starts_with(|letter: char| letter.is_ascii_uppercase()) {
                offences.push(format!("{document}: {} {name}", pair[0]));
            }
        }
    }
    report("conditions and reasons in documents exist", offences);
}

#[test]
fn files_and_make_targets_in_documents_exist() {
    let makefile = read("Makefile");
    let mut offences = Vec::new();
    for (document, text) in documents() {
        let code: Vec<&str> = text.split('`').skip(1).step_by(2).collect();
        let paths = code.iter().filter(|code| code.contains('/') && !code.contains(char::is_whitespace));
        for path in paths {
            let of_ours =
                path.split('/').next().is_some_and(|first| !first.is_empty() && root().join(first).is_dir());
            if of_ours && !root().join(path).exists() {
                offences.push(format!("{document}: {path}"));
            }
        }
        let made = code.iter().flat_map(|code| code.lines()).filter_map(|line| line.strip_prefix("make "));
        let targets = made.filter_map(|line| line.split(' ').next());
        let unknown = targets.filter(|target| !makefile.contains(&format!("\n{target}: ## ")));
        offences.extend(unknown.map(|target| format!("{document}: make {target}")));
    }
    report("files and targets of make in documents exist", offences);
}

#[test]
fn errors_in_documents_are_those_that_members_give() {
    let members: String =
        rust_files().filter(|(name, _)| name.starts_with("kvnode/")).map(|(_, text)| text).collect();
    let mut offences = Vec::new();
    for (document, text) in documents() {
        let errors = text.split('`').skip(1).step_by(2).filter(|code| code.starts_with("etcdserver: "));
        let unknown = errors.filter(|error| !members.contains(&format!("\"{error}\"")));
        offences.extend(unknown.map(|error| format!("{document}: {error}")));
    }
    report("errors of members in documents exist", offences);
}

#[test]
fn annotations_in_documents_can_be_set_a_second_time() {
    let mut offences = Vec::new();
    for (document, text) in documents() {
        let lines = text.lines().filter(|line| line.contains(" annotate ") && !line.contains("--overwrite"));
        offences.extend(lines.map(|line| format!("{document}: {}", line.trim())));
    }
    report("kubectl changes an annotation with --overwrite only", offences);
}

#[test]
fn the_concepts_name_every_condition_and_every_object_of_a_cluster() {
    let page = read("operator/docs/concepts.md");
    let of = ClusterNames::new("db", "core");
    let objects = [
        of.stateful_set(),
        of.claim(0),
        of.client_service(),
        of.peer_service(),
        of.metrics_service(),
        of.identity(),
        of.ca_secret(),
        of.peer_ca_secret(),
        of.server_secret(),
        of.peer_secret(),
        of.client_secret(),
        of.operator_secret(),
        of.restore_job(),
    ];
    let objects = objects.map(|name| format!("`{name}`"));
    let conditions = ConditionType::ALL.map(|condition| format!("\n| {} |", condition.as_str()));
    let parts = objects.into_iter().chain(conditions);
    report("concepts.md has these", parts.filter(|part| !page.contains(part.as_str())).collect());
}

#[test]
fn the_page_on_compatibility_says_what_is_tested() {
    let page = read("operator/docs/compatibility.md");
    let mut wanted = vec![format!("as etcd {ETCD_VERSION} does")];
    for suite in ["common", "e2e", "robustness"] {
        let list = read(&format!("e2e/conformance/{suite}.txt"));
        let outcomes =
            || list.lines().filter(|line| !line.starts_with('#')).map(|line| line.split(' ').nth(1));
        let [pass, skip, out] =
            ["pass", "skip", "out"].map(|word| outcomes().filter(|found| *found == Some(word)).count());
        let row = page.lines().find(|line| line.starts_with(&format!("| `{suite}`: ")));
        let numbers = format!(" | {pass} | {skip} | {out} |");
        if !row.is_some_and(|row| row.ends_with(&numbers)) {
            wanted.push(format!("| `{suite}`: ...{numbers}"));
        }
    }
    // The versions as the scripts and the chart have them: `v1.36.3`, `>=1.33.0-0`.
    let minor = |version: &str| version.split('.').take(2).collect::<Vec<_>>().join(".");
    let mut row = format!(" | {}", minor(ETCD_VERSION));
    for (file, before, said) in [
        ("kind/lib.sh", "\nKUBERNETES_VERSION=v", "on Kubernetes "),
        ("charts/kvnode-operator/Chart.yaml", "\nkubeVersion: \">=", "installs on "),
    ] {
        let text = read(file);
        let version = minor(text.split_once(before).expect("the file names a version").1);
        wanted.push(format!("{said}{version}"));
        row = format!("{row} | {version}");
    }
    wanted.extend([format!("\n| {} | ", minor(env!("CARGO_PKG_VERSION"))), row]);
    report(
        "compatibility.md says",
        wanted.into_iter().filter(|part| !page.contains(part.as_str())).collect(),
    );
}

/// Names of the functions that `#[test]` or `#[tokio::test]` stands before.
fn tests(text: &str) -> impl Iterator<Item = &str> {
    let attributes =
        text.split("#[").filter(|rest| rest.starts_with("test]") || rest.starts_with("tokio::test"));
    attributes.filter_map(|rest| rest.split_once("fn ")?.1.split('(').next())
}

#[test]
fn tests_that_are_named_as_proofs_exist() {
    let sources: Vec<String> = rust_files().map(|(_, text)| text).collect();
    let exist: HashSet<&str> = sources.iter().flat_map(|text| tests(text)).collect();
    let page = read(PROOFS);
    let named: HashSet<&str> = page.split('`').skip(1).step_by(2).filter(|word| word.contains('_')).collect();
    assert!(!named.is_empty(), "{PROOFS} names no test");
    let offences = named.difference(&exist).map(|name| (*name).to_owned()).collect();
    report(&format!("tests that {PROOFS} names exist"), offences);
}

#[test]
fn every_failure_mode_names_its_proof_or_says_that_there_is_none() {
    let page = read(PROOFS);
    let rows =
        page.lines().filter(|line| line.split(" | ").count() == 3 && !line.ends_with("| what proves it |"));
    let proves = |row: &&str| {
        let last = row.rsplit(" | ").next().unwrap_or_default();
        ["`", "](", "**Not tested**"].iter().any(|mark| last.contains(mark))
    };
    let offences = rows.filter(|row| !proves(row)).map(str::to_owned).collect();
    report(&format!("each row of {PROOFS} names a test, or says that there is none"), offences);
}
