#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

use std::assert_matches;

use alloy_primitives::B256;
use ollin_units::{BlockIndex, L1BlockNumber};

use super::*;
use crate::{Claim, CommandRejection, DutyKind, GuardReply, Refusal, Sighting, Verdict};

const ALICE: Address = Address::repeat_byte(0xa1);
const BOB: Address = Address::repeat_byte(0xb0);
const CAROL: Address = Address::repeat_byte(0xca);
const FLOOR: u64 = 10;

fn root(byte: u8) -> SigningRoot {
    SigningRoot::new(B256::repeat_byte(byte))
}

fn duty(attester: Address, slot: u64, kind: DutyKind) -> Duty {
    Duty { attester, slot: Slot::new(slot), kind }
}

fn binding() -> Binding {
    Binding::native(31_337, Address::repeat_byte(0x77), [ALICE, BOB])
}

fn done(guard: &mut Guard, command: &GuardCommand) {
    assert_eq!(guard.apply(command), GuardReply::Done, "{command:?}");
}

fn claim(guard: &mut Guard, duty: Duty, root: SigningRoot) -> Verdict {
    let claim = Claim::native(vec![duty], root, vec![1]);
    match guard.apply(&GuardCommand::Claim(vec![claim])) {
        GuardReply::Verdicts(mut verdicts) => verdicts.remove(0),
        other @ (GuardReply::Done | GuardReply::Rejected(_)) => panic!("{other:?}"),
    }
}

fn foreign_in(duty: Duty) -> GuardCommand {
    let seen = Sighting::L1 { block: L1BlockNumber::new(7), transaction: B256::ZERO };
    GuardCommand::Foreign { duty, root: root(5), seen }
}

/// Returns a guard with two test attesters. Alice has one duty of every kind bound in slot 20, and Bob has one attestation bound
/// in slot 21.
fn worked() -> Guard {
    let mut guard = Guard::new();
    done(&mut guard, &GuardCommand::Bind(binding()));
    done(&mut guard, &GuardCommand::Open { floor: Slot::new(FLOOR) });
    let kinds = [
        DutyKind::BlockProposal { index: BlockIndex::new(3) },
        DutyKind::CheckpointProposal,
        DutyKind::Attestation,
        DutyKind::AttestationsAndSigners,
        DutyKind::GovernanceVote,
        DutyKind::SlashingVote,
    ];
    for (kind, byte) in kinds.into_iter().zip(1..) {
        claim(&mut guard, duty(ALICE, 20, kind), root(byte));
    }
    claim(&mut guard, duty(BOB, 21, DutyKind::Attestation), root(9));
    guard
}

/// Returns a guard whose test attesters Alice and Bob have duties bound in slots 20 and 21, and are both released after slot 30.
fn released() -> Guard {
    let mut guard = worked();
    for attester in [ALICE, BOB] {
        done(&mut guard, &GuardCommand::ReleaseAttester { attester, last_slot: Slot::new(30) });
    }
    guard
}

fn exported(guard: &Guard) -> Interchange {
    Interchange::of(guard, None).unwrap()
}

/// Replaces the first `from` in a file with `to` and repairs the checksum, to simulate a deliberate edit.
fn forged(text: &str, from: &str, to: &str) -> Vec<u8> {
    assert!(text.contains(from), "{from}");
    let changed = text.replacen(from, to, 1);
    let Err(InterchangeError::Checksum { found, computed }) = Interchange::parse(changed.as_bytes()) else {
        panic!("a changed file passes");
    };
    changed.replace(&found, &computed).into_bytes()
}

#[test]
fn an_interchange_file_with_every_duty_kind_round_trips_through_json() {
    for guard in [worked(), released()] {
        let interchange = exported(&guard);
        assert_eq!(interchange.duties().len(), 7);
        assert_eq!(Interchange::parse(interchange.to_json().as_bytes()).unwrap(), interchange);
    }
}

