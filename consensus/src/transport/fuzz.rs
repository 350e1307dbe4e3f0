//! Fuzz tests for frame decoding. A peer with a member's certificate can send arbitrary bytes, while other peers are rejected
//! before decoding.

use bytes::Bytes;
use ollin_fuzz::Fuzz;
use ollin_protocol::units::{ReplicaId, Slot};

use super::frame::{AppendAsked, Appended, Frame, Refused, Request, Response, TransferRefused, VoteAsked};
use super::inline::Inline;
use super::plausible;
use super::right::Right;
use super::server::announced;
use crate::admission::{Standing, Testimony};
use crate::chain::{Chain, Position};
use crate::entry::Entry;
use crate::fuzz::{check_sealed, log, members, state_after, stored_membership};
use crate::holder::HoldRefusal;
use crate::incarnation::RaftId;
use crate::incarnation::tests::incarnation;
use crate::membership::{EnlistRefusal, EnlistToken, MemberChanged, MemberKind, MemberOrder, MemberRefusal};
use crate::program::Program;
use crate::raft::VoteRecord;
use crate::recovery::{Memory, Promise, Seen, Succession, Successions};
use crate::relayed::{Receipt, Relayed};
use crate::rules::{RulesVersion, Supported, UpgradeRefusal};
use crate::sealed;
use crate::state::drop_in::tests::hold;

const VOTE: VoteRecord = VoteRecord { term: 3, voted_for: RaftId::new(2), committed: true };

fn position() -> Position {
    Position { term: 3, index: 9, chain: Chain::from_bytes([8; 32]) }
}

fn frame<B>(body: B) -> Frame<B> {
    Frame {
        cluster: [7; 16],
        from: RaftId::new(1),
        to: RaftId::new(2),
        boot: u64::MAX,
        last: Some(position()),
        memory: Memory::Doubtful,
        demands: vec![incarnation(1, 11)],
        begun: Slot::new(40),
        promise: Promise { vote: Some(VOTE), last: Some(position()) },
        body,
    }
}

/// Returns a sample request of nearly every kind.
pub(super) fn requests() -> Vec<Request> {
    let log = log();
    let asked = || VoteAsked { vote: VOTE, last: Some((3, 9)), transfer: true };
    let add = MemberOrder::Add {
        replica: ReplicaId::new(4),
        address: "127.0.0.1:4".to_owned(),
        fingerprint: [4; 32],
        kind: MemberKind::Witness,
    };
    vec![
        Request::Hello,
        Request::Append(AppendAsked {
            vote: VOTE,
            prev: Some((1, 0)),
            prev_chain: Some(Chain::from_bytes([2; 32])),
            entries: log[1..].to_vec(),
            commit: Some((1, 3)),
            follows: true,
        }),
        Request::Vote(asked()),
        Request::PreVote(asked()),
        Request::Snapshot { vote: VOTE, state: Bytes::from(state_after(&log).encode()) },
        Request::TransferLeader { vote: VOTE, to: RaftId::new(3), last: Some((3, 9)) },
        Request::Yield,
        Request::Report(Inline::of(&[1, 0, 9]).unwrap()),
        Request::Ask(Inline::of(&[1, 0, 9]).unwrap()),
        Request::Found,
        Request::Enlist { token: EnlistToken::new([5; 16]), rules: Supported::BUILD },
        Request::Upgrade,
        Request::Members(add),
        Request::Members(MemberOrder::Replace { old: ReplicaId::new(1), new: ReplicaId::new(4) }),
        Request::RollCall,
        Request::Program(Program::own(Supported::BUILD)),
        Request::TakePart,
        Request::Relay(Relayed::Hold(hold(9, 1, "a"))),
        Request::Draft(Inline::of(&[1, 0, 9]).unwrap()),
    ]
}

