use std::assert_matches;

use alloy_primitives::{Address, B256};
use bytes::Bytes;
use ollin_guard::{Binding, Claim, Duty, DutyKind, Verdict};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};

use super::*;
use crate::primitives::checksummed;
use crate::primitives::incarnation::tests::incarnation;
use crate::state::attempt::{AttemptContent, AttemptRefusal, AttemptRequest, Fees};

const ATTESTER: Address = Address::repeat_byte(1);
const ROOT: SigningRoot = SigningRoot::new(B256::repeat_byte(4));

fn entry(index: u64, command: Command) -> LogEntry {
    let origin = ProposalId { process: incarnation(1, 2), sequence: index };
    LogEntry { term: 1, index, body: EntryBody::Command(Bytes::from(CommandEnvelope { origin, command }.encode())) }
}

fn duty() -> Duty {
    Duty { slot: Slot::new(9), kind: DutyKind::AttestationsAndSigners, attester: ATTESTER }
}

fn signature(byte: u8) -> Signature {
    Signature::new(B256::repeat_byte(byte), B256::repeat_byte(1), 27).unwrap()
}

fn history() -> Vec<LogEntry> {
    let binding = Binding::native(1, Address::ZERO, [ATTESTER]);
    let claim = Claim::native(vec![duty()], ROOT, vec![1]);
    let attempt = AttemptRequest {
        slot: Slot::new(9),
        publisher: ATTESTER,
        nonce: 0,
        content: AttemptContent::Bundle { duty: duty() },
        gas_limit: 1,
        fees: Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: 1, max_fee_per_blob_gas: 1 },
    };
    let commands = [
        Command::Guard(GuardCommand::Bind(binding)),
        Command::Guard(GuardCommand::Open { floor: Slot::new(3) }),
        Command::Attempt(attempt),
        Command::Guard(GuardCommand::Claim(vec![claim])),
        Command::Attempt(attempt),
    ];
    (0..).zip(commands).map(|(index, command)| entry(index, command)).collect()
}

#[test]
fn an_l1_attempt_is_recorded_only_after_its_bundles_duty_is_bound() {
    let mut state = ReplicatedState::default();
    let replies: Vec<StateMachineReply> =
        history().iter().map(|entry| state.apply(entry, None).unwrap().unwrap().reply).collect();
    let no_bundle = AttemptRefusal::NoBundle { duty: duty(), slot: Slot::new(9) };
    assert_eq!(
        replies,
        [
            StateMachineReply::Guard(GuardReply::Done),
            StateMachineReply::Guard(GuardReply::Done),
            StateMachineReply::Attempt(Err(no_bundle)),
            StateMachineReply::Guard(GuardReply::Verdicts(vec![Verdict::Granted { newly_bound: true }])),
            StateMachineReply::Attempt(Ok(0)),
        ]
    );
}

/// Checks that only the first signature of a duty is kept, even if the signer returns a different signature each time (safety
/// rule R18).
#[test]
fn the_first_signature_of_a_duty_stays_as_long_as_the_duty_is_bound() {
    let mut state = ReplicatedState::default();
    let mut apply = |command| {
        let index = state.applied().map_or(0, |applied| applied.index + 1);
        state.apply(&entry(index, command), None).unwrap();
        assert_eq!(ReplicatedState::decode(&state.encode()).unwrap(), state);
        state.signatures().of(&duty()).copied()
    };
    let record = |root, byte| Command::RecordSignature { duty: duty(), root, signature: signature(byte) };
    let claim = |slot| {
        let duty = Duty { slot: Slot::new(slot), ..duty() };
        Command::Guard(GuardCommand::Claim(vec![Claim::native(vec![duty], ROOT, vec![1])]))
    };
    apply(Command::Guard(GuardCommand::Bind(Binding::native(1, Address::ZERO, [ATTESTER]))));
    apply(Command::Guard(GuardCommand::Open { floor: Slot::new(3) }));
    assert_eq!(apply(record(ROOT, 1)), None, "nothing is bound");
    apply(claim(9));
    assert_eq!(apply(record(SigningRoot::new(B256::ZERO), 1)), None, "another root is bound");
    assert_eq!(apply(record(ROOT, 2)), Some(signature(2)));
    assert_eq!(apply(record(ROOT, 3)), Some(signature(2)), "the first one wins");
    assert_eq!(apply(claim(200)), Some(signature(2)));
    assert_eq!(apply(Command::Guard(GuardCommand::RaiseWatermark { slot: Slot::new(8) })), Some(signature(2)));
    assert_eq!(apply(Command::Guard(GuardCommand::RaiseWatermark { slot: Slot::new(9) })), None, "its record is gone");
}

