mod model;

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256};
use ollin_guard::{Binding, Duty, DutyKind};
use ollin_protocol::units::SigningRoot;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::log::non_duty_grant::{NonDutyGrant, NonDutyMessage};
use crate::log::signature::tests::{ATTESTER, signed};
use crate::state::command::{Command, StateMachineReply};
use crate::state::holder::{BoundedText, Holder};
use crate::state::rollup_state::RollupKey::First;

const NATIVE: Address = Address::repeat_byte(0xa2);

pub(crate) fn word<const MAX: usize>(text: &str) -> BoundedText<MAX> {
    text.to_owned().try_into().unwrap()
}

pub(crate) fn duty(slot: u64) -> Duty {
    Duty { slot: Slot::new(slot), kind: DutyKind::Attestation, attester: ATTESTER }
}

/// Returns the signing root for a test message hash that consists of the byte `hash` repeated. For official nodes of versions 5
/// and 6, the root equals the message hash.
pub(crate) fn root(hash: u8) -> SigningRoot {
    SigningRoot::new(B256::repeat_byte(hash))
}

pub(crate) fn hold(slot: u64, hash: u8, token: &str) -> HoldRequest {
    let holder = Some(Holder { node: word("node"), token: word(token), since_ms: 0, login: None });
    HoldRequest { duty: duty(slot), hash: B256::repeat_byte(hash), holder, replaces: None }
}

pub(crate) fn binding() -> Binding {
    Binding { chain_id: 1, rollup: Address::ZERO, attesters: [(ATTESTER, Usage::DropIn), (NATIVE, Usage::Native)].into() }
}

/// Executes a command directly on the state, without a log entry.
pub(crate) fn execute(state: &mut ReplicatedState, command: Command) -> StateMachineReply {
    state.execute(&command, 0)
}

pub(crate) fn open(family: Family) -> ReplicatedState {
    let mut state = ReplicatedState::default();
    execute(&mut state, Command::Upgrade { version: RulesVersion::DROP_IN });
    execute(&mut state, Command::Family(family));
    execute(&mut state, Command::Guard(GuardCommand::Bind(binding())));
    execute(&mut state, Command::Guard(GuardCommand::Open { floor: Slot::new(3) }));
    state
}

fn record(slot: u64, hash: u8) -> Command {
    Command::Update { duty: duty(slot), root: root(hash), signature: signed(&root(hash), 0) }
}

#[test]
fn the_official_node_family_needs_rules_version_2_and_cannot_be_changed_once_set() {
    let (mut early, version) = (ReplicatedState::default(), RulesVersion::FIRST);
    assert_eq!(early.declare(Family::V4), Err(DropInRefusal::Rules { version }));
    assert_eq!(early.hold(First, &hold(9, 1, "a"), 0), Err(DropInRefusal::Rules { version }.into()));
    assert_eq!(early, ReplicatedState::default());
    let mut state = ReplicatedState::decode(&open(Family::V4).encode()).unwrap();
    assert_eq!(state.declare(Family::V5), Err(DropInRefusal::OtherFamily { bound: Family::V4, requested: Family::V5 }));
    assert_eq!(state.declare(Family::V4), Ok(()));
}

#[test]
fn only_the_first_of_two_nodes_takes_over_an_unsigned_duty_from_its_holder() {
    let mut state = open(Family::V5);
    let replacing = |token, old| HoldRequest { replaces: Some(word(old)), ..hold(9, 1, token) };
    assert_eq!(["a", "b", "a"].map(|token| state.hold(First, &hold(9, 1, token), 0)), [Ok(()), Err(HoldRefusal::Held), Ok(())]);
    assert_eq!(state.hold(First, &replacing("b", "a"), 0), Ok(()));
    assert_eq!(state.hold(First, &replacing("c", "a"), 0), Err(HoldRefusal::Held), "a holds no more");
    execute(&mut state, record(9, 1));
    assert_eq!(state.hold(First, &replacing("c", "b"), 0), Err(HoldRefusal::Held), "it is signed");
}

#[test]
fn a_duty_given_back_after_remote_signing_can_be_held_by_another_node() {
    let mut state = open(Family::V5);
    state.hold(First, &hold(9, 1, "a"), 0).unwrap();
    execute(&mut state, Command::RecordSignature { duty: duty(9), root: root(1), signature: signed(&root(1), 0) });
    execute(&mut state, Command::GiveBack { duty: duty(9), token: word("a") });
    assert_eq!(state.hold(First, &hold(9, 1, "b"), 0), Ok(()));
}

