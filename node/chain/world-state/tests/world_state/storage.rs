//! Tests of the stored data, covering corrupted bytes, other formats and networks, and batches that are never written.

use std::assert_matches;
use std::sync::Arc;

use ollin_protocol::blob::{PublicDataWrite, TxEffect};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::{Genesis, GenesisSettings};
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{ClosedBlock, CommitError, StateOpenError, StateReadError, Tree, WorldState};
use rocksdb::{DB, Options, WriteBatch};

use crate::database::{Database, FAMILIES, open};

const GENESIS: BlockNumber = BlockNumber::new(0);

/// Builds a block that writes to every tree, with leaves derived from `seed`.
fn block(fork: ollin_world_state::Fork, seed: u64) -> Arc<ClosedBlock> {
    let mut fork = fork;
    let value = Fr::from_u64(seed);
    fork.begin_checkpoint(&[value]).unwrap();
    let public_data_writes = vec![PublicDataWrite { leaf_slot: value, value }, PublicDataWrite { leaf_slot: Fr::ZERO, value }];
    fork.apply(&TxEffect { note_hashes: vec![value], nullifiers: vec![value], public_data_writes, ..TxEffect::default() })
        .unwrap();
    fork.seal().unwrap().close(value).unwrap()
}

fn begun() -> Database {
    let database = Database::begin(&Genesis::default());
    database.commit(&[block(database.state().fork().unwrap(), 1000)]);
    database
}

/// Reads every row of the test database, so that damage to any row surfaces as an error. This covers all leaves and their Merkle
/// paths before and after block 1, and the rows that unwinding and pruning need.
fn read_all(database: &Database, genesis: &Genesis) -> Result<(), StateReadError> {
    let state = database.state();
    for block in [GENESIS, BlockNumber::new(1)] {
        let view = state.at(block)?;
        for tree in [Tree::Nullifier, Tree::NoteHash, Tree::PublicData, Tree::L1ToL2Message, Tree::Archive] {
            for index in (0..view.state().of(tree).next_available_leaf_index).step_by(16) {
                view.path(tree, index)?;
            }
            for value in (0..128).chain([1000]).map(Fr::from_u64).chain([genesis.block_hash()]) {
                view.find(tree, value)?;
            }
        }
    }
    state.unwind(GENESIS, &mut WriteBatch::default())
}

#[test]
fn a_corrupt_world_state_row_is_reported_with_its_column_family_and_key() {
    let (database, genesis) = (begun(), Genesis::default());
    read_all(&database, &genesis).unwrap();
    for (place, (name, key, value)) in database.rows().into_iter().enumerate() {
        if [&b"format"[..], b"genesis"].contains(&&key[..]) {
            continue;
        }
        let mut damaged = value.to_vec();
        damaged[place % value.len()] ^= 1 << (place % 8);
        let family = database.db().cf_handle(name).unwrap();
        database.db().put_cf(family, &key, damaged).unwrap();
        let expected = key.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let Err(error) = read_all(&database, &genesis) else { panic!("a changed byte was believed at {expected} of {name}") };
        assert_matches!(&error, StateReadError::Damaged { family, key, .. } if *family == name && *key == expected);
        database.db().put_cf(family, &key, value).unwrap();
    }
    read_all(&database, &genesis).unwrap();
}

#[test]
fn a_missing_nullifier_leaf_is_detected_when_its_successor_is_inserted() {
    let database = begun();
    let family = database.db().cf_handle("state").unwrap();
    let key = [&[b'l', 0][..], &Fr::from_u64(127).to_be_bytes()].concat();
    database.db().delete_cf(family, key).unwrap();
    let mut fork = database.state().fork().unwrap();
    fork.apply(&TxEffect { nullifiers: vec![Fr::from_u64(500)], ..TxEffect::default() }).unwrap();
    let error = fork.seal().unwrap_err();
    assert!(error.to_string().contains("a leaf that does not lead to the next one"), "{error}");
}

#[test]
fn opening_the_world_state_fails_on_a_wrong_format_or_genesis_or_missing_column_family() {
    let directory = tempfile::tempdir().unwrap();
    let db = open(directory.path());
    WorldState::open(Arc::clone(&db), &Genesis::default()).unwrap();
    let funded = Genesis::new(&GenesisSettings { test_accounts: true, ..GenesisSettings::default() }).unwrap();
    assert_matches!(WorldState::open(Arc::clone(&db), &funded), Err(StateOpenError::Genesis { .. }));
    db.put_cf(db.cf_handle("state-blocks").unwrap(), "format", [9]).unwrap();
    assert_matches!(WorldState::open(db, &Genesis::default()), Err(StateOpenError::Format { found: 9, .. }));

    let directory = tempfile::tempdir().unwrap();
    let mut options = Options::default();
    options.create_if_missing(true);
    let plain = Arc::new(DB::open(&options, directory.path()).unwrap());
    assert_matches!(WorldState::open(plain, &Genesis::default()), Err(StateOpenError::Family(name)) if name == FAMILIES[0]);
}

#[test]
fn commit_and_unwind_change_nothing_until_their_batch_is_written() {
    let database = begun();
    let before = database.rows();
    let next = block(database.state().fork().unwrap(), 2000);
    let mut batch = WriteBatch::default();
    database.state().commit(&[Arc::clone(&next)], &mut batch).unwrap();
    database.state().unwind(GENESIS, &mut WriteBatch::default()).unwrap();
    assert!(database.rows() == before);
    assert_eq!(database.state().tip().unwrap().block(), BlockNumber::new(1));
    database.commit(&[next]);
    assert_eq!(database.state().tip().unwrap().block(), BlockNumber::new(2));
}

#[test]
fn only_blocks_that_extend_the_tip_can_be_committed() {
    let database = begun();
    let first = block(database.state().fork().unwrap(), 2000);
    let second = block(first.fork(), 3000);
    let refused = |blocks: &[Arc<ClosedBlock>]| {
        let error = database.state().commit(blocks, &mut WriteBatch::default()).unwrap_err();
        assert_matches!(error, CommitError::NotNext { .. });
    };
    refused(&[Arc::clone(&second)]);
    refused(&[Arc::clone(&second), Arc::clone(&first)]);
    refused(&[Arc::clone(&first), Arc::clone(&first)]);
    let rival = block(database.state().fork().unwrap(), 4000);
    database.commit(&[rival]);
    refused(&[first, second]);
}

#[test]
fn reading_or_unwinding_to_a_pruned_block_fails() {
    let database = begun();
    database.prune(BlockNumber::new(1));
    for error in [
        database.state().at(GENESIS).unwrap_err(),
        database.state().unwind(GENESIS, &mut WriteBatch::default()).unwrap_err(),
        database.state().at(BlockNumber::new(2)).unwrap_err(),
    ] {
        assert_matches!(error, StateReadError::NotKept { .. });
    }
    assert!(!database.rows().iter().any(|(name, ..)| *name == FAMILIES[1]), "an earlier value that nobody can ask for");
    database.state().at(BlockNumber::new(1)).unwrap();
}
