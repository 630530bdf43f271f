//! Three members: elections, crashes under writes, catching up, membership, leases and leadership.

mod adopted;
mod alone;

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use kvnode_contract::{
    ClusterId, MemberExit, MemberId, MemberReport, MemberState, Nonce, Promise, REPORT_PATH, Ticket,
    TicketKind, TicketMember, admission::Refusal, bootstrap_member_id,
};
use kvnode_proto::etcdserverpb::{
    HashKvRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest, MemberAddRequest,
    MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest, MoveLeaderRequest,
    PutRequest, RangeRequest, cluster_client::ClusterClient, kv_client::KvClient, lease_client::LeaseClient,
    maintenance_client::MaintenanceClient,
};
use kvnode_proto::v3lockpb::{LockRequest, lock_client::LockClient};
use rustix::process::Signal;

use crate::support::{
    Member, Options,
    certificates::{Authority, trusting},
    cluster::{Cluster, keys, membership, put, status},
    free_ports,
    writer::{Writer, assert_holds, channels, retry, run},
};

mod copies;
mod ends;

#[test]
fn every_member_takes_writes_and_all_read_the_same() {
    let cluster = Cluster::start();
    run(async {
        let mut expected = BTreeMap::new();
        for (n, channel) in channels(&cluster).iter().enumerate() {
            put(channel, &format!("k{n}"), "v").await.unwrap();
            expected.insert(format!("k{n}"), "v".to_owned());
            for member in &cluster.members {
                assert_eq!(
                    keys(member, false).await.unwrap(),
                    expected,
                    "a linearizable read sees the write"
                );
            }
        }
        let leaders: Vec<_> = [0, 1, 2].map(|n| status(&cluster.members[n])).into_iter().collect();
        let leaders = futures::future::join_all(leaders).await;
        assert!(leaders.iter().all(|s| s.as_ref().unwrap().leader == leaders[0].as_ref().unwrap().leader));
    });
}

#[test]
fn a_killed_leader_loses_no_acknowledged_write() {
    let mut cluster = Cluster::start();
    run(async {
        let writer = Writer::start(&channels(&cluster));
        for _ in 0..2 {
            writer.wait_for_more(100).await;
            let leader = cluster.leader().await;
            cluster.members[leader].kill();
            writer.wait_for_more(100).await;
            cluster.members[leader].restart();
        }
        writer.wait_for_more(50).await;
        eprintln!("longest time without a write: {:?}", writer.longest_gap());
        let acknowledged = writer.end().await;
        for member in &cluster.members {
            assert_holds(&keys(member, false).await.unwrap(), &acknowledged);
        }
    });
}

#[test]
fn a_killed_sole_member_loses_no_acknowledged_write() {
    let mut member = Member::start();
    run(async {
        let mut all = BTreeMap::new();
        for _ in 0..3 {
            let writer = Writer::start(&[member.channel()]);
            writer.wait_for_more(300).await;
            member.kill();
            all.extend(writer.end().await);
            member.restart();
            assert_holds(&keys(&member, false).await.unwrap(), &all);
        }
    });
}

#[test]
fn killing_all_members_at_once_loses_no_acknowledged_write() {
    let mut cluster = Cluster::start();
    run(async {
        let before = status(&cluster.members[0]).await.unwrap().header.unwrap();
        let writer = Writer::start(&channels(&cluster));
        writer.wait_for_more(300).await;
        cluster.members.iter_mut().for_each(Member::kill);
        let acknowledged = writer.end().await;
        for member in &mut cluster.members {
            member.launch_again();
        }
        cluster.leader().await;
        for member in &cluster.members {
            assert_holds(&keys(member, false).await.unwrap(), &acknowledged);
        }
        let after = status(&cluster.members[0]).await.unwrap().header.unwrap();
        assert_eq!((before.cluster_id, before.member_id), (after.cluster_id, after.member_id));
    });
}

/// A follower that was away while keys were written, and these keys.
async fn write_past_a_follower(cluster: &mut Cluster) -> (usize, BTreeMap<String, String>) {
    let away = cluster.other_than(cluster.leader().await);
    cluster.members[away].kill();
    let mut expected = BTreeMap::new();
    let channel = cluster.members[cluster.other_than(away)].channel();
    for n in 0..200 {
        put(&channel, &format!("k{n:03}"), "v").await.unwrap();
        expected.insert(format!("k{n:03}"), "v".to_owned());
    }
    cluster.members[away].restart();
    (away, expected)
}

