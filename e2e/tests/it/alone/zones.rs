use anyhow::{Result, ensure};
use e2e::{
    cluster::{Cluster, HEAL_LIMIT},
    fault::{self, PodsAway},
    operator,
    scenario::Scenario,
    trial::Trial,
    writer::Connections,
};

const SAMPLE: &str = include_str!("../../../../kind/samples/zones.yaml");
const ZONE: &str = "topology.kubernetes.io/zone";

#[test]
fn members_wait_for_a_zone_each_and_serve_without_one_of_them() {
    Scenario::run_alone("zones", async |scenario| {
        let served = in_three_zones(scenario).await;
        scenario.kubectl(&["label", "nodes", "--all", &format!("{ZONE}-")]).await?;
        served
    });
}

async fn in_three_zones(scenario: &Scenario) -> Result<()> {
    operator::install(&scenario.context).await?;
    let workers = ["get", "nodes", "--selector=!node-role.kubernetes.io/control-plane", "-o", "name"];
    let workers = scenario.kubectl(&workers).await?;
    let put_in_zones = async |zones: [&str; 3]| {
        for (node, zone) in workers.lines().zip(zones) {
            scenario.kubectl(&["label", "--overwrite", node, &format!("{ZONE}={zone}")]).await?;
        }
        anyhow::Ok(())
    };
    put_in_zones(["a", "b", "b"]).await?;
    scenario.apply(SAMPLE).await?;
    let cluster = Cluster::named(scenario, "core", 3);
    let told = cluster.wait_condition("Degraded", "True", HEAL_LIMIT).await?;
    ensure!(told.reason == "PodUnschedulable", "with two zones Degraded says {told:?}");

    // The node that has no member becomes the third zone.
    let taken = scenario.kubectl(&["get", "pods", "-o", "jsonpath={.items[*].spec.nodeName}"]).await?;
    let is_free = |node: &str| !taken.split_whitespace().any(|taken| node == format!("node/{taken}"));
    let second_is_free = workers.lines().nth(1).is_some_and(is_free);
    put_in_zones(if second_is_free { ["a", "c", "b"] } else { ["a", "b", "c"] }).await?;
    cluster.wait_ready(HEAL_LIMIT).await?;

    let mut trial = Trial::on(scenario, cluster.clone(), Connections::Kept).await?;
    let node = fault::node_of(&cluster, &cluster.leader_pod().await?).await?;
    let away = PodsAway::send(&cluster, fault::pods_on(&cluster, &node).await?).await;
    let served = async {
        cluster.wait_condition("Degraded", "True", HEAL_LIMIT).await?;
        trial.serves().await
    };
    let served = served.await;
    away.come_back(&cluster).await?;
    served?;
    trial.heals().await?;
    trial.end().await?.kept_serving()
}
