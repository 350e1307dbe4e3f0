//! The wire format of the messages between replicas. A frame is a version byte followed by a postcard encoding of this crate's
//! own types.

use bytes::Bytes;
use ollin_guard::CommandRejection;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::inline::InlineMessage;
use super::permission::Permission;
use crate::membership::{EnlistRefusal, EnlistToken, MemberChanged, MemberKind, MemberRefusal, MemberRequest};
use crate::primitives::chain::{EntryHash, Position, TermIndex};
use crate::primitives::checksummed::{self, ChecksummedError};
use crate::primitives::incarnation::{Incarnation, RaftId};
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::rules::{SupportedRules, UpgradeRefusal, Upgraded};
use crate::primitives::seen_signature::SeenSignature;
use crate::raft::VoteRecord;
use crate::recovery::{DurableState, RecoveryStatus, RollCallResponse, SenderReport};
use crate::state::entry::LogEntry;
use crate::state::relayed::{RelayReceipt, RelayedRequest};
use crate::state::votes::{VotePolicy, VotePolicyRefusal};

/// The version of the frame format. Appending a request variant does not need a new version, because an older release refuses
/// only that request.
pub const FRAME_VERSION: u8 = 10;

/// A request or response, with the sender's identity and recovery state. A frame addressed to another cluster or replica is
/// refused.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaFrame<B> {
    pub(crate) cluster: [u8; 16],
    pub(crate) from: RaftId,
    pub(crate) to: RaftId,
    /// The boot nonce of the sending process (safety rule R8).
    pub(crate) boot: u64,
    /// The sender's last log entry, with its chain hash (safety rule R2).
    pub(crate) last: Option<Position>,
    /// The sender's recovery status (safety rules R6, R7).
    pub(crate) memory: RecoveryStatus,
    /// The open demands to close slots that the sender knows of, each identified by the doubtful process that made it.
    pub(crate) demands: Vec<Incarnation>,
    /// The latest slot that the sender knows to have begun, or 0 if `demands` is empty.
    pub(crate) begun: Slot,
    /// The sender's durable vote and last log entry.
    pub(crate) durable_state: DurableState,
    pub(crate) body: B,
}

/// An error from decoding a frame.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    #[error(
        "it speaks version {found} of the frames and this program version {FRAME_VERSION} (`ollin --version`): stop all replicas, and start \
         them with one program"
    )]
    Version { found: u8 },
    #[error(transparent)]
    Body(#[from] ChecksummedError),
}

/// A request from one replica to another. The order of the variants is part of the wire format, so append new variants and never
/// reorder them.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FrameRequest {
    /// The sender checks that the receiver is reachable, and learns which process responds.
    Hello,
    Append(AppendRequestBody),
    Vote(VoteRequestBody),
    PreVote(VoteRequestBody),
    /// The leader sends a snapshot. The encoded state includes its log position and membership.
    Snapshot {
        vote: VoteRecord,
        state: Bytes,
    },
    TransferLeader {
        vote: VoteRecord,
        to: RaftId,
        last: Option<TermIndex>,
    },
    /// The receiver should hand leadership over to the sender. This is allowed only while the cluster is being created.
    Yield,
    /// The sender reports its fitness, and the receiver responds with its own report. Only release 0.9.0 sends this.
    Report(InlineMessage),
    /// The sender forwards an operator's request that concerns leadership, which the receiver's leader policy handles. Only
    /// release 0.9.0 sends this.
    Ask(InlineMessage),
    /// The sender is about to create the cluster and has checked that no replica has a log. The receiver should record its
    /// initial Raft id in its store.
    Found,
    /// The receiver should record in the log that the store with this token takes the sender's Raft id.
    Enlist {
        token: EnlistToken,
        /// The rules versions that the sender's binary supports.
        rules: SupportedRules,
    },
    /// The receiver should change the membership, if it is the leader.
    Members(MemberRequest),
    /// A restarted process requests the receiver's log position and what the receiver knows about the sender's Raft id (safety
    /// rule R6).
    RollCall,
    /// A restarted process announces that it is about to take part in Raft, by repeating its roll call once it has enough
    /// responses. From then on, the receiver refuses any earlier process under the same Raft id (safety rule R8).
    TakePart,
    /// The sender has seen a signature of one of our attesters that its log does not account for (safety rule R10).
    Evidence(SeenSignature),
    /// The receiver should raise the rules version, if it is the leader.
    Upgrade,
    /// The receiver should execute a draft that the sender is about to claim (safety rule R17). This binds no duty. Only release
    /// 0.9.0 sends this.
    Draft(InlineMessage),
    /// The sender dials back to check which process listens at the receiver's address, after receiving a frame. The receiver
    /// responds at once without dialling back itself. Otherwise two replicas that have not verified each other would loop
    /// forever.
    Identify,
    /// The sender reports its binary version, and the receiver responds with its own.
    Program(ReleaseInfo),
    /// The sender relays an official node's request, which the receiver should carry out if it is the leader.
    Relay(RelayedRequest),
    /// The receiver should change the vote policy, if it is the leader.
    VotePolicy(VotePolicy),
}

