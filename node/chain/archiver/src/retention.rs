//! The limits on how much history the archiver's store keeps. Checkpoints, inbox messages and world states far below the
//! finalized tip are pruned.
//!
//! The replica has three uses for old checkpoints, and none reaches back that far. Rebuilding the state at a tip reads only the
//! checkpoints of that tip's epoch. A reorg affects only checkpoints above the finalized tip. The search for missed duties reads
//! only the slots since the replica last ran.
//!
//! Blocks and their effects are never pruned, because a wallet must find its notes in them however old they are.

use ollin_protocol::units::CheckpointNumber;

/// The number of checkpoints kept below the finalized checkpoint. This is eight days of 72 s slots, and about 50 MB with a
/// committee of 48.
const KEPT_CHECKPOINTS: u64 = 10_000;

/// The number of checkpoints below the finalized checkpoint whose world state is kept. Source: npm @aztec/world-state 4.1.2,
/// `WS_NUM_HISTORIC_CHECKPOINTS`.
const KEPT_STATE_CHECKPOINTS: u64 = 64;

/// Returns the oldest checkpoint whose world state is kept, given the finalized checkpoint.
pub(crate) fn history_from(finalized: CheckpointNumber) -> CheckpointNumber {
    finalized.saturating_sub(KEPT_STATE_CHECKPOINTS)
}

/// Returns the oldest checkpoint whose record is kept, given the finalized checkpoint.
pub(crate) fn kept_from(finalized: CheckpointNumber) -> CheckpointNumber {
    finalized.saturating_sub(KEPT_CHECKPOINTS)
}

