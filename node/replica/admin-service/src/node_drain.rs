//! The admin command that drains an official node. It returns at once, and the client waits for the node's slots to end.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ollin_consensus::{DrainRefusal, DropIn, DutyKind, LogError, NodeId};
use ollin_drop_in::PortActivity;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use ollin_schema::{CommandRefused, NodeDrainAction, NodeDrainRequest, NodeDrainState, RefusalCode};

use crate::context::AdminContext;
use crate::refusal::{code, from_command_error, from_log_error, refused};
use crate::rules;

const LOG_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a node's name is awaited. Another replica may have heard the node without having reported it yet.
const SIGHTING_TIMEOUT: Duration = Duration::from_secs(2);
const SIGHTING_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl AdminContext {
    pub(crate) async fn drain_node(&self, request: NodeDrainRequest) -> Result<NodeDrainState, CommandRefused> {
        let node = NodeId::try_from(request.node).map_err(|rule| {
            refused(RefusalCode::Malformed, format!("a node's name has {rule}: give the node's VALIDATOR_HA_NODE_ID"))
        })?;
        let (log, chain) = (self.log.drop_in(), self.chain()?);
        log.require_family().map_err(|refusal| refused(code::of_drop_in(&refusal), refusal.to_string()))?;
        if request.action != NodeDrainAction::Show {
            rules::require_recent(&self.log)?;
        }
        if matches!(request.action, NodeDrainAction::Drain | NodeDrainAction::Undo) {
            self.require_known_node(&node).await?;
        }
        let deadline = Instant::now() + self.log.pace().stretch(LOG_TIMEOUT);
        if request.action == NodeDrainAction::Show {
            log.catch_up(deadline).await.map_err(|error| from_log_error(&error, |_| RefusalCode::Rejected, "ask again"))?;
        } else {
            let drained = request.action != NodeDrainAction::Undo;
            log.drain_node(node.clone(), drained, deadline).await.map_err(|error| to_refusal(&error))?;
            tracing::info!(%node, drained, "an operator has set the drain of an official node");
        }
        let (first, now) = (chain.rollup.schedule(), chain.horizon.advance().unwrap_or_else(ollin_clock::now).as_secs());
        let ends = self.log.rollups().into_iter().filter_map(|rollup| {
            let schedule = rollup.parameters.map_or(first, |parameters| parameters.schedule(first.ethereum_slot_duration));
            last_busy_slot(&log.on_rollup(rollup.address)?, &node, &schedule, now).map(|slot| schedule.slot_end(slot))
        });
        let busy_for_s = ends.max().map(|end| end.saturating_sub(now));
        Ok(NodeDrainState { node: node.to_string(), drained: log.is_drained(&node), busy_for_s })
    }

    /// Refuses a name that is not drained and was never heard. After a mistyped name, the operator would stop a node that
    /// still builds.
    async fn require_known_node(&self, node: &NodeId) -> Result<(), CommandRefused> {
        let started = Instant::now();
        loop {
            let activity = self.activity.as_ref().map(PortActivity::snapshot).unwrap_or_default();
            let ever_heard = activity.liveness.iter().map(|node| node.id.to_string());
            let known: BTreeSet<String> = activity.standby.into_keys().chain(ever_heard).collect();
            if known.contains(node.as_str()) || self.log.drop_in().is_drained(node) {
                return Ok(());
            }
            if started.elapsed() >= SIGHTING_TIMEOUT {
                let known = if known.is_empty() { "none".to_owned() } else { Vec::from_iter(known).join(", ") };
                let message = format!(
                    "no node named {node} is drained or has sent a request (known nodes: {known}). Give the node's \
                     VALIDATOR_HA_NODE_ID, or add --unseen to drain a node that is not running"
                );
                return Err(refused(RefusalCode::UnknownNode, message));
            }
            tokio::time::sleep(SIGHTING_POLL_INTERVAL).await;
        }
    }
}

/// Returns the latest slot that has not ended at `now`, and in which the node holds block 0 or a vote.
fn last_busy_slot(log: &DropIn, node: &NodeId, schedule: &Schedule, now: u64) -> Option<Slot> {
    let current = schedule.slot_at(now).unwrap_or_default();
    let horizon = schedule.slot_of_next_block(now).unwrap_or_default().saturating_add(log.family()?.slots_ahead());
    // One more slot allows for a leader whose clock is ahead.
    (current.get()..=horizon.saturating_add(1).get()).rev().map(Slot::new).find(|&slot| {
        let contested = DutyKind::ALL.into_iter().filter(|kind| kind.is_contested());
        let mut records = contested.flat_map(|kind| log.records_of(slot, kind, usize::MAX));
        records.any(|(_, record)| record.held_by().is_some_and(|holder| holder.node == *node))
    })
}

fn to_refusal(error: &LogError<DrainRefusal>) -> CommandRefused {
    if let LogError::NotLeader { leader } = *error {
        return from_command_error(&LogError::NotLeader { leader });
    }
    from_log_error(error, code::of_drain, "it is safe to ask again")
}
