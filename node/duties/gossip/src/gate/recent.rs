//! Remembers the signers of the latest messages. A message arrives from a peer and again from each other replica, and those copies
//! would otherwise be hashed and recovered while the proposal is being executed.

use std::collections::VecDeque;

use ollin_protocol::gossip::ConsensusMessage;

use super::RecoveredMessage;

/// The number of messages that are remembered. It covers the attestations of a committee of 48.
const CAPACITY: usize = 64;

#[derive(Debug, Default)]
pub(super) struct RecentMessages(VecDeque<RecoveredMessage>);

impl RecentMessages {
    /// Returns the remembered message that equals `message` in every field, including its signatures.
    pub(super) fn find(&self, message: &ConsensusMessage) -> Option<RecoveredMessage> {
        self.0.iter().find(|known| known.message == *message).cloned()
    }

    pub(super) fn insert(&mut self, recovered: RecoveredMessage) {
        self.0.truncate(CAPACITY - 1);
        self.0.push_front(recovered);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{PROPOSER, attestation, recovered, terms};

    #[test]
    fn only_an_equal_and_recent_message_gets_the_remembered_signers() {
        let (mut recent, first) = (RecentMessages::default(), recovered(attestation(2, PROPOSER, terms(0))));
        recent.insert(first.clone());
        assert_eq!(recent.find(&first.message).map(|known| known.signer), Some(first.signer));
        let others = [attestation(3, PROPOSER, terms(0)), attestation(2, 4, terms(0)), attestation(2, PROPOSER, terms(1))];
        assert!(others.iter().all(|other| recent.find(other).is_none()));
        let later = recovered(others[0].clone());
        (0..CAPACITY).for_each(|_| recent.insert(later.clone()));
        assert!(recent.find(&first.message).is_none());
    }
}
