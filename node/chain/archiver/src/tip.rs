//! The tips of the L2 chain, and the state on which the next checkpoint is built.

use ollin_protocol::chain::ChainState;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::units::{BlockNumber, CheckpointNumber, Epoch, Slot};

use crate::record::StoredCheckpoint;

/// The hash of the genesis block's header. Source: npm @aztec/constants 4.1.2, `GENESIS_BLOCK_HEADER_HASH`.
const GENESIS_BLOCK_HASH: &str = "0x2ff681dd7730c7b9e5650c70afa57ee81377792dfc95d98c11817b8c761ff965";

/// One tip of the L2 chain, as `node_getL2Tips` reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tip {
    pub block: BlockNumber,
    pub block_hash: Fr,
    /// The last checkpoint that ends at or before this tip's block.
    pub checkpoint: CheckpointNumber,
    /// The hash of the header of this tip's checkpoint.
    pub checkpoint_hash: Fr,
}

impl Tip {
    /// Returns the tip before the first block. Its block hash is always that of a genesis without pre-funded accounts, even on a
    /// chain that has such accounts. Official nodes report the same hash.
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/block/l2_block_source.ts`.
    pub fn genesis() -> Self {
        Self {
            block: BlockNumber::new(0),
            block_hash: GENESIS_BLOCK_HASH.parse().unwrap_or_default(),
            checkpoint: CheckpointNumber::new(0),
            checkpoint_hash: CheckpointHeader::default().hash(),
        }
    }

    /// Returns the tip at the last block of a stored checkpoint.
    pub(crate) fn of(checkpoint: &StoredCheckpoint) -> Self {
        Self {
            block: checkpoint.block(),
            block_hash: checkpoint.block_hash,
            checkpoint: checkpoint.number,
            checkpoint_hash: checkpoint.header.hash(),
        }
    }
}

/// The newest proposed, checkpointed, proven and finalized blocks of the L2 chain. In this order, no tip is ahead of the previous
/// tip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiverTips {
    /// The newest known block. This is the last proposed block if there is any, and otherwise the last block on L1. Its
    /// checkpoint fields always name the last checkpoint on L1.
    pub proposed: Tip,
    /// The newest checkpoint of L1's pending chain, which may not be proven yet.
    pub checkpointed: Tip,
    /// The newest checkpoint that is proven on L1.
    pub proven: Tip,
    /// The newest checkpoint whose proof is in a finalized L1 block.
    pub finalized: Tip,
}

impl ArchiverTips {
    pub fn genesis() -> Self {
        let genesis = Tip::genesis();
        Self { proposed: genesis, checkpointed: genesis, proven: genesis, finalized: genesis }
    }
}

/// The state at the tip of the pending chain, on which the next checkpoint is built.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TipState {
    /// The number of the last checkpoint, or 0 at genesis.
    pub checkpoint: CheckpointNumber,
    /// The number of the last block, or 0 at genesis.
    pub block: BlockNumber,
    /// The slot of the last checkpoint, or `None` at genesis.
    pub slot: Option<Slot>,
    /// The state of the trees after the last checkpoint.
    pub chain: ChainState,
    /// The out hash (the root of the L2-to-L1 messages) of each checkpoint so far in [`Self::epoch`], in order.
    pub epoch_out_hashes: Vec<Fr>,
    /// The epoch of the last checkpoint, or `None` at genesis.
    pub epoch: Option<Epoch>,
}

impl TipState {
    /// Returns the state before the first checkpoint.
    pub fn genesis(genesis: &Genesis) -> Self {
        Self {
            checkpoint: CheckpointNumber::new(0),
            block: BlockNumber::new(0),
            slot: None,
            chain: ChainState::genesis_with(genesis.state().partial),
            epoch_out_hashes: Vec::new(),
            epoch: None,
        }
    }

    /// Returns the out hashes of the checkpoints that precede a new checkpoint in `epoch`. The list is empty if the tip is in an
    /// earlier epoch.
    pub fn previous_out_hashes(&self, epoch: Epoch) -> Vec<Fr> {
        if self.epoch == Some(epoch) { self.epoch_out_hashes.clone() } else { Vec::new() }
    }

    pub fn archive_root(&self) -> Fr {
        self.chain.archive().root
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_genesis_block_hash_matches_the_official_value() {
        let expected = "21694244557328181932449230888455310614586084993178835904749768133365362325861";
        assert_eq!(Tip::genesis().block_hash.to_u256().to_string(), expected);
    }

    #[test]
    fn previous_out_hashes_are_empty_in_a_new_epoch() {
        let tip = TipState {
            epoch: Some(Epoch::new(3)),
            epoch_out_hashes: vec![Fr::ZERO; 2],
            ..TipState::genesis(&Genesis::default())
        };
        assert_eq!(tip.previous_out_hashes(Epoch::new(3)).len(), 2);
        assert_eq!(tip.previous_out_hashes(Epoch::new(4)), []);
        assert_eq!(TipState::genesis(&Genesis::default()).previous_out_hashes(Epoch::new(0)), []);
    }
}
