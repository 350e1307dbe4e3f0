use alloy_primitives::{Address, B256, FixedBytes};
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::units::L1BlockNumber;

use super::*;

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
    drop(Store::open(directory.path(), &binding(), &Genesis::default()).unwrap());
    drop(Store::open(directory.path(), &binding(), &Genesis::default()).unwrap());
    let others = [
        (StoreBinding { chain_id: 1, ..binding() }, "L1 chain id"),
        (StoreBinding { rollup: Address::ZERO, ..binding() }, "rollup"),
        (StoreBinding { rollup_version: 8, ..binding() }, "rollup version"),
        (StoreBinding { genesis_archive_root: Fr::from_u64(1), ..binding() }, "genesis archive root"),
    ];
    for (other, expected) in others {
        let refusal = Store::open(directory.path(), &other, &Genesis::default()).unwrap_err();
        assert!(matches!(&refusal, ArchiverError::OtherRollup { what, .. } if *what == expected), "{refusal}");
        assert!(refusal.to_string().contains("remove this directory") && !refusal.is_unreadable());
    }
}

#[test]
fn a_directory_in_use_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let _open = Store::open(directory.path(), &binding(), &Genesis::default()).unwrap();
    assert!(matches!(Store::open(directory.path(), &binding(), &Genesis::default()), Err(ArchiverError::Store { .. })));
}

#[test]
fn messages_are_found_by_checkpoint_and_unwound_by_place() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path(), &binding(), &Genesis::default()).unwrap();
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
    let store = Store::open(directory.path(), &binding(), &Genesis::default()).unwrap();
    let good = postcard::to_stdvec(&message(1024)).unwrap();
    let long = [good.as_slice(), &[0]].concat();
    for damaged in [&good[..good.len() - 1], &[], &long] {
        store.db.put(key(Table::MESSAGE, &1024_u64.to_be_bytes()), damaged).unwrap();
        let refusal = store.last_message().unwrap_err();
        assert!(matches!(refusal, ArchiverError::Corrupt { .. }) && refusal.to_string().contains("rebuilt from L1"));
    }
}

#[test]
fn an_executed_checkpoint_is_found_by_its_header_unless_it_is_damaged_or_old() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path(), &binding(), &Genesis::default()).unwrap();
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
