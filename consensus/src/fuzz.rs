//! Fuzz tests for data that is read from disk or received from other replicas. Frames (`transport/fuzz.rs`) and the store as a
//! whole (`store/fuzz.rs`) have their own tests.
//!
//! A checksum or chain hash would reject almost every mutated input before it is decoded. Each target therefore tests its input
//! twice, once unchanged and once as a body with a correct checksum or hash. The second form exercises the decoding and
//! validation that follow.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use alloy_primitives::{Address, B256};
use bytes::Bytes;
use ollin_fuzz::Fuzz;
use ollin_guard::{Binding, Claim, Duty, DutyKind, ForeignSignature, GuardCommand, Sighting, Usage};
use ollin_protocol::official::Family;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{L1BlockNumber, ReplicaId, SigningRoot, Slot};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::membership::{EnlistToken, Member, MemberKind, MembershipRecord};
use crate::primitives::chain::{EntryHash, Position, PurgedEntry};
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;
use crate::primitives::incarnation::tests::incarnation;
use crate::primitives::rules::RulesVersion;
use crate::raft::VoteRecord;
use crate::recovery::{DurableState, RollCallResponse};
use crate::state::all_rollups::tests::{FASTER, LATER, SECOND_ROLLUP};
use crate::state::attempt::{AttemptContent, AttemptRequest, Fees, NonceOutcome, ProposerCalls};
use crate::state::audit::AuditRecord;
use crate::state::audit::file::{AuditCheck, Header, record_line};
use crate::state::command::{Command, CommandEnvelope, ProposalId};
use crate::state::drop_in::tests::{hold, word};
use crate::state::entry::{EntryBody, EntryError, LogEntry, StoredMembership};
use crate::state::holder::HoldRequest;
use crate::state::proposal_stop::{ForeignAttestation, ProvisionalChange};
use crate::state::rollup_command::RollupCommand;
use crate::state::votes::VotePolicy;
use crate::state::{EntryApplyError, ReplicatedState};
use crate::store::StoreIdentity;

const ATTESTER: Address = Address::repeat_byte(1);
const PUBLISHER: Address = Address::repeat_byte(2);
const SLOT: Slot = Slot::new(9);
const ROOT: SigningRoot = SigningRoot::new(B256::repeat_byte(4));

pub(crate) fn member(id: u64) -> Member {
    let fingerprint = [u8::try_from(id).unwrap_or(u8::MAX); 32];
    Member { name: ReplicaId::new(id), address: format!("127.0.0.1:{id}"), fingerprint, kind: MemberKind::Full }
}

pub(crate) fn membership(ids: &[u64]) -> MembershipRecord {
    MembershipRecord {
        configurations: vec![ids.iter().copied().map(RaftId::new).collect()],
        members: ids.iter().map(|id| (RaftId::new(*id), member(*id))).collect(),
    }
}

fn attempt(fee: u128, content: AttemptContent) -> AttemptRequest {
    let fees = Fees { max_priority_fee_per_gas: fee, max_fee_per_gas: fee, max_fee_per_blob_gas: fee };
    AttemptRequest { slot: SLOT, publisher: PUBLISHER, nonce: 0, content, gas_limit: 21_000, fees }
}

pub(crate) fn vote_policy() -> VotePolicy {
    VotePolicy { governance_payload: Some(PUBLISHER), slash_always: Some([ATTESTER, PUBLISHER].into()), slash_never: None }
}

