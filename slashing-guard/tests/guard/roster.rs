use std::assert_matches;

use ollin_guard::limit::MAX_REASON_BYTES;
use ollin_guard::{Binding, Claim, CommandRejection, ForeignSignature, Guard, GuardCommand, GuardReply, Refusal, Usage, Verdict};

use crate::fixture::*;

#[test]
fn the_floor_slot_of_an_added_attester_does_not_affect_other_attesters() {
    let mut guard = open_guard();
    done(&mut guard, &add(CAROL, 30));
    let at = block(CAROL, 30, 0);
    assert_eq!(claim(&mut guard, at, R1), below_floor(at, 30));
    assert_eq!(claim(&mut guard, block(CAROL, 31, 0), R1), GRANTED);
    assert_eq!(claim(&mut guard, block(ALICE, 30, 0), R1), GRANTED, "the others keep the cluster's floor");
}

#[test]
fn the_cluster_floor_applies_to_an_attester_added_with_a_lower_floor() {
    let mut guard = open_guard();
    done(&mut guard, &add(CAROL, 3));
    let duty = block(CAROL, FIRST_FLOOR, 0);
    assert_eq!(claim(&mut guard, duty, R1), below_floor(duty, FIRST_FLOOR));
}

#[test]
fn adding_an_existing_attester_is_rejected_and_changes_nothing() {
    let mut guard = open_guard();
    let before = guard.clone();
    let reply = guard.apply(&add(ALICE, 0));
    assert_eq!(reply, GuardReply::Rejected(CommandRejection::AlreadyBound { attester: ALICE }));
    assert_eq!(guard, before);
}

#[test]
fn a_claim_is_refused_unless_its_native_or_drop_in_mode_matches_the_attester() {
    let mut guard = Guard::new();
    let attesters = [(ALICE, Usage::Native), (BOB, Usage::DropIn)].into();
    done(&mut guard, &GuardCommand::Bind(Binding { attesters, ..binding() }));
    done(&mut guard, &GuardCommand::Open { floor: slot(FIRST_FLOOR) });
    done(&mut guard, &GuardCommand::AddAttester { attester: CAROL, usage: Usage::DropIn, floor: slot(FIRST_FLOOR) });
    for (attester, bound, requested) in
        [(ALICE, Usage::Native, Usage::DropIn), (BOB, Usage::DropIn, Usage::Native), (CAROL, Usage::DropIn, Usage::Native)]
    {
        let refused = Verdict::Refused(Refusal::OtherUsage { attester, bound, requested });
        let by = |usage| [Claim { usage, ..claim_of(&[block(attester, 11, 0)], R1) }];
        assert_eq!(claim_all(&mut guard, &by(requested)), std::slice::from_ref(&refused));
        assert_eq!(claim_all(&mut guard, &by(bound)), [GRANTED]);
        assert_eq!(claim_all(&mut guard, &by(requested)), [refused], "not even the same root");
    }
}

#[test]
fn adding_an_attester_again_cannot_change_its_mode_even_after_its_release() {
    let mut guard = open_guard();
    let other = |attester| GuardCommand::AddAttester { attester, usage: Usage::DropIn, floor: slot(30) };
    assert_eq!(guard.apply(&other(ALICE)), GuardReply::Rejected(CommandRejection::AlreadyBound { attester: ALICE }));
    done(&mut guard, &release(ALICE, 20));
    let released = CommandRejection::Released { attester: ALICE, last_slot: slot(20) };
    assert_eq!(guard.apply(&other(ALICE)), GuardReply::Rejected(released));
    assert_eq!(claim(&mut guard, block(ALICE, 15, 0), R1), GRANTED, "native, as it was bound");
}

#[test]
fn a_released_attester_is_granted_nothing_after_its_last_slot() {
    let mut guard = open_guard();
    done(&mut guard, &release(ALICE, 20));
    assert_eq!(claim(&mut guard, block(ALICE, 20, 0), R1), GRANTED);
    let released = Refusal::Released { attester: ALICE, last_slot: slot(20) };
    assert_eq!(claim(&mut guard, block(ALICE, 21, 0), R1), Verdict::Refused(released));
    assert_eq!(guard.binding(), Some(binding_of([BOB])));
}

#[test]
fn a_released_attester_cannot_be_added_again_or_given_a_different_last_slot() {
    let mut guard = open_guard();
    done(&mut guard, &release(ALICE, 20));
    done(&mut guard, &release(ALICE, 20));
    let rejected = GuardReply::Rejected(CommandRejection::Released { attester: ALICE, last_slot: slot(20) });
    for command in [release(ALICE, 19), release(ALICE, 21), add(ALICE, 30)] {
        assert_eq!(guard.apply(&command), rejected, "{command:?}");
    }
}

