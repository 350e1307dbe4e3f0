//! The checkpoint of a slot: built from L1's inputs, or re-executed from a claimed payload.

use alloy_primitives::{Address, B256};
use ollin_consensus::BoundDuty;
use ollin_execution::{Conditions, MAX_TRANSACTIONS};
use ollin_planted::{Fault, planted};
use ollin_protocol::blob::{self, BlobCommitment};
use ollin_protocol::chain::{BlockContent, BuiltCheckpoint, ChainError, ChainState, CheckpointInputs, build_checkpoint};
use ollin_protocol::field::Fr;
use ollin_protocol::header::{CheckpointHeader, GasFees};
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::payload::{BlockPayload, CheckpointPayload, CheckpointStart, DutyPayload};
use ollin_protocol::units::{BlockIndex, BlockNumber, CheckpointNumber, L1BlockNumber, Slot};

use crate::readiness::Ready;

/// What L1 dictates for the checkpoint of a slot, as read at one L1 block.
#[derive(Clone, Debug)]
pub struct L1Inputs {
    /// The L1 block at which everything here was read.
    pub l1_block: L1BlockNumber,
    /// Its hash.
    pub l1_block_hash: B256,
    /// L1 chain id.
    pub chain_id: u64,
    /// The rollup's version.
    pub rollup_version: u64,
    /// The state after the tip on L1.
    pub parent: ChainState,
    /// Number of the checkpoint to build: the tip's, plus one.
    pub checkpoint: CheckpointNumber,
    /// Number of the block to build.
    pub block: BlockNumber,
    /// The slot's start, seconds.
    pub timestamp: u64,
    /// The mana min fee at that time, in fee asset per mana.
    pub fee_per_l2_gas: u128,
    /// The most mana of a checkpoint.
    pub mana_limit: u128,
    /// L1-to-L2 messages of this checkpoint, in order, unpadded.
    pub messages: Vec<Fr>,
    /// Out hashes of the earlier checkpoints of the epoch.
    pub previous_out_hashes: Vec<Fr>,
    /// What drops the checkpoints that stand in the way: somebody's, with attestations that do not hold.
    pub invalidation: Option<Invalidation>,
}

/// Whom a checkpoint pays: the proposer's choice.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recipients {
    /// Of rewards, on L1.
    pub coinbase: Address,
    /// Of fees, on L2.
    pub fee_recipient: Fr,
}

/// An executed checkpoint with its blob commitments in the form of L1's `propose` argument.
#[derive(Clone, Debug, PartialEq)]
pub struct Proposal {
    /// The checkpoint, with the slot's only, hence last, block in it. Both are claimed in one entry.
    pub checkpoint: CheckpointPayload,
    /// One byte with the number of blobs, then 48 bytes of commitment each.
    pub blob_input: Vec<u8>,
    /// What the blobs hold.
    pub blob_fields: Vec<Fr>,
    /// What goes before it in its transaction. Whether it is still needed then does not matter.
    pub invalidation: Option<Invalidation>,
}

impl L1Inputs {
    /// What transactions are judged by.
    pub(crate) const fn conditions(&self) -> Conditions {
        let gas_fees = GasFees { fee_per_da_gas: 0, fee_per_l2_gas: self.fee_per_l2_gas };
        Conditions { block: self.block, timestamp: self.timestamp, gas_fees, mana_limit: self.mana_limit }
    }

    /// The block without transactions.
    pub(crate) const fn empty_block(&self) -> BlockContent {
        BlockContent::empty(*self.parent.partial())
    }
}

impl Proposal {
    /// What every replica comes to that executes the same on the same view of L1.
    pub(crate) fn ready(&self) -> Ready {
        // What `encode_blob_input` made reads back.
        let commitments = blob::decode_blob_input(&self.blob_input).unwrap_or_default();
        let CheckpointPayload { header, archive, .. } = &self.checkpoint;
        let blob_hashes = commitments.iter().map(BlobCommitment::versioned_hash).collect();
        Ready { slot: header.slot, archive: *archive, blob_hashes }
    }
}

