//! One run of a cell: a fresh cluster of one of the servers, its load, and what that took.

use std::{
    path::{Path, PathBuf},
    slice,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use kvnode_proto::etcdserverpb::StatusRequest;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use servers::{Cluster, End, Setup};
use tokio::{process::Command, sync::Barrier, task::JoinSet, time::sleep};
use tokio_rustls::TlsConnector;

use crate::{
    connect::{Connection, certify},
    load::{Pace, Seat, fill, value, work},
    matrix::{Cell, Cores, Load, Transport},
    results::{Measure, Measures, quantile},
    usage::{Usage, disk_bytes, disk_written_bytes},
};

/// As etcd's documentation has it for its own figures.
const CLIENTS_OF_A_CONNECTION: usize = 10;

/// A server may have something to tidy up after its start, which is not what it does at rest.
const SETTLING: Duration = Duration::from_secs(5);

/// Rest lasts so many times as long as a load, as little happens.
const REST: u32 = 4;

/// Longer than any load.
const FOR_EVER: Duration = Duration::from_secs(3600);

/// Requests of etcd's load generator.
const BENCHMARK_PUTS: usize = 100_000;

/// Room for the largest load.
const QUOTA: &str = "--quota-backend-bytes=8589934592";

const MIB: f64 = 1_048_576.0;

/// Where runs take place.
pub struct Lab {
    pub scratch: PathBuf,
    /// etcd's load generator.
    pub benchmark: PathBuf,
    /// How long a load goes on.
    pub lasting: Duration,
    pub cores: [usize; 2],
}

/// The first two cores that this process may use.
pub fn two_cores() -> Result<[usize; 2]> {
    let allowed = sched_getaffinity(None)?;
    let mut cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
    match (cores.next(), cores.next()) {
        (Some(first), Some(second)) => Ok([first, second]),
        _ => bail!("servers and load generator want a core each, and this process may use only one"),
    }
}

/// Runs this thread, and what it starts from now on, on these cores.
fn settle_on(cores: &[usize]) -> Result<()> {
    let mut set = CpuSet::new();
    cores.iter().for_each(|core| set.set(*core));
    sched_setaffinity(None, &set).with_context(|| format!("run on the cores {cores:?}"))
}

impl Lab {
    /// One run of a cell with one of the servers.
    pub async fn run(&self, cell: &Cell, program: &Path) -> Result<Measures> {
        let tls = (cell.transport == Transport::Tls).then(|| certify(&self.scratch)).transpose()?;
        let (certificate, trust) = tls.unzip();
        let setup = Setup { members: cell.members, flags: vec![QUOTA.to_owned()], tls: certificate };
        let mut clusters = Vec::new();
        for _ in 0..cell.clusters {
            let mut cluster = self.start(cell, || Cluster::launch(program, &setup, &self.scratch))?;
            cluster.wait_until_ready().await?;
            clusters.push(cluster);
        }
        let leader = leader(&clusters[0], trust.as_ref()).await?;
        let connections = connect(cell, &clusters[0], leader, trust.as_ref()).await?;
        if !matches!(cell.load, Load::CatchUp | Load::Rest) {
            fill(&connections[0], cell).await?;
        }
        let mut measures = match cell.load {
            Load::Rest => self.rest(&clusters).await?,
            Load::CatchUp => self.catch_up(cell, &mut clusters[0], leader, &connections[0]).await?,
            Load::Benchmark => self.benchmark(cell, &clusters[0]).await?,
            _ => self.drive(cell, &clusters[0], &connections).await?,
        };
        let cluster = &mut clusters[0];
        if cell.load == Load::Fill {
            let began = Instant::now();
            for member in 0..cluster.size() {
                cluster.stop(member, End::Kill).await?;
                self.start(cell, || cluster.start(member))?;
            }
            cluster.wait_until_ready().await?;
            measures.insert(Measure::Restart, began.elapsed().as_secs_f64());
        }
        // More digits would be noise that fills the file of results.
        measures.values_mut().for_each(|value| *value = (*value * 1e4).round() / 1e4);
        Ok(measures)
    }

    /// Starts servers on their core, and goes on on that of the load generator.
    fn start<T>(&self, cell: &Cell, start: impl FnOnce() -> Result<T>) -> Result<T> {
        let (servers, generator) = match cell.cores {
            Cores::Apart => self.cores.split_at(1),
            Cores::Shared => (&self.cores[..], &self.cores[..]),
        };
        settle_on(servers)?;
        let started = start();
        settle_on(generator)?;
        started
    }

    async fn rest(&self, clusters: &[Cluster]) -> Result<Measures> {
        sleep(SETTLING).await;
        let meter = Meter::start(clusters)?;
        let lasting = self.lasting * REST;
        sleep(lasting).await;
        let members: usize = clusters.iter().map(Cluster::size).sum();
        let mut measures = meter.read(lasting.as_secs_f64() * members as f64)?;
        measures.retain(|measure, _| !matches!(measure, Measure::Rate | Measure::Generator));
        Ok(measures)
    }

    /// How long a follower that has missed all keys takes from its start until it answers a linearizable read.
    async fn catch_up(
        &self,
        cell: &Cell,
        cluster: &mut Cluster,
        leader: usize,
        to_leader: &Connection,
    ) -> Result<Measures> {
        let follower = (leader + 1) % cluster.size();
        cluster.stop(follower, End::Kill).await?;
        fill(to_leader, cell).await?;
        let began = Instant::now();
        self.start(cell, || cluster.start(follower))?;
        cluster.wait_until_ready().await?;
        Ok(Measures::from([(Measure::Restart, began.elapsed().as_secs_f64())]))
    }

    /// Has the clients of a cell, and those beside them, get ready, begin at once, and come to an end.
    async fn drive(&self, cell: &Cell, cluster: &Cluster, connections: &[Connection]) -> Result<Measures> {
        let (load_beside, beside) = cell.beside.unwrap_or((Load::Rest, 0));
        let (connections, connections_beside) = connections.split_at(connections.len() - beside);
        let gate = Arc::new(Barrier::new(cell.clients + beside + 1));
        let pace = match cell.load {
            Load::Fill => Pace::new(&gate, FOR_EVER, cell.new_keys() / cell.clients),
            _ => Pace::new(&gate, self.lasting, usize::MAX),
        };
        let mut clients = hire(cell.load, cell.clients, cell, connections, &pace, &Arc::default());
        let endless = Pace::new(&gate, FOR_EVER, usize::MAX);
        let streamed_bytes = Arc::default();
        let mut others = hire(load_beside, beside, cell, connections_beside, &endless, &streamed_bytes);
        tokio::select! {
            _ = gate.wait() => {}
            Some(ended) = clients.join_next() => bail!("a client ended before the load began: {ended:?}"),
            Some(ended) = others.join_next() => bail!("a client ended before the load began: {ended:?}"),
        }
        let meter = Meter::start(slice::from_ref(cluster))?;
        gate.wait().await;
        let mut times = Vec::new();
        while let Some(ended) = clients.join_next().await {
            times.extend(ended??.iter().map(|time| time.as_secs_f64() * 1e3));
        }
        if let Some(ended) = others.try_join_next() {
            bail!("what went on beside the load ended early: {ended:?}");
        }
        let streamed =
            streamed_bytes.load(Ordering::Relaxed) as f64 / MIB / meter.began.elapsed().as_secs_f64();
        let mut measures = meter.read(times.len() as f64)?;
        measures.extend((streamed > 0.0).then_some((Measure::Beside, streamed)));
        times.sort_by(f64::total_cmp);
        measures.extend([(Measure::P50, quantile(&times, 0.5)), (Measure::P99, quantile(&times, 0.99))]);
        Ok(measures)
    }

    /// Puts by etcd's own load generator, which tells itself how fast they were.
    async fn benchmark(&self, cell: &Cell, cluster: &Cluster) -> Result<Measures> {
        let meter = Meter::start(slice::from_ref(cluster))?;
        let output = Command::new(&self.benchmark)
            .arg(format!("--endpoints=127.0.0.1:{}", cluster.client_port(0)))
            .arg(format!("--clients={}", cell.clients))
            .arg(format!("--conns={}", cell.clients.div_ceil(CLIENTS_OF_A_CONNECTION)))
            .args(["--precise", "put", "--key-size=17", "--val-size=256"])
            .arg(format!("--key-space-size={}", cell.keys))
            .arg(format!("--total={BENCHMARK_PUTS}"))
            .output()
            .await
            .with_context(|| format!("run {}", self.benchmark.display()))?;
        let mut measures = meter.read(BENCHMARK_PUTS as f64)?;
        let text = String::from_utf8_lossy(&output.stdout);
        let told = told_by_benchmark(&text);
        measures.extend(told.with_context(|| format!("etcd's benchmark tells no result, but: {text}"))?);
        Ok(measures)
    }
}

/// As many clients as asked for, on their connections in turn.
fn hire(
    load: Load,
    clients: usize,
    cell: &Cell,
    connections: &[Connection],
    pace: &Pace,
    streamed_bytes: &Arc<AtomicUsize>,
) -> JoinSet<Result<Vec<Duration>>> {
    let seats = connections.iter().cycle().take(clients).cloned().enumerate();
    let (keys, value) = (cell.keys, value(cell));
    let seat = |(number, connection)| Seat {
        connection,
        number,
        of: clients,
        keys,
        value: value.clone(),
        streamed_bytes: streamed_bytes.clone(),
    };
    seats.map(seat).map(|seat| work(load, seat, pace.clone())).collect()
}

async fn open(cluster: &Cluster, member: usize, trust: Option<&TlsConnector>) -> Result<Connection> {
    let port = if trust.is_some() { cluster.client_tls_port(member) } else { cluster.client_port(member) };
    Connection::open(port, trust).await
}

/// The member that leads.
async fn leader(cluster: &Cluster, trust: Option<&TlsConnector>) -> Result<usize> {
    for member in 0..cluster.size() {
        let mut maintenance = open(cluster, member, trust).await?.maintenance();
        let status = maintenance.status(StatusRequest {}).await?.into_inner();
        if status.header.is_some_and(|header| header.member_id == status.leader) {
            return Ok(member);
        }
    }
    bail!("no member leads")
}

/// Connections to all members in turn, the leader first; the last ones for what goes on beside the load.
async fn connect(
    cell: &Cell,
    cluster: &Cluster,
    leader: usize,
    trust: Option<&TlsConnector>,
) -> Result<Vec<Connection>> {
    let beside = cell.beside.map_or(0, |(_, clients)| clients);
    let count = cell.clients.div_ceil(CLIENTS_OF_A_CONNECTION).max(1) + beside;
    let mut connections = Vec::new();
    for n in 0..count {
        connections.push(open(cluster, (leader + n) % cluster.size(), trust).await?);
    }
    Ok(connections)
}

/// What servers and load generator take from now on.
struct Meter<'a> {
    /// All on one disk.
    clusters: &'a [Cluster],
    began: Instant,
    servers: Usage,
    generator: Usage,
    disk_written_bytes: f64,
}