#[test]
fn a_member_that_was_down_catches_up_from_the_log() {
    let mut cluster = Cluster::start();
    run(async {
        let (away, expected) = write_past_a_follower(&mut cluster).await;
        cluster.wait_for_keys(away, &expected).await;
        let (_, metrics) = cluster.members[away].get_metrics_port("/metrics");
        let received = "etcd_network_snapshot_receive_success{";
        assert!(
            !metrics.lines().any(|l| l.starts_with(received) && !l.ends_with(" 0")),
            "the log was enough"
        );
    });
}

#[test]
fn a_member_that_was_down_for_long_catches_up_from_a_snapshot() {
    let mut cluster = Cluster::start_with(&["--snapshot-count=20", "--snapshot-catchup-entries=5"]);
    run(async {
        let (away, mut expected) = write_past_a_follower(&mut cluster).await;
        cluster.members[away].wait_for_log("applied snapshot");
        cluster.wait_for_keys(away, &expected).await;
        // What it received is its own now: it starts from it, and goes on.
        cluster.members[away].kill_and_restart();
        cluster.wait_for_keys(away, &expected).await;
        put(&cluster.members[away].channel(), "after", "v").await.unwrap();
        expected.insert("after".to_owned(), "v".to_owned());
        for n in 0..3 {
            cluster.wait_for_keys(n, &expected).await;
        }
    });
}

#[test]
fn checkpoints_shorten_a_restart_and_lose_nothing() {
    let mut member = Member::start_with(Options::with(&["--snapshot-count=50"]));
    run(async {
        let mut expected = BTreeMap::new();
        for n in 0..300 {
            put(&member.channel(), &format!("k{n:03}"), "v").await.unwrap();
            expected.insert(format!("k{n:03}"), "v".to_owned());
        }
        member.wait_for_log("saved snapshot");
        member.kill_and_restart();
        let line = member.wait_for_log("restarting local member");
        let line: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert!(line["snapshot-index"].as_u64().unwrap() > 0, "{line}");
        assert!(line["entries"].as_u64().unwrap() < 300, "{line}");
        assert_eq!(keys(&member, false).await.unwrap(), expected);
    });
}

#[test]
fn a_learner_joins_catches_up_and_is_promoted_through_a_follower() {
    let mut cluster = Cluster::start();
    run(async {
        let leader = cluster.leader().await;
        let follower = cluster.other_than(leader);
        put(&cluster.members[leader].channel(), "before", "v").await.unwrap();
        let url = cluster.new_peer_url();
        let client = membership(&cluster.members[follower]);
        let request = MemberAddRequest { peer_ur_ls: vec![url], is_learner: true };
        let added =
            retry("unhealthy cluster", async || client.clone().member_add(request.clone()).await).await;
        let added = added.member.unwrap();
        assert!(added.is_learner && added.name.is_empty());
        cluster.join();
        let hash = async |n: usize| {
            let client = MaintenanceClient::new(cluster.members[n].channel());
            let request = HashKvRequest { revision: 2 };
            retry("required revision is a future", async || client.clone().hash_kv(request).await).await.hash
        };
        assert_eq!(hash(3).await, hash(leader).await, "its data can be compared before it votes");
        let request = MemberPromoteRequest { id: added.id };
        let promoted =
            retry("in sync with leader", async || client.clone().member_promote(request).await).await;
        assert!(promoted.members.iter().all(|m| !m.is_learner) && promoted.members.len() == 4);
        let again = client.clone().member_promote(request).await.unwrap_err();
        assert!(again.message().contains("can only promote a learner member"), "{again}");
        let series =
            "etcd_server_learner_promote_failures{Reason=\"etcdserver: can only promote a learner member\"}";
        assert!(cluster.members.iter().any(|member| member.metric(series) >= Some(1.0)));
        let channel = cluster.members[3].channel();
        // It learns of its promotion a moment after the leader.
        retry("not supported for learner", async || {
            put(&channel, "after", "v").await.map(tonic::Response::new)
        })
        .await;
        assert_eq!(keys(&cluster.members[3], false).await.unwrap().len(), 2);
    });
}

