//! A sample of each request, response and refusal that the previous release knows, and the test that their bytes stay the same.
//!
//! `samples.txt` has the bytes as that release wrote them, in hexadecimal and in the order of the samples. A replica cannot run beside
//! it if one of them changes. Append the samples of new variants once they are released.

use alloy_primitives::{Address, B256};
use bytes::Bytes;
use ollin_guard::{CommandRejection, ForeignSignature, Refusal, SetupPhase, Sighting, Usage};
use ollin_protocol::official::Family;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{ReplicaId, Slot};

use super::frame::{
    AppendRequestBody, Appended, FrameRefusal, FrameRequest, FrameResponse, ReplicaFrame, TransferRefused, VoteRequestBody,
};
use super::inline::InlineMessage;
use super::permission::Permission;
use crate::fuzz::{log, state_after, stored_membership, vote_policy};
use crate::membership::{EnlistRefusal, EnlistToken, MemberChanged, MemberKind, MemberRefusal, MemberRequest};
use crate::primitives::chain::{EntryHash, Position};
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;
use crate::primitives::incarnation::tests::incarnation;
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::rules::{RulesVersion, SupportedRules, UpgradeRefusal, Upgraded};
use crate::primitives::seen_signature::SeenSignature;
use crate::raft::VoteRecord;
use crate::recovery::{DurableState, MemberBootHistories, MemberBootHistory, RecoveryStatus, RollCallResponse};
use crate::state::all_rollups::tests::LATER;
use crate::state::drop_in::tests::{duty, hold, root, word};
use crate::state::holder::{DropInRefusal, HoldRefusal};
use crate::state::proposal_stop::ForeignAttestation;
use crate::state::relayed::{RelayReceipt, RelayedRequest, RollupRequest};
use crate::state::rollup_state::RollupKey;
use crate::state::votes::VotePolicyRefusal;

const VOTE: VoteRecord = VoteRecord { term: 3, voted_for: RaftId::new(2), committed: true };
const REPLICA: ReplicaId = ReplicaId::new(4);
const RAFT_ID: RaftId = RaftId::new(57);
const ATTESTER: Address = Address::repeat_byte(1);
const SLOT: Slot = Slot::new(8);

fn position() -> Position {
    Position { term: 3, index: 9, chain: EntryHash::from_bytes([8; 32]) }
}

fn inline() -> InlineMessage {
    InlineMessage::of(&[1, 0, 9]).unwrap()
}

fn signature() -> Signature {
    Signature::new(B256::repeat_byte(1), B256::repeat_byte(2), 27).unwrap()
}

/// Returns rules that do not change with this release.
fn rules() -> SupportedRules {
    checksummed::from_bytes(&[1, 6]).unwrap()
}

fn release() -> ReleaseInfo {
    ReleaseInfo { version: Some("0.8.0".to_owned()), rules: rules() }
}

pub(super) fn frame<B>(body: B) -> ReplicaFrame<B> {
    ReplicaFrame {
        cluster: [7; 16],
        from: RaftId::new(1),
        to: RaftId::new(2),
        boot: u64::MAX,
        last: Some(position()),
        memory: RecoveryStatus::Doubtful,
        demands: vec![incarnation(1, 11)],
        begun: Slot::new(40),
        durable_state: DurableState { vote: Some(VOTE), last: Some(position()) },
        body,
    }
}

pub(super) fn requests() -> Vec<FrameRequest> {
    // The tests of the snapshots pin the other entries.
    let log = &log()[..6];
    let asked = || VoteRequestBody { vote: VOTE, last: Some((3, 9)), transfer: true };
    let evidence = ForeignSignature { duty: duty(9), root: root(1), seen: Sighting::Gossip };
    // The constructor would refuse this signature.
    let seen: SeenSignature = checksummed::from_bytes(&checksummed::to_bytes(&(evidence, signature()))).unwrap();
    let mut requests = vec![
        FrameRequest::Hello,
        FrameRequest::Append(AppendRequestBody {
            vote: VOTE,
            prev: Some((1, 0)),
            prev_chain: Some(EntryHash::from_bytes([2; 32])),
            entries: log[1..].to_vec(),
            commit: Some((1, 3)),
            follows: true,
        }),
        FrameRequest::Vote(asked()),
        FrameRequest::PreVote(asked()),
        FrameRequest::Snapshot { vote: VOTE, state: Bytes::from(state_after(&log[..2]).encode()) },
        FrameRequest::TransferLeader { vote: VOTE, to: RaftId::new(3), last: Some((3, 9)) },
        FrameRequest::Yield,
        FrameRequest::Report(inline()),
        FrameRequest::Ask(inline()),
        FrameRequest::Found,
        FrameRequest::Enlist { token: EnlistToken::new([5; 16]), rules: rules() },
        FrameRequest::RollCall,
        FrameRequest::TakePart,
        FrameRequest::Evidence(seen),
        FrameRequest::Upgrade,
        FrameRequest::Draft(inline()),
        FrameRequest::Identify,
        FrameRequest::Program(release()),
        FrameRequest::VotePolicy(vote_policy()),
        FrameRequest::Relay(RelayedRequest::Position),
    ];
    requests.extend(member_requests().into_iter().map(FrameRequest::Members));
    for rollup in [RollupKey::First, LATER] {
        requests.extend(rollup_requests().into_iter().map(|request| FrameRequest::Relay(request.on(rollup))));
    }
    requests
}

