use std::assert_matches;

use alloy_primitives::Address;

use super::*;
use crate::blob::{PublicLog, TxEffect};
use crate::hash::MAX_CHECKPOINT_FIELDS;
use crate::header::GasFees;
use crate::tree::TreeError;
use crate::units::{CheckpointNumber, Slot};

fn inputs(state: &ChainState, checkpoint: u64) -> CheckpointInputs {
    CheckpointInputs {
        chain_id: 31337,
        rollup_version: 7,
        checkpoint: CheckpointNumber::new(checkpoint),
        first_block: state.next_block(),
        slot: Slot::new(40 + checkpoint),
        timestamp: 1000 + checkpoint * 72,
        coinbase: Address::repeat_byte(1),
        fee_recipient: Fr::from_u64(2),
        gas_fees: GasFees { fee_per_da_gas: 0, fee_per_l2_gas: 3 },
        mana_limit: Some(1_000),
        messages: Vec::new(),
        previous_out_hashes: Vec::new(),
    }
}

fn empty(state: &ChainState) -> BlockContent {
    BlockContent::empty(*state.partial())
}

/// Returns the trees after `transactions` more transactions. The roots are arbitrary, because the builder does not verify them.
fn after(state: &PartialState, transactions: u32) -> PartialState {
    let grown = |tree: TreeSnapshot| TreeSnapshot {
        root: Fr::from_u64(u64::from(transactions)),
        next_available_leaf_index: tree.next_available_leaf_index + 64 * transactions,
    };
    PartialState { note_hash: grown(state.note_hash), nullifier: grown(state.nullifier), public_data: state.public_data }
}

/// Returns a block with one transaction that occupies `fields` blob fields. The markers and tree roots at the end of the block
/// are not counted.
fn block_of(state: &PartialState, fields: usize) -> BlockContent {
    let log = PublicLog { contract_address: Fr::from_u64(1), fields: vec![Fr::from_u64(2); fields - 6] };
    let effect = TxEffect { nullifiers: vec![Fr::from_u64(3)], public_logs: vec![log], ..TxEffect::default() };
    BlockContent { effects: vec![effect], mana: 10, state: after(state, 1) }
}

#[test]
fn each_checkpoint_builds_on_the_archive_root_of_the_previous_checkpoint() {
    let mut state = ChainState::genesis();
    for checkpoint in 1..=3 {
        let built = build_checkpoint(&state, inputs(&state, checkpoint), &[empty(&state)]).unwrap();
        assert_eq!(built.header.last_archive_root, state.archive().root);
        assert_eq!(built.last_block.archive, built.state.archive());
        assert_eq!(built.state.next_block().get(), checkpoint + 1);
        assert_eq!(u64::from(built.state.messages().next_available_leaf_index), checkpoint * 1024);
        state = built.state;
    }
}

#[test]
fn a_checkpoint_cannot_begin_with_over_1024_messages_or_in_a_full_epoch() {
    let state = ChainState::genesis();
    let crowded = CheckpointInputs { messages: vec![Fr::ZERO; 1025], ..inputs(&state, 1) };
    let refusal = CheckpointBuilder::begin(&state, crowded).unwrap_err();
    assert_matches!(refusal, CheckpointBuildError::Tree(TreeError::Full { count: 1025, .. }));
    let late = CheckpointInputs { previous_out_hashes: vec![Fr::ZERO; 32], ..inputs(&state, 1) };
    let refusal = CheckpointBuilder::begin(&state, late).unwrap_err();
    assert_matches!(refusal, CheckpointBuildError::Leaves(TooManyLeaves { count: 33, limit: 32 }));
}

#[test]
fn building_a_checkpoint_fails_if_its_slot_exceeds_32_bits() {
    let state = ChainState::genesis();
    let far = CheckpointInputs { slot: Slot::new(1 << 32), ..inputs(&state, 1) };
    assert_matches!(build_checkpoint(&state, far, &[empty(&state)]), Err(CheckpointBuildError::Header(_)));
}

#[test]
fn the_builder_rejects_a_skipped_checkpoint_number_or_block_number() {
    let state = ChainState::genesis();
    let refusal = CheckpointBuilder::begin(&state, inputs(&state, 2)).unwrap_err();
    assert_matches!(refusal, CheckpointBuildError::Order { checkpoints: 0, .. });
    let skipped = CheckpointInputs { first_block: BlockNumber::new(2), ..inputs(&state, 1) };
    assert_matches!(CheckpointBuilder::begin(&state, skipped), Err(CheckpointBuildError::Order { blocks: 0, .. }));
}

#[test]
fn a_checkpoint_needs_at_least_one_block_and_only_its_first_block_may_be_empty() {
    let state = ChainState::genesis();
    let mut builder = CheckpointBuilder::begin(&state, inputs(&state, 1)).unwrap();
    assert_matches!(builder.clone().finish(), Err(CheckpointBuildError::NoBlock));
    builder.add(&empty(&state)).unwrap();
    let refusal = builder.add(&empty(&state)).unwrap_err();
    assert_matches!(refusal, CheckpointBuildError::EmptyBlock { block } if block == BlockNumber::new(2));
    builder.add(&block_of(state.partial(), 10)).unwrap();
    assert_eq!(builder.finish().unwrap().blocks().map(|block| block.num_txs).collect::<Vec<_>>(), [0, 1]);
}