/// Raft takes one change at a time, and etcd drops what comes meanwhile: its caller runs into a timeout.
#[test]
fn membership_changes_asked_for_at_the_same_time_wait_for_each_other() {
    let cluster = Cluster::start();
    run(async {
        let channels = channels(&cluster);
        let members = membership(&cluster.members[0])
            .member_list(MemberListRequest::default())
            .await
            .unwrap()
            .into_inner();
        let updates = channels.iter().flat_map(|channel| {
            members.members.iter().map(async |member| {
                let same = MemberUpdateRequest { id: member.id, peer_ur_ls: member.peer_ur_ls.clone() };
                ClusterClient::new(channel.clone()).member_update(same).await
            })
        });
        for outcome in futures::future::join_all(updates).await {
            assert_eq!(outcome.unwrap().into_inner().members.len(), 3);
        }
    });
}

#[test]
fn a_removed_member_stops_by_itself_and_the_others_go_on() {
    let mut cluster = Cluster::start();
    run(async {
        let leader = cluster.leader().await;
        let id = status(&cluster.members[leader]).await.unwrap().header.unwrap().member_id;
        let other = cluster.other_than(leader);
        let client = membership(&cluster.members[other]);
        let request = MemberRemoveRequest { id };
        retry("unhealthy cluster", async || client.clone().member_remove(request).await).await;
        cluster.members[leader].wait_for_log("the member has been permanently removed from the cluster");
        cluster.members[leader].wait();
        cluster.members.remove(leader);
        cluster.leader().await;
        put(&cluster.members[0].channel(), "after", "v").await.unwrap();
        let list = membership(&cluster.members[0])
            .member_list(MemberListRequest { linearizable: true })
            .await
            .unwrap();
        assert_eq!(list.into_inner().members.len(), 2);
        let error =
            membership(&cluster.members[0]).member_remove(MemberRemoveRequest { id }).await.unwrap_err();
        assert!(error.message().contains("member not found"), "{error}");
    });
}

#[test]
fn leadership_moves_on_request() {
    let cluster = Cluster::start();
    run(async {
        let leader = cluster.leader().await;
        let to = cluster.other_than(leader);
        let target_id = status(&cluster.members[to]).await.unwrap().header.unwrap().member_id;
        let mut wrong = MaintenanceClient::new(cluster.members[to].channel());
        let error = wrong.move_leader(MoveLeaderRequest { target_id }).await.unwrap_err();
        assert!(error.message().contains("not leader"), "{error}");
        let mut right = MaintenanceClient::new(cluster.members[leader].channel());
        let start = Instant::now();
        right.move_leader(MoveLeaderRequest { target_id }).await.unwrap();
        eprintln!("leadership moved in {:?}", start.elapsed());
        assert_eq!(cluster.leader().await, to);
    });
}

#[test]
fn a_lease_lives_by_keepalives_through_a_follower_and_dies_without_them_after_a_new_election() {
    let mut cluster = Cluster::start();
    run(async {
        let leader = cluster.leader().await;
        let follower = cluster.other_than(leader);
        let mut leases = LeaseClient::new(cluster.members[follower].channel());
        let granted = leases.lease_grant(LeaseGrantRequest { ttl: 2, id: 77 }).await.unwrap().into_inner();
        assert_eq!((granted.id, granted.ttl), (77, 2));
        let request = PutRequest { key: "k".into(), value: "v".into(), lease: 77, ..PutRequest::default() };
        KvClient::new(cluster.members[follower].channel()).put(request).await.unwrap();
        for _ in 0..3 {
            let stream = futures::stream::iter([LeaseKeepAliveRequest { id: 77 }]);
            let answer =
                leases.lease_keep_alive(stream).await.unwrap().into_inner().message().await.unwrap().unwrap();
            assert_eq!(answer.ttl, 2, "renewed at the leader");
        }
        let ask = LeaseTimeToLiveRequest { id: 77, keys: true };
        let ttl = leases.lease_time_to_live(ask).await.unwrap().into_inner();
        assert_eq!((ttl.granted_ttl, ttl.keys), (2, vec!["k".into()]));
        cluster.members[leader].kill();
        cluster.members.remove(leader);
        let survivor = follower - usize::from(leader < follower);
        let mut leases = LeaseClient::new(cluster.members[survivor].channel());
        cluster.wait_for_keys(survivor, &BTreeMap::new()).await;
        let ttl = leases.lease_time_to_live(ask).await.unwrap().into_inner();
        assert_eq!(ttl.ttl, -1);
        let stream = futures::stream::iter([LeaseKeepAliveRequest { id: 77 }]);
        let answer =
            leases.lease_keep_alive(stream).await.unwrap().into_inner().message().await.unwrap().unwrap();
        assert_eq!(answer.ttl, 0);
    });
}

