//! What a member does towards another, told by one that a test plays.

use std::{
    fs,
    io::{BufRead, BufReader, ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
    time::{Duration, Instant},
};

use kvnode_net::limits::TLS_HANDSHAKE_SECONDS;
use kvnode_peer::limits::STRANGERS;
use kvnode_proto::{
    etcdserverpb::{MemberAddRequest, MemberRemoveRequest, cluster_client::ClusterClient},
    raftpb,
};
use prost::Message as _;

use crate::support::{
    block_on,
    certificates::Authority,
    free_ports,
    member::{Member, Options, PATIENCE},
};

/// A request for a stream, and the connection on which it waits for an answer.
struct Asked {
    head: Vec<String>,
    connection: TcpStream,
}

impl Asked {
    fn accept(listener: &TcpListener) -> Self {
        let connection = listener.accept().unwrap().0;
        let lines = BufReader::new(connection.try_clone().unwrap()).lines().map(Result::unwrap);
        Self { head: lines.take_while(|line| !line.is_empty()).collect(), connection }
    }

    fn header(&self, name: &str) -> &str {
        let mut fields = self.head.iter().filter_map(|line| line.split_once(": "));
        fields.find(|(other, _)| other.eq_ignore_ascii_case(name)).unwrap().1
    }
}

/// A member whose only other one is played by the test, and that one's first request for a stream of messages.
struct Pair {
    member: Member,
    other: TcpListener,
    asked: Asked,
    _unanswered: Vec<Asked>,
}

impl Pair {
    fn start() -> Self {
        let other = TcpListener::bind("127.0.0.1:0").unwrap();
        let other_url = format!("http://{}", other.local_addr().unwrap());
        let own_url = format!("http://127.0.0.1:{}", free_ports::<1>()[0]);
        let member = Member::launch(Options::with(&[
            &format!("--listen-peer-urls={own_url}"),
            &format!("--initial-advertise-peer-urls={own_url}"),
            &format!("--initial-cluster=default={own_url},other={other_url}"),
        ]));
        let mut unanswered = Vec::new();
        let asked = loop {
            let asked = Asked::accept(&other);
            if asked.head[0].starts_with("GET /raft/stream/message/") {
                break asked;
            }
            unanswered.push(asked);
        };
        Self { member, other, asked, _unanswered: unanswered }
    }

    fn dial(&self) -> TcpStream {
        // What it told the other is where it listens.
        let url = self.asked.header("x-peerurls");
        let stream = TcpStream::connect(url.strip_prefix("http://").unwrap()).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }

    /// The headers of a request in the other member's name.
    fn signature(&self) -> String {
        let header = |name| self.asked.header(name);
        signature(header("x-raft-to"), header("x-etcd-cluster-id"), header("x-server-from"))
    }

    /// Has the member send messages to the other one.
    fn open_stream(&self) -> TcpStream {
        let (mut stream, id) = (self.dial(), self.asked.header("x-raft-to"));
        write!(stream, "GET /raft/stream/message/{id} HTTP/1.1\r\n{}\r\n", self.signature()).unwrap();
        self.member.wait_for_log("\"stream-writer-type\":\"stream Message\"");
        stream
    }

    /// Grants the member the stream of messages that it asked for.
    fn grant_stream(&mut self) {
        self.asked.connection.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n").unwrap();
        self.member.wait_for_log("\"stream-reader-type\":\"stream Message\"");
    }
}

/// The headers of a request from one member to another.
fn signature(from: &str, cluster: &str, to: &str) -> String {
    format!(
        "Host: member\r\nX-Server-From: {from}\r\nX-Server-Version: 3.7.0\r\nX-Min-Cluster-Version: 3.0.0\r\n\
         X-Etcd-Cluster-Id: {cluster}\r\nX-Raft-To: {to}\r\n",
    )
}

#[test]
fn a_stream_that_was_asked_for_is_not_given_up_when_the_other_member_asks_too() {
    let mut pair = Pair::start();
    let _stream = pair.open_stream();
    pair.grant_stream();
}

#[test]
fn a_stream_that_the_other_member_left_is_noticed() {
    let pair = Pair::start();
    drop(pair.open_stream());
    pair.member.wait_for_log("lost TCP streaming connection with remote peer");
}

/// It does not matter that the other member was heard of after the stream had begun.
#[test]
fn a_member_whose_stream_falls_silent_is_away() {
    let mut pair = Pair::start();
    pair.grant_stream();
    let _stream = pair.open_stream();
    pair.asked.connection.write_all(b"1\r\n\0\r\n").unwrap();
    pair.member.wait_for_log("\"error\":\"nothing came for 5 s\"");
}

/// It may hear of its removal by no other way than by asking for them again.
#[test]
fn the_streams_of_a_member_end_with_its_removal() {
    let member = Member::start();
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let peer_ur_ls = vec![format!("http://{}", other.local_addr().unwrap())];
    block_on(async {
        let mut cluster = ClusterClient::new(member.channel());
        let added = cluster.member_add(MemberAddRequest { peer_ur_ls, is_learner: true }).await.unwrap();
        let added = added.into_inner();
        let (header, id) = (added.header.unwrap(), added.member.unwrap().id);
        let mut stream = TcpStream::connect(("127.0.0.1", member.peer_port)).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let [from, of, to] = [id, header.cluster_id, header.member_id].map(|id| format!("{id:x}"));
        let signature = signature(&from, &of, &to);
        let head =
            format!("GET /raft/stream/message/{from} HTTP/1.1\r\nConnection: close\r\n{signature}\r\n");
        stream.write_all(head.as_bytes()).unwrap();
        member.wait_for_log("\"stream-writer-type\":\"stream Message\"");
        cluster.member_remove(MemberRemoveRequest { id }).await.unwrap();
        let deadline = Instant::now() + PATIENCE;
        while stream.read(&mut [0; 1024]).is_ok_and(|bytes| bytes > 0) {
            assert!(Instant::now() < deadline, "they go on");
        }
    });
}

#[test]
fn connections_that_stand_still_are_closed() {
    let pair = Pair::start();
    let head = format!("POST /raft HTTP/1.1\r\n{}Content-Length: 100\r\n\r\n", pair.signature());
    let stalled = ["", "GET /version HTTP/1.1\r\nHost:", &head].map(|beginning| {
        let mut stream = pair.dial();
        stream.write_all(beginning.as_bytes()).unwrap();
        stream
    });
    for mut stream in stalled {
        // Reset or ended, with an answer or without.
        let ended = stream.read_to_end(&mut Vec::new());
        assert!(!ended.is_err_and(|e| e.kind() == ErrorKind::WouldBlock), "it is still open");
    }
}

/// They would use up the files that the member needs for its log.
#[test]
fn few_connections_without_a_handshake_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let [port] = free_ports();
    let mut arguments = Authority::new().install(dir.path(), "member").peer_flags();
    arguments.extend(
        ["listen", "initial-advertise"].map(|flag| format!("--{flag}-peer-urls=https://127.0.0.1:{port}")),
    );
    let _member = Member::start_with(Options { arguments, scheme_tls: false });
    let silent: Vec<TcpStream> =
        (0..=STRANGERS).map(|_| TcpStream::connect(("127.0.0.1", port)).unwrap()).collect();
    let (mut first, mut last) = (&silent[0], &silent[STRANGERS]);
    // Half of the time for a handshake.
    first.set_read_timeout(Some(Duration::from_secs(TLS_HANDSHAKE_SECONDS / 2))).unwrap();
    assert_eq!(first.read(&mut [0]).unwrap(), 0, "the oldest is closed");
    last.set_nonblocking(true).unwrap();
    assert_eq!(last.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock, "the newest is open");
}