#[test]
fn the_exported_stop_line_is_the_release_slot_or_else_the_highest_floor_or_signed_slot() {
    let lines = |guard: &Guard| {
        exported(guard).attesters().values().map(|attester_entry| attester_entry.stop_line.get()).collect::<Vec<_>>()
    };
    assert_eq!(lines(&released()), [30, 30]);
    let mut guard = worked();
    assert_eq!(lines(&guard), [20, 21], "the highest bound slot");
    done(&mut guard, &GuardCommand::RaiseFloor { slot: Slot::new(25) });
    done(&mut guard, &GuardCommand::AddAttester { attester: CAROL, usage: Usage::Native, floor: Slot::new(40) });
    assert_eq!(lines(&guard), [25, 25, 40], "the cluster's floor, or its own");
    let foreign = duty(ALICE, 50, DutyKind::Attestation);
    done(&mut guard, &foreign_in(foreign));
    assert_eq!(lines(&guard), [50, 25, 40], "what its key has signed elsewhere");
    assert_eq!(exported(&guard).stop_line(), Slot::new(50));
}

/// Checks that an export omits a bound duty if the attester's key has also signed a different root for that duty elsewhere.
/// Signing the bound root in any cluster would then be an equivocation.
#[test]
fn an_export_omits_bound_duties_in_slots_where_the_key_also_signed_elsewhere() {
    let stolen = duty(ALICE, 20, DutyKind::Attestation);
    let mut frozen = worked();
    done(&mut frozen, &foreign_in(stolen));
    let mut thawed = frozen.clone();
    let answer =
        GuardCommand::Unfreeze { attester: ALICE, floor: Slot::new(25), last_seen: stolen.slot, reason: "gone".to_owned() };
    done(&mut thawed, &answer);
    for (mut old, stop_line) in [(frozen, 30), (thawed, 30)] {
        for attester in [ALICE, BOB] {
            done(&mut old, &GuardCommand::ReleaseAttester { attester, last_slot: Slot::new(30) });
        }
        let file = exported(&old);
        assert_eq!(file.attesters()[&ALICE].stop_line, Slot::new(stop_line));
        assert_eq!(file.duties().keys().map(|duty| duty.attester).collect::<Vec<_>>(), [BOB]);
        let mut next = Guard::new();
        done(&mut next, &GuardCommand::Bind(binding()));
        done(&mut next, &file.command(&binding(), &[ImportRisk::Frozen].into()).unwrap());
        done(&mut next, &GuardCommand::Open { floor: Slot::new(12) });
        let asked = claim(&mut next, stolen, root(3));
        assert_matches!(asked, Verdict::Refused(Refusal::BelowFloor { .. }));
    }
    let mut late = worked();
    done(&mut late, &foreign_in(stolen));
    done(&mut late, &GuardCommand::ReleaseAttester { attester: ALICE, last_slot: Slot::new(30) });
    done(
        &mut late,
        &GuardCommand::Unfreeze { attester: ALICE, floor: Slot::new(40), last_seen: stolen.slot, reason: "gone".to_owned() },
    );
    assert_eq!(exported(&late).attesters()[&ALICE].stop_line, Slot::new(40), "what its key may have signed elsewhere");
}

/// Checks that an export omits the duties of a closed slot. A lost claim may have been signed in that slot, so no cluster may
/// sign the roots that are bound there now.
#[test]
fn an_export_omits_the_duties_of_closed_slots() {
    let mut guard = worked();
    done(&mut guard, &GuardCommand::Close { slot: Slot::new(20) });
    let file = exported(&guard);
    assert_eq!(file.duties().keys().map(|duty| duty.slot.get()).collect::<Vec<_>>(), [21]);
    assert!(file.attesters().values().all(|attester_entry| attester_entry.stop_line >= Slot::new(20)));
}

