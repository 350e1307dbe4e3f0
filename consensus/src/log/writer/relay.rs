//! The relaying of requests to the current leader, so that any replica can write to the log for an official node.

use std::time::{Duration, Instant};

use ollin_link::Lane;

use super::CommandWriter;
use crate::log_error::LogError;
use crate::primitives::chain::Position;
use crate::runtime;
use crate::state::holder::HoldRefusal;
use crate::state::relayed::{RelayReceipt, RelayedRequest};
use crate::transport::{FrameRequest, FrameResponse, RelayKind};

/// The longest pause before a relayed request is sent again, to the same leader or its successor.
const RETRY_BACKOFF: Duration = Duration::from_millis(10);

/// A request that is being relayed. If its caller goes away before the deadline, the missing result does not count against the leader.
struct PendingRequest<'a> {
    writer: &'a CommandWriter,
    kind: RelayKind,
    deadline: Instant,
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        if runtime::now() < self.deadline {
            self.writer.shared.contacts.cancel_relay_waits(self.kind);
        }
    }
}

impl CommandWriter {
    /// Sends an official node's request to the leader, and retries across changes of leader until `deadline`. After the response,
    /// waits until this process has applied the log as far as the leader had, so that the request's effect is visible locally.
    pub(crate) async fn relay<R>(&self, relayed: &RelayedRequest, deadline: Instant) -> Result<Option<HoldRefusal>, LogError<R>> {
        let started = runtime::now();
        let kind = if matches!(relayed, RelayedRequest::Position) { RelayKind::Query } else { RelayKind::Write };
        let _pending = PendingRequest { writer: self, kind, deadline };
        let (mut applied, mut role) = (self.progress.applied.subscribe(), self.role.clone());
        let tries = async {
            loop {
                applied.mark_unchanged();
                role.mark_unchanged();
                if let Some(reason) = self.shared.halt.reason() {
                    return Err(LogError::Halted { reason });
                }
                if let Some(receipt) = self.ask_leader(relayed.clone(), kind, deadline).await
                    && self.wait_for_position(receipt.applied).await
                {
                    return Ok(receipt.refusal);
                }
                // A new leader serves from the moment at which its first entry is applied.
                tokio::select! {
                    biased;
                    Ok(()) = applied.changed() => {}
                    Ok(()) = role.changed() => {}
                    () = runtime::sleep(RETRY_BACKOFF) => {}
                }
            }
        };
        runtime::timeout_at(deadline, tries).await.unwrap_or_else(|_| Err(LogError::unknown(started)))
    }

    async fn ask_leader(&self, relayed: RelayedRequest, kind: RelayKind, deadline: Instant) -> Option<RelayReceipt> {
        let mut term = self.term.clone();
        term.mark_unchanged();
        let leader = self.leader()?;
        if leader == self.shared.me.raft_id {
            return relayed.submit_locally(&self.relay_queue).await;
        }
        self.shared.contacts.note_relay_sent(leader, kind, deadline);
        let asked = self.client.call(
            leader,
            Lane::Relay,
            FrameRequest::Relay(relayed),
            deadline.saturating_duration_since(runtime::now()),
        );
        let receipt = tokio::select! {
            biased;
            answer = asked => {
                // A leader that is not active refuses at once. That must not end the wait, or its followers would never report it.
                let FrameResponse::Receipt(receipt) = answer.ok()? else { return None };
                Some(receipt)
            }
            // Stop waiting when the term changes. If the leader's host has disappeared, the connection may never report an error.
            _ = term.changed() => None,
        };
        self.shared.contacts.end_relay_wait(leader, kind);
        receipt
    }

    /// Waits until this process has applied the log up to `position`, and checks that its own entry there has the same term and
    /// chain hash. The index alone could also match in a diverged log (safety rule R2).
    async fn wait_for_position(&self, position: Position) -> bool {
        let mut applied = self.progress.applied.subscribe();
        let has_come = applied.wait_for(|index| *index >= position.index).await.is_ok();
        let is_last = self.state.read().applied() == Some(position);
        has_come && (is_last || self.shared.chain.read().at(position.index) == Some(position))
    }
}
