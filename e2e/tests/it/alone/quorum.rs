use std::time::Duration;

use anyhow::{Context, Result, ensure};
use e2e::{
    cluster::{Cluster, HEAL_LIMIT},
    fault::{self, PodsAway},
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
};
use kvnode_proto::etcdserverpb::RangeRequest;
use tokio_stream::StreamExt;
use tonic::Code;

/// How long quorum stays lost. Whatever the operator may do wrong, it does soon.
const LOST: Duration = Duration::from_secs(30);

/// By how much the revision goes up when one member goes on alone.
const REVISIONS_LEFT_OUT: i64 = 1_000_000_000;

#[test]
fn without_quorum_nothing_is_touched_and_its_return_heals() {
    Scenario::run_alone("quorum_lost", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let ids = trial.cluster.identities().await?;
        let away = PodsAway::send(&trial.cluster, ["core-1", "core-2"].map(str::to_owned)).await;
        let lost = async {
            trial.cluster.wait_condition("Available", "False", Duration::from_secs(90)).await?;
            tokio::time::sleep(LOST).await;
            let now = trial.cluster.identities().await?;
            ensure!(now == ids, "something was touched: {ids:?} is {now:?}");
            Ok(())
        };
        let lost: Result<()> = lost.await;
        away.come_back(&trial.cluster).await?;
        lost?;
        trial.heals().await?;
        ensure!(trial.cluster.identities().await? == ids, "a member is another one now");
        trial.end().await?;
        Ok(())
    });
}

/// Waits until a field in the status of the recovery has a value that will do, and returns it.
async fn recovery(cluster: &Cluster, field: &str, will_do: impl Fn(&str) -> bool) -> Result<String> {
    let path = format!("jsonpath={{.status.{field}}}");
    until(&format!("{field} of the recovery"), HEAL_LIMIT, async || {
        let found = cluster.kubectl(&["get", "etcdoperation", "recover", "-o", &path]).await?;
        Ok(if will_do(&found) { Seen::Done(found) } else { Seen::NotYet(format!("it is {found:?}")) })
    })
    .await
}

#[test]
fn a_cluster_whose_quorum_is_lost_for_good_goes_on_from_one_member() {
    Scenario::run_alone("quorum_recovered", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let cluster = trial.cluster.clone();
        // The survivor leads until the quorum is lost, so its log has every write that was acknowledged.
        fault::operate_with(&cluster, "lead", "MoveLeader", &["member: core-0"]).await?;
        let volumes =
            [fault::volume_of(&cluster, "core-1").await?, fault::volume_of(&cluster, "core-2").await?];
        let away = PodsAway::send(&cluster, ["core-1", "core-2"].map(str::to_owned)).await;
        let recovered = async {
            cluster.wait_condition("Available", "False", HEAL_LIMIT).await?;
            begin_recovery(&cluster).await?;
            fault::kill_operator(scenario).await?;
            // It serves again while the nodes of the others are still closed.
            cluster.wait_condition("Available", "True", HEAL_LIMIT).await?;
            trial.serves().await
        };
        let recovered = recovered.await;
        away.come_back(&cluster).await?;
        recovered?;
        recovery(&cluster, "phase", |phase| phase == "Succeeded").await?;
        trial.heals().await?;
        let before = recovery(&cluster, "evidence.members[0].revision", |found| !found.is_empty()).await?;
        fools_no_client(&cluster, before.parse().context("read the survivor's revision")?).await?;
        for volume in &volumes {
            fault::until_set_aside(&cluster, volume).await?;
        }
        trial.end().await?;
        Ok(())
    });
}

/// Asks for a recovery and confirms its evidence, again if that changes, until the recovery has begun.
async fn begin_recovery(cluster: &Cluster) -> Result<()> {
    let manifest = "apiVersion: kvnode.io/v1alpha1\nkind: EtcdOperation\nmetadata: {name: recover}\n\
                    spec: {type: RecoverQuorum, clusterRef: {name: core}}\n";
    cluster.apply(manifest).await?;
    let fields = "jsonpath={.status.evidence.token} {.status.startedAt}";
    until("the recovery to begin", HEAL_LIMIT, async || {
        let found = cluster.kubectl(&["get", "etcdoperation", "recover", "-o", fields]).await?;
        let token = match found.split_whitespace().collect::<Vec<_>>()[..] {
            [_, _] => return Ok(Seen::Done(())),
            [token] => token,
            _ => return Ok(Seen::NotYet("it has no evidence".to_owned())),
        };
        let confirm = format!("{{\"spec\":{{\"confirm\":\"{token}\"}}}}");
        cluster.kubectl(&["patch", "etcdoperation", "recover", "--type=merge", "-p", &confirm]).await?;
        Ok(Seen::NotYet(format!("{token} is confirmed")))
    })
    .await
}

/// The revision has gone up. A client that has seen the last one of before can neither read at it nor go on watching from it.
async fn fools_no_client(cluster: &Cluster, before: i64) -> Result<()> {
    let member = cluster.member("core-2").await?;
    let at = |revision| RangeRequest { key: "any".into(), revision, ..RangeRequest::default() };
    let after =
        member.kv().range(at(0)).await?.into_inner().header.context("an answer has a header")?.revision;
    ensure!(after >= before + REVISIONS_LEFT_OUT, "the revision went from {before} to {after}");
    let refusal = member.kv().range(at(before)).await.err().map(|refusal| refusal.code());
    ensure!(refusal == Some(Code::OutOfRange), "revision {before} is answered with {refusal:?}");

    let answers = member.watch_all_after(before).await?;
    let mut news = answers.filter(|answer| !answer.as_ref().is_ok_and(|it| it.created && !it.canceled));
    let told = tokio::time::timeout(HEAL_LIMIT, news.next()).await.context("the watch says nothing")?;
    let told = told.context("the watch has ended")??;
    ensure!(
        told.canceled && told.compact_revision >= before + REVISIONS_LEFT_OUT && told.events.is_empty(),
        "a watcher that has seen revision {before} is told {told:?}"
    );
    Ok(())
}
