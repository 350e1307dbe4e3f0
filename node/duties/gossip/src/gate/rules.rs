//! The validation rules for gossiped proposals and attestations. They are pure functions of the message, the time and the slot's
//! committee.
//!
//! A message that official nodes accept is never rejected here, because its sender may be an honest forwarder.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/msg_validators/{proposal_validator,attestation_validator}`.

use std::collections::BTreeSet;

use ollin_consensus::{Duty, DutyKind};
use ollin_mempool::ValidatorLimits;
use ollin_p2p::{GossipVerdict, Penalty};
use ollin_protocol::gossip::{BlockProposal, ConsensusMessage, EmbeddedTxs, GossipTopic, PeerMessageError, SigningDomain};
use ollin_protocol::schedule::MessageTiming;
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;

use crate::committees::SlotCommittee;

/// A decoded proposal or attestation, with the signer recovered for each of its signatures.
#[derive(Clone, Debug)]
pub(crate) struct RecoveredMessage {
    pub(crate) message: ConsensusMessage,
    /// The signature of the message's author.
    pub(crate) signer: SignedPart,
    /// The proposer's signature that is embedded in the message, if any. In a checkpoint proposal it covers the last block, and
    /// in an attestation it covers the checkpoint.
    pub(crate) embedded_signer: Option<SignedPart>,
}

/// One signature in a message, with the duty and the signing root that it covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SignedPart {
    /// The signed duty. Its attester is the address recovered from the signature.
    pub(crate) duty: Duty,
    pub(crate) root: SigningRoot,
    pub(crate) signature: Signature,
}

/// The reason why a message is not forwarded. Its `Display` text is used as a metric label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum GateRefusal {
    #[error("undecodable")]
    Undecodable,
    #[error("near_slot")]
    NearSlot,
    #[error("far_slot")]
    FarSlot,
    #[error("no_signer")]
    NoSigner,
    #[error("no_committee")]
    NoCommittee,
    #[error("not_proposer")]
    NotProposer,
    #[error("not_in_committee")]
    NotInCommittee,
    #[error("unlisted_transaction")]
    UnlistedTransaction,
    #[error("wrong_transaction_hash")]
    WrongTransactionHash,
    /// The message carries a signature by one of this cluster's attesters, but the local signing log has not bound the duty to
    /// the signed root.
    #[error("unaccounted")]
    Unaccounted,
    #[error("known")]
    Known,
    #[error("embedded_equivocation")]
    EmbeddedEquivocation,
    #[error("board_full")]
    BoardFull,
    /// The block exceeds this replica's limit. The sender is not penalized, because its limit may differ.
    #[error("too_many_transactions")]
    TooManyTransactions,
    /// The process is shutting down, or its outlet record cannot be written.
    #[error("internal")]
    Internal,
}

impl GateRefusal {
    pub(crate) fn verdict(self, topic: GossipTopic) -> GossipVerdict {
        let is_attestation = topic == GossipTopic::CheckpointAttestation;
        match self {
            Self::Undecodable | Self::WrongTransactionHash => GossipVerdict::Reject(Penalty::Severe),
            Self::NoSigner if is_attestation => GossipVerdict::Reject(Penalty::Severe),
            Self::NotProposer if is_attestation => GossipVerdict::Reject(Penalty::Mild),
            Self::NoSigner | Self::NotProposer | Self::UnlistedTransaction => GossipVerdict::Reject(Penalty::Moderate),
            Self::FarSlot | Self::NotInCommittee => GossipVerdict::Reject(Penalty::Mild),
            Self::NearSlot
            | Self::NoCommittee
            | Self::Unaccounted
            | Self::Known
            | Self::EmbeddedEquivocation
            | Self::BoardFull
            | Self::TooManyTransactions
            | Self::Internal => GossipVerdict::Ignore,
        }
    }
}

impl From<PeerMessageError> for GateRefusal {
    fn from(error: PeerMessageError) -> Self {
        if matches!(error, PeerMessageError::Signature(_)) { Self::NoSigner } else { Self::Undecodable }
    }
}

