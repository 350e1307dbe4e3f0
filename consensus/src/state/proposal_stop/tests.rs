use std::assert_matches;

use ollin_guard::{GuardCommand, Sighting};

use super::*;
use crate::log::signature::tests::ATTESTER;
use crate::state::all_rollups::tests::{LATER, SECOND_ROLLUP, two_rollups};
use crate::state::command::Command;
use crate::state::drop_in::tests::{duty, execute, hold, root};
use crate::state::holder::{HoldRefusal, HoldRequest};

const FIRST_ROLLUP: Address = Address::ZERO;

pub(crate) fn foreign(rollup: Address, slot: u64) -> ForeignAttestation {
    ForeignAttestation { rollup, evidence: ForeignSignature { duty: duty(slot), root: root(0xee), seen: Sighting::Gossip } }
}

fn raise_rules(mut state: ReplicatedState, version: RulesVersion) -> ReplicatedState {
    while state.rules() < version {
        let version = state.rules().next();
        execute(&mut state, Command::Upgrade { version });
    }
    state
}

fn running() -> ReplicatedState {
    raise_rules(two_rollups(), RulesVersion::LASTING_STOPS)
}

/// Closes all slots up to `slot`, and returns whether the attester's proposals are stopped afterwards, also in a snapshot.
fn is_stopped_after_closing(mut state: ReplicatedState, slot: u64) -> bool {
    // A closing adds the look-ahead of one slot.
    execute(&mut state, Command::Close { slot: Slot::new(slot - 1), settles: Vec::new() });
    assert_eq!(ReplicatedState::decode(&state.encode()).unwrap().proposal_stops, state.proposal_stops);
    state.proposal_stop(&ATTESTER).is_some()
}

/// Applies `change`, and returns the slot of the stop's cause and whether the stop is provisional.
fn change(state: &mut ReplicatedState, change: ProvisionalChange) -> Option<(u64, bool)> {
    execute(state, Command::ProvisionalStop(change));
    let state = ReplicatedState::decode(&state.encode()).unwrap();
    state.proposal_stop(&ATTESTER).map(|cause| (cause.evidence.duty.slot.get(), !state.provisional_stops().is_empty()))
}

fn shown_by_one(slot: u64) -> ProvisionalChange {
    ProvisionalChange::Stop { cause: foreign(FIRST_ROLLUP, slot), endpoint: B256::ZERO }
}

fn refuted(slot: u64) -> ProvisionalChange {
    ProvisionalChange::Refute(foreign(FIRST_ROLLUP, slot))
}

fn stopped_in_slot_20() -> ReplicatedState {
    let mut state = running();
    assert!(stops(&mut state, foreign(FIRST_ROLLUP, 20)));
    state
}

/// Reports `attestation`, and returns whether the attester's proposals are stopped afterwards.
fn stops(state: &mut ReplicatedState, attestation: ForeignAttestation) -> bool {
    execute(state, Command::StopProposals(attestation));
    state.proposal_stop(&ATTESTER).is_some()
}

fn claim(state: &mut ReplicatedState, key: RollupKey, (slot, kind): (u64, DutyKind), hash: u8) -> Result<(), HoldRefusal> {
    state.hold(key, &HoldRequest { duty: Duty { kind, ..duty(slot) }, ..hold(slot, hash, "a") }, 0)
}

#[test]
fn a_stopped_key_begins_no_slot_on_any_rollup_but_attests_and_votes() {
    let mut state = ReplicatedState::decode(&stopped_in_slot_20().encode()).unwrap();
    let stopped = Err(HoldRefusal::ProposalsStopped { attester: ATTESTER });
    for key in [RollupKey::First, LATER] {
        assert_eq!(claim(&mut state, key, (70, DutyKind::FIRST_BLOCK), 1), stopped, "a block is granted");
        assert_eq!(claim(&mut state, key, (70, DutyKind::CheckpointProposal), 2), stopped);
        assert_eq!(claim(&mut state, key, (70, DutyKind::Attestation), 3), Ok(()));
        assert_eq!(claim(&mut state, key, (70, DutyKind::SlashingVote), 4), Ok(()));
    }
}

#[test]
fn a_slot_whose_first_block_is_claimed_finishes_despite_a_stop() {
    let mut state = running();
    claim(&mut state, RollupKey::First, (21, DutyKind::FIRST_BLOCK), 1).unwrap();
    assert!(stops(&mut state, foreign(FIRST_ROLLUP, 20)));
    for (kind, hash) in [(DutyKind::FIRST_BLOCK, 1), (DutyKind::CheckpointProposal, 2), (DutyKind::AttestationsAndSigners, 3)] {
        assert_eq!(claim(&mut state, RollupKey::First, (21, kind), hash), Ok(()), "{kind}");
    }
}

#[test]
fn nothing_is_stopped_under_older_rules_at_a_floor_or_by_our_own_signature() {
    assert!(!stops(&mut two_rollups(), foreign(FIRST_ROLLUP, 20)), "under rules version 6");
    assert!(!stops(&mut running(), foreign(FIRST_ROLLUP, 3)), "at the floor");
    assert!(!stops(&mut running(), foreign(Address::repeat_byte(9), 20)), "on a rollup that is not served");
    let mut state = running();
    claim(&mut state, RollupKey::First, (20, DutyKind::Attestation), 0xee).unwrap();
    assert!(!stops(&mut state, foreign(FIRST_ROLLUP, 20)), "in the slot of our claim");
    assert!(!stops(&mut state, foreign(FIRST_ROLLUP, 25)), "in another slot than our claim");
}

