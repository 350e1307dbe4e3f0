//! Property tests that apply random command sequences, check invariants on the guard's replies, and compare the replies with a
//! naive model.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_guard::{
    Binding, Claim, Duty, DutyKind, ForeignSignature, Guard, GuardCommand, GuardReply, SetupPhase, Usage, Verdict,
};
use ollin_units::{BlockIndex, SigningRoot, Slot};
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;

use crate::fixture::{ALICE, BOB, CAROL, R1, R2, SEEN, binding, foreign};
use crate::model::Model;

fn config() -> ProptestConfig {
    let persistence = FileFailurePersistence::WithSource("regressions");
    ProptestConfig { failure_persistence: Some(Box::new(persistence)), ..ProptestConfig::default() }
}

/// Generates a slot from three small ranges. With so few slots, random commands often concern the same duty. The ranges are far
/// enough apart for the watermark, which stays 64 slots behind, to pass the lower slots.
fn any_slot() -> impl Strategy<Value = Slot> {
    prop_oneof![2 => 0..4_u64, 2 => 64..68_u64, 1 => 130..133_u64].prop_map(Slot::new)
}

fn any_kind() -> impl Strategy<Value = DutyKind> {
    prop_oneof![
        (0..2_u64).prop_map(|index| DutyKind::BlockProposal { index: BlockIndex::new(index) }),
        Just(DutyKind::CheckpointProposal),
        Just(DutyKind::Attestation),
        Just(DutyKind::AttestationsAndSigners),
        Just(DutyKind::GovernanceVote),
        Just(DutyKind::SlashingVote),
    ]
}

fn any_attester() -> impl Strategy<Value = Address> {
    prop_oneof![4 => Just(ALICE), 3 => Just(BOB), 2 => Just(CAROL)]
}

/// Generates a mode that is native nine times out of ten, so that most claims match their attester's mode and can be granted.
fn any_usage() -> impl Strategy<Value = Usage> {
    prop_oneof![9 => Just(Usage::Native), 1 => Just(Usage::DropIn)]
}

fn any_bind() -> impl Strategy<Value = GuardCommand> {
    (any_usage(), any_usage())
        .prop_map(|(alice, bob)| GuardCommand::Bind(Binding { attesters: [(ALICE, alice), (BOB, bob)].into(), ..binding() }))
}

fn any_root() -> impl Strategy<Value = SigningRoot> {
    prop_oneof![Just(R1), Just(R2)]
}

fn any_duty() -> impl Strategy<Value = Duty> {
    (any_attester(), any_slot(), any_kind()).prop_map(|(attester, slot, kind)| Duty { slot, kind, attester })
}

fn any_claim() -> impl Strategy<Value = Claim> {
    let attesters = prop_oneof![3 => btree_set(any_attester(), 1), 1 => btree_set(any_attester(), 2..=3)];
    let question = (any_usage(), any_duty(), any_root(), vec(0..3_u8, 1..3));
    (attesters, question).prop_map(|(attesters, (usage, like, root, payload))| Claim {
        usage,
        duties: attesters.into_iter().map(|attester| Duty { attester, ..like }).collect(),
        root,
        payload,
    })
}

fn any_import() -> impl Strategy<Value = GuardCommand> {
    // Usually choose a stop line that covers all records. Sometimes choose a random slot, which may be too low.
    let stop_line = prop_oneof![4 => Just(None), 1 => any_slot().prop_map(Some)];
    (vec((any_duty(), any_root()), 0..4), any_slot(), stop_line).prop_map(|(records, least, wrong)| {
        let highest = records.iter().map(|(duty, _)| duty.slot).fold(least, Slot::max);
        GuardCommand::Import { records, stop_line: wrong.unwrap_or(highest) }
    })
}

fn any_open() -> impl Strategy<Value = GuardCommand> {
    (0..3_u64).prop_map(|floor| GuardCommand::Open { floor: Slot::new(floor) })
}

fn any_answer() -> impl Strategy<Value = GuardCommand> {
    let reason = prop_oneof![4 => Just("why"), 1 => Just(" ")];
    (any_attester(), any_slot(), any_slot(), reason).prop_map(|(attester, floor, last_seen, reason)| GuardCommand::Unfreeze {
        attester,
        floor,
        last_seen,
        reason: reason.to_owned(),
    })
}

