use anyhow::{Context, ensure};
use e2e::{
    cluster::HEAL_LIMIT,
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
};
use kube::api::DeleteParams;

#[test]
fn a_fenced_member_stays_away_and_comes_back_as_the_member_that_it_was() {
    Scenario::run("fencing", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let cluster = trial.cluster.clone();
        let (ids, leader) = (cluster.identities().await?, cluster.leader_pod().await?);

        let both = cluster.patch_spec(r#"{"fencedMembers":["core-0","core-1"]}"#).await;
        ensure!(both.is_err(), "two of three members can be named");
        // One second of patience: a fence that was taken for a lost node would cost the member its place at once.
        cluster.patch_spec(&format!(r#"{{"fencedMembers":["{leader}"],"replaceAfterSeconds":1}}"#)).await?;
        cluster.wait_condition("Fenced", "True", HEAL_LIMIT).await?;
        trial.serves().await?;

        // The others are a bare quorum, so the disruption budget lets none of them go.
        let other = cluster.pod_names().into_iter().find(|pod| *pod != leader).context("there are three")?;
        let path = format!("/api/v1/namespaces/{}/pods/{other}/eviction?dryRun=All", scenario.namespace);
        let eviction =
            format!(r#"{{"apiVersion":"policy/v1","kind":"Eviction","metadata":{{"name":"{other}"}}}}"#);
        let answer = scenario.kubectl_with_input(&["create", "--raw", &path, "-f", "-"], &eviction).await;
        let is_refused = answer.as_ref().is_err_and(|why| format!("{why:#}").contains("disruption budget"));
        ensure!(is_refused, "the eviction of {other} is answered with {answer:?}");

        let waits = async |before: &str| {
            until("another pod to wait at its gate", HEAL_LIMIT, async || {
                let pod = cluster.pods.get(&leader).await?;
                let (uid, spec) =
                    (pod.metadata.uid.unwrap_or_default(), pod.spec.context("a pod has a spec")?);
                Ok(match uid != before && spec.scheduling_gates.is_some() && spec.node_name.is_none() {
                    true => Seen::Done(uid),
                    false => Seen::NotYet(format!("it is on node {:?}", spec.node_name)),
                })
            })
            .await
        };
        let first = waits("").await?;
        cluster.pods.delete(&leader, &DeleteParams::default()).await?;
        waits(&first).await?;
        trial.serves().await?;
        ensure!(cluster.identities().await? == ids, "a fenced member was replaced");

        cluster.patch_spec(r#"{"fencedMembers":null,"replaceAfterSeconds":600}"#).await?;
        trial.heals().await?;
        ensure!(cluster.identities().await? == ids, "a member is another one now");
        trial.end().await?.kept_serving()
    });
}

#[test]
fn the_pod_of_another_member_starts_beside_a_fence() {
    Scenario::run("beside_fence", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        trial.cluster.patch_spec(r#"{"fencedMembers":["core-2"]}"#).await?;
        trial.cluster.wait_condition("Fenced", "True", HEAL_LIMIT).await?;
        // Quorum is lost until this pod is back.
        trial.cluster.replace_pod("core-1", &DeleteParams::default()).await?;
        trial.serves().await?;
        trial.cluster.patch_spec(r#"{"fencedMembers":null}"#).await?;
        trial.heals().await?;
        trial.end().await?;
        Ok(())
    });
}
