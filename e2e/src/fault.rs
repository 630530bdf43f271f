//! What happens to clusters: each fault by itself, for the promises and for chaos alike. A fault only strikes; waiting until
//! the cluster has healed is up to the caller.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{DeleteParams, ListParams},
};

use crate::{
    cluster::{Cluster, Identity},
    command,
    disk::{Contents, Disk, Process},
    manifests, operator,
    scenario::Scenario,
    wait::{Seen, until},
};

/// How long a drain or an operation may take.
const DONE_LIMIT: Duration = Duration::from_secs(240);

/// How long a drained member stays away.
const AWAY: Duration = Duration::from_secs(12);

/// How far a copy of a disk is behind when it is put back.
const COPY_AGE: Duration = Duration::from_secs(5);

/// A fault that one member can suffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberFault {
    /// The process is killed; the container starts again in the same pod.
    Killed,
    /// The pod is deleted with its grace.
    Deleted,
    /// The pod is deleted without grace.
    DeletedAtOnce,
    /// The disk is emptied and the process killed, under the same pod.
    WipedUnderThePod,
    /// The disk is emptied, and the pod is deleted without grace.
    WipedUnderANewPod,
    /// The disk is set back to what it held some seconds before, and the process killed, under the same pod.
    SetBack,
    /// The disk becomes a copy of another member's, and the process is killed, under the same pod.
    CopyOfAnother,
    /// The volume claim and the pod are deleted.
    VolumeDeleted,
    /// The PersistentVolume is deleted by force while the pod runs, so that its claim is `Lost`.
    VolumeLost,
}

impl MemberFault {
    /// All of them.
    pub const ALL: [Self; 9] = [
        Self::Killed,
        Self::Deleted,
        Self::DeletedAtOnce,
        Self::WipedUnderThePod,
        Self::WipedUnderANewPod,
        Self::SetBack,
        Self::CopyOfAnother,
        Self::VolumeDeleted,
        Self::VolumeLost,
    ];

    /// Whether the member has lost what it acknowledged, so that another one has to take its place.
    pub const fn loses_data(self) -> bool {
        !matches!(self, Self::Killed | Self::Deleted | Self::DeletedAtOnce)
    }

    /// Lets it happen to the member in a pod.
    pub async fn strike(self, scenario: &Scenario, cluster: &Cluster, pod: &str) -> Result<()> {
        let at_once = DeleteParams::default().grace_period(0);
        match self {
            Self::Killed => kill(scenario, pod).await,
            Self::Deleted => delete(cluster, pod, &DeleteParams::default()).await,
            Self::DeletedAtOnce => delete(cluster, pod, &at_once).await,
            Self::WipedUnderThePod => {
                Disk::of(scenario, pod).await?.change(Contents::Nothing, Process::Killed).await
            }
            Self::WipedUnderANewPod => {
                Disk::of(scenario, pod).await?.change(Contents::Nothing, Process::Held).await?;
                delete(cluster, pod, &at_once).await
            }
            Self::SetBack => {
                let disk = Disk::of(scenario, pod).await?;
                let copy = disk.copy().await?;
                tokio::time::sleep(COPY_AGE).await;
                disk.change(Contents::Copy(&copy), Process::Killed).await
            }
            Self::CopyOfAnother => {
                let other = cluster.pod_names().into_iter().find(|other| other != pod);
                let other = other.context("there is no other member")?;
                let copy = Disk::of(scenario, &other).await?.copy().await?;
                Disk::of(scenario, pod).await?.change(Contents::Copy(&copy), Process::Killed).await
            }
            Self::VolumeDeleted => {
                cluster.kubectl(&["delete", "pvc", &format!("data-{pod}"), "--wait=false"]).await?;
                delete(cluster, pod, &at_once).await
            }
            Self::VolumeLost => {
                let volume = volume_of(cluster, pod).await?;
                cluster.kubectl(&["delete", "pv", &volume, "--wait=false"]).await?;
                let free = r#"{"metadata":{"finalizers":null}}"#;
                cluster.kubectl(&["patch", "pv", &volume, "--type=merge", "--patch", free]).await.map(drop)
            }
        }
    }
}

