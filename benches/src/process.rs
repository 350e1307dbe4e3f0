//! Reads the memory use and CPU time of processes and threads.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

/// The unit of CPU times in `/proc` (`USER_HZ`), which is fixed on Linux.
const TICKS_PER_SECOND: u64 = 100;

/// Returns the highest resident memory that a process has had, in KiB.
pub(crate) fn peak_memory_kib(pid: u32) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).with_context(|| format!("no VmHWM of {pid}"))?;
    Ok(line.trim().trim_end_matches(" kB").parse()?)
}

/// Returns the CPU time that all threads of a process have used so far.
pub(crate) fn cpu_time(pid: u32) -> Result<Duration> {
    Ok(Statistics::read(pid)?.own)
}

/// Returns the CPU time that the calling thread has used so far, in microseconds.
pub(crate) fn thread_cpu_time_us() -> Result<u64> {
    let usage = getrusage(UsageWho::RUSAGE_THREAD)?;
    Ok((usage.user_time() + usage.system_time()).num_microseconds().try_into()?)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_use_and_cpu_time_of_the_current_process_are_read_as_nonzero() {
        let own = std::process::id();
        assert!(peak_memory_kib(own).unwrap() > 100);
        let until = std::time::Instant::now() + Duration::from_secs(5);
        while cpu_time(own).unwrap().is_zero() {
            assert!(std::time::Instant::now() < until);
        }
    }
}
