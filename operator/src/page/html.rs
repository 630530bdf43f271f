//! The page itself. Pure: it is given what was seen, and the time. Whatever others wrote is escaped where it is put in, by the
//! template's own rule.

use crds::cluster::MemberHealth;
use jiff::Timestamp;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use operator_view::Seen;
use operator_view::explain::{Finding, explain};
use operator_view::members::Member;
use operator_view::status::{Health, Status};
use operator_view::table::age;

/// Light on dark, unless the reader's system is light.
const STYLE: &str = "
:root { color-scheme: dark light; --back: #14161a; --text: #d5d8de; --dim: #8b93a1; --line: #2c313a;
  --good: #5fb878; --busy: #d9b44a; --bad: #f0716a }
@media (prefers-color-scheme: light) { :root { --back: #fff; --text: #1c1f24; --dim: #616a78; --line: #d8dce2;
  --good: #1f7a3a; --busy: #8a6100; --bad: #b3261e } }
body { margin: 2rem auto; max-width: 72rem; padding: 0 1rem; background: var(--back); color: var(--text);
  font: 15px/1.5 system-ui, sans-serif }
h1 { font-size: 1.3rem } h2 { font-size: 1.1rem; margin: 0 }
section { border-left: 4px solid var(--good); margin: 1.5rem 0; padding-left: 1rem }
section.busy { border-color: var(--busy) } section.bad { border-color: var(--bad) }
b.good { color: var(--good) } b.busy, td.busy { color: var(--busy) } b.bad, td.bad { color: var(--bad) }
p { margin: .3rem 0 } .dim, th { color: var(--dim); font-weight: normal }
p.finding { margin: .7rem 0; padding: .5rem .8rem; border: 1px solid var(--line); border-radius: 6px; overflow-wrap: anywhere }
table { border-collapse: collapse; margin-top: .6rem }
th, td { padding: .15rem 1.2rem .15rem 0; text-align: left; border-bottom: 1px solid var(--line) }
";

/// The whole page: clusters that need a person first.
pub(super) fn page(clusters: &[Seen], now: Timestamp) -> String {
    let mut shown: Vec<(Status, Vec<Finding>)> =
        clusters.iter().map(|seen| (Status::of(seen), explain(seen))).collect();
    shown.sort_by(|(a, _), (b, _)| {
        (urgency(a.health), &a.namespace, &a.name).cmp(&(urgency(b.health), &b.namespace, &b.name))
    });
    let ready = shown.iter().filter(|(status, _)| status.health == Health::Ready).count();
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="refresh" content="10";
                meta name="viewport" content="width=device-width";
                title { (ready) "/" (shown.len()) " clusters ready" }
                style { (PreEscaped(STYLE)) }
            }
            body {
                h1 { (ready) " of " (shown.len()) " clusters are ready" }
                p.dim { "As of " (now.strftime("%F %T UTC").to_string()) ", and again every ten seconds." }
                @if shown.is_empty() {
                    p {
                        "This operator sees no cluster. If there are some, another replica leads: forward the port of the pod that "
                        code { "kubectl get lease" } " names."
                    }
                }
                @for (status, findings) in &shown { (cluster(status, findings, now)) }
            }
        }
    };
    page.into_string()
}

/// The lower, the sooner a person should look.
fn urgency(health: Health) -> u8 {
    match health {
        Health::Broken => 0,
        Health::Unknown => 1,
        Health::Busy => 2,
        Health::Ready => 3,
        Health::Hibernated => 4,
    }
}

fn class(health: Health) -> &'static str {
    match health {
        Health::Broken => "bad",
        Health::Unknown | Health::Busy => "busy",
        Health::Ready | Health::Hibernated => "good",
    }
}

fn cluster(status: &Status, findings: &[Finding], now: Timestamp) -> Markup {
    let class = class(status.health);
    html! {
        section class=(class) {
            h2 {
                (status.namespace) "/" (status.name) " "
                b class=(class) { (status.summary.as_deref().unwrap_or("Unknown")) }
            }
            p.dim {
                (status.ready.as_deref().unwrap_or("no")) " members ready, version "
                (status.version.as_deref().unwrap_or("not known")) ", " (backups(status, now))
            }
            @for Finding { from, message, next_step } in findings {
                p.finding { b { (from) } br; (message) br; span.dim { "→ " (next_step) } }
            }
            @if !status.members.is_empty() {
                table {
                    tr { th { "member" } th { "role" } th { "healthy" } th { "version" } }
                    @for member in &status.members { (row(member)) }
                }
            }
        }
    }
}

