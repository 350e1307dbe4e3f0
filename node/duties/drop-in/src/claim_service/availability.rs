//! Decides whether this replica serves a request, refuses it for good, or leaves it to another replica.

use std::time::{Duration, Instant};

use ollin_consensus::{DropIn, HoldError, HoldRefusal, LogError, NotReadyReason, RaftTimers, Refusal, runtime};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use parking_lot::Mutex;

use super::timeouts::PortTimeouts;

/// The pause after a probe that has reached the leader. The ports close only after at least 3 s without such a probe.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a probe that has failed.
const PROBE_BACKOFF: Duration = Duration::from_millis(200);

/// The state that decides whether this replica can serve official nodes. Its lock is held for a single read or update.
pub(super) struct ReplicaAvailability {
    log: DropIn,
    /// The configured timers, which the pace may exceed.
    timers: RaftTimers,
    last_leader_contact: Mutex<Option<Instant>>,
}

/// The reason why this replica cannot serve official nodes right now. They should use another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaUnavailable {
    #[error(transparent)]
    Log(#[from] NotReadyReason),
    #[error("this replica hears no leader")]
    NoLeader,
    #[error("this replica does not know the present: its clock disagrees with L1 or with a quorum")]
    TimeUnknown,
    #[error("this replica cannot judge the request, because neither L1 nor a quorum confirms its time: check its clock")]
    TimeUnconfirmed,
    #[error("this replica is draining")]
    Draining,
}

impl ReplicaAvailability {
    /// Creates the state. The replica is unavailable unless [`Self::keep_probing`] runs.
    pub(super) fn new(log: DropIn, timers: RaftTimers) -> Self {
        Self { log, timers, last_leader_contact: Mutex::default() }
    }

    pub(super) fn waits(&self) -> PortTimeouts {
        PortTimeouts::new(self.timers, self.log.pace())
    }

    /// Checks that this replica can accept new claims, given its verified `time`. Returns that time.
    pub(super) fn can_claim(&self, time: Option<Duration>) -> Result<Duration, ReplicaUnavailable> {
        self.can_finish()?;
        time.ok_or(ReplicaUnavailable::TimeUnknown)
    }

    /// Checks that this replica can serve the requests that follow a claim, such as the signer call and the `UPDATE`.
    ///
    /// A node does not retry these requests, so they are served even while draining, as long as the log is ready and has a
    /// leader.
    pub(super) fn can_finish(&self) -> Result<(), ReplicaUnavailable> {
        self.log.ready()?;
        if self.last_leader_contact.lock().is_some_and(|led| runtime::elapsed(led) < self.waits().leader) {
            Ok(())
        } else {
            Err(ReplicaUnavailable::NoLeader)
        }
    }

    /// Probes the connection to the leader in a loop, so that a failure is known before a node sends a request.
    pub(super) async fn keep_probing(&self) -> ! {
        loop {
            let Some(contact) = self.log.probe(runtime::now() + self.waits().request).await else {
                runtime::sleep(PROBE_BACKOFF).await;
                continue;
            };
            *self.last_leader_contact.lock() = Some(contact);
            runtime::sleep(PROBE_INTERVAL).await;
            // The heartbeats of this pause count too. Otherwise the pause would shorten the time that the ports wait for a leader.
            if let Some(contact) = self.log.time_since_leader_contact().and_then(|silence| runtime::now().checked_sub(silence)) {
                *self.last_leader_contact.lock() = Some(contact);
            }
        }
    }
}

/// Checks whether `slot` is more than one slot before `current`, so that its duties are refused for good (safety rule R26).
///
/// # Errors
/// [`ReplicaUnavailable::TimeUnconfirmed`] if the slot is over only by a time that neither L1 nor a quorum confirms.
pub(super) fn is_slot_over(slot: Slot, current: Slot, is_time_confirmed: impl Fn() -> bool) -> Result<bool, ReplicaUnavailable> {
    let is_over = slot.saturating_add(1) < current;
    if is_over && !is_time_confirmed() && !planted(Fault::RefusesByUnconfirmedTime) {
        return Err(ReplicaUnavailable::TimeUnconfirmed);
    }
    Ok(is_over)
}

/// Checks whether an error from the signing log means only that this replica is unavailable, so that a companion may try another
/// replica.
///
/// An unknown outcome counts as unavailability, because every request is safe to repeat. A verdict of the log is always final.
pub(crate) fn is_unavailability(error: &HoldError) -> bool {
    match error {
        LogError::NotLeader { .. } | LogError::Unknown { .. } | LogError::Halted { .. } => true,
        // A missing horizon means that the leader does not know the current time.
        LogError::Refused(HoldRefusal::TooEarly { horizon, .. }) => horizon.is_none(),
        LogError::Refused(HoldRefusal::Guard(refusal)) => matches!(**refusal, Refusal::Sealed),
        LogError::Refused(_) => false,
    }
}