/// Why a claimed proposal is not sent (rule R16: a grant permits, it does not oblige).
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum AbandonReason {
    /// L1's tip is not the parent it was built on.
    #[error("the parent changed on L1: built on archive {claimed}, the tip's is {found}")]
    ParentChanged {
        /// Archive root in the claimed block.
        claimed: Fr,
        /// Archive root of the tip.
        found: Fr,
    },
    /// Another number of checkpoint is due.
    #[error("checkpoint {claimed} was claimed and L1 is due for {due}")]
    NumberChanged {
        /// The claimed one.
        claimed: CheckpointNumber,
        /// The one L1 would take.
        due: CheckpointNumber,
    },
    /// L1 asks for another fee than the claimed one.
    #[error("the mana min fee changed on L1: claimed {claimed}, now {found}")]
    FeeChanged {
        /// In the claimed header.
        claimed: u128,
        /// On L1 for the slot.
        found: u128,
    },
    /// The inbox gives other messages.
    #[error("the inbox changed on L1: claimed in-hash {claimed}, now {found}")]
    InboxChanged {
        /// In the claimed header.
        claimed: Fr,
        /// Of the messages on L1.
        found: Fr,
    },
    /// Re-execution gave another header, with equal inputs: never send it.
    #[error("re-execution gives header {found}, the claimed one is {claimed}")]
    HeaderDiffers {
        /// Hash of the claimed checkpoint header.
        claimed: Fr,
        /// Hash of the one computed here.
        found: Fr,
    },
    /// The claimed checkpoint is a later version's.
    #[error(
        "the claimed checkpoint has {blocks} blocks, the last of {transactions} transactions: more than this version executes"
    )]
    TooLarge {
        /// Its blocks.
        blocks: u64,
        /// Transactions of the last one.
        transactions: usize,
    },
    /// The state cannot be extended.
    #[error("the checkpoint cannot be executed: {0}")]
    Execution(String),
}

/// Why no proposal was built.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The state cannot be extended.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The blobs cannot be made.
    #[error(transparent)]
    Blob(#[from] blob::BlobError),
}

/// What a slot goes on with (rule R14).
#[derive(Debug, PartialEq)]
pub enum Origin {
    /// What the log binds, whoever claimed it; `None` if its payload was dropped: then the slot is over.
    Bound(Option<CheckpointPayload>),
    /// What this process asked for without hearing an answer: no other root may follow it.
    Draft(Proposal),
    /// Nothing was asked for yet.
    New,
}

/// What the log binds comes before what this process has drafted, and that before anything new.
pub fn origin(slot: Slot, bound: Option<BoundDuty>, draft: Option<&(Slot, Proposal)>) -> Origin {
    if let Some(bound) = bound
        && !planted(Fault::ConflictWithoutAdoption)
    {
        return Origin::Bound(match bound.payload {
            Some(DutyPayload::Checkpoint(claimed)) => Some(claimed),
            Some(_) | None => None,
        });
    }
    match draft {
        Some((drafted, proposal)) if *drafted == slot && !planted(Fault::DraftForgotten) => Origin::Draft(proposal.clone()),
        Some(_) | None => Origin::New,
    }
}

/// Builds the checkpoint of `slot` around an executed block.
///
/// # Errors
/// [`BuildError`] if the state cannot take it (a full tree, too many messages) or no blob can carry it.
pub fn build(slot: Slot, recipients: Recipients, inputs: &L1Inputs, block: &BlockContent) -> Result<Proposal, BuildError> {
    let built = assemble(slot, recipients, inputs, block)?;
    let CheckpointHeader { coinbase, fee_recipient, gas_fees, .. } = built.header;
    let start = CheckpointStart {
        parent_archive: inputs.parent.archive().root,
        l1_block: inputs.l1_block,
        l1_block_hash: inputs.l1_block_hash,
        coinbase,
        fee_recipient,
        gas_fees,
        timestamp: inputs.timestamp,
    };
    let block = BlockPayload {
        header: built.last_block.header,
        index: BlockIndex::new(0),
        in_hash: built.header.in_hash,
        archive: built.last_block.archive.root,
        tx_hashes: tx_hashes(block),
        is_last: true,
        checkpoint: inputs.checkpoint,
        start: Some(start),
    };
    let checkpoint = CheckpointPayload {
        header: built.header,
        archive: built.last_block.archive.root,
        fee_asset_price_modifier: 0,
        block_count: 1,
        last_block: block,
        checkpoint: inputs.checkpoint,
    };
    let blob_input = blob::encode_blob_input(&built.commitments)?;
    Ok(Proposal { checkpoint, blob_input, blob_fields: built.blob_fields, invalidation: inputs.invalidation.clone() })
}

