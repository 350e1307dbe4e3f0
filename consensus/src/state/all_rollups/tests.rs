use std::num::NonZeroU64;

use ollin_guard::{Duty, Refusal, Sighting};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::log::signature::tests::{ATTESTER, signed};
use crate::state::command::{Command, StateMachineReply};
use crate::state::drop_in::tests::{duty, execute, hold, open, root, word};
use crate::state::holder::{HoldRefusal, HoldRequest};
use crate::state::rollup::tests::PARAMETERS;
use crate::state::rollup_command::RollupCommand;

pub(crate) const SECOND_ROLLUP: Address = Address::repeat_byte(0x22);
pub(crate) const LATER: RollupKey = RollupKey::Later(SECOND_ROLLUP);
/// The second rollup's parameters. Its slots `3n` to `3n + 2` make up slot `n` of the first rollup.
pub(crate) const FASTER: RollupParameters = RollupParameters { slot_duration: NonZeroU64::new(24).unwrap(), ..PARAMETERS };
const NEW_KEY: Address = Address::repeat_byte(0x33);

/// Returns the state of a cluster that has one rollup and may add others.
pub(crate) fn one_rollup() -> ReplicatedState {
    let mut state = ReplicatedState { rules: RulesVersion::ROLLUPS, ..open(Family::V5) };
    execute(&mut state, Command::RecordRollup(PARAMETERS));
    state
}

pub(crate) fn two_rollups() -> ReplicatedState {
    with_second_rollup(one_rollup())
}

fn with_second_rollup(mut state: ReplicatedState) -> ReplicatedState {
    state.add_rollup(SECOND_ROLLUP, &FASTER, Slot::new(3), 0).unwrap();
    state
}

fn done(state: &mut ReplicatedState, command: GuardCommand) {
    assert_eq!(execute(state, Command::Guard(command)), StateMachineReply::Guard(GuardReply::Done));
}

/// Returns the second rollup's refusal of an attestation.
fn refusal(state: &ReplicatedState, attester: Address, slot: u64) -> Option<Refusal> {
    state.rollup(LATER).guard.refusal(&Duty { attester, ..duty(slot) }, Usage::DropIn, &root(1))
}

/// Returns the first slot in which the second rollup would grant `attester` a duty.
fn first_slot(state: &ReplicatedState, attester: Address) -> Option<u64> {
    (0..1000).find(|slot| refusal(state, attester, *slot).is_none())
}

/// Returns the states after `command`, with the second rollup added before it and after it.
fn in_both_orders(command: &GuardCommand) -> [ReplicatedState; 2] {
    let (mut before, mut after) = (two_rollups(), one_rollup());
    done(&mut before, command.clone());
    done(&mut after, command.clone());
    [before, with_second_rollup(after)]
}

#[test]
fn each_rollup_has_its_own_roots_signatures_and_watermark() {
    let mut state = two_rollups();
    state.hold(RollupKey::First, &hold(20, 1, "a"), 0).unwrap();
    state.hold(LATER, &hold(20, 2, "b"), 0).unwrap();
    assert_eq!(state.hold(LATER, &hold(20, 1, "a"), 0), Err(HoldRefusal::OtherRoot));
    execute(&mut state, RollupCommand::Update { duty: duty(20), root: root(2), signature: signed(&root(2), 0) }.on(LATER));
    assert!(state.rollups().map(|rollup| rollup.signatures.of(&duty(20)).is_some()).eq([false, true]));
    state.hold(LATER, &hold(100, 3, "c"), 0).unwrap();
    execute(&mut state, RollupCommand::RaiseWatermark { slot: Slot::new(30) }.on(LATER));
    assert!(state.rollups().map(|rollup| rollup.holders.of(&duty(20)).is_some()).eq([true, false]));
}

#[test]
fn a_wrapped_claim_for_the_first_or_an_unknown_rollup_changes_nothing() {
    for rollup in [Address::ZERO, Address::repeat_byte(9)] {
        let mut state = two_rollups();
        assert!(state.hold(RollupKey::Later(rollup), &hold(20, 1, "a"), 0).is_err());
        assert_eq!(state, two_rollups());
    }
}

#[test]
fn an_added_attester_has_a_floor_on_present_and_future_rollups() {
    let (usage, floor) = (Usage::DropIn, Slot::new(50));
    let single = GuardCommand::AddAttester { attester: NEW_KEY, usage, floor };
    let batch = GuardCommand::AddAttesters { attesters: [NEW_KEY].into(), usage, floor };
    for state in [single, batch].iter().flat_map(in_both_orders) {
        assert_eq!([ATTESTER, NEW_KEY].map(|attester| first_slot(&state, attester)), [Some(10), Some(151)]);
    }
}

#[test]
fn a_closing_covers_present_and_future_rollups() {
    for state in in_both_orders(&GuardCommand::Close { slot: Slot::new(50) }) {
        assert_eq!(first_slot(&state, ATTESTER), Some(151));
    }
}

#[test]
fn a_release_ends_the_signing_on_present_and_future_rollups() {
    let release = GuardCommand::ReleaseAttester { attester: ATTESTER, last_slot: Slot::new(50) };
    let [present, mut future] = in_both_orders(&release);
    assert_eq!([150, 151].map(|slot| refusal(&present, ATTESTER, slot).is_none()), [true, false], "it signs after its release");
    done(&mut future, release);
    execute(
        &mut future,
        Command::Guard(GuardCommand::AddAttester { attester: ATTESTER, usage: Usage::DropIn, floor: Slot::new(60) }),
    );
    assert_eq!(first_slot(&future, ATTESTER), None);
}

