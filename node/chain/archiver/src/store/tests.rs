use std::assert_matches;
use std::path::Path;

use alloy_primitives::{Address, B256, FixedBytes};
use ollin_protocol::blob::{PublicLog, TxEffect};
use ollin_protocol::field::fields_to_bytes;
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::tx::{ContractUpdate, TxHash};
use ollin_protocol::units::L1BlockNumber;
use ollin_world_state::PublishedContracts;

use super::*;
use crate::disk::DiskReserve;
use crate::record::{StoreBinding, StoredBlock};
use crate::snapshot::{SnapshotError, SnapshotRequest};

fn binding() -> StoreBinding {
    StoreBinding { chain_id: 31337, rollup: Address::repeat_byte(1), rollup_version: 7, genesis_archive_root: Fr::ZERO }
}

fn message(index: u64) -> StoredMessage {
    StoredMessage {
        index,
        count: index,
        leaf: Fr::from_u64(index),
        rolling_hash: FixedBytes::ZERO,
        l1_block: L1BlockNumber::new(1),
        l1_block_hash: B256::ZERO,
    }
}

#[test]
fn a_store_of_another_rollup_chain_or_version_is_refused_with_a_remedy() {
    let directory = tempfile::tempdir().unwrap();
    drop(ArchiverStore::open(directory.path(), &binding(), &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap());
    drop(ArchiverStore::open(directory.path(), &binding(), &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap());
    let others = [
        (StoreBinding { chain_id: 1, ..binding() }, "L1 chain id"),
        (StoreBinding { rollup: Address::ZERO, ..binding() }, "rollup"),
        (StoreBinding { rollup_version: 8, ..binding() }, "rollup version"),
        (StoreBinding { genesis_archive_root: Fr::from_u64(1), ..binding() }, "genesis archive root"),
    ];
    for (other, expected) in others {
        let refusal = ArchiverStore::open(directory.path(), &other, &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap_err();
        assert_matches!(&refusal, ArchiverError::OtherRollup { what, .. } if *what == expected);
        assert!(refusal.to_string().contains("move this directory away") && !refusal.is_unreadable());
    }
}

#[test]
fn an_archive_directory_cannot_be_opened_twice_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let _open = ArchiverStore::open(directory.path(), &binding(), &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap();
    assert_matches!(
        ArchiverStore::open(directory.path(), &binding(), &Genesis::default(), crate::DEFAULT_CACHE_BYTES),
        Err(ArchiverError::Store { .. })
    );
}

#[test]
fn inbox_messages_are_looked_up_by_checkpoint_and_unwound_by_index() {
    let directory = tempfile::tempdir().unwrap();
    let store = ArchiverStore::open(directory.path(), &binding(), &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap();
    assert_eq!(store.last_message().unwrap(), None);
    store.insert_messages(&[1024, 1025, 2047, 2048, 2049].map(message)).unwrap();
    let leaves = |checkpoint| store.messages_of(CheckpointNumber::new(checkpoint)).unwrap();
    assert_eq!(leaves(2), [1024, 1025, 2047].map(Fr::from_u64));
    assert_eq!(leaves(3), [2048, 2049].map(Fr::from_u64));
    assert_eq!((leaves(0), leaves(1), leaves(4)), (vec![], vec![], vec![]));
    let checkpoint_of = |leaf| store.checkpoint_of_message(Fr::from_u64(leaf)).unwrap().map(CheckpointNumber::get);
    assert_eq!([2047, 2048, 2050].map(checkpoint_of), [Some(2), Some(3), None]);
    assert_eq!(store.message_before(2048).unwrap(), Some(message(2047)));
    assert_eq!(store.message_before(1024).unwrap(), None);
    store.unwind_messages(2047).unwrap();
    assert_eq!(store.last_message().unwrap(), Some(message(1025)));
    assert_eq!(store.checkpoint(CheckpointNumber::new(1)).unwrap(), None, "another table");
}

#[test]
fn a_damaged_record_is_reported_with_a_remedy() {
    let directory = tempfile::tempdir().unwrap();
    let store = ArchiverStore::open(directory.path(), &binding(), &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap();
    let good = postcard::to_vec(&message(1024)).unwrap();
    let long = [good.as_slice(), &[0]].concat();
    for damaged in [&good[..good.len() - 1], &[], &long] {
        store.db.put(key(ArchiverTable::MESSAGE, &1024_u64.to_be_bytes()), damaged).unwrap();
        let refusal = store.last_message().unwrap_err();
        assert_matches!(refusal, ArchiverError::Corrupt { .. });
        assert!(refusal.to_string().contains("move this directory away"), "{refusal}");
    }
}

#[test]
fn an_executed_checkpoint_is_found_by_its_header_unless_it_is_damaged_or_old() {
    let directory = tempfile::tempdir().unwrap();
    let store = ArchiverStore::open(directory.path(), &binding(), &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap();
    let (header, fields) =
        (|slot| CheckpointHeader { slot: Slot::new(slot), ..CheckpointHeader::default() }, vec![Fr::from_u64(5)]);
    for slot in [1, 30, 40] {
        store.keep_executed(&header(slot), &fields, Durability::Synced).unwrap();
    }
    assert_eq!((store.executed(&header(1)).unwrap(), store.executed(&header(30)).unwrap()), (None, Some(fields)));
    assert_eq!(store.executed(&CheckpointHeader { timestamp: 1, ..header(40) }).unwrap(), None, "another draft of the slot");
    let key = executed::executed_key(header(40).slot, header(40).hash());
    let mut value = store.db.get(&key).unwrap().unwrap();
    value[31] ^= 1;
    store.db.put(key, value).unwrap();
    assert_eq!(store.executed(&header(40)).unwrap(), None);
}

fn open(path: &Path) -> Result<ArchiverStore, ArchiverError> {
    ArchiverStore::open(path, &binding(), &Genesis::default(), DEFAULT_CACHE_BYTES)
}

fn set_schema(store: &ArchiverStore, schema: u32) {
    store.db.put(key(ArchiverTable::META, SCHEMA_KEY), postcard::to_vec(&schema).unwrap()).unwrap();
}

fn files(directory: &Path) -> std::collections::BTreeMap<std::ffi::OsString, Vec<u8>> {
    std::fs::read_dir(directory).unwrap().flatten().map(|file| (file.file_name(), std::fs::read(file.path()).unwrap())).collect()
}

#[test]
fn an_archive_with_a_newer_schema_is_refused_and_left_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    set_schema(&open(directory.path()).unwrap(), migration::SCHEMA + 1);
    let (before, refusal) = (files(directory.path()), open(directory.path()).unwrap_err());
    assert_matches!(refusal, ArchiverError::Newer { .. });
    assert!(!refusal.is_unreadable(), "{refusal}");
    assert!(files(directory.path()) == before);
}

#[test]
fn a_store_that_cannot_be_read_is_moved_aside_with_all_its_files() {
    let damages: [fn(&Path); 3] = [
        |path| std::fs::remove_file(path.join("CURRENT")).unwrap(),
        |path| std::fs::write(path.join("CURRENT"), "no manifest").unwrap(),
        |path| set_schema(&open(path).unwrap(), 2),
    ];
    // All cases use the same directory, reached through a symbolic link as if the store were on a separate disk.
    let directory = tempfile::tempdir().unwrap();
    let (link, target) = (directory.path().join("archiver"), directory.path().join("disk"));
    std::fs::create_dir(&target).and_then(|()| std::os::unix::fs::symlink(&target, &link)).unwrap();
    for damage in damages {
        open(&link).unwrap().db.flush().unwrap();
        damage(&link);
        let before = files(&link);
        assert!(open(&link).unwrap_err().is_unreadable());
        assert!(files(&move_aside(&link).unwrap()) == before);
        assert!(link.is_symlink() && files(&link).is_empty());
    }
}

/// Returns a block of one transaction that announces upgrades, each given as a contract and its new class.
fn announcing(number: u64, timestamp: u64, upgrades: &[(u64, u64)]) -> (StoredBlock, TxEffect) {
    let tag = "0x2dcffa53cd0e71da7b4a22677b3342bfc3b9043f5081bea58368ad008eaa6f37".parse().unwrap();
    let log = |&(contract, class): &(u64, u64)| PublicLog {
        contract_address: Fr::from_u64(2),
        fields: std::iter::once(tag).chain([contract, 0, class, 5].map(Fr::from_u64)).collect(),
    };
    let effect =
        TxEffect { tx_hash: Fr::from_u64(number), public_logs: upgrades.iter().map(log).collect(), ..TxEffect::default() };
    let mut block = StoredBlock { transactions: vec![TxHash::new(effect.tx_hash)], ..StoredBlock::default() };
    (block.header.global_variables.block_number, block.header.global_variables.timestamp) = (BlockNumber::new(number), timestamp);
    (block, effect)
}

#[test]
fn migration_from_schema_3_orders_contract_updates_as_official_nodes_do() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path()).unwrap();
    // An earlier release deleted block 1. Blocks 2 and 3 belong to the same checkpoint.
    let blocks = [
        announcing(1, 988, &[(7, 10), (9, 90)]),
        announcing(2, 1_000, &[(8, 80), (7, 20)]),
        announcing(3, 1_000, &[(7, 30), (8, 81)]),
        announcing(4, 1_012, &[(7, 40)]),
    ];
    for (block, effect) in &blocks {
        let (place, mut batch) = (TxPosition { block: block.number(), index: 0 }, WriteBatch::default());
        for update in effect.public_logs.iter().filter_map(ContractUpdate::from_log) {
            store.put(&mut batch, ArchiverTable::UPDATE_OF_SCHEMA_3.row(update.address, place), &update).unwrap();
        }
        if block.number() > BlockNumber::new(1) {
            store.put(&mut batch, key(ArchiverTable::BLOCK, &block.number().get().to_be_bytes()), block).unwrap();
            batch
                .put(ArchiverTable::EFFECT.row(effect.tx_hash, place), fields_to_bytes(&effect.to_fields().unwrap().to_fields()));
        }
        store.write(batch).unwrap();
    }
    set_schema(&store, 3);
    drop(store);

    for _start in 0..2 {
        let store = open(directory.path()).unwrap();
        let class = |contract, before| {
            store.contract_update(Fr::from_u64(contract), BlockNumber::new(before)).unwrap()?.new_class_id.to_u64()
        };
        assert_eq!([1, 2, 3, 4, 5].map(|before| class(7, before)), [None, Some(10), Some(20), Some(20), Some(40)]);
        assert_eq!([class(8, 5), class(9, 5), class(6, 5)], [Some(81), Some(90), None]);
    }
    let mut proposed = PublishedContracts::of(std::slice::from_ref(&blocks[1].1));
    proposed.extend(PublishedContracts::of(std::slice::from_ref(&blocks[2].1)));
    let in_memory = [7, 8].map(|contract| proposed.updates[&Fr::from_u64(contract)].1.new_class_id.to_u64());
    assert_eq!(in_memory, [Some(20), Some(81)], "blocks that L1 does not hold yet have the same order");
}

#[test]
fn offences_are_listed_by_slot_until_they_are_too_old_for_any_vote() {
    let directory = tempfile::tempdir().unwrap();
    let store = ArchiverStore::open(directory.path(), &binding(), &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap();
    let insert = |slot| {
        let (kind, l1_block) = (crate::OffenceKind::TooFewAttestations, L1BlockNumber::new(1));
        store.insert_offence(&crate::Offence { slot: Slot::new(slot), kind, l1_block, l1_block_hash: B256::ZERO }).unwrap();
    };
    let slots_from = |first| store.offences_from(Slot::new(first)).unwrap().iter().map(|one| one.slot.get()).collect::<Vec<_>>();
    [300, 5, 9, 9].into_iter().for_each(insert);
    assert_eq!([slots_from(0), slots_from(9), slots_from(301)], [vec![5, 9, 300], vec![9, 300], vec![]]);
    insert(16_393);
    assert_eq!(slots_from(0), [9, 300, 16_393]);
}

fn snapshot_request<'a>(archive: &'a Path, destination: &'a Path) -> SnapshotRequest<'a> {
    SnapshotRequest { archive, destination, reserve: DiskReserve { bytes: Some(0) } }
}

#[test]
fn an_archive_snapshot_is_complete_despite_concurrent_writes_and_compaction() {
    let (archive, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let store = open(archive.path()).unwrap();
    let add = |number| store.insert_checkpoint(&crate::retention::tests::checkpoint(number), &[]).unwrap();
    add(1);
    store.db.flush().unwrap();
    add(2);
    let mut newest = 2;
    let churn = |_, _| {
        if newest < 6 {
            store.db.compact_range(None::<&[u8]>, None::<&[u8]>);
            newest += 1;
            add(newest);
        }
    };
    let request = snapshot_request(archive.path(), copy.path());
    let snapshot = request.take(churn).unwrap();
    request.verify().unwrap();
    assert_eq!(snapshot.summary, store.summary().unwrap());
    assert_eq!(snapshot.summary.checkpoint, CheckpointNumber::new(6));
    let copied = open(copy.path()).unwrap();
    assert!((1..=6).all(|number| copied.checkpoint(CheckpointNumber::new(number)).unwrap().is_some()));
}

#[test]
fn a_snapshot_is_refused_for_a_damaged_archive_a_used_directory_and_a_full_disk() {
    let (archive, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let request = snapshot_request(archive.path(), copy.path());
    assert_matches!(request.take(|_, _| ()), Err(SnapshotError::NoArchive(_)));
    let store = open(archive.path()).unwrap();
    store.insert_messages(&Vec::from_iter((0..5_000).map(message))).unwrap();
    store.db.flush().unwrap();
    let table = archive.path().join(store.db.live_files().unwrap()[0].name.trim_start_matches('/'));
    assert_matches!(snapshot_request(archive.path(), archive.path()).take(|_, _| ()), Err(SnapshotError::NotEmpty(_)));
    let full = SnapshotRequest { reserve: DiskReserve { bytes: Some(u64::MAX) }, ..request };
    assert_matches!(full.take(|_, _| ()), Err(SnapshotError::LowDisk(_)));

    let mut bytes = std::fs::read(&table).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&table, bytes).unwrap();
    let refusal = request.take(|_, _| ()).and_then(|_| request.verify()).unwrap_err();
    assert!(refusal.to_string().contains("checksum"), "{refusal}");
    assert_eq!(std::fs::read_dir(copy.path()).unwrap().count(), 0, "nothing that looks like a backup is left");
}

#[test]
fn state_trees_that_do_not_match_their_checkpoint_are_reported_as_corrupt() {
    let directory = tempfile::tempdir().unwrap();
    let (store, header) = (open(directory.path()).unwrap(), Genesis::default().header());
    let right = StoredCheckpoint { block_header: header, block_hash: header.hash(), ..crate::retention::tests::checkpoint(1) };
    store.check_trees(&right).unwrap();
    let changes: [fn(&mut StoredCheckpoint); 3] = [
        |checkpoint| checkpoint.archive.root = Fr::ZERO,
        |checkpoint| checkpoint.block_header.state.partial.nullifier.root = Fr::ZERO,
        |checkpoint| checkpoint.block_hash = Fr::ZERO,
    ];
    for change in changes {
        let mut wrong = right.clone();
        change(&mut wrong);
        assert!(store.check_trees(&wrong).unwrap_err().is_unreadable());
    }
    let tip = store.db.cf_handle("state").unwrap();
    store.db.delete_range_cf(tip, [0], [u8::MAX]).unwrap();
    assert!(store.check_trees(&right).unwrap_err().is_unreadable(), "the roots are right, but the nodes are gone");
}

#[test]
fn an_archive_copy_from_another_chain_or_a_newer_schema_is_incompatible() {
    let directory = tempfile::tempdir().unwrap();
    let own = open(directory.path()).unwrap().summary().unwrap();
    let summary = |schema: u32, binding: StoreBinding| -> ArchiveSummary {
        postcard::from_bytes(&postcard::to_vec(&(schema, binding, 9_u64, 9_u64)).unwrap()).unwrap()
    };
    assert_eq!(summary(migration::OLDEST_MIGRATED, binding()).mismatch(&own), None);
    assert!(summary(migration::SCHEMA + 1, binding()).mismatch(&own).unwrap().contains("upgrade this replica"));
    assert!(summary(migration::SCHEMA, StoreBinding { chain_id: 5, ..binding() }).mismatch(&own).unwrap().contains("chain 5"));
}
