//! Who gets in, and who may do what: every method and every path of a member, against every kind of client and peer.
//!
//! The definitions say what is asked for: a method or a path that is added to a member is a line that `testdata/credentials.txt`
//! lacks. `ok` is an answer of gRPC, and a number is the code of its error, or a status of HTTP. 9 and 5 mostly mean that what was
//! asked for is not possible, and 7 and 403 that the caller may not. Each port has a column for each caller that it talks with:
//!
//! - `kv` is another member, and `+ token` one that shows root's token besides.
//! - `open` is alice, at a member without authentication. At all others it is on.
//! - `mallory` has a certificate with the name of no user, `eve` is a user without a role, and `alice` one that may read and write the
//!   keys from k to l. `token` is alice by a password, with a certificate that has no name.
//! - `learner` is root by a password, at a learner.
//!
//! A port that is shut to a caller ends the connection before it answers anything. `foreign` has a certificate of an unknown
//! authority, `server` one that is for servers alone, `peer` and `client` one of the other port's authority. `token alone` shows
//! root's token and no certificate.
//!
//! `UPDATE_RBAC` writes the file anew.

use std::{error::Error as _, fmt::Write as _, io, path::PathBuf};

use hyper_util::rt::TokioIo;
use kvnode::flags::Config;
use kvnode_api::{Endpoints, ROUTES, json};
use kvnode_net::tls::{Connector, Side, TlsFiles};
use kvnode_proto::etcdserverpb::{MemberAddRequest, cluster_client::ClusterClient};
use prost_reflect::DescriptorPool;
use rcgen::{CertificateParams, DistinguishedName, ExtendedKeyUsagePurpose, SerialNumber, date_time_ymd};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tonic::transport::{Channel, Endpoint};

use crate::{
    rbac::{FLAGS, Row, compare, fill, prepare, rows, token},
    support::{
        Member, Options, block_on,
        certificates::{Authority, Files},
        free_ports,
        member::PATIENCE,
    },
};

/// The serial number of revoked certificates.
const REVOKED: u64 = 4711;

/// An authority, and what a port has of it.
struct Domain {
    authority: Authority,
    dir: PathBuf,
    /// What members show at this port.
    files: Files,
    revoked: PathBuf,
}

impl Domain {
    fn new(dir: PathBuf) -> Self {
        let authority = Authority::new();
        let files = authority.install(&dir, "kv");
        let revoked = authority.revoke(&dir, REVOKED);
        Self { authority, dir, files, revoked }
    }
}

/// Starts a member that demands certificates at both ports.
fn start(clients: &Domain, peers: &Domain, peer_url: &str, more: &[String]) -> Member {
    let mut arguments = [clients.files.client_flags(), peers.files.peer_flags()].concat();
    arguments.extend([
        FLAGS[0].to_owned(),
        "--peer-cert-allowed-cn=kv".to_owned(),
        format!("--client-crl-file={}", clients.revoked.display()),
        format!("--peer-crl-file={}", peers.revoked.display()),
        format!("--listen-peer-urls={peer_url}"),
        format!("--initial-advertise-peer-urls={peer_url}"),
    ]);
    arguments.extend_from_slice(more);
    Member::start_with(Options { arguments, scheme_tls: true })
}

/// A client with a certificate or a token, with both or with neither.
struct Caller {
    shows: &'static str,
    port: u16,
    http1: Connector,
    /// Connects anew whenever the last connection has ended.
    http2: Channel,
    token: Option<String>,
}

impl Caller {
    /// What a method answers.
    async fn call(&self, row: &Row) -> String {
        match row.answer(&self.http2, self.token.as_deref()).await {
            Ok(()) => "ok".to_owned(),
            // An error that a server sent has no source.
            Err(status) if status.source().is_some() => "-".to_owned(),
            Err(status) => (status.code() as i32).to_string(),
        }
    }

    /// What a path answers. Only the status is waited for: some answers have no end.
    async fn send(&self, request: &str, body: &str) -> String {
        let token = self.token.as_ref().map(|token| format!("Authorization: {token}\r\n"));
        let head = format!(
            "{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{}Content-Length: {}\r\n\r\n",
            token.unwrap_or_default(),
            body.len()
        );
        let exchange = async {
            let stream = TcpStream::connect(("127.0.0.1", self.port)).await?;
            let mut stream = self.http1.connect("localhost", stream).await?;
            stream.write_all(format!("{head}{body}").as_bytes()).await?;
            let mut answer = [0; "HTTP/1.1 200".len()];
            stream.read_exact(&mut answer).await?;
            Ok::<_, io::Error>(String::from_utf8_lossy(&answer).into_owned())
        };
        let answer = timeout(PATIENCE, exchange).await.unwrap_or_else(|_| panic!("{request}: no answer"));
        // A refusal is an error before, in or after the request.
        answer.map_or_else(|_| "-".to_owned(), |answer| answer.split(' ').nth(1).unwrap().to_owned())
    }
}

