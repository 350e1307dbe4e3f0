//! The proposed blocks, which this replica has executed but L1 does not hold yet. They are kept in memory on top of the stored
//! chain, and are dropped when their slot ends.

use std::sync::Arc;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockNumber, Slot};
use ollin_world_state::{ClosedBlock, PublishedContracts, StateView};

use crate::record::{MinedTx, StoredBlock};
use crate::topic::LogTopic;
use crate::tx_position::TxPosition;

/// A block that this replica has executed and that is not on L1 yet.
#[derive(Debug)]
pub struct ProposedBlock {
    /// The block's header and its position in the chain.
    pub record: StoredBlock,
    pub effects: Vec<TxEffect>,
    /// The state trees after the block.
    pub state: Arc<ClosedBlock>,
}

/// The blocks proposed so far for one checkpoint that is not on L1 yet, in order. It is cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct ProposedBlocks {
    blocks: Vec<Arc<ProposedBlock>>,
    published: Arc<PublishedContracts>,
}

/// The state on which the next block is built.
#[derive(Clone, Debug)]
pub struct LatestState {
    /// The state trees after the newest block, whether that block is only proposed or already on L1.
    pub state: StateView,
    /// The blocks that are included in `state` but are not on L1 yet.
    pub proposed: ProposedBlocks,
}

impl ProposedBlocks {
    pub fn push(&mut self, block: ProposedBlock) {
        let published = PublishedContracts::of(&block.effects);
        if !published.is_empty() {
            Arc::make_mut(&mut self.published).extend(published);
        }
        self.blocks.push(Arc::new(block));
    }

    /// Returns the blocks, the oldest first.
    pub fn blocks(&self) -> impl Iterator<Item = &ProposedBlock> {
        self.blocks.iter().map(Arc::as_ref)
    }

    pub fn last(&self) -> Option<&ProposedBlock> {
        self.blocks.last().map(Arc::as_ref)
    }

    /// Returns the contract classes, instances and upgrades that the transactions of these blocks publish.
    pub const fn published(&self) -> &Arc<PublishedContracts> {
        &self.published
    }

    pub(crate) fn first(&self) -> Option<&StoredBlock> {
        self.blocks.first().map(|block| &block.record)
    }

    pub(crate) fn slot(&self) -> Option<Slot> {
        self.first().map(|block| block.header.global_variables.slot)
    }

    pub(crate) fn find(&self, is_it: impl Fn(&StoredBlock) -> bool) -> Option<&ProposedBlock> {
        self.blocks().find(|block| is_it(&block.record))
    }

    pub(crate) fn block(&self, number: BlockNumber) -> Option<&ProposedBlock> {
        self.find(|block| block.number() == number)
    }

    /// Returns the position of a transaction, if one of these blocks contains it.
    pub fn position_of(&self, hash: TxHash) -> Option<TxPosition> {
        self.effects().find(|(_, effect)| effect.tx_hash == hash.get()).map(|(place, _)| place)
    }

    pub(crate) fn transaction_at(&self, place: TxPosition) -> Option<MinedTx> {
        let block = self.block(place.block)?;
        let effect = block.effects.get(usize::from(place.index))?.clone();
        Some(MinedTx { block: block.record.clone(), index: place.index, effect })
    }

    pub(crate) fn positions_of(&self, topic: LogTopic, from: TxPosition) -> Vec<(TxPosition, usize)> {
        let counted = self.effects().map(|(place, effect)| (place, topic.logs_in(effect).count()));
        counted.filter(|(place, count)| *place >= from && *count > 0).collect()
    }

    fn effects(&self) -> impl Iterator<Item = (TxPosition, &TxEffect)> {
        self.blocks.iter().flat_map(|block| TxPosition::all_in(block.record.number()).zip(&block.effects))
    }
}
