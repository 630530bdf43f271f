//! What the command line understands.

use std::process::{Output, Stdio};

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};
use kubectl_kvnode::cli::{Cli, ClusterCommand, Command};

fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(["kubectl-kvnode"].into_iter().chain(line.split_whitespace()))
}

#[test]
fn the_command_line_is_consistent_and_says_how_kubectl_is_called() {
    Cli::command().debug_assert();
    let help = Cli::command().render_long_help().to_string();
    assert!(help.contains("Usage: kubectl kvnode"), "{help}");
    assert!(help.contains("3  status and explain: a cluster is not ready"), "{help}");
}

#[test]
fn flags_go_together_or_are_refused() {
    for (line, taken) in [
        ("status", true),
        ("status core --watch -n db --context kind", true),
        ("--kubeconfig f status -A -o json", true),
        ("status core -A", false),
        ("status -o table", false),
        ("members core -o wide", true),
        ("restart", false),
        ("restart core --dry-run", true),
        ("restart core --timeout 5", false),
        ("move-leader core --to core-1 --no-wait", true),
        ("backup core --schedule nightly", true),
        ("backup core --to s3://b/p --credentials keys --endpoint http://s3:7070 --insecure", true),
        ("backup core --to s3://b --schedule nightly", false),
        ("backup core --credentials keys", false),
        ("backup core --to s3://b --insecure", false),
        ("restore copy --backup nightly --replicas 1 --dry-run", true),
        ("restore copy --from s3://b/k --credentials keys", true),
        ("restore copy", false),
        ("restore copy --backup nightly --from s3://b/k", false),
        ("restore copy --backup nightly --credentials keys", false),
        ("snapshot core", false),
        ("hibernate core -y", true),
        ("pause core --yes", false),
        ("report core --file x.tar.gz", true),
        ("etcdctl core", false),
    ] {
        assert_eq!(parse(line).is_ok(), taken, "{line}");
    }
}

#[test]
fn etcdctl_gets_its_own_flags() {
    let cli = parse("etcdctl core -n db -- get / --prefix -w json").unwrap();
    let Command::Cluster(ClusterCommand::Etcdctl(args)) = cli.command else { panic!("another command") };
    assert_eq!(args.args, ["get", "/", "--prefix", "-w", "json"]);
    assert_eq!((args.target.cluster.as_str(), cli.reach.namespace.as_deref()), ("core", Some("db")));
}

#[test]
fn the_page_about_the_plugin_has_an_example_of_every_command_that_is_understood() {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/kubectl.md")).unwrap();
    let lines = page.lines().filter_map(|line| line.trim_start_matches("$ ").strip_prefix("kubectl kvnode "));
    let examples: Vec<&str> = lines.map(|line| line.split(" >").next().unwrap()).collect();
    for example in &examples {
        let understood = parse(example).map_or_else(|error| error.kind() == ErrorKind::DisplayHelp, |_| true);
        assert!(understood, "kubectl kvnode {example}");
    }
    for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
        let shown = examples.iter().any(|example| example.split(' ').next() == Some(command.get_name()));
        assert!(shown, "there is no example of {}", command.get_name());
    }
}

/// Runs the program itself, at no terminal, for an API server that is not there.
fn run(line: &str) -> Output {
    let kubeconfig = tempfile::NamedTempFile::new().unwrap();
    let text = "{apiVersion: v1, kind: Config, current-context: x, users: [{name: x, user: {}}], \
        contexts: [{name: x, context: {cluster: x, user: x}}], \
        clusters: [{name: x, cluster: {server: 'http://127.0.0.1:1'}}]}";
    std::fs::write(kubeconfig.path(), text).unwrap();
    let mut program = std::process::Command::new(env!("CARGO_BIN_EXE_kubectl-kvnode"));
    program.args(line.split_whitespace()).env("KUBECONFIG", kubeconfig.path()).stdin(Stdio::null());
    program.env_remove("HTTPS_PROXY").env_remove("https_proxy").output().unwrap()
}

#[test]
fn the_exit_code_tells_a_failure_from_a_wrong_command_line() {
    for (line, code, told) in [
        ("status", 1, "could not list etcdclusters: "),
        ("hibernate core", 1, "nothing was changed: standard input is no terminal to ask at; pass --yes"),
        ("hibernate", 2, "Usage: kubectl kvnode hibernate"),
        ("completion", 0, ""),
    ] {
        let output = run(line);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{line}: {stderr}");
        assert!(stderr.contains(told), "{line}: {stderr}");
    }
}
