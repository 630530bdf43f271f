//! Runs simulated clusters: `storm FIRST END [FOLDER]` takes the seeds from FIRST to before END. With a FOLDER it writes each run
//! there for the robustness suite of etcd to judge, in a folder of its own.

use std::{env, path::Path, process::ExitCode};

use kvnode_sim::{ENOUGH_SEEDS, Judge, Sim, Violation, coverage, storm};

fn main() -> ExitCode {
    let mut arguments = env::args().skip(1);
    let mut number = || -> Option<u64> { arguments.next()?.parse().ok() };
    let (Some(first), Some(end)) = (number(), number()) else {
        eprintln!("usage: storm FIRST END [FOLDER]");
        return ExitCode::FAILURE;
    };
    match run(first, end, arguments.next().as_deref().map(Path::new)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Violation(what)) => {
            eprintln!("{what}");
            ExitCode::FAILURE
        }
    }
}

fn run(first: u64, end: u64, folder: Option<&Path>) -> Result<(), Violation> {
    let judge = if folder.is_some() { Judge::Etcd } else { Judge::Own };
    let report = |seed: u64, sim: &Sim| {
        let Some(folder) = folder else { return Ok(()) };
        let written = sim.report(&folder.join(seed.to_string()));
        written.map_err(|error| Violation(format!("seed {seed} is not written: {error}")))
    };
    let total = storm(first..end, judge, report)?;
    println!(
        "seeds {first} to {end}: {} simulated seconds, {} acknowledged writes",
        total.seconds, total.writes
    );
    if judge == Judge::Own && end - first >= ENOUGH_SEEDS { coverage(&total) } else { Ok(()) }
}