impl RecoveredMessage {
    /// Recovers the signer of each signature in the message. `known` is an already recovered signature, which saves work because
    /// all attestations of a slot repeat the proposer's signature.
    pub(crate) fn of(message: ConsensusMessage, domain: &SigningDomain, known: Option<SignedPart>) -> Result<Self, GateRefusal> {
        let part = |slot, kind, root, signature| {
            let known = known.filter(|known| (known.root, known.signature) == (root, signature)).map(|known| known.duty.attester);
            let attester = known.or_else(|| recover(&root, &signature).ok()).ok_or(GateRefusal::NoSigner)?;
            Ok::<_, GateRefusal>(SignedPart { duty: Duty { attester, slot, kind }, root, signature })
        };
        let slot = message.slot();
        let of_block = |block: &BlockProposal| {
            part(block.slot(), DutyKind::BlockProposal { index: block.index }, domain.block_root(block), block.signature)
        };
        let of_checkpoint = |terms, signature| part(slot, DutyKind::CheckpointProposal, domain.checkpoint_root(terms), signature);
        let (signer, companion) = match &message {
            ConsensusMessage::Block(block) => (of_block(block)?, None),
            ConsensusMessage::Checkpoint(checkpoint) => (
                of_checkpoint(&checkpoint.terms, checkpoint.signature)?,
                checkpoint.last_block.as_ref().map(of_block).transpose()?,
            ),
            ConsensusMessage::Attestation(attestation) => (
                part(slot, DutyKind::Attestation, domain.attestation_root(&attestation.terms), attestation.signature)?,
                Some(of_checkpoint(&attestation.terms, attestation.proposer_signature)?),
            ),
        };
        Ok(Self { message, signer, embedded_signer: companion })
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = SignedPart> {
        std::iter::once(self.signer).chain(self.embedded_signer)
    }

    /// Checks that proposals are signed by the slot's proposer and attestations by a committee member.
    pub(crate) fn check_signers(&self, turn: &SlotCommittee) -> Result<(), GateRefusal> {
        let proposer = turn.proposer.ok_or(GateRefusal::NoCommittee)?;
        for Duty { attester, kind, .. } in self.parts().map(|part| part.duty) {
            if !kind.belongs_to_proposer() && !turn.committee.contains(&attester) {
                return Err(GateRefusal::NotInCommittee);
            }
            if kind.belongs_to_proposer() && attester != proposer {
                return Err(GateRefusal::NotProposer);
            }
        }
        // A checkpoint whose last block is from another slot can never be valid. It is ignored without a penalty, because
        // official nodes accept it while the gossip windows of both slots are open.
        if self.parts().any(|part| part.duty.slot != self.message.slot()) { Err(GateRefusal::NearSlot) } else { Ok(()) }
    }

    /// Checks the number of transactions in a proposed block. An official node with the same limits penalizes a peer that forwards a
    /// larger block. Without a limit for blocks, it applies the limit for checkpoints to each block. `limits` is `None` if
    /// transactions are disabled.
    pub(crate) fn check_transaction_count(&self, limits: Option<ValidatorLimits>) -> Result<(), GateRefusal> {
        let count = self.message.block().map_or(0, |block| block.tx_hashes.len());
        let most = limits.map_or(Some(0), |limits| limits.txs_per_block.or(limits.txs_per_checkpoint));
        let is_allowed = most.is_none_or(|most| count <= most);
        if is_allowed { Ok(()) } else { Err(GateRefusal::TooManyTransactions) }
    }

    /// Checks that the transactions embedded in a proposal are signed by the proposer, are listed in the block, and match their
    /// hashes.
    pub(crate) fn check_embedded(&self, embedded: &EmbeddedTxs, domain: &SigningDomain) -> Result<(), GateRefusal> {
        if recover(&domain.embedded_txs_root(&embedded.txs), &embedded.signature) != Ok(self.signer.duty.attester) {
            return Err(GateRefusal::NotProposer);
        }
        let listed: BTreeSet<_> = self.message.block().into_iter().flat_map(|block| &block.tx_hashes).collect();
        if !embedded.txs.iter().all(|tx| listed.contains(&tx.hash.get())) {
            return Err(GateRefusal::UnlistedTransaction);
        }
        if embedded.txs.iter().all(|tx| tx.data.tx_hash() == tx.hash) { Ok(()) } else { Err(GateRefusal::WrongTransactionHash) }
    }
}

pub(crate) const fn check_timing(timing: MessageTiming) -> Result<(), GateRefusal> {
    match timing {
        MessageTiming::Open | MessageTiming::Early => Ok(()),
        MessageTiming::Near => Err(GateRefusal::NearSlot),
        MessageTiming::Far => Err(GateRefusal::FarSlot),
    }
}

#[cfg(test)]
mod tests {
    use ollin_dev_l1::test_transaction;
    use ollin_protocol::field::Fr;
    use ollin_protocol::tx::Tx;

    use super::*;
    use crate::sample::{DOMAIN, PROPOSER, attestation, block, checkpoint, recovered, sign, terms, turn};

    const STRANGER: u8 = 9;

    /// Returns the verdict on an encoded message, skipping the check of its slot's timing.
    fn verdict(topic: GossipTopic, bytes: &[u8]) -> GossipVerdict {
        let judged = ConsensusMessage::decode(topic, bytes).map_err(GateRefusal::from);
        let judged = judged.and_then(|(message, _)| RecoveredMessage::of(message, &DOMAIN, None)?.check_signers(&turn()));
        judged.map_or_else(|refusal| refusal.verdict(topic), |()| GossipVerdict::Accept)
    }

