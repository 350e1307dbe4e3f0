//! Fuzz tests for anchor records, marker files and the boot histories that other replicas report. Inputs are given a valid
//! checksum, as in `crate::fuzz`.

use ollin_fuzz::Fuzz;

use super::anchor::{AnchorFile, record};
use super::member_boot_history::KnownProcess;
use super::{
    AnchorRecord, Continuity, DurableState, Marker, MemberBootHistories, MemberBootHistory, StoreBootHistory, continuity,
};
use crate::fuzz::{check_sealed, with_checksum};
use crate::primitives::chain::{ChainIndex, EntryHash, Position};
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;
use crate::raft::VoteRecord;

/// Returns the bytes of a checksummed record that follow its version and checksum.
fn body(sealed: &[u8]) -> Vec<u8> {
    sealed[with_checksum(&[]).len()..].to_vec()
}

/// Builds a boot history from its encoded form, with `boot` as the current process and `gone` as its predecessors.
fn boot_history(boot: u64, gone: &[u64]) -> MemberBootHistory {
    checksummed::from_bytes(&checksummed::to_bytes(&(boot, gone))).unwrap()
}

#[test]
fn a_fuzzed_anchor_file_validates_only_a_store_with_its_log_entry_and_boot_nonce() {
    let directory = tempfile::tempdir().unwrap();
    let mut anchor = AnchorFile::new(directory.path(), "1").unwrap();
    // Use a fixed boot id so that saved fuzz inputs work on any machine.
    anchor.machine_boot = "boot".to_owned();
    let vote = VoteRecord { term: 3, voted_for: RaftId::new(2), committed: true };
    let last = Position { term: 3, index: 9, chain: EntryHash::from_bytes([8; 32]) };
    let durable_states = [
        DurableState::default(),
        DurableState { vote: Some(vote), last: None },
        DurableState { vote: Some(vote), last: Some(last) },
    ];
    let boot_histories =
        MemberBootHistories::from([(RaftId::new(1), boot_history(7, &[])), (RaftId::new(2), boot_history(5, &[3, 4]))]);
    let seeds =
        durable_states.map(|durable_state| {
            body(&anchor.encode(
                RaftId::new(1),
                &AnchorRecord { durable_state, left_by: vec![7, 5], boot_histories: boot_histories.clone() },
            ))
        });
    let mut log = ChainIndex::default();
    (0..=last.index).for_each(|index| log.push(Position { index, ..last }));
    let mut store_boots = StoreBootHistory::default();
    store_boots.push(7);
    Fuzz::new("anchor").seeds(seeds).max_input_bytes(2048).run(|bytes| {
        assert_eq!(anchor.decode(RaftId::new(1), bytes), None, "noise with a checksum of its own");
        assert_eq!(record(bytes).and_then(|record| anchor.decode(RaftId::new(1), record)), None, "and with a length");
        let Some(word) = anchor.decode(RaftId::new(1), &with_checksum(bytes)) else { return };
        assert_eq!(anchor.decode(RaftId::new(1), &anchor.encode(RaftId::new(1), &word)).as_ref(), Some(&word));
        assert_eq!(anchor.decode(RaftId::new(2), &anchor.encode(RaftId::new(1), &word)), None);
        let store = DurableState { vote: Some(vote), last: log.last_position() };
        if let Continuity::Proven(_) = continuity(Some(&word), &store_boots, &store, &log) {
            assert!(word.durable_state.last.is_none_or(|last| log.at(last.index) == Some(last)), "{word:?} is not in the store");
            assert!(word.left_by.contains(&7), "{word:?} is another process's");
        }
    });
}

#[test]
fn a_fuzzed_directory_marker_matches_only_the_same_machine_file_system_and_inode() {
    type Fields = (String, u64, u64);
    let place = (70_000, 1_234_567);
    let marker = |machine: &str| checksummed::to_bytes(&(machine, place.0, place.1));
    let here: Marker = checksummed::from_bytes(&marker("here")).unwrap();
    let seeds = ["here", "", "there"].map(marker);
    Fuzz::new("marker").seeds(seeds).max_input_bytes(1024).run(|bytes| {
        check_sealed::<Marker>(bytes);
        assert!(here.compare(bytes).is_err(), "noise with a checksum of its own");
        if let Ok(None) = here.compare(&with_checksum(bytes)) {
            let (machine, file_system, inode) = checksummed::from_bytes::<Fields>(bytes).unwrap();
            // A marker stores an unknown machine id as empty, and an unknown file system id as 0. Each matches any other id.
            assert!(["here", ""].contains(&machine.as_str()) && [place.0, 0].contains(&file_system) && inode == place.1);
        }
    });
}

/// Checks that the current process of a Raft id is never also listed as replaced. Each input is a sequence of boot histories from
/// other replicas, which may contradict each other.
#[test]
fn merging_fuzzed_boot_histories_never_marks_the_current_process_as_replaced() {
    /// The size of the largest encoded boot history. It holds 64 earlier boot nonces and the current nonce at ten bytes each,
    /// plus a length byte.
    const MOST_BYTES: usize = 65 * 10 + 1;
    let many: Vec<u64> = (100..164).collect();
    let told =
        [boot_history(1, &[]), boot_history(2, &[1]), boot_history(3, &[1, 2]), boot_history(2, &[1, 2]), boot_history(9, &many)];
    let seeds = (1..=told.len()).map(|count| checksummed::to_bytes(&told[..count].to_vec()));
    Fuzz::new("succession").seeds(seeds).max_input_bytes(4096).run(|bytes| {
        let Ok(told) = checksummed::from_bytes::<Vec<MemberBootHistory>>(bytes) else { return };
        let Some(first) = told.first() else { return };
        let mut heard = KnownProcess::of(first);
        for seen in &told {
            heard.learn(seen);
            let after = heard.boot_history().clone();
            assert!(!heard.is_gone(heard.boot()), "{after:?} after {seen:?}");
            assert!(checksummed::to_bytes(&after).len() <= MOST_BYTES, "{after:?}");
            heard.learn(seen);
            assert_eq!(heard.boot_history(), &after, "the same word again is news: {seen:?}");
        }
    });
}
