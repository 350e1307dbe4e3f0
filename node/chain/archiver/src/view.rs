//! The read interface of the archiver, used by the rest of the replica.

use std::path::Path;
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
use ollin_world_state::{ContractSource, StateReadError, StateView, WorldState};
use tokio::sync::{Notify, watch};

use crate::error::ArchiverError;
use crate::offence::Offence;
use crate::progress::Progress;
use crate::proposed::{LatestState, ProposedBlock, ProposedBlocks};
use crate::record::{InvalidCheckpoint, MinedTx, SlotLookup, StoredBlock, StoredCheckpoint};
use crate::store::{ArchiveSummary, ArchiverStore, Durability};
use crate::sync::{SyncControl, SyncPause};
use crate::tip::{ArchiverTips, Tip, TipState};
use crate::topic::LogTopic;
use crate::tx_position::TxPosition;

/// The archiver's status after a poll of L1. All chain data in it is as of one L1 block, except `l1_head`, which may be newer.
#[derive(Clone, Debug, PartialEq)]
pub struct ArchiverView {
    /// The newest L1 block seen.
    pub l1_head: Option<L1Head>,
    /// The L1 block at which this view's data was read, or `None` before the first complete sync pass.
    pub synced_at: Option<L1Head>,
    pub tips: ArchiverTips,
    /// The state on which the next checkpoint is built.
    pub tip: TipState,
    /// The checkpoint whose message tree the inbox contract is currently filling. The trees of all earlier checkpoints are sealed
    /// and accept no more messages.
    pub inbox_in_progress: CheckpointNumber,
    /// The checkpoints of L1's pending chain that were skipped as invalid, oldest first. The list is empty if the whole pending
    /// chain is valid.
    pub invalid: Vec<InvalidCheckpoint>,
    /// The fault of the checkpoint at which the archiver has stopped, if any. The archiver does not advance until L1 drops that
    /// checkpoint.
    pub fault: Option<String>,
    /// The error that ended the last sync pass early, if any. The next pass retries.
    pub last_error: Option<String>,
    /// The checkpoint before which the archiver is waiting, because no source has its blobs.
    pub missing_blobs: Option<CheckpointNumber>,
    /// The progress in checkpoints while the archiver is catching up with L1. The chain data of this view changes only at the
    /// end.
    pub progress: Option<Progress>,
}

impl ArchiverView {
    /// Returns the call that removes the invalid checkpoints from L1, if there are any. It must precede the next `propose` call
    /// in the same transaction, so that L1 accepts a checkpoint built on [`Self::tip`].
    pub fn invalidation(&self) -> Option<&Invalidation> {
        self.invalid.first()?.invalidation.as_ref()
    }

    /// Drops the proposed blocks whose slot has passed on L1, then sets the proposed tip from the blocks that remain.
    pub(crate) fn follow_proposed(&mut self, store: &ArchiverStore, schedule: &Schedule) {
        if let Some(open) = self.synced_at.and_then(|head| schedule.slot_of_next_block(head.timestamp)) {
            store.expire_proposed(open);
        }
        let (proposed, checkpointed) = (store.proposed(), self.tips.checkpointed);
        let last = proposed.last().map(|last| &last.record);
        self.tips.proposed =
            last.map_or(checkpointed, |last| Tip { block: last.number(), block_hash: last.hash, ..checkpointed });
    }

    /// Creates the view that is published before L1 has been read.
    pub(crate) fn new(tip: TipState) -> Self {
        Self {
            l1_head: None,
            synced_at: None,
            tips: ArchiverTips::genesis(),
            tip,
            inbox_in_progress: CheckpointNumber::new(0),
            invalid: Vec::new(),
            fault: None,
            last_error: None,
            missing_blobs: None,
            progress: None,
        }
    }
}

/// The L1-to-L2 messages of one checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageTree {
    /// The message hashes in order, without padding.
    pub leaves: Vec<Fr>,
    /// True if the inbox contract has closed the tree to new messages. Only then may the checkpoint include it.
    pub is_sealed: bool,
}

