//! Detects padding in gossip messages. Decoders skip trailing bytes and no signature covers them, so any forwarder can add them.

use ollin_protocol::gossip::{ConsensusMessage, EmbeddedTxs};
use ollin_protocol::tx::Tx;

/// The size of a message's length prefix, and of the count before a list.
const LENGTH_BYTES: usize = size_of::<u32>();

/// Returns the plain encoding of a proposal or attestation, if it arrived in more bytes than it needs. That encoding has no embedded
/// transactions, which peers can request.
pub(crate) fn plain_message(
    message: &ConsensusMessage,
    embedded: Option<&EmbeddedTxs>,
    received_bytes: usize,
) -> Option<Vec<u8>> {
    let embedded_bytes = embedded.map_or(0, |EmbeddedTxs { txs, signature }| {
        LENGTH_BYTES + txs.iter().map(Tx::size).sum::<usize>() + signature.to_wire68().len()
    });
    let plain = message.encode();
    (received_bytes > LENGTH_BYTES + plain.len() + embedded_bytes).then_some(plain)
}

/// Returns the plain encoding of a transaction, if it arrived in more bytes than it needs.
pub(crate) fn plain_transaction(tx: &Tx, received_bytes: usize) -> Option<Vec<u8>> {
    (received_bytes > LENGTH_BYTES + tx.size()).then(|| tx.to_bytes())
}

#[cfg(test)]
mod tests {
    use ollin_dev_l1::test_transaction;
    use ollin_protocol::gossip::{unwrap_message, wrap_message};

    use super::*;
    use crate::sample::{PROPOSER, attestation, block, checkpoint, terms};

    /// Wraps a message without padding, with a byte of padding that the length prefix covers, and with one that it does not.
    fn encodings(bytes: &[u8]) -> [Vec<u8>; 3] {
        [wrap_message(bytes), wrap_message(&[bytes, &[7]].concat()), [wrap_message(bytes), vec![7]].concat()]
    }

    fn assert_padding_is_found(message: &ConsensusMessage, bytes: &[u8]) {
        let found = encodings(bytes).map(|wrapped| {
            let (decoded, embedded) = ConsensusMessage::decode(message.topic(), unwrap_message(&wrapped).unwrap()).unwrap();
            plain_message(&decoded, embedded.as_ref(), wrapped.len())
        });
        assert_eq!(found, [None, Some(message.encode()), Some(message.encode())]);
    }

    #[test]
    fn one_byte_of_padding_is_found_in_every_kind_of_message() {
        let messages = [
            ConsensusMessage::Block(block(PROPOSER, 0, vec![])),
            checkpoint(PROPOSER, terms(0), None),
            checkpoint(PROPOSER, terms(0), Some(block(PROPOSER, 0, vec![]))),
            attestation(2, PROPOSER, terms(0)),
        ];
        messages.iter().for_each(|message| assert_padding_is_found(message, &message.encode()));
        let tx = test_transaction(7, 1);
        let found = encodings(&tx.to_bytes()).map(|wrapped| plain_transaction(&tx, wrapped.len()));
        assert!(found == [None, Some(tx.to_bytes()), Some(tx.to_bytes())]);
    }

    #[test]
    fn embedded_transactions_are_not_padding() {
        let (proposal, one) = (block(PROPOSER, 0, vec![]), 1_u32.to_be_bytes());
        let (signature, message) = (proposal.signature.to_wire68(), ConsensusMessage::Block(proposal));
        let plain = message.encode();
        let bytes = [&plain[..plain.len() - 4], &one, &one, &test_transaction(7, 1).to_bytes(), &signature].concat();
        assert_padding_is_found(&message, &bytes);
    }
}