#[test]
fn raising_the_stop_lines_of_an_export_affects_only_unreleased_attesters() {
    let lines = |interchange: &Interchange| interchange.attesters().values().map(|one| one.stop_line.get()).collect::<Vec<_>>();
    let mut unreleased = exported(&worked());
    unreleased.raise_stop_lines(Slot::new(19));
    assert_eq!(lines(&unreleased), [20, 21]);
    unreleased.raise_stop_lines(Slot::new(40));
    assert_eq!(lines(&unreleased), [40, 40]);
    assert_eq!(Interchange::parse(unreleased.to_json().as_bytes()).unwrap(), unreleased);
    let mut promised = exported(&released());
    promised.raise_stop_lines(Slot::new(40));
    assert_eq!(lines(&promised), [30, 30]);
}

#[test]
fn an_export_can_select_attesters_but_fails_for_an_unknown_attester_or_an_unopened_guard() {
    let only = Interchange::of(&worked(), Some(&[BOB].into())).unwrap();
    assert_eq!((only.attesters().len(), only.duties().len()), (1, 1));
    assert_eq!(Interchange::of(&worked(), Some(&[CAROL].into())), Err(ExportRefusal::Unbound { attester: CAROL }));
    assert_eq!(Interchange::of(&Guard::new(), None), Err(ExportRefusal::NotOpen { phase: SetupPhase::Unbound }));
}

#[test]
fn an_import_blocks_new_duties_up_to_the_last_slot_of_the_previous_signer() {
    let command = exported(&released()).command(&binding(), &BTreeSet::new()).unwrap();
    let mut next = Guard::new();
    done(&mut next, &GuardCommand::Bind(binding()));
    done(&mut next, &command);
    assert_eq!(next.floor(), Some(Slot::new(30)));
    // Opening with a floor below the stop line must not lower the floor, because the new cluster's clock may be wrong.
    done(&mut next, &GuardCommand::Open { floor: Slot::new(12) });
    assert_eq!(next.floor(), Some(Slot::new(30)));
    for slot in [1, 20, 21, 30] {
        for attester in [ALICE, BOB] {
            let asked = duty(attester, slot, DutyKind::CheckpointProposal);
            let verdict = claim(&mut next, asked, root(99));
            assert_matches!(verdict, Verdict::Refused(Refusal::BelowFloor { .. } | Refusal::Conflict { .. }), "{asked}");
        }
    }
    assert_eq!(claim(&mut next, duty(BOB, 31, DutyKind::Attestation), root(99)), Verdict::Granted { newly_bound: true });
}

#[test]
fn importing_an_unreleased_or_frozen_attester_requires_accepting_that_risk() {
    let interchange = exported(&worked());
    let none = BTreeSet::new();
    assert_eq!(interchange.command(&binding(), &none), Err(ImportRefusal::Unreleased { attester: ALICE }));
    assert!(interchange.command(&binding(), &[ImportRisk::Unreleased].into()).is_ok());
    let mut guard = worked();
    done(&mut guard, &foreign_in(duty(BOB, 22, DutyKind::Attestation)));
    for attester in [ALICE, BOB] {
        done(&mut guard, &GuardCommand::ReleaseAttester { attester, last_slot: Slot::new(30) });
    }
    let interchange = exported(&guard);
    assert_eq!(Interchange::parse(interchange.to_json().as_bytes()).unwrap(), interchange);
    assert_eq!(interchange.command(&binding(), &none), Err(ImportRefusal::Frozen { attester: BOB }));
    assert_eq!(interchange.command(&binding(), &[ImportRisk::Unreleased].into()), Err(ImportRefusal::Frozen { attester: BOB }));
    assert!(interchange.command(&binding(), &[ImportRisk::Frozen].into()).is_ok());
}

#[test]
fn an_import_for_another_chain_another_rollup_or_an_unknown_attester_is_refused() {
    let interchange = exported(&released());
    let none = BTreeSet::new();
    for other in [Binding { chain_id: 1, ..binding() }, Binding { rollup: CAROL, ..binding() }] {
        assert_matches!(interchange.command(&other, &none), Err(ImportRefusal::OtherRollup { .. }));
    }
    let without_bob = Binding::native(31_337, binding().rollup, [ALICE, CAROL]);
    assert_eq!(interchange.command(&without_bob, &none), Err(ImportRefusal::Unbound { attester: BOB }));
}

