//! Answers the requests of candidates. A replica with a working leader refuses them, so that one follower cannot depose a leader
//! that the others hear.

use openraft::errors::RaftError;
use openraft::raft::VoteRequest;

use super::{FrameServer, RaftHandle};
use crate::raft::{Raft, VoteRecord, vote_despite_lease};
use crate::transport::election_state::ElectionState;
use crate::transport::frame::{FrameResponse, VoteRequestBody};
use crate::transport::network::{id, place};

impl FrameServer {
    /// Answers whether this replica would vote for the candidate. This changes nothing, and binds it to nothing.
    pub(super) async fn pre_vote(&self, raft: &RaftHandle, asked: &VoteRequestBody) -> Result<FrameResponse, RaftError<Raft>> {
        let current = ElectionState::read(raft, &self.inner.shared).await?;
        let could_win = asked.last.map(id) >= current.last && asked.vote.into_raft() >= current.vote;
        Ok(response(&current, could_win && !current.has_working_leader()))
    }

    /// Passes a vote request to Raft, unless a leader works that has neither handed over nor campaigns itself.
    pub(super) async fn vote(&self, raft: &RaftHandle, asked: &VoteRequestBody) -> Result<FrameResponse, RaftError<Raft>> {
        let current = ElectionState::read(raft, &self.inner.shared).await?;
        if current.has_working_leader() && !asked.transfer && asked.vote.voted_for != current.vote.leader_id.voted_for {
            return Ok(response(&current, false));
        }
        let answer = vote_despite_lease(raft, VoteRequest::new(asked.vote.into_raft(), asked.last.map(id))).await?;
        let (vote, last) = (VoteRecord::from(&answer.vote), place(answer.last_log_id.as_ref()));
        Ok(FrameResponse::Vote { vote, granted: answer.vote_granted, last })
    }
}

fn response(current: &ElectionState, granted: bool) -> FrameResponse {
    FrameResponse::Vote { vote: VoteRecord::from(&current.vote), granted, last: place(current.last.as_ref()) }
}