async fn delete(cluster: &Cluster, pod: &str, params: &DeleteParams) -> Result<()> {
    cluster.pods.delete(pod, params).await.with_context(|| format!("delete Pod {pod}"))?;
    Ok(())
}

async fn kill(scenario: &Scenario, pod: &str) -> Result<()> {
    let disk = Disk::of(scenario, pod).await?;
    disk.kill().await
}

/// Two members of different clusters find each other's disk at their next start, under the same pods.
pub async fn swap_disks(scenario: &Scenario, one: &str, other: &str) -> Result<()> {
    let (one, other) = (Disk::of(scenario, one).await?, Disk::of(scenario, other).await?);
    let (first, second) = (one.copy().await?, other.copy().await?);
    one.change(Contents::Copy(&second), Process::Killed).await?;
    other.change(Contents::Copy(&first), Process::Killed).await
}

/// All pods of a cluster are deleted at once, without grace.
pub async fn delete_all_pods(cluster: &Cluster) -> Result<()> {
    let labels = ListParams::default().labels(&format!("kvnode.io/cluster={}", cluster.name));
    let at_once = DeleteParams::default().grace_period(0);
    cluster.pods.delete_collection(&at_once, &labels).await.context("delete all pods")?;
    Ok(())
}

/// The operator's pods are deleted without grace; the Deployment makes others.
pub async fn kill_operator(scenario: &Scenario) -> Result<()> {
    let (pods, of_operator) = operator_pods(scenario);
    let at_once = DeleteParams::default().grace_period(0);
    pods.delete_collection(&at_once, &of_operator).await.context("delete the operator's pods")?;
    Ok(())
}

/// The node the operator runs on.
pub async fn node_of_operator(scenario: &Scenario) -> Result<String> {
    let (pods, of_operator) = operator_pods(scenario);
    let found = pods.list(&of_operator).await.context("list the operator's pods")?;
    let node = found.items.into_iter().find_map(|pod| pod.spec?.node_name);
    node.context("the operator runs on no node")
}

fn operator_pods(scenario: &Scenario) -> (Api<Pod>, ListParams) {
    let labels = ListParams::default().labels("app.kubernetes.io/name=kvnode-operator");
    (Api::namespaced(scenario.client.clone(), operator::NAMESPACE), labels)
}

/// Drains a node of the cluster's pods, as an administrator does, and gives it back afterwards.
pub async fn drain(cluster: &Cluster, node: &str) -> Result<()> {
    let selector = format!("--pod-selector=kvnode.io/cluster={}", cluster.name);
    let args = [
        "drain",
        node,
        "--ignore-daemonsets",
        "--delete-emptydir-data",
        "--timeout=90s",
        &selector,
        "--force",
    ];
    let drained = cluster.kubectl(&args).await;
    // While the node is closed, the member's volume has nowhere else to go. Long enough for the others to take it for dead.
    tokio::time::sleep(AWAY).await;
    cluster.kubectl(&["uncordon", node]).await?;
    drained?;
    Ok(())
}

/// Has an `EtcdOperation` done, and waits for its end.
pub async fn operate(cluster: &Cluster, name: &str, kind: &str) -> Result<()> {
    operate_with(cluster, name, kind, &[]).await
}

/// Like [`operate`], with further lines of spec. Of an operation with a schedule it waits for the end of a run.
pub async fn operate_with(cluster: &Cluster, name: &str, kind: &str, lines: &[&str]) -> Result<()> {
    let manifest = format!(
        "apiVersion: kvnode.io/v1alpha1
kind: EtcdOperation
metadata:
  name: {name}
spec:
  type: {kind}
  clusterRef:
    name: {}
",
        cluster.name
    );
    cluster.apply(&manifests::with_spec(&manifest, lines)).await?;
    until(&format!("EtcdOperation {name} ({kind}) to succeed"), DONE_LIMIT, async || {
        let phase =
            cluster.kubectl(&["get", "etcdoperation", name, "-o", "jsonpath={.status.phase}"]).await?;
        Ok(if phase == "Succeeded" {
            Seen::Done(())
        } else {
            Seen::NotYet(format!("its phase is {phase:?}"))
        })
    })
    .await
}

