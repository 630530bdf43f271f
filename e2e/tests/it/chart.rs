use anyhow::{Result, ensure};
use e2e::{command, operator, scenario::Scenario, store};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../charts/kvnode-cluster");

#[test]
fn a_release_of_the_chart_for_clusters_is_ready_when_helm_has_waited() {
    Scenario::run("chart", async |scenario| {
        operator::install(&scenario.context).await?;
        store::start(scenario).await?;
        for replicas in ["1", "3"] {
            upgrade(scenario, &format!("cluster.replicas={replicas}")).await?;
            scenario.kubectl(&["get", "secret/orders-etcd"]).await?;
            let table = scenario.kubectl(&["get", "etcdcluster/core"]).await?;
            ensure!(table.contains(&format!("{replicas}/{replicas}")), "helm did not wait: {table}");
        }
        let refusal = upgrade(scenario, "cluster.replica=5").await.err().map(|error| format!("{error:#}"));
        ensure!(
            refusal.as_ref().is_some_and(|text| text.contains(".spec.replica")),
            "a typing error: {refusal:?}"
        );

        helm(scenario, &["uninstall", "core", "--wait"]).await?;
        let left =
            scenario.kubectl(&["get", "etcdclusters,etcdusers,etcdbackupschedules", "-o=name"]).await?;
        let is_left = ["etcdcluster.kvnode.io/core", "orders", "nightly"].map(|name| left.contains(name));
        ensure!(is_left == [true, false, false], "the release has left {left}");
        upgrade(scenario, "cluster.replicas=3").await
    });
}

async fn upgrade(scenario: &Scenario, value: &str) -> Result<()> {
    let example = format!("--values={CHART}/example.yaml");
    let values =
        format!("--set={value},schedules.nightly.store.s3.credentialsSecretRef.name={}", store::CREDENTIALS);
    helm(scenario, &["upgrade", "--install", "core", CHART, &example, &values, "--wait"]).await
}

async fn helm(scenario: &Scenario, arguments: &[&str]) -> Result<()> {
    let place = ["--kube-context", &scenario.context, "--namespace", &scenario.namespace];
    command::run("helm", arguments.iter().chain(&place)).await.map(drop)
}
