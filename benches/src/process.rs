//! Reads a process's memory use, CPU time and disk writes from `/proc`.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

/// The unit of CPU times in `/proc` (`USER_HZ`), which is fixed on Linux.
const TICKS_PER_SECOND: u64 = 100;

/// The current and the peak resident memory of a process, in KiB.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcessMemory {
    pub(crate) resident_kib: u64,
    pub(crate) peak_kib: u64,
}

/// Returns the current and the peak resident memory of a process.
pub(crate) fn memory(pid: u32) -> Result<ProcessMemory> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name)).with_context(|| format!("no {name} of {pid}"))?;
        Ok::<_, anyhow::Error>(line.trim().trim_end_matches(" kB").parse()?)
    };
    Ok(ProcessMemory { resident_kib: field("VmRSS:")?, peak_kib: field("VmHWM:")? })
}

/// Returns the CPU time that all threads of a process have used so far.
pub(crate) fn cpu_time(pid: u32) -> Result<Duration> {
    Ok(Statistics::read(pid)?.own)
}

/// Returns the CPU time of a process and of all its descendants, including descendants that have exited.
pub(crate) fn cpu_time_with_children(pid: u32) -> Result<Duration> {
    let pids = fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    // A process may exit after it was listed, so read errors are ignored.
    let all: BTreeMap<u32, Statistics> = pids.filter_map(|pid| Some((pid, Statistics::read(pid).ok()?))).collect();
    let descends =
        |from: u32| std::iter::successors(Some(from), |pid| Some(all.get(pid)?.parent)).take(all.len()).any(|one| one == pid);
    Ok(all.iter().filter(|(pid, _)| descends(**pid)).map(|(_, process)| process.own + process.of_ended_children).sum())
}

struct Statistics {
    parent: u32,
    own: Duration,
    of_ended_children: Duration,
}

impl Statistics {
    fn read(pid: u32) -> Result<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // The second field is the process name, which may contain spaces and parentheses. Parsing starts after it, at the
        // third field.
        let fields: Vec<&str> = stat.rsplit_once(") ").context("a process's statistics")?.1.split(' ').collect();
        let field = |number: usize| anyhow::Ok(fields.get(number - 3).context("a process's statistics")?.parse::<u64>()?);
        let time = |user: usize| anyhow::Ok(Duration::from_millis((field(user)? + field(user + 1)?) * 1000 / TICKS_PER_SECOND));
        Ok(Self { parent: field(4)?.try_into()?, own: time(14)?, of_ended_children: time(16)? })
    }
}

/// Returns the number of bytes that a process has caused to be written to disk.
pub(crate) fn bytes_written(pid: u32) -> Result<u64> {
    let io = fs::read_to_string(format!("/proc/{pid}/io"))?;
    let line = io.lines().find_map(|line| line.strip_prefix("write_bytes: ")).context("a process's writes")?;
    Ok(line.trim().parse()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_use_and_cpu_time_of_the_current_process_are_read_as_nonzero() {
        let own = std::process::id();
        let memory = memory(own).unwrap();
        assert!(memory.resident_kib > 100 && memory.peak_kib >= memory.resident_kib);
        let until = std::time::Instant::now() + Duration::from_secs(5);
        while cpu_time(own).unwrap().is_zero() {
            assert!(std::time::Instant::now() < until);
        }
    }
}
