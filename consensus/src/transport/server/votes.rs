//! Answers the requests of candidates. A replica with a working leader refuses them, so that one follower cannot depose a leader
//! that the others hear.

use openraft::errors::RaftError;
use openraft::raft::VoteRequest;

use super::{FrameServer, RaftHandle};
use crate::raft::{Raft, VoteRecord, vote_despite_lease};
use crate::transport::frame::{FrameResponse, VoteRequestBody};
use crate::transport::network::{id, place};
use crate::transport::standing::Standing;

impl FrameServer {
    /// Answers whether this replica would vote for the candidate. This changes nothing, and binds it to nothing.
    pub(super) async fn pre_vote(&self, raft: &RaftHandle, asked: &VoteRequestBody) -> Result<FrameResponse, RaftError<Raft>> {
        let standing = Standing::read(raft, &self.inner.shared).await?;
        let could_win = asked.last.map(id) >= standing.last && asked.vote.into_raft() >= standing.vote;
        Ok(response(&standing, could_win && !standing.has_working_leader()))
    }

    /// Passes a vote request to Raft, unless a leader works that has neither handed over nor campaigns itself.
    pub(super) async fn vote(&self, raft: &RaftHandle, asked: &VoteRequestBody) -> Result<FrameResponse, RaftError<Raft>> {
        let standing = Standing::read(raft, &self.inner.shared).await?;
        if standing.has_working_leader() && !asked.transfer && asked.vote.voted_for != standing.vote.leader_id.voted_for {
            return Ok(response(&standing, false));
        }
        let answer = vote_despite_lease(raft, VoteRequest::new(asked.vote.into_raft(), asked.last.map(id))).await?;
        let (vote, last) = (VoteRecord::from(&answer.vote), place(answer.last_log_id.as_ref()));
        Ok(FrameResponse::Vote { vote, granted: answer.vote_granted, last })
    }
}

fn response(standing: &Standing, granted: bool) -> FrameResponse {
    FrameResponse::Vote { vote: VoteRecord::from(&standing.vote), granted, last: place(standing.last.as_ref()) }
}