#[test]
fn a_rejected_block_leaves_the_checkpoint_builder_unchanged() {
    let state = ChainState::genesis();
    let first = block_of(state.partial(), 10);
    let expected = build_checkpoint(&state, inputs(&state, 1), std::slice::from_ref(&first)).unwrap();
    let second = block_of(&first.state, 10);
    let nameless = TxEffect { nullifiers: vec![Fr::ZERO], ..TxEffect::default() };
    let refused = [
        BlockContent { mana: 991, ..second.clone() },
        BlockContent { mana: u64::MAX, ..second.clone() },
        BlockContent { state: first.state, ..second.clone() },
        BlockContent { effects: vec![nameless], ..second.clone() },
        BlockContent { effects: vec![second.effects[0].clone(); 2], ..second },
    ];
    let mut builder = CheckpointBuilder::begin(&state, inputs(&state, 1)).unwrap();
    builder.add(&first).unwrap();
    for content in refused {
        builder.add(&content).unwrap_err();
    }
    assert_eq!(builder.finish().unwrap(), expected);
}

#[test]
fn the_mana_limit_applies_to_the_sum_of_all_blocks_in_a_checkpoint() {
    let state = ChainState::genesis();
    let first = BlockContent { mana: 600, ..block_of(state.partial(), 10) };
    let second = BlockContent { mana: 400, ..block_of(&first.state, 10) };
    let built = build_checkpoint(&state, inputs(&state, 1), &[first.clone(), second.clone()]).unwrap();
    assert_eq!(built.header.total_mana_used, Fr::from_u64(1_000));
    let blocks = [first, BlockContent { mana: 401, ..second }];
    let refusal = build_checkpoint(&state, inputs(&state, 1), &blocks).unwrap_err();
    assert_matches!(refusal, CheckpointBuildError::Mana { mana: 1_001, limit: 1_000, .. });
    let taken = CheckpointInputs { mana_limit: None, ..inputs(&state, 1) };
    assert!(build_checkpoint(&state, taken, &blocks).is_ok(), "L1 has compared it");
}

#[test]
fn an_empty_block_that_changes_a_tree_or_uses_mana_is_rejected() {
    let state = ChainState::genesis();
    let refusal = |content| build_checkpoint(&state, inputs(&state, 1), &[content]).unwrap_err();
    let mut changed = *state.partial();
    changed.public_data.root = Fr::from_u64(1);
    let refused = refusal(BlockContent::empty(changed));
    assert_matches!(refused, CheckpointBuildError::State { tree: "public data tree", .. });
    assert_matches!(refusal(BlockContent { mana: 1, ..empty(&state) }), CheckpointBuildError::Mana { limit: 0, .. });
}

#[test]
fn a_block_is_rejected_unless_the_nullifier_tree_grows_by_64_leaves_per_tx() {
    let state = ChainState::genesis();
    let mut content = block_of(state.partial(), 10);
    content.state.nullifier.next_available_leaf_index += 1;
    let refusal = build_checkpoint(&state, inputs(&state, 1), &[content]).unwrap_err();
    let CheckpointBuildError::State { tree: "nullifier tree", found, expected, .. } = refusal else { panic!("{refusal}") };
    assert_eq!((found.next_available_leaf_index, expected.next_available_leaf_index), (193, 192));
}

#[test]
fn a_checkpoint_can_fill_six_blobs_exactly_and_one_more_field_is_rejected() {
    let state = ChainState::genesis();
    // The end fields take 38 fields in total: 7 for the first block, 6 for each of the other five, and 1 for the checkpoint.
    let room = usize::try_from(MAX_CHECKPOINT_FIELDS).unwrap() - 38;
    let sizes = [4_096, 4_096, 4_096, 4_096, 4_096, room - 5 * 4_096];
    let build = |extra: usize| {
        let mut trees = *state.partial();
        let blocks = sizes.iter().enumerate().map(|(index, size)| {
            let block = block_of(&trees, if index == 5 { size + extra } else { *size });
            trees = block.state;
            block
        });
        let blocks: Vec<_> = blocks.collect();
        build_checkpoint(&state, inputs(&state, 1), &blocks)
    };
    let full = build(0).unwrap();
    assert_eq!((full.blob_fields.len(), full.blobs.len()), (24_576, 6));
    assert_matches!(build(1), Err(CheckpointBuildError::Blob(BlobCodecError::Sponge(_))));
}

#[test]
fn the_73rd_block_of_a_checkpoint_is_rejected() {
    let state = ChainState::genesis();
    let mut builder = CheckpointBuilder::begin(&state, inputs(&state, 1)).unwrap();
    let mut content = block_of(state.partial(), 10);
    for _ in 0..72 {
        builder.add(&content).unwrap();
        content = block_of(&content.state, 10);
    }
    let refusal = builder.add(&content).unwrap_err();
    assert_matches!(refusal, CheckpointBuildError::TooManyBlocks { block } if block == BlockNumber::new(73));
}
