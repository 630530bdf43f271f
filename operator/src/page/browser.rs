//! The page in a real browser, with the headers that it is served with and the clusters of the plugin's tests.
//!
//! `SCREENSHOT=FILE.png` keeps a picture of it.

use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use crds::EtcdCluster;
use jiff::Timestamp;
use operator_view::Seen;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::process::Command;

use super::respond;
use crate::artifacts::chart::tool;

/// A browser takes some seconds to start, and many more on a busy machine.
const DEADLINE: Duration = Duration::from_secs(180);

fn seen(case: &str, now: Timestamp) -> Seen {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("kubectl/testdata/{case}.yaml"));
    let list: Value = serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    let mut cluster: EtcdCluster = serde_json::from_value(list["items"][0].clone()).unwrap();
    cluster.metadata.name = Some(case.to_owned());
    Seen::alone(cluster, now)
}

/// The document as the browser has it once it is drawn, and the browser's log.
async fn browse(chromium: &Path, url: &str) -> (String, String) {
    let profile = tempfile::tempdir().unwrap();
    let picture =
        std::env::var_os("SCREENSHOT").map_or_else(|| profile.path().join("page.png"), PathBuf::from);
    let mut browser = Command::new(chromium);
    browser.args([
        "--headless",
        "--disable-gpu",
        "--no-proxy-server",
        "--enable-logging=stderr",
        "--dump-dom",
    ]);
    browser.args(["--disable-background-networking", "--disable-dev-shm-usage", "--window-size=1100,1400"]);
    browser.arg(format!("--user-data-dir={}", profile.path().display()));
    browser.arg(format!("--screenshot={}", picture.display()));
    // Chromium has no sandbox for root.
    if profile.path().metadata().unwrap().uid() == 0 {
        browser.arg("--no-sandbox");
    }
    let ended = tokio::time::timeout(DEADLINE, browser.arg(url).kill_on_drop(true).output());
    let output = ended.await.unwrap().unwrap();
    let log = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success() && picture.is_file(), "{log}");
    (String::from_utf8(output.stdout).unwrap(), log)
}

#[tokio::test]
async fn a_browser_shows_all_clusters_and_complains_of_nothing() {
    let Some(chromium) = tool("chromium") else { return };
    let now: Timestamp = "2026-12-21T11:20:00Z".parse().unwrap();
    let mut clusters = ["healthy", "waiting", "new", "broken"].map(|case| seen(case, now));
    clusters[1].cluster.status.as_mut().unwrap().version = Some("<img src=x>".to_owned());
    let router = Router::new().route("/", get(move || std::future::ready(respond(&clusters, now))));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, router).into_future());

    let (document, log) = browse(&chromium, &url).await;
    let order = [
        "1 of 4 clusters are ready",
        "db/broken",
        "class=\"bad\">False",
        "db/new",
        "no members ready",
        "db/waiting",
        "→",
        "db/healthy",
    ];
    let mut rest = document.as_str();
    for part in order {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part} is not in its place: {document}")).1;
    }
    assert!(document.contains("&lt;img") && !document.contains("<img"), "{document}");
    // The browser's console tells of a style that the page's own policy forbids, for example.
    assert!(!log.contains(":CONSOLE"), "{log}");
}
