//! Fuzz tests for frame decoding. A peer with a member's certificate can send arbitrary bytes, while other peers are rejected
//! before decoding.

use bytes::Bytes;
use ollin_fuzz::Fuzz;
use ollin_protocol::units::{ReplicaId, Slot};

use super::frame::{
    AppendRequestBody, Appended, FrameRefusal, FrameRequest, FrameResponse, ReplicaFrame, TransferRefused, VoteRequestBody,
};
use super::inline::InlineMessage;
use super::permission::Permission;
use super::server::decode_snapshot;
use super::validation;
use crate::fuzz::{check_sealed, log, members, state_after, stored_membership, vote_policy};
use crate::membership::{EnlistRefusal, EnlistToken, MemberChanged, MemberKind, MemberRefusal, MemberRequest};
use crate::primitives::chain::{EntryHash, Position};
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;
use crate::primitives::incarnation::tests::incarnation;
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::rules::{RulesVersion, SupportedRules, UpgradeRefusal};
use crate::raft::VoteRecord;
use crate::recovery::{DurableState, MemberBootHistories, MemberBootHistory, RecoveryStatus, RollCallResponse};
use crate::state::all_rollups::tests::LATER;
use crate::state::drop_in::tests::hold;
use crate::state::entry::LogEntry;
use crate::state::holder::HoldRefusal;
use crate::state::relayed::{RelayReceipt, RelayedRequest, RollupRequest};
use crate::transport::admission::{CertificateReport, CertificateStatus};

const VOTE: VoteRecord = VoteRecord { term: 3, voted_for: RaftId::new(2), committed: true };

fn position() -> Position {
    Position { term: 3, index: 9, chain: EntryHash::from_bytes([8; 32]) }
}