/// Makes a claimed checkpoint again, of its block as executed here and of what L1 says now; `Ok` means that every byte is as claimed.
///
/// Coinbase and fee recipient are the claimed ones: they are the proposer's choice and not L1's.
///
/// # Errors
/// [`AbandonReason`], in the order in which L1 would refuse.
pub fn reexecute(claimed: CheckpointPayload, inputs: &L1Inputs, block: &BlockContent) -> Result<Proposal, AbandonReason> {
    if planted(Fault::ResumeWithoutReexecution) {
        return Ok(Proposal { checkpoint: claimed, blob_input: Vec::new(), blob_fields: Vec::new(), invalidation: None });
    }
    let header = claimed.header;
    check_inputs(&claimed, inputs)?;
    let recipients = Recipients { coinbase: header.coinbase, fee_recipient: header.fee_recipient };
    let built = assemble(header.slot, recipients, inputs, block).map_err(|error| AbandonReason::Execution(error.to_string()))?;
    if built.header.in_hash != header.in_hash {
        return Err(AbandonReason::InboxChanged { claimed: header.in_hash, found: built.header.in_hash });
    }
    let archive = built.last_block.archive.root;
    let same_block = built.last_block.header == claimed.last_block.header
        && archive == claimed.last_block.archive
        && tx_hashes(block) == claimed.last_block.tx_hashes;
    if built.header != claimed.header || archive != claimed.archive || !same_block {
        return Err(AbandonReason::HeaderDiffers { claimed: header.hash(), found: built.header.hash() });
    }
    let blob_input = blob::encode_blob_input(&built.commitments).map_err(|error| AbandonReason::Execution(error.to_string()))?;
    Ok(Proposal { checkpoint: claimed, blob_input, blob_fields: built.blob_fields, invalidation: inputs.invalidation.clone() })
}

/// Whether a claimed checkpoint still stands on what L1 says, as far as that shows before its transactions are executed.
pub(crate) fn check_inputs(claimed: &CheckpointPayload, inputs: &L1Inputs) -> Result<(), AbandonReason> {
    let (header, transactions) = (&claimed.header, claimed.last_block.tx_hashes.len());
    if claimed.block_count != 1 || transactions > MAX_TRANSACTIONS {
        return Err(AbandonReason::TooLarge { blocks: claimed.block_count.into(), transactions });
    }
    let parent = inputs.parent.archive().root;
    if header.last_archive_root != parent {
        return Err(AbandonReason::ParentChanged { claimed: header.last_archive_root, found: parent });
    }
    if claimed.checkpoint != inputs.checkpoint {
        return Err(AbandonReason::NumberChanged { claimed: claimed.checkpoint, due: inputs.checkpoint });
    }
    if header.gas_fees.fee_per_l2_gas != inputs.fee_per_l2_gas {
        return Err(AbandonReason::FeeChanged { claimed: header.gas_fees.fee_per_l2_gas, found: inputs.fee_per_l2_gas });
    }
    Ok(())
}

fn tx_hashes(block: &BlockContent) -> Vec<Fr> {
    block.effects.iter().map(|effect| effect.tx_hash).collect()
}