    #[test]
    fn gossip_is_accepted_only_if_signed_by_the_proposer_or_committee_as_required() {
        let cases = [
            (ConsensusMessage::Block(block(PROPOSER, 0, vec![])), GossipVerdict::Accept),
            (ConsensusMessage::Block(block(2, 0, vec![])), GossipVerdict::Reject(Penalty::Moderate)),
            (checkpoint(PROPOSER, terms(0), Some(block(PROPOSER, 0, vec![]))), GossipVerdict::Accept),
            (checkpoint(PROPOSER, terms(0), Some(block(2, 0, vec![]))), GossipVerdict::Reject(Penalty::Moderate)),
            (checkpoint(2, terms(0), None), GossipVerdict::Reject(Penalty::Moderate)),
            (attestation(4, PROPOSER, terms(0)), GossipVerdict::Accept),
            (attestation(STRANGER, PROPOSER, terms(0)), GossipVerdict::Reject(Penalty::Mild)),
            (attestation(4, 2, terms(0)), GossipVerdict::Reject(Penalty::Mild)),
        ];
        for (message, expected) in cases {
            assert_eq!(verdict(message.topic(), &message.encode()), expected, "{message:?}");
        }
        let without_committee = SlotCommittee { committee: [].into(), proposer: None, is_hatch_open: false };
        assert_eq!(
            recovered(attestation(4, PROPOSER, terms(0))).check_signers(&without_committee),
            Err(GateRefusal::NoCommittee)
        );
    }

    #[test]
    fn truncated_gossip_messages_and_malformed_signatures_are_rejected() {
        // In both messages, the signature follows the 380 bytes of the checkpoint's terms.
        let cases =
            [(checkpoint(PROPOSER, terms(0), None), Penalty::Moderate), (attestation(2, PROPOSER, terms(0)), Penalty::Severe)];
        for (message, penalty) in cases {
            let (topic, bytes) = (message.topic(), message.encode());
            assert_eq!(verdict(topic, &bytes[..bytes.len() - 1]), GossipVerdict::Reject(Penalty::Severe));
            let (mut high_s, mut zero_r) = (bytes.clone(), bytes);
            high_s[380 + 32] = 0xff;
            zero_r[380..380 + 32].fill(0);
            assert_eq!([verdict(topic, &high_s), verdict(topic, &zero_r)], [GossipVerdict::Reject(penalty); 2]);
        }
    }

    #[test]
    fn gossip_for_an_adjacent_slot_is_ignored_and_for_a_distant_slot_rejected() {
        let verdicts = [MessageTiming::Early, MessageTiming::Near, MessageTiming::Far]
            .map(|timing| check_timing(timing).map_err(|refusal| refusal.verdict(GossipTopic::BlockProposal)));
        assert_eq!(verdicts, [Ok(()), Err(GossipVerdict::Ignore), Err(GossipVerdict::Reject(Penalty::Mild))]);
    }

    #[test]
    fn a_proposal_above_the_transaction_limit_is_ignored_without_a_penalty() {
        let block = block(PROPOSER, 0, vec![Fr::ZERO; 3]);
        for proposal in [ConsensusMessage::Block(block.clone()), checkpoint(PROPOSER, terms(0), Some(block))].map(recovered) {
            let check = |(txs_per_block, txs_per_checkpoint)| {
                let limits = ValidatorLimits { txs_per_block, txs_per_checkpoint, ..ValidatorLimits::default() };
                proposal.check_transaction_count(Some(limits)).map_err(|refusal| refusal.verdict(proposal.message.topic()))
            };
            assert_eq!([(None, None), (Some(3), Some(2)), (None, Some(3))].map(check), [Ok(()); 3]);
            assert_eq!([(Some(2), Some(9)), (None, Some(2))].map(check), [Err(GossipVerdict::Ignore); 2]);
            assert_eq!(proposal.check_transaction_count(None), Err(GateRefusal::TooManyTransactions));
        }
        assert_eq!(recovered(attestation(2, PROPOSER, terms(0))).check_transaction_count(None), Ok(()));
    }

    #[test]
    fn embedded_transactions_must_be_listed_signed_by_the_proposer_and_match_their_hashes() {
        let (listed, other) = (test_transaction(7, 1), test_transaction(7, 2));
        let proposal = recovered(ConsensusMessage::Block(block(PROPOSER, 0, vec![listed.hash.get()])));
        let check = |signer, tx: Tx| {
            let txs = vec![tx];
            proposal.check_embedded(&EmbeddedTxs { signature: sign(signer, &DOMAIN.embedded_txs_root(&txs)), txs }, &DOMAIN)
        };
        assert_eq!(check(PROPOSER, listed.clone()), Ok(()));
        assert_eq!(check(2, listed.clone()), Err(GateRefusal::NotProposer));
        assert_eq!(check(PROPOSER, other.clone()), Err(GateRefusal::UnlistedTransaction));
        assert_eq!(check(PROPOSER, Tx { hash: listed.hash, ..other }), Err(GateRefusal::WrongTransactionHash));
    }
}