fn row(member: &Member) -> Markup {
    let class = match member.healthy {
        MemberHealth::True => None,
        MemberHealth::False => Some("bad"),
        MemberHealth::Unknown => Some("busy"),
    };
    html! {
        tr {
            td { (member.name) }
            td { (format!("{:?}", member.role)) }
            td class=[class] { (format!("{:?}", member.healthy)) }
            td { (member.version.as_deref().unwrap_or("-")) }
        }
    }
}

fn backups(status: &Status, now: Timestamp) -> String {
    let last = match status.last_backup {
        Some(at) => format!("last backup {} ago", age(at, now)),
        None => "no backup".to_owned(),
    };
    match status.next_backup {
        Some(at) => format!("{last}, next in {}", age(now, at)),
        None => last,
    }
}

#[cfg(test)]
mod tests {
    use crds::{EtcdCluster, EtcdClusterSpec};
    use serde_json::{Value, json};

    use super::*;

    const NOW: &str = "2026-12-21T11:20:00Z";

    fn condition(type_: &str, status: &str, message: &str) -> Value {
        json!({
            "type": type_, "status": status, "reason": "MemberUnhealthy", "message": message,
            "observedGeneration": 1, "lastTransitionTime": "2026-12-21T11:00:00Z",
        })
    }

    fn seen(name: &str, status: Value) -> Seen {
        let mut cluster = EtcdCluster::new(name, EtcdClusterSpec::default());
        cluster.metadata.namespace = Some("db".to_owned());
        cluster.metadata.generation = Some(1);
        cluster.status = serde_json::from_value(status).unwrap();
        Seen::alone(cluster, NOW.parse().unwrap())
    }

    fn shown(clusters: &[Seen]) -> String {
        page(clusters, NOW.parse().unwrap())
    }

    #[test]
    fn what_others_wrote_is_text_and_never_markup() {
        let hostile = "</p><script>alert(1)</script>\" onload=\"x & y";
        let status = json!({
            "observedGeneration": 1, "summary": hostile, "version": hostile, "ready": hostile,
            "conditions": [condition("Degraded", "True", hostile)],
            "members": [{"name": hostile, "role": "Leader", "learner": false, "healthy": "True", "version": hostile}],
        });
        let text = shown(&[seen(hostile, status)]);
        assert!(!text.contains("<script") && !text.contains("\" onload"), "{text}");
        let escaped = "&lt;/p&gt;&lt;script&gt;alert(1)&lt;/script&gt;&quot; onload=&quot;x &amp; y";
        // Name, summary, ready, version, message, and the member's name and version.
        assert_eq!(text.matches(escaped).count(), 7, "{text}");
    }

    #[test]
    fn clusters_that_need_a_person_come_first_with_the_reason_since_when_and_what_to_do() {
        let well = json!({
            "observedGeneration": 1, "summary": "Ready", "ready": "3/3", "lastBackupTime": "2026-12-21T09:20:00Z",
            "conditions": [condition("Ready", "True", "all is well")],
        });
        let broken = json!({
            "observedGeneration": 1, "summary": "Degraded", "ready": "2/3",
            "conditions": [condition("Degraded", "True", "core-1 not healthy")],
        });
        let text = shown(&[seen("a-well", well), seen("b-broken", broken)]);
        let order =
            ["1 of 2 clusters are ready", "db/b-broken", "for 20m", "core-1 not healthy", "→", "db/a-well"];
        let places = order.map(|part| text.find(part).unwrap_or_else(|| panic!("{part} in {text}")));
        assert!(places.is_sorted(), "{places:?} in {text}");
        assert!(text.contains("last backup 2h ago"), "{text}");
    }

    #[test]
    fn a_replica_that_stands_by_says_where_to_look() {
        assert!(shown(&[]).contains("another replica leads"));
    }
}
