//! The openraft type configuration, and conversions between openraft's types and this crate's own.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use openraft::entry::RaftEntry;
use openraft::errors::RaftError;
use openraft::raft::{VoteRequest, VoteResponse};
use openraft::storage::RaftStateMachine;
use serde::{Deserialize, Serialize};

use crate::membership::{Member, MembershipRecord};
use crate::primitives::chain::TermIndex;
use crate::primitives::incarnation::RaftId;
use crate::state::AppliedCommand;
use crate::state::entry::{EntryBody, LogEntry, StoredMembership};

openraft::declare_raft_types!(
    /// The openraft type configuration. It selects standard Raft with one leader per term, and keeps commands encoded until they
    /// are applied.
    pub(crate) Raft:
        D = CommandBytes,
        R = ApplyReply,
        NodeId = RaftId,
        Node = Member,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = crate::runtime::RaftRuntime,
);

pub(crate) type LogId = openraft::type_config::alias::LogIdOf<Raft>;
pub(crate) type Vote = openraft::type_config::alias::VoteOf<Raft>;
pub(crate) type RaftEntryOf = openraft::type_config::alias::EntryOf<Raft>;
pub(crate) type Membership = openraft::Membership<RaftId, Member>;
pub(crate) type RaftMembership = openraft::type_config::alias::StoredMembershipOf<Raft>;
pub(crate) type RaftSnapshot = openraft::type_config::alias::SnapshotOf<Raft, bytes::Bytes>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Raft>;

/// A command of the signing log as openraft stores and replicates it. The bytes are decoded only when the entry is applied.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CommandBytes(pub(crate) Bytes);

/// The result of applying a log entry, or `None` for an entry without a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApplyReply(pub(crate) Option<Arc<AppliedCommand>>);

impl fmt::Debug for CommandBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Display for CommandBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// A Raft vote in the form that is stored and sent, independent of openraft's types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoteRecord {
    pub(crate) term: u64,
    pub(crate) voted_for: RaftId,
    pub(crate) committed: bool,
}

impl From<&Vote> for VoteRecord {
    fn from(vote: &Vote) -> Self {
        Self { term: vote.leader_id.term, voted_for: vote.leader_id.voted_for, committed: vote.committed }
    }
}

impl VoteRecord {
    pub(crate) fn into_raft(self) -> Vote {
        if self.committed { Vote::new_committed(self.term, self.voted_for) } else { Vote::new(self.term, self.voted_for) }
    }
}

/// Passes a vote request to Raft, which considers it even if the current leader's lease has not ended. Terms and logs are
/// compared as for any other request.
pub(crate) async fn vote_despite_lease(
    raft: &openraft::Raft<Raft, impl RaftStateMachine<Raft>>,
    mut request: VoteRequest<Raft>,
) -> Result<VoteResponse<Raft>, RaftError<Raft>> {
    // openraft lifts the lease only for a request that names the voter's own current vote.
    request.leadership_transfer_from = Some(raft.with_raft_state(|state| *state.vote_ref()).await?);
    raft.vote(request).await
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

pub(crate) fn from_log_id(id: &LogId) -> TermIndex {
    (id.leader_id.term, id.index)
}

impl From<&RaftEntryOf> for LogEntry {
    fn from(entry: &RaftEntryOf) -> Self {
        let (term, index) = from_log_id(&entry.log_id);
        let body = match &entry.payload {
            openraft::EntryPayload::Blank => EntryBody::Blank,
            openraft::EntryPayload::Normal(command) => EntryBody::Command(command.0.clone()),
            openraft::EntryPayload::Membership(membership) => EntryBody::Membership(membership.into()),
        };
        Self { term, index, body }
    }
}

impl LogEntry {
    pub(crate) fn into_raft(self) -> Result<RaftEntryOf, BadMembership> {
        let payload = match self.body {
            EntryBody::Blank => openraft::EntryPayload::Blank,
            EntryBody::Command(bytes) => openraft::EntryPayload::Normal(CommandBytes(bytes)),
            EntryBody::Membership(record) => openraft::EntryPayload::Membership(record.into_raft()?),
        };
        Ok(RaftEntryOf::new(log_id(self.term, self.index), payload))
    }
}

/// An error for an invalid membership, in which a voter has no address or a configuration has no voters.
#[derive(Debug, thiserror::Error)]
#[error("not a membership: {reason}")]
pub(crate) struct BadMembership {
    reason: String,
}

impl From<&Membership> for MembershipRecord {
    fn from(membership: &Membership) -> Self {
        let members = membership.nodes().map(|(id, member)| (*id, member.clone())).collect();
        Self { configurations: membership.get_joint_config().clone(), members }
    }
}

impl MembershipRecord {
    pub(crate) fn into_raft(self) -> Result<Membership, BadMembership> {
        Membership::new(self.configurations, self.members).map_err(|error| BadMembership { reason: error.to_string() })
    }
}

impl From<&RaftMembership> for StoredMembership {
    fn from(stored: &RaftMembership) -> Self {
        Self { set_by: stored.log_id().as_ref().map(from_log_id), membership: stored.membership().into() }
    }
}

impl StoredMembership {
    pub(crate) fn into_raft(self) -> Result<RaftMembership, BadMembership> {
        let set_by = self.set_by.map(|(term, index)| log_id(term, index));
        Ok(RaftMembership::new(set_by, self.membership.into_raft()?))
    }
}
