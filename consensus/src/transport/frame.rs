//! What replicas say to each other: `version ‖ postcard`, in our own types.

use bytes::Bytes;
use ollin_guard::CommandRejection;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::inline::Inline;
use super::right::Right;
use crate::chain::{Chain, Place, Position};
use crate::entry::Entry;
use crate::incarnation::{Incarnation, RaftId};
use crate::membership::{EnlistRefusal, EnlistToken, MemberChanged, MemberKind, MemberOrder, MemberRefusal};
use crate::program::Program;
use crate::raft::VoteRecord;
use crate::recovery::{Memory, Promise, Said, Seen};
use crate::relayed::{Receipt, Relayed};
use crate::rules::{Supported, UpgradeRefusal, Upgraded};
use crate::sealed::{self, SealError};
use crate::seen_signature::SeenSignature;

/// The version of the log's frames. A request that is appended does not raise it: an earlier release refuses that one and no other.
pub const FRAME_VERSION: u8 = 10;

/// One message and who sends it. A frame for another cluster or replica is not served.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Frame<B> {
    pub(crate) cluster: [u8; 16],
    pub(crate) from: RaftId,
    pub(crate) to: RaftId,
    /// Names the sending process (safety rule R8).
    pub(crate) boot: u64,
    /// The sender's last entry, with its chain (safety rule R2).
    pub(crate) last: Option<Position>,
    /// How far the sender's memory can be relied on (safety rules R6, R7).
    pub(crate) memory: Memory,
    /// The demands for a closing that the sender knows of.
    pub(crate) demands: Vec<Incarnation>,
    /// With demands: the latest slot that the sender knows to have begun. Otherwise 0.
    pub(crate) begun: Slot,
    /// What the sender has made durable.
    pub(crate) promise: Promise,
    pub(crate) body: B,
}

/// Why bytes are no frame.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    #[error(
        "it speaks version {found} of the frames and this program version {FRAME_VERSION} (`ollin --version`): stop all replicas, and start \
         them with one program"
    )]
    Version { found: u8 },
    #[error(transparent)]
    Body(#[from] SealError),
}

/// What a replica asks. The position of a variant is part of the format: append, never reorder.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Who is there?
    Hello,
    Append(AppendAsked),
    Vote(VoteAsked),
    PreVote(VoteAsked),
    /// An encoded state; its place and members are in it.
    Snapshot {
        vote: VoteRecord,
        state: Bytes,
    },
    TransferLeader {
        vote: VoteRecord,
        to: RaftId,
        last: Option<Place>,
    },
    /// Hand leadership over to the sender: only while the cluster is being created.
    Yield,
    /// How the sender is; answered in kind.
    Report(Inline),
    /// What an operator wants of this replica's leadership.
    Ask(Inline),
    /// The sender is about to create the cluster, and has seen that nobody holds a log: your Raft id is your own.
    Found,
    /// Put into the log that this store takes the sender's Raft id.
    Enlist {
        token: EnlistToken,
        /// What its program supports.
        rules: Supported,
    },
    /// Change the members, if you lead.
    Members(MemberOrder),
    /// What have you seen? Asked by a process that was started (safety rule R6).
    RollCall,
    /// The same, by one that has heard enough: it takes part from here on, and whoever took part under its Raft id before does not any
    /// more (safety rule R8).
    TakePart,
    /// A signature of one of our attesters was seen that the sender's state does not bind (safety rule R10).
    Evidence(SeenSignature),
    /// Raise the version of the rules, if you lead.
    Upgrade,
    /// Execute what the sender is about to claim (safety rule R17). Binds nothing.
    Draft(Inline),
    /// Which process answers at your address? Answered at once: whoever asks dials back because of a frame, and must not be dialled
    /// back for that, or two replicas that both distrust each other's processes ask each other without end.
    Identify,
    /// What the sender runs; answered in kind.
    Program(Program),
    /// Do this for an official node, if you lead.
    Relay(Relayed),
}

/// Entries behind `prev`; none: a heartbeat.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AppendAsked {
    pub(crate) vote: VoteRecord,
    pub(crate) prev: Option<Place>,
    /// The sender's chain at `prev`.
    pub(crate) prev_chain: Option<Chain>,
    pub(crate) entries: Vec<Entry>,
    pub(crate) commit: Option<Place>,
    /// The append that ends at `prev` may still be on its way.
    pub(crate) follows: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct VoteAsked {
    pub(crate) vote: VoteRecord,
    pub(crate) last: Option<Place>,
    pub(crate) transfer: bool,
}

/// What a replica answers.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    Hello,
    Append(Appended),
    Vote {
        vote: VoteRecord,
        granted: bool,
        last: Option<Place>,
    },
    Snapshot {
        vote: VoteRecord,
    },
    TransferLeader(Result<(), TransferRefused>),
    Yield,
    Refused(Refused),
    Report(Inline),
    Answer(Inline),
    Found,
    Enlist(Result<(), EnlistRefusal>),
    Members(Result<MemberChanged, MemberRefusal>),
    RollCall(Seen),
    Evidence(Result<(), CommandRejection>),
    Upgrade(Result<Upgraded, UpgradeRefusal>),
    Ready(Inline),
    /// An order may or may not have been carried out. The first release cannot read this answer, and concludes the same.
    Unknown,
    Program(Program),
    Receipt(Receipt),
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
    LogNotFlushed { expected: Option<Place>, actual: Option<Place> },
}