/// Returns sample log commands of various kinds, ordered so that most of them change the replicated state when they are applied
/// in sequence.
pub(crate) fn commands() -> Vec<Command> {
    let duty = Duty { slot: SLOT, kind: DutyKind::AttestationsAndSigners, attester: ATTESTER };
    let claim = Claim::native(vec![duty], ROOT, vec![1, 2, 3]);
    let signature = Signature::new(B256::repeat_byte(1), B256::repeat_byte(2), 27).unwrap();
    let held = Duty { attester: PUBLISHER, slot: Slot::new(21), ..duty };
    let mined = NonceOutcome::Mined {
        publisher: PUBLISHER,
        nonce: 0,
        tx_hash: B256::repeat_byte(5),
        l1_block: L1BlockNumber::new(7),
        l1_block_hash: B256::repeat_byte(6),
    };
    let calls = ProposerCalls {
        attester: ATTESTER,
        has_bundle: true,
        has_signal: false,
        has_slashing_vote: false,
        execution: Some(B256::ZERO),
    };
    let mut commands = vec![
        Command::Guard(GuardCommand::Bind(Binding::native(1, Address::ZERO, [ATTESTER]))),
        Command::Guard(GuardCommand::Open { floor: Slot::new(3) }),
        Command::Guard(GuardCommand::Claim(vec![claim])),
        Command::RecordSignature { duty, root: ROOT, signature },
        Command::Attempt(attempt(1, AttemptContent::Bundle { duty })),
        Command::Attempt(attempt(2, AttemptContent::Cancellation)),
        Command::Outcome(mined),
        Command::ReserveId { replica: ReplicaId::new(4) },
        Command::Enlist { id: RaftId::new(4), token: EnlistToken::new([7; 16]) },
        Command::Close { slot: Slot::new(5), settles: vec![incarnation(1, 11), incarnation(2, 22)] },
        Command::Upgrade { version: RulesVersion::DROP_IN },
        Command::Family(Family::V4),
        Command::Recover { retired: [9; 16], replica: ReplicaId::new(1), token: EnlistToken::new([8; 16]) },
        Command::Guard(GuardCommand::RaiseWatermark { slot: Slot::new(4) }),
        Command::Guard(GuardCommand::AddAttester { attester: PUBLISHER, usage: Usage::DropIn, floor: Slot::new(20) }),
        Command::Hold(HoldRequest { duty: held, ..hold(21, 1, "a") }),
        Command::GiveBack { duty: held, token: word("a") },
        Command::Guard(GuardCommand::ReleaseAttester { attester: ATTESTER, last_slot: Slot::new(30) }),
        Command::Upgrade { version: RulesVersion::GOSSIP },
        Command::Upgrade { version: RulesVersion::VOTES },
        Command::SetVotePolicy(vote_policy()),
        Command::Attempt(AttemptRequest { nonce: 1, ..attempt(1, AttemptContent::Calls(calls)) }),
        Command::Upgrade { version: RulesVersion::LOGINS_AND_TIME },
        Command::HoldWithLogin(HoldRequest { duty: held, ..hold(21, 1, "b") }, word("node-1")),
        Command::RecordRollup(crate::state::rollup::tests::PARAMETERS),
        Command::Upgrade { version: RulesVersion::ROLLUPS },
        Command::AddRollup { rollup: SECOND_ROLLUP, parameters: FASTER, floor: Slot::new(20) },
        RollupCommand::Hold(hold(90, 2, "c"), Some(word("node-1"))).on(LATER),
        Command::DrainNode { node: word("node-1"), drained: true },
    ];
    commands.extend(further_commands_of_rules_6(held, signature));
    let foreign = |slot| ForeignAttestation {
        rollup: SECOND_ROLLUP,
        evidence: ForeignSignature { duty: Duty { slot: Slot::new(slot), ..held }, root: ROOT, seen: Sighting::Gossip },
    };
    commands.extend([
        Command::Upgrade { version: RulesVersion::PROPOSAL_STOPS },
        Command::StopProposals(foreign(95)),
        Command::ResumeProposals { attester: held.attester, last_seen: Slot::new(95), reason: "gone".to_owned() },
        Command::Upgrade { version: RulesVersion::PLAIN_CANCELLATION },
        Command::Attempt(attempt(4, AttemptContent::PlainCancellation)),
        Command::Upgrade { version: RulesVersion::LASTING_STOPS },
        Command::ProvisionalStop(ProvisionalChange::Stop { cause: foreign(96), endpoint: *ROOT.get() }),
        Command::ProvisionalStop(ProvisionalChange::Refute(foreign(96))),
    ]);
    commands
}

