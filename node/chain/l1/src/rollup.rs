//! The reads that the archiver makes of the rollup and its inbox. State is read at a given L1 block hash, so that the results are
//! consistent.

use alloy::eips::{BlockId, BlockNumberOrTag};
use alloy::primitives::{B256, FixedBytes, U256};
use alloy::rpc::types::{Filter, Log};
use alloy::sol_types::SolEvent;
use ollin_protocol::field::Fr;
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};

use crate::block::L1Block;
use crate::client::L1;
use crate::contract::{IInbox, IRollup};
use crate::error::L1Error;
use crate::logs::{FoundEvents, LogCheck};
use crate::reader::{to_field, to_u64};

/// The rollup's tips, and its archive root for one queried checkpoint.
///
/// The archive roots are kept as raw 32-byte values, because the rollup stores whatever root a proposer states. A root may
/// therefore be an invalid field element, or equal the root of another checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RollupStatus {
    pub proven: CheckpointNumber,
    /// The archive root after the last proven checkpoint.
    pub proven_archive: B256,
    /// The last checkpoint of the pending chain, even if a prune is due.
    pub pending: CheckpointNumber,
    /// The archive root after the last pending checkpoint.
    pub pending_archive: B256,
    /// The archive root after the queried checkpoint, or zero if that checkpoint is above the pending tip.
    pub queried_archive: B256,
}

/// The rollup's event for a newly proposed checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointProposed {
    /// The checkpoint's number. Numbers are reused after a prune or an invalidation.
    pub checkpoint: CheckpointNumber,
    /// The archive root after the checkpoint. It can be any 32 bytes that the proposer chose.
    pub archive: B256,
    /// The versioned hashes of the checkpoint's blobs, in order.
    pub versioned_blob_hashes: Vec<B256>,
    /// The keccak256 hash of the attested payload, without the EIP-191 prefix.
    pub payload_digest: B256,
    /// The keccak256 hash of the packed attestations.
    pub attestations_hash: B256,
    /// The L1 block that contains the event.
    pub l1_block: L1BlockNumber,
    /// The hash of the L1 block that contains the event.
    pub l1_block_hash: B256,
    /// The hash of the L1 transaction that emitted the event.
    pub transaction: B256,
}

/// The inbox's event for a new L1-to-L2 message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageSent {
    /// The checkpoint that will include the message.
    pub checkpoint: CheckpointNumber,
    /// The message's leaf index across all checkpoints, which is (checkpoint - 1) * 1024 + position.
    pub index: u64,
    /// The message's hash, which is its leaf in the message tree.
    pub leaf: Fr,
    /// The rolling hash of all messages up to and including this message.
    pub rolling_hash: FixedBytes<16>,
    /// The L1 block that contains the event.
    pub l1_block: L1BlockNumber,
    /// The hash of the L1 block that contains the event.
    pub l1_block_hash: B256,
}

/// The state of the inbox contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InboxState {
    /// The running hash over all L1-to-L2 messages that the inbox has received.
    pub rolling_hash: FixedBytes<16>,
    /// The number of L1-to-L2 messages that the inbox has received, across all checkpoints.
    pub total: u64,
    /// The checkpoint whose message tree is currently being filled. The trees of all earlier checkpoints accept no more messages.
    pub in_progress: CheckpointNumber,
}

impl CheckpointProposed {
    /// Decodes the event from a log.
    ///
    /// # Errors
    /// [`L1Error::Malformed`] if the log is another event, is not in a block yet, or has values that no rollup emits.
    pub(crate) fn read(log: &Log) -> Result<Self, L1Error> {
        const CALL: &str = "CheckpointProposed";
        let event = decode::<IRollup::CheckpointProposed>(CALL, log)?;
        let place = LogLocation::of(CALL, log)?;
        Ok(Self {
            checkpoint: CheckpointNumber::new(to_u64(CALL, event.checkpointNumber)?),
            archive: event.archive,
            versioned_blob_hashes: event.versionedBlobHashes,
            payload_digest: event.payloadDigest,
            attestations_hash: event.attestationsHash,
            l1_block: place.block,
            l1_block_hash: place.block_hash,
            transaction: place.transaction,
        })
    }
}