#[test]
fn releasing_an_attester_is_rejected_if_it_has_a_bound_duty_in_a_later_slot() {
    let mut guard = open_guard();
    claim(&mut guard, block(ALICE, 25, 0), R1);
    claim(&mut guard, block(BOB, 40, 0), R1);
    let reply = guard.apply(&release(ALICE, 24));
    let rejection = CommandRejection::BoundLater { attester: ALICE, bound_slot: slot(25), last_slot: slot(24) };
    assert_eq!(reply, GuardReply::Rejected(rejection));
    done(&mut guard, &release(ALICE, 25));
}

#[test]
fn a_signature_made_outside_the_cluster_freezes_only_the_attester_that_signed() {
    let mut guard = open_guard();
    done(&mut guard, &foreign(block(ALICE, 15, 0), R2));
    assert_eq!(claim(&mut guard, block(ALICE, 30, 0), R1), Verdict::Refused(Refusal::Frozen { attester: ALICE }));
    assert_eq!(claim(&mut guard, block(BOB, 30, 0), R1), GRANTED);
}

/// Checks that a freeze also blocks bound duties. Suppose that a leader claims a duty and crashes before signing, and another
/// copy of the key signs that duty with a different root. If the successor were granted the claimed root, it would make a second,
/// slashable signature.
#[test]
fn a_frozen_attester_is_refused_even_for_an_already_bound_root() {
    let mut guard = open_guard();
    let duty = block(ALICE, 15, 0);
    claim(&mut guard, duty, R1);
    done(&mut guard, &foreign(duty, R2));
    assert_eq!(claim(&mut guard, duty, R1), Verdict::Refused(Refusal::Frozen { attester: ALICE }));
    assert_eq!(guard.bound(&duty).map(|bound| bound.root), Some(R1), "the record stays, for the operator and for S1");
}

#[test]
fn a_frozen_attester_keeps_the_first_foreign_signature_of_the_highest_slot_as_evidence() {
    let mut guard = open_guard();
    let (first, last) = (block(ALICE, 15, 0), block(ALICE, 16, 0));
    for (duty, root) in [(first, R2), (last, R1), (last, R2), (first, R1)] {
        done(&mut guard, &foreign(duty, root));
    }
    let kept: Vec<_> = guard.attesters().filter_map(|(address, state)| Some((*address, state.frozen?))).collect();
    assert_eq!(kept, [(ALICE, ForeignSignature { duty: last, root: R1, seen: SEEN })]);
}

/// Checks that `Unfreeze` is rejected if the other copy of the key has signed again since the operator checked. The operator may
/// have stopped the wrong host, and both copies would then sign the next duty.
#[test]
fn unfreezing_is_rejected_unless_it_names_the_slot_of_the_latest_foreign_signature() {
    let mut guard = open_guard();
    done(&mut guard, &foreign(block(ALICE, 15, 0), R2));
    done(&mut guard, &foreign(block(ALICE, 18, 0), R2));
    let answer = |last_seen| GuardCommand::Unfreeze {
        attester: ALICE,
        floor: slot(20),
        last_seen: slot(last_seen),
        reason: "gone".to_owned(),
    };
    for answered in [15, 20] {
        let rejection = CommandRejection::OtherEvidence { attester: ALICE, slot: slot(18), answered: slot(answered) };
        assert_eq!(guard.apply(&answer(answered)), GuardReply::Rejected(rejection));
    }
    assert_eq!(claim(&mut guard, block(ALICE, 21, 0), R1), Verdict::Refused(Refusal::Frozen { attester: ALICE }));
    done(&mut guard, &answer(18));
    assert_eq!(claim(&mut guard, block(ALICE, 21, 0), R1), GRANTED);
}

/// Checks that unfreezing an attester does not make a duty grantable that was bound before the freeze. Another copy of the key
/// may have signed that duty with a different root.
#[test]
fn an_unfrozen_attester_is_refused_up_to_its_new_floor_even_for_a_bound_root() {
    let mut guard = open_guard();
    let (duty, next) = (block(ALICE, 15, 0), block(ALICE, 21, 0));
    claim(&mut guard, duty, R1);
    done(&mut guard, &foreign(duty, R2));
    done(&mut guard, &unfreeze(ALICE, 20, 15));
    assert_eq!(claim(&mut guard, next, R1), GRANTED);
    for below in [duty, block(ALICE, 20, 0)] {
        let thawed = Refusal::Thawed { duty: below, thawed: slot(20) };
        assert_eq!(claim(&mut guard, below, R1), Verdict::Refused(thawed));
    }
    assert_eq!(claim(&mut guard, block(BOB, 15, 0), R1), GRANTED, "the others keep the cluster's floor");
    assert_eq!(Guard::decode(&guard.encode()).as_ref(), Ok(&guard));
}

