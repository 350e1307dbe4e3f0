//! Removes padding from gossip messages. Decoders skip trailing bytes and no signature covers them, so any forwarder can add them.

use ollin_protocol::gossip::{ConsensusMessage, EmbeddedTxs, GossipTopic, unwrap_message, wrap_message};
use ollin_protocol::tx::Tx;

/// The size of a message's length prefix, and of the count before a list.
const LENGTH_BYTES: usize = size_of::<u32>();

/// Returns a padded message as it was before the padding was added. Returns `None` if the message has no padding, or cannot be
/// decoded. The input and the result both have a length prefix.
pub(super) fn strip(topic: GossipTopic, wrapped: &[u8]) -> Option<Vec<u8>> {
    let message = unwrap_message(wrapped).ok()?;
    // A proposal is shorter than its full encoding if it omits its last flag, which is optional.
    let content = message.get(..encoded_size(topic, message)?).unwrap_or(message);
    (wrapped.len() > LENGTH_BYTES + content.len()).then(|| wrap_message(content))
}

fn encoded_size(topic: GossipTopic, message: &[u8]) -> Option<usize> {
    if topic == GossipTopic::Tx {
        return Some(Tx::from_peer_bytes(message).ok()?.size());
    }
    let (decoded, embedded) = ConsensusMessage::decode(topic, message).ok()?;
    let embedded_bytes = embedded.map_or(0, |EmbeddedTxs { txs, signature }| {
        LENGTH_BYTES + txs.iter().map(Tx::size).sum::<usize>() + signature.to_wire68().len()
    });
    Some(decoded.encode().len() + embedded_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limited_gossip::sample::{ABSENT, attestation, block, checkpoint, transaction, with_transaction};

    #[test]
    fn padding_inside_and_after_the_declared_length_is_removed_from_every_kind_of_message() {
        let messages = [
            (GossipTopic::Tx, transaction(1)),
            (GossipTopic::BlockProposal, block()),
            (GossipTopic::BlockProposal, with_transaction(&block())),
            (GossipTopic::CheckpointProposal, checkpoint()),
            (GossipTopic::CheckpointProposal, with_transaction(&checkpoint())),
            (GossipTopic::CheckpointAttestation, attestation(1)),
        ];
        for (topic, message) in messages {
            let plain = wrap_message(&message);
            assert!(strip(topic, &plain).is_none(), "{topic:?}");
            for (inside, after) in [(1, 0), (0, 1), (1_000, 1_000)] {
                let padded = [wrap_message(&[message.clone(), vec![7; inside]].concat()), vec![7; after]].concat();
                assert!(strip(topic, &padded).as_ref() == Some(&plain), "{topic:?}");
            }
        }
    }

    #[test]
    fn bytes_behind_a_cleared_or_omitted_flag_are_padding() {
        let last_block_flag = ollin_protocol::header::CHECKPOINT_HEADER_BYTES + 32 + 32 + 68;
        let flags = [
            (GossipTopic::BlockProposal, with_transaction(&block()), block().len() - 4),
            (GossipTopic::CheckpointProposal, with_transaction(&checkpoint()), checkpoint().len() - 4),
            (GossipTopic::CheckpointProposal, checkpoint(), last_block_flag),
        ];
        for (topic, mut message, flag) in flags {
            message[flag..flag + 4].copy_from_slice(&ABSENT);
            assert_eq!(strip(topic, &wrap_message(&message)), Some(wrap_message(&message[..flag + 4])));
        }
        let short = wrap_message(block().strip_suffix(&ABSENT).unwrap());
        assert_eq!(strip(GossipTopic::BlockProposal, &short), None);
        assert_eq!(strip(GossipTopic::BlockProposal, &[&short[..], &[7]].concat()), Some(short));
    }

    #[test]
    fn an_undecodable_message_is_left_for_its_consumer_to_reject() {
        for wrapped in [vec![], vec![0xff; 9], vec![0; 9], wrap_message(&block()[..100])] {
            assert!(GossipTopic::ALL.into_iter().all(|topic| strip(topic, &wrapped).is_none()));
        }
    }
}
