//! What the rest of the replica sees.

use std::sync::Arc;

use ollin_l1::L1Head;
use ollin_protocol::blob::TxEffect;
use ollin_protocol::chain::BlockContent;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::header::{BlockHeader, CheckpointHeader};
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::tx::{ContractClass, ContractInstance, ContractUpdate, TxHash};
use ollin_protocol::units::{BlockNumber, CheckpointNumber, Slot};
use ollin_world_state::{Contracts, ReadError, View, WorldState};
use tokio::sync::{Notify, watch};

use crate::error::ArchiverError;
use crate::place::Place;
use crate::proposed::{Latest, Proposed, ProposedBlock};
use crate::record::{InSlot, InvalidCheckpoint, MinedTx, StoredBlock, StoredCheckpoint};
use crate::store::{Durability, Store};
use crate::tip::{Tip, TipState, Tips};
use crate::topic::Topic;

/// The archiver after one look at L1. Everything in it belongs to one L1 block, except `l1_head`, which may be newer.
#[derive(Clone, Debug, PartialEq)]
pub struct ArchiverView {
    /// The newest L1 block seen.
    pub l1_head: Option<L1Head>,
    /// The L1 block that everything here was read at; none before the first complete pass.
    pub synced_at: Option<L1Head>,
    /// The four tips.
    pub tips: Tips,
    /// The state to build on.
    pub tip: TipState,
    /// The checkpoint whose message tree the inbox is filling: every tree below is sealed.
    pub inbox_in_progress: CheckpointNumber,
    /// Checkpoints of L1's pending chain that were skipped as invalid, the first one first. Empty: the pending chain is valid.
    pub invalid: Vec<InvalidCheckpoint>,
    /// Why the archiver stands still in front of a checkpoint. It does not go on until L1 drops that checkpoint.
    pub fault: Option<String>,
    /// Why the last pass ended early; the next one tries again.
    pub last_error: Option<String>,
}

impl ArchiverView {
    /// What must go before the next checkpoint in its transaction, for L1 to take it on top of [`Self::tip`].
    pub fn invalidation(&self) -> Option<&Invalidation> {
        self.invalid.first()?.invalidation.as_ref()
    }

    /// Brings the proposed tip in line with the store, after blocks that L1 can no longer take have left it.
    pub(crate) fn follow_proposed(&mut self, store: &Store, schedule: &Schedule) {
        if let Some(open) = self.synced_at.and_then(|head| schedule.slot_of_next_block(head.timestamp)) {
            store.expire_proposed(open);
        }
        let (proposed, checkpointed) = (store.proposed(), self.tips.checkpointed);
        let last = proposed.last().map(|last| &last.record);
        self.tips.proposed =
            last.map_or(checkpointed, |last| Tip { block: last.number(), block_hash: last.hash, ..checkpointed });
    }

    /// Before anything was read.
    pub(crate) fn new(tip: TipState) -> Self {
        Self {
            l1_head: None,
            synced_at: None,
            tips: Tips::genesis(),
            tip,
            inbox_in_progress: CheckpointNumber::new(0),
            invalid: Vec::new(),
            fault: None,
            last_error: None,
        }
    }
}

/// The messages of one checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageTree {
    /// In order, unpadded.
    pub leaves: Vec<Fr>,
    /// Whether the inbox has closed the tree: only then may the checkpoint take it.
    pub is_sealed: bool,
}

/// Reads the archiver. Cheap to clone. Blocks, transactions, logs and contracts are those of L1's pending chain and of the proposed
/// blocks on top of it; as [`Contracts`] it answers for L1's alone.
#[derive(Clone, Debug)]
pub struct ArchiverHandle {
    pub(crate) store: Arc<Store>,
    pub(crate) view: watch::Sender<Arc<ArchiverView>>,
    pub(crate) schedule: Schedule,
    pub(crate) wanted: Arc<Notify>,
}

impl ArchiverHandle {
    /// The view after each look at L1.
    pub fn view(&self) -> watch::Receiver<Arc<ArchiverView>> {
        self.view.subscribe()
    }

    /// Has the archiver look at L1 now, and not only when its turn comes.
    pub fn look_now(&self) {
        self.wanted.notify_one();
    }