/// Checks that a snapshot stays under 5 MiB when 500 attesters have a duty in each of 20 slots. The size includes the audit trail
/// and a recorded signature for every duty.
#[test]
fn a_snapshot_of_ten_thousand_live_duties_stays_under_five_mebibytes() {
    let attesters: Vec<Address> = (1_u64..=500).map(|number| Address::left_padding_from(&number.to_be_bytes())).collect();
    let binding = Binding::native(1, Address::ZERO, attesters.iter().copied());
    let set_up = [GuardCommand::Bind(binding), GuardCommand::Open { floor: Slot::new(1_000_000) }];
    let mut commands: Vec<Command> = set_up.into_iter().map(Command::Guard).collect();
    for slot in (1_000_001..=1_000_020).map(Slot::new) {
        let claim = |kind, attesters: &[Address], byte, bytes| {
            let duties = attesters.iter().map(|attester| Duty { slot, kind, attester: *attester }).collect();
            Claim::native(duties, SigningRoot::new(B256::repeat_byte(byte)), vec![byte; bytes])
        };
        let block = |index| DutyKind::BlockProposal { index: ollin_protocol::units::BlockIndex::new(index) };
        let blocks = (0..3).map(|index| claim(block(index), &attesters[..1], 2, 8_700));
        let rest = [
            claim(DutyKind::Attestation, &attesters, 1, 450),
            claim(DutyKind::CheckpointProposal, &attesters[..1], 3, 9_100),
            claim(DutyKind::AttestationsAndSigners, &attesters[..1], 4, 5_000),
        ];
        let claims: Vec<Claim> = blocks.chain(rest).collect();
        let signed = claims.iter().flat_map(|claim| claim.duties.iter().map(|duty| (*duty, claim.root)));
        let records = signed.map(|(duty, root)| Command::RecordSignature { duty, root, signature: signature(5) });
        let records: Vec<Command> = records.collect();
        commands.push(Command::Guard(GuardCommand::Claim(claims)));
        commands.extend(records);
    }
    let mut state = ReplicatedState::default();
    for (index, command) in (0..).zip(commands) {
        state.apply(&entry(index, command), None).unwrap();
    }
    let bytes = state.encode();
    assert_eq!((state.guard().live_duties(), state.audit().head().count), (10_100, 122));
    assert!(bytes.len() < 5 << 20, "{} bytes", bytes.len());
    assert_eq!(ReplicatedState::decode(&bytes).unwrap(), state);
}

#[test]
fn resuming_from_a_snapshot_gives_the_same_state_bytes_as_replaying_the_whole_log() {
    let mut whole = ReplicatedState::default();
    for entry in history() {
        whole.apply(&entry, None).unwrap();
    }
    for cut in 0..history().len() {
        let mut state = ReplicatedState::default();
        for entry in &history()[..cut] {
            state.apply(entry, None).unwrap();
        }
        let mut resumed = ReplicatedState::decode(&state.encode()).unwrap();
        assert_eq!(resumed, state);
        for entry in &history()[cut..] {
            resumed.apply(entry, None).unwrap();
        }
        assert_eq!(resumed.encode(), whole.encode());
    }
}

#[test]
fn applying_an_unknown_command_or_a_repeated_entry_fails_and_leaves_the_state_unchanged() {
    let mut state = ReplicatedState::default();
    state.apply(&history()[0], None).unwrap();
    let before = state.clone();
    let unknown = LogEntry { term: 1, index: 1, body: EntryBody::Command(Bytes::from_static(&[3, 0])) };
    assert_matches!(state.apply(&unknown, None), Err(EntryApplyError::Command { index: 1, .. }));
    assert_matches!(state.apply(&history()[0], None), Err(EntryApplyError::Repeated { index: 0, applied: 0 }));
    assert_eq!(state, before);
}