impl<'a> Meter<'a> {
    fn start(clusters: &'a [Cluster]) -> Result<Self> {
        // What was written before would otherwise reach the disk at some time, and count for this load.
        rustix::fs::sync();
        let generator = Usage::of([std::process::id()])?;
        let disk_written_bytes = disk_written_bytes(clusters[0].dir())?;
        let servers = Usage::of(clusters.iter().flat_map(Cluster::processes))?;
        Ok(Self { clusters, began: Instant::now(), servers, generator, disk_written_bytes })
    }

    fn read(self, requests: f64) -> Result<Measures> {
        let seconds = self.began.elapsed().as_secs_f64();
        ensure!(requests > 0.0, "no request was answered in {seconds:.1} s");
        let servers = Usage::of(self.clusters.iter().flat_map(Cluster::processes))?;
        let generator = Usage::of([std::process::id()])?;
        let disk: f64 = self.clusters.iter().map(|cluster| disk_bytes(cluster.dir())).sum::<Result<_>>()?;
        let cpu_micros =
            |after: Usage, before: Usage| (after.cpu_seconds - before.cpu_seconds) * 1e6 / requests;
        // Of a process Linux notes whole folios, of which a write may change one block.
        let written_bytes = disk_written_bytes(self.clusters[0].dir())? - self.disk_written_bytes;
        Ok(Measures::from([
            (Measure::Rate, requests / seconds),
            (Measure::Cpu, cpu_micros(servers, self.servers)),
            (Measure::Generator, cpu_micros(generator, self.generator)),
            (Measure::Written, written_bytes / requests),
            (Measure::Memory, servers.memory_bytes / MIB),
            (Measure::Disk, disk / MIB),
        ]))
    }
}

/// Rate and latencies from the text that etcd's `benchmark` prints.
fn told_by_benchmark(text: &str) -> Option<[(Measure, f64); 3]> {
    let after = |words: &str| {
        let (_, rest) = text.split_once(words)?;
        rest.split_whitespace().next()?.parse::<f64>().ok()
    };
    Some([
        (Measure::Rate, after("Requests/sec:")?),
        (Measure::P50, after(" 50% in ")? * 1e3),
        (Measure::P99, after(" 99% in ")? * 1e3),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_of_etcds_load_generator_is_read() {
        let text = "\nSummary:\n  Total:\t8.25 secs.\n  Requests/sec:\t12121.2\n\nLatency distribution:\n  \
                    50% in 0.0075 secs.\n  95% in 0.01 secs.\n  99% in 0.0125 secs.\n  99.9% in 0.5 secs.\n";
        let told = told_by_benchmark(text).unwrap();
        assert_eq!(told, [(Measure::Rate, 12121.2), (Measure::P50, 7.5), (Measure::P99, 12.5)]);
        assert_eq!(told_by_benchmark("Error: connection refused"), None);
    }
}