#[test]
fn a_snapshot_that_breaks_off_leaves_nothing() {
    let pair = Pair::start();
    let id = |name| u64::from_str_radix(pair.asked.header(name), 16).unwrap();
    let metadata = raftpb::SnapshotMetadata { index: 100, term: 2, conf_state: None };
    let message = raftpb::Message {
        r#type: raftpb::MessageType::MsgSnap as i32,
        to: id("x-server-from"),
        from: id("x-raft-to"),
        snapshot: Some(raftpb::Snapshot { data: Vec::new().into(), metadata: Some(metadata) }),
        ..raftpb::Message::default()
    };
    let envelope = message.encode_to_vec();
    let mut stream = pair.dial();
    write!(stream, "POST /raft/snapshot HTTP/1.1\r\n{}Content-Length: 100000\r\n\r\n", pair.signature())
        .unwrap();
    stream.write_all(&(envelope.len() as u64).to_be_bytes()).unwrap();
    stream.write_all(&envelope).unwrap();
    stream.write_all(&[7; 10_000]).unwrap();
    pair.member.wait_for_log("receiving database snapshot");
    drop(stream);
    pair.member.wait_for_log("failed to save incoming database snapshot");
    let names = fs::read_dir(pair.member.data_dir().join("member/snap")).unwrap();
    let names: Vec<String> = names.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    assert!(names.iter().all(|name| !name.contains(".snap.db")), "{names:?}");
}

#[test]
fn what_cannot_be_sent_is_counted() {
    let pair = Pair::start();
    let series =
        format!("etcd_network_peer_sent_failures_total{{To=\"{}\"}}", pair.asked.header("x-raft-to"));
    let Pair { member, other, asked, .. } = pair;
    drop((other, asked));
    // Votes are asked for again and again.
    let deadline = Instant::now() + PATIENCE;
    while member.metric(&series).is_none_or(|failures| failures < 3.0) {
        assert!(Instant::now() < deadline, "{series} does not rise");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Each connection would cost both members a handshake, and the name service a handful of questions.
#[test]
fn the_way_to_a_member_is_measured_again_and_again_over_one_connection() {
    const PROBE: &str = "GET /raft/probing";
    let pair = Pair::start();
    let deadline = Instant::now() + PATIENCE;
    loop {
        assert!(Instant::now() < deadline, "each time it is another connection");
        let mut asked = Asked::accept(&pair.other);
        if asked.head.first().is_none_or(|line| !line.starts_with(PROBE)) {
            continue;
        }
        asked.connection.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").unwrap();
        asked.connection.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut next = [0; PROBE.len()];
        if asked.connection.read_exact(&mut next).is_ok() {
            assert_eq!(next, PROBE.as_bytes());
            break;
        }
    }
}