/// Why a frame was not served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Refused {
    /// It is for another cluster.
    #[error("the frame is for another cluster")]
    Cluster,
    /// It is for another replica.
    #[error("the frame is for another member, this is {raft_id}")]
    Recipient {
        /// Who was reached.
        raft_id: RaftId,
    },
    /// The sender is no member, or its certificate is not the member's.
    #[error("the certificate is not the one of a member with that id")]
    Sender,
    /// Another process with the sender's id is alive.
    #[error("another process under {raft_id} is alive at {address}")]
    Duplicate {
        /// The id.
        raft_id: RaftId,
        /// Where the other process answers.
        address: String,
    },
    /// The two replicas hold different histories.
    #[error("the logs of the two replicas hold different entries at index {index} of term {term}")]
    Diverged {
        /// The entry's term.
        term: u64,
        /// The entry's index.
        index: u64,
    },
    /// The replica is not running yet, or does not know what it has forgotten.
    #[error("the replica is not serving: {reason}")]
    NotServing {
        /// Why.
        reason: String,
    },
    /// Another process has taken the sender's place since.
    #[error("another process took part under {id} since process {boot:016x} was heard last")]
    Superseded {
        /// The id.
        id: RaftId,
        /// The process that is not heard any more.
        boot: u64,
    },
    /// Another process answers at the candidate's address, or none.
    #[error("the candidate does not answer at the address of {raft_id}")]
    Unconfirmed {
        /// The candidate's id.
        raft_id: RaftId,
    },
    /// The sender is a member, and not one that may ask for this.
    #[error("a {kind} replica has no right to {right}: ask at a full one")]
    NotPermitted {
        /// What the sender is.
        kind: MemberKind,
        /// What the request takes.
        right: Right,
    },
    /// The frame makes no sense here.
    #[error("the request was refused: {reason}")]
    Request {
        /// Why.
        reason: String,
    },
    /// The sender's cluster lost its quorum, and goes on as this one.
    #[error("the sender's cluster was retired, it goes on as cluster {}", hex::encode(.by))]
    RetiredCluster {
        /// The cluster that goes on.
        by: [u8; 16],
    },
    /// The sender's Raft id is no member's any more, for ever.
    #[error("{id} was removed from the cluster at log index {index}{}", later.map_or_else(String::new, |later| format!("; the replica goes on under {later}")))]
    Retired {
        /// The sender's id.
        id: RaftId,
        /// The log index of the membership without it.
        index: u64,
        /// The id under which the same replica is a member now.
        later: Option<RaftId>,
    },
    /// The replica takes no part, for good.
    #[error("the replica is halted: {reason}")]
    Halted {
        /// Why.
        reason: String,
        /// Whether its store has a Raft id. A store without one takes the next by itself.
        has_id: bool,
    },
}

impl<B> Frame<B> {
    pub(super) const fn sender(&self) -> Incarnation {
        Incarnation { raft_id: self.from, boot: self.boot }
    }

    pub(super) fn said(&self) -> Said<'_> {
        let takes_part = self.takes_part();
        let (demands, begun) = (self.demands.as_slice(), self.begun);
        Said { raft_id: self.from, boot: self.boot, takes_part, demands, begun, promise: &self.promise }
    }

    fn takes_part(&self) -> bool {
        self.memory != Memory::Recovering
    }

    /// Whether its sender's votes and entries, and its answers to those of others, count: not while it does not know what it has
    /// forgotten, nor any more once it was told that another process has taken its place (safety rule R8).
    pub(super) fn counts_for_raft(&self) -> bool {
        self.takes_part() || planted(Fault::RecoveringCounted)
    }
}

impl Response {
    /// Whether it answers a frame of Raft.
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
            | Self::Ready(_) => false,
        }
    }
}

/// What the sender of an encoded request has made durable, and its vote for itself if it asks for others.
#[cfg(any(test, feature = "simulation"))]
pub(crate) fn asked(frame: &[u8]) -> Option<(Promise, Option<VoteRecord>)> {
    let Frame { promise, body, .. } = Frame::<Request>::decode(frame).ok()?;
    let vote = if let Request::Vote(VoteAsked { vote, .. }) = body { Some(vote) } else { None };
    Some((promise, vote))
}

/// What the sender of an encoded answer has made durable, and the vote that it gives.
#[cfg(any(test, feature = "simulation"))]
pub(crate) fn answered(frame: &[u8]) -> Option<(Promise, Option<VoteRecord>)> {
    let Frame { promise, body, .. } = Frame::<Response>::decode(frame).ok()?;
    let vote = if let Response::Vote { vote, granted: true, .. } = body { Some(vote) } else { None };
    Some((promise, vote))
}

impl<B: Serialize> Frame<B> {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = vec![FRAME_VERSION];
        bytes.extend_from_slice(&sealed::to_bytes(self));
        bytes.into()
    }
}

impl<B: DeserializeOwned> Frame<B> {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        let Some((&version, body)) = bytes.split_first() else {
            return Err(SealError::Truncated { bytes: 0 }.into());
        };
        if version != FRAME_VERSION {
            return Err(FrameError::Version { found: version });
        }
        Ok(sealed::from_bytes(body)?)
    }
}
