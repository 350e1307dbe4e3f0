//! Drains an official node, so that the node or its companion can be stopped without losing a slot.

use std::time::Duration;

use ollin_console::errln;
use ollin_schema::{CommandRefused, NodeDrainAction, NodeDrainRequest, NodeDrainState, RefusalCode};

use super::{AdminClient, AdminError};
use crate::retry::{Repetition, Retries};

/// The number of times that the client waits for the node's slots. The second wait covers a claim that was under way when the
/// node was drained. A node that has new slots even then is being replaced by no other node.
const MAX_WAITS: usize = 2;

impl AdminClient {
    /// Begins, ends or shows a node's drain, without waiting for the node's slots.
    pub async fn set_drain(&self, node: &str, action: NodeDrainAction) -> Result<NodeDrainState, AdminError> {
        let request = NodeDrainRequest { node: node.to_owned(), action };
        // A change that has succeeded can be refused the second time, because the node's name may no longer be known.
        let repetition = if action == NodeDrainAction::Show { Repetition::Harmless } else { Repetition::Harmful };
        self.command("/nodes/drain", &request, Retries::new(repetition)).await
    }

    /// Waits until the slots of a drained node have ended.
    ///
    /// # Errors
    /// `undone` if somebody ends the drain meanwhile, and `too_long` if the node keeps getting slots.
    pub async fn wait_until_drained(&self, node: &str) -> Result<NodeDrainState, AdminError> {
        let mut state = self.set_drain(node, NodeDrainAction::Show).await?;
        for _ in 0..MAX_WAITS {
            let NodeDrainState { drained: true, busy_for_s: Some(seconds), .. } = state else { break };
            errln!("{node} is drained: waiting {seconds} s for its slots to end");
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            state = self.set_drain(node, NodeDrainAction::Show).await?;
        }
        if !state.drained {
            let message = format!("another command has ended the drain of {node} meanwhile");
            return Err(CommandRefused::new(RefusalCode::Undone, message).into());
        }
        if state.busy_for_s.is_some() {
            let message = format!(
                "{node} is drained, but keeps building, because no other node claims its slots in time: check the other nodes in \
                 `ollin status` before you stop it"
            );
            return Err(CommandRefused::new(RefusalCode::TooLong, message).into());
        }
        Ok(state)
    }
}
