//! Writing through whoever leads.

use std::time::{Duration, Instant};

use ollin_link::Lane;

use super::Writer;
use crate::chain::Position;
use crate::holder::HoldRefusal;
use crate::outcome::LogError;
use crate::relayed::{Receipt, Relayed};
use crate::runtime;
use crate::transport::{Request, Response};

/// Pause before the leader, or its successor, is asked again.
const PAUSE: Duration = Duration::from_millis(10);

impl Writer {
    /// Has the leader carry a request out, through any change of leader, and returns once this process has applied as much as the leader had.
    pub(crate) async fn relay<R>(&self, relayed: &Relayed, deadline: Instant) -> Result<Option<HoldRefusal>, LogError<R>> {
        let started = runtime::now();
        let tries = async {
            loop {
                if let Some(reason) = self.shared.halt.reason() {
                    return Err(LogError::Halted { reason });
                }
                if let Some(receipt) = self.ask_leader(relayed.clone(), deadline).await
                    && self.reaches(receipt.applied).await
                {
                    return Ok(receipt.refusal);
                }
                runtime::sleep(PAUSE).await;
            }
        };
        runtime::timeout_at(deadline, tries).await.unwrap_or_else(|_| Err(LogError::unknown(started)))
    }

    pub(crate) async fn ask_leader(&self, relayed: Relayed, deadline: Instant) -> Option<Receipt> {
        let mut term = self.term.clone();
        term.mark_unchanged();
        let leader = self.leader()?;
        if leader == self.shared.me.raft_id {
            return relayed.hand_to(&self.errands).await;
        }
        let asked =
            self.client.call(leader, Lane::Relay, Request::Relay(relayed), deadline.saturating_duration_since(runtime::now()));
        tokio::select! {
            biased;
            answer = asked => if let Ok(Response::Receipt(receipt)) = answer { Some(receipt) } else { None },
            // A leader whose host has vanished breaks no connection.
            _ = term.changed() => None,
        }
    }

    /// Whether this process has applied that very entry, once it has come so far: an index alone may be of another history (R2).
    async fn reaches(&self, position: Position) -> bool {
        let mut applied = self.progress.applied.subscribe();
        let has_come = applied.wait_for(|index| *index >= position.index).await.is_ok();
        let is_last = self.state.read().applied() == Some(position);
        has_come && (is_last || self.shared.chain.read().at(position.index) == Some(position))
    }
}
