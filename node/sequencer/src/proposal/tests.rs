use std::time::Duration;

use ollin_protocol::blob::TxEffect;

use super::*;
use crate::claims::Claims;

const SLOT: Slot = Slot::new(9);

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
    let mut assembly = begin(coinbase);
    assembly.add(&content(0), sub_slot(0, 1)).unwrap();
    assembly.close(&inputs()).unwrap()
}

/// A checkpoint of slot 9 with blocks of one transaction each, whose last sub-slot stayed empty.
pub(crate) fn several(coinbase: u8, blocks: u32) -> Claims {
    let mut assembly = begin(coinbase);
    for number in 0..blocks {
        assembly.add(&content(number + 1), sub_slot(number.into(), 8)).unwrap();
    }
    Claims { blocks: assembly.blocks().to_vec(), checkpoint: Some(assembly.close(&inputs()).unwrap().checkpoint) }
}

/// The steps of a successor, whose execution gives what [`drafted`] and [`several`] were made of.
pub(crate) fn reexecute(claims: Claims, inputs: &L1Inputs) -> Result<Proposal, AbandonReason> {
    inputs.check(&claims.blocks)?;
    let mut assembly = Assembly::begin(SLOT, Recipients::of(&claims.blocks[0]), inputs).map_err(AbandonReason::execution)?;
    for block in &claims.blocks {
        assembly.repeat(block, &content(block.header.state.partial.note_hash.next_available_leaf_index / 64))?;
    }
    assembly.close_as(claims.checkpoint.unwrap(), inputs)
}

fn begin(coinbase: u8) -> Assembly {
    let recipients = Recipients { coinbase: Address::repeat_byte(coinbase), fee_recipient: Fr::from_u64(5) };
    Assembly::begin(SLOT, recipients, &inputs()).unwrap()
}

const fn sub_slot(number: u64, count: u64) -> SubSlot {
    SubSlot { number, count, time: Duration::ZERO }
}

/// The block of the chain's transaction `number`, from 1 on; 0 gives the empty one.
fn content(number: u32) -> BlockContent {
    let (mut state, hash) = (*ChainState::genesis().partial(), Fr::from_u64(1_000 + u64::from(number)));
    state.note_hash.next_available_leaf_index += 64 * number;
    state.nullifier.next_available_leaf_index += 64 * number;
    let effect = (number > 0).then(|| TxEffect { tx_hash: hash, nullifiers: vec![hash], ..TxEffect::default() });
    BlockContent { effects: effect.into_iter().collect(), mana: 0, state }
}

fn changed(inputs: &L1Inputs) -> Result<Proposal, AbandonReason> {
    reexecute(Claims::single(claimed()), inputs)
}

#[test]
fn what_was_built_is_re_executed_to_the_same_bytes_at_a_later_l1_block() {
    let later = L1Inputs { l1_block: L1BlockNumber::new(103), ..inputs() };
    for claims in [Claims::single(claimed()), several(2, 3)] {
        assert_eq!(reexecute(claims.clone(), &later).map(|again| Some(again.checkpoint)), Ok(claims.checkpoint));
    }
}

#[test]
fn only_the_first_block_tells_the_start_and_only_that_of_the_last_sub_slot_travels_with_the_checkpoint() {
    let Claims { blocks, checkpoint } = several(1, 3);
    let places: Vec<_> = blocks.iter().map(|block| (block.index.get(), block.start.is_some(), block.is_last)).collect();
    assert_eq!(places, [(0, true, false), (1, false, false), (2, false, false)]);
    assert_eq!(checkpoint.map(|checkpoint| (checkpoint.block_count, checkpoint.last_block)), Some((3, blocks[2].clone())));
    assert!(claimed().last_block.is_last);
}

#[test]
fn a_block_that_names_other_transactions_than_it_holds_is_never_sent() {
    let mut forged = several(1, 3);
    forged.blocks[1].tx_hashes.push(Fr::from_u64(1));
    assert!(matches!(reexecute(forged, &inputs()), Err(AbandonReason::HeaderDiffers { .. })));
}

#[test]
fn blocks_of_two_proposals_make_no_checkpoint() {
    let mut mixed = several(1, 2);
    mixed.blocks[1] = several(2, 2).blocks.remove(1);
    assert!(matches!(reexecute(mixed, &inputs()), Err(AbandonReason::HeaderDiffers { .. })));
    let too_few = Claims { checkpoint: several(1, 3).checkpoint, ..several(1, 2) };
    assert!(matches!(reexecute(too_few, &inputs()), Err(AbandonReason::HeaderDiffers { .. })));
}

#[test]
fn a_changed_fee_gives_the_slot_up() {
    let reason = AbandonReason::FeeChanged { claimed: 10_200_000, found: 11 };
    assert_eq!(changed(&L1Inputs { fee_per_l2_gas: 11, ..inputs() }), Err(reason));
}

#[test]
fn a_changed_inbox_gives_the_slot_up() {
    assert!(matches!(
        changed(&L1Inputs { messages: vec![Fr::from_u64(3)], ..inputs() }),
        Err(AbandonReason::InboxChanged { .. })
    ));
}

#[test]
fn a_changed_parent_gives_the_slot_up() {
    let mut other = begin(3).builder;
    other.add(&content(0)).unwrap();
    let parent = other.finish().unwrap().state;
    assert!(matches!(changed(&L1Inputs { parent, ..inputs() }), Err(AbandonReason::ParentChanged { .. })));
}

#[test]
fn a_claimed_header_that_execution_does_not_give_is_never_sent() {
    let mut forged = claimed();
    forged.header.total_mana_used = Fr::from_u64(1);
    assert!(matches!(reexecute(Claims::single(forged), &inputs()), Err(AbandonReason::HeaderDiffers { .. })));
}
