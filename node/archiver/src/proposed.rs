//! Blocks whose claims are applied and that L1 does not hold yet. They lie in memory, on top of the store, and go with their slot.

use std::sync::Arc;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{BlockNumber, Slot};
use ollin_world_state::{Closed, Published, View};

use crate::place::Place;
use crate::record::{MinedTx, StoredBlock};
use crate::topic::Topic;

/// A block that was executed here.
#[derive(Debug)]
pub struct ProposedBlock {
    /// Its header and its place.
    pub record: StoredBlock,
    /// What its transactions did.
    pub effects: Vec<TxEffect>,
    /// The trees after it.
    pub state: Arc<Closed>,
}

/// The first blocks of one checkpoint, in order. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Proposed {
    blocks: Vec<Arc<ProposedBlock>>,
    published: Arc<Published>,
}

/// What the next block stands on.
#[derive(Clone, Debug)]
pub struct Latest {
    /// The trees after the newest block, proposed or on L1.
    pub state: View,
    /// The blocks in it that L1 does not hold.
    pub proposed: Proposed,
}

impl Proposed {
    /// Adds the block that follows.
    pub fn push(&mut self, block: ProposedBlock) {
        let published = Published::of(&block.effects);
        if !published.is_empty() {
            Arc::make_mut(&mut self.published).extend(published);
        }
        self.blocks.push(Arc::new(block));
    }

    /// Returns the blocks, the oldest first.
    pub fn blocks(&self) -> impl Iterator<Item = &ProposedBlock> {
        self.blocks.iter().map(Arc::as_ref)
    }

    /// The newest of them.
    pub fn last(&self) -> Option<&ProposedBlock> {
        self.blocks.last().map(Arc::as_ref)
    }

    /// The contracts that they publish.
    pub const fn published(&self) -> &Arc<Published> {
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

    /// Where a transaction is among them.
    pub fn place_of(&self, hash: TxHash) -> Option<Place> {
        self.effects().find(|(_, effect)| effect.tx_hash == hash.get()).map(|(place, _)| place)
    }

    pub(crate) fn transaction_at(&self, place: Place) -> Option<MinedTx> {
        let block = self.block(place.block)?;
        let effect = block.effects.get(usize::from(place.index))?.clone();
        Some(MinedTx { block: block.record.clone(), index: place.index, effect })
    }

    pub(crate) fn places_of(&self, topic: Topic, from: Place) -> Vec<(Place, usize)> {
        let counted = self.effects().map(|(place, effect)| (place, topic.logs_in(effect).count()));
        counted.filter(|(place, count)| *place >= from && *count > 0).collect()
    }

    fn effects(&self) -> impl Iterator<Item = (Place, &TxEffect)> {
        self.blocks.iter().flat_map(|block| Place::all_in(block.record.number()).zip(&block.effects))
    }
}