#[test]
fn a_closing_and_a_release_cover_the_bound_duties_of_a_later_rollup() {
    let mut state = two_rollups();
    state.hold(LATER, &hold(200, 1, "a"), 0).unwrap();
    assert_eq!(state.horizon_of_bound_duties(), Some(Slot::new(66)));
    done(&mut state, GuardCommand::ReleaseAttesters { attesters: [ATTESTER].into(), last_slot: Slot::new(50) });
    done(&mut state, GuardCommand::Close { slot: Slot::new(50) });
    let guard = &state.rollup(LATER).guard;
    assert_eq!([guard.closed(), guard.attester(&ATTESTER).unwrap().released], [Some(Slot::new(200)); 2]);
}

#[test]
fn a_freeze_and_its_end_cover_present_and_future_rollups() {
    for mut state in in_both_orders(&GuardCommand::Foreign { duty: duty(20), root: root(9), seen: Sighting::Gossip }) {
        assert_eq!(refusal(&state, ATTESTER, 500), Some(Refusal::Frozen { attester: ATTESTER }));
        let (floor, last_seen) = (Slot::new(50), Slot::new(20));
        done(&mut state, GuardCommand::Unfreeze { attester: ATTESTER, floor, last_seen, reason: "gone".to_owned() });
        assert_eq!(first_slot(&state, ATTESTER), Some(151));
    }
}

#[test]
fn with_several_rollups_only_the_vote_contracts_can_change() {
    let (mut state, slashing_proposer) = (two_rollups(), Some(NEW_KEY));
    for (key, before) in [(RollupKey::First, PARAMETERS), (LATER, FASTER)] {
        execute(
            &mut state,
            RollupCommand::RecordRollup(RollupParameters { genesis_time: 1, slashing_proposer, ..before }).on(key),
        );
        assert_eq!(state.rollup(key).parameters, Some(RollupParameters { slashing_proposer, ..before }));
    }
}

fn any_parameters() -> impl Strategy<Value = RollupParameters> {
    (0..3000_u64, 1..200_u64).prop_map(|(genesis_time, seconds)| RollupParameters {
        genesis_time,
        slot_duration: NonZeroU64::new(seconds).unwrap(),
        ..PARAMETERS
    })
}

/// Generates a command from so few rollups, attesters and slots that commands often meet.
fn any_command() -> impl Strategy<Value = Command> {
    let attester = prop::sample::select(&[ATTESTER, NEW_KEY][..]);
    let slot = prop::sample::select(&[0, 20, 90, 400, u64::MAX][..]).prop_map(Slot::new);
    (0..12_u8, 0..3_u8, attester, slot, any_parameters()).prop_map(|(kind, number, attester, slot, parameters)| {
        let (rollup, duty) = (Address::repeat_byte(number), Duty { attester, slot, ..duty(0) });
        let key = if number == 0 { RollupKey::First } else { RollupKey::Later(rollup) };
        match kind {
            0 | 1 => Command::AddRollup { rollup, parameters, floor: slot },
            2 => Command::Close { slot, settles: Vec::new() },
            3 => Command::Guard(GuardCommand::AddAttesters { attesters: [attester].into(), usage: Usage::DropIn, floor: slot }),
            4 => Command::Guard(GuardCommand::ReleaseAttester { attester, last_slot: slot }),
            5 => Command::Guard(GuardCommand::Foreign { duty, root: root(9), seen: Sighting::Gossip }),
            6 => Command::Guard(GuardCommand::Unfreeze { attester, floor: slot, last_seen: slot, reason: "gone".to_owned() }),
            7 => RollupCommand::RaiseWatermark { slot }.on(key),
            hash => RollupCommand::Hold(HoldRequest { duty, ..hold(0, hash, "a") }, Some(word("login"))).on(key),
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(31), failure_persistence: None, ..ProptestConfig::default() })]

    /// The closing leader knows of no claim, and the clock that admitted the claims was up to a slot of the first rollup ahead.
    #[test]
    fn a_converted_closing_covers_every_admitted_slot(first in any_parameters(), other in any_parameters(), age in 0..9000_u64) {
        let mut state = one_rollup();
        execute(&mut state, Command::RecordRollup(first));
        state.add_rollup(SECOND_ROLLUP, &other, Slot::new(0), 0).unwrap();
        let (now, skew) = (first.genesis_time + age, first.slot_duration.get());
        execute(&mut state, Command::Close { slot: Slot::new(age / skew + 1), settles: Vec::new() });
        let closed = state.rollup(LATER).guard.closed().map(Slot::get);
        let admitted_at = |time: u64| time.checked_sub(other.genesis_time).map(|age| age / other.slot_duration + 1);
        for time in now..=now + skew {
            let horizon = |stated| state.horizon_on(LATER, first.slot_at(time).unwrap(), stated).map(|slot| slot.get() + 1);
            prop_assert_eq!(horizon(time), admitted_at(time));
            prop_assert!(horizon(time).max(horizon(u64::MAX)) <= closed, "an admitted slot stays open");
        }
        prop_assert!(closed <= admitted_at(now + 2 * skew).max(Some(1)), "too many slots are closed");
    }

    #[test]
    fn all_rollups_agree_on_the_attesters_and_survive_a_snapshot(commands in prop::collection::vec(any_command(), 1..40)) {
        let mut state = one_rollup();
        for command in commands {
            execute(&mut state, command);
            prop_assert!(state.has_consistent_rollups());
        }
        prop_assert_eq!(ReplicatedState::decode(&state.encode()).unwrap(), state);
    }
}
