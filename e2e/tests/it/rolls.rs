use std::time::Duration;

use anyhow::{Result, ensure};
use e2e::{
    fault, operator,
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
};

/// Changes the spec and waits until every pod is another one.
pub(crate) async fn rolls(trial: &mut Trial<'_>, spec: &str) -> Result<()> {
    let before = trial.cluster.identities().await?;
    let mut pods = Vec::new();
    for pod in trial.cluster.pod_names() {
        pods.push((trial.cluster.pod_uid(&pod).await?, pod));
    }
    trial.cluster.patch_spec(spec).await?;
    until(&format!("every pod to be replaced for {spec}"), Duration::from_secs(300), async || {
        for (uid, pod) in &pods {
            if trial.cluster.pod_uid(pod).await? == *uid {
                return Ok(Seen::NotYet(format!("{pod} is the old one")));
            }
        }
        Ok(Seen::Done(()))
    })
    .await?;
    trial.heals().await?;
    ensure!(trial.cluster.identities().await? == before, "a roll replaced a member");
    Ok(())
}

#[test]
fn options_resources_and_images_are_rolled_out_under_writes() {
    Scenario::run("rolls", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        rolls(&mut trial, r#"{"options":{"maxTxnOps":256}}"#).await?;
        rolls(&mut trial, r#"{"resources":{"requests":{"cpu":"120m","memory":"200Mi"}}}"#).await?;
        let next = operator::image_named(operator::NEXT_MEMBER_IMAGE)?;
        rolls(&mut trial, &format!("{{\"image\":\"{next}\"}}")).await?;
        trial.end().await?.kept_serving()
    });
}

#[test]
fn a_wrong_image_stops_at_the_first_member_and_can_be_taken_back() {
    Scenario::run("wrong_image", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        trial.cluster.patch_spec(r#"{"image":"registry.invalid/kvnode:none"}"#).await?;
        trial.cluster.wait_condition("Degraded", "True", Duration::from_secs(90)).await?;
        trial.serves().await?;
        let mut changed = 0;
        for pod in trial.cluster.pod_names() {
            let image =
                trial.cluster.pods.get(&pod).await?.spec.and_then(|spec| spec.containers[0].image.clone());
            changed += usize::from(image.as_deref() == Some("registry.invalid/kvnode:none"));
        }
        ensure!(changed <= 1, "{changed} members were given an image that cannot be pulled");
        trial.cluster.patch_spec(r#"{"image":null}"#).await?;
        trial.heals().await?;
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn operations_are_carried_out_under_writes() {
    Scenario::run("operations", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let ids = trial.cluster.identities().await?;
        for kind in ["MoveLeader", "Defragment", "Restart"] {
            fault::operate(&trial.cluster, &kind.to_lowercase(), kind).await?;
            trial.heals().await?;
        }
        ensure!(trial.cluster.identities().await? == ids, "an operation replaced a member");
        trial.end().await?.kept_serving()
    });
}
