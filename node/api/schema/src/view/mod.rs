//! The data types that a replica serves over HTTP. `ollin-status` fills them in, the HTTP servers send them, and
//! `ollin status` reads them.

mod admin_config;
mod attester_list;
mod catch_up;
mod cluster_status;
mod condition;
pub(crate) mod decimal;
mod duties;
mod health;
mod keys;
mod l2_tips;
mod leadership;
mod next_duties;
mod node_description;
mod official_nodes;
mod outage;
mod p2p;
mod phase;
mod public_status;
mod publishers;
mod rollup;
mod slashing;
mod stake;
mod timers;
mod transactions;
mod votes;
mod warning_code;
mod warning_meaning;

pub use admin_config::AdminConfig;
pub use attester_list::{AttesterList, AttesterRow, AttesterStake, AttesterStateName, CommitteeSeat, DutyTotals};
pub use catch_up::{CatchUpSection, CatchUpStep};
pub use cluster_status::{
    ClusterStatus, DutyState, FrozenAttester, L1Endpoint, L1Section, LeaderChange, LogPosition, MemberStatus, Protection,
    PublisherBalance, RECENT_SLOTS, ReleasedSlot, ReplicaSection, RoleName, RulesSection, SigningAbility, StatusWarning,
};
pub use condition::MemberCondition;
pub use duties::{
    AttesterChanged, AttesterSummary, AttestersChanged, AuditPosition, DutiesImported, DutyList, ListedDuty, MissReason,
    MissedDuties, MissedDuty,
};
pub use health::{ClusterHealth, HealthVerdict};
pub use keys::{KeyDifference, KeyRole, KeysSection};
pub use l2_tips::{BlockRef, CheckpointRef, CheckpointTip, L2Tips};
pub use leadership::{FitnessClass, LeadershipSection, ReplicaFitness};
pub use next_duties::{ComingDuty, EpochDuties, NextDuties, RollupDuties, SlotDuties};
pub use node_description::{L1ContractAddresses, NodeInfo, ProtocolContractAddresses, VersionHeaders};
pub use official_nodes::{AttestersWithoutNode, KnownNode, OfficialNode, OfficialNodesSection, OfficialRefusal, StandbyNode};
pub use ollin_protocol::units::DutyName;
pub use outage::{Outage, OutageCause};
pub use p2p::{AttestationTally, P2pSection};
pub use phase::{ClusterPhase, LogPhase};
pub use publishers::{NativePublisher, PendingContent, PendingTransaction, PublisherRefusal};
pub use rollup::{RollupAdded, RollupSummary, SearchProgress};
pub use slashing::{SlashingSection, SlashingStage, SlashingState, SlashingTarget};
pub use stake::{CheckpointReward, StakeSection};
pub use timers::{MEMBER_TIMEOUT_MS, PaceFactor, TimersSection};
pub use transactions::{LastBlock, LastExecuted, PoolSection, ProofsSection, StateSection, TransactionsSection};
pub use votes::{SignalState, VotesSection};
pub use warning_code::WarningCode;
pub use warning_meaning::{
    DoctorVerdict, MessageAudience, ReadinessEffect, RestartEffect, SigningEffect, WarningCause, WarningMeaning, WarningModes,
};