/// Returns a sample of each other command that rules version 6 has. `held` is a duty that a node holds on the first rollup.
fn further_commands_of_rules_6(held: Duty, signature: Signature) -> Vec<Command> {
    let root_of = |hash| hold(0, hash, "a").payload(Family::V4).signing_root();
    let added = [3, 4, 5].map(Address::repeat_byte);
    let foreign = |attester| Duty { attester, slot: Slot::new(40), ..held };
    let on_l1 = Sighting::L1 { block: L1BlockNumber::new(8), transaction: B256::repeat_byte(9) };
    let on_first_guard = [
        GuardCommand::Import { records: vec![(held, ROOT)], stop_line: Slot::new(21) },
        GuardCommand::RaiseFloor { slot: Slot::new(6) },
        GuardCommand::DropPayloads { slot: Slot::new(10) },
        GuardCommand::Close { slot: Slot::new(7) },
        GuardCommand::AddAttesters { attesters: added.into(), usage: Usage::DropIn, floor: Slot::new(22) },
        GuardCommand::Foreign { duty: foreign(added[0]), root: ROOT, seen: on_l1 },
        GuardCommand::Freeze(ForeignSignature { duty: foreign(added[1]), root: ROOT, seen: Sighting::Gossip }),
        GuardCommand::Unfreeze { attester: added[0], floor: Slot::new(45), last_seen: Slot::new(40), reason: "gone".to_owned() },
        GuardCommand::ReleaseAttesters { attesters: [added[2]].into(), last_slot: Slot::new(50) },
    ];
    let [returned, signed] = [91, 92].map(|slot| Duty { slot: Slot::new(slot), ..held });
    let on_later_rollup = [
        RollupCommand::Hold(HoldRequest { duty: returned, ..hold(91, 3, "d") }, None),
        RollupCommand::GiveBack { duty: returned, token: word("d") },
        RollupCommand::Hold(HoldRequest { duty: signed, ..hold(92, 4, "e") }, Some(word("node-2"))),
        RollupCommand::RecordSignature { duty: signed, root: root_of(4), signature },
        RollupCommand::Update { duty: signed, root: root_of(4), signature },
        RollupCommand::RaiseWatermark { slot: Slot::new(25) },
        RollupCommand::DropPayloads { slot: Slot::new(30) },
        RollupCommand::RecordRollup(FASTER),
    ];
    let mut commands = vec![Command::Update { duty: held, root: root_of(1), signature }];
    commands.extend(on_first_guard.map(Command::Guard));
    commands.extend(on_later_rollup.map(|command| command.on(LATER)));
    commands
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum FuzzEntry {
    Command(Command),
    Membership(MembershipRecord),
    Blank,
}

fn steps() -> Vec<FuzzEntry> {
    let mut steps = vec![FuzzEntry::Membership(membership(&[1, 2, 3])), FuzzEntry::Blank];
    steps.extend(commands().into_iter().map(FuzzEntry::Command));
    steps.extend([FuzzEntry::Membership(membership(&[1, 2, 3, 7])), FuzzEntry::Membership(membership(&[1, 2, 7]))]);
    steps
}

pub(crate) fn entry(index: u64, body: EntryBody) -> LogEntry {
    LogEntry { term: 1, index, body }
}

fn command_body(index: u64, command: Command) -> EntryBody {
    let origin = ProposalId { process: incarnation(1, 2), sequence: index };
    EntryBody::Command(Bytes::from(CommandEnvelope { origin, command }.encode()))
}

fn body_of(index: u64, step: &FuzzEntry) -> EntryBody {
    match step {
        FuzzEntry::Command(command) => command_body(index, command.clone()),
        FuzzEntry::Membership(membership) => EntryBody::Membership(membership.clone()),
        FuzzEntry::Blank => EntryBody::Blank,
    }
}

/// Returns a sample Raft log to seed the fuzz targets. It holds an initial membership, a blank entry, the sample commands and two
/// membership changes.
pub(crate) fn log() -> Vec<LogEntry> {
    (0..).zip(&steps()).map(|(index, step)| entry(index, body_of(index, step))).collect()
}

pub(crate) fn state_after(entries: &[LogEntry]) -> ReplicatedState {
    let mut state = ReplicatedState::default();
    for entry in entries {
        state.apply(entry, None).unwrap();
    }
    state
}

/// Prefixes `body` with the version byte and the correct checksum of a stored value, so that a fuzz input passes the checksum
/// test and reaches the decoder.
pub(crate) fn with_checksum(body: &[u8]) -> Vec<u8> {
    use sha2::{Digest, Sha256};
    let version = checksummed::encode(&())[0];
    let checksum = Sha256::new().chain_update([version]).chain_update(body).finalize();
    [&[version][..], &checksum, body].concat()
}

/// Asserts that any `T` decoded from `bytes` survives an encode and decode round trip. Tries the bytes both unchanged and with a
/// correct checksum in front.
pub(crate) fn check_sealed<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) {
    for stored in [bytes, &with_checksum(bytes)] {
        if let Ok(value) = checksummed::decode::<T>(stored) {
            assert_eq!(checksummed::decode::<T>(&checksummed::encode(&value)).as_ref(), Ok(&value));
        }
    }
}