#[test]
fn a_leader_that_slept_through_an_election_answers_nothing_old() {
    let cluster = Cluster::start();
    run(async {
        let sleeper = cluster.leader().await;
        let awake = cluster.other_than(sleeper);
        put(&cluster.members[awake].channel(), "k", "old").await.unwrap();
        // Connected before it sleeps, so that the read is in its hands the moment it wakes.
        let mut client = KvClient::new(cluster.members[sleeper].channel());
        let read = RangeRequest { key: "k".into(), ..RangeRequest::default() };
        client.range(read.clone()).await.unwrap();
        cluster.members[sleeper].signal(Signal::STOP);
        let channel = cluster.members[awake].channel();
        let deadline = Instant::now() + Duration::from_secs(60);
        while put(&channel, "k", "new").await.is_err() {
            assert!(Instant::now() < deadline, "no other member was elected");
        }
        let waiting = tokio::spawn(async move { client.range(read).await });
        cluster.members[sleeper].signal(Signal::CONT);
        match waiting.await.unwrap() {
            Ok(answer) => assert_eq!(answer.into_inner().kvs[0].value, "new"),
            Err(e) => assert!(e.message().contains("leader changed"), "{e}"),
        }
        cluster.wait_for_keys(sleeper, &[("k".to_owned(), "new".to_owned())].into()).await;
    });
}

#[test]
fn peers_meet_over_mutual_tls_and_take_new_certificates_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let files = Authority::new().install(dir.path(), "peer");
    let mut cluster = Cluster::start_secure(&files);
    run(async {
        put(&cluster.members[0].channel(), "k", "v").await.unwrap();
        // Another authority, another leaf: only members that read both again can speak with the one that starts now.
        Authority::new().install(dir.path(), "peer");
        let follower = cluster.other_than(cluster.leader().await);
        cluster.members[follower].kill_and_restart();
        put(&cluster.members[follower].channel(), "l", "v").await.unwrap();
        let expected = ["k", "l"].map(|key| (key.to_owned(), "v".to_owned())).into();
        for n in 0..3 {
            cluster.wait_for_keys(n, &expected).await;
        }
        // A stranger with a certificate of its own authority is turned away.
        let port = cluster.peer_port(0);
        let stranger = Authority::new().install(&dir.path().join("stranger"), "stranger");
        let position = cluster.members[0].log_position();
        let curl = Command::new("curl")
            .args(["-sk", "--max-time", "5", "--cert"])
            .arg(&stranger.cert)
            .arg("--key")
            .arg(&stranger.key)
            .arg(format!("https://127.0.0.1:{port}/members"))
            .output();
        if let Ok(output) = curl {
            assert!(output.stdout.is_empty(), "{}", String::from_utf8_lossy(&output.stdout));
            cluster.members[0].wait_for_log_after(position, "rejected connection on peer endpoint");
        }
    });
}

/// etcd's peers need no authority of their own where the system trusts the one that signed their certificates.
#[test]
fn peers_whose_authority_no_flag_names_are_trusted_as_the_system_trusts_them() {
    let dir = tempfile::tempdir().unwrap();
    let files = Authority::new().install(dir.path(), "peer");
    let flags = [("cert", &files.cert), ("key", &files.key)];
    let flags = flags.map(|(name, path)| format!("--peer-{name}-file={}", path.display()));
    let flags = flags.each_ref().map(String::as_str);

    let system = trusting(dir.path(), "kvnode", &files.ca);
    let mut cluster = Cluster::start_mixed([&system; 3], "https", &flags);
    run(async {
        put(&cluster.members[0].channel(), "k", "v").await.unwrap();
        // A member on a system with other authorities refuses the certificates of all others.
        let other = Authority::new().install(&dir.path().join("other"), "other").ca;
        let follower = cluster.other_than(cluster.leader().await);
        cluster.members[follower].kill();
        cluster.members[follower].launch_again_as(&trusting(dir.path(), "stranger", &other));
        cluster.members[follower].wait_for_log("invalid peer certificate");
    });
}