/// Returns the lowest checkpoint to which the chain can be unwound, or `None` if nothing has been pruned. The result is one epoch
/// above `kept_from`, the oldest stored checkpoint, because rebuilding a tip's state needs the earlier checkpoints of its epoch.
pub(crate) fn lowest_unwind_target(kept_from: CheckpointNumber, epoch_duration: u64) -> Option<CheckpointNumber> {
    (kept_from > CheckpointNumber::new(1)).then(|| kept_from.saturating_add(epoch_duration))
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::Path;
    use std::sync::OnceLock;
    use std::time::{Duration, Instant};

    use alloy_primitives::{Address, B256, FixedBytes};
    use ollin_protocol::attestations::CommitteeAttestations;
    use ollin_protocol::chain::ChainState;
    use ollin_protocol::field::Fr;
    use ollin_protocol::genesis::Genesis;
    use ollin_protocol::header::{BlockHeader, CheckpointHeader, TreeSnapshot};
    use ollin_protocol::schedule::Schedule;
    use ollin_protocol::units::{BlockNumber, L1BlockNumber, Slot};

    use super::*;
    use crate::inbox::tree_start;
    use crate::record::{SlotLookup, StoreBinding, StoredCheckpoint, StoredMessage};
    use crate::store::ArchiverStore;
    use crate::sync::tip_state;

    const SCHEDULE: Schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };

    /// The genesis state and its archive snapshot, cached because the root is slow to hash.
    static GENESIS: OnceLock<(ChainState, TreeSnapshot)> = OnceLock::new();

    fn open(place: &Path) -> ArchiverStore {
        let binding = StoreBinding { chain_id: 1, rollup: Address::ZERO, rollup_version: 1, genesis_archive_root: Fr::ZERO };
        ArchiverStore::open(place, &binding, &Genesis::default(), crate::DEFAULT_CACHE_BYTES).unwrap()
    }

    /// Returns a checkpoint of realistic size, signed by 33 of a committee of 48, whose slot equals its number. Its attestation
    /// bytes are unique and incompressible.
    pub(crate) fn checkpoint(number: u64) -> StoredCheckpoint {
        let words = (0..306).map(|word| (number * 1_000 + word).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let (state, archive) = GENESIS.get_or_init(|| (ChainState::genesis(), ChainState::genesis().archive()));
        StoredCheckpoint {
            number: CheckpointNumber::new(number),
            header: CheckpointHeader { slot: Slot::new(number), ..CheckpointHeader::default() },
            archive: *archive,
            first_block: BlockNumber::new(1),
            block_header: BlockHeader::default(),
            block_hash: Fr::from_u64(number),
            out_hash: Fr::from_u64(number),
            fee_asset_price_modifier: 0,
            attestations: CommitteeAttestations {
                signature_indices: vec![0xff; 6],
                signatures_or_addresses: words.flat_map(u64::to_be_bytes).collect(),
            },
            signers: vec![Address::repeat_byte(1); 33],
            l1_block: L1BlockNumber::new(number),
            l1_block_hash: B256::ZERO,
            l1_timestamp: number,
            transaction: B256::ZERO,
            state: state.clone(),
        }
    }

    /// Returns a test inbox message for `checkpoint`, as if every checkpoint had exactly one message.
    fn message(checkpoint: u64) -> StoredMessage {
        StoredMessage {
            index: tree_start(CheckpointNumber::new(checkpoint)).unwrap(),
            count: checkpoint,
            leaf: Fr::from_u64(checkpoint),
            rolling_hash: FixedBytes::ZERO,
            l1_block: L1BlockNumber::new(checkpoint),
            l1_block_hash: B256::ZERO,
        }
    }

    fn disk_bytes(place: &Path) -> u64 {
        // RocksDB may delete files during the listing, so unreadable entries are skipped.
        std::fs::read_dir(place).unwrap().filter_map(|entry| Some(entry.ok()?.metadata().ok()?.len())).sum()
    }

    #[test]
    fn pruning_old_checkpoints_bounds_the_archives_disk_usage() {
        const WRITTEN: u64 = 20_000;
        const STAY: u64 = 1_000;
        const LIMIT: u64 = 40 << 20;
        let place = tempfile::tempdir().unwrap();
        let store = open(place.path());
        for number in 1..=WRITTEN {
            store.insert_checkpoint(&checkpoint(number), &[]).unwrap();
            store.insert_messages(&[message(number)]).unwrap();
            if number % 32 == 0 {
                store.prune(CheckpointNumber::new(number.saturating_sub(STAY))).unwrap();
            }
        }
        let first = store.kept_from().unwrap();
        assert_eq!(first, CheckpointNumber::new(WRITTEN - STAY));
        assert!(store.checkpoint(first).unwrap().is_some() && store.checkpoint(first.previous().unwrap()).unwrap().is_none());
        assert_eq!(store.messages_of(first).unwrap().len(), 1);
        assert_eq!(store.messages_of(CheckpointNumber::new(2)).unwrap(), []);
        // RocksDB compacts files in the background, so the size shrinks only after a while.
        let deadline = Instant::now() + Duration::from_secs(60);
        while disk_bytes(place.path()) > LIMIT {
            assert!(Instant::now() < deadline, "{} bytes on disk", disk_bytes(place.path()));
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    #[test]
    fn a_reopened_pruned_archive_handles_a_shallow_reorg_like_an_unpruned_archive() {
        let places = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let filled = |place: &Path, from: u64| {
            let store = open(place);
            for number in 1..=300 {
                store.insert_checkpoint(&checkpoint(number), &[]).unwrap();
            }
            store.insert_messages(&[10, 20, 250].map(message)).unwrap();
            store.prune(CheckpointNumber::new(from)).unwrap();
            drop(store);
            open(place)
        };
        let (whole, pruned) = (filled(places[0].path(), 0), filled(places[1].path(), 200));
        let from = pruned.kept_from().unwrap();
        assert_eq!((whole.kept_from().unwrap(), from), (CheckpointNumber::new(1), CheckpointNumber::new(200)));
        for last in [300, 290, 250, 232].map(CheckpointNumber::new) {
            assert!(lowest_unwind_target(from, SCHEDULE.epoch_duration) <= Some(last));
            let [one, other] = [&whole, &pruned].map(|store| {
                store.unwind_checkpoints(last).unwrap();
                tip_state(store, &SCHEDULE, store.last_checkpoint().unwrap()).unwrap()
            });
            assert_eq!((one.checkpoint, &one), (last, &other));
        }
        assert_eq!(lowest_unwind_target(from, SCHEDULE.epoch_duration), Some(CheckpointNumber::new(232)));
        assert_eq!(lowest_unwind_target(CheckpointNumber::new(1), SCHEDULE.epoch_duration), None, "nothing was pruned");
        let in_slot = |slot| pruned.checkpoint_in(Slot::new(slot)).unwrap();
        assert_eq!(in_slot(210), SlotLookup::Checkpoint(Box::new(checkpoint(210))));
        assert_eq!((in_slot(199), in_slot(233)), (SlotLookup::Pruned, SlotLookup::Nothing));
        assert_eq!(whole.checkpoint_in(Slot::new(0)).unwrap(), SlotLookup::Nothing, "before the first one");
        // After a reorg removes the last message, the store must still have the message before it, whose rolling hash the next
        // message continues.
        assert_eq!(pruned.messages_of(CheckpointNumber::new(250)).unwrap(), [Fr::from_u64(250)]);
        pruned.unwind_messages(message(250).index).unwrap();
        assert_eq!(pruned.last_message().unwrap(), Some(message(20)));
        assert_eq!(pruned.message_before(message(20).index).unwrap(), None);
    }
}
