use std::assert_matches;

use super::*;
use crate::claims::SlotClaims;
use crate::sample::{begin, claimed, content, inputs, reexecute, several};

fn changed(inputs: &L1Inputs) -> Result<ClosedCheckpoint, AbandonReason> {
    reexecute(SlotClaims::single(claimed()), inputs)
}

#[test]
fn reexecution_at_a_later_l1_block_reproduces_the_claimed_checkpoint() {
    let later = L1Inputs { l1_block: L1BlockNumber::new(103), ..inputs() };
    for claims in [SlotClaims::single(claimed()), several(2, 3)] {
        assert_eq!(reexecute(claims.clone(), &later).map(|again| Some(again.checkpoint)), Ok(claims.checkpoint));
    }
}

#[test]
fn only_the_first_block_has_start_data_and_the_checkpoint_embeds_the_last_block() {
    let SlotClaims { blocks, checkpoint } = several(1, 3);
    let places: Vec<_> = blocks.iter().map(|block| (block.index.get(), block.start.is_some(), block.is_last)).collect();
    assert_eq!(places, [(0, true, false), (1, false, false), (2, false, false)]);
    assert_eq!(checkpoint.map(|checkpoint| (checkpoint.block_count, checkpoint.last_block)), Some((3, blocks[2].clone())));
    assert!(claimed().last_block.is_last);
}

#[test]
fn reexecution_rejects_a_block_with_a_forged_transaction_list() {
    let mut forged = several(1, 3);
    forged.blocks[1].tx_hashes.push(Fr::from_u64(1));
    assert_matches!(reexecute(forged, &inputs()), Err(AbandonReason::HeaderDiffers { .. }));
}

#[test]
fn reexecution_rejects_a_checkpoint_with_mixed_or_missing_blocks() {
    let mut mixed = several(1, 2);
    mixed.blocks[1] = several(2, 2).blocks.remove(1);
    assert_matches!(reexecute(mixed, &inputs()), Err(AbandonReason::HeaderDiffers { .. }));
    let too_few = SlotClaims { checkpoint: several(1, 3).checkpoint, ..several(1, 2) };
    assert_matches!(reexecute(too_few, &inputs()), Err(AbandonReason::HeaderDiffers { .. }));
}

#[test]
fn reexecution_abandons_the_slot_if_the_gas_fee_changed() {
    let reason = AbandonReason::FeeChanged { claimed: 10_200_000, found: 11 };
    assert_eq!(changed(&L1Inputs { fee_per_l2_gas: 11, ..inputs() }), Err(reason));
}

#[test]
fn reexecution_abandons_the_slot_if_the_inbox_messages_changed() {
    assert_matches!(changed(&L1Inputs { messages: vec![Fr::from_u64(3)], ..inputs() }), Err(AbandonReason::InboxChanged { .. }));
}

#[test]
fn reexecution_abandons_the_slot_if_the_parent_state_changed() {
    let mut other = begin(3).builder;
    other.add(&content(0)).unwrap();
    let parent = other.finish().unwrap().state;
    assert_matches!(changed(&L1Inputs { parent, ..inputs() }), Err(AbandonReason::ParentChanged { .. }));
}

#[test]
fn reexecution_rejects_a_forged_checkpoint_header() {
    let mut forged = claimed();
    forged.header.total_mana_used = Fr::from_u64(1);
    assert_matches!(reexecute(SlotClaims::single(forged), &inputs()), Err(AbandonReason::HeaderDiffers { .. }));
}
