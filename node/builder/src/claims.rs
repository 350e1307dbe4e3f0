//! The blocks and the checkpoint of one slot, as far as they are claimed or about to be.

use ollin_consensus::{BoundDuty, DutyKind};
use ollin_planted::{Fault, planted};
use ollin_protocol::gossip::BlockProposal;
use ollin_protocol::payload::{BlockPayload, CheckpointPayload, DutyPayload};
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::units::{BlockIndex, CheckpointNumber};
use serde::{Deserialize, Serialize};

/// What a proposer claims in a slot, from its first block on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// In order.
    pub blocks: Vec<BlockPayload>,
    /// Over all of them, once it is closed.
    pub checkpoint: Option<CheckpointPayload>,
}

/// What this process has asked for, perhaps without hearing an answer.
#[derive(Clone, Debug)]
pub struct Asked {
    /// How many blocks the log bound then.
    pub after: usize,
    /// Those, and what was asked for.
    pub claims: Claims,
}

impl Claims {
    /// A checkpoint that has no block but the one in it.
    pub fn single(checkpoint: CheckpointPayload) -> Self {
        Self { blocks: vec![checkpoint.last_block.clone()], checkpoint: Some(checkpoint) }
    }

    /// Returns another proposer's blocks, and its checkpoint if that is given. The fields that no signature covers are left empty.
    pub fn heard(blocks: &[BlockProposal], closing: Option<ProposeArgs>, checkpoint: CheckpointNumber) -> Self {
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

    /// What the log binds of a proposer's duties. `None` if the checkpoint's payload was dropped: then the slot is over.
    pub fn bound(bound: impl Fn(DutyKind) -> Option<BoundDuty>) -> Option<Self> {
        // Before the blocks: the log may move on meanwhile, and a checkpoint is never bound before one of them.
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
        // A checkpoint may end before a block that could not be rebuilt (rule R16).
        let count = checkpoint.as_ref().map_or(u64::MAX, |checkpoint| checkpoint.block_count.into());
        Some(Self { blocks: (0..count).map_while(block).collect(), checkpoint })
    }

    /// What a slot goes on with (rule R14): what the log binds comes first. As long as it binds nothing new, what this process has asked
    /// for may still commit, so that neither another root nor the next block may follow it.
    #[must_use]
    pub fn or_asked(self, asked: Option<&Asked>) -> Self {
        let is_open = |asked: &&Asked| self.checkpoint.is_none() && self.blocks.len() == asked.after;
        let asked = asked.filter(|asked| is_open(asked) || planted(Fault::ConflictWithoutAdoption));
        asked.filter(|_| !planted(Fault::DraftForgotten)).map_or(self, |asked| asked.claims.clone())
    }

    /// Whether nothing is claimed.
    pub const fn is_empty(&self) -> bool {
        self.blocks.is_empty() && self.checkpoint.is_none()
    }

    /// In all blocks.
    pub fn transactions(&self) -> usize {
        self.blocks.iter().map(|block| block.tx_hashes.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{drafted, several};

    /// As the log answers that binds these payloads.
    fn bound(blocks: &[BlockPayload], checkpoint: Option<&CheckpointPayload>) -> Option<Claims> {
        let payloads = blocks.iter().cloned().map(DutyPayload::Block).chain(checkpoint.cloned().map(DutyPayload::Checkpoint));
        let payloads: Vec<_> = payloads.collect();
        Claims::bound(|kind| {
            let payload = payloads.iter().find(|payload| payload.kind() == kind)?;
            Some(BoundDuty { root: payload.signing_root(), payload: Some(payload.clone()) })
        })
    }

    #[test]
    fn what_is_bound_is_adopted_and_what_may_be_bound_is_asked_for_again() {
        let [others, own] = [1, 2].map(|coinbase| Claims::single(drafted(coinbase).checkpoint));
        assert_ne!(own, others, "two proposals, each with a root of its own");
        let asked = Asked { after: 0, claims: own.clone() };
        assert_eq!(others.clone().or_asked(Some(&asked)), others, "the log binds another's payload: it is adopted");
        assert_eq!(Claims::default().or_asked(Some(&asked)), own, "its claim may have committed: the same root again");
        assert!(Claims::default().or_asked(None).is_empty());
    }

    #[test]
    fn a_block_whose_claim_is_unknown_is_asked_for_until_the_log_has_moved_on() {
        let whole = several(1, 3);
        let first = |count: usize| bound(&whole.blocks[..count], None).unwrap();
        let asked = Asked { after: 1, claims: first(2) };
        assert_eq!(first(1).or_asked(Some(&asked)), first(2));
        assert_eq!(first(3).or_asked(Some(&asked)), first(3), "another leader has gone on");
        let closed = several(1, 1);
        assert_eq!(closed.clone().or_asked(Some(&asked)), closed, "or has closed the checkpoint");
    }

    #[test]
    fn a_bound_checkpoint_has_its_own_blocks_and_no_later_one() {
        let (long, short) = (several(1, 3), several(1, 2));
        assert_eq!(bound(&long.blocks, long.checkpoint.as_ref()).as_ref(), Some(&long));
        assert_eq!(bound(&long.blocks, short.checkpoint.as_ref()), Some(short));
        let root = DutyPayload::Block(long.blocks[0].clone()).signing_root();
        assert_eq!(Claims::bound(|_| Some(BoundDuty { root, payload: None })), None, "a dropped one is never replaced");
    }
}