/// Checks that a replica halts at an upgrade to a rules version that it does not support, while the replicas that support it
/// agree on the results (safety rule R13).
#[test]
fn a_rules_upgrade_entry_fails_on_an_old_release_and_applies_identically_on_new_ones() {
    let raise = |index, version| entry(index, Command::Upgrade { version });
    let claim = |index, slot: u64| {
        let duty = Duty { slot: Slot::new(slot), ..duty() };
        let claim = Claim::native(vec![duty], ROOT, vec![1]);
        entry(index, Command::Guard(GuardCommand::Claim(vec![claim])))
    };
    let (mut old, mut new) = (ReplicatedState::default(), ReplicatedState::default());
    let begun: Vec<LogEntry> = history().into_iter().take(2).chain([claim(2, 9)]).collect();
    for entry in &begun {
        old.apply_as(SupportedRules::RELEASED, entry, None).unwrap();
        new.apply_as(SupportedRules::BUILD, entry, None).unwrap();
    }
    assert_eq!((old.rules(), new.encode()), (RulesVersion::FIRST, old.encode()), "whoever supports more judges by the old rules");
    assert_eq!(new.guard().floor(), Some(Slot::new(3)));

    let first = old.clone().apply_as(SupportedRules::FIRST, &raise(3, RulesVersion::DROP_IN), None);
    for state in [&mut old, &mut new] {
        state.apply_as(SupportedRules::RELEASED, &raise(3, RulesVersion::DROP_IN), None).unwrap();
        state.apply_as(SupportedRules::RELEASED, &raise(4, RulesVersion::GOSSIP), None).unwrap();
        state.apply_as(SupportedRules::RELEASED, &raise(5, RulesVersion::VOTES), None).unwrap();
        state.apply_as(SupportedRules::RELEASED, &raise(6, RulesVersion::LOGINS_AND_TIME), None).unwrap();
        state.apply_as(SupportedRules::RELEASED, &raise(7, RulesVersion::ROLLUPS), None).unwrap();
        state.apply_as(SupportedRules::RELEASED, &raise(8, RulesVersion::PROPOSAL_STOPS), None).unwrap();
        state.apply_as(SupportedRules::RELEASED, &raise(9, RulesVersion::PLAIN_CANCELLATION), None).unwrap();
        state.apply_as(SupportedRules::RELEASED, &raise(10, RulesVersion::LASTING_STOPS), None).unwrap();
    }
    let before = old.clone();
    let stopped = old.apply_as(SupportedRules::RELEASED, &raise(11, RulesVersion::NEXT), None);
    assert_matches!(stopped, Err(EntryApplyError::Rules { index: 11, version: RulesVersion::NEXT, .. }));
    assert_eq!(old, before, "it stops before the entry");
    assert_matches!(first, Err(EntryApplyError::Rules { index: 3, .. }), "the first release stops at version 2");

    let raised = new.apply_as(SupportedRules::BUILD, &raise(11, RulesVersion::NEXT), None).unwrap().unwrap();
    assert_eq!((raised.reply, new.rules()), (StateMachineReply::Upgraded(RulesVersion::NEXT), RulesVersion::NEXT));
    for again in [RulesVersion::NEXT, RulesVersion::FIRST] {
        let index = new.applied().unwrap().index + 1;
        new.apply_as(SupportedRules::BUILD, &raise(index, again), None).unwrap();
        assert_eq!(new.rules(), RulesVersion::NEXT, "it only rises");
    }
    let mut other = ReplicatedState::decode(&new.encode()).unwrap();
    for state in [&mut new, &mut other] {
        state.apply_as(SupportedRules::BUILD, &claim(14, 20), None).unwrap();
        assert_eq!(state.guard().floor(), Some(Slot::new(18)), "the rules of the next version");
    }
    assert_eq!(new.encode(), other.encode(), "a snapshot carries the version");
}

#[test]
fn a_snapshot_with_an_unknown_rules_version_is_refused_with_a_version_error() {
    let unknown = checksummed::encode(&(11_u16, "a form that is not known here"));
    assert_eq!(ReplicatedState::rules_of(&unknown).map(RulesVersion::get), Ok(11));
    assert_matches!(ReplicatedState::decode(&unknown), Err(StateBytesError::Rules { .. }));
}

#[test]
fn a_corrupted_snapshot_fails_to_decode() {
    let mut state = ReplicatedState::default();
    for entry in history() {
        state.apply(&entry, None).unwrap();
    }
    let bytes = state.encode();
    for position in (0..bytes.len()).step_by(7) {
        let mut changed = bytes.clone();
        changed[position] ^= 1;
        assert!(ReplicatedState::decode(&changed).is_err(), "changed at {position}");
    }
}
