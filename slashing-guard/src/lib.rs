//! The guard, a deterministic state machine that prevents double signing. It binds each duty to at most one signing root,
//! permanently.
//!
//! [`Guard`] is the replicated state, and only [`Guard::apply`] changes it. The result depends only on the sequence of
//! [`GuardCommand`]s, and never on a clock, randomness, configuration, IO or hash map order. Replicas at the same log index
//! therefore hold identical bytes ([`Guard::encode`]).
//!
//! A request to sign goes through these steps:
//!
//! 1. The signing log commits a [`Claim`], which holds one or more [`Duty`] values, a signing root and the payload.
//! 2. Every replica passes the command to [`Guard::apply`]. A malformed or oversized command is rejected as a whole with a
//!    [`CommandRejection`] (see [`limit`]).
//! 3. For each duty, the guard checks its own [`SetupPhase`], the [`AttesterState`], the watermark and the closed slot.
//! 4. The duty is looked up in the `Register`. If it is bound to the same root, it is granted again. If it is bound to another
//!    root, the [`Refusal`] contains the bound payload. An unbound duty is bound now, unless it is at or below the floor or after
//!    the attester's release.
//! 5. The [`GuardReply`] contains one [`Verdict`] for each duty.
//!
//! These invariants hold after any sequence of commands. Each is followed by the file that enforces it.
//!
//! - A duty is granted only one root, which can be granted again until the watermark passes the duty's slot (`claim.rs`).
//! - The floor and the watermark never decrease, and the watermark is never above the floor (`line.rs`).
//! - Nothing is granted before `Bind`, at most one `Import`, and `Open` were applied in this order (`entry.rs`).
//! - A record is deleted only when the watermark has passed its slot (`register.rs`).
//! - A released attester cannot be added again, and a frozen attester is granted nothing (`roster.rs`, `claim.rs`).
//! - An attester is granted duties only in the mode that it was bound with, native or drop-in (`binding.rs`, `claim.rs`).
//! - An import raises the floor to its stop line, so no new root is bound in a slot where an earlier cluster may have signed
//!   (`interchange.rs`).
//! - A snapshot that is damaged, non-canonical or not written by a guard is never loaded (`snapshot.rs`).
//!
//! `ollin-consensus` orders the commands, makes them durable, computes roots from payloads and decides which slots may be claimed
//! at all. `ollin-keystore` signs. A verdict alone does not permit signing. Only `ollin-consensus` creates a grant, for a request
//! of its own process and from the state of its own guard.

mod attester;
mod binding;
mod command;
mod duty;
#[cfg(test)]
mod fuzz;
mod guard;
pub mod interchange;
pub mod limit;
mod register;
mod rejection;
mod snapshot;
mod verdict;

pub use attester::{AttesterState, ForeignSignature, Sighting};
pub use binding::{Binding, SetupPhase, Usage};
pub use command::{Claim, GuardCommand, GuardReply};
pub use duty::Duty;
pub use guard::Guard;
pub use ollin_units::DutyKind;
pub use register::BoundRoot;
pub use rejection::CommandRejection;
pub use snapshot::SnapshotError;
pub use verdict::{Refusal, Verdict};