#[test]
fn an_import_can_change_the_mode_of_an_attester_only_if_the_old_cluster_released_it() {
    let mut file = exported(&released());
    let none = BTreeSet::new();
    let drop_in = Binding { attesters: [(ALICE, Usage::Native), (BOB, Usage::DropIn)].into(), ..binding() };
    let refusal = ImportRefusal::OtherUsage { attester: BOB, exported: Usage::Native, bound: Usage::DropIn };
    assert!(file.command(&drop_in, &none).is_ok());
    file.attesters.get_mut(&BOB).unwrap().released = false;
    assert_eq!(file.command(&drop_in, &[ImportRisk::Unreleased].into()), Err(refusal));
    file = Interchange::handed_over(31_337, binding().rollup, &[(BOB, Slot::new(30))].into(), BTreeMap::new()).unwrap();
    assert_eq!(Interchange::parse(file.to_json().as_bytes()).unwrap(), file);
    assert!(file.command(&drop_in, &none).is_ok() && file.command(&binding(), &none).is_ok(), "no cluster has used it");
}

#[test]
fn a_corrupted_or_truncated_interchange_file_is_rejected() {
    let text = exported(&released()).to_json();
    for (position, character) in text.char_indices().filter(|(_, character)| character.is_ascii_alphanumeric()) {
        let other = if character == '7' { "8" } else { "7" };
        let mut damaged = text.clone();
        damaged.replace_range(position..=position, other);
        assert!(Interchange::parse(damaged.as_bytes()).is_err(), "{character} at {position}");
    }
    let text = text.trim_end();
    for end in 0..text.len() {
        assert!(Interchange::parse(&text.as_bytes()[..end]).is_err(), "cut at {end}");
    }
    assert!(Interchange::parse(format!("{text} 1").as_bytes()).is_err());
}

#[test]
fn an_interchange_file_of_unknown_version_or_format_fails_with_the_matching_error() {
    let newer = br#"{"format":"ollin-interchange","version":3,"novelty":true}"#;
    assert_matches!(Interchange::parse(newer), Err(InterchangeError::Version { found: 3 }));
    let other = br#"{"format":"eip-3076","version":2}"#;
    assert_matches!(Interchange::parse(other), Err(InterchangeError::Format { .. }));
}

#[test]
fn an_invalid_interchange_file_is_rejected_even_with_a_correct_checksum() {
    let text = exported(&released()).to_json();
    let refusals = [
        (forged(&text, "\"stop_line\": 30", "\"stop_line\": 29"), "stop line is 29"),
        (forged(&text, "\"slot\": 20", "\"slot\": 31"), "above its attester's stop line"),
        (forged(&text, "\"checkpoint_proposal\"", "\"slashing_vote\""), "listed twice"),
        (forged(&text, "\"index\": 3,", ""), "index"),
        (text.replacen("\"version\": 2,", "\"version\": 2, \"extra\": 1,", 1).into_bytes(), "extra"),
        (text.replacen("\"released\": true,", "", 1).into_bytes(), "released"),
    ];
    for (bytes, words) in refusals {
        let error = Interchange::parse(&bytes).unwrap_err();
        let whole = format!("{error}: {}", std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default());
        assert!(whole.contains(words), "{whole}, expected {words}");
    }
}

#[test]
fn an_import_with_a_duty_beyond_its_declared_last_slot_is_rejected_entirely() {
    let mut guard = Guard::new();
    done(&mut guard, &GuardCommand::Bind(binding()));
    let above = duty(ALICE, 31, DutyKind::Attestation);
    let command = GuardCommand::Import { records: vec![(above, root(1))], stop_line: Slot::new(30) };
    let rejection = CommandRejection::ImportBeyondStopLine { duty: above, stop_line: Slot::new(30) };
    assert_eq!(guard.apply(&command), GuardReply::Rejected(rejection));
    assert_eq!((guard.phase(), guard.floor(), guard.live_duties()), (SetupPhase::Bound, None, 0));
}