    /// The messages that a checkpoint must take, `None` as long as its tree is open or L1 has not been read.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn messages(&self, checkpoint: CheckpointNumber) -> Result<Option<Vec<Fr>>, ArchiverError> {
        let tree = self.message_tree(checkpoint)?;
        Ok(tree.is_sealed.then_some(tree.leaves))
    }

    /// The messages of a checkpoint as of the L1 block of the view, sealed or not.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn message_tree(&self, checkpoint: CheckpointNumber) -> Result<MessageTree, ArchiverError> {
        let is_sealed = checkpoint < self.view.borrow().inbox_in_progress;
        Ok(MessageTree { leaves: self.store.messages_of(checkpoint)?, is_sealed })
    }

    /// What the pending chain holds for a slot.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn checkpoint_in(&self, slot: Slot) -> Result<InSlot, ArchiverError> {
        self.store.checkpoint_in(slot)
    }

    /// A checkpoint of the pending chain; `None` too if it is so old that it was pruned.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn checkpoint(&self, number: CheckpointNumber) -> Result<Option<StoredCheckpoint>, ArchiverError> {
        self.store.checkpoint(number)
    }

    /// Shows claimed blocks until L1 has their checkpoint, or can no longer take it. Blocks that do not follow L1's are passed over.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn propose(&self, blocks: Proposed) -> Result<(), ArchiverError> {
        if self.store.propose(blocks)? {
            self.view.send_if_modified(|view| {
                let before = view.tips.proposed;
                Arc::make_mut(view).follow_proposed(&self.store, &self.schedule);
                view.tips.proposed != before
            });
        }
        Ok(())
    }

    /// What the next block stands on.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn latest(&self) -> Result<Latest, ReadError> {
        let proposed = self.store.proposed();
        let state = proposed.last().map_or_else(|| self.state().tip(), |last| Ok(last.state.view()))?;
        Ok(Latest { state, proposed })
    }

    /// The trees after a block, proposed or on L1.
    ///
    /// # Errors
    /// [`ReadError::Outside`] for a block that was pruned or is not there yet.
    pub fn state_at(&self, block: BlockNumber) -> Result<View, ReadError> {
        self.store.proposed().block(block).map_or_else(|| self.state().at(block), |block| Ok(block.state.view()))
    }

    /// The five trees after each block on L1 that is kept. They may be ahead of the view while L1 is being read.
    pub fn state(&self) -> &WorldState {
        self.store.state()
    }

    /// The state before the first block.
    pub fn genesis(&self) -> &Genesis {
        self.store.genesis()
    }

    /// A block, from 1 on.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn block(&self, number: BlockNumber) -> Result<Option<StoredBlock>, ArchiverError> {
        self.either(|proposed| Some(proposed.block(number)?.record.clone()), |store| store.block(number))
    }

    /// What a block's transactions did; `None` if it has left the chain since.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn effects(&self, block: &StoredBlock) -> Result<Option<Vec<TxEffect>>, ArchiverError> {
        self.either(|proposed| Some(proposed.find(|one| one.hash == block.hash)?.effects.clone()), |store| store.effects(block))
    }

    /// The block that holds a transaction.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn block_of(&self, hash: TxHash) -> Result<Option<BlockNumber>, ArchiverError> {
        self.either(|proposed| Some(proposed.place_of(hash)?.block), |store| store.block_of(hash))
    }

    /// A transaction in a block.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn transaction(&self, hash: TxHash) -> Result<Option<MinedTx>, ArchiverError> {
        self.either(|proposed| proposed.transaction_at(proposed.place_of(hash)?), |store| store.transaction(hash))
    }

    /// The transaction at a place.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn transaction_at(&self, place: Place) -> Result<Option<MinedTx>, ArchiverError> {
        self.either(|proposed| proposed.transaction_at(place), |store| store.transaction_at(place))
    }

    /// The transactions from a place on that have logs of a topic, in the chain's order, each with the number of those logs.
    pub fn places_of(&self, topic: Topic, from: Place) -> impl Iterator<Item = Result<(Place, usize), ArchiverError>> {
        let proposed = self.store.proposed();
        // The proposed blocks may reach the disk while it is read.
        let end = proposed.first().map(StoredBlock::number);
        let is_before =
            move |row: &Result<(Place, usize), _>| !matches!((row, end), (Ok((place, _)), Some(end)) if place.block >= end);
        self.store.places_of(topic, from).take_while(is_before).chain(proposed.places_of(topic, from).into_iter().map(Ok))
    }

    /// The block after which the archive has this root.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn block_by_archive(&self, root: Fr) -> Result<Option<StoredBlock>, ArchiverError> {
        let among = |proposed: &Proposed| Some(proposed.find(|block| block.archive.root == root)?.record.clone());
        self.either(among, |store| store.block_by_archive(root))
    }

    /// The checkpoint that has taken a message from L1, or must take it.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn checkpoint_of_message(&self, leaf: Fr) -> Result<Option<CheckpointNumber>, ArchiverError> {
        self.store.checkpoint_of_message(leaf)
    }

    /// A class that a transaction has published.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn contract_class(&self, id: Fr) -> Result<Option<ContractClass>, ArchiverError> {
        self.either(|proposed| proposed.published().classes.get(&id).cloned(), |store| store.contract_class(id))
    }

    /// An instance that a transaction has published.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn contract_instance(&self, address: Fr) -> Result<Option<ContractInstance>, ArchiverError> {
        self.either(|proposed| proposed.published().instances.get(&address).copied(), |store| store.contract_instance(address))
    }

    /// Returns the announced upgrade that counts for a contract in the next block.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn contract_update(&self, address: Fr) -> Result<Option<ContractUpdate>, ArchiverError> {
        self.either(
            |proposed| Some(proposed.published().updates.get(&address)?.1),
            |store| store.contract_update(address, BlockNumber::new(u64::MAX)),
        )
    }

    /// Keeps the blob fields of a checkpoint that was executed here.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn keep_executed(&self, header: &CheckpointHeader, fields: &[Fr], durability: Durability) -> Result<(), ArchiverError> {
        self.store.keep_executed(header, fields, durability)
    }

    /// The blob fields of the checkpoint with this header, if it was executed here in one of the latest slots.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn executed(&self, header: &CheckpointHeader) -> Result<Option<Vec<Fr>>, ArchiverError> {
        self.store.executed(header)
    }

    /// Keeps the effects of a block that was executed here.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn keep_executed_block(&self, block: &ProposedBlock, durability: Durability) -> Result<(), ArchiverError> {
        self.store.keep_executed_block(block, durability)
    }

    /// The content of the block with this header, if it was executed here in one of the latest slots.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn executed_block(&self, header: &BlockHeader) -> Result<Option<BlockContent>, ArchiverError> {
        self.store.executed_block(header)
    }

    /// What the proposed blocks have, else what the disk has.
    fn either<T>(
        &self,
        proposed: impl FnOnce(&Proposed) -> Option<T>,
        stored: impl FnOnce(&Store) -> Result<Option<T>, ArchiverError>,
    ) -> Result<Option<T>, ArchiverError> {
        proposed(&self.store.proposed()).map_or_else(|| stored(&self.store), |found| Ok(Some(found)))
    }
}