/// A handle for reading the archiver, which is cheap to clone. Lookups of blocks, transactions, logs and contracts cover L1's
/// pending chain and the proposed blocks on top of it. The [`ContractSource`] implementation covers only the blocks on L1.
#[derive(Clone, Debug)]
pub struct ArchiverHandle {
    pub(crate) store: Arc<ArchiverStore>,
    pub(crate) view: watch::Sender<Arc<ArchiverView>>,
    pub(crate) schedule: Schedule,
    pub(crate) poll_requested: Arc<Notify>,
    pub(crate) control: Arc<SyncControl>,
}

impl ArchiverHandle {
    /// Returns a receiver for the view that the archiver publishes after polling L1.
    pub fn view(&self) -> watch::Receiver<Arc<ArchiverView>> {
        self.view.subscribe()
    }

    /// Makes the archiver poll L1 now instead of waiting for the next interval.
    pub fn poll_now(&self) {
        self.poll_requested.notify_one();
    }

    /// Keeps the archiver from reading checkpoints for as long as the returned guard exists.
    pub fn pause(&self) -> SyncPause {
        SyncPause::begin(&self.control)
    }

    pub fn directory(&self) -> &Path {
        self.store.path()
    }

    /// Returns the archive's format, rollup and tip. During a sync pass the tip may be ahead of the published view.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn summary(&self) -> Result<ArchiveSummary, ArchiverError> {
        self.store.summary()
    }

    /// Returns the L1-to-L2 messages that a checkpoint must include. Returns `None` while the inbox is still filling the
    /// checkpoint's message tree, or if L1 has not been read yet.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn messages(&self, checkpoint: CheckpointNumber) -> Result<Option<Vec<Fr>>, ArchiverError> {
        let tree = self.message_tree(checkpoint)?;
        Ok(tree.is_sealed.then_some(tree.leaves))
    }

    /// Returns the L1-to-L2 messages of a checkpoint as of the current view's L1 block, even if the inbox may still add more.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn message_tree(&self, checkpoint: CheckpointNumber) -> Result<MessageTree, ArchiverError> {
        let is_sealed = checkpoint < self.view.borrow().inbox_in_progress;
        Ok(MessageTree { leaves: self.store.messages_of(checkpoint)?, is_sealed })
    }

    /// Looks up the checkpoint of a slot in the pending chain.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn checkpoint_in(&self, slot: Slot) -> Result<SlotLookup, ArchiverError> {
        self.store.checkpoint_in(slot)
    }

    /// Returns a checkpoint of the pending chain, or `None` if it does not exist or is so old that the store has pruned it.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn checkpoint(&self, number: CheckpointNumber) -> Result<Option<StoredCheckpoint>, ArchiverError> {
        self.store.checkpoint(number)
    }

    /// Returns the offences that this replica has seen in slot `first` and later, oldest first. It sees an offence only if it
    /// reads the checkpoint before somebody invalidates it.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn offences_from(&self, first: Slot) -> Result<Vec<Offence>, ArchiverError> {
        self.store.offences_from(first)
    }

    /// Makes proposed blocks visible to readers until their checkpoint is on L1 or their slot has passed. Blocks that do not
    /// build on the last block from L1 are ignored.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store cannot be read.
    pub fn propose(&self, blocks: ProposedBlocks) -> Result<(), ArchiverError> {
        if self.store.propose(blocks)? {
            self.view.send_if_modified(|view| {
                let before = view.tips.proposed;
                Arc::make_mut(view).follow_proposed(&self.store, &self.schedule);
                view.tips.proposed != before
            });
        }
        Ok(())
    }

    /// Returns the state on which the next block is built, including the proposed blocks.
    ///
    /// # Errors
    /// [`StateReadError`] if the world state cannot be read.
    pub fn latest(&self) -> Result<LatestState, StateReadError> {
        let proposed = self.store.proposed();
        let state = proposed.last().map_or_else(|| self.state().tip(), |last| Ok(last.state.view()))?;
        Ok(LatestState { state, proposed })
    }

    /// Returns the state trees after a block, whether the block is only proposed or already on L1.
    ///
    /// # Errors
    /// [`StateReadError::NotKept`] for a block that was pruned or is not there yet.
    pub fn state_at(&self, block: BlockNumber) -> Result<StateView, StateReadError> {
        self.store.proposed().block(block).map_or_else(|| self.state().at(block), |block| Ok(block.state.view()))
    }

    /// Returns the world state, which has the five trees after each block from L1 that is still kept. During a sync pass it may
    /// be ahead of the published view.
    pub fn state(&self) -> &WorldState {
        self.store.state()
    }

    pub fn genesis(&self) -> &Genesis {
        self.store.genesis()
    }

    /// Returns the block with this number. Block numbers start at 1.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn block(&self, number: BlockNumber) -> Result<Option<StoredBlock>, ArchiverError> {
        self.proposed_or_stored(|proposed| Some(proposed.block(number)?.record.clone()), |store| store.block(number))
    }

    /// Returns the effects of a block's transactions, or `None` if the block has left the chain since the caller read it.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn effects(&self, block: &StoredBlock) -> Result<Option<Vec<TxEffect>>, ArchiverError> {
        self.proposed_or_stored(
            |proposed| Some(proposed.find(|one| one.hash == block.hash)?.effects.clone()),
            |store| store.effects(block),
        )
    }

    /// Returns the number of the block that contains a transaction.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn block_of(&self, hash: TxHash) -> Result<Option<BlockNumber>, ArchiverError> {
        self.proposed_or_stored(|proposed| Some(proposed.position_of(hash)?.block), |store| store.block_of(hash))
    }

    /// Returns the transaction with this hash, together with its block and its effect.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn transaction(&self, hash: TxHash) -> Result<Option<MinedTx>, ArchiverError> {
        self.proposed_or_stored(|proposed| proposed.transaction_at(proposed.position_of(hash)?), |store| store.transaction(hash))
    }

    /// Returns the transaction at a position in the chain.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn transaction_at(&self, place: TxPosition) -> Result<Option<MinedTx>, ArchiverError> {
        self.proposed_or_stored(|proposed| proposed.transaction_at(place), |store| store.transaction_at(place))
    }

    /// Returns the positions of the transactions that have logs matching `topic`, in chain order and starting at `from`. Each
    /// position comes with the number of matching logs.
    pub fn positions_of(
        &self,
        topic: LogTopic,
        from: TxPosition,
    ) -> impl Iterator<Item = Result<(TxPosition, usize), ArchiverError>> {
        let proposed = self.store.proposed();
        // The proposed blocks may be written to the database during the iteration. Stop reading the database where they begin, so
        // that none is listed twice.
        let end = proposed.first().map(StoredBlock::number);
        let is_before =
            move |row: &Result<(TxPosition, usize), _>| !matches!((row, end), (Ok((place, _)), Some(end)) if place.block >= end);
        self.store.positions_of(topic, from).take_while(is_before).chain(proposed.positions_of(topic, from).into_iter().map(Ok))
    }

    /// Returns the block after which the archive tree has this root.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn block_by_archive(&self, root: Fr) -> Result<Option<StoredBlock>, ArchiverError> {
        let among = |proposed: &ProposedBlocks| Some(proposed.find(|block| block.archive.root == root)?.record.clone());
        self.proposed_or_stored(among, |store| store.block_by_archive(root))
    }

    /// Returns the checkpoint that has included the L1-to-L2 message `leaf`, or that will have to include it.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn checkpoint_of_message(&self, leaf: Fr) -> Result<Option<CheckpointNumber>, ArchiverError> {
        self.store.checkpoint_of_message(leaf)
    }

    /// Returns the contract class with this id, if a transaction has published it.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn contract_class(&self, id: Fr) -> Result<Option<ContractClass>, ArchiverError> {
        self.proposed_or_stored(|proposed| proposed.published().classes.get(&id).cloned(), |store| store.contract_class(id))
    }

    /// Returns the contract instance at this address, if a transaction has published it.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn contract_instance(&self, address: Fr) -> Result<Option<ContractInstance>, ArchiverError> {
        self.proposed_or_stored(
            |proposed| proposed.published().instances.get(&address).copied(),
            |store| store.contract_instance(address),
        )
    }

    /// Returns the upgrade announcement that applies to a contract in the next block.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn contract_update(&self, address: Fr) -> Result<Option<ContractUpdate>, ArchiverError> {
        self.proposed_or_stored(
            |proposed| Some(proposed.published().updates.get(&address)?.1),
            |store| store.contract_update(address, BlockNumber::new(u64::MAX)),
        )
    }

    /// Stores the blob fields of a checkpoint that this replica has executed.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn keep_executed(&self, header: &CheckpointHeader, fields: &[Fr], durability: Durability) -> Result<(), ArchiverError> {
        self.store.keep_executed(header, fields, durability)
    }

    /// Returns the blob fields of the checkpoint with this header, if this replica executed it in a recent slot.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn executed(&self, header: &CheckpointHeader) -> Result<Option<Vec<Fr>>, ArchiverError> {
        self.store.executed(header)
    }

    /// Stores the effects of a block that this replica has executed.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn keep_executed_block(&self, block: &ProposedBlock, durability: Durability) -> Result<(), ArchiverError> {
        self.store.keep_executed_block(block, durability)
    }

    /// Returns the content of the block with this header, if this replica executed it in a recent slot.
    ///
    /// # Errors
    /// [`ArchiverError`] if the store fails.
    pub fn executed_block(&self, header: &BlockHeader) -> Result<Option<BlockContent>, ArchiverError> {
        self.store.executed_block(header)
    }

    /// Looks a value up in the proposed blocks first, and then in the database.
    fn proposed_or_stored<T>(
        &self,
        proposed: impl FnOnce(&ProposedBlocks) -> Option<T>,
        stored: impl FnOnce(&ArchiverStore) -> Result<Option<T>, ArchiverError>,
    ) -> Result<Option<T>, ArchiverError> {
        proposed(&self.store.proposed()).map_or_else(|| stored(&self.store), |found| Ok(Some(found)))
    }
}

