//! Collects the block and checkpoint payloads of one slot that are claimed in the signing log or about to be.

use ollin_consensus::{BoundDuty, DutyKind};
use ollin_planted::{Fault, planted};
use ollin_protocol::gossip::BlockProposal;
use ollin_protocol::payload::{BlockPayload, CheckpointPayload, DutyPayload};
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::units::{BlockIndex, CheckpointNumber};
use serde::{Deserialize, Serialize};

/// The payloads that a proposer claims in one slot: its blocks and, at the end, its checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotClaims {
    pub blocks: Vec<BlockPayload>,
    /// The checkpoint that consists of the slot's blocks, or `None` until it is closed.
    pub checkpoint: Option<CheckpointPayload>,
}

/// A claim that this process has submitted to the signing log. The response may not have arrived, so the claim may still commit.
#[derive(Clone, Debug)]
pub struct PendingClaim {
    /// The number of blocks that were bound in the log when the claim was submitted.
    pub bound_blocks: usize,
    /// The slot's payloads as they will be if the claim commits: those that were already bound, followed by the newly submitted
    /// ones.
    pub claims: SlotClaims,
}

impl SlotClaims {
    /// Creates the claims for a checkpoint that consists of a single block.
    pub fn single(checkpoint: CheckpointPayload) -> Self {
        Self { blocks: vec![checkpoint.last_block.clone()], checkpoint: Some(checkpoint) }
    }

    /// Converts another proposer's gossiped blocks into payloads. `closing` is the data of the proposer's checkpoint proposal, or
    /// `None` if there are only blocks so far. Payload fields that no signature covers are left empty.
    pub fn from_gossip(blocks: &[BlockProposal], closing: Option<ProposeArgs>, checkpoint: CheckpointNumber) -> Self {
        let payload = |block: &BlockProposal| {
            let BlockProposal { header, index, in_hash, archive, .. } = *block;
            BlockPayload {
                header,
                index,
                in_hash,
                archive,
                tx_hashes: block.tx_hashes.clone(),
                is_last: false,
                checkpoint,
                start: None,
            }
        };
        let (blocks, block_count): (Vec<_>, _) =
            (blocks.iter().map(payload).collect(), blocks.len().try_into().unwrap_or(u32::MAX));
        let closed =
            closing.zip(blocks.last().cloned()).map(|(ProposeArgs { archive, fee_asset_price_modifier, header }, last_block)| {
                CheckpointPayload { header, archive, fee_asset_price_modifier, block_count, last_block, checkpoint }
            });
        Self { blocks, checkpoint: closed }
    }

    /// Reads the payloads that the log has bound to the proposer's duties, using `bound` to look up each duty.
    ///
    /// Returns `None` if the log has dropped the checkpoint's payload, which means that the slot is over.
    pub fn from_log(bound: impl Fn(DutyKind) -> Option<BoundDuty>) -> Option<Self> {
        // Read the checkpoint before the blocks, because the log may advance between the reads. A checkpoint is never bound
        // before its blocks, so this order cannot miss any of them.
        let checkpoint = match bound(DutyKind::CheckpointProposal).map(|bound| bound.payload) {
            Some(Some(DutyPayload::Checkpoint(checkpoint))) => Some(checkpoint),
            Some(_) => return None,
            None => None,
        };
        let block = |index| {
            let DutyPayload::Block(block) = bound(DutyKind::BlockProposal { index: BlockIndex::new(index) })?.payload? else {
                return None;
            };
            Some(block)
        };
        // Stop at the checkpoint's block count. The checkpoint may leave out a bound block that could not be rebuilt (rule R16).
        let count = checkpoint.as_ref().map_or(u64::MAX, |checkpoint| checkpoint.block_count.into());
        Some(Self { blocks: (0..count).map_while(block).collect(), checkpoint })
    }

    /// Returns the payloads with which the proposer must continue the slot (rule R14). `self` holds the payloads that the signing
    /// log has bound, and `asked` is this process's claim that has had no response yet.
    ///
    /// If the log has bound anything since `asked` was submitted, the result is `self`. Otherwise the result is the payloads of
    /// `asked`, because that claim may still commit. It must be retried before a different root or the next block is claimed.
    #[must_use]
    pub fn or_pending(self, asked: Option<&PendingClaim>) -> Self {
        let is_open = |asked: &&PendingClaim| self.checkpoint.is_none() && self.blocks.len() == asked.bound_blocks;
        let asked = asked.filter(|asked| is_open(asked) || planted(Fault::ConflictWithoutAdoption));
        asked.filter(|_| !planted(Fault::DraftForgotten)).map_or(self, |asked| asked.claims.clone())
    }

    pub const fn is_empty(&self) -> bool {
        self.blocks.is_empty() && self.checkpoint.is_none()
    }

    pub fn transactions(&self) -> usize {
        self.blocks.iter().map(|block| block.tx_hashes.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{drafted, several};

    /// Returns the result of `SlotClaims::from_log` for a signing log that has bound `blocks` and `checkpoint`.
    fn bound(blocks: &[BlockPayload], checkpoint: Option<&CheckpointPayload>) -> Option<SlotClaims> {
        let payloads = blocks.iter().cloned().map(DutyPayload::Block).chain(checkpoint.cloned().map(DutyPayload::Checkpoint));
        let payloads: Vec<_> = payloads.collect();
        SlotClaims::from_log(|kind| {
            let payload = payloads.iter().find(|payload| payload.kind() == kind)?;
            Some(BoundDuty { root: payload.signing_root(), payload: Some(payload.clone()) })
        })
    }

    #[test]
    fn committed_claims_take_precedence_over_a_pending_claim_which_is_otherwise_retried() {
        let [others, own] = [1, 2].map(|coinbase| SlotClaims::single(drafted(coinbase).checkpoint));
        assert_ne!(own, others, "two proposals, each with a root of its own");
        let asked = PendingClaim { bound_blocks: 0, claims: own.clone() };
        assert_eq!(others.clone().or_pending(Some(&asked)), others, "the log binds another's payload: it is adopted");
        assert_eq!(SlotClaims::default().or_pending(Some(&asked)), own, "its claim may have committed: the same root again");
        assert!(SlotClaims::default().or_pending(None).is_empty());
    }

    #[test]
    fn a_pending_block_claim_is_retried_until_the_log_has_later_claims() {
        let whole = several(1, 3);
        let first = |count: usize| bound(&whole.blocks[..count], None).unwrap();
        let asked = PendingClaim { bound_blocks: 1, claims: first(2) };
        assert_eq!(first(1).or_pending(Some(&asked)), first(2));
        assert_eq!(first(3).or_pending(Some(&asked)), first(3), "another leader has gone on");
        let closed = several(1, 1);
        assert_eq!(closed.clone().or_pending(Some(&asked)), closed, "or has closed the checkpoint");
    }

    #[test]
    fn claims_read_from_the_log_omit_blocks_after_the_checkpoint_and_require_payloads() {
        let (long, short) = (several(1, 3), several(1, 2));
        assert_eq!(bound(&long.blocks, long.checkpoint.as_ref()).as_ref(), Some(&long));
        assert_eq!(bound(&long.blocks, short.checkpoint.as_ref()), Some(short));
        let root = DutyPayload::Block(long.blocks[0].clone()).signing_root();
        assert_eq!(SlotClaims::from_log(|_| Some(BoundDuty { root, payload: None })), None, "a dropped one is never replaced");
    }
}
