//! The replicated signing log. Through it, the replicas of a cluster agree on what each attester signs and on which L1
//! transactions are sent, before any signature or transaction leaves a process.
//!
//! [`SigningLog`] is the handle. It runs one replica of a Raft cluster (openraft over RocksDB, with mutual TLS between replicas).
//! The state machine holds the [`ollin_guard::Guard`], which binds each duty to at most one signing root, and an
//! [`state::attempt::AttemptLedger`], which records L1 transactions.
//!
//! # From a claim to a grant
//!
//! 1. The leader's sequencer or validator calls [`SigningLog::claim`] with a [`ClaimRequest`]: a payload, and the duties to sign
//!    it for.
//! 2. `claim` validates the request and computes the signing root from the payload. It rejects a slot beyond the horizon, which
//!    is the latest slot that may be claimed at this time.
//! 3. The `CommandWriter` encodes the duties, the root and the payload as one command, and tags it with this process's identity
//!    and a sequence number. It proposes the command to Raft, but only while this replica is the active leader.
//! 4. Raft replicates the entry. Each replica's `LogStore` syncs the entry to disk before acknowledging it, and the entry commits
//!    once a quorum has done so.
//! 5. Every replica's `StateMachine` applies the entry through `ReplicatedState::apply`, and the guard returns a `Verdict` for
//!    each duty. It binds an unbound duty to the root, grants the same root again, and refuses a different root. It also refuses
//!    a duty in a closed slot or of a frozen attester, among other cases.
//! 6. The `CommandWriter` waits until this process has applied the entry, and checks by the tag that the verdicts belong to its
//!    own command. After a timeout or a change of term the outcome is [`LogError::Unknown`]. The caller must then sign nothing,
//!    but may claim the same payload again.
//! 7. `claim` checks each positive verdict against this replica's applied state. The duty must be bound to the requested root,
//!    and no later entry may forbid signing it. No grant is made while a replica may have forgotten a claim and the affected
//!    slots are not closed yet.
//! 8. For each duty, `claim` returns a [`Grant`] or a [`Refusal`]. The caller passes the grant to `ollin-keystore`, which signs
//!    no duty without one.
//!
//! An official node's claim enters through [`DropIn::hold`] at any full replica and is relayed to the leader. The replica that
//! received it applies the entry and then makes the grant as in step 7. A cluster for official nodes of versions 5 and 6 may serve
//! several rollups, each with its own guard (see [`RollupLog`]).
//!
//! # Invariants
//!
//! - A [`Grant`] or an [`AttemptGrant`] exists only after a quorum has synced and committed its claim, and this same process has
//!   applied it. It is made from this process's own state, and cannot be copied, deserialised or constructed elsewhere.
//! - Everything that is granted is in the log with its payload, so that the next leader can finish it byte for byte.
//! - If a signer might not produce the same signature twice, its signature is recorded in the log before it leaves the process.
//!   Only the first signature recorded for a duty is ever used (see [`UnrecordedSignature`]).
//! - Applying an entry (`ReplicatedState::apply`) is a pure function of the log. It depends on no clock, randomness,
//!   configuration or map order.
//! - A closing or a change to an attester covers all rollups in one entry, and every horizon comes from the same time.
//! - Every entry extends a hash chain. Replicas compare the chain in every message, and a replica whose log has diverged halts.
//! - Bytes from the disk or the network change nothing if they are damaged, foreign, oversized or of an unknown version.
//!
//! # Scope
//!
//! Other crates compute payloads, decide which duties to claim, sign (`ollin-keystore`) and send to L1 (`ollin-publisher`). This
//! is the only crate that uses openraft, and no openraft type is public, stored or sent.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod config;
pub mod failpoint;
#[cfg(test)]
mod fuzz;
mod leadership;
mod log;
mod log_error;
pub mod membership;
mod offline;
mod pace;
mod primitives;
mod raft;
mod recovery;
pub mod runtime;
#[cfg(any(test, feature = "simulation"))]
pub mod simulation;
pub mod state;
mod store;
mod transport;
mod view;

pub use config::{ConsensusConfig, ConsensusConfigError, RaftTimers};
pub use leadership::{HandOverError, HandOverRefusal, HandedOver, Leadership, LogFitness};
pub use log::grant::{AttemptGrant, BoundVotes, Grant};
pub use log::non_duty_grant::{NonDutyGrant, NonDutyMessage};
pub use log::signature::{SignerError, UnrecordedSignature};
pub use log::{
    AccountedSignature, AttemptError, BoundDuty, ClaimError, ClaimRejection, ClaimRequest, CreateError, DropIn, DutyRecord,
    HoldError, InvalidClaim, LimitError, NextL1Block, NotReadyReason, OpenError, ProceedError, RollupLog, SendRefusal,
    SigningLog, SigningLogParts, SlotDoubt, Unaccounted, UnknownAttester,
};
pub use log_error::{CommandError, LogError, MemberError, UpgradeError};
pub use membership::{MemberChanged, MemberKind, MemberRefusal, MemberRequest};
pub use offline::discard::{DiscardError, discard_store};
pub use offline::survivor::{OperatorConfirmation, RecoverError, RecoveredCluster, recover_from_survivor};
pub use offline::{OfflineError, OfflineLog};
pub use ollin_guard::{Binding, Duty, DutyKind, ForeignSignature, Refusal, SetupPhase, Sighting, Usage};
pub use ollin_link::{ClusterFile, ClusterFileError, ReplicaAddress, certificates, read_certificates};
pub use pace::{Pace, Slowness};
pub use primitives::checksummed::ChecksummedError;
pub use primitives::error_chain::format_error_chain;
pub use primitives::incarnation::{Incarnation, RaftId};
pub use primitives::release_info::ReleaseInfo;
pub use primitives::role::{LogIndex, Role, Term};
pub use primitives::rules::{RulesVersion, SupportedRules, UpgradeRefusal, Upgraded};
pub use primitives::seen_signature::SeenSignature;
pub use recovery::{
    Anchor, AnchorRecord, BootRecord, DurableState, MemberBootHistories, MemberBootHistory, RecentLimit, RecentLimits,
    RecoveryStatus, StartRefusal, default_anchor_directory,
};
pub use state::add_rollup::{MAX_ROLLUPS, RollupRefusal};
pub use state::attempt::{
    AttemptContent, AttemptRefusal, AttemptRequest, Fees, MinedAt, MinedNonce, NonceOutcome, ProposerCalls, PublisherState,
    RecordedAttempt,
};
pub use state::drain::{DrainRefusal, MAX_DRAINED_NODES};
pub use state::entry::EntryError;
pub use state::holder::{
    BoundedText, BoundedTextError, DropInRefusal, HoldRefusal, HoldRequest, Holder, HolderToken, LoginName, NodeId,
};
pub use state::one_builder::BuilderRefusal;
pub use state::proposal_stop::{ForeignAttestation, ProvisionalChange};
pub use state::replay::{ClaimReplay, ReplayRefusal};
pub use state::rollup::RollupParameters;
pub use state::rollup_command::RollupCommand;
pub use state::rollup_state::RollupView;
pub use state::slot_quota::QuotaRefusal;
pub use state::votes::{MAX_LISTED_VALIDATORS, VotePolicy, VotePolicyRefusal};
pub use store::directory::{DirectoryError, require_unused};
pub use store::{Disk, DiskBatch, DiskError, FatalHandler, StoreError, StoreTable, TableChange, TableRecord};
pub use transport::admission::AdmissionRefusal;
pub use transport::{FRAME_VERSION, LinkError, MemberSign, ServiceLink, Timed};
pub use view::{ClusterView, MemberView};