impl Contracts for ArchiverHandle {
    fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, ReadError> {
        self.store.contract_instance(address).map_err(|error| unread(error, address))
    }

    fn class(&self, id: Fr) -> Result<Option<ContractClass>, ReadError> {
        self.store.contract_class(id).map_err(|error| unread(error, id))
    }

    fn has_class(&self, id: Fr) -> Result<bool, ReadError> {
        self.store.has_contract_class(id).map_err(|error| unread(error, id))
    }

    fn update(&self, address: Fr, block: BlockNumber) -> Result<Option<ContractUpdate>, ReadError> {
        self.store.contract_update(address, block).map_err(|error| unread(error, address))
    }
}

/// Contracts and trees share a database, and to an execution both are state.
fn unread(error: ArchiverError, name: Fr) -> ReadError {
    match error {
        ArchiverError::Store { source, .. } => source.into(),
        ArchiverError::State(error) => error,
        ArchiverError::Corrupt { .. }
        | ArchiverError::OtherRollup { .. }
        | ArchiverError::Newer { .. }
        | ArchiverError::WithoutBlocks { .. }
        | ArchiverError::NotMoved { .. } => ReadError::Damaged {
            what: "a contract that cannot be read",
            family: rocksdb::DEFAULT_COLUMN_FAMILY_NAME,
            key: alloy_primitives::hex::encode(name.to_be_bytes()),
        },
    }
}