fn member_requests() -> Vec<MemberRequest> {
    let address = || "127.0.0.1:4".to_owned();
    vec![
        MemberRequest::Add { replica: REPLICA, address: address(), fingerprint: [4; 32], kind: MemberKind::Witness },
        MemberRequest::Renew { replica: REPLICA },
        MemberRequest::Promote { replica: REPLICA },
        MemberRequest::Demote { replica: REPLICA },
        MemberRequest::Remove { replica: REPLICA },
        MemberRequest::Replace { old: ReplicaId::new(1), new: REPLICA },
        MemberRequest::Move { replica: REPLICA, address: address() },
    ]
}

fn rollup_requests() -> Vec<RollupRequest> {
    vec![
        RollupRequest::Hold(hold(9, 1, "a"), None),
        RollupRequest::Hold(hold(9, 1, "a"), Some(word("node-1"))),
        RollupRequest::GiveBack { duty: duty(9), token: word("a") },
        RollupRequest::Update { duty: duty(9), root: root(1), signature: signature() },
        RollupRequest::Signature { duty: duty(9), root: root(1), signature: signature() },
    ]
}

pub(super) fn responses() -> Vec<FrameResponse> {
    let changed = MemberChanged {
        replica: REPLICA,
        raft_id: RAFT_ID,
        index: 60,
        voters: vec![ReplicaId::new(1)],
        already: false,
        warnings: vec!["even".to_owned()],
    };
    let receipt = |refusal| FrameResponse::Receipt(RelayReceipt { applied: position(), refusal });
    let mut responses = vec![
        FrameResponse::Hello,
        FrameResponse::Append(Appended::Success),
        FrameResponse::Append(Appended::Conflict),
        FrameResponse::Append(Appended::HigherVote(VOTE)),
        FrameResponse::Vote { vote: VOTE, granted: true, last: Some((3, 9)) },
        FrameResponse::Snapshot { vote: VOTE },
        FrameResponse::TransferLeader(Ok(())),
        FrameResponse::TransferLeader(Err(TransferRefused::VoteChanged {
            expected: VOTE,
            actual: VoteRecord { term: 4, ..VOTE },
        })),
        FrameResponse::TransferLeader(Err(TransferRefused::LogNotFlushed { expected: Some((1, 2)), actual: None })),
        FrameResponse::Yield,
        FrameResponse::Report(inline()),
        FrameResponse::Answer(inline()),
        FrameResponse::Found,
        FrameResponse::Enlist(Ok(())),
        FrameResponse::Enlist(Err(EnlistRefusal::Taken { id: RAFT_ID, replica: REPLICA })),
        FrameResponse::Enlist(Err(EnlistRefusal::Rules { version: RulesVersion::VOTES, supported: rules() })),
        FrameResponse::Enlist(Err(EnlistRefusal::NotReserved { id: RAFT_ID })),
        FrameResponse::Members(Ok(changed)),
        FrameResponse::RollCall(RollCallResponse {
            boot: 5,
            boot_histories: MemberBootHistories::from([(RaftId::new(2), MemberBootHistory::default())]),
            memory: RecoveryStatus::Whole,
            durable_state: DurableState { vote: Some(VOTE), last: Some(position()) },
            heard_of_you: None,
            membership: stored_membership(),
        }),
        FrameResponse::Evidence(Ok(())),
        FrameResponse::Upgrade(Ok(Upgraded { version: RulesVersion::ROLLUPS, already: false })),
        FrameResponse::Ready(inline()),
        FrameResponse::Unknown,
        FrameResponse::Program(release()),
        receipt(None),
        FrameResponse::VotePolicy(Ok(())),
        FrameResponse::VotePolicy(Err(VotePolicyRefusal::Rules { version: RulesVersion::GOSSIP })),
        FrameResponse::VotePolicy(Err(VotePolicyRefusal::TooManyValidators { count: 300 })),
    ];
    responses.extend(frame_refusals().into_iter().map(FrameResponse::Refused));
    responses.extend(member_refusals().into_iter().map(|refusal| FrameResponse::Members(Err(refusal))));
    responses.extend(upgrade_refusals().into_iter().map(|refusal| FrameResponse::Upgrade(Err(refusal))));
    responses.extend(hold_refusals().into_iter().map(Some).map(receipt));
    responses.extend(command_rejections().into_iter().map(|rejection| FrameResponse::Evidence(Err(rejection))));
    responses
}

