//! The response of `GET /cluster/status`, which describes the cluster as one replica sees it.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256};
use ollin_protocol::units::{DutyName, L1BlockNumber, ReplicaId, Slot};
use serde::{Deserialize, Serialize};

use super::P2pSection;
use super::catch_up::CatchUpSection;
use super::condition::MemberCondition;
use super::decimal;
use super::health::ClusterHealth;
use super::keys::KeysSection;
use super::l2_tips::L2Tips;
use super::leadership::LeadershipSection;
use super::next_duties::{NextDuties, SlotDuties};
use super::official_nodes::OfficialNodesSection;
use super::outage::Outage;
use super::phase::ClusterPhase;
use super::publishers::NativePublisher;
use super::rollup::{RollupSummary, SearchProgress};
use super::slashing::SlashingSection;
use super::stake::{CheckpointReward, StakeSection};
use super::transactions::TransactionsSection;
use super::votes::VotesSection;
use super::warning_code::WarningCode;

/// The maximum number of slots in [`ClusterStatus::released`].
pub const RECENT_SLOTS: usize = 32;

/// The current state of the cluster, as one replica sees it.
///
/// Both HTTP ports serve it as JSON at `GET /cluster/status`. A reader with the admin key gets all fields. Others get
/// [`ClusterStatus::summary`], which omits the fields marked *admin only*. No field ever contains a signing root of this cluster,
/// a key, a password, or the path or query of an endpoint's URL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The version of Ollin that this replica runs.
    pub version: String,
    /// The cluster's id as 32 hex digits, or `null` before the cluster file has been read.
    pub cluster_id: Option<String>,
    /// The phase of the signing log: `sealed` before the cluster is created, and `open` afterwards. Any other value is free-form,
    /// human-readable text.
    pub phase: ClusterPhase,
    /// The verdict on the cluster, with its reasons.
    pub health: ClusterHealth,
    /// The causes for which members take no part, each with the next step. Absent if all members take part.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnosis: Vec<Outage>,
    /// The answer to whether a duty that is due now would be signed.
    pub signing: SigningAbility,
    /// The number of further hosts that may fail, or `null` if this replica has halted.
    pub spare_hosts: Option<usize>,
    pub rules: RulesSection,
    pub replica: ReplicaSection,
    /// The leader known to this replica, or `null` during an election.
    pub leader: Option<ReplicaId>,
    pub term: u64,
    /// The last, committed and applied indexes of this replica's Raft log.
    pub log: LogPosition,
    /// The floor. No new duty is bound at or below this slot.
    pub floor: Option<Slot>,
    /// The last closed slot. No claim at or below it is granted, even for a duty that is already bound, because the cluster may
    /// have lost claims for those slots.
    pub closed: Option<Slot>,
    /// The watermark. Every claim at or below this slot is refused.
    pub watermark: Option<Slot>,
    /// The rollups that the cluster serves, in the order in which they were added. Every slot elsewhere in the status belongs to
    /// the first.
    pub rollups: Vec<RollupSummary>,
    /// The rollups whose recent checkpoints this replica is reading, to search them for other signers. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub search_progress: Vec<SearchProgress>,
    /// All members of the cluster, including this replica.
    pub members: Vec<MemberStatus>,
    /// The members that the warnings `unreachable` name. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable_members: Vec<ReplicaId>,
    /// The attesters that this cluster signs for.
    pub attesters: Vec<Address>,
    /// The number of released attesters whose last slot has not ended. They still sign, but are not among the `attesters`.
    pub pending_releases: usize,
    /// The comparison of the replicas' keys. Absent if this replica compares none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<KeysSection>,
    /// The state of this replica's L1 endpoints, and the latest L1 block.
    pub l1: L1Section,
    pub l2_tips: L2Tips,
    /// The progress of a long sync, or of a copy of another replica's archive. Absent if neither is running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub catch_up: Option<CatchUpSection>,
    /// The transaction pool, the world state and the latest block. It is `null` on a drop-in replica, and on one that does not read L1.
    pub transactions: Option<TransactionsSection>,
    /// The status of signing for official nodes. Absent if no database or signer port is configured and no attester is bound as
    /// drop-in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub official_nodes: Option<OfficialNodesSection>,
    /// The state of governance signals and slashing votes. Absent unless the replica builds blocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub votes: Option<VotesSection>,
    /// The slashing votes against the cluster's attesters, for each rollup that it serves. Absent if the replica does not read L1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slashing: Vec<SlashingSection>,
    /// The attesters' stake. Absent until it has been read. *Admin only.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stake: Option<StakeSection>,
    /// The attesters' last checkpoints that have paid another address than the keystore names, for a day. *Admin only.*
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wrong_coinbases: Vec<CheckpointReward>,
    /// The coming duties. *Only with the admin key or the metrics key.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_duties: Option<NextDuties>,
    /// The last [`RECENT_SLOTS`] slots with a duty since this replica started, oldest first.
    pub last_duties: Vec<SlotDuties>,
    /// The accounts that pay for L1 transactions, with their balances.
    pub publishers: Vec<PublisherBalance>,
    /// The nonces, pending transactions and last refusals of the native attesters' publishers. *Only with the admin key or the
    /// metrics key.*
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub native_publishers: Vec<NativePublisher>,
    /// The last [`RECENT_SLOTS`] slots for which the cluster sent out signatures, oldest first.
    pub released: Vec<ReleasedSlot>,
    /// The reason why this replica has stopped granting claims, such as a damaged log. It is `null` if the replica has not
    /// halted.
    pub halted: Option<String>,
    /// The attesters that are frozen because their keys have signed elsewhere. Nothing is signed for them until an operator runs
    /// `ollin attester unfreeze`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub frozen: Vec<FrozenAttester>,
    /// The problems that need an operator's attention. The list is empty when all is well.
    pub warnings: Vec<StatusWarning>,
    /// The conditions that need attention, but leave the health as it is, because no restart of a replica has to wait for them.
    pub advice: Vec<StatusWarning>,
    /// The manual's text for each code among the warnings and the advice.
    #[serde(default)]
    pub remedies: BTreeMap<String, String>,
    pub p2p: P2pSection,
    /// The most recent change of leader that this replica has seen, or `null` if there was none since it started.
    pub last_failover: Option<LeaderChange>,
    /// The replicas' fitness to lead, and this replica's pace.
    pub leadership: LeadershipSection,
}

