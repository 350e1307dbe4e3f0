//! Collects the measurements for this replica's own health report.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;
use ollin_consensus::SigningLog;

use crate::chain_handles::ChainHandles;
use crate::fitness::{HealthReport, LeaveIntent};
use crate::signers::SigningFaults;

/// The interval between reads of the free disk space.
const DISK_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A collector of this replica's health data. It covers the L1 endpoints, the archiver, the clock, the disk and the signers.
pub(super) struct HealthCollector {
    /// The handles to L1, or `None` on a replica that does not read L1, such as a witness without L1 settings.
    chain: Option<ChainHandles>,
    log: SigningLog,
    directory: PathBuf,
    head: Option<u64>,
    head_delay_ms: Option<i64>,
    disk_free: Option<u64>,
    disk_read: Instant,
}

impl HealthCollector {
    pub(super) fn new(log: &SigningLog, chain: Option<&ChainHandles>, directory: PathBuf) -> Self {
        let (log, chain) = (log.clone(), chain.cloned());
        let disk_free = measure_free_bytes(&directory);
        Self { chain, log, directory, head: None, head_delay_ms: None, disk_free, disk_read: Instant::now() }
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
                self.head_delay_ms = Some(delay_ms(head.timestamp));
            }
            self.head = self.head.max(Some(number));
        }
        let (endpoints, l1_head) = (chain.rollup.endpoints(), head.map(|head| head.number.get()));
        let count = |number: usize| u16::try_from(number).unwrap_or(u16::MAX);
        // While a closing is pending, a leader can grant only if its time is undisputed, because it must close the slots first.
        let clock = chain.horizon.read();
        let needed_time = if self.log.awaits_closing() { clock.undisputed_time() } else { clock.time };
        HealthReport {
            // For a replica that builds blocks, a missing L1 head is reported as a separate problem, so it does not count here.
            can_grant: (head.is_none() && view.is_some()) || needed_time.is_some(),
            signs: SigningFaults::of(&self.log, chain).signs(),
            l1_endpoints: count(endpoints.len()),
            l1_endpoints_up: count(endpoints.iter().filter(|endpoint| endpoint.healthy).count()),
            l1_head,
            l1_head_delay_ms: self.head_delay_ms,
            // A replica without an archiver has nothing to sync, so it reports no lag.
            archiver_block: view.as_ref().map_or(l1_head, |view| view.synced_at.map(|head| head.number.get())),
            archiver_fault: view.is_some_and(|view| view.fault.is_some()),
            peers: chain.peers.as_ref().map(|peers| count(*peers.borrow())),
            ..own
        }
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