/// A member that waits for its ticket.
struct Ticketed {
    member: Member,
    file: std::path::PathBuf,
    peer_url: String,
    _dir: tempfile::TempDir,
}

fn ticketed(name: &str) -> Ticketed {
    ticketed_with(name, &[])
}

/// With further flags.
fn ticketed_with(name: &str, flags: &[&str]) -> Ticketed {
    let dir = tempfile::tempdir().unwrap();
    let [port] = free_ports();
    let (file, peer_url) = (dir.path().join("ticket"), format!("http://127.0.0.1:{port}"));
    let arguments = [
        format!("--name={name}"),
        format!("--ticket-file={}", file.display()),
        "--initial-cluster-token=uid-1".to_owned(),
        format!("--listen-peer-urls={peer_url}"),
        format!("--initial-advertise-peer-urls={peer_url}"),
    ];
    let flags = flags.iter().map(|flag| (*flag).to_owned());
    let options = Options { arguments: arguments.into_iter().chain(flags).collect(), scheme_tls: false };
    let member = Member::launch_in(&dir.path().join("data"), options);
    Ticketed { file, member, peer_url, _dir: dir }
}

/// What the process says of itself.
fn report(member: &Member) -> MemberReport {
    let (code, text) = member.get_metrics_port(REPORT_PATH);
    assert_eq!(code, 200, "{text}");
    MemberReport::from_json(text.as_bytes()).unwrap()
}

