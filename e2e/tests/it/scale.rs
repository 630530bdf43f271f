use e2e::{scenario::Scenario, trial::Trial};

#[test]
fn from_one_to_three_to_five_and_back_under_writes() {
    Scenario::run("scale", async |scenario| {
        let mut trial = Trial::begin(scenario, 1).await?;
        for replicas in [3, 5, 3, 1] {
            trial.cluster.scale(replicas).await?;
            trial.heals().await?;
            trial.check().await?;
        }
        trial.end().await?.kept_serving()
    });
}