#[test]
fn fuzzed_checksummed_values_that_decode_survive_a_round_trip() {
    let vote = VoteRecord { term: 3, voted_for: RaftId::new(2), committed: true };
    let position = Position { term: 3, index: 9, chain: EntryHash::from_bytes([8; 32]) };
    let durable_state = DurableState { vote: Some(vote), last: Some(position) };
    let identity = StoreIdentity {
        cluster: [1; 16],
        name: ReplicaId::new(2),
        id: RaftId::new(2),
        token: Some(EnlistToken::new([3; 16])),
        enlisted: true,
    };
    let base = PurgedEntry { term: 1, index: 2, chain: Some(EntryHash::from_bytes([4; 32])) };
    let seeds = [
        checksummed::to_bytes(&vote),
        checksummed::to_bytes(&durable_state),
        checksummed::to_bytes(&identity),
        checksummed::to_bytes(&base),
        checksummed::to_bytes(&Some((1u64, 2u64))),
        checksummed::to_bytes(&("boot id", 7u64, durable_state)),
        checksummed::encode(&durable_state),
    ];
    Fuzz::new("sealed").seeds(seeds).max_input_bytes(1024).run(|bytes| {
        check_sealed::<VoteRecord>(bytes);
        check_sealed::<DurableState>(bytes);
        check_sealed::<StoreIdentity>(bytes);
        check_sealed::<PurgedEntry>(bytes);
        check_sealed::<Option<(u64, u64)>>(bytes);
        check_sealed::<RollCallResponse>(bytes);
    });
}

#[test]
fn a_fuzzed_log_entry_is_accepted_only_in_its_canonical_encoding() {
    let before = EntryHash::from_bytes([5; 32]);
    let record = |entry: &LogEntry| entry.to_record(before, entry.chain_after(before));
    let seeds = log().iter().flat_map(|entry| [record(entry), checksummed::to_bytes(entry)]).collect::<Vec<_>>();
    Fuzz::new("entry").seeds(seeds).run(|bytes| {
        let index = 1;
        if let Ok(stored) = LogEntry::from_record(index, bytes) {
            assert_eq!(stored.entry.to_record(stored.before, stored.chain), bytes);
        }
        // Treat the input as an entry and give it a correct chain hash, so that the remaining checks are exercised.
        let Ok(entry) = checksummed::from_bytes::<LogEntry>(bytes) else { return };
        let chain = entry.chain_after(before);
        let forged = [&[1][..], before.as_bytes(), chain.as_bytes(), bytes].concat();
        match LogEntry::from_record(entry.index, &forged) {
            Ok(stored) => assert_eq!(stored.entry.to_record(before, chain), forged),
            Err(error) => assert_matches!(error, EntryError::NotCanonical, "an entry is refused that decodes: {error}"),
        }
        let Ok(raft) = entry.clone().into_raft() else { return };
        assert_eq!(LogEntry::from(&raft).chain_after(before), chain, "what openraft hands on is what was hashed");
    });
}

#[test]
fn a_fuzzed_command_that_decodes_survives_a_round_trip() {
    let envelope =
        |command| CommandEnvelope { origin: ProposalId { process: incarnation(1, u64::MAX), sequence: 3 }, command }.encode();
    Fuzz::new("command").seeds(commands().into_iter().map(envelope)).run(|bytes| {
        let Ok(command) = CommandEnvelope::decode(bytes) else { return };
        assert_eq!(CommandEnvelope::decode(&command.encode()), Ok(command));
    });
}

/// Checks that every accepted snapshot is in canonical form. Snapshots also arrive from the leader, and the same state must have
/// the same bytes on all replicas.
#[test]
fn a_fuzzed_snapshot_is_accepted_only_in_its_canonical_encoding() {
    let log = log();
    let body = |count: usize| state_after(&log[..count]).encode()[33..].to_vec();
    let seeds: Vec<Vec<u8>> = (0..=log.len()).map(body).collect();
    let next = u64::try_from(log.len()).unwrap();
    Fuzz::new("state").seeds(seeds).max_input_bytes(8192).run(|bytes| {
        assert!(ReplicatedState::decode(bytes).is_err(), "noise with a checksum of its own");
        let stored = with_checksum(bytes);
        let Ok(mut state) = ReplicatedState::decode(&stored) else { return };
        assert_eq!(state.encode(), stored);
        // Continue in the snapshot's term, because terms in a log never decrease.
        let (term, first) = state.applied().map_or((1, next), |applied| (applied.term, applied.index.saturating_add(1)));
        for (index, command) in (first..).zip(commands()) {
            let _ = state.apply(&LogEntry { term, ..entry(index, command_body(index, command)) }, None);
        }
        assert_eq!(ReplicatedState::decode(&state.encode()).unwrap(), state);
    });
}

