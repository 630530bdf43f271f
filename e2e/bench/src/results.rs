//! What was measured, and what it says: runs as lines of JSON, their medians and quartiles, and kvnode held against etcd.

use std::collections::BTreeMap;

#[cfg(test)]
use anyhow::Context;
use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::matrix::Cell;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Server {
    Kvnode,
    Etcd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Measure {
    Rate,
    Beside,
    P50,
    P99,
    Cpu,
    Written,
    Memory,
    Disk,
    Restart,
    Generator,
}

pub type Measures = BTreeMap<Measure, f64>;

impl Measure {
    /// What it is called, and its unit.
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Rate => ("requests", "/s"),
            Self::Beside => ("streamed meanwhile", " MiB/s"),
            Self::P50 => ("median latency", " ms"),
            Self::P99 => ("p99 latency", " ms"),
            Self::Cpu => ("server CPU a request", " µs"),
            Self::Written => ("written a request", " B"),
            Self::Memory => ("memory", " MiB"),
            Self::Disk => ("disk", " MiB"),
            Self::Restart => ("restart after a kill", " s"),
            Self::Generator => ("load generator's CPU a request", " µs"),
        }
    }

    /// How many times better kvnode is than etcd at this ratio of the two; nothing can be said of the load generator.
    pub fn advantage(self, ratio: f64) -> f64 {
        match self {
            Self::Rate | Self::Beside => ratio,
            Self::Generator => 1.0,
            _ => 1.0 / ratio,
        }
    }
}

/// Who was measured where.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct About {
    pub kvnode: String,
    pub etcd: String,
    pub machine: String,
    pub seconds: f64,
    /// Of each server in each cell.
    pub runs: usize,
}

/// One run of a cell.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Run {
    pub cell: String,
    pub server: Server,
    pub measures: Measures,
}

/// All that a page shows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Results {
    pub about: About,
    pub runs: Vec<Run>,
}

impl Results {
    /// Reads what [`Self::write`] wrote, to see whether the page still shows it.
    #[cfg(test)]
    pub fn read(text: &str) -> Result<Self> {
        let mut lines = text.lines();
        let about =
            serde_json::from_str(lines.next().unwrap_or_default()).context("read who was measured")?;
        let runs =
            lines.map(|line| serde_json::from_str(line).with_context(|| format!("read the run {line}")));
        Ok(Self { about, runs: runs.collect::<Result<_>>()? })
    }

    /// One line that says who was measured, then a line for each run.
    pub fn write(&self) -> Result<String> {
        let mut text = serde_json::to_string(&self.about)? + "\n";
        for run in &self.runs {
            text += &(serde_json::to_string(run)? + "\n");
        }
        Ok(text)
    }

    /// kvnode and etcd in one measure of a cell, if both were measured.
    pub fn compare(&self, cell: &Cell, measure: Measure) -> Option<Comparison> {
        let name = cell.to_string();
        let of = |server| {
            let runs = self.runs.iter().filter(|run| run.server == server && run.cell == name);
            Spread::of(runs.filter_map(|run| run.measures.get(&measure).copied()).collect())
        };
        Some(Comparison { kvnode: of(Server::Kvnode)?, etcd: of(Server::Etcd)? })
    }
}

/// Quartiles of several runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    pub low: f64,
    pub median: f64,
    pub high: f64,
}

impl Spread {
    fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let quartile = |share| quantile(&values, share);
        (!values.is_empty()).then(|| Self {
            low: quartile(0.25),
            median: quartile(0.5),
            high: quartile(0.75),
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Comparison {
    pub kvnode: Spread,
    pub etcd: Spread,
}

impl Comparison {
    /// kvnode : etcd. Two zeros are equal.
    pub fn ratio(&self) -> f64 {
        if self.kvnode.median == self.etcd.median { 1.0 } else { self.kvnode.median / self.etcd.median }
    }

    /// Whether the middle halves of the runs overlap, so that the difference may be chance.
    pub fn overlaps(&self) -> bool {
        self.kvnode.low <= self.etcd.high && self.etcd.low <= self.kvnode.high
    }
}

/// The value below which that share of sorted values lies, between two of them if it falls there; 0 of none.
pub fn quantile(sorted: &[f64], share: f64) -> f64 {
    let Some(last) = sorted.len().checked_sub(1) else { return 0.0 };
    let place = last as f64 * share;
    let (below, above) = (sorted[place.floor() as usize], sorted[place.ceil() as usize]);
    below + (above - below) * place.fract()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::matrix::CELLS;

    #[test]
    fn quantiles_lie_between_values() {
        assert_eq!(quantile(&[], 0.5), 0.0);
        assert_eq!(quantile(&[7.0], 0.99), 7.0);
        assert_eq!(quantile(&[1.0, 2.0, 3.0, 5.0], 0.5), 2.5);
        assert_eq!(quantile(&[1.0, 2.0, 3.0, 5.0], 0.75), 3.5);
        assert_eq!(quantile(&[1.0, 2.0, 3.0, 5.0], 1.0), 5.0);
    }

    #[test]
    fn runs_are_read_as_written_and_compared_by_their_medians() {
        let run = |server, rate| Run {
            cell: CELLS[0].to_string(),
            server,
            measures: Measures::from([(Measure::Rate, rate)]),
        };
        let runs =
            [(Server::Kvnode, 30.0), (Server::Etcd, 10.0), (Server::Etcd, 30.0), (Server::Kvnode, 60.0)];
        let results =
            Results { runs: runs.map(|(server, rate)| run(server, rate)).to_vec(), ..Results::default() };
        assert_eq!(Results::read(&results.write().unwrap()).unwrap(), results);
        let rate = results.compare(&CELLS[0], Measure::Rate).unwrap();
        assert_eq!(rate.kvnode, Spread { low: 37.5, median: 45.0, high: 52.5 });
        assert_eq!(rate.ratio(), 2.25);
        assert!(!rate.overlaps());
        assert_eq!(results.compare(&CELLS[0], Measure::Cpu), None);
        assert_eq!(results.compare(&CELLS[1], Measure::Rate), None);
    }

    #[test]
    fn less_is_better_except_of_requests() {
        assert_eq!(Measure::Rate.advantage(2.0), 2.0);
        assert_eq!(Measure::Cpu.advantage(0.5), 2.0);
        let nothing = Spread { low: 0.0, median: 0.0, high: 0.0 };
        assert_eq!(Comparison { kvnode: nothing, etcd: nothing }.ratio(), 1.0);
    }
}
