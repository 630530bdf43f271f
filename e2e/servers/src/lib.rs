//! Server processes: a cluster of one or more members of etcd or of kvnode on loopback, with data in a directory that goes
//! with them. Both are started with the same arguments, but for ports and directories.
//!
//! Never: sends a request of a client; what the servers are asked is the business of `differential` and `bench`.

use std::{
    fmt,
    fs::File,
    net::TcpListener,
    ops::Range,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    str::FromStr,
    time::{Duration, Instant},
};

use anyhow::{Context, Error, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// Longer than a start takes on a busy machine.
const START_MAX: Duration = Duration::from_secs(60);

/// Lines of a log that are shown when a start fails.
const LOG_LINES: usize = 10;

/// How often a condition is looked at again.
pub const POLL: Duration = Duration::from_millis(2);

/// Longest time from the end of a connection to that of its process.
const CRASH_MAX: Duration = Duration::from_millis(300);

/// The programs that are compared, and where their data lies meanwhile.
#[derive(Clone, Debug)]
pub struct Programs {
    pub etcd: PathBuf,
    pub kvnode: PathBuf,
    pub scratch: PathBuf,
}

/// How both clusters are started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    pub members: usize,
    /// For every member, beside names, ports and directories.
    pub flags: Vec<String>,
    /// Clients are served on a second port as well, over TLS, and members speak it with each other.
    pub tls: Option<Certificate>,
}

/// Files in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    pub chain: PathBuf,
    pub key: PathBuf,
}

impl Default for Setup {
    fn default() -> Self {
        Self { members: 1, flags: Vec::new(), tls: None }
    }
}

/// How a process is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// As by a power cut.
    Kill,
    Term,
}

impl FromStr for End {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "kill" => Ok(Self::Kill),
            "term" => Ok(Self::Term),
            _ => bail!("{text:?} is neither kill nor term"),
        }
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill",
            Self::Term => "term",
        })
    }
}

/// Members of one cluster.
pub struct Cluster {
    members: Vec<Member>,
    /// Removed with the cluster.
    dir: TempDir,
}

#[derive(Clone, Copy)]
struct Ports {
    client: u16,
    client_tls: u16,
    peer: u16,
}

struct Member {
    program: PathBuf,
    arguments: Vec<String>,
    log: PathBuf,
    ports: Ports,
    child: Option<Child>,
}

impl Cluster {
    /// Starts all members, without waiting for them.
    pub fn launch(program: &Path, setup: &Setup, scratch: &Path) -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("servers-").tempdir_in(scratch)?;
        let ports = free_ports(setup.members)?;
        let peers: Vec<String> = ports.iter().map(|ports| peer_url(setup, ports)).collect();
        let initial: Vec<String> = peers.iter().enumerate().map(|(n, url)| format!("m{n}={url}")).collect();
        let mut members = Vec::new();
        for (n, (peer, ports)) in peers.iter().zip(ports).enumerate() {
            let mut arguments = vec![
                format!("--name=m{n}"),
                format!("--data-dir={}", dir.path().join(format!("m{n}")).display()),
                // Told to clients alone, so it may as well be the same on both sides.
                format!("--advertise-client-urls=http://m{n}.test:2379"),
                format!("--listen-peer-urls={}://127.0.0.1:{}", peer_scheme(setup), ports.peer),
                format!("--initial-advertise-peer-urls={peer}"),
                format!("--initial-cluster={}", initial.join(",")),
                "--log-level=warn".to_owned(),
            ];
            arguments.extend(client_flags(setup, ports));
            arguments.extend_from_slice(&setup.flags);
            let log = dir.path().join(format!("m{n}.log"));
            let mut member = Member { program: program.to_owned(), arguments, log, ports, child: None };
            member.launch()?;
            members.push(member);
        }
        Ok(Self { members, dir })
    }

    /// A place for files of this cluster.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub fn client_port(&self, n: usize) -> u16 {
        self.members[n].ports.client
    }

    /// Where a member serves clients over TLS, if it was told to.
    pub fn client_tls_port(&self, n: usize) -> u16 {
        self.members[n].ports.client_tls
    }

    pub fn peer_port(&self, n: usize) -> u16 {
        self.members[n].ports.peer
    }

    pub fn size(&self) -> usize {
        self.members.len()
    }

    pub fn runs(&self, n: usize) -> bool {
        self.members[n].child.is_some()
    }

    /// The ids of the processes that run.
    pub fn processes(&self) -> impl Iterator<Item = u32> {
        self.members.iter().filter_map(|member| member.child.as_ref().map(Child::id))
    }

    /// Waits until every member that runs serves linearizable reads.
    pub async fn wait_until_ready(&mut self) -> Result<()> {
        for member in &mut self.members {
            member.wait_until_ready().await?;
        }
        Ok(())
    }

    pub async fn stop(&mut self, n: usize, how: End) -> Result<()> {
        self.members[n].stop(how).await
    }

    /// Whether a member ended that was not stopped, or is about to end: connections end before their process does.
    pub async fn crashed(&mut self) -> Result<bool> {
        let deadline = Instant::now() + CRASH_MAX;
        while Instant::now() < deadline {
            for child in self.members.iter_mut().filter_map(|member| member.child.as_mut()) {
                if child.try_wait()?.is_some() {
                    return Ok(true);
                }
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(false)
    }

    pub fn start(&mut self, n: usize) -> Result<()> {
        self.members[n].launch()
    }
}

fn peer_scheme(setup: &Setup) -> &'static str {
    if setup.tls.is_some() { "https" } else { "http" }
}