/// A port, and the authority whose certificates it takes.
#[derive(Clone, Copy)]
struct Port<'a> {
    number: u16,
    domain: &'a Domain,
}

impl Port<'_> {
    fn caller(self, shows: &'static str, certificate: Option<&Files>) -> Caller {
        let port = self.number;
        let files = TlsFiles {
            trusted_ca: Some(self.domain.files.ca.clone()),
            cert: certificate.map(|files| files.cert.clone()),
            key: certificate.map(|files| files.key.clone()),
            ..TlsFiles::default()
        };
        let load = |side| Connector::load(side, &files, &Config::default().tls_policy()).unwrap();
        let tls = load(Side::Client);
        let connect = tower::service_fn(move |_| {
            let tls = tls.clone();
            async move {
                let stream = TcpStream::connect(("127.0.0.1", port)).await?;
                Ok::<_, io::Error>(TokioIo::new(tls.connect("localhost", stream).await?))
            }
        });
        let http2 = Endpoint::from_static("http://localhost").connect_with_connector_lazy(connect);
        Caller { shows, port, http1: load(Side::Peer), http2, token: None }
    }

    /// One with a certificate that is made out to `name`.
    fn holder(self, shows: &'static str, name: &str) -> Caller {
        self.holder_of(&self.domain.authority, shows, name, |_| {})
    }

    /// One with a certificate that has no name, and a token.
    fn nameless(self, shows: &'static str, token: Option<String>) -> Caller {
        let caller = self.holder_of(&self.domain.authority, shows, "", |params| {
            params.distinguished_name = DistinguishedName::new();
        });
        Caller { token, ..caller }
    }

    fn holder_of(
        self,
        signer: &Authority,
        shows: &'static str,
        name: &str,
        change: fn(&mut CertificateParams),
    ) -> Caller {
        self.caller(shows, Some(&signer.install_changed(&self.domain.dir.join(shows), name, change)))
    }

    /// Everybody to whom the port is shut, although it takes certificates that are made out to `name`. The neighbour's authority is
    /// that of the other port.
    fn strangers(
        self,
        name: &str,
        neighbour: &'static str,
        other: &Domain,
        token: Option<String>,
    ) -> Vec<Caller> {
        let own = &self.domain.authority;
        vec![
            self.caller("nothing", None),
            self.holder_of(&Authority::new(), "foreign", name, |_| {}),
            self.holder_of(own, "expired", name, |params| params.not_after = date_time_ymd(2001, 1, 1)),
            self.holder_of(own, "revoked", name, |params| {
                params.serial_number = Some(SerialNumber::from(REVOKED));
            }),
            self.holder_of(own, "server", name, |params| {
                params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            }),
            self.holder_of(&other.authority, neighbour, name, |_| {}),
            Caller { token, ..self.caller("token alone", None) },
        ]
    }
}

/// The lines of one port: what each caller is answered.
struct Lines {
    text: String,
    shut_to: Vec<Caller>,
    open_to: Vec<Caller>,
}

impl Lines {
    fn new(port: &str, shut_to: Vec<Caller>, open_to: Vec<Caller>) -> Self {
        let names: Vec<&str> = shut_to.iter().map(|caller| caller.shows).collect();
        let mut text = format!("{port}, shut to {}\n{:42}", names.join(", "), "");
        for caller in &open_to {
            write!(text, "{:>8}", caller.shows).unwrap();
        }
        text.push('\n');
        Self { text, shut_to, open_to }
    }

    async fn add(&mut self, asked: &str, ask: impl AsyncFn(&Caller) -> String) {
        for caller in &self.shut_to {
            assert_eq!(ask(caller).await, "-", "{asked} is answered to {}", caller.shows);
        }
        write!(self.text, "{asked:<42}").unwrap();
        for caller in &self.open_to {
            write!(self.text, "{:>8}", ask(caller).await).unwrap();
        }
        self.text.push('\n');
    }

    async fn send(&mut self, request: &str, body: &str) {
        self.add(request, async |caller| caller.send(request, body).await).await;
    }
}