impl MessageSent {
    pub(crate) fn read(log: &Log) -> Result<Self, L1Error> {
        const CALL: &str = "MessageSent";
        let event = decode::<IInbox::MessageSent>(CALL, log)?;
        let place = LogLocation::of(CALL, log)?;
        Ok(Self {
            checkpoint: CheckpointNumber::new(to_u64(CALL, event.checkpointNumber)?),
            index: to_u64(CALL, event.index)?,
            leaf: to_field(CALL, event.hash)?,
            rolling_hash: event.rollingHash,
            l1_block: place.block,
            l1_block_hash: place.block_hash,
        })
    }
}

/// The L1 block and transaction that contain a log.
pub(crate) struct LogLocation {
    pub(crate) block: L1BlockNumber,
    block_hash: B256,
    pub(crate) transaction: B256,
}

impl LogLocation {
    pub(crate) fn of(call: &'static str, log: &Log) -> Result<Self, L1Error> {
        match (log.block_number, log.block_hash, log.transaction_hash) {
            (Some(block), Some(block_hash), Some(transaction)) if !log.removed => {
                Ok(Self { block: L1BlockNumber::new(block), block_hash, transaction })
            }
            _ => Err(L1Error::Malformed { call, reason: "a log is pending or was removed by a reorg".to_owned() }),
        }
    }
}

pub(crate) fn decode<E: SolEvent>(call: &'static str, log: &Log) -> Result<E, L1Error> {
    E::decode_log_validate(&log.inner).map(|log| log.data).map_err(|error| L1Error::Malformed { call, reason: error.to_string() })
}

fn at(block: B256) -> BlockId {
    BlockId::hash(block)
}