/// A single member never dials itself, so both sides can be given the same URL and have the same ids.
fn peer_url(setup: &Setup, ports: &Ports) -> String {
    if setup.members == 1 {
        format!("{}://m0.test:2380", peer_scheme(setup))
    } else {
        format!("{}://127.0.0.1:{}", peer_scheme(setup), ports.peer)
    }
}

fn client_flags(setup: &Setup, ports: Ports) -> Vec<String> {
    let plain = format!("http://127.0.0.1:{}", ports.client);
    let Some(certificate) = &setup.tls else { return vec![format!("--listen-client-urls={plain}")] };
    vec![
        // Where gRPC over TLS shares its port with HTTP, etcd serves it through Go's HTTP server, which is several times slower.
        format!("--listen-client-http-urls={plain}"),
        format!("--listen-client-urls=https://127.0.0.1:{}", ports.client_tls),
        format!("--cert-file={}", certificate.chain.display()),
        format!("--key-file={}", certificate.key.display()),
        "--peer-auto-tls".to_owned(),
    ]
}

/// Below those that outgoing connections get, as one of them could take a member's port while it is down.
const PORTS: Range<u16> = 10_000..32_000;

fn free_ports(members: usize) -> Result<Vec<Ports>> {
    let held: Vec<TcpListener> = (0..1000)
        .filter_map(|_| TcpListener::bind(("127.0.0.1", rand::random_range(PORTS))).ok())
        .take(members * 3)
        .collect();
    ensure!(held.len() == members * 3, "find {} free ports in {PORTS:?}: too many are in use", members * 3);
    let ports: Vec<u16> =
        held.iter().map(|listener| Ok(listener.local_addr()?.port())).collect::<Result<_>>()?;
    Ok(ports
        .chunks_exact(3)
        .map(|ports| Ports { client: ports[0], client_tls: ports[1], peer: ports[2] })
        .collect())
}

impl Member {
    fn launch(&mut self) -> Result<()> {
        let log = File::options().create(true).append(true).open(&self.log)?;
        let child = Command::new(&self.program)
            .args(&self.arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .with_context(|| format!("start {}", self.program.display()))?;
        self.child = Some(child);
        Ok(())
    }

    async fn stop(&mut self, how: End) -> Result<()> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        match how {
            End::Kill => child.kill()?,
            End::Term => {
                let pid = Pid::from_raw(i32::try_from(child.id())?).context("a process has a number")?;
                kill_process(pid, Signal::TERM)?;
            }
        }
        let deadline = Instant::now() + START_MAX;
        while child.try_wait()?.is_none() {
            if Instant::now() > deadline {
                child.kill()?;
                bail!("{} does not stop", self.program.display());
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    async fn wait_until_ready(&mut self) -> Result<()> {
        let deadline = Instant::now() + START_MAX;
        while self.child.is_some() && !self.serves().await {
            let ended = self.child.as_mut().is_some_and(|child| !matches!(child.try_wait(), Ok(None)));
            if ended || Instant::now() > deadline {
                let log = std::fs::read_to_string(&self.log).unwrap_or_default();
                let tail = log.lines().rev().take(LOG_LINES).collect::<Vec<_>>().join("\n  ");
                bail!("{} does not serve; its log, newest first:\n  {tail}", self.program.display());
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Whether it answers reads and the cluster has agreed on its version.
    async fn serves(&self) -> bool {
        let health = get(self.ports.client, "/readyz?exclude=data_corruption").await;
        let version = get(self.ports.client, "/version").await;
        matches!((health, version), (Ok(health), Ok(version))
            if health.starts_with("HTTP/1.1 200") && version.contains("\"etcdcluster\":\"3."))
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // It may have ended by itself, and a drop cannot return an error.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

async fn get(port: u16, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}