/// The requests to the gateway that ask for the same as these rows do.
fn gateway(rows: &[Row]) -> Vec<(String, String)> {
    let pool = DescriptorPool::decode(kvnode_proto::DESCRIPTORS).unwrap();
    let request = |(path, service, name): &(&str, &str, &str)| {
        let row = rows.iter().find(|row| row.path == format!("/{service}/{name}")).unwrap();
        let service = pool.get_service_by_name(service).unwrap();
        let method = service.methods().find(|method| method.name() == *name).unwrap();
        (format!("POST /v3/{path}"), json::from_message(&row.message, &method.input()).unwrap())
    };
    ROUTES.iter().map(request).collect()
}

async fn ask_as_a_peer(lines: &mut Lines) {
    for (method, path) in kvnode_peer::ROUTES {
        let method = if method.is_empty() { "GET" } else { *method };
        let below = if path.ends_with('/') { "1" } else { "" };
        lines.send(&format!("{method} {path}{below}"), "").await;
    }
    lines.send("POST /etcdserverpb.KV/Range", "").await;
}

async fn ask_as_a_client(lines: &mut Lines, peer_url: &str) {
    for path in Endpoints::paths() {
        lines.send(&format!("GET {path}"), "").await;
    }
    lines.send("POST /raft", "").await;
    // One question for each method. The last one switches authentication off.
    let mut rows = rows(peer_url);
    rows.dedup_by_key(|row| row.path);
    for (request, body) in gateway(&rows) {
        lines.send(&request, &body).await;
    }
    for row in &rows {
        lines.add(row.path, async |caller| caller.call(row).await).await;
    }
}

/// The port for metrics and health asks no caller for anything.
fn told_to_all(member: &Member) -> String {
    let mut text = "port for metrics and health, open to all\n".to_owned();
    for path in Endpoints::paths().chain(["/v3/kv/range", "/raft"]) {
        let (asked, (status, _)) = (format!("GET {path}"), member.get_metrics_port(path));
        writeln!(text, "{asked:<42}{status:>8}").unwrap();
    }
    text
}

#[test]
fn each_credential_opens_what_it_is_for_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let (clients, peers) = (Domain::new(dir.path().join("client")), Domain::new(dir.path().join("peer")));
    let ports: [u16; 3] = free_ports();
    let urls = ports.map(|port| format!("https://127.0.0.1:{port}"));
    let voter = start(&clients, &peers, &urls[0], &[]);
    // It is asked the same, so it says to be at the same place: a member that is added there is not added, but refused.
    let open = start(&clients, &peers, &urls[1], &[format!("--initial-advertise-peer-urls={}", urls[0])]);
    let (peer_port, client_port) =
        (Port { number: ports[0], domain: &peers }, Port { number: voter.client_port, domain: &clients });
    let open_port = Port { number: open.client_port, ..client_port };
    let table = block_on(async {
        let anybody = |port: Port<'_>| port.caller("", Some(&clients.files)).http2;
        let channel = anybody(client_port);
        let addition = MemberAddRequest { peer_ur_ls: vec![urls[2].clone()], is_learner: true };
        ClusterClient::new(channel.clone()).member_add(addition).await.unwrap();
        let members = format!("--initial-cluster=default={},learner={}", urls[0], urls[2]);
        let joins = ["--name=learner".to_owned(), members, "--initial-cluster-state=existing".to_owned()];
        let learner = start(&clients, &peers, &urls[2], &joins);
        let learner_port = Port { number: learner.client_port, ..client_port };
        fill(&anybody(open_port)).await;
        prepare(&channel).await;
        let (root, alice) = (token(&channel, "root").await, token(&channel, "alice").await);

        let mut shut_to = peer_port.strangers("kv", "client", &clients, root.clone());
        shut_to.push(peer_port.holder("mallory", "mallory"));
        let member = peer_port.holder("kv", "kv");
        let with_token = Caller { token: root.clone(), ..peer_port.holder("+ token", "kv") };
        let mut at_peers = Lines::new("peer port", shut_to, vec![member, with_token]);
        ask_as_a_peer(&mut at_peers).await;

        let open_to = vec![
            open_port.holder("open", "alice"),
            client_port.holder("mallory", "mallory"),
            client_port.holder("eve", "eve"),
            client_port.holder("alice", "alice"),
            client_port.nameless("token", alice),
            client_port.holder("root", "root"),
            learner_port.nameless("learner", root.clone()),
        ];
        let shut_to = client_port.strangers("root", "peer", &peers, root);
        let mut at_clients = Lines::new("client port", shut_to, open_to);
        ask_as_a_client(&mut at_clients, &urls[0]).await;
        at_peers.text + &at_clients.text
    });
    compare("credentials.txt", &(table + &told_to_all(&voter)));
}
