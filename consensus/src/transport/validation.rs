//! Validates the properties of a frame that Raft assumes to hold. openraft asserts them even in release builds, and increments
//! any term or index that it is given. Without these checks, one faulty replica could crash another.

use ollin_planted::{Fault, planted};

use super::frame::{AppendRequestBody, Appended, FrameRequest, FrameResponse, ReplicaFrame};
use crate::primitives::chain::{Position, TermIndex};
use crate::primitives::incarnation::RaftId;
use crate::raft::VoteRecord;
use crate::recovery::DurableState;
use crate::state::entry::LogEntry;

/// The exclusive upper limit for terms and indexes in a frame. No real cluster reaches it, and larger values could be incremented
/// until they overflow 64 bits.
const TERM_AND_INDEX_LIMIT: u64 = 1 << 62;

/// The reason why a frame is invalid, regardless of the receiver's state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum InvalidFrame {
    #[error("a term or index of {number}, expected less than {TERM_AND_INDEX_LIMIT}")]
    TooFar { number: u64 },
    #[error("found entry {found}, expected entry {expected}")]
    Hole { found: u64, expected: u64 },
    #[error("an entry of term {found} behind one of term {before}")]
    Term { found: u64, before: u64 },
    #[error("entries of term {entry} under a vote of term {vote}")]
    Vote { entry: u64, vote: u64 },
    #[error("{from} sent a leader's request, but its vote for term {term} names {voted_for} (elected: {committed})")]
    NotLeader { from: RaftId, term: u64, voted_for: RaftId, committed: bool },
}

/// Validates the terms, indexes and entries in a request frame.
pub(super) fn request(frame: &ReplicaFrame<FrameRequest>) -> Result<(), InvalidFrame> {
    head(frame)?;
    if let FrameRequest::Append(AppendRequestBody { vote, prev, entries, commit, .. }) = &frame.body {
        check_limit([vote.term].into_iter().chain(place(*commit)))?;
        leads(frame.from, vote)?;
        append(vote, *prev, entries)?;
    }
    if let FrameRequest::Vote(asked) | FrameRequest::PreVote(asked) = &frame.body {
        check_limit([asked.vote.term].into_iter().chain(place(asked.last)))?;
    }
    if let FrameRequest::Snapshot { vote, .. } = &frame.body {
        check_limit([vote.term])?;
        leads(frame.from, vote)?;
    }
    if let FrameRequest::TransferLeader { vote, last, .. } = &frame.body {
        check_limit([vote.term].into_iter().chain(place(*last)))?;
    }
    Ok(())
}

/// Validates a snapshot that ends at `last`. Its term must not be later than the sending leader's term.
pub(super) fn snapshot(vote: &VoteRecord, last: Option<TermIndex>) -> Result<(), InvalidFrame> {
    append(vote, last, &[])
}

/// Checks that `vote` names the sender as the elected leader. Only a leader may send entries or snapshots.
fn leads(from: RaftId, vote: &VoteRecord) -> Result<(), InvalidFrame> {
    let VoteRecord { term, voted_for, committed } = *vote;
    if committed && voted_for == from { Ok(()) } else { Err(InvalidFrame::NotLeader { from, term, voted_for, committed }) }
}

/// Validates the terms and indexes in a response frame.
pub(super) fn response(frame: &ReplicaFrame<FrameResponse>) -> Result<(), InvalidFrame> {
    head(frame)?;
    if let FrameResponse::Append(Appended::HigherVote(vote)) | FrameResponse::Snapshot { vote } = &frame.body {
        check_limit([vote.term])?;
    }
    if let FrameResponse::Vote { vote, last, .. } = &frame.body {
        check_limit([vote.term].into_iter().chain(place(*last)))?;
    }
    if let FrameResponse::RollCall(seen) = &frame.body {
        let heard = seen.heard_of_you.iter().flat_map(durable_state);
        check_limit(durable_state(&seen.durable_state).into_iter().chain(heard).chain(place(seen.membership.set_by)))?;
    }
    Ok(())
}

