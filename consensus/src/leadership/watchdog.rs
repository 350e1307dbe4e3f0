//! Detects writes and syncs of the log that hang. The check runs on a dedicated thread, because a hung disk may block every other
//! task.

use std::thread;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::pace::{Pace, PaceKeeper};
use crate::runtime;
use crate::store::{FatalHandler, SyncClock};

/// The duration after which an unfinished write or sync makes this replica stop granting and give up leadership. The pace
/// extends it, because no other leader would do better while a quorum's disks are as slow.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The duration after which an unfinished write or sync of the log aborts the process. The service manager then restarts the
/// replica, which learns from the kernel what the disk really holds.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between polls while a write or sync is unfinished.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between polls otherwise. An operation that starts in between is seen long before `STALL_TIMEOUT`.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The longest gap between two of the watchdog's polls that counts in full as time spent waiting for the disk. A longer gap means
/// that the process or its machine was suspended, which must not count as a disk stall.
const MAX_COUNTED_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The watchdog's verdict on the disk. The disk is stalled if the oldest unfinished write or sync is older than `STALL_TIMEOUT`.
/// It is lost once the process has waited for longer than `ABORT_TIMEOUT`, not counting time in which the process was suspended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DiskHealth {
    Well,
    Stalled,
    Lost,
}

fn verdict(age: Duration, waited: Duration, pace: Pace) -> DiskHealth {
    if waited > ABORT_TIMEOUT {
        DiskHealth::Lost
    } else if age > pace.extend(STALL_TIMEOUT) {
        DiskHealth::Stalled
    } else {
        DiskHealth::Well
    }
}

/// Returns how long the process has waited for an unfinished disk operation. `before` is the result at the watchdog's previous
/// poll, and `gap` is the time since that poll. The gap is capped so that a suspension of the process does not count, and the
/// result never exceeds the operation's `age`.
fn waited(before: Duration, gap: Duration, age: Duration) -> Duration {
    age.min(before + gap.min(MAX_COUNTED_POLL_INTERVAL))
}

/// The time of the watchdog's previous poll, and how long the process had waited for the disk by then.
struct DiskObservation {
    at: Instant,
    waited: Duration,
}

/// A watchdog that polls the log's unfinished writes and syncs, reports a stalled disk, and aborts the process if the stall lasts
/// too long.
pub(crate) struct Watchdog {
    pub(crate) clock: SyncClock,
    pub(crate) pace: PaceKeeper,
    pub(crate) stalled: watch::Sender<bool>,
    pub(crate) fatal: FatalHandler,
    pub(crate) stop: CancellationToken,
}

impl Watchdog {
    /// Starts polling until `stop` is cancelled. Polling runs on a dedicated thread, or in the returned future if `in_task` is
    /// set, because the simulation has no threads.
    pub(crate) fn start(self, in_task: bool) -> std::io::Result<BoxFuture<'static, ()>> {
        let mut last = DiskObservation { at: runtime::now(), waited: Duration::ZERO };
        if in_task {
            return Ok(Box::pin(async move {
                loop {
                    tokio::select! {
                        biased;
                        () = self.stop.cancelled() => return,
                        () = runtime::sleep(self.poll_interval()) => if !self.poll(&mut last) { return },
                    }
                }
            }));
        }
        let run = move || {
            while !self.stop.is_cancelled() && self.poll(&mut last) {
                thread::sleep(self.poll_interval());
            }
        };
        thread::Builder::new().name("raft-watchdog".to_owned()).spawn(run)?;
        Ok(Box::pin(std::future::ready(())))
    }

    fn poll_interval(&self) -> Duration {
        if self.clock.age().is_some() || *self.stalled.borrow() { POLL_INTERVAL } else { IDLE_POLL_INTERVAL }
    }

    /// Checks the disk once and updates the `stalled` flag. Returns false if the disk is considered lost and polling should stop.
    fn poll(&self, last: &mut DiskObservation) -> bool {
        let (now, age) = (runtime::now(), self.clock.age().unwrap_or_default());
        *last = DiskObservation { at: now, waited: waited(last.waited, now.saturating_duration_since(last.at), age) };
        self.pace.note_disk_wait(last.waited);
        let verdict = verdict(age, last.waited, self.pace.get());
        let changed = self.stalled.send_if_modified(|stalled| {
            let changed = *stalled != (verdict != DiskHealth::Well);
            *stalled = verdict != DiskHealth::Well;
            changed
        });
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        match verdict {
            DiskHealth::Well if changed => tracing::warn!("log writes complete again: this replica may resume granting"),
            DiskHealth::Stalled if changed => {
                metrics::counter!("ollin_log_sync_stalls_total").increment(1);
                tracing::error!(
                    age_ms,
                    "a write or sync of the log is hanging: this replica grants nothing and gives up leadership"
                );
            }
            DiskHealth::Lost => {
                (self.fatal)(&format!(
                    "a write or sync of the log has not ended for {age_ms} ms; look at the disk and its controller"
                ));
                return false;
            }
            DiskHealth::Well | DiskHealth::Stalled => {}
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_counts_as_stalled_after_one_second_and_as_lost_after_ten() {
        let of = |ms| verdict(Duration::from_millis(ms), Duration::from_millis(ms), Pace::QUICK);
        assert_eq!([of(0), of(1_000)], [DiskHealth::Well; 2]);
        assert_eq!([of(1_001), of(10_000)], [DiskHealth::Stalled; 2]);
        assert_eq!(of(10_001), DiskHealth::Lost);
    }

    #[test]
    fn the_pace_delays_a_stall_but_not_the_abort() {
        let of = |ms| verdict(Duration::from_millis(ms), Duration::from_millis(ms), Pace::of_step(Duration::MAX));
        assert_eq!([of(8_000), of(9_000), of(10_001)], [DiskHealth::Well, DiskHealth::Stalled, DiskHealth::Lost]);
    }

    #[test]
    fn a_process_pause_does_not_count_towards_declaring_the_disk_lost() {
        let seconds = Duration::from_secs;
        let woke = waited(Duration::ZERO, seconds(24), seconds(24));
        assert_eq!((woke, verdict(seconds(24), woke, Pace::QUICK)), (MAX_COUNTED_POLL_INTERVAL, DiskHealth::Stalled));
        assert_eq!(waited(seconds(9), POLL_INTERVAL, seconds(33)), seconds(9) + POLL_INTERVAL);
        assert_eq!(waited(seconds(9), POLL_INTERVAL, POLL_INTERVAL), POLL_INTERVAL, "another one is the oldest now");
    }
}