fn assemble(slot: Slot, recipients: Recipients, inputs: &L1Inputs, block: &BlockContent) -> Result<BuiltCheckpoint, ChainError> {
    let Recipients { coinbase, fee_recipient } = recipients;
    let checkpoint = CheckpointInputs {
        chain_id: inputs.chain_id,
        rollup_version: inputs.rollup_version,
        checkpoint: inputs.checkpoint,
        first_block: inputs.block,
        slot,
        timestamp: inputs.timestamp,
        coinbase,
        fee_recipient,
        gas_fees: inputs.conditions().gas_fees,
        mana_limit: Some(inputs.mana_limit),
        messages: inputs.messages.clone(),
        previous_out_hashes: inputs.previous_out_hashes.clone(),
    };
    build_checkpoint(&inputs.parent, checkpoint, std::slice::from_ref(block))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn inputs() -> L1Inputs {
        L1Inputs {
            l1_block: L1BlockNumber::new(100),
            l1_block_hash: B256::repeat_byte(7),
            chain_id: 31337,
            rollup_version: 1,
            parent: ChainState::genesis(),
            checkpoint: CheckpointNumber::new(1),
            block: BlockNumber::new(1),
            timestamp: 1_795_343_695,
            fee_per_l2_gas: 10_200_000,
            mana_limit: 200_000_000,
            messages: Vec::new(),
            previous_out_hashes: Vec::new(),
            invalidation: None,
        }
    }

    pub(crate) fn claimed() -> CheckpointPayload {
        drafted(1).checkpoint
    }

    /// The empty checkpoint of slot 9.
    pub(crate) fn drafted(coinbase: u8) -> Proposal {
        let recipients = Recipients { coinbase: Address::repeat_byte(coinbase), fee_recipient: Fr::from_u64(5) };
        build(Slot::new(9), recipients, &inputs(), &inputs().empty_block()).unwrap()
    }

    pub(crate) fn reexecute(claimed: CheckpointPayload, inputs: &L1Inputs) -> Result<Proposal, AbandonReason> {
        super::reexecute(claimed, inputs, &inputs.empty_block())
    }

    #[test]
    fn a_block_that_names_other_transactions_than_it_holds_is_never_sent() {
        let mut forged = claimed();
        forged.last_block.tx_hashes.push(Fr::from_u64(1));
        assert!(matches!(reexecute(forged, &inputs()), Err(AbandonReason::HeaderDiffers { .. })));
    }

    #[test]
    fn what_was_built_is_re_executed_to_the_same_bytes() {
        assert_eq!(reexecute(claimed(), &inputs()).map(|again| again.checkpoint), Ok(claimed()));
    }

    #[test]
    fn what_is_bound_is_adopted_and_what_may_be_bound_is_asked_for_again() {
        let (slot, other) = (Slot::new(9), Slot::new(8));
        let draft = drafted(2);
        assert_ne!(draft.checkpoint, claimed(), "two proposals, each with a root of its own");
        let root = DutyPayload::Checkpoint(claimed()).signing_root();
        let bound = BoundDuty { root, payload: Some(DutyPayload::Checkpoint(claimed())) };
        let drafted = (slot, draft.clone());
        let adopted = origin(slot, Some(bound), Some(&drafted));
        assert_eq!(adopted, Origin::Bound(Some(claimed())), "the log binds another's payload: it is adopted");
        let dropped = BoundDuty { root, payload: None };
        assert_eq!(origin(slot, Some(dropped), Some(&drafted)), Origin::Bound(None), "and never replaced");
        let again = origin(slot, None, Some(&drafted));
        assert_eq!(again, Origin::Draft(draft.clone()), "its claim may have committed: the same root again");
        assert_eq!(origin(slot, None, Some(&(other, draft))), Origin::New, "another slot's draft is none");
        assert_eq!(origin(slot, None, None), Origin::New);
    }

    #[test]
    fn a_changed_fee_gives_the_slot_up() {
        let changed = L1Inputs { fee_per_l2_gas: 11, ..inputs() };
        assert_eq!(reexecute(claimed(), &changed), Err(AbandonReason::FeeChanged { claimed: 10_200_000, found: 11 }));
    }

    #[test]
    fn a_changed_inbox_gives_the_slot_up() {
        let changed = L1Inputs { messages: vec![Fr::from_u64(3)], ..inputs() };
        assert!(matches!(reexecute(claimed(), &changed), Err(AbandonReason::InboxChanged { .. })));
    }

    #[test]
    fn a_changed_parent_gives_the_slot_up() {
        let built = assemble(Slot::new(8), Recipients::default(), &inputs(), &inputs().empty_block()).unwrap();
        let changed = L1Inputs { parent: built.state, ..inputs() };
        assert!(matches!(reexecute(claimed(), &changed), Err(AbandonReason::ParentChanged { .. })));
    }

    #[test]
    fn a_claimed_header_that_execution_does_not_give_is_never_sent() {
        let mut forged = claimed();
        forged.header.total_mana_used = Fr::from_u64(1);
        assert!(matches!(reexecute(forged, &inputs()), Err(AbandonReason::HeaderDiffers { .. })));
    }
}
