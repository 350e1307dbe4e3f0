//! Tests the oracles on outlet records with gossiped signatures. In these tests, replica 3 is a follower that gossips the
//! leader's signatures and signs nothing itself.

use std::assert_matches;

use alloy_primitives::B256;
use ollin_chaos::invariant::{gossip_in_window, one_root};
use ollin_chaos::{SignerKind, Violation, Wake};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::ReplicaId;
use serde_json::{Value, json};

use crate::run::{DoctoredRun, SLOT, attestation_root, signature};

const OTHER_ROOT: B256 = B256::repeat_byte(0x99);

fn gossip(replica: u64, time_ms: u64, root: B256) -> Value {
    let mut line = signature(replica, time_ms, "attestation", root);
    line["outlet"] = json!("gossip");
    line
}

/// Returns a valid test run plus one outlet record line, in which a follower gossips an attestation of `root` at `time_ms`. In
/// that run, the leader's keystore releases its attestation at 120 ms.
fn with_follower(time_ms: u64, root: B256) -> DoctoredRun {
    let mut run = DoctoredRun::clean();
    run.files.insert(0, ("follower.jsonl", vec![gossip(3, time_ms, root)]));
    run
}

#[test]
fn gossiping_a_signature_is_a_violation_before_the_leader_signed_but_not_after() {
    let judgement = with_follower(120, attestation_root()).judge();
    assert_eq!(judgement.violations, []);
    assert_eq!((judgement.counts.signatures, judgement.counts.gossiped), (6, 1));
    assert_matches!(with_follower(119, attestation_root()).judge().violations[..], [Violation::UnreleasedGossip { .. }]);
}

#[test]
fn a_gossiped_second_root_is_an_equivocation() {
    let violations = with_follower(300, OTHER_ROOT).judge().violations;
    assert_matches!(violations[..], [Violation::TwoRoots { .. }, Violation::UnreleasedGossip { .. }]);
}

#[test]
fn gossip_for_a_duty_that_no_keystore_signed_is_a_violation() {
    let run = with_follower(300, attestation_root()).edited(1, 1, "slot", json!(SLOT + 1));
    assert_matches!(run.judge().violations[..], [Violation::UnreleasedGossip { .. }]);
}

#[test]
fn gossiping_unrecorded_signature_bytes_is_a_violation_even_with_a_nondeterministic_signer() {
    let mut run = with_follower(300, attestation_root()).edited(1, 1, "signature", json!(format!("0x{}", "11".repeat(65))));
    run.signer = SignerKind::Varying;
    assert_matches!(run.judge().violations[..], [Violation::UnreleasedGossip { .. }]);
}

#[test]
fn equivocation_is_detected_from_the_gossip_records_of_followers_alone() {
    let roots_violated = |second_root| {
        let files = vec![("a", vec![gossip(2, 300, attestation_root())]), ("b", vec![gossip(3, 300, second_root)])];
        one_root(&DoctoredRun { files, ..DoctoredRun::clean() }.read().unwrap(), SignerKind::Deterministic)
    };
    assert_eq!(roots_violated(attestation_root()), []);
    assert_matches!(roots_violated(OTHER_ROOT)[..], [Violation::TwoRoots { .. }]);
}

#[test]
fn a_gossip_record_does_not_count_as_proof_that_the_keystore_signed() {
    let run =
        with_follower(120, attestation_root()).without(|line| line["outlet"] == "keystore" && line["kind"] == "attestation");
    let violations = run.judge().violations;
    assert!(violations.iter().any(|found| matches!(found, Violation::Premature { .. })));
    assert!(violations.iter().any(|found| matches!(found, Violation::UnrecordedCheckpoint { .. })));
}

#[test]
fn a_replica_resumed_from_a_pause_may_gossip_signatures_made_by_another_replica() {
    let mut run = with_follower(300, attestation_root());
    run.wakes.push(Wake { replica: ReplicaId::new(3), woke_at_ms: 50, until_ms: None });
    assert_eq!(run.judge().violations, []);
}

#[test]
fn gossip_is_allowed_from_half_a_second_after_the_build_start_until_the_end_of_the_slot() {
    // Slot 7 lasts from second 1,504 to second 1,576, and is built from second 1,492.
    let schedule = Schedule { genesis_time: 1_000, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
    let at = |time_ms| gossip_in_window(&with_follower(time_ms, attestation_root()).read().unwrap(), &schedule);
    assert_eq!([1_492_500, 1_575_999].map(at), [[], []], "keystore and L1 lines have no window");
    for time_ms in [1_492_499, 1_576_000] {
        assert_matches!(at(time_ms)[..], [Violation::GossipOutsideWindow { .. }], "{time_ms} ms");
    }
}