impl ClusterStatus {
    /// Checks whether the cluster exists, but every attester is released and past its last slot. A halted replica cannot tell.
    pub fn lacks_attesters(&self) -> bool {
        self.phase == ClusterPhase::Open && self.halted.is_none() && self.attesters.is_empty() && self.pending_releases == 0
    }
}

/// One replica's judgement of whether the cluster can sign for all of its attesters now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningAbility {
    pub can_sign: bool,
    /// The reason why it cannot.
    pub reason: Option<String>,
}

/// The cluster's rules version, and the range of versions that this replica supports. The rules version determines how the
/// signing log decides claims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RulesSection {
    /// The rules version in force, according to the log entries that this replica has applied.
    pub version: u16,
    /// The oldest and the newest rules version that this replica's binary supports.
    pub supported: (u16, u16),
}

/// The identity and role of the replica that reports the status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaSection {
    /// The replica's number in `cluster.json`.
    pub id: ReplicaId,
    /// The replica's Raft id. It equals the replica's number for a founder, and differs for a replica that was added or healed
    /// later.
    pub raft_id: u64,
    pub role: RoleName,
    pub duty_state: DutyState,
    /// The Unix time at which the replica started, in milliseconds.
    pub started_ms: u64,
    /// True if the replica was started without `--sequencer`. It then builds no blocks and does not know the L2 tips.
    pub signs_only: bool,
}

/// A replica's role in Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RoleName {
    /// The replica leads, and replicates the log to the others.
    Leader,
    /// The replica votes, and follows the leader.
    #[default]
    Follower,
    /// The replica follows the leader, but does not vote.
    Learner,
}

/// A replica's part in the attesters' duties. Only the active leader performs them, and the other replicas are on standby.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DutyState {
    /// The replica leaves the duties to another replica.
    #[default]
    Standby,
    /// The replica has been elected leader, but performs no duties until it has applied all earlier log entries.
    CatchingUp,
    /// The replica is the leader, has applied all earlier log entries, and performs the duties.
    Active,
}