/// A node whose container is paused until [`SilentNode::give_back`]: Kubernetes and the other members get no answer from it.
pub struct SilentNode(String);

impl SilentNode {
    /// Silences a node.
    pub async fn silence(node: &str) -> Result<Self> {
        command::run("docker", ["pause", node]).await.context("silence a node")?;
        Ok(Self(node.to_owned()))
    }

    /// Waits until the member that ran there has another ID and another node.
    pub async fn until_replaced(
        &self,
        cluster: &Cluster,
        pod: &str,
        before: &Identity,
        limit: Duration,
    ) -> Result<()> {
        until(&format!("{pod} to be replaced on another node"), limit, async || {
            let id = cluster.identities().await?.remove(pod).and_then(|now| now.member);
            let elsewhere = node_of(cluster, pod).await? != self.0;
            Ok(if id.is_some() && id != before.member && elsewhere {
                Seen::Done(())
            } else {
                Seen::NotYet(format!("its ID is {id:?}, elsewhere: {elsewhere}"))
            })
        })
        .await
    }

    /// Lets it go on where it was, and waits until it is Ready.
    pub async fn give_back(self, cluster: &Cluster) -> Result<()> {
        command::run("docker", ["unpause", &self.0]).await.context("give a node back")?;
        let node = format!("node/{}", self.0);
        cluster.kubectl(&["wait", "--for=condition=Ready", &node, "--timeout=120s"]).await?;
        Ok(())
    }
}

/// Pods that cannot run, since their nodes take none, until [`PodsAway::come_back`].
pub struct PodsAway {
    nodes: Vec<String>,
    sent: Result<()>,
}

impl PodsAway {
    /// Sends pods away. What fails is told by [`Self::come_back`], after the nodes were opened again.
    pub async fn send(cluster: &Cluster, pods: impl IntoIterator<Item = String>) -> Self {
        let mut away = Self { nodes: Vec::new(), sent: Ok(()) };
        for pod in pods {
            away.sent = away.sent.and(Self::send_one(cluster, &pod, &mut away.nodes).await);
        }
        away
    }

    async fn send_one(cluster: &Cluster, pod: &str, nodes: &mut Vec<String>) -> Result<()> {
        let node = node_of(cluster, pod).await?;
        cluster.kubectl(&["cordon", &node]).await?;
        nodes.push(node);
        delete(cluster, pod, &DeleteParams::default().grace_period(0)).await
    }

    /// Opens the nodes again.
    pub async fn come_back(self, cluster: &Cluster) -> Result<()> {
        for node in &self.nodes {
            cluster.kubectl(&["uncordon", node]).await?;
        }
        self.sent
    }
}

/// The members' pods that run on a node.
pub async fn pods_on(cluster: &Cluster, node: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for pod in cluster.pod_names() {
        if node_of(cluster, &pod).await? == node {
            found.push(pod);
        }
    }
    Ok(found)
}

/// The node a pod runs on.
pub async fn node_of(cluster: &Cluster, pod: &str) -> Result<String> {
    let object = cluster.pods.get(pod).await.with_context(|| format!("get Pod {pod}"))?;
    let node = object.spec.and_then(|spec| spec.node_name).unwrap_or_default();
    ensure!(!node.is_empty(), "pod {pod} runs on no node");
    Ok(node)
}

/// The PersistentVolume of a member.
pub async fn volume_of(cluster: &Cluster, pod: &str) -> Result<String> {
    cluster.kubectl(&["get", "pvc", &format!("data-{pod}"), "-o", "jsonpath={.spec.volumeName}"]).await
}

/// Waits until a PersistentVolume is marked, stays, and serves no claim.
pub async fn until_set_aside(cluster: &Cluster, volume: &str) -> Result<()> {
    let fields = r"jsonpath={.metadata.labels.kvnode\.io/quarantined} {.spec.persistentVolumeReclaimPolicy} {.status.phase}";
    until(&format!("volume {volume} to be set aside"), Duration::from_secs(30), async || {
        let found = cluster.kubectl(&["get", "pv", volume, "-o", fields]).await?;
        Ok(if found == "true Retain Released" { Seen::Done(()) } else { Seen::NotYet(found) })
    })
    .await
}