/// Checks that applying an arbitrary log never panics, and that the resulting state can be encoded and decoded again.
#[test]
fn the_state_after_any_fuzzed_log_survives_encoding_and_decoding() {
    let seeds = (1..=steps().len()).map(|count| checksummed::to_bytes(&steps()[..count].to_vec()));
    Fuzz::new("history").seeds(seeds).max_input_bytes(4096).run(|bytes| {
        let Ok(steps) = checksummed::from_bytes::<Vec<FuzzEntry>>(bytes) else { return };
        let (mut state, mut ids) = (ReplicatedState::default(), BTreeSet::new());
        for (index, step) in (0..).zip(&steps) {
            let body = body_of(index, step);
            if let EntryBody::Membership(membership) = &body {
                // Skip memberships that cannot occur. Raft refuses invalid memberships, and Raft ids are never reused and never
                // grow this large (`membership/rule.rs`).
                let reused = membership
                    .members
                    .keys()
                    .any(|id| ids.contains(id) && !state.membership().membership.members.contains_key(id));
                let far = membership.members.keys().any(|id| *id >= RaftId::new(1 << 62));
                if far || reused || membership.clone().into_raft().is_err() {
                    continue;
                }
                ids.extend(membership.members.keys().copied());
            }
            match state.apply(&entry(index, body), None) {
                // A real replica would stop before an entry that needs an unsupported rules version.
                Err(EntryApplyError::Rules { .. }) => break,
                applied => drop(applied.unwrap()),
            }
        }
        assert_eq!(ReplicatedState::decode(&state.encode()).unwrap(), state, "after {steps:?}");
    });
}

/// Fuzzes the verification of audit trail files. Each input that parses is also tried with corrected record hashes, because wrong
/// hashes would otherwise stop it before the later checks.
#[test]
fn a_fuzzed_audit_file_that_verifies_reports_the_head_of_its_hash_chain() {
    let state = state_after(&log());
    let page = state.audit().page(0);
    let header = Header::new("00112233445566778899aabbccddeeff".to_owned(), 1, page.base).to_line();
    let plain: String = page.records.iter().map(|record| serde_json::to_string(record).unwrap() + "\n").collect();
    let mut head = page.base;
    let chained = page.records.iter().map(|record| {
        head = head.after(record);
        record_line(record, &head)
    });
    let seeds = [header.clone() + &chained.collect::<String>(), plain].map(String::into_bytes);
    Fuzz::new("audit-file").seeds(seeds).dictionary(&["\"duties\":", "\"attesters\":[", "\"number\":0", "\n"]).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let mut check = AuditCheck::default();
        if check.add_segment(&text).is_ok() {
            let (head, whole) = crate::state::audit::file::find_segment_end(&text).unwrap();
            assert_eq!((head, whole == text.len()), (check.summary().head, !check.summary().torn));
            check.compare_with_replica(&check).unwrap();
        }
        let (mut segment, mut head) = (header.clone(), page.base);
        for record in text.lines().filter_map(|line| serde_json::from_str::<AuditRecord>(line).ok()) {
            let record = AuditRecord { number: head.count, ..record };
            head = head.after(&record);
            segment.push_str(&record_line(&record, &head));
        }
        let mut check = AuditCheck::default();
        if check.add_segment(&segment).is_ok() {
            assert_eq!((check.summary().head, check.summary().records), (head, head.count));
        }
    });
}

/// Returns a stored membership of replicas 1, 2 and 3, for the fuzz targets of other modules.
pub(crate) fn stored_membership() -> StoredMembership {
    StoredMembership { set_by: Some((1, 0)), membership: membership(&[1, 2, 3]) }
}

pub(crate) fn members() -> BTreeMap<RaftId, Member> {
    membership(&[1, 2, 3]).members
}
