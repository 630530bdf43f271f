use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use e2e::{
    authority::Authority,
    cluster::{Cluster, HEAL_LIMIT},
    member::{ClientTls, ask_port},
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
    writer::Connections,
};
use kvnode_proto::etcdserverpb::RangeRequest;

use crate::users::authentication_is;

const GUEST: &str = include_str!("api_server.yaml");

/// Where an API server listens.
const PORT: u16 = 6443;

#[test]
fn an_api_server_of_kubernetes_stores_its_objects_with_the_secrets_of_a_user() {
    Scenario::run("api_server", async |scenario| {
        let cluster = Cluster::applied_with(scenario, "core", 1, &["auth: {}"]).await?;
        authentication_is(&cluster, "true").await?;
        let mut trial = Trial::on(scenario, cluster.clone(), Connections::Kept).await?;
        let names = ["localhost".to_owned()];
        Authority::new()?.sign(&cluster.secrets, "guest-own", "admin", &names, BTreeMap::new()).await?;
        // Every node of KIND has the images of the control plane.
        let (own, path) =
            ("--selector=component=kube-apiserver", "jsonpath={.items[0].spec.containers[0].image}");
        let image = scenario.beside("kube-system").kubectl(&["get", "pods", own, "-o", path]).await?;
        scenario.apply(&GUEST.replace("IMAGE", &image)).await?;

        answers(&cluster, "GET /readyz", "", &["200"]).await?;
        // An attempt whose answer came too late has made it already.
        answers(&cluster, "POST /api/v1/namespaces", r#"{"metadata":{"name":"shop"}}"#, &["201", "409"])
            .await?;
        let stored = RangeRequest { key: "/registry/namespaces/shop".into(), ..RangeRequest::default() };
        let found = cluster.member("core-0").await?.kv().range(stored).await?.into_inner();
        ensure!(found.count == 1, "the member does not have what the API server has stored");
        trial.serves().await?;
        trial.end().await?;
        Ok(())
    });
}

/// Repeats a request until the API server answers it with one of these codes.
async fn answers(cluster: &Cluster, what: &str, body: &str, codes: &[&str]) -> Result<()> {
    let tls = ClientTls::mixed(&cluster.secrets, "guest-own", "guest-own").await?;
    let request = format!(
        "{what} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let answered = until(&format!("the API server to answer {what}"), HEAL_LIMIT, async || {
        let answer = ask_port(&cluster.pods, "guest", PORT, "localhost", &tls, &request).await?;
        let will_do = codes.iter().any(|code| answer.starts_with(&format!("HTTP/1.1 {code}")));
        Ok(if will_do { Seen::Done(()) } else { Seen::NotYet(answer) })
    })
    .await;
    if answered.is_err() {
        eprintln!(
            "--- the API server's log\n{}",
            cluster.kubectl(&["logs", "guest", "--tail=60"]).await.unwrap_or_default()
        );
    }
    answered
}
