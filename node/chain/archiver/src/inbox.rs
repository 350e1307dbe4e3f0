//! Validates that each L1-to-L2 message from the inbox follows the previous message, by index and by rolling hash.

use alloy_primitives::FixedBytes;
use ollin_l1::MessageSent;
use ollin_protocol::message::rolling_hash;
use ollin_protocol::units::CheckpointNumber;

use crate::record::StoredMessage;

/// The number of leaves in one checkpoint's message tree. Source: npm @aztec/constants 4.1.2,
/// `NUMBER_OF_L1_L2_MESSAGES_PER_ROLLUP`.
pub(crate) const MESSAGES_PER_TREE: u64 = 1024;

/// An error for an inbox message that cannot follow the messages before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InboxFault {
    /// The message's index is outside the message tree of the checkpoint that its event names.
    #[error("message {index} is outside the message tree of checkpoint {checkpoint}")]
    OtherTree {
        index: u64,
        /// The checkpoint that the inbox's `MessageSent` event names for the message.
        checkpoint: CheckpointNumber,
    },
    /// The message's index leaves a gap within a tree, or is not higher than the previous index.
    #[error("message {index} cannot {}", previous.map_or_else(|| "be the first".to_owned(), |last| format!("follow message {last}")))]
    Order {
        index: u64,
        /// The index of the previous inbox message, or `None` if this message would be the first.
        previous: Option<u64>,
    },
    /// The message's rolling hash does not follow from the previous rolling hash.
    #[error("rolling hash of message {index} is {found}, expected {expected}")]
    RollingHash {
        index: u64,
        /// The rolling hash in the inbox's `MessageSent` event.
        found: FixedBytes<16>,
        /// The rolling hash that this replica computed from the previous rolling hash and the message.
        expected: FixedBytes<16>,
    },
}

/// Returns the index of the first message in a checkpoint's message tree, or `None` for checkpoint 0.
pub(crate) fn tree_start(checkpoint: CheckpointNumber) -> Option<u64> {
    checkpoint.previous()?.get().checked_mul(MESSAGES_PER_TREE)
}

/// Validates that the message `sent` follows `previous`, and returns the record to store for it.
///
/// Source: npm @aztec/archiver 4.1.2, `src/store/message_store.ts`.
pub(crate) fn validate_next_message(previous: Option<&StoredMessage>, sent: &MessageSent) -> Result<StoredMessage, InboxFault> {
    let index = sent.index;
    let other_tree = InboxFault::OtherTree { index, checkpoint: sent.checkpoint };
    let start = tree_start(sent.checkpoint).ok_or(other_tree)?;
    let position = index.checked_sub(start).filter(|position| *position < MESSAGES_PER_TREE).ok_or(other_tree)?;
    let order = InboxFault::Order { index, previous: previous.map(|message| message.index) };
    let continues = previous.is_some_and(|message| message.index.checked_add(1) == Some(index));
    let opens = position == 0 && previous.is_none_or(|message| message.index < index);
    if !continues && !opens {
        return Err(order);
    }
    let expected = rolling_hash(previous.map(|message| message.rolling_hash).unwrap_or_default(), sent.leaf);
    if expected != sent.rolling_hash {
        return Err(InboxFault::RollingHash { index, found: sent.rolling_hash, expected });
    }
    Ok(StoredMessage {
        index,
        count: previous.map_or(0, |message| message.count).saturating_add(1),
        leaf: sent.leaf,
        rolling_hash: expected,
        l1_block: sent.l1_block,
        l1_block_hash: sent.l1_block_hash,
    })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy_primitives::B256;
    use ollin_protocol::field::Fr;
    use ollin_protocol::units::L1BlockNumber;
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    struct Fixture {
        events: Vec<Event>,
        rolling_hash: FixedBytes<16>,
    }

    #[derive(Deserialize)]
    struct Event {
        checkpoint: u64,
        index: u64,
        hash: Fr,
        rolling_hash: FixedBytes<16>,
    }

    fn fixture() -> Fixture {
        serde_json::from_str(include_str!("../fixtures/inbox.json")).unwrap()
    }

    fn events() -> Vec<MessageSent> {
        let sent = |event: Event| MessageSent {
            checkpoint: CheckpointNumber::new(event.checkpoint),
            index: event.index,
            leaf: event.hash,
            rolling_hash: event.rolling_hash,
            l1_block: L1BlockNumber::new(1),
            l1_block_hash: B256::ZERO,
        };
        fixture().events.into_iter().map(sent).collect()
    }

    fn all(events: &[MessageSent]) -> Result<Option<StoredMessage>, InboxFault> {
        events.iter().try_fold(None, |previous, sent| validate_next_message(previous.as_ref(), sent).map(Some))
    }

    #[test]
    fn recorded_inbox_messages_reproduce_the_rolling_hash_of_the_inbox_contract() {
        let last = all(&events()).unwrap().unwrap();
        assert_eq!((last.count, last.rolling_hash), (3, fixture().rolling_hash));
    }

    #[test]
    fn missing_reordered_or_altered_inbox_messages_are_refused() {
        let mut missing = events();
        missing.remove(1);
        assert_matches!(all(&missing), Err(InboxFault::Order { index: 1026, previous: Some(1024) }));
        let mut first_missing = events();
        first_missing.remove(0);
        assert_matches!(all(&first_missing), Err(InboxFault::Order { index: 1025, previous: None }));
        let mut swapped = events();
        swapped.swap(1, 2);
        assert_matches!(all(&swapped), Err(InboxFault::Order { .. }));
        let mut changed = events();
        changed[2].leaf = Fr::from_u64(7);
        assert_matches!(all(&changed), Err(InboxFault::RollingHash { index: 1026, .. }));
    }

    #[test]
    fn an_inbox_message_with_an_index_outside_its_checkpoints_range_is_refused() {
        for (checkpoint, index) in [(0, 0), (1, 1024), (3, 1024), (2, 2048), (u64::MAX, 5)] {
            let mut sent = events().remove(0);
            (sent.checkpoint, sent.index) = (CheckpointNumber::new(checkpoint), index);
            assert_matches!(validate_next_message(None, &sent), Err(InboxFault::OtherTree { .. }), "{checkpoint} {index}");
        }
    }

    #[test]
    fn the_first_inbox_message_of_a_checkpoint_must_have_the_first_index_of_its_tree() {
        let last = all(&events()).unwrap().unwrap();
        let mut sent = events().remove(0);
        sent.rolling_hash = rolling_hash(last.rolling_hash, sent.leaf);
        (sent.checkpoint, sent.index) = (CheckpointNumber::new(5), 4 * 1024);
        assert_eq!(validate_next_message(Some(&last), &sent).map(|message| message.count), Ok(4));
        (sent.checkpoint, sent.index) = (CheckpointNumber::new(5), 4 * 1024 + 1);
        assert_matches!(validate_next_message(Some(&last), &sent), Err(InboxFault::Order { .. }));
    }
}
