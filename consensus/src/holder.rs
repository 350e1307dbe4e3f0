//! Which official node may sign a bound duty now, and what the log answers to one that asks.
//!
//! The guard alone decides which root a duty has. A holder keeps two nodes from doing the same work. With nodes of 5 and 6 it also
//! decides which of them builds a slot (safety rule R28).

use std::fmt;

use alloy_primitives::B256;
use ollin_guard::{CommandRejection, Duty, Refusal};
use ollin_protocol::official::Family;
use ollin_protocol::payload::{DutyPayload, OpaquePayload};
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use crate::rules::RulesVersion;

/// `VALIDATOR_HA_NODE_ID`. The limits are those of the official table's columns.
pub type NodeId = Word<255>;
/// What a node draws for each insert, and repeats where it got no answer.
pub type Token = Word<64>;

/// The official node that signs a duty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// What the node calls itself.
    pub node: NodeId,
    /// The insert by which it holds.
    pub token: Token,
    /// When it asked, from 1970, by the clock of the replica that it asked. No rule reads it.
    pub since_ms: u64,
}

/// How far the last holder of a duty has come. A position is part of the snapshot's format: append, never reorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Progress {
    Signing,
    GivenBack,
    /// It, or a holder before it, has shown a signature.
    Signed,
}

/// A claim of an official node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The duty, as the node states it.
    pub duty: Duty,
    /// The message hash.
    pub hash: B256,
    /// Who wants to hold the duty; `None` claims a bound root again, and leaves the holder.
    pub holder: Option<Holder>,
    /// The token of a silent holder. The duty is taken over only while that one still holds.
    pub replaces: Option<Token>,
}

/// Why a [`Hold`] gave no grant. The position of a variant is part of the frames' format: append, never reorder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum HoldRefusal {
    /// Another node's message came first. Final.
    #[error("the duty is bound to another root")]
    OtherRoot,
    /// Any other refusal of the guard. Final.
    #[error(transparent)]
    Guard(Box<Refusal>),
    /// One of the two contexts that were stated for the hash is wrong, or the rollup has no committee (safety rule R26). Final.
    #[error("the same message hash is bound under {other}")]
    SameHash {
        /// The duty that has it.
        other: Duty,
    },
    /// Another node holds the duty or has signed it, or safety rule R28 keeps the asking node from building the slot. The asking
    /// replica's own state tells which: see [`crate::DropIn::builder_refusal`].
    #[error("another node holds the duty")]
    Held,
    /// Only a node's insert binds a root.
    #[error("no node has claimed the duty")]
    Unclaimed,
    /// Nothing was logged.
    #[error("slot {slot} is beyond the leader's horizon, {}", horizon.map_or_else(|| "which its clock and L1 do not agree on".to_owned(), |slot| format!("slot {slot}")))]
    TooEarly {
        /// The slot that was asked for.
        slot: Slot,
        /// The latest admissible one.
        horizon: Option<Slot>,
    },
    /// The guard refused the command whole.
    #[error(transparent)]
    Rejected(Box<CommandRejection>),
    /// The log is not ready for official nodes.
    #[error(transparent)]
    DropIn(#[from] DropInRefusal),
}

/// Why a log does not serve official nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DropInRefusal {
    /// Replicas of an earlier release could not apply their commands.
    #[error(
        "version {version} of the rules is in force, and official nodes need version {}: run `ollin cluster upgrade` first",
        RulesVersion::DROP_IN
    )]
    Rules {
        /// The version in force.
        version: RulesVersion,
    },
    /// No attester was ever bound for them.
    #[error("no attester is bound for official nodes: run `ollin attester add ADDRESS --drop-in`")]
    NoFamily,
    /// The family is declared for good.
    #[error("this cluster signs for official nodes of {bound}, not {requested}: another rollup needs a cluster of its own")]
    OtherFamily {
        /// The cluster's.
        bound: Family,
        /// What was asked for.
        requested: Family,
    },
}

/// Text of a client that goes into the log and onto screens: 1 to `MAX` bytes without control characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Word<const MAX: usize>(String);

/// Text that is no [`Word`].
#[derive(Debug, thiserror::Error)]
#[error("1 to {0} bytes without control characters")]
pub struct NoWord(usize);

impl Hold {
    /// What the log stores for it.
    pub fn payload(&self, family: Family) -> DutyPayload {
        let Duty { slot, kind, .. } = self.duty;
        DutyPayload::Opaque(OpaquePayload { slot, kind, hash: self.hash, form: family.form(kind) })
    }
}

impl From<Refusal> for HoldRefusal {
    /// A conflict names both roots, and this refusal may end on a status page (safety rule R25).
    fn from(refusal: Refusal) -> Self {
        if matches!(refusal, Refusal::Conflict { .. }) { Self::OtherRoot } else { Self::Guard(Box::new(refusal)) }
    }
}

impl DropInRefusal {
    /// For programs: the case in a word.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Rules { .. } => "rules",
            Self::NoFamily => "no_family",
            Self::OtherFamily { .. } => "other_family",
        }
    }
}

impl<const MAX: usize> TryFrom<String> for Word<MAX> {
    type Error = NoWord;

    fn try_from(text: String) -> Result<Self, NoWord> {
        let fits = (1..=MAX).contains(&text.len()) && !text.contains(char::is_control);
        if fits { Ok(Self(text)) } else { Err(NoWord(MAX)) }
    }
}

impl<const MAX: usize> fmt::Display for Word<MAX> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
