//! The commands that the admin port passes to the `ollin` binary, and their results.

use alloy_primitives::Address;
use ollin_protocol::official::Family;
use ollin_protocol::units::{ReplicaId, Slot};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::duties::{DutiesRequest, DutiesResponse};
use crate::leadership_request::{LeadershipRequest, LeadershipRequestOutcome};
use crate::node_drain::{NodeDrainRequest, NodeDrainState};
use crate::refusal::CommandRefused;
use crate::risk::AcceptedRisk;
use crate::votes::{OffenceRounds, SlashOffence, VotePolicyChange};

/// The channel on which the outcome of an admin command is sent back.
pub type CommandReply<T> = oneshot::Sender<Result<T, CommandRefused>>;

/// An operator's command to the running replica. It is sent over a bounded channel, and the receiver responds on `reply`.
#[derive(Debug)]
pub enum AdminCommand {
    /// The operator creates the cluster. This takes the membership from the cluster file, binds the chain, the rollup and the
    /// attesters, and sets the first floor (safety rule R9).
    CreateCluster {
        order: CreateRequest,
        /// The channel for a description of the new cluster, or the reason why it was not created.
        reply: CommandReply<ClusterCreated>,
    },
    /// The operator lists, exports or imports duties, lists missed duties, or adds, releases or unfreezes an attester.
    Duties { request: DutiesRequest, reply: CommandReply<DutiesResponse> },
    /// The operator transfers leadership, or keeps a replica from leading.
    Leadership { order: LeadershipRequest, reply: CommandReply<LeadershipRequestOutcome> },
    /// The operator drains an official node, or ends its drain.
    DrainNode { request: NodeDrainRequest, reply: CommandReply<NodeDrainState> },
    /// The operator raises the rules version, which determines how the signing log decides claims.
    Upgrade {
        /// The channel for the rules version now in force, or the reason why it was not raised.
        reply: CommandReply<RulesUpgraded>,
    },
    /// The operator changes what the whole cluster votes for.
    SetVotePolicy { change: VotePolicyChange, reply: CommandReply<()> },
    /// The operator lists the slashable offences that this replica has seen.
    ListOffences { rounds: OffenceRounds, reply: CommandReply<Vec<SlashOffence>> },
    /// The operator changes the cluster's membership.
    ChangeMembers {
        change: MemberChange,
        /// The channel for a description of the committed change, or the reason why it was refused.
        reply: CommandReply<MembersChanged>,
    },
}

/// A request to change the membership, sent as the body of `POST /cluster/members`. Replicas are identified by their numbers in
/// `cluster.json`, not by Raft ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "order", rename_all = "snake_case", deny_unknown_fields)]
pub enum MemberChange {
    /// A new replica joins as a learner.
    Add {
        replica: ReplicaId,
        /// The `host:port` at which the other replicas can reach the new replica.
        address: String,
        /// The SHA-256 hash of the new replica's DER-encoded certificate, as 64 hex digits.
        fingerprint: String,
        /// True if the new replica is a witness, which votes but never holds a key.
        #[serde(default)]
        witness: bool,
    },
    /// A member that has lost its store rejoins as a learner under a new Raft id.
    Renew {
        /// The member that has lost its store.
        replica: ReplicaId,
    },
    /// A learner becomes a voter.
    Promote { replica: ReplicaId },
    /// A voter becomes a learner.
    Demote { replica: ReplicaId },
    /// A member's address changes.
    Move {
        replica: ReplicaId,
        /// The new `host:port`, at which the member must already be reachable.
        address: String,
    },
    /// A member is removed from the cluster.
    Remove { replica: ReplicaId },
    /// A learner replaces a voter in a single joint-consensus change, and the voter leaves the cluster.
    Replace {
        /// The voter that leaves.
        old: ReplicaId,
        /// The learner that becomes a voter.
        new: ReplicaId,
    },
}

/// The result of a committed membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersChanged {
    /// The replica that was changed. After a replacement, this is the new voter.
    pub replica: ReplicaId,
    /// The changed replica's Raft id. For a removed replica, this is its last Raft id.
    pub raft_id: u64,
    /// The log index of the membership now in force.
    pub index: u64,
    /// All voters after the change.
    pub voters: Vec<ReplicaId>,
    /// True if the membership was already as requested, so nothing was changed.
    pub already: bool,
    /// The new leader, if the affected replica was the leader and handed over before the change.
    pub handed_over_to: Option<ReplicaId>,
    /// Human-readable warnings about the change, for the operator.
    pub warnings: Vec<String>,
}

/// The options for creating a cluster, sent as the optional body of `POST /cluster/create`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CreateRequest {
    /// The number of past slots in which L1 is searched for signatures by the cluster's keys, to detect their use elsewhere. A
    /// value below the built-in minimum is raised to that minimum.
    pub listen_slots: Option<u64>,
    /// The codes of the safety refusals that the operator overrides at their own risk, such as `at_work` (a key is in use
    /// elsewhere).
    pub accept: Vec<AcceptedRisk>,
    /// The attesters to bind as drop-in, which means that official nodes perform their duties.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drop_in: Vec<Address>,
    /// The family of the official nodes. It is needed only if it cannot be derived from the rollup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub family: Option<Family>,
}

/// The response to `POST /cluster/upgrade`, which reports the rules version now in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RulesUpgraded {
    pub version: u16,
    /// True if the rules version was already the newest that the members support, so nothing was changed.
    pub already: bool,
}

/// A description of a newly created cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterCreated {
    pub cluster_id: String,
    /// The cluster's first floor. No new duty is bound at or below this slot.
    pub floor: Slot,
    /// The attesters that the cluster signs for.
    pub attesters: Vec<Address>,
    /// The family of the official nodes that the cluster signs for, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub family: Option<Family>,
    /// The database name that official nodes must put in their URL for the database port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The URL of this replica's database port, with `NAME:SECRET` as a placeholder for a node's login. Absent if the replica has
    /// no database port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database_url: Option<String>,
    /// The settings for running a companion beside an official node. Absent unless this replica has a database port with TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub companion: Option<CompanionSetup>,
    /// The problems that did not prevent the creation, each with its remedy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The settings for `ollin companion`, and the URLs to configure in the official node beside it. `NAME` and `SECRET` are
/// placeholders for the node's login.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompanionSetup {
    /// The lines of the companion's environment file.
    pub settings: Vec<String>,
    /// The value for the node's `VALIDATOR_HA_DATABASE_URL`.
    pub database_url: String,
    /// The value for `remoteSigner` in the node's keystore, in which `TOKEN` stands for the node's signer token. Absent if the
    /// nodes hold their own keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signer_token_url: Option<String>,
    /// The same URL with `SECRET` in place of the token. It works too, but a node would write the secret into its log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signer_url: Option<String>,
}
