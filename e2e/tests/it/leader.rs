use e2e::{scenario::Scenario, trial::Trial};
use kube::api::DeleteParams;

#[test]
fn a_killed_leader_loses_no_acknowledged_write() {
    Scenario::run("leader_killed", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        for _ in 0..3 {
            let leader = trial.cluster.leader_pod().await?;
            trial.cluster.replace_pod(&leader, &DeleteParams::default().grace_period(0)).await?;
            trial.heals().await?;
        }
        trial.end().await?.kept_serving()
    });
}