impl ContractSource for ArchiverHandle {
    fn instance(&self, address: Fr) -> Result<Option<ContractInstance>, StateReadError> {
        self.store.contract_instance(address).map_err(|error| to_read_error(error, address))
    }

    fn class(&self, id: Fr) -> Result<Option<ContractClass>, StateReadError> {
        self.store.contract_class(id).map_err(|error| to_read_error(error, id))
    }

    fn has_class(&self, id: Fr) -> Result<bool, StateReadError> {
        self.store.has_contract_class(id).map_err(|error| to_read_error(error, id))
    }

    fn update(&self, address: Fr, block: BlockNumber) -> Result<Option<ContractUpdate>, StateReadError> {
        self.store.contract_update(address, block).map_err(|error| to_read_error(error, address))
    }
}

/// Converts a store error from a contract lookup into a world state `StateReadError`. Contracts and trees share one database, and
/// transaction execution treats both as state.
fn to_read_error(error: ArchiverError, name: Fr) -> StateReadError {
    match error {
        ArchiverError::Store { source, .. } => source.into(),
        ArchiverError::State(error) => error,
        ArchiverError::Corrupt { .. }
        | ArchiverError::OtherRollup { .. }
        | ArchiverError::Newer { .. }
        | ArchiverError::WithoutBlocks { .. }
        | ArchiverError::NotMoved { .. } => StateReadError::Damaged {
            what: "a contract that cannot be read",
            family: rocksdb::DEFAULT_COLUMN_FAMILY_NAME,
            key: alloy_primitives::hex::encode(name.to_be_bytes()),
        },
    }
}
