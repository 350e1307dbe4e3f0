//! The replicated signing log: what the cluster's attesters sign, and which L1 transactions it sends, agreed before anything leaves.
//!
//! [`SigningLog`] is the handle. It runs one replica of a Raft cluster (openraft over RocksDB, mutual TLS between replicas), whose
//! state machine is the [`ollin_guard::Guard`] beside an [`attempt::AttemptLedger`].
//!
//! What holds:
//!
//! - a [`Grant`] or an [`AttemptGrant`] exists only after its claim was committed by a quorum, synced to disk there, and applied
//!   by this very process; it is made from this process's own state and cannot be copied, deserialised or built elsewhere;
//! - whatever is granted is in the log with its payload, so that the next leader can finish it byte for byte;
//! - a signature that its signer would not make again leaves only as the log has recorded it, the first one for ever (`signature.rs`);
//! - applying an entry is a pure function of the log (`state::State::apply`): no clock, randomness, configuration or map order;
//! - every entry extends a hash chain; replicas compare it in every frame, and one that differs stops (`chain.rs`);
//! - bytes from disk or network that are damaged, foreign, oversized or of an unknown version change nothing.
//!
//! Left to others: computing payloads, deciding which duties to ask for, signing (`ollin-keystore`), sending to L1
//! (`ollin-publisher`). This is the only crate that knows openraft; no type of it is public, stored or sent.

mod admission;
pub mod attempt;
pub mod audit;
mod causes;
mod chain;
pub mod command;
mod config;
mod directory;
mod discard;
mod entry;
pub mod failpoint;
#[cfg(test)]
mod fuzz;
mod grant;
mod halt;
mod holder;
mod incarnation;
mod leadership;
mod lineage;
mod log;
pub mod membership;
mod offline;
mod outcome;
mod program;
mod raft;
mod recovery;
mod relayed;
mod retired;
mod role;
mod rules;
pub mod runtime;
mod sample;
mod sealed;
mod seen_signature;
mod signature;
#[cfg(any(test, feature = "simulation"))]
pub mod simulation;
pub mod state;
mod store;
mod submission;
mod survivor;
mod transport;
mod view;
mod waiver;
mod writer;

pub use admission::AdmissionRefusal;
pub use attempt::{
    AttemptContent, AttemptRefusal, AttemptRequest, Fees, MinedAt, MinedNonce, Outcome, PublisherState, RecordedAttempt,
};
pub use causes::in_full;
pub use config::{ConfigError, ConsensusConfig, Timers};
pub use directory::{DirectoryError, require_unused};
pub use discard::{DiscardError, discard_store};
pub use entry::EntryError;
pub use grant::{AttemptGrant, Grant};
pub use holder::{DropInRefusal, Hold, HoldRefusal, Holder, NoWord, NodeId, Token, Word};
pub use incarnation::{Incarnation, RaftId};
pub use leadership::{Condition, HandOverError, HandOverRefusal, HandedOver, Leadership};
pub use log::{
    Accounted, AttemptError, BoundDuty, ClaimError, ClaimRejection, ClaimRequest, CreateError, DropIn, DutyRecord, HoldError,
    InvalidClaim, OpenError, Parts, ProceedError, SendRefusal, SigningLog, Unaccounted, Unready,
};
pub use membership::{MemberChanged, MemberKind, MemberOrder, MemberRefusal};
pub use offline::{OfflineError, OfflineLog};
pub use ollin_guard::{Binding, Duty, DutyKind, Evidence, Phase, Refusal, Sighting, Usage};
pub use ollin_link::{ClusterFile, ClusterFileError, ReplicaAddress, certificates};
pub use outcome::{CommandError, LogError, MemberError, UpgradeError};
pub use program::Program;
pub use recovery::{Anchor, LastWord, Memory, Promise, StartRefusal, Succession, Successions, default_anchor_directory};
pub use role::{LogIndex, Role, Term};
pub use rules::{RulesVersion, Supported, UpgradeRefusal, Upgraded};
pub use sealed::SealError;
pub use seen_signature::{NotReportable, SeenSignature};
pub use signature::{SignerError, UnrecordedSignature};
pub use state::one_builder::BuilderRefusal;
pub use store::{Batch, Change, Disk, DiskError, Fatal, Record, StoreError, Table};
pub use survivor::{Confirmed, RecoverError, Recovered, recover_from_survivor};
pub use transport::{FRAME_VERSION, Link, LinkError};
pub use view::{ClusterView, MemberView};
pub use waiver::{NoDuty, Waiver};