#[test]
fn a_late_copy_of_a_claim_that_was_given_back_is_refused_from_rules_version_6() {
    for (rules, expected) in [(RulesVersion::LOGINS_AND_TIME, [true, false]), (RulesVersion::ROLLUPS, [false, true])] {
        let mut state = ReplicatedState { rules, ..open(Family::V5) };
        state.hold(First, &hold(9, 1, "a"), 0).unwrap();
        execute(&mut state, Command::GiveBack { duty: duty(9), token: word("a") });
        assert_eq!(["a", "b"].map(|token| state.hold(First, &hold(9, 1, token), 0).is_ok()), expected);
    }
}

#[test]
fn a_remote_signer_request_neither_binds_a_duty_nor_changes_its_holder() {
    let (mut state, again) = (open(Family::V4), HoldRequest { holder: None, ..hold(9, 1, "-") });
    assert_eq!((state.hold(First, &again, 0), state.first.guard.live_duties()), (Err(HoldRefusal::Unclaimed), 0));
    state.hold(First, &hold(9, 1, "a"), 0).unwrap();
    assert_eq!((state.hold(First, &again, 0), state.first.holders.token(&duty(9))), (Ok(()), Some(&word("a"))));
}

#[test]
fn a_message_hash_cannot_be_bound_to_two_duties() {
    let mut state = open(Family::V4);
    state.hold(First, &hold(9, 1, "a"), 0).unwrap();
    assert_eq!(state.hold(First, &hold(10, 1, "b"), 0), Err(HoldRefusal::SameHash { other: duty(9) }), "under two duties");
    state.hold(First, &hold(10, 2, "b"), 0).unwrap();
    assert_eq!(state.hold(First, &hold(10, 1, "c"), 0), Err(HoldRefusal::OtherRoot));
}

#[test]
fn an_authentication_hash_is_granted_only_for_active_drop_in_attesters_of_aztec_v5() {
    let is_waived = |state: &ReplicatedState, attester| {
        NonDutyGrant::of(state, First, attester, NonDutyMessage::Authentication(B256::ZERO)).is_some()
    };
    assert!(!is_waived(&open(Family::V4), ATTESTER), "it may be a second block");
    let mut state = open(Family::V5);
    assert_eq!([ATTESTER, NATIVE, Address::ZERO].map(|attester| is_waived(&state, attester)), [true, false, false]);
    execute(&mut state, Command::Guard(GuardCommand::ReleaseAttester { attester: ATTESTER, last_slot: Slot::new(9) }));
    assert!(!is_waived(&state, ATTESTER));
}

#[test]
fn the_slot_floor_is_one_slot_higher_in_drop_in_mode() {
    let floors =
        |state: ReplicatedState| [Usage::Native, Usage::DropIn].map(|usage| state.with_lookahead(Slot::new(10), usage).get());
    assert_eq!([ReplicatedState::default(), open(Family::V4)].map(floors), [[10, 11], [11, 11]], "without the lead");
}

fn command() -> impl Strategy<Value = Command> {
    let (slot, token) = (|| prop::sample::select(&[3, 4, 5, 70][..]), || prop::sample::select(&["a", "b", "c"][..]));
    prop_oneof![
        6 => (slot(), 1..5_u8, token(), prop::option::of(token()))
            .prop_map(|(slot, hash, token, old)| Command::Hold(HoldRequest { replaces: old.map(word), ..hold(slot, hash, token) })),
        3 => (slot(), token()).prop_map(|(slot, token)| Command::GiveBack { duty: duty(slot), token: word(token) }),
        1 => (slot(), 1..5_u8).prop_map(|(slot, hash)| record(slot, hash)),
        1 => slot().prop_map(|slot| Command::Guard(GuardCommand::RaiseWatermark { slot: Slot::new(slot) })),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(22), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_drop_in_duty_always_has_one_root_and_at_most_one_holder_at_a_time(commands in prop::collection::vec(command(), 1..40)) {
        let (mut state, mut hashes, mut tokens) = (open(Family::V5), BTreeMap::new(), BTreeMap::new());
        for command in commands {
            match (execute(&mut state, command.clone()), command) {
                (StateMachineReply::Held(Ok(())), Command::Hold(HoldRequest { duty, hash, holder: Some(holder), replaces })) => {
                    prop_assert_eq!(*hashes.entry(duty).or_insert(hash), hash, "two roots");
                    let before = tokens.insert(duty, holder.token.clone());
                    prop_assert!([None, Some(holder.token), replaces].contains(&before), "two holders");
                }
                (_, Command::GiveBack { duty, token }) => tokens.retain(|held, by| (held, &*by) != (&duty, &token)),
                _ => {}
            }
        }
        prop_assert_eq!(ReplicatedState::decode(&state.encode()).unwrap(), state);
    }
}
