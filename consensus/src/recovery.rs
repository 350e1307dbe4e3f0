//! Finds out whether a restarted replica has lost data, and keeps it out of Raft until it is safe to rejoin (safety rules R6, R7,
//! R8).
//!
//! A disk that was restored from a backup, or that lost acknowledged writes, looks like a healthy disk. A new process therefore
//! neither votes nor acknowledges entries until its store has passed one of two checks:
//!
//! - The [`anchor`], a record kept in the machine's memory, proves that the store is the one that the previous process left.
//! - If there is no anchor, a [`roll_call`] compares the store with what the other voters have seen.
//!
//! If a check shows that data was lost, the replica stops with a [`StartRefusal`]. If the roll call can neither show a loss nor
//! rule it out, the replica rejoins as *doubtful* and *demands a closing*. A leader that has received the demand grants nothing
//! until it has closed all slots that have already begun.
//!
//! # Example: a disk restored from a backup
//!
//! A cluster has three voters. Replica 1's disk is backed up when its log ends at entry 100 of term 5. Later in that term,
//! replicas 1 and 3 commit entry 101, which binds an attestation in slot 40 to root A, and the attestation is signed. Replica 2
//! is down and misses the entry. Replica 1 is then stopped, restored from the backup, and started again. If it rejoined
//! unchecked, replicas 1 and 2 would form a quorum without entry 101, and could bind the same duty to root B.
//!
//! 1. The marker file is checked. A backup that was unpacked into a new directory or onto another machine is refused as
//!    `StartRefusal::Copied`. This backup was restored in place, so it passes.
//! 2. The anchor is checked. If the machine has not rebooted, the anchor still records entry 101, and the start fails with
//!    `StartRefusal::RolledBack`. Suppose that it has rebooted, so the anchor is gone.
//! 3. Replica 1 starts a roll call. With three voters it needs responses from both of the others. Replica 2 is running again by
//!    now, but its response alone is not enough.
//! 4. The outcome depends on replica 3:
//!    - Replica 3 responds that it saw replica 1 hold entry 101. Replica 1 halts with `StartRefusal::RolledBack`. The operator
//!      stops it, discards its store with `ollin cluster discard`, starts it again, and runs `ollin cluster heal 1` on another
//!      replica. Replica 1 joins under a new Raft id and receives the log from the leader.
//!    - Replica 3 is down for good. Replica 1 waits until the operator runs `ollin cluster proceed-without 3` on it, and then
//!      rejoins as doubtful. Entry 101 is lost, but the next leader first closes every slot that has begun, including slot 40.
//!      Claims for that attestation are now refused, whether for root A or root B.
//!
//! Either way, the duty is never signed with a second root.

mod anchor;
mod boot_record;
mod durable_state;
#[cfg(test)]
mod fuzz;
mod marker;
mod member_boot_history;
mod recent_limits;
mod recover;
mod roll_call;
mod status;
mod store_boot_history;

pub use anchor::{Anchor, AnchorRecord, default_anchor_directory};
pub(crate) use anchor::{AnchorFile, Continuity, continuity, memory_backed, write_or_remove};
pub use boot_record::BootRecord;
pub use durable_state::DurableState;
pub(crate) use marker::Marker;
pub(crate) use member_boot_history::SenderCheck;
pub use member_boot_history::{MemberBootHistories, MemberBootHistory};
pub use recent_limits::{RecentLimit, RecentLimits};
pub(crate) use recover::{IN_FLIGHT_TIMEOUT, Recovery, SenderReport, roll_call_response};
pub(crate) use roll_call::{RejoinConditions, RollCall, RollCallOutcome, RollCallResponse};
pub(crate) use status::CloseDemands;
pub use status::RecoveryStatus;
pub(crate) use store_boot_history::StoreBootHistory;

use ollin_protocol::units::ReplicaId;

/// The reason why a starting replica refuses to use its store, which an operator must then fix. A replica that is refused during
/// the roll call keeps running, so that its status can be queried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartRefusal {
    /// The store is empty, but this replica is known to have voted or stored entries before.
    #[error(
        "the store of replica {replica} was wiped: it is empty, and {witness} has seen more of it ({promised}). Bring it back as a \
         new member: `ollin cluster heal {replica}`"
    )]
    Wiped {
        replica: ReplicaId,
        /// The party that saw the store hold data, either the local anchor or another replica. This is unrelated to a witness
        /// replica.
        witness: String,
        /// The term and last entry that this replica is known to have stored.
        promised: String,
    },
    /// The store lacks a vote or entries that this replica is known to have stored, for example after a restore from a backup.
    #[error(
        "the store of replica {replica} was rolled back: it is older than what {witness} has seen of it ({promised}; the store \
         has {found}). Stop it, lay the store aside (`ollin cluster discard --data-directory DIRECTORY --confirm {replica}`), start it, \
         and bring it back as a new member: `ollin cluster heal {replica}`"
    )]
    RolledBack {
        replica: ReplicaId,
        /// The party that saw the store's newer state, either the local anchor or another replica. This is unrelated to a witness
        /// replica.
        witness: String,
        /// The term and last entry that this replica is known to have stored.
        promised: String,
        /// The term and last entry that the store holds now.
        found: String,
    },
    /// The replica's previous process never used this store. The store was swapped, or a copy of the machine ran in the meantime.
    #[error(
        "the store of replica {replica} is not the one that its last process left, says {witness}: an older one was put in its place, or a \
         copy of the machine ran. If the right one is there, start the replica with it. Otherwise stop it, lay the store aside \
         (`ollin cluster discard --data-directory DIRECTORY --confirm {replica}`), start it, and bring it back as a new member: \
         `ollin cluster heal {replica}`"
    )]
    Exchanged {
        replica: ReplicaId,
        /// The party that knows of this replica's previous process, either the local anchor or another replica.
        witness: String,
    },
    /// The data directory was copied or moved since the replica first used it.
    #[error(
        "the data directory of replica {replica} was copied or moved: {difference}. If the original is gone for good, stop \
         this one, lay the store aside (`ollin cluster discard --data-directory DIRECTORY --confirm {replica}`), start it, and bring the \
         replica back as a new member: `ollin cluster heal {replica}`"
    )]
    Copied {
        replica: ReplicaId,
        /// A description of how the directory's location differs from its marker file.
        difference: String,
    },
}

impl StartRefusal {
    /// Returns the refusal that follows from comparing the store with the anchor, or `None` if the anchor shows nothing wrong.
    pub(crate) fn from_anchor(replica: ReplicaId, continuity: &Continuity, store: &DurableState) -> Option<Self> {
        let witness = "the anchor of this machine".to_owned();
        match continuity {
            Continuity::Broken(promised) => Some(Self::for_lost_state(replica, witness, promised, store)),
            Continuity::Exchanged => Some(Self::Exchanged { replica, witness }),
            Continuity::Proven(_) | Continuity::Unknown => None,
        }
    }

    /// Returns the refusal for a store that lacks the `promised` vote or entries. This is `Wiped` if the store is empty, and
    /// `RolledBack` otherwise.
    pub(crate) fn for_lost_state(replica: ReplicaId, witness: String, promised: &DurableState, store: &DurableState) -> Self {
        let promised = promised.to_string();
        if store.is_empty() {
            return Self::Wiped { replica, witness, promised };
        }
        Self::RolledBack { replica, witness, promised, found: store.to_string() }
    }
}
