//! The leader's handling of requests from official nodes, which any replica may receive and relay to it.

use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_guard::{Duty, Refusal};
use ollin_protocol::official::Family;
use openraft::ReadPolicy;
use tokio::sync::mpsc;

use super::{HoldError, SigningLog, UnknownAttester};
use crate::log_error::LogError;
use crate::runtime;
use crate::state::holder::{HoldRefusal, HoldRequest};
use crate::state::relayed::{self, PendingRelay, RelayReceipt, RelayedRequest, RollupRequest};
use crate::state::rollup_command::RollupCommand;
use crate::state::rollup_state::RollupKey;
use crate::state::submission;

/// The time that the leader may spend on one request that was relayed for an official node. The pace stretches it.
const RELAY_TIMEOUT: Duration = Duration::from_secs(3);

impl SigningLog {
    /// Handles relayed requests until the log stops. Runs them concurrently, so that one disk sync can cover the claims of a
    /// whole committee.
    pub(super) async fn serve_relayed_requests(&self, mut relays: mpsc::Receiver<PendingRelay>) {
        let mut at_work = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                () = self.inner.stop.cancelled() => return,
                Some(()) = at_work.next() => {}
                Some(pending_relay) = relays.recv(), if at_work.len() < relayed::RELAY_QUEUE_CAPACITY => at_work.push(self.serve_relayed_request(pending_relay)),
            }
        }
    }

    async fn serve_relayed_request(&self, (relayed, answer): PendingRelay) {
        if let Some(receipt) = self.receipt(relayed).await {
            // A failed send is ignored. The caller may have gone away, and the outcome is in the log.
            drop(answer.send(receipt));
        }
    }

    async fn receipt(&self, relayed: RelayedRequest) -> Option<RelayReceipt> {
        self.inner.role.borrow().active_term()?;
        let refusal = match self.execute_relayed_request(relayed, runtime::now() + self.pace().stretch(RELAY_TIMEOUT)).await {
            Ok(()) => None,
            Err(LogError::Refused(refusal)) => Some(refusal),
            Err(LogError::NotLeader { .. } | LogError::Unknown { .. } | LogError::Halted { .. }) => return None,
        };
        // Read the applied position and the demands to close slots under one lock. A `Close` command is then either still
        // pending, or comes before the position that the requesting replica waits for (R7).
        let state = self.inner.state.read();
        let applied = state.applied().filter(|_| !self.closing_is_demanded(&state))?;
        Some(RelayReceipt { applied, refusal })
    }

    async fn execute_relayed_request(&self, relayed: RelayedRequest, deadline: Instant) -> Result<(), HoldError> {
        // If no family is declared, some member may still run a release that halts on these commands (R13).
        let family = self.inner.state.read().require_family().map_err(HoldRefusal::from)?;
        if let Some(command) = self.due_stop_command(&relayed) {
            return self.inner.writer.submit(submission::stop(command), deadline).await;
        }
        let Some((key, request)) = relayed.into_write() else { return self.confirm_leadership(deadline).await };
        if self.inner.state.read().rollup(key).address().is_none() && key != RollupKey::First {
            return Err(HoldRefusal::from(Refusal::Sealed).into());
        }
        let command = match request {
            RollupRequest::Hold(hold, None) => return self.submit_hold(key, hold, family, deadline).await,
            RollupRequest::Hold(hold, Some(login)) => {
                return self.submit_hold(key, hold.with_login(login), family, deadline).await;
            }
            RollupRequest::GiveBack { duty, token } => RollupCommand::GiveBack { duty, token },
            RollupRequest::Update { duty, root, signature } => RollupCommand::Update { duty, root, signature },
            RollupRequest::Signature { duty, root, signature } => RollupCommand::RecordSignature { duty, root, signature },
        };
        self.inner.writer.submit(submission::record(key, command), deadline).await
    }

    /// Writes an official node's claim to the log, if it passes the checks that only the leader makes.
    async fn submit_hold(&self, key: RollupKey, hold: HoldRequest, family: Family, deadline: Instant) -> Result<(), HoldError> {
        self.admit_hold(key, &hold, family.slots_ahead())?;
        if let Some(report) = self.unknown_attester(key, &hold) {
            self.inner.unknown_attesters.push(report);
        }
        self.require_allowed(key, &hold, deadline).await?;
        let pending = &self.inner.pending_later_claims;
        if family.has_one_builder() {
            pending.lock().add(key, &hold);
        }
        let outcome = self.inner.writer.submit(submission::hold(key, hold.clone()), deadline).await?;
        pending.lock().remove(key, &hold);
        Ok(outcome?)
    }

    /// Returns a report if the claim's attester was never bound. Only the first rollup knows every released attester.
    fn unknown_attester(&self, key: RollupKey, hold: &HoldRequest) -> Option<UnknownAttester> {
        let (state, Duty { attester, slot, .. }) = (self.inner.state.read(), hold.duty);
        let holder = hold.holder.as_ref().filter(|_| state.guard().attester(&attester).is_none())?;
        Some(UnknownAttester { rollup: state.rollup(key).address()?, attester, login: holder.login.clone(), slot })
    }

    /// Confirms with a quorum that this replica is still the leader. Without this check, a leader that resumes after a pause
    /// would respond from an outdated state, or compute a slot limit from an outdated time.
    ///
    /// # Errors
    /// [`LogError::NotLeader`], also if no quorum has answered by `deadline`, or [`LogError::Halted`].
    pub async fn confirm_leadership<R>(&self, deadline: Instant) -> Result<(), LogError<R>> {
        if let Some(reason) = self.inner.shared.halt.reason() {
            return Err(LogError::Halted { reason });
        }
        let confirmed = runtime::timeout_at(deadline, self.inner.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await;
        if matches!(confirmed, Ok(Ok(_))) { Ok(()) } else { Err(self.inner.writer.not_leader()) }
    }

    /// Refuses a claim that would let a second official node build the slot (safety rule R28), or for which the slot has no room.
    ///
    /// The refusal is reported as [`HoldRefusal::Held`] (another node holds the duty), because relaying replicas of every release
    /// can decode that variant.
    async fn require_allowed(&self, key: RollupKey, hold: &HoldRequest, deadline: Instant) -> Result<(), HoldError> {
        let is_allowed = || {
            let is_excluded = self.inner.pending_later_claims.lock().excludes(key, hold);
            let state = self.inner.state.read();
            !is_excluded && state.keeps_one_builder(key, hold) && state.quota_refusal(key, hold).is_none()
        };
        if is_allowed() {
            return Ok(());
        }
        // A refusal costs the official node its slot, so confirm that the state is current and check again.
        self.confirm_leadership(deadline).await?;
        if is_allowed() { Ok(()) } else { Err(HoldRefusal::Held.into()) }
    }

    fn admit_hold(&self, key: RollupKey, hold: &HoldRequest, slots_ahead: u64) -> Result<(), HoldRefusal> {
        let latest = self.claim_horizon().and_then(|next| self.inner.state.read().horizon_on(key, next.slot, next.time));
        let (slot, horizon) = (hold.duty.slot, latest.map(|latest| latest.saturating_add(slots_ahead)));
        if Some(slot) <= horizon {
            return Ok(());
        }
        // Only a claim exactly one slot too early suggests clock skew, so claims further ahead are not noted.
        if slot.previous() == horizon {
            self.inner.horizon.note_early(key, slot, runtime::now());
        }
        Err(HoldRefusal::TooEarly { slot, horizon })
    }
}
