use anyhow::Result;
use e2e::{cluster::Cluster, operator, scenario::Scenario, trial::Trial};

#[test]
fn two_releases_look_after_a_namespace_each() {
    Scenario::run_alone("releases", async |scenario| {
        let other = format!("{}-other", scenario.namespace);
        scenario.kubectl(&["create", "namespace", &other]).await?;
        let outcome = side_by_side(scenario, &other).await;
        operator::uninstall_second(&scenario.context).await?;
        scenario.kubectl(&["delete", "namespace", &other, "--wait=false"]).await?;
        operator::install_again(&scenario.context).await?;
        outcome
    });
}

async fn side_by_side(scenario: &Scenario, other: &str) -> Result<()> {
    operator::install_limited(&scenario.context, &scenario.namespace).await?;
    operator::install_second(&scenario.context, other).await?;
    let second = scenario.beside(other);
    Cluster::applied(scenario, "core", 1).await?;
    let mut theirs = Trial::begin(&second, 1).await?;
    // The first one is taken away: what the second one still does is its own work.
    operator::uninstall(&scenario.context).await?;
    theirs.cluster.scale(3).await?;
    theirs.heals().await?;
    theirs.end().await?;
    Ok(())
}
