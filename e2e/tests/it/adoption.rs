use std::time::Duration;

use anyhow::{Context, Result, ensure};
use e2e::{
    cluster::{Cluster, HEAL_LIMIT},
    command, manifests,
    member::{ClientTls, Member},
    operator,
    scenario::Scenario,
    wait::{Seen, until},
    writer::{self, Writer},
};
use kvnode_proto::etcdserverpb::{DeleteRangeRequest, MemberListRequest, ResponseHeader, StatusRequest};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use witness::report::Report;

const ETCD: &str = include_str!("adoption/etcd.yaml");

/// Makes an authority and what it signed.
const CERTIFICATES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../kind/certificates.sh");
/// Where that is put.
const FILES: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/adoption");

/// etcd lets the membership change only when all members have been connected for five seconds.
const JOIN_LIMIT: Duration = Duration::from_secs(300);

/// The writer's clients, of which each has one request under way. etcd drops what it is sent while leadership moves away from
/// it, once in an adoption.
const CLIENTS: u64 = 4;

#[test]
fn a_cluster_of_etcd_is_given_back_and_then_taken_over_while_clients_write_and_watch() {
    Scenario::run("adoption", async |scenario| {
        operator::install(&scenario.context).await?;
        let old = etcd(scenario).await?;
        let id = format!("{:x}", header(&member(&old, "etcd-0").await?).await?.cluster_id);
        let mut writer = Writer::start(&old).await?;
        let core = join(scenario).await?;
        scenario.kubectl(&["delete", "etcdcluster", "core", "--timeout=120s"]).await?;
        let left = members(&member(&old, "etcd-0").await?).await?;
        ensure!(left == ["etcd-0", "etcd-1", "etcd-2"], "the cluster was not given back: {left:?}");
        join(scenario).await?;
        writer.acknowledged_more(40, HEAL_LIMIT).await?;
        judge(&writer.stop().await?, &core, 0).await?;

        let mut changes = Changes::after_a_clean_start(&core).await?;
        let mut writer = Writer::start(&core).await?;
        core.patch_spec(r#"{"bootstrap": {"join": {"until": "Alone"}}}"#).await?;
        alone(&core).await?;
        ensure!(core.id().await?.as_ref() == Some(&id), "it is not cluster {id} any more");
        scenario.kubectl(&["delete", "statefulset", "etcd", "--cascade=foreground"]).await?;
        writer.acknowledged_more(40, HEAL_LIMIT).await?;
        judge(&writer.stop().await?, &core, CLIENTS).await?;
        changes.are_complete(&core).await
    });
}

/// Starts three members of etcd, with certificates that those who take their place have as well.
async fn etcd(scenario: &Scenario) -> Result<Cluster> {
    let namespace = &scenario.namespace;
    let images = "jsonpath={.items[*].status.images[*].names[*]}";
    let images = scenario.kubectl(&["get", "nodes", "-o", images]).await?;
    let image = images.split_whitespace().find(|image| image.contains("/etcd:"));
    let image = image.context("no node has the image of etcd, which each control plane needs")?;
    let hosts = (0..3).flat_map(|ordinal| {
        [format!("etcd-{ordinal}.etcd.{namespace}.svc"), format!("core-{ordinal}.core-peers.{namespace}.svc")]
    });
    let service = ["core-client".to_owned(), format!("core-client.{namespace}.svc")];
    let names = [FILES.to_owned()].into_iter().chain(service).chain(hosts);
    command::run(CERTIFICATES, names).await?;
    for (secret, shown) in [("members-tls", "server"), ("old-client-tls", "client")] {
        let files = [
            ("ca.crt", "ca.crt".to_owned()),
            ("tls.crt", format!("{shown}.crt")),
            ("tls.key", format!("{shown}.key")),
        ];
        let files = files.map(|(key, file)| format!("--from-file={key}={FILES}/{file}"));
        let [ca, certificate, key] = files.each_ref().map(String::as_str);
        scenario.kubectl(&["create", "secret", "generic", secret, ca, certificate, key]).await?;
    }
    scenario.apply(&ETCD.replace("IMAGE", image).replace("NAMESPACE", namespace)).await?;
    scenario.kubectl(&["rollout", "status", "statefulset/etcd", "--timeout=120s"]).await?;
    let mut old = Cluster::named(scenario, "old", 3);
    old.endpoint = format!("etcd-0.etcd.{namespace}.svc:2379");
    Ok(old)
}

/// Has three members join those of etcd, and waits until all of them vote.
async fn join(scenario: &Scenario) -> Result<Cluster> {
    let url = |ordinal| format!("https://etcd-{ordinal}.etcd.{}.svc:2379", scenario.namespace);
    let endpoints = format!("endpoints: [{}]", [0, 1, 2].map(url).join(", "));
    let join = format!(
        "bootstrap: {{join: {{{endpoints}, clientSecretRef: {{name: old-client-tls}}, until: Voters}}}}"
    );
    let secrets =
        [("server", "members"), ("peer", "members"), ("client", "old-client"), ("operator", "old-client")];
    let tls = secrets.map(|(role, secret)| format!("{role}SecretRef: {{name: {secret}-tls}}")).join(", ");
    let lines = [format!("tls: {{provided: {{{tls}}}}}"), join, "deletionPolicy: Delete".to_owned()];
    let lines = lines.each_ref().map(String::as_str);
    scenario.apply(&manifests::with_spec(&manifests::cluster("core", 3), &lines)).await?;
    let core = Cluster::named(scenario, "core", 3);
    core.wait_ready(JOIN_LIMIT).await?;
    Ok(core)
}

async fn member(cluster: &Cluster, pod: &str) -> Result<Member> {
    let tls = ClientTls::from_secret(&cluster.secrets, &cluster.client_secret()).await?;
    Member::connect(&cluster.pods, &cluster.pods.get(pod).await?, &tls).await
}

async fn header(member: &Member) -> Result<ResponseHeader> {
    let status = member.maintenance().status(StatusRequest {}).await?.into_inner();
    status.header.context("a status has a header")
}

/// Names of all members, in order.
async fn members(member: &Member) -> Result<Vec<String>> {
    let request = MemberListRequest { linearizable: true };
    let list = member.cluster().member_list(request).await?.into_inner().members;
    let mut names: Vec<String> = list.into_iter().map(|member| member.name).collect();
    names.sort();
    Ok(names)
}

/// Waits until the cluster is one like any other.
async fn alone(core: &Cluster) -> Result<()> {
    until("the former members to leave", JOIN_LIMIT, async || {
        let held = core.get().await?.metadata.finalizers.unwrap_or_default();
        Ok(if held.is_empty() { Seen::Done(()) } else { Seen::NotYet(format!("{held:?}")) })
    })
    .await?;
    core.wait_ready(HEAL_LIMIT).await?;
    let names = members(&member(core, "core-0").await?).await?;
    ensure!(names == ["core-0", "core-1", "core-2"], "its members are {names:?}");
    Ok(())
}

/// No acknowledged write is missing, no answer contradicts another, and no more than so many requests failed.
async fn judge(report: &Report, cluster: &Cluster, failures: u64) -> Result<()> {
    ensure!(report.failed <= failures, "{} requests failed: {:#?}", report.failed, report.failures);
    ensure!(report.violations.is_empty(), "{}", report.violations.join("\n"));
    writer::all_there(report, cluster).await
}

/// What a watcher is told of all keys.
struct Changes {
    seen: i64,
    told: UnboundedReceiver<i64>,
    // The connection ends with it.
    _member: Member,
}

impl Changes {
    /// Deletes what the former writer read and wrote, since the next one begins with nothing, and watches from then on.
    async fn after_a_clean_start(core: &Cluster) -> Result<Self> {
        let member = core.member("core-0").await?;
        let registers = DeleteRangeRequest {
            key: "registers/".into(),
            range_end: "registers0".into(),
            ..DeleteRangeRequest::default()
        };
        let deleted = member.kv().delete_range(registers).await?.into_inner();
        let seen = deleted.header.context("an answer has a header")?.revision;
        let mut answers = member.watch_all_after(seen).await?;
        let (tell, told) = unbounded_channel();
        tokio::spawn(async move {
            while let Ok(Some(answer)) = answers.message().await {
                for revision in answer.events.into_iter().filter_map(|event| Some(event.kv?.mod_revision)) {
                    let _ended = tell.send(revision);
                }
            }
        });
        Ok(Self { seen, told, _member: member })
    }

    /// Every revision up to the newest was told, once and in order.
    async fn are_complete(&mut self, core: &Cluster) -> Result<()> {
        let newest = header(&member(core, "core-0").await?).await?.revision;
        while self.seen < newest {
            let next = tokio::time::timeout(HEAL_LIMIT, self.told.recv()).await;
            let next = next.context("the watch says nothing more")?.context("the watch has ended")?;
            ensure!(next == self.seen + 1, "after revision {} the watch told {next}", self.seen);
            self.seen = next;
        }
        Ok(())
    }
}
