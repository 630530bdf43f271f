//! What processes take from the machine, and what machine it is, as the kernel tells it.

use std::{
    fs::{self, File},
    io::Write,
    path::Path,
    time::Instant,
};

use anyhow::{Context, Result};
use rustix::{
    fs::{fdatasync, major, minor},
    param::clock_ticks_per_second,
};

use crate::results::quantile;

/// How often a disk is asked how long it takes.
const SYNCS: usize = 50;

/// What processes took since they started, all together.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// With that of their children that ended.
    pub cpu_seconds: f64,
    /// Now.
    pub memory_bytes: f64,
}

impl Usage {
    pub fn of(processes: impl IntoIterator<Item = u32>) -> Result<Self> {
        let mut all = Self::default();
        for process in processes {
            let read = |name: &str| {
                let path = format!("/proc/{process}/{name}");
                fs::read_to_string(&path).with_context(|| format!("read {path}"))
            };
            let missing = || format!("/proc/{process} lacks a figure that Linux gives");
            let ticks = cpu_ticks(&read("stat")?).with_context(missing)?;
            all.cpu_seconds += ticks / clock_ticks_per_second() as f64;
            all.memory_bytes += field(&read("status")?, "VmRSS").with_context(missing)? * 1024.0;
        }
        Ok(all)
    }
}

/// User and system time, own and of children that ended: fields 14 to 17 of `stat`. The second field may hold anything,
/// but ends with the last bracket.
fn cpu_ticks(stat: &str) -> Option<f64> {
    let (_, fields) = stat.rsplit_once(") ")?;
    let ticks: Vec<f64> = fields.split(' ').skip(11).take(4).filter_map(|ticks| ticks.parse().ok()).collect();
    (ticks.len() == 4).then(|| ticks.iter().sum())
}

/// The number after a name, without its unit.
fn field(text: &str, name: &str) -> Option<f64> {
    text_field(text, name)?.split(' ').next()?.parse().ok()
}

fn text_field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(found, _)| found.trim() == name).map(|(_, value)| value.trim())
}

/// Bytes that a folder takes on disk.
pub fn disk_bytes(folder: &Path) -> Result<f64> {
    use std::os::unix::fs::MetadataExt;

    let mut bytes = 0.0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        // A running server removes files, too.
        let Ok(metadata) = entry.metadata() else { continue };
        bytes +=
            if metadata.is_dir() { disk_bytes(&entry.path())? } else { metadata.blocks() as f64 * 512.0 };
    }
    Ok(bytes)
}

/// Bytes that the disk under a folder has written since the machine began.
pub fn disk_written_bytes(folder: &Path) -> Result<f64> {
    use std::os::unix::fs::MetadataExt;

    let device = fs::metadata(folder)?.dev();
    let path = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
    let stat =
        fs::read_to_string(&path).with_context(|| format!("read {path}; --scratch has to be on a disk"))?;
    let sectors =
        sectors_written(&stat).with_context(|| format!("{path} lacks a figure that Linux gives"))?;
    Ok(sectors * 512.0)
}

fn sectors_written(stat: &str) -> Option<f64> {
    stat.split_whitespace().nth(6)?.parse().ok()
}

/// The machine in a line: readers compare it with their own.
pub fn machine(scratch: &Path) -> Result<String> {
    let processor = fs::read_to_string("/proc/cpuinfo")?;
    let model = text_field(&processor, "model name").unwrap_or(std::env::consts::ARCH);
    let memory = field(&fs::read_to_string("/proc/meminfo")?, "MemTotal").unwrap_or_default();
    let cores = std::thread::available_parallelism()?;
    let sync = sync_millis(scratch)?;
    Ok(format!(
        "{model}, {cores} cores, {:.0} GiB; an fdatasync takes {sync:.2} ms",
        memory / f64::from(1 << 20)
    ))
}

/// How long the disk takes until 4 KiB more are safe.
fn sync_millis(scratch: &Path) -> Result<f64> {
    let path = scratch.join("sync");
    let mut file = File::create(&path)?;
    let mut times = Vec::new();
    for _ in 0..SYNCS {
        file.write_all(&[1; 4096])?;
        let began = Instant::now();
        fdatasync(&file)?;
        times.push(began.elapsed().as_secs_f64() * 1e3);
    }
    fs::remove_file(&path)?;
    times.sort_by(f64::total_cmp);
    Ok(quantile(&times, 0.5))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_of_the_kernel_are_read() {
        let stat = "7 (a) b) c) S 1 7 7 0 -1 4194560 100 200 0 0 31 12 5 2 20 0 9 0 100 1000 50";
        assert_eq!(cpu_ticks(stat), Some(50.0));
        assert_eq!(cpu_ticks("7 (a) S 1"), None);
        assert_eq!(field("VmHWM:\t  9 kB\nVmRSS:\t  512 kB\n", "VmRSS"), Some(512.0));
        assert_eq!(field("VmHWM: 9 kB\n", "VmRSS"), None);
        let disk =
            "   33011     9021  3054426     7812   541254   320431 90112344   218771        0   199980";
        assert_eq!(sectors_written(disk), Some(90_112_344.0));
    }

    #[test]
    fn this_very_process_takes_something() {
        let usage = Usage::of([std::process::id()]).unwrap();
        assert!(usage.memory_bytes > 0.0, "{usage:?}");
    }
}