fn any_command() -> impl Strategy<Value = GuardCommand> {
    prop_oneof![
        24 => vec(any_claim(), 1..4).prop_map(GuardCommand::Claim),
        2 => any_slot().prop_map(|slot| GuardCommand::RaiseFloor { slot }),
        4 => prop_oneof![any_slot(), Just(Slot::new(u64::MAX))].prop_map(|slot| GuardCommand::RaiseWatermark { slot }),
        2 => prop_oneof![any_slot(), Just(Slot::new(u64::MAX))].prop_map(|slot| GuardCommand::DropPayloads { slot }),
        2 => (any_attester(), any_usage(), any_slot()).prop_map(|(attester, usage, floor)| {
            GuardCommand::AddAttester { attester, usage, floor }
        }),
        1 => (any_attester(), any_slot()).prop_map(|(attester, last_slot)| GuardCommand::ReleaseAttester { attester, last_slot }),
        1 => (any_duty(), any_root()).prop_map(|(duty, root)| foreign(duty, root)),
        1 => (btree_set(any_attester(), 0..3), any_usage(), any_slot()).prop_map(|(attesters, usage, floor)| {
            GuardCommand::AddAttesters { attesters, usage, floor }
        }),
        1 => (btree_set(any_attester(), 0..3), any_slot()).prop_map(|(attesters, last_slot)| {
            GuardCommand::ReleaseAttesters { attesters, last_slot }
        }),
        1 => (any_duty(), any_root()).prop_map(|(duty, root)| GuardCommand::Freeze(ForeignSignature { duty, root, seen: SEEN })),
        3 => any_answer(),
        1 => any_slot().prop_map(|slot| GuardCommand::Close { slot }),
        1 => any_bind(),
        1 => any_import(),
        1 => any_open(),
    ]
}

/// Generates a command sequence that usually starts with the setup commands, and is sometimes entirely random.
fn any_history() -> impl Strategy<Value = Vec<GuardCommand>> {
    let set_up = (any_bind(), proptest::option::of(any_import()), any_open());
    let opened = (set_up, vec(any_command(), 1..60))
        .prop_map(|((bind, import, open), rest)| [bind].into_iter().chain(import).chain([open]).chain(rest).collect());
    prop_oneof![8 => opened, 1 => vec(any_command(), 1..30)]
}

/// Returns every duty that `reply` grants for `command`, with its root.
fn granted(command: &GuardCommand, reply: &GuardReply) -> Vec<(Duty, SigningRoot)> {
    let (GuardCommand::Claim(claims), GuardReply::Verdicts(verdicts)) = (command, reply) else {
        return vec![];
    };
    let asked = claims.iter().flat_map(|claim| claim.duties.iter().map(|duty| (*duty, claim.root)));
    asked.zip(verdicts).filter(|(_, verdict)| matches!(verdict, Verdict::Granted { .. })).map(|(asked, _)| asked).collect()
}