fn wait_for_state(member: &Member, wanted: impl Fn(&MemberState) -> bool) -> MemberReport {
    member.wait_for_log("serving metrics and health");
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let seen = report(member);
        if wanted(&seen.state) {
            return seen;
        }
        assert!(Instant::now() < deadline, "{seen:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Writes the ticket for the process that runs now.
fn admit(waiting: &Ticketed, member: MemberId, kind: TicketKind) {
    let nonce = report(&waiting.member).nonce;
    fs::write(&waiting.file, Ticket::new("uid-1", nonce, member, kind).to_json()).unwrap();
}

/// Creates the cluster of `seed`, and waits until it serves.
fn create(seed: &mut Ticketed) -> MemberId {
    let id = bootstrap_member_id(std::slice::from_ref(&seed.peer_url), "uid-1");
    admit(seed, id, TicketKind::Create);
    wait_for_state(
        &seed.member,
        |state| matches!(state, MemberState::Founded { member, .. } if *member == id),
    );
    assert_eq!(
        seed.member.get_metrics_port("/readyz").0,
        503,
        "no client is served before the creation is confirmed"
    );
    admit(seed, id, TicketKind::Confirm);
    seed.member.wait_for_log("ready to serve client requests");
    id
}

/// Adds the member of `joiner` to the cluster of `seed` as a learner, and gives it its ticket.
async fn invite(seed: &Member, joiner: &Ticketed) -> MemberId {
    let request = MemberAddRequest { peer_ur_ls: vec![joiner.peer_url.clone()], is_learner: true };
    let client = membership(seed);
    // A member that has just joined is not seen by all others at once.
    let answer = retry("unhealthy cluster", async || client.clone().member_add(request.clone()).await).await;
    let listed = |m: &kvnode_proto::etcdserverpb::Member| TicketMember {
        id: MemberId(m.id),
        name: m.name.clone(),
        peer_urls: m.peer_ur_ls.clone(),
        is_learner: m.is_learner,
    };
    let members = answer.members.iter().map(listed).collect();
    let cluster = ClusterId(answer.header.unwrap().cluster_id);
    let added = MemberId(answer.member.unwrap().id);
    admit(joiner, added, TicketKind::Join { cluster, members });
    added
}

/// Adds the member of `joiner` to the cluster of `seed` as a voter.
async fn join(seed: &Member, joiner: &mut Ticketed) -> MemberId {
    let (added, client) = (invite(seed, joiner).await, membership(seed));
    joiner.member.wait_for_log("ready to serve client requests");
    retry("in sync with leader", async || {
        client.clone().member_promote(MemberPromoteRequest { id: added.0 }).await
    })
    .await;
    added
}

#[test]
fn a_member_with_a_ticket_file_begins_only_when_its_ticket_admits_it() {
    let mut seed = ticketed("seed");
    seed.member.wait_for_log("waiting for an admission ticket");
    let (code, text) = seed.member.get_metrics_port("/readyz");
    assert_eq!(code, 503, "{text}");
    assert!(text.contains("waiting for a ticket"), "{text}");
    assert_eq!(seed.member.get_metrics_port("/livez").0, 200);
    let id = bootstrap_member_id(std::slice::from_ref(&seed.peer_url), "uid-1");
    let stranger = Ticket::new("uid-1", Nonce::new(7), id, TicketKind::Create);
    fs::write(&seed.file, stranger.to_json()).unwrap();
    wait_for_state(&seed.member, |state| {
        *state == MemberState::Awaiting { refused: Some(Refusal::OtherProcess) }
    });
    create(&mut seed);

    let mut joiner = ticketed("joiner");
    run(async {
        put(&seed.member.channel(), "k", "v").await.unwrap();
        join(&seed.member, &mut joiner).await;
        let channel = joiner.member.channel();
        // It learns of its promotion a moment after the leader.
        retry("not supported for learner", async || put(&channel, "l", "v").await.map(tonic::Response::new))
            .await;
        assert_eq!(keys(&joiner.member, false).await.unwrap().len(), 2);
    });

    // With data of its cluster no ticket is needed any more, and another cluster's data is refused by name.
    fs::remove_file(&seed.file).unwrap();
    fs::remove_file(&joiner.file).unwrap();
    seed.member.kill_and_restart();
    joiner.member.kill_and_restart();
    seed.member.kill();
    let options = Options::with(&["--initial-cluster-token=uid-2"]);
    let mut stranger = Member::launch_in(seed.member.data_dir(), options);
    stranger.wait_for_log("identity.json says that this volume belongs to cluster uid-1, not uid-2");
    assert_eq!(stranger.wait().code(), Some(1));
}

/// The container starts again, under the same pod, beside the same ticket.
#[test]
fn a_ticket_admits_one_process_and_a_creation_is_served_only_when_confirmed() {
    let mut seed = ticketed("seed");
    wait_for_state(&seed.member, |state| matches!(state, MemberState::Awaiting { .. }));
    let id = bootstrap_member_id(std::slice::from_ref(&seed.peer_url), "uid-1");
    admit(&seed, id, TicketKind::Create);
    wait_for_state(&seed.member, |state| matches!(state, MemberState::Founded { .. }));
    // Its log is there, its identity is not: a process after it waits for the confirmation as well.
    let first = report(&seed.member).nonce;
    seed.member.kill();
    seed.member.launch_again();
    let again = wait_for_state(&seed.member, |state| matches!(state, MemberState::Founded { .. }));
    assert_ne!(again.nonce, first);
    admit(&seed, id, TicketKind::Confirm);
    seed.member.wait_for_log("ready to serve client requests");
    run(async { put(&seed.member.channel(), "k", "v").await.unwrap() });

    // The disk is emptied while the ticket is still beside it: it neither creates nor confirms anything again.
    seed.member.kill();
    fs::remove_dir_all(seed.member.data_dir()).unwrap();
    seed.member.launch_again();
    let refused = MemberState::Awaiting { refused: Some(Refusal::OtherProcess) };
    wait_for_state(&seed.member, |state| *state == refused);
    assert_eq!(seed.member.get_metrics_port("/readyz").0, 503);
}

/// The operator's record may be wrong, or a ticket of it: the members that serve know better.
#[test]
fn a_cluster_is_not_created_again_beside_a_member_that_serves_it() {
    let mut seed = ticketed("seed");
    wait_for_state(&seed.member, |state| matches!(state, MemberState::Awaiting { .. }));
    create(&mut seed);
    let again = ticketed_with("again", &[&format!("--ticket-siblings={}", seed.member.metrics_url())]);
    wait_for_state(&again.member, |state| matches!(state, MemberState::Awaiting { .. }));
    let id = bootstrap_member_id(std::slice::from_ref(&again.peer_url), "uid-1");
    admit(&again, id, TicketKind::Create);
    let refused = MemberState::Awaiting { refused: Some(Refusal::ClusterExists) };
    wait_for_state(&again.member, |state| *state == refused);
    assert!(!again.member.data_dir().join("member/wal").exists(), "no log was begun");
}

/// Three voters of one cluster, of which the first leads, and their IDs.
async fn three_ticketed() -> ([Ticketed; 3], [MemberId; 3]) {
    let mut members = ["seed", "second", "third"].map(ticketed);
    wait_for_state(&members[0].member, |state| matches!(state, MemberState::Awaiting { .. }));
    let mut ids = [create(&mut members[0]); 3];
    let [seed, others @ ..] = &mut members;
    for (joiner, id) in others.iter_mut().zip(&mut ids[1..]) {
        wait_for_state(&joiner.member, |state| matches!(state, MemberState::Awaiting { .. }));
        *id = join(&seed.member, joiner).await;
    }
    (members, ids)
}

/// Copies the directory of a member that writes nothing at this moment, and returns the copy.
fn copy_of(member: &Member) -> std::path::PathBuf {
    let copy = member.data_dir().with_file_name("copy");
    assert!(Command::new("cp").arg("-a").args([member.data_dir(), &copy]).status().unwrap().success());
    copy
}

/// What a member remembers of another.
fn remembered(by: &Member, of: MemberId) -> Promise {
    report(by).peers.get(&of).copied().unwrap_or_default()
}

/// Writes a key by way of the leader, and waits until `by` remembers that `of` has it on its disk.
async fn write_and_remember(leader: &Member, by: &Member, of: MemberId) {
    put(&leader.channel(), "k", "w").await.unwrap();
    let index = status(leader).await.unwrap().raft_index;
    let deadline = Instant::now() + Duration::from_secs(30);
    while remembered(by, of).index < index {
        assert!(Instant::now() < deadline, "{:?}", remembered(by, of));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// What a member says that a sibling remembers better.
const REMEMBERED: &str = "remembers that this member acknowledged raft term";

/// Starts an ended member on the copy. It ends with the code that says that its data is lost.
fn refuses_the_copy(member: &mut Member, copy: &Path, siblings: &[String], why: &str) {
    fs::remove_dir_all(member.data_dir()).unwrap();
    fs::rename(copy, member.data_dir()).unwrap();
    member.launch_again_with(&[&format!("--ticket-siblings={}", siblings.join(","))]);
    member.wait_for_log(why);
    assert_eq!(member.wait().code(), Some(i32::from(MemberExit::DataLost.code())));
}

/// The new leader has heard nothing of it in its own term, so that its heartbeats tell nothing.
#[test]
fn a_follower_whose_disk_is_set_back_is_recognised_though_another_leads_now() {
    run(async {
        let ([mut leader, mut second, third], [_, id, third_id]) = three_ticketed().await;
        let siblings = [&leader, &second, &third].map(|m| m.member.metrics_url());
        put(&leader.member.channel(), "k", "v").await.unwrap();
        second.member.kill();
        let copy = copy_of(&second.member);
        // On the disk that it had, it goes on.
        second.member.launch_again_with(&[&format!("--ticket-siblings={}", siblings.join(","))]);
        second.member.wait_for_log("ready to serve client requests");
        write_and_remember(&leader.member, &leader.member, id).await;
        second.member.kill();
        let mut client = MaintenanceClient::new(leader.member.channel());
        client.move_leader(MoveLeaderRequest { target_id: third_id.0 }).await.unwrap();
        refuses_the_copy(&mut second.member, &copy, &siblings, REMEMBERED);
        // Where no sibling remembers, a member goes on: those that start at the same moment do not wait for each other.
        leader.member.kill();
        leader.member.launch_again_with(&[&format!("--ticket-siblings={}", siblings.join(","))]);
        leader.member.wait_for_log("ready to serve client requests");
    });
}

/// What the leader knew is on its disk, and it says so before it takes part again.
#[test]
fn a_disk_that_is_set_back_is_recognised_though_all_members_start_again() {
    run(async {
        let ([mut leader, mut second, mut third], [_, id, _]) = three_ticketed().await;
        let siblings = [&leader, &second, &third].map(|m| m.member.metrics_url());
        put(&leader.member.channel(), "k", "v").await.unwrap();
        second.member.kill();
        let copy = copy_of(&second.member);
        second.member.launch_again();
        second.member.wait_for_log("ready to serve client requests");
        write_and_remember(&leader.member, &leader.member, id).await;
        second.member.kill();
        third.member.kill();
        leader.member.terminate();
        leader.member.launch_again_with(&[&format!("--ticket-siblings={}", siblings.join(","))]);
        refuses_the_copy(&mut second.member, &copy, &siblings, REMEMBERED);
    });
}

/// Its log is empty, so by that log it is no voter, and least of all the only one.
#[test]
fn a_member_that_joined_and_heard_nothing_yet_may_start_again() {
    let mut seed = ticketed("seed");
    wait_for_state(&seed.member, |state| matches!(state, MemberState::Awaiting { .. }));
    create(&mut seed);
    let mut joiner = ticketed("joiner");
    wait_for_state(&joiner.member, |state| matches!(state, MemberState::Awaiting { .. }));
    run(async { invite(&seed.member, &joiner).await });
    seed.member.signal(Signal::STOP);
    let identity = joiner.member.data_dir().join("member/identity.json");
    let deadline = Instant::now() + Duration::from_secs(30);
    while !identity.exists() {
        assert!(Instant::now() < deadline, "{}", joiner.member.log_text());
        std::thread::sleep(Duration::from_millis(20));
    }
    joiner.member.kill();
    seed.member.signal(Signal::CONT);
    joiner.member.launch_again_with(&[&format!("--ticket-siblings={}", seed.member.metrics_url())]);
    joiner.member.wait_for_log("ready to serve client requests");
}

/// No follower gets an acknowledgement of the leader's own entries, and the copy is of the term in which the leader leads.
#[test]
fn a_leader_whose_disk_is_set_back_is_recognised() {
    run(async {
        let ([mut leader, second, third], [id, ..]) = three_ticketed().await;
        let siblings = [&leader, &second, &third].map(|m| m.member.metrics_url());
        put(&leader.member.channel(), "k", "v").await.unwrap();
        leader.member.signal(Signal::STOP);
        let copy = copy_of(&leader.member);
        leader.member.signal(Signal::CONT);
        write_and_remember(&leader.member, &second.member, id).await;
        let term = remembered(&second.member, id).term;
        leader.member.kill();
        assert_eq!(status(&second.member).await.unwrap().raft_term, term, "the copy is of the leader's term");
        refuses_the_copy(&mut leader.member, &copy, &siblings, REMEMBERED);
    });
}

/// A disk is set back to what it was before the others joined: by its own log this member is the only voter.
#[test]
fn a_member_whose_disk_is_set_back_to_before_the_others_joined_never_leads_alone() {
    let mut seed = ticketed("seed");
    wait_for_state(&seed.member, |state| matches!(state, MemberState::Awaiting { .. }));
    create(&mut seed);
    seed.member.kill();
    let copy = copy_of(&seed.member);
    seed.member.launch_again();
    seed.member.wait_for_log("ready to serve client requests");
    let mut joiner = ticketed("joiner");
    run(async {
        join(&seed.member, &mut joiner).await;
        put(&seed.member.channel(), "k", "v").await.unwrap();
    });

    seed.member.kill();
    refuses_the_copy(&mut seed.member, &copy, &[joiner.member.metrics_url()], "the volume is an older copy");
    // The finding is on the disk now: no later start takes part either, whichever siblings answer then.
    seed.member.launch_again();
    assert_eq!(seed.member.wait().code(), Some(i32::from(MemberExit::DataLost.code())));
}

#[test]
fn a_write_without_a_leader_ends_by_the_clients_deadline_and_not_with_an_error_to_retry() {
    let mut cluster = Cluster::start();
    run(async {
        let leader = cluster.leader().await;
        let left = (leader + 1) % 3;
        cluster.members[leader].kill();
        cluster.members[(leader + 2) % 3].kill();
        let channel = cluster.members[left].channel();
        let waited = Instant::now();
        while status(&cluster.members[left]).await.unwrap().leader != 0 {
            assert!(waited.elapsed() < Duration::from_secs(30), "the leader is still believed in");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let mut locks = LockClient::new(channel.clone());
        let (write, lock) =
            tokio::join!(put(&channel, "k", "v"), locks.lock(LockRequest { name: "l".into(), lease: 7 }));
        for refusal in [write.unwrap_err(), lock.unwrap_err()] {
            let told = (refusal.code(), refusal.message());
            assert_eq!(told, (tonic::Code::DeadlineExceeded, "context deadline exceeded"));
        }
        let read = keys(&cluster.members[left], false).await.unwrap_err();
        assert!(read.contains("etcdserver: request timed out"), "a read is worth asking again: {read}");
    });
}