/// A Raft append request with the entries that follow `prev`. Without entries it is a heartbeat.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AppendRequestBody {
    pub(crate) vote: VoteRecord,
    pub(crate) prev: Option<TermIndex>,
    /// The sender's chain hash at the entry just before the appended entries. The receiver compares it with its own hash to
    /// detect diverged logs.
    pub(crate) prev_chain: Option<EntryHash>,
    pub(crate) entries: Vec<LogEntry>,
    pub(crate) commit: Option<TermIndex>,
    /// True if the previous append to the same replica may still be in flight. The receiver then waits briefly for it, so that
    /// Raft sees the appends in order.
    pub(crate) follows: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct VoteRequestBody {
    pub(crate) vote: VoteRecord,
    pub(crate) last: Option<TermIndex>,
    pub(crate) transfer: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FrameResponse {
    Hello,
    Append(Appended),
    Vote {
        vote: VoteRecord,
        granted: bool,
        last: Option<TermIndex>,
    },
    Snapshot {
        vote: VoteRecord,
    },
    TransferLeader(Result<(), TransferRefused>),
    Yield,
    Refused(FrameRefusal),
    Report(InlineMessage),
    Answer(InlineMessage),
    Found,
    Enlist(Result<(), EnlistRefusal>),
    Members(Result<MemberChanged, MemberRefusal>),
    RollCall(RollCallResponse),
    Evidence(Result<(), CommandRejection>),
    Upgrade(Result<Upgraded, UpgradeRefusal>),
    Ready(InlineMessage),
    /// The request may or may not have been carried out.
    Unknown,
    Program(ReleaseInfo),
    Receipt(RelayReceipt),
    VotePolicy(Result<(), VotePolicyRefusal>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Appended {
    Success,
    Conflict,
    HigherVote(VoteRecord),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum TransferRefused {
    VoteChanged { expected: VoteRecord, actual: VoteRecord },
    LogNotFlushed { expected: Option<TermIndex>, actual: Option<TermIndex> },
}

/// The reason why a replica refused to serve a frame.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum FrameRefusal {
    /// The frame is addressed to another cluster.
    #[error("the frame is for another cluster")]
    Cluster,
    /// The frame is addressed to another replica.
    #[error("the frame is for another member, this is {raft_id}")]
    Recipient {
        /// The Raft id of the replica that received the frame.
        raft_id: RaftId,
    },
    /// The sender is not a member, or its certificate does not match that member's certificate.
    #[error("the certificate is not the one of a member with that id")]
    Sender,
    /// Another process is running under the sender's Raft id.
    #[error("another process under {raft_id} is alive at {address}")]
    Duplicate {
        /// The Raft id that both processes use.
        raft_id: RaftId,
        /// The address at which the other process responds.
        address: String,
    },
    /// The two replicas' logs have different entries at the same term and index.
    #[error("the logs of the two replicas hold different entries at index {index} of term {term}")]
    Diverged { term: u64, index: u64 },
    /// The receiver is still starting, or has not finished recovery.
    #[error("the replica is not serving: {reason}")]
    NotServing { reason: String },
    /// Another process has replaced the sender under its Raft id.
    #[error("another process took part under {id} since process {boot:016x} was heard last")]
    Superseded {
        id: RaftId,
        /// The boot nonce of the replaced process.
        boot: u64,
    },
    /// A vote request was refused because dialling back did not reach the candidate. Another process, or none, responds at the
    /// candidate's registered address.
    #[error("the candidate does not answer at the address of {raft_id}")]
    Unconfirmed { raft_id: RaftId },
    /// The sender is a witness, and only a full replica may make this request.
    #[error("a {kind} replica has no right to {right}: ask at a full one")]
    NotPermitted { kind: MemberKind, right: Permission },
    /// The request is invalid, or cannot be served in the receiver's current state.
    #[error("the request was refused: {reason}")]
    Request { reason: String },
    /// The sender's cluster lost its quorum and was replaced by the receiver's cluster.
    #[error("the sender's cluster was retired, it goes on as cluster {}", hex::encode(.by))]
    RetiredCluster {
        /// The id of the cluster that replaced the sender's cluster.
        by: [u8; 16],
    },
    /// The sender's Raft id was permanently removed from the cluster.
    #[error("{id} was removed from the cluster at log index {index}{}", later.map_or_else(String::new, |later| format!("; the replica goes on under {later}")))]
    Retired {
        id: RaftId,
        /// The log index of the membership change that removed the id.
        index: u64,
        /// The new Raft id of the removed sender's replica, if that replica has rejoined the cluster.
        later: Option<RaftId>,
    },
    /// The receiver has halted and will not become active again by itself.
    #[error("the replica is halted: {reason}")]
    Halted {
        reason: String,
        /// True if the halted replica's store has taken a Raft id. If false, the store automatically takes the next id that the
        /// log reserves for that replica.
        has_id: bool,
    },
}

impl<B> ReplicaFrame<B> {
    pub(super) const fn sender(&self) -> Incarnation {
        Incarnation { raft_id: self.from, boot: self.boot }
    }

    pub(super) fn sender_report(&self) -> SenderReport<'_> {
        let takes_part = self.takes_part();
        let (demands, begun) = (self.demands.as_slice(), self.begun);
        SenderReport { raft_id: self.from, boot: self.boot, takes_part, demands, begun, durable_state: &self.durable_state }
    }

    fn takes_part(&self) -> bool {
        self.memory != RecoveryStatus::Recovering
    }

    /// Checks whether Raft may count the sender's votes, entries and responses. They do not count while the sender is recovering,
    /// or after it has learned that another process replaced it (safety rule R8).
    pub(super) fn counts_for_raft(&self) -> bool {
        self.takes_part() || planted(Fault::RecoveringCounted)
    }
}

impl FrameResponse {
    pub(super) fn is_of_raft(&self) -> bool {
        match self {
            Self::Append(_) | Self::Vote { .. } | Self::Snapshot { .. } | Self::TransferLeader(_) | Self::Yield => true,
            Self::Hello
            | Self::Refused(_)
            | Self::Report(_)
            | Self::Answer(_)
            | Self::Found
            | Self::Program(_)
            | Self::Unknown
            | Self::Receipt(_)
            | Self::Enlist(_)
            | Self::Members(_)
            | Self::RollCall(_)
            | Self::Evidence(_)
            | Self::Upgrade(_)
            | Self::VotePolicy(_)
            | Self::Ready(_) => false,
        }
    }
}

/// Decodes a request frame and returns the sender's durable state. For a vote request, also returns the sender's vote for itself.
#[cfg(any(test, feature = "simulation"))]
pub(crate) fn inspect_request(frame: &[u8]) -> Option<(DurableState, Option<VoteRecord>)> {
    let ReplicaFrame { durable_state, body, .. } = ReplicaFrame::<FrameRequest>::decode(frame).ok()?;
    let vote = if let FrameRequest::Vote(VoteRequestBody { vote, .. }) = body { Some(vote) } else { None };
    Some((durable_state, vote))
}

/// Decodes a response frame and returns the sender's durable state. For a granted vote, also returns that vote.
#[cfg(any(test, feature = "simulation"))]
pub(crate) fn inspect_response(frame: &[u8]) -> Option<(DurableState, Option<VoteRecord>)> {
    let ReplicaFrame { durable_state, body, .. } = ReplicaFrame::<FrameResponse>::decode(frame).ok()?;
    let vote = if let FrameResponse::Vote { vote, granted: true, .. } = body { Some(vote) } else { None };
    Some((durable_state, vote))
}

impl<B: Serialize> ReplicaFrame<B> {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = vec![FRAME_VERSION];
        bytes.extend_from_slice(&checksummed::to_bytes(self));
        bytes.into()
    }
}

impl<B: DeserializeOwned> ReplicaFrame<B> {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        let Some((&version, body)) = bytes.split_first() else {
            return Err(ChecksummedError::Truncated { bytes: 0 }.into());
        };
        if version != FRAME_VERSION {
            return Err(FrameError::Version { found: version });
        }
        Ok(checksummed::from_bytes(body)?)
    }
}
