use std::assert_matches;

use ollin_fuzz::Fuzz;
use ollin_guard::GuardCommand;
use ollin_protocol::units::Slot;
use sha2::{Digest, Sha256};

use super::*;
use crate::fuzz::{log, state_after, with_checksum};
use crate::log::signature::tests::ATTESTER;
use crate::state::all_rollups::tests::{LATER, two_rollups};
use crate::state::command::Command;
use crate::state::drop_in::tests::{execute, hold, word};

/// The hashes of the snapshots after each entry of the sample log, up to a rules version, as the last release of that version wrote
/// them. Each snapshot contains the log's chain hash, so this covers the encoding of the entries too.
const RELEASED_SNAPSHOTS: [(RulesVersion, &str); 2] = [
    (RulesVersion::LOGINS_AND_TIME, "0b4c260187f4bc4efc963923e9565fafabacee01a50f4952c4b14f81531e8b76"),
    (RulesVersion::ROLLUPS, "c114dd2fdb780e7b6a3402939784d814beccf940b7b9ab145ef864fc342ab2b6"),
];

#[test]
fn snapshots_of_released_rules_keep_their_bytes_and_upgrade() {
    let entries = log();
    for (version, released) in RELEASED_SNAPSHOTS {
        let mut hash = Sha256::new();
        let states = (0..).map(|count| (count, state_after(&entries[..count])));
        for (count, state) in states.take_while(|(_, state)| state.rules <= version) {
            hash.update(state.encode());
            let mut restored = ReplicatedState::decode(&state.encode()).unwrap();
            entries[count..].iter().for_each(|entry| drop(restored.apply(entry, None).unwrap()));
            assert_eq!(ReplicatedState::decode(&restored.encode()).unwrap(), state_after(&entries));
        }
        assert_eq!(hex::encode(hash.finalize()), released, "up to version {version}");
    }
}

#[test]
fn a_snapshot_whose_rollups_contradict_each_other_is_refused() {
    let changes: [fn(&mut ReplicatedState); 5] = [
        |state| state.later.push(state.first.clone()),
        |state| state.later.push(RollupState::default()),
        |state| state.first.parameters = None,
        |state| state.family = Some(Family::V4),
        |state| drop(state.first.guard.apply(&GuardCommand::ReleaseAttester { attester: ATTESTER, last_slot: Slot::new(9) })),
    ];
    for change in changes {
        let mut state = two_rollups();
        change(&mut state);
        assert_matches!(ReplicatedState::decode(&state.encode()), Err(StateBytesError::Rollups));
    }
}

#[test]
fn a_fuzzed_snapshot_with_several_rollups_is_refused_or_can_be_closed() {
    let mut state = two_rollups();
    state.hold(LATER, &hold(20, 1, "a").with_login(word("login")), 0).unwrap();
    let body = state.encode().split_off(with_checksum(&[]).len());
    Fuzz::new("rollups").seeds([body]).run(|body| {
        let Ok(mut state) = ReplicatedState::decode(&with_checksum(body)) else { return };
        execute(&mut state, Command::Close { slot: Slot::new(5), settles: Vec::new() });
        assert!(state.later.iter().all(|rollup| rollup.guard.closed() >= rollup.guard.highest_slot()));
    });
}