fn frame_refusals() -> Vec<FrameRefusal> {
    let reason = || "why".to_owned();
    let mut refusals = vec![
        FrameRefusal::Cluster,
        FrameRefusal::Recipient { raft_id: RAFT_ID },
        FrameRefusal::Sender,
        FrameRefusal::Duplicate { raft_id: RAFT_ID, address: "127.0.0.1:1".to_owned() },
        FrameRefusal::Diverged { term: 3, index: 9 },
        FrameRefusal::NotServing { reason: reason() },
        FrameRefusal::Superseded { id: RAFT_ID, boot: 5 },
        FrameRefusal::Unconfirmed { raft_id: RAFT_ID },
        FrameRefusal::Request { reason: reason() },
        FrameRefusal::RetiredCluster { by: [9; 16] },
        FrameRefusal::Retired { id: RAFT_ID, index: 5, later: Some(RaftId::new(7)) },
        FrameRefusal::Halted { reason: reason(), has_id: true },
    ];
    let rights = [Permission::Status, Permission::Consensus, Permission::Claim, Permission::Order];
    refusals.extend(rights.map(|right| FrameRefusal::NotPermitted { kind: MemberKind::Witness, right }));
    refusals
}

fn member_refusals() -> Vec<MemberRefusal> {
    let (replica, raft_id, others) = (REPLICA, RAFT_ID, || vec![ReplicaId::new(1), ReplicaId::new(2)]);
    let address = || "127.0.0.1:4".to_owned();
    vec![
        MemberRefusal::Sealed,
        MemberRefusal::UnderWay,
        MemberRefusal::Unknown { replica, members: others() },
        MemberRefusal::Exists { replica, address: address() },
        MemberRefusal::Shared { other: replica, what: "address".to_owned(), value: address() },
        MemberRefusal::Address { found: address() },
        MemberRefusal::Voter { replica },
        MemberRefusal::Learner { replica },
        MemberRefusal::Renewed { replica, raft_id },
        MemberRefusal::Alive { replica, raft_id },
        MemberRefusal::Recent { replica, raft_id },
        MemberRefusal::Recovering { replica, raft_id },
        MemberRefusal::InDoubt { replica, reason: "why".to_owned() },
        MemberRefusal::Lags { replica, behind: Some(70), limit: 64 },
        MemberRefusal::QuorumLost { voters: others(), present: vec![replica], needed: 2 },
        MemberRefusal::LastVoter { replica },
        MemberRefusal::Witnesses { witnesses: 2, voters: 3 },
        MemberRefusal::FromWitness { replica },
        MemberRefusal::Leads { replica },
        MemberRefusal::Itself { replica },
        MemberRefusal::NotThere { replica, address: address() },
        MemberRefusal::RunsTwice { replica, address: address() },
    ]
}

fn upgrade_refusals() -> Vec<UpgradeRefusal> {
    vec![
        UpgradeRefusal::Sealed,
        UpgradeRefusal::UnderWay,
        UpgradeRefusal::Unsupported { version: RulesVersion::ROLLUPS.next(), lacking: vec![(REPLICA, rules())] },
        UpgradeRefusal::Unheard { replicas: vec![REPLICA] },
        UpgradeRefusal::FromWitness { replica: REPLICA },
        UpgradeRefusal::NoMembers { reason: "why".to_owned() },
    ]
}