#[test]
fn a_closing_of_the_slot_ends_a_stop_for_good_and_a_floor_does_not() {
    let is_stopped_after = |command| {
        let mut state = stopped_in_slot_20();
        execute(&mut state, command);
        stops(&mut state, foreign(FIRST_ROLLUP, 20))
    };
    // A closing adds the look-ahead of one slot.
    let close = |slot| Command::Close { slot: Slot::new(slot), settles: Vec::new() };
    assert_eq!([18, 19].map(|slot| is_stopped_after(close(slot))), [true, false]);
    assert!(is_stopped_after(Command::Guard(GuardCommand::RaiseFloor { slot: Slot::new(30) })));
}

#[test]
fn only_a_closing_within_eight_slots_of_its_beginning_ends_a_stop() {
    let after = |state: &ReplicatedState, slots: [u64; 2]| slots.map(|slot| is_stopped_after_closing(state.clone(), slot));
    let mut state = stopped_in_slot_20();
    assert_eq!(after(&state, [28, 29]), [false, true], "a late closing has ended the stop");
    assert!(stops(&mut state, foreign(FIRST_ROLLUP, 100)));
    assert_eq!(after(&state, [100, 108]), [true, true], "a signer that attests on has made the stop young");

    // Slot 20 of the first rollup begins with slot 60 of the second.
    let mut state = running();
    assert!(stops(&mut state, foreign(SECOND_ROLLUP, 60)));
    assert_eq!(after(&state, [28, 29]), [false, true], "the slots are those of the first rollup");
}

#[test]
fn a_stop_from_older_rules_ends_with_any_closing_until_the_rules_are_raised() {
    let mut state = raise_rules(two_rollups(), RulesVersion::PLAIN_CANCELLATION);
    assert!(stops(&mut state, foreign(FIRST_ROLLUP, 20)) && stops(&mut state, foreign(FIRST_ROLLUP, 30)));
    assert_eq!(change(&mut state, shown_by_one(40)), Some((30, false)));
    assert_eq!(ReplicatedState::decode(&state.encode()).unwrap().proposal_stops, state.proposal_stops);
    assert!(!is_stopped_after_closing(state.clone(), 100));
    assert!(is_stopped_after_closing(raise_rules(state, RulesVersion::LASTING_STOPS), 100));
}

#[test]
fn only_a_provisional_stop_can_be_refuted() {
    let mut state = running();
    assert_eq!(change(&mut state, shown_by_one(20)), Some((20, true)));
    assert!(claim(&mut state, RollupKey::First, (70, DutyKind::FIRST_BLOCK), 1).is_err());
    assert_eq!(change(&mut state, refuted(19)), Some((20, true)));
    assert_eq!(change(&mut state, refuted(20)), None);

    change(&mut state, shown_by_one(20));
    assert!(is_stopped_after_closing(state.clone(), 50));
    execute(&mut state, Command::Close { slot: Slot::new(50), settles: Vec::new() });
    assert!(stops(&mut state, foreign(FIRST_ROLLUP, 20)));
    assert_eq!([refuted(20), shown_by_one(60)].map(|one| change(&mut state, one)), [Some((20, false)); 2], "it was confirmed");

    state.resume_proposals(ATTESTER, Slot::new(20), "gone", 0).unwrap();
    assert_eq!([20, 60].map(|slot| change(&mut state, shown_by_one(slot))), [None, Some((60, true))]);
    assert_eq!(change(&mut state, refuted(60)), None);
    assert!(state.is_lifted(&foreign(FIRST_ROLLUP, 20)), "the operator's word is forgotten");
}

#[test]
fn a_stopped_key_is_exported_as_frozen_from_every_rollup_even_after_its_release() {
    let mut state = stopped_in_slot_20();
    execute(&mut state, Command::Guard(GuardCommand::ReleaseAttester { attester: ATTESTER, last_slot: Slot::new(30) }));
    for (key, slot) in [(RollupKey::First, 20), (LATER, 60)] {
        let file = state.export(&state.rollup(key).guard, None).unwrap().to_json();
        assert_eq!(Interchange::parse(file.as_bytes()).unwrap().attesters()[&ATTESTER].frozen, Some((duty(slot), root(0xee))));
    }
}

#[test]
fn a_release_settles_a_stop_but_the_key_proposes_in_none_of_its_last_slots() {
    let mut state = stopped_in_slot_20();
    assert_eq!(state.unsettled_stops(), [foreign(FIRST_ROLLUP, 20)]);
    execute(&mut state, Command::Guard(GuardCommand::ReleaseAttester { attester: ATTESTER, last_slot: Slot::new(30) }));
    assert_eq!(ReplicatedState::decode(&state.encode()).unwrap().unsettled_stops(), []);
    assert!(claim(&mut state, RollupKey::First, (30, DutyKind::FIRST_BLOCK), 1).is_err());
}

#[test]
fn an_operator_who_names_the_latest_slot_lifts_a_stop_until_a_later_attestation() {
    let mut state = stopped_in_slot_20();
    let mut resume = |slot, reason| state.resume_proposals(ATTESTER, Slot::new(slot), reason, 0);
    assert_matches!(resume(19, "gone"), Err(CommandRejection::OtherEvidence { .. }));
    assert_matches!(resume(20, " "), Err(CommandRejection::Reason { .. }));
    assert_eq!([resume(20, "gone"), resume(20, "gone")], [Ok(()), Err(CommandRejection::NotFrozen { attester: ATTESTER })]);
    assert_eq!(claim(&mut state, RollupKey::First, (20, DutyKind::FIRST_BLOCK), 1), Ok(()), "no floor is set");
    // Slot 20 of the first rollup begins with slot 60 of the second.
    assert!(!stops(&mut state, foreign(FIRST_ROLLUP, 20)) && !stops(&mut state, foreign(SECOND_ROLLUP, 59)));
    assert!(stops(&mut state, foreign(SECOND_ROLLUP, 61)));
}