/// Claims `root` for `duty` in mode `usage`, and returns true if the guard grants it as a root that was already bound. Returns
/// false if the claim is refused or newly binds the duty.
fn is_granted_again(guard: &mut Guard, usage: Usage, duty: Duty, root: SigningRoot) -> bool {
    let claim = Claim { usage, duties: vec![duty], root, payload: vec![9] };
    guard.apply(&GuardCommand::Claim(vec![claim])) == GuardReply::Verdicts(vec![Verdict::Granted { newly_bound: false }])
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn no_command_sequence_grants_two_roots_for_one_duty(history in any_history()) {
        let mut guard = Guard::new();
        let mut ever: Vec<(Duty, SigningRoot)> = vec![];
        for command in &history {
            let reply = guard.apply(command);
            if let (GuardCommand::Import { records, .. }, GuardReply::Done) = (command, &reply) {
                ever.extend(records);
            }
            ever.extend(granted(command, &reply));
        }
        for (duty, root) in &ever {
            let other = ever.iter().find(|(same, other)| same == duty && other != root);
            prop_assert_eq!(other, None, "{} was granted {}", duty, root);
        }
    }

    #[test]
    fn slot_limits_never_decrease_and_the_watermark_and_closed_slot_never_exceed_the_floor(history in any_history()) {
        let mut guard = Guard::new();
        for command in &history {
            let (floor, closed, watermark) = (guard.floor(), guard.closed(), guard.watermark());
            guard.apply(command);
            prop_assert!(guard.floor() >= floor && guard.closed() >= closed && guard.watermark() >= watermark, "{command:?}");
            prop_assert!(guard.watermark().max(guard.closed()) <= guard.floor(), "{command:?}");
        }
    }

    #[test]
    fn a_granted_root_is_granted_again_unless_its_slot_is_pruned_closed_or_covered_by_a_freeze(history in any_history()) {
        let (mut guard, mut model) = (Guard::new(), Model::default());
        let mut ever: BTreeSet<(Duty, SigningRoot)> = BTreeSet::new();
        for command in &history {
            let reply = guard.apply(command);
            model.apply(command);
            ever.extend(granted(command, &reply));
            let mut asked = guard.clone();
            for (duty, root) in &ever {
                let gone = guard.watermark().max(guard.closed()) >= Some(duty.slot);
                let lost = gone || model.is_frozen(duty.attester) || model.thawed(duty.attester) >= Some(duty.slot);
                let usage = model.usage(duty.attester).unwrap_or_default();
                prop_assert_eq!(is_granted_again(&mut asked, usage, *duty, *root), !lost, "{} after {:?}", duty, command);
                let other = if usage == Usage::Native { Usage::DropIn } else { Usage::Native };
                prop_assert!(!is_granted_again(&mut asked, other, *duty, *root), "{} by the other way", duty);
            }
            prop_assert_eq!(asked, guard.clone());
        }
    }

    #[test]
    fn no_command_sequence_yields_a_grant_before_the_guard_is_opened(history in vec(any_command(), 1..40)) {
        let mut guard = Guard::new();
        for command in &history {
            let open = guard.phase() == SetupPhase::Open;
            let granted = granted(command, &guard.apply(command));
            prop_assert!(open || granted.is_empty(), "{command:?}");
        }
    }

    #[test]
    fn the_guard_matches_the_reference_model_for_any_command_sequence(history in any_history()) {
        let (mut guard, mut model) = (Guard::new(), Model::default());
        for command in &history {
            prop_assert_eq!(guard.apply(command), model.apply(command), "{:?}", command);
            prop_assert_eq!((guard.phase(), guard.floor(), guard.watermark()), (model.phase, model.floor(), model.watermark()));
            prop_assert_eq!(guard.closed(), model.closed());
        }
        let live = model.live();
        prop_assert_eq!(guard.live_duties(), live.len());
        for (duty, root) in live {
            let bound = guard.bound(&duty).map(|bound| (bound.root, bound.payload.map(<[u8]>::to_vec)));
            prop_assert_eq!(bound, Some((root, model.payload_of(&duty, root))));
        }
    }

    #[test]
    fn a_guard_restored_from_snapshots_matches_a_guard_that_never_restarted(
        history in any_history(),
        restarts in vec(any::<bool>(), 70),
    ) {
        let (mut steady, mut restarted) = (Guard::new(), Guard::new());
        for (command, restart) in history.iter().zip(restarts) {
            prop_assert_eq!(steady.apply(command), restarted.apply(command));
            if restart {
                restarted = Guard::decode(&restarted.encode())?;
            }
            prop_assert_eq!(steady.encode(), restarted.encode());
        }
        prop_assert_eq!(Guard::decode(&steady.encode())?, steady);
    }

    #[test]
    fn a_rejected_command_or_refused_claim_leaves_the_guard_unchanged(history in any_history()) {
        let mut guard = Guard::new();
        for command in &history {
            let before = guard.clone();
            match guard.apply(command) {
                GuardReply::Rejected(_) => prop_assert_eq!(&guard, &before),
                GuardReply::Verdicts(verdicts) if !verdicts.contains(&Verdict::Granted { newly_bound: true }) => {
                    prop_assert_eq!(&guard, &before);
                }
                GuardReply::Verdicts(_) | GuardReply::Done => {}
            }
        }
    }

    #[test]
    fn random_bytes_are_rejected_as_a_guard_snapshot_without_panicking(bytes in vec(any::<u8>(), 0..200)) {
        prop_assert!(Guard::decode(&bytes).is_err());
        let mut sealed = [&[1], &bytes[..]].concat();
        sealed.extend(crc32fast::hash(&sealed).to_le_bytes());
        if let Ok(guard) = Guard::decode(&sealed) {
            prop_assert_eq!(guard.encode(), sealed);
        }
    }
}