fn responses() -> Vec<Response> {
    let changed = MemberChanged {
        replica: ReplicaId::new(4),
        raft_id: RaftId::new(57),
        index: 60,
        voters: vec![ReplicaId::new(1)],
        already: false,
        warnings: vec![],
    };
    vec![
        Response::Hello,
        Response::Receipt(Receipt { applied: position(), refusal: Some(HoldRefusal::Held) }),
        Response::Append(Appended::Conflict),
        Response::Append(Appended::HigherVote(VOTE)),
        Response::Vote { vote: VOTE, granted: true, last: Some((3, 9)) },
        Response::Snapshot { vote: VOTE },
        Response::TransferLeader(Err(TransferRefused::LogNotFlushed { expected: Some((1, 2)), actual: None })),
        Response::Refused(Refused::Duplicate { raft_id: RaftId::new(1), address: "127.0.0.1:1".to_owned() }),
        Response::Refused(Refused::Retired { id: RaftId::new(1), index: 5, later: Some(RaftId::new(7)) }),
        Response::Refused(Refused::Halted { reason: "rolled back".to_owned(), has_id: true }),
        Response::Refused(Refused::RetiredCluster { by: [9; 16] }),
        Response::Refused(Refused::NotPermitted { kind: MemberKind::Witness, right: Right::Order }),
        Response::Report(Inline::of(&[1, 0, 9]).unwrap()),
        Response::Answer(Inline::of(&[1, 0, 9]).unwrap()),
        Response::Enlist(Err(EnlistRefusal::NotReserved { id: RaftId::new(9) })),
        Response::Upgrade(Err(UpgradeRefusal::Unsupported {
            version: RulesVersion::NEXT,
            lacking: vec![(ReplicaId::new(2), Supported::RELEASED)],
        })),
        Response::Members(Ok(changed)),
        Response::Members(Err(MemberRefusal::Leads { replica: ReplicaId::new(1) })),
        Response::RollCall(Seen {
            boot: 5,
            successions: Successions::from([(RaftId::new(2), Succession::default())]),
            memory: Memory::Whole,
            promise: Promise { vote: Some(VOTE), last: Some(position()) },
            heard_of_you: None,
            membership: stored_membership(),
        }),
        Response::Ready(Inline::of(&[1, 0, 9]).unwrap()),
    ]
}

#[test]
fn requests_that_are_accepted_are_read_as_they_are_written_and_nothing_in_them_panics() {
    Fuzz::new("request").seeds(requests().into_iter().map(|request| frame(request).encode().to_vec())).run(|bytes| {
        let Ok(frame) = Frame::<Request>::decode(bytes) else { return };
        let written = frame.encode();
        assert_eq!(Frame::<Request>::decode(&written).unwrap().encode(), written);
        let plausible = plausible::request(&frame).is_ok();
        if let Request::Append(AppendAsked { vote, prev, entries, .. }) = frame.body {
            let _ = vote.into_raft();
            let first = prev.map_or(0, |(_, index)| index.saturating_add(1));
            let follow = (first..).zip(&entries).all(|(index, entry)| entry.index == index && entry.term <= vote.term);
            assert!(!plausible || follow);
            for entry in entries {
                let chain = entry.chain_after(Chain::default());
                let Ok(raft) = entry.into_raft() else { continue };
                assert_eq!(Entry::from(&raft).chain_after(Chain::default()), chain);
            }
        } else if let Request::Snapshot { state, .. } = frame.body {
            drop(announced(state));
        }
    });
}

#[test]
fn answers_that_are_accepted_are_read_as_they_are_written() {
    Fuzz::new("response").seeds(responses().into_iter().map(|response| frame(response).encode().to_vec())).run(|bytes| {
        let Ok(frame) = Frame::<Response>::decode(bytes) else { return };
        let written = frame.encode();
        assert_eq!(Frame::<Response>::decode(&written).unwrap().encode(), written);
        let _ = plausible::response(&frame);
        if let Response::Refused(refused) = &frame.body {
            assert!(!refused.to_string().is_empty());
        }
        if let Response::RollCall(seen) = frame.body {
            let _ = seen.membership.into_raft();
        }
    });
}

#[test]
fn testimonies_that_are_accepted_are_read_as_they_are_written() {
    let standings = [
        Standing::Stranger,
        Standing::Member { id: RaftId::new(1), open: true },
        Standing::Retired { id: RaftId::new(2), index: 9 },
    ];
    let seeds = standings.map(|standing| {
        sealed::to_bytes(&Testimony { cluster: [7; 16], has_log: true, standing, members: members(), set_by: Some((1, 1)) })
    });
    Fuzz::new("testimony").seeds(seeds).run(check_sealed::<Testimony>);
}
