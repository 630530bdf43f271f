use std::time::Duration;

use anyhow::{Context, Result, ensure};
use e2e::{
    cluster::{Cluster, HEAL_LIMIT},
    manifests, operator,
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
    writer::{self, Writer},
};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::ListParams};

/// The API server hears of a policy, and of the end of a cluster, a moment later.
const HEARD_LIMIT: Duration = Duration::from_secs(60);

#[test]
fn helm_install_runs_the_operator_unprivileged() {
    Scenario::run("helm_install", async |scenario| {
        operator::install(&scenario.context).await?;
        let pods: Api<Pod> = Api::namespaced(scenario.client.clone(), operator::NAMESPACE);
        let list = pods.list(&ListParams::default().labels("app.kubernetes.io/name=kvnode-operator")).await?;
        ensure!(!list.items.is_empty(), "the operator's pods carry the name label");
        for pod in list {
            let spec = pod.spec.context("a pod has a spec")?;
            let container = spec.containers.first().context("a pod has a container")?;
            let security =
                container.security_context.clone().context("the container has a security context")?;
            ensure!(security.read_only_root_filesystem == Some(true), "the root filesystem is read-only");
            ensure!(security.allow_privilege_escalation == Some(false), "privileges cannot be escalated");
            let pod_security = spec.security_context.context("the pod has a security context")?;
            let non_root = security.run_as_non_root.or(pod_security.run_as_non_root);
            ensure!(non_root == Some(true), "it does not run as root");
        }
        Ok(())
    });
}

#[test]
fn uninstall_leaves_clusters_serving_and_a_new_install_takes_them_over() {
    Scenario::run_alone("uninstall", async |scenario| {
        let mut trial = Trial::begin(scenario, 1).await?;

        operator::uninstall(&scenario.context).await?;
        trial.serves().await.context("writes go on without an operator")?;
        trial.cluster.get().await.context("the EtcdCluster is still there")?;

        operator::install_again(&scenario.context).await?;
        // A change only an operator can carry out shows that the new one looks after the old cluster.
        scenario.apply(&manifests::cluster("core", 3)).await?;
        trial.cluster.replicas = 3;
        trial.heals().await?;
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn an_upgrade_of_the_operator_restarts_no_member_before_it_is_asked_to() {
    Scenario::run_alone("upgrade", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let upgraded = upgraded(scenario, &mut trial).await;
        operator::install_again(&scenario.context).await?;
        upgraded?;
        trial.heals().await?;
        trial.end().await?;
        Ok(())
    });
}

/// The operator becomes one that makes members of another image; then the cluster asks to follow it.
async fn upgraded(scenario: &Scenario, trial: &mut Trial<'_>) -> Result<()> {
    let before = pods(&trial.cluster).await?;
    operator::install_with_next_member(&scenario.context).await?;
    trial.cluster.wait_condition("UpdateAvailable", "True", HEAL_LIMIT).await?;
    trial.heals().await?;
    ensure!(pods(&trial.cluster).await? == before, "the upgrade of the operator replaced pods");

    let identities = trial.cluster.identities().await?;
    trial.cluster.patch_spec(r#"{"updatePolicy":"Automatic"}"#).await?;
    trial.cluster.wait_condition("UpdateAvailable", "False", HEAL_LIMIT).await?;
    trial.heals().await?;
    let now = pods(&trial.cluster).await?;
    ensure!(now.iter().all(|uid| !before.contains(uid)), "a member was not updated: {before:?} is {now:?}");
    ensure!(trial.cluster.identities().await? == identities, "the update replaced a member");
    // The members of before are not to follow when the operator of before comes back.
    trial.cluster.patch_spec(r#"{"updatePolicy":null}"#).await
}

async fn pods(cluster: &Cluster) -> Result<Vec<String>> {
    let mut uids = Vec::new();
    for pod in cluster.pod_names() {
        uids.push(cluster.pod_uid(&pod).await?);
    }
    Ok(uids)
}

#[test]
fn the_data_outlives_the_definitions() {
    Scenario::run_alone("definitions", async |scenario| {
        let cluster = Cluster::applied(scenario, "core", 3).await?;
        let mut writer = Writer::start(&cluster).await?;
        writer.acknowledged_more(50, Duration::from_secs(60)).await?;
        let written = writer.stop().await?;
        let uid = cluster.get().await?.metadata.uid.context("a cluster has a UID")?;

        let definition = "customresourcedefinition/etcdclusters.kvnode.io";
        let deleted = scenario.kubectl(&["delete", definition, "--timeout=120s"]).await;
        operator::install_again(&scenario.context).await?;
        deleted?;
        scenario.kubectl(&["wait", "--for=condition=Established", definition, "--timeout=60s"]).await?;

        let source = format!("bootstrap: {{fromVolumes: {{clusterUid: {uid}}}}}");
        scenario.apply(&manifests::with_spec(&manifests::cluster("core", 3), &[&source])).await?;
        cluster.wait_ready(HEAL_LIMIT).await?;
        writer::all_there(&written, &cluster).await
    });
}

#[test]
fn a_protected_clusters_volume_can_be_deleted_only_once_the_cluster_is() {
    Scenario::run_alone("protected", async |scenario| {
        Cluster::applied(scenario, "core", 1).await?;
        operator::install_with_protection(&scenario.context).await?;
        let outcome = protected(scenario).await;
        operator::install_again(&scenario.context).await?;
        outcome
    });
}

async fn protected(scenario: &Scenario) -> Result<()> {
    let delete = ["delete", "pvc", "data-core-0", "--dry-run=server"];
    until("the API server to keep the volume", HEARD_LIMIT, async || {
        Ok(match scenario.kubectl(&delete).await {
            Err(error) if format!("{error:#}").contains("ReplaceMember") => Seen::Done(()),
            other => Seen::NotYet(format!("{other:?}")),
        })
    })
    .await?;
    let scaled =
        scenario.kubectl(&["scale", "statefulset", "core", "--replicas=0", "--dry-run=server"]).await;
    ensure!(scaled.is_err(), "the members can be scaled away: {scaled:?}");
    scenario.kubectl(&["scale", "statefulset", "core", "--replicas=3", "--dry-run=server"]).await?;
    scenario.kubectl(&["annotate", "pvc", "data-core-0", "kvnode.io/unprotected=true"]).await?;
    scenario.kubectl(&delete).await?;
    scenario.kubectl(&["annotate", "pvc", "data-core-0", "kvnode.io/unprotected-"]).await?;
    scenario.kubectl(&["delete", "etcdcluster", "core", "--timeout=60s"]).await?;
    until("the volume to be free to go", HEARD_LIMIT, async || {
        scenario.kubectl(&delete).await.map(|_| Seen::Done(()))
    })
    .await
}
