//! The part of a sync pass that reads L1-to-L2 messages from the inbox contract.

use std::time::Duration;

use ollin_l1::L1Head;
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};
use tokio::time::Instant;

use super::{REWIND_BLOCKS, Synchronizer};
use crate::error::SyncError;
use crate::inbox::validate_next_message;
use crate::record::StoredMessage;

/// The number of L1 slots to wait when the inbox contract counts more messages than its recent logs show. After that, all logs
/// since the last stored message are read again.
const FULL_SCAN_DELAY_L1_SLOTS: u64 = 2;

impl Synchronizer {
    /// Brings the stored messages in line with the inbox contract. Returns the checkpoint whose message tree the inbox is
    /// currently filling.
    pub(super) async fn sync_messages(&mut self, head: &L1Head) -> Result<CheckpointNumber, SyncError> {
        let state = self.l1.inbox_state(head.hash).await?;
        let mut last = self.store.last_message()?;
        let agrees = |last: &Option<StoredMessage>| {
            let (count, hash) = last.map(|message| (message.count, message.rolling_hash)).unwrap_or_default();
            count == state.total && hash == state.rolling_hash
        };
        if agrees(&last) {
            (self.messages_read, self.missed_since) = (head.number, None);
            return Ok(state.in_progress);
        }
        while let Some(message) = last {
            // Walk back to the newest message whose L1 block is still canonical. That message and all earlier messages are still
            // in the inbox.
            let block = self.l1.block_at(message.l1_block).await?;
            if block.is_none() && message.l1_block <= head.number {
                // The response came from a different endpoint than the head, and that endpoint is behind.
                return Err(SyncError::BlockUnknown { block: message.l1_block, head: head.number });
            }
            if block.is_some_and(|block| block.hash == message.l1_block_hash) && message.count <= state.total {
                break;
            }
            tracing::warn!(index = message.index, l1_block = %message.l1_block, "message dropped: its L1 block is gone");
            self.store.unwind_messages(message.index)?;
            self.messages_read = self.messages_read.min(message.l1_block);
            last = self.store.message_before(message.index)?;
        }
        // Missing messages usually mean that an endpoint has the head block but not yet its logs. Search further back only after
        // a delay, because that search may cover months of blocks.
        let missed = self.missed_since.get_or_insert_with(Instant::now).elapsed();
        let max_wait = Duration::from_secs(self.schedule.ethereum_slot_duration.saturating_mul(FULL_SCAN_DELAY_L1_SLOTS));
        let again = if missed < max_wait { self.messages_read } else { L1BlockNumber::new(0) };
        let mut from = last.map_or(self.l1.constants().l1_start_block, |message| message.l1_block);
        from = from.max(self.messages_read.saturating_sub(REWIND_BLOCKS));
        while !agrees(&last) && from <= head.number {
            let to = self.batch_end(from, head.number);
            let mut messages = Vec::new();
            for sent in self.l1.messages_sent(from, to, self.scrutiny).await?.events {
                if last.is_none_or(|message| message.index < sent.index) {
                    let followed = validate_next_message(last.as_ref(), &sent);
                    if followed.is_err() {
                        // An earlier message was missing from the logs, so the next pass must read them again.
                        self.messages_read = again;
                    }
                    let message = followed?;
                    messages.push(message);
                    last = Some(message);
                }
            }
            self.store.insert_messages(&messages)?;
            self.messages_read = to;
            from = to.saturating_add(1);
        }
        if agrees(&last) {
            self.missed_since = None;
            return Ok(state.in_progress);
        }
        self.messages_read = again;
        let found = last.map_or(0, |message| message.count);
        // If the count is reached but the rolling hash differs, the stored messages come from another L1 fork. Drop the latest
        // messages and read them again.
        if let Some(message) = last.filter(|_| found >= state.total) {
            self.store.unwind_messages(message.index.saturating_sub(REWIND_BLOCKS))?;
            self.messages_read = L1BlockNumber::new(0);
        }
        Err(SyncError::MessagesMissing { expected: state.total, found })
    }
}