#[test]
fn unfreezing_raises_the_floor_to_cover_the_foreign_signature_and_all_bound_duties() {
    for (bound, evidence, line) in [(18, 30, 30), (40, 30, 40)] {
        let mut guard = open_guard();
        claim(&mut guard, block(ALICE, bound, 0), R1);
        done(&mut guard, &foreign(attestation(ALICE, evidence), R2));
        done(&mut guard, &unfreeze(ALICE, 12, evidence));
        let refused = claim(&mut guard, block(ALICE, line, 1), R1);
        assert_eq!(refused, Verdict::Refused(Refusal::Thawed { duty: block(ALICE, line, 1), thawed: slot(line) }));
        assert_eq!(claim(&mut guard, block(ALICE, line + 1, 0), R1), GRANTED);
    }
}

#[test]
fn an_unfrozen_attester_is_frozen_again_only_by_a_foreign_signature_above_its_new_floor() {
    let mut guard = open_guard();
    done(&mut guard, &foreign(block(ALICE, 15, 0), R2));
    done(&mut guard, &unfreeze(ALICE, 20, 15));
    for old in [block(ALICE, 15, 0), block(ALICE, 20, 0)] {
        let rejection = CommandRejection::NoEvidence { duty: old, floor: slot(20) };
        assert_eq!(guard.apply(&foreign(old, R2)), GuardReply::Rejected(rejection));
    }
    assert_eq!(claim(&mut guard, block(ALICE, 22, 0), R1), GRANTED);
    done(&mut guard, &foreign(block(ALICE, 21, 0), R2));
    assert_eq!(claim(&mut guard, block(ALICE, 22, 0), R1), Verdict::Refused(Refusal::Frozen { attester: ALICE }));
    done(&mut guard, &unfreeze(ALICE, 5, 21));
    assert_eq!(claim(&mut guard, block(ALICE, 23, 0), R1), GRANTED);
    assert_matches!(claim(&mut guard, block(ALICE, 22, 0), R1), Verdict::Refused(Refusal::Thawed { .. }), "the line never falls");
}

#[test]
fn unfreezing_requires_a_frozen_attester_and_a_reason_of_valid_length() {
    let mut guard = open_guard();
    let rejected = |rejection| GuardReply::Rejected(rejection);
    assert_eq!(guard.apply(&unfreeze(ALICE, 20, 15)), rejected(CommandRejection::NotFrozen { attester: ALICE }));
    assert_eq!(guard.apply(&unfreeze(CAROL, 20, 15)), rejected(CommandRejection::Unbound { attester: CAROL }));
    done(&mut guard, &foreign(block(ALICE, 15, 0), R2));
    let before = guard.clone();
    for bytes in [0, MAX_REASON_BYTES + 1] {
        let reason = "r".repeat(bytes);
        let reply = guard.apply(&GuardCommand::Unfreeze { attester: ALICE, floor: slot(20), last_seen: slot(15), reason });
        assert_eq!(reply, rejected(CommandRejection::Reason { bytes, limit: MAX_REASON_BYTES }));
    }
    assert_eq!(guard, before);
    let reason = "r".repeat(MAX_REASON_BYTES);
    done(&mut guard, &GuardCommand::Unfreeze { attester: ALICE, floor: slot(20), last_seen: slot(15), reason });
}

#[test]
fn reporting_a_signature_of_the_bound_root_does_not_freeze_the_attester() {
    let mut guard = open_guard();
    let duty = block(ALICE, 15, 0);
    claim(&mut guard, duty, R1);
    let reply = guard.apply(&foreign(duty, R1));
    assert_eq!(reply, GuardReply::Rejected(CommandRejection::NotForeign { duty }));
    assert_eq!(claim(&mut guard, duty, R1), GRANTED_AGAIN);
}

#[test]
fn a_foreign_signature_at_the_floor_or_after_release_does_not_freeze_the_attester() {
    let mut guard = open_guard();
    let old = block(ALICE, FIRST_FLOOR, 0);
    let no_evidence = CommandRejection::NoEvidence { duty: old, floor: slot(FIRST_FLOOR) };
    assert_eq!(guard.apply(&foreign(old, R1)), GuardReply::Rejected(no_evidence));
    done(&mut guard, &release(ALICE, 20));
    let released = CommandRejection::Released { attester: ALICE, last_slot: slot(20) };
    let later = foreign(block(ALICE, 21, 0), R1);
    assert_eq!(guard.apply(&later), GuardReply::Rejected(released));
    assert_eq!(claim(&mut guard, block(ALICE, 20, 0), R1), GRANTED);
}

#[test]
fn commands_about_unknown_attesters_are_rejected() {
    let mut guard = open_guard();
    let rejected = GuardReply::Rejected(CommandRejection::Unbound { attester: CAROL });
    assert_eq!(guard.apply(&release(CAROL, 20)), rejected);
    assert_eq!(guard.apply(&foreign(block(CAROL, 20, 0), R1)), rejected);
}