fn frame<B>(body: B) -> ReplicaFrame<B> {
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

/// Returns a sample request of nearly every kind.
pub(super) fn requests() -> Vec<FrameRequest> {
    let log = log();
    let asked = || VoteRequestBody { vote: VOTE, last: Some((3, 9)), transfer: true };
    let add = MemberRequest::Add {
        replica: ReplicaId::new(4),
        address: "127.0.0.1:4".to_owned(),
        fingerprint: [4; 32],
        kind: MemberKind::Witness,
    };
    vec![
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
        FrameRequest::Snapshot { vote: VOTE, state: Bytes::from(state_after(&log).encode()) },
        FrameRequest::TransferLeader { vote: VOTE, to: RaftId::new(3), last: Some((3, 9)) },
        FrameRequest::Yield,
        FrameRequest::Report(InlineMessage::of(&[1, 0, 9]).unwrap()),
        FrameRequest::Ask(InlineMessage::of(&[1, 0, 9]).unwrap()),
        FrameRequest::Found,
        FrameRequest::Enlist { token: EnlistToken::new([5; 16]), rules: SupportedRules::BUILD },
        FrameRequest::Upgrade,
        FrameRequest::VotePolicy(vote_policy()),
        FrameRequest::Members(add),
        FrameRequest::Members(MemberRequest::Replace { old: ReplicaId::new(1), new: ReplicaId::new(4) }),
        FrameRequest::RollCall,
        FrameRequest::Program(ReleaseInfo::own(SupportedRules::BUILD)),
        FrameRequest::TakePart,
        FrameRequest::Relay(RelayedRequest::Hold(hold(9, 1, "a"))),
        FrameRequest::Relay(RollupRequest::Hold(hold(9, 1, "a"), None).on(LATER)),
        FrameRequest::Relay(RelayedRequest::HoldWithLogin(hold(9, 1, "a"), "node-1".to_owned().try_into().unwrap())),
        FrameRequest::Draft(InlineMessage::of(&[1, 0, 9]).unwrap()),
    ]
}

fn responses() -> Vec<FrameResponse> {
    let changed = MemberChanged {
        replica: ReplicaId::new(4),
        raft_id: RaftId::new(57),
        index: 60,
        voters: vec![ReplicaId::new(1)],
        already: false,
        warnings: vec![],
    };
    vec![
        FrameResponse::Hello,
        FrameResponse::Receipt(RelayReceipt { applied: position(), refusal: Some(HoldRefusal::Held) }),
        FrameResponse::Append(Appended::Conflict),
        FrameResponse::Append(Appended::HigherVote(VOTE)),
        FrameResponse::Vote { vote: VOTE, granted: true, last: Some((3, 9)) },
        FrameResponse::Snapshot { vote: VOTE },
        FrameResponse::TransferLeader(Err(TransferRefused::LogNotFlushed { expected: Some((1, 2)), actual: None })),
        FrameResponse::Refused(FrameRefusal::Duplicate { raft_id: RaftId::new(1), address: "127.0.0.1:1".to_owned() }),
        FrameResponse::Refused(FrameRefusal::Retired { id: RaftId::new(1), index: 5, later: Some(RaftId::new(7)) }),
        FrameResponse::Refused(FrameRefusal::Halted { reason: "rolled back".to_owned(), has_id: true }),
        FrameResponse::Refused(FrameRefusal::RetiredCluster { by: [9; 16] }),
        FrameResponse::Refused(FrameRefusal::NotPermitted { kind: MemberKind::Witness, right: Permission::Order }),
        FrameResponse::Report(InlineMessage::of(&[1, 0, 9]).unwrap()),
        FrameResponse::Answer(InlineMessage::of(&[1, 0, 9]).unwrap()),
        FrameResponse::Enlist(Err(EnlistRefusal::NotReserved { id: RaftId::new(9) })),
        FrameResponse::Upgrade(Err(UpgradeRefusal::Unsupported {
            version: RulesVersion::NEXT,
            lacking: vec![(ReplicaId::new(2), SupportedRules::RELEASED)],
        })),
        FrameResponse::Members(Ok(changed)),
        FrameResponse::Members(Err(MemberRefusal::Leads { replica: ReplicaId::new(1) })),
        FrameResponse::RollCall(RollCallResponse {
            boot: 5,
            boot_histories: MemberBootHistories::from([(RaftId::new(2), MemberBootHistory::default())]),
            memory: RecoveryStatus::Whole,
            durable_state: DurableState { vote: Some(VOTE), last: Some(position()) },
            heard_of_you: None,
            membership: stored_membership(),
        }),
        FrameResponse::Ready(InlineMessage::of(&[1, 0, 9]).unwrap()),
    ]
}

#[test]
fn a_fuzzed_request_frame_that_decodes_survives_a_round_trip_and_causes_no_panic() {
    Fuzz::new("request").seeds(requests().into_iter().map(|request| frame(request).encode().to_vec())).run(|bytes| {
        let Ok(frame) = ReplicaFrame::<FrameRequest>::decode(bytes) else { return };
        let written = frame.encode();
        assert_eq!(ReplicaFrame::<FrameRequest>::decode(&written).unwrap().encode(), written);
        let plausible = validation::request(&frame).is_ok();
        if let FrameRequest::Append(AppendRequestBody { vote, prev, entries, .. }) = frame.body {
            let _ = vote.into_raft();
            let first = prev.map_or(0, |(_, index)| index.saturating_add(1));
            let follow = (first..).zip(&entries).all(|(index, entry)| entry.index == index && entry.term <= vote.term);
            assert!(!plausible || follow);
            for entry in entries {
                let chain = entry.chain_after(EntryHash::default());
                let Ok(raft) = entry.into_raft() else { continue };
                assert_eq!(LogEntry::from(&raft).chain_after(EntryHash::default()), chain);
            }
        } else if let FrameRequest::Snapshot { state, .. } = frame.body {
            drop(decode_snapshot(state));
        }
    });
}

#[test]
fn a_fuzzed_response_frame_that_decodes_survives_a_round_trip() {
    Fuzz::new("response").seeds(responses().into_iter().map(|response| frame(response).encode().to_vec())).run(|bytes| {
        let Ok(frame) = ReplicaFrame::<FrameResponse>::decode(bytes) else { return };
        let written = frame.encode();
        assert_eq!(ReplicaFrame::<FrameResponse>::decode(&written).unwrap().encode(), written);
        let _ = validation::response(&frame);
        if let FrameResponse::Refused(refused) = &frame.body {
            assert!(!refused.to_string().is_empty());
        }
        if let FrameResponse::RollCall(seen) = frame.body {
            let _ = seen.membership.into_raft();
        }
    });
}

#[test]
fn a_fuzzed_certificate_report_that_decodes_survives_a_round_trip() {
    let certificate_statuses = [
        CertificateStatus::Stranger,
        CertificateStatus::Member { id: RaftId::new(1), open: true },
        CertificateStatus::Retired { id: RaftId::new(2), index: 9 },
    ];
    let seeds = certificate_statuses.map(|certificate_status| {
        checksummed::to_bytes(&CertificateReport {
            cluster: [7; 16],
            has_log: true,
            certificate_status,
            members: members(),
            set_by: Some((1, 1)),
        })
    });
    Fuzz::new("testimony").seeds(seeds).run(check_sealed::<CertificateReport>);
}
