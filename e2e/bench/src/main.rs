//! Measures kvnode beside real etcd and writes a page about it.
//!
//! [`matrix`] says what is measured, [`run`] measures one cell with one server, [`load`] is what the clients do, [`results`]
//! holds the two against each other, and [`page`] shows it.
//!
//! Never: measures in a test.

mod connect;
mod load;
mod matrix;
mod page;
mod plot;
mod results;
mod run;
mod usage;

use std::{
    path::{Path, PathBuf},
    process::{Command, ExitCode},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use clap::Parser;
use tokio::time::timeout;

use matrix::{CELLS, Cell};
use results::{About, Measure, Results, Run, Server};
use run::{Lab, two_cores};

/// Measures kvnode beside etcd.
#[derive(Parser)]
struct Arguments {
    /// Only the cells whose name contains this.
    #[arg(long, default_value = "")]
    only: String,
    /// Not the cells whose name contains this.
    #[arg(long)]
    without: Option<String>,
    /// Only the cells of the headline table, each for a shorter time.
    #[arg(long)]
    quick: bool,
    /// How long a load lasts; 5 seconds, or 3 if it has to be quick.
    #[arg(long)]
    seconds: Option<f64>,
    /// How often the servers take their turns, which are two runs of each; twice, or once if it has to be quick.
    #[arg(long)]
    rounds: Option<usize>,
    /// The folder of documents to write the page into.
    #[arg(long)]
    publish: Option<PathBuf>,
    /// The commit that kvnode was built from.
    #[arg(long, default_value = "unknown")]
    commit: String,
    #[arg(long, env = "ETCD", default_value = "etcd")]
    etcd: PathBuf,
    #[arg(long, env = "KVNODE", default_value = "target/release/kvnode")]
    kvnode: PathBuf,
    /// etcd's load generator.
    #[arg(long, env = "BENCHMARK", default_value = "benchmark")]
    benchmark: PathBuf,
    /// Where data lies meanwhile: on the disk that is to be measured.
    #[arg(long, default_value = "target")]
    scratch: PathBuf,
}

impl Arguments {
    fn wants(&self, cell: &Cell) -> bool {
        let name = cell.to_string();
        let is_left_out = self.without.as_ref().is_some_and(|words| name.contains(words));
        name.contains(&self.only) && !is_left_out && (cell.headline || !self.quick)
    }
}

/// What drifts while a cell is measured meets both alike.
const ORDER: [Server; 4] = [Server::Kvnode, Server::Etcd, Server::Etcd, Server::Kvnode];

/// Longer than the longest load takes on a slow disk.
const RUN_MAX: Duration = Duration::from_secs(1200);

/// What a line of progress tells.
const TOLD: [Measure; 6] =
    [Measure::Rate, Measure::Beside, Measure::P99, Measure::Cpu, Measure::Memory, Measure::Restart];

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let cells: Vec<&Cell> = CELLS.iter().filter(|cell| arguments.wants(cell)).collect();
    ensure!(!cells.is_empty(), "no cell is called {:?}; e2e/bench/src/matrix.rs lists them", arguments.only);
    let (rounds, seconds) = if arguments.quick { (1, 3.0) } else { (2, 5.0) };
    let (rounds, seconds) = (arguments.rounds.unwrap_or(rounds), arguments.seconds.unwrap_or(seconds));
    let about = About {
        kvnode: format!("{}, commit {}", version(&arguments.kvnode, "kvnode Version: ")?, arguments.commit),
        etcd: version(&arguments.etcd, "etcd Version: ")?,
        machine: usage::machine(&arguments.scratch)?,
        seconds,
        runs: 2 * rounds,
    };
    println!("kvnode {}, etcd {}\n{}", about.kvnode, about.etcd, about.machine);
    let lab = Lab {
        scratch: arguments.scratch,
        benchmark: arguments.benchmark,
        lasting: Duration::from_secs_f64(seconds),
        cores: two_cores()?,
    };
    let mut results = Results { about, runs: Vec::new() };
    let (began, mut failed) = (Instant::now(), false);
    for (cell, done) in cells.iter().zip(1..) {
        for server in ORDER.repeat(rounds) {
            let program = if server == Server::Kvnode { &arguments.kvnode } else { &arguments.etcd };
            let run = timeout(RUN_MAX, lab.run(cell, program)).await;
            match run.unwrap_or_else(|_| Err(anyhow!("no end after {RUN_MAX:?}"))) {
                Ok(measures) => results.runs.push(Run { cell: cell.to_string(), server, measures }),
                Err(error) => {
                    failed = true;
                    println!("{cell}: {server:?} failed: {error:#}");
                }
            }
        }
        let left = began.elapsed().as_secs_f64() / f64::from(done) * (cells.len() as f64 - f64::from(done));
        println!("[{done}/{}, {:.0} min left] {cell}: {}", cells.len(), left / 60.0, told(&results, cell));
        if let Some(docs) = &arguments.publish {
            page::publish(docs, &results)?;
        }
    }
    Ok(if failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn told(results: &Results, cell: &Cell) -> String {
    let line = TOLD.into_iter().filter_map(|measure| {
        let both = results.compare(cell, measure)?;
        let (what, unit) = measure.words();
        Some(format!(
            "{what} {}{unit} ({} of etcd's)",
            page::figure(both.kvnode.median),
            page::ratio(measure, &both)
        ))
    });
    line.collect::<Vec<_>>().join(", ")
}

/// The version after these words in what a program prints about itself.
fn version(program: &Path, words: &str) -> Result<String> {
    let output = Command::new(program).arg("--version").output();
    let output = output.with_context(|| format!("run {}", program.display()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.lines().find_map(|line| line.strip_prefix(words));
    Ok(version.with_context(|| format!("{} does not tell its version", program.display()))?.to_owned())
}