impl L1 {
    /// Fetches the L1 block with this number, or returns `None` if L1 has not reached it yet.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn block_at(&self, number: L1BlockNumber) -> Result<Option<L1Block>, L1Error> {
        self.l1_block(BlockNumberOrTag::Number(number.get()).into()).await
    }

    /// Fetches the newest L1 block, without the prices that [`Self::head`] reads.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn newest_block(&self) -> Result<L1Block, L1Error> {
        self.inner.reader.existing_block(BlockId::latest()).await
    }

    /// Returns the first L1 block up to `head` whose timestamp is at least `timestamp`, or `head` if there is none.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn first_block_from(&self, timestamp: u64, head: L1BlockNumber) -> Result<L1BlockNumber, L1Error> {
        let newest = self.existing_block(head).await?;
        let low = self.block_before(timestamp, newest).await?.number;
        self.inner.reader.first_block_from(timestamp, low, head).await
    }

    /// Returns an L1 block shortly before `timestamp`, or the block of the rollup's deployment if that is later. It steps back
    /// from `head`, because many endpoints do not keep old blocks.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn block_before(&self, timestamp: u64, head: L1Block) -> Result<L1Block, L1Error> {
        let (deployment, block_time) = (self.constants().l1_start_block, self.schedule().ethereum_slot_duration.max(1));
        let (mut block, mut least_step) = (head, 1_u64);
        while block.timestamp >= timestamp && block.number > deployment {
            // One step suffices unless blocks come faster than they should. The growing minimum limits the steps in that case.
            let step = ((block.timestamp - timestamp) / block_time).saturating_add(1).max(least_step);
            block = self.existing_block(block.number.saturating_sub(step).max(deployment)).await?;
            least_step = least_step.saturating_mul(2);
        }
        Ok(block)
    }

    async fn existing_block(&self, number: L1BlockNumber) -> Result<L1Block, L1Error> {
        let block = self.block_at(number).await?.filter(|block| block.number == number);
        block.ok_or_else(|| L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no block {number}") })
    }

    pub(crate) async fn l1_block(&self, id: BlockId) -> Result<Option<L1Block>, L1Error> {
        self.inner.reader.block(id).await
    }

    /// Returns the rollup's tips and its archive root after checkpoint `asked`, as of the L1 block with hash `block`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn rollup_status(&self, block: B256, asked: CheckpointNumber) -> Result<RollupStatus, L1Error> {
        const CALL: &str = "Rollup.status";
        let call = IRollup::statusCall { myCheckpoint: U256::from(asked.get()) };
        let status = self.inner.reader.call_at(CALL, self.contracts().rollup, call, at(block)).await?;
        Ok(RollupStatus {
            proven: CheckpointNumber::new(to_u64(CALL, status.provenCheckpointNumber)?),
            proven_archive: status.provenArchive,
            pending: CheckpointNumber::new(to_u64(CALL, status.pendingCheckpointNumber)?),
            pending_archive: status.pendingArchive,
            queried_archive: status.archiveOfMyCheckpoint,
        })
    }

    /// Returns the archive root after a checkpoint, as of the L1 block with hash `block`. The root is zero for a checkpoint above
    /// the pending tip.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn archive_at(&self, block: B256, checkpoint: CheckpointNumber) -> Result<B256, L1Error> {
        const CALL: &str = "Rollup.archiveAt";
        let call = IRollup::archiveAtCall { checkpointNumber: U256::from(checkpoint.get()) };
        self.inner.reader.call_at(CALL, self.contracts().rollup, call, at(block)).await
    }

    /// Checks whether the rollup would prune its unproven checkpoints at `timestamp`, as of the L1 block with hash `block`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn can_prune_at(&self, block: B256, timestamp: u64) -> Result<bool, L1Error> {
        let call = IRollup::canPruneAtTimeCall { ts: U256::from(timestamp) };
        self.inner.reader.call_at("Rollup.canPruneAtTime", self.contracts().rollup, call, at(block)).await
    }

    /// Returns the last proven checkpoint as of the newest finalized L1 block.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read. An endpoint that keeps little history may not have the state of that block.
    pub async fn proven_at_finalized(&self) -> Result<CheckpointNumber, L1Error> {
        const CALL: &str = "Rollup.getProvenCheckpointNumber";
        let call = IRollup::getProvenCheckpointNumberCall {};
        let proven = self.inner.reader.call_at(CALL, self.contracts().rollup, call, BlockId::finalized()).await?;
        Ok(CheckpointNumber::new(to_u64(CALL, proven)?))
    }

    /// Returns the state of the inbox as of the L1 block with hash `block`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn inbox_state(&self, block: B256) -> Result<InboxState, L1Error> {
        let call = IInbox::getStateCall {};
        let state = self.inner.reader.call_at("Inbox.getState", self.contracts().inbox, call, at(block)).await?;
        Ok(InboxState {
            rolling_hash: state.rollingHash,
            total: state.totalMessagesInserted,
            in_progress: CheckpointNumber::new(state.inProgress),
        })
    }

    /// Returns the checkpoints proposed in L1 blocks `from..=to`, in log order.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn checkpoints_proposed(
        &self,
        from: L1BlockNumber,
        to: L1BlockNumber,
        scrutiny: LogCheck,
    ) -> Result<FoundEvents<CheckpointProposed>, L1Error> {
        let filter = Filter::new().address(self.contracts().rollup).event_signature(IRollup::CheckpointProposed::SIGNATURE_HASH);
        self.logs(filter, from, to, scrutiny).await?.read(CheckpointProposed::read)
    }

    /// Returns the messages that entered the inbox in L1 blocks `from..=to`, in log order.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn messages_sent(
        &self,
        from: L1BlockNumber,
        to: L1BlockNumber,
        scrutiny: LogCheck,
    ) -> Result<FoundEvents<MessageSent>, L1Error> {
        let filter = Filter::new().address(self.contracts().inbox).event_signature(IInbox::MessageSent::SIGNATURE_HASH);
        self.logs(filter, from, to, scrutiny).await?.read(MessageSent::read)
    }
}