fn hold_refusals() -> Vec<HoldRefusal> {
    let (duty, attester) = (duty(9), ATTESTER);
    let of_guard = [
        Refusal::Conflict { duty, bound: root(1), requested: root(2), payload: Some(vec![3]) },
        Refusal::BelowFloor { duty, floor: SLOT },
        Refusal::BelowWatermark { duty, watermark: SLOT },
        Refusal::Unbound { attester },
        Refusal::OtherUsage { attester, bound: Usage::Native, requested: Usage::DropIn },
        Refusal::Frozen { attester },
        Refusal::Released { attester, last_slot: SLOT },
        Refusal::Sealed,
        Refusal::Closed { duty, closed: SLOT },
        Refusal::Thawed { duty, thawed: SLOT },
    ];
    let mut refusals = vec![
        HoldRefusal::OtherRoot,
        HoldRefusal::SameHash { other: duty },
        HoldRefusal::Held,
        HoldRefusal::Unclaimed,
        HoldRefusal::TooEarly { slot: duty.slot, horizon: Some(SLOT) },
        HoldRefusal::Rejected(Box::new(CommandRejection::NoAttesters)),
        HoldRefusal::DropIn(DropInRefusal::Rules { version: RulesVersion::FIRST }),
        HoldRefusal::DropIn(DropInRefusal::NoFamily),
        HoldRefusal::DropIn(DropInRefusal::OtherFamily { bound: Family::V4, requested: Family::V5 }),
    ];
    refusals.extend(of_guard.map(|refusal| HoldRefusal::Guard(Box::new(refusal))));
    refusals
}

fn command_rejections() -> Vec<CommandRejection> {
    let (other, duty, attester) = (duty(10), duty(9), ATTESTER);
    let (claim, count, bytes, limit) = (1, 20, 30, 4);
    vec![
        CommandRejection::OutOfOrder { phase: SetupPhase::Open },
        CommandRejection::NoAttesters,
        CommandRejection::TooManyAttesters { count, limit },
        CommandRejection::Unbound { attester },
        CommandRejection::AlreadyBound { attester },
        CommandRejection::Released { attester, last_slot: SLOT },
        CommandRejection::BoundLater { attester, bound_slot: duty.slot, last_slot: SLOT },
        CommandRejection::ImportConflict { duty, first: root(1), second: root(2) },
        CommandRejection::ImportTooLarge { count, limit },
        CommandRejection::ClaimCount { count, limit },
        CommandRejection::DutyCount { claim, count, limit },
        CommandRejection::PayloadSize { claim, bytes, limit },
        CommandRejection::CommandPayloadSize { bytes, limit },
        CommandRejection::MixedBatch { claim, first: duty, other },
        CommandRejection::Full { live: 3, asked: 2, limit },
        CommandRejection::NotForeign { duty },
        CommandRejection::NoEvidence { duty, floor: SLOT },
        CommandRejection::NotFrozen { attester },
        CommandRejection::Reason { bytes, limit },
        CommandRejection::ImportBeyondStopLine { duty, stop_line: SLOT },
        CommandRejection::OtherEvidence { attester, slot: duty.slot, answered: SLOT },
        CommandRejection::TooManyKnownAttesters { count, limit },
    ]
}

fn variants_of_release_0_9_0() -> (FrameRequest, FrameResponse) {
    let evidence = ForeignSignature { duty: duty(9), root: root(1), seen: Sighting::Gossip };
    let stop = RelayedRequest::StopProposals(ForeignAttestation { rollup: Address::repeat_byte(2), evidence });
    let refusal = Some(HoldRefusal::ProposalsStopped { attester: ATTESTER });
    (FrameRequest::Relay(stop), FrameResponse::Receipt(RelayReceipt { applied: position(), refusal }))
}

#[test]
fn frames_keep_the_bytes_of_the_previous_release() {
    let mut samples = vec![("a whole frame".to_owned(), frame(FrameRequest::Hello).encode().to_vec())];
    samples.extend(requests().iter().map(|request| (format!("{request:?}"), checksummed::to_bytes(request))));
    samples.extend(responses().iter().map(|response| (format!("{response:?}"), checksummed::to_bytes(response))));
    let (request, response) = variants_of_release_0_9_0();
    samples.push((format!("{request:?}"), checksummed::to_bytes(&request)));
    samples.push((format!("{response:?}"), checksummed::to_bytes(&response)));
    let recorded = Vec::from_iter(include_str!("samples.txt").lines());
    assert_eq!(samples.len(), recorded.len());
    for ((sample, bytes), recorded) in samples.iter().zip(recorded) {
        assert_eq!(hex::encode(bytes), recorded, "{sample}");
    }
}