/// The main indexes of a replica's Raft log. Each is `null` while the log is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    /// The index of the last entry in this replica's log.
    pub last: Option<u64>,
    /// The index of the last entry known to be on the disks of a quorum.
    pub committed: Option<u64>,
    /// The index of the last entry applied to this replica's state machine.
    pub applied: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    /// The member's number in `cluster.json`. A member that is being healed is listed twice, under two Raft ids.
    pub id: ReplicaId,
    pub raft_id: u64,
    /// The address at which the other replicas reach this member. *Only with the admin key or the metrics key.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// True if the member is a voter rather than a learner.
    pub voter: bool,
    /// True if the member is a witness, which performs no duties and holds no key.
    pub witness: bool,
    /// True if the member responded to this replica recently. It is `null` if unknown, since only the leader is in contact with
    /// all members.
    pub reachable: Option<bool>,
    /// The state that a recent request to the member has shown. Absent if there was no answer, or if the member takes part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<MemberCondition>,
    /// The member's state in one word: a fitness class, `witness`, `waiting`, `halted` or `down`.
    #[serde(default)]
    pub state: String,
    /// The reason for that state, which is empty if the member is well.
    #[serde(default)]
    pub reason: String,
    /// The oldest and the newest rules version that the member supports, or `null` if it has not reported them recently.
    pub rules: Option<(u16, u16)>,
    /// The version of Ollin that the member runs, or `null` if it has not reported it recently.
    pub version: Option<String>,
    /// The number of log entries by which the member is behind the leader. It is `null` unless the reporting replica is the
    /// leader.
    pub lag: Option<u64>,
}

/// The state of a replica's L1 endpoints, and the latest L1 block that it has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct L1Section {
    /// The configured L1 endpoints, in the order in which they are tried.
    pub endpoints: Vec<L1Endpoint>,
    /// The number of the latest L1 block seen.
    pub head: Option<L1BlockNumber>,
    /// The Unix timestamp of the latest L1 block, in seconds.
    pub head_timestamp: Option<u64>,
    /// The local wall clock minus the latest L1 block's timestamp, in seconds, measured when that block was last read.
    pub clock_skew_s: Option<i64>,
}

/// The status of one L1 RPC endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct L1Endpoint {
    /// The endpoint's scheme, host and port, without path, query or credentials. *Admin only.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// True if the endpoint is considered healthy, so that requests do not skip it.
    pub healthy: bool,
    /// The number of the latest block that the endpoint reported.
    pub head: Option<L1BlockNumber>,
    /// The error that most recently caused this endpoint to be skipped in favour of another. *Admin only.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The balance of an account that pays for L1 transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublisherBalance {
    pub address: Address,
    /// The balance in wei, serialised as a decimal string.
    #[serde(with = "decimal")]
    pub balance_wei: u128,
}

/// A summary of the signatures that the cluster sent out for one slot. It is recorded only after they were sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleasedSlot {
    pub slot: Slot,
    /// The kinds of duty that were signed for the slot.
    pub kinds: Vec<DutyName>,
    /// The L1 block that includes the slot's checkpoint, or `null` if the checkpoint has not been mined.
    pub landed_l1_block: Option<L1BlockNumber>,
    /// The leaders that this replica saw during the slot, in order. There are several after a failover, and the last of them
    /// finished the slot.
    pub led_by: Vec<ReplicaId>,
    /// An indication of whether another replica had rehearsed the slot's checkpoint, so that it could finish the slot after a
    /// failover. It is `null` unless this replica started building the slot and has not restarted since.
    pub protection: Option<Protection>,
}

/// An indication of whether another replica could have finished a slot at the time its checkpoint was claimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Protection {
    /// Another replica had already executed the checkpoint when it was claimed, and could have finished the slot after a
    /// failover.
    Ready,
    /// No other replica had executed the checkpoint in time. If the leader had crashed then, the slot might have been lost.
    Unprotected,
}

/// A change of leader as observed by one replica, which polls the leader's identity four times a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderChange {
    pub from: ReplicaId,
    pub to: ReplicaId,
    /// The term of the new leader.
    pub term: u64,
    /// The Unix time at which the new leader was first observed, in milliseconds.
    pub at_ms: u64,
    /// The time from the last observation of the old leader to the first observation of the new leader, in milliseconds.
    pub gap_ms: u64,
}

/// A problem that needs an operator's attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{code}: {message}")]
pub struct StatusWarning {
    pub code: WarningCode,
    /// The human-readable message. It contains no secret, and hosts or paths only if the code is [`super::MessageAudience::AdminOnly`].
    pub message: String,
}

/// A frozen attester, with the signature from outside the cluster that caused the freeze. That signature was already public, so
/// showing its root reveals nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrozenAttester {
    pub attester: Address,
    /// The slot of the duty that was signed elsewhere.
    pub slot: Slot,
    /// The kind of the duty that was signed elsewhere.
    pub kind: DutyName,
    /// The signing root that was signed elsewhere.
    pub root: B256,
    /// The place where the foreign signature was seen, on L1 or in gossip, as text for the operator.
    pub seen: String,
}
