//! Provides sample checkpoints for tests.

#![allow(clippy::unwrap_used, reason = "only tests run this, on fixed values")]

use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_protocol::blob::TxEffect;
use ollin_protocol::chain::{BlockContent, ChainState};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::CheckpointPayload;
use ollin_protocol::units::{BlockNumber, CheckpointNumber, L1BlockNumber, Slot};

use crate::claims::SlotClaims;
use crate::pace::SubSlot;
use crate::proposal::{AbandonReason, ClosedCheckpoint, L1Inputs, PayloadAssembler, Recipients};

const SLOT: Slot = Slot::new(9);

/// Returns the L1 inputs for the first checkpoint of an empty chain.
pub fn inputs() -> L1Inputs {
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

/// Returns the payload of a sample checkpoint for slot 9, with a single empty block.
pub fn claimed() -> CheckpointPayload {
    drafted(1).checkpoint
}

/// Returns an empty checkpoint for slot 9. Every byte of its coinbase address is `coinbase`.
pub fn drafted(coinbase: u8) -> ClosedCheckpoint {
    let mut assembly = begin(coinbase);
    assembly.add(&content(0), sub_slot(0, 1)).unwrap();
    assembly.close(&inputs()).unwrap()
}

/// Returns a sample closed checkpoint for slot 9, with `blocks` blocks of one transaction each. They occupy the earliest of the
/// slot's eight sub-slots, so none is marked as the last block. Every byte of the coinbase address is `coinbase`.
pub fn several(coinbase: u8, blocks: u32) -> SlotClaims {
    let mut assembly = begin(coinbase);
    for number in 0..blocks {
        assembly.add(&content(number + 1), sub_slot(number.into(), 8)).unwrap();
    }
    SlotClaims { blocks: assembly.blocks().to_vec(), checkpoint: Some(assembly.close(&inputs()).unwrap().checkpoint) }
}

/// Rebuilds a sample checkpoint from [`drafted`] or [`several`], with the checks that a new leader applies to claimed blocks. No
/// transaction is executed, and fixed sample contents take the place of the results.
pub fn reexecute(claims: SlotClaims, inputs: &L1Inputs) -> Result<ClosedCheckpoint, AbandonReason> {
    inputs.check(&claims.blocks)?;
    let mut assembly =
        PayloadAssembler::begin(SLOT, Recipients::of(&claims.blocks[0]), inputs).map_err(AbandonReason::execution)?;
    for block in &claims.blocks {
        assembly.add_claimed(block, &content(block.header.state.partial.note_hash.next_available_leaf_index / 64))?;
    }
    assembly.close_claimed(claims.checkpoint.unwrap(), inputs)
}

pub(crate) fn begin(coinbase: u8) -> PayloadAssembler {
    let recipients = Recipients { coinbase: Address::repeat_byte(coinbase), fee_recipient: Fr::from_u64(5) };
    PayloadAssembler::begin(SLOT, recipients, &inputs()).unwrap()
}

const fn sub_slot(number: u64, count: u64) -> SubSlot {
    SubSlot { number, count, time: Duration::ZERO }
}

/// Returns the content of a block that holds the chain's `number`th transaction, counted from 1. For 0 it returns an empty block.
pub(crate) fn content(number: u32) -> BlockContent {
    let (mut state, hash) = (*ChainState::genesis().partial(), Fr::from_u64(1_000 + u64::from(number)));
    state.note_hash.next_available_leaf_index += 64 * number;
    state.nullifier.next_available_leaf_index += 64 * number;
    let effect = (number > 0).then(|| TxEffect { tx_hash: hash, nullifiers: vec![hash], ..TxEffect::default() });
    BlockContent { effects: effect.into_iter().collect(), mana: 0, state }
}