fn head<B>(frame: &ReplicaFrame<B>) -> Result<(), InvalidFrame> {
    check_limit(frame.last.iter().flat_map(position).chain(durable_state(&frame.durable_state)))
}

/// Checks that the entries follow `prev` without gaps, that their terms never decrease, and that no term is later than the
/// sending leader's term.
fn append(vote: &VoteRecord, prev: Option<TermIndex>, entries: &[LogEntry]) -> Result<(), InvalidFrame> {
    check_limit(place(prev))?;
    let (mut term, mut expected) = prev.map_or((0, 0), |(term, index)| (term, index.saturating_add(1)));
    for entry in entries {
        check_limit([entry.term, entry.index])?;
        if entry.index != expected && !planted(Fault::HoleServed) {
            return Err(InvalidFrame::Hole { found: entry.index, expected });
        }
        if entry.term < term {
            return Err(InvalidFrame::Term { found: entry.term, before: term });
        }
        (term, expected) = (entry.term, entry.index.saturating_add(1));
    }
    if term > vote.term { Err(InvalidFrame::Vote { entry: term, vote: vote.term }) } else { Ok(()) }
}

fn check_limit(numbers: impl IntoIterator<Item = u64>) -> Result<(), InvalidFrame> {
    numbers
        .into_iter()
        .find(|number| *number >= TERM_AND_INDEX_LIMIT)
        .map_or(Ok(()), |number| Err(InvalidFrame::TooFar { number }))
}

fn place(place: Option<TermIndex>) -> impl Iterator<Item = u64> {
    place.into_iter().flat_map(|(term, index)| [term, index])
}

fn position(position: &Position) -> [u64; 2] {
    [position.term, position.index]
}

fn durable_state(durable_state: &DurableState) -> Vec<u64> {
    let vote = durable_state.vote.iter().map(|vote| vote.term);
    vote.chain(durable_state.last.iter().flat_map(position)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::entry::EntryBody;

    const VOTE: VoteRecord = VoteRecord { term: 5, voted_for: RaftId::new(1), committed: true };

    fn entries(places: &[TermIndex]) -> Vec<LogEntry> {
        places.iter().map(|(term, index)| LogEntry { term: *term, index: *index, body: EntryBody::Blank }).collect()
    }

    #[test]
    fn frame_validation_refuses_index_gaps_and_impossible_terms_or_indexes() {
        let check = |prev, places: &[TermIndex]| append(&VOTE, prev, &entries(places));
        assert_eq!(check(None, &[]), Ok(()));
        assert_eq!(check(None, &[(1, 0), (1, 1), (5, 2)]), Ok(()));
        assert_eq!(check(Some((4, 9)), &[(4, 10), (5, 11)]), Ok(()));
        assert_eq!(check(None, &[(1, 1)]), Err(InvalidFrame::Hole { found: 1, expected: 0 }));
        assert_eq!(check(Some((4, 9)), &[(4, 10), (4, 12)]), Err(InvalidFrame::Hole { found: 12, expected: 11 }));
        assert_eq!(check(Some((4, 9)), &[(4, 10), (4, 10)]), Err(InvalidFrame::Hole { found: 10, expected: 11 }));
        assert_eq!(check(Some((4, 9)), &[(3, 10)]), Err(InvalidFrame::Term { found: 3, before: 4 }));
        assert_eq!(check(Some((4, 9)), &[(6, 10)]), Err(InvalidFrame::Vote { entry: 6, vote: 5 }));
        assert_eq!(check(Some((6, 9)), &[]), Err(InvalidFrame::Vote { entry: 6, vote: 5 }));
        assert_eq!(check(Some((4, u64::MAX)), &[]), Err(InvalidFrame::TooFar { number: u64::MAX }));
        assert_eq!(snapshot(&VOTE, Some((5, 9))), Ok(()));
        assert_eq!(snapshot(&VOTE, Some((6, 9))), Err(InvalidFrame::Vote { entry: 6, vote: 5 }));
    }
}
