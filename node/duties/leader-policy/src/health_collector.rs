//! Collects the measurements for this replica's own health report.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;
use ollin_consensus::SigningLog;

use crate::chain_handles::ChainHandles;
use crate::fitness::{HealthReport, LeaveIntent};
use crate::signers::SigningFaults;

/// The interval between reads of the free disk space.
const DISK_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The number of recent L1 blocks by whose delays the clock is judged.
const DELAY_SAMPLES: usize = 3;

/// A collector of this replica's health data. It covers the L1 endpoints, the archiver, the clock, the disk and the signers.
pub(super) struct HealthCollector {
    /// The handles to L1, or `None` on a replica that does not read L1, such as a witness without L1 settings.
    chain: Option<ChainHandles>,
    log: SigningLog,
    directory: PathBuf,
    head: Option<u64>,
    head_delays: HeadDelays,
    disk_free: Option<u64>,
    disk_read: Instant,
}

impl HealthCollector {
    pub(super) fn new(log: &SigningLog, chain: Option<&ChainHandles>, directory: PathBuf) -> Self {
        let (log, chain) = (log.clone(), chain.cloned());
        let disk_free = measure_free_bytes(&directory);
        Self { chain, log, directory, head: None, head_delays: HeadDelays::default(), disk_free, disk_read: Instant::now() }
    }

    /// Waits for the next update of the L1 head feed.
    pub(super) async fn changed(&mut self) {
        match &mut self.chain {
            Some(chain) => chain.head.changed().await,
            None => std::future::pending().await,
        }
    }

    /// Builds a health report from the current measurements.
    pub(super) fn report(&mut self, leaving: LeaveIntent) -> HealthReport {
        if self.disk_read.elapsed() >= DISK_POLL_INTERVAL {
            self.disk_read = Instant::now();
            self.disk_free = measure_free_bytes(&self.directory);
        }
        let own = HealthReport { can_grant: true, leaving, disk_free: self.disk_free, ..HealthReport::default() };
        let Some(chain) = &self.chain else { return own };
        let head = chain.head.latest();
        let view = chain.archiver.as_ref().map(|archiver| archiver.view().borrow().clone());
        if let Some(head) = head {
            let number = head.number.get();
            // Skip the first head, which may be old. Each later head was just produced, so its delay measures our clock's offset.
            if self.head.is_some_and(|known| known < number) {
                self.head_delays.add(delay_ms(head.timestamp));
            }
            self.head = Some(number);
        }
        let (endpoints, l1_head) = (chain.rollup.endpoints(), head.map(|head| head.number.get()));
        let schedule = chain.rollup.schedule();
        let next_block = view.as_ref().and_then(|view| schedule.slot_of_next_block(view.synced_at?.timestamp));
        let count = |number: usize| u16::try_from(number).unwrap_or(u16::MAX);
        HealthReport {
            // For a replica that builds blocks, a missing L1 head is reported as a separate problem, so it does not count here.
            can_grant: (head.is_none() && view.is_some()) || chain.horizon.read().allows_grants(&self.log),
            signs: SigningFaults::of(&self.log, chain).signs(),
            l1_endpoints: count(endpoints.len()),
            l1_endpoints_up: count(endpoints.iter().filter(|endpoint| endpoint.healthy).count()),
            l1_head,
            l1_head_age: head.map(|head| ollin_clock::now().saturating_sub(Duration::from_secs(head.timestamp))),
            l1_head_delay_ms: self.head_delays.least_ms(),
            // A replica without an archiver has nothing to sync, so it reports no lag.
            archiver_block: view.as_ref().map_or(l1_head, |view| view.synced_at.map(|head| head.number.get())),
            awaits_l1: view.is_some() && next_block < ollin_clock::slot_to_build(&schedule),
            archiver_fault: view.is_some_and(|view| view.fault.is_some()),
            peers: chain.peers.as_ref().map(|peers| count(*peers.borrow())),
            ..own
        }
    }
}

/// The delays, in milliseconds, with which this replica has seen the last L1 blocks.
#[derive(Debug, Default)]
struct HeadDelays(VecDeque<i64>);

impl HeadDelays {
    fn add(&mut self, delay_ms: i64) {
        self.0.truncate(DELAY_SAMPLES - 1);
        self.0.push_front(delay_ms);
    }

    /// Returns the least delay. An endpoint may deliver a single block late, whereas a wrong clock shifts every delay.
    fn least_ms(&self) -> Option<i64> {
        self.0.iter().copied().min()
    }
}

fn delay_ms(timestamp_s: u64) -> i64 {
    let now = ollin_clock::now().as_millis();
    i64::try_from(now).unwrap_or(i64::MAX).saturating_sub_unsigned(timestamp_s.saturating_mul(1000))
}

/// Returns the free space of the file system that holds `directory`, and exports it as a metric.
fn measure_free_bytes(directory: &PathBuf) -> Option<u64> {
    let stat = statvfs(directory).inspect_err(|error| tracing::warn!(%error, "free disk space cannot be read")).ok()?;
    let free = stat.blocks_available().saturating_mul(stat.fragment_size());
    metrics::gauge!("ollin_disk_free_bytes").set(free as f64);
    Some(free)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported_ms(delays_ms: &[i64]) -> Option<i64> {
        let mut delays = HeadDelays::default();
        delays_ms.iter().for_each(|delay_ms| delays.add(*delay_ms));
        delays.least_ms()
    }

    #[test]
    fn two_late_l1_blocks_are_not_taken_for_a_wrong_clock_but_three_are() {
        assert_eq!(reported_ms(&[1000, 3200, 4000]), Some(1000));
        assert_eq!(reported_ms(&[1000, 3200, 4000, 3500]), Some(3200));
    }

    #[test]
    fn a_clock_that_falls_behind_shows_with_the_next_l1_block() {
        assert_eq!(reported_ms(&[1000, 1100, -5000]), Some(-5000));
    }
}
