//! Types for the claims of official nodes. The holder of a duty is the official node that may currently sign it.
//!
//! The guard alone decides which root a duty is bound to. Recording a holder keeps two nodes from doing the same work. With nodes
//! of versions 5 and 6, the holder also determines which node builds a slot (safety rule R28).

use std::fmt;

use alloy_primitives::{Address, B256};
use ollin_guard::{CommandRejection, Duty, Refusal};
use ollin_planted::{Fault, planted};
use ollin_protocol::official::Family;
use ollin_protocol::payload::{DutyPayload, OpaquePayload};
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use crate::primitives::rules::RulesVersion;

/// The name that an official node sets in `VALIDATOR_HA_NODE_ID`. The length limit matches the column in the official node's
/// database table.
pub type NodeId = BoundedText<255>;
/// A random token that an official node generates for each claim (an SQL insert). The node reuses the token when it retries after
/// getting no response.
pub type HolderToken = BoundedText<64>;

/// The name of a line in the secrets file. Unlike a [`NodeId`], a client can use it only if it knows that line's secret.
pub type LoginName = BoundedText<63>;

/// The official node that currently has the right to sign a duty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The name that the official node reports for itself, from its `VALIDATOR_HA_NODE_ID` setting.
    pub node: NodeId,
    /// The token of the claim (an SQL insert) that made the node the holder.
    pub token: HolderToken,
    /// The time of the claim in Unix milliseconds, by the clock of the replica that received it. No rule of the log depends on
    /// it.
    pub since_ms: u64,
    /// The name with which the node logged in. It is `None` if the ports need no secret, or if the duty was claimed before rules
    /// version 5.
    ///
    /// The encoding of a holder is older than this field and cannot change. Commands, relayed requests and snapshots of rules
    /// version 5 therefore carry the login beside the holder.
    #[serde(skip)]
    pub login: Option<LoginName>,
}

/// The signing progress of a duty's latest holder. The position of a variant is part of the snapshot format, so append new
/// variants and never reorder them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HolderProgress {
    Signing,
    GivenBack,
    /// This holder or an earlier holder has reported a signature.
    Signed,
}

/// An official node's request to bind a duty to a message hash and to become the duty's holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldRequest {
    /// The duty, as stated by the official node.
    pub duty: Duty,
    /// The message hash that the signing root is derived from.
    pub hash: B256,
    /// The official node that wants to hold the duty. With `None`, the request only claims an already bound root again, and the
    /// holder does not change.
    pub holder: Option<Holder>,
    /// The token of an unresponsive holder to replace. The takeover succeeds only if no other node has become the holder in the
    /// meantime.
    pub replaces: Option<HolderToken>,
}

/// The reason why a [`HoldRequest`] was not granted. The position of a variant is part of the wire format, so append new variants
/// and never reorder them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum HoldRefusal {
    /// The duty is already bound to the root of another message. Retrying cannot help.
    #[error("the duty is bound to another root")]
    OtherRoot,
    /// The guard refused the claim for a reason other than a conflicting root. Retrying cannot help.
    #[error(transparent)]
    Guard(Box<Refusal>),
    /// The same message hash is already bound to another duty (safety rule R26). Either a node stated the wrong duty for the
    /// hash, or the rollup has no committee. Retrying cannot help.
    #[error("the same message hash is bound under {other}")]
    SameHash {
        /// The duty that the hash is already bound to.
        other: Duty,
    },
    /// Another official node holds the duty or has signed it, or the requesting node may not build this slot because only one
    /// node may (safety rule R28). The replica that received the request can distinguish these cases with
    /// [`crate::DropIn::builder_refusal`].
    #[error("another node holds the duty")]
    Held,
    /// The request names no node as the holder, and so can only repeat an existing claim, but the duty has not been claimed yet.
    /// Only an official node's SQL insert can bind a root.
    #[error("no node has claimed the duty")]
    Unclaimed,
    /// The slot is beyond the leader's horizon, or the horizon is unknown. Nothing was written to the log.
    #[error("slot {slot} is beyond the leader's horizon, {}", horizon.map_or_else(|| "which is unset while it doubts its time or waits after a reboot".to_owned(), |slot| format!("slot {slot}")))]
    TooEarly {
        slot: Slot,
        /// The latest slot for which the leader accepts claims, if known.
        horizon: Option<Slot>,
    },
    /// The guard rejected the whole command without evaluating the duty.
    #[error(transparent)]
    Rejected(Box<CommandRejection>),
    /// The signing log cannot serve official nodes, for example because its rules version is too old or no family is declared.
    #[error(transparent)]
    DropIn(#[from] DropInRefusal),
    /// The attester begins no slot, because its key has attested outside this cluster (safety rule R29). Retrying cannot help.
    #[error("attester {attester} proposes nothing, because another signer uses its key")]
    ProposalsStopped { attester: Address },
}

/// The reason why the signing log cannot serve official nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DropInRefusal {
    /// The cluster's rules version is too old for official nodes.
    #[error(
        "version {version} of the rules is in force, and official nodes need version {}: run `ollin cluster upgrade --all` first",
        RulesVersion::DROP_IN
    )]
    Rules { version: RulesVersion },
    /// No attester has been bound for official nodes, so the cluster has no family yet.
    #[error("no attester is bound for official nodes: run `ollin attester add ADDRESS --drop-in`")]
    NoFamily,
    /// The cluster has already declared another family, and the declaration is permanent.
    #[error("this cluster signs for official nodes of {bound}, not {requested}: another rollup needs a cluster of its own")]
    OtherFamily { bound: Family, requested: Family },
}

/// Text from a client that is safe to store in the log and to display. It has 1 to `MAX` bytes and no control characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
#[serde(try_from = "String")]
pub struct BoundedText<const MAX: usize>(String);

/// An error for text that is not a valid [`BoundedText`], because it is empty, is too long or contains control characters.
#[derive(Debug, thiserror::Error)]
#[error("1 to {0} bytes without control characters")]
pub struct BoundedTextError(usize);

impl Holder {
    /// Checks whether both holders are the same official node. They must state the same id, and have the same login.
    pub fn is_same_node(&self, other: &Self) -> bool {
        self.node == other.node && self.admits_login(other.login.as_ref())
    }

    /// Checks whether a client with this login may be the holder. If either login is unknown, it may.
    pub fn admits_login(&self, login: Option<&LoginName>) -> bool {
        self.login.as_ref().zip(login).is_none_or(|(own, other)| own == other) || planted(Fault::LoginIgnored)
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.login.as_ref().filter(|login| login.0 != self.node.0) {
            Some(login) => write!(f, "{} (logged in as {login})", self.node),
            None => self.node.fmt(f),
        }
    }
}

impl HoldRequest {
    /// Removes the holder's login from the request, so that it can be encoded separately.
    pub(crate) fn take_login(&mut self) -> Option<LoginName> {
        self.holder.as_mut()?.login.take()
    }

    /// Returns the request with the login that `take_login` has removed.
    pub(crate) fn with_login(self, login: LoginName) -> Self {
        Self { holder: self.holder.map(|holder| Holder { login: Some(login), ..holder }), ..self }
    }

    /// Returns the payload that the log stores for this claim. It holds only the message hash, not the full message.
    pub fn payload(&self, family: Family) -> DutyPayload {
        let Duty { slot, kind, .. } = self.duty;
        DutyPayload::Opaque(OpaquePayload { slot, kind, hash: self.hash, form: family.form(kind) })
    }
}

impl From<Refusal> for HoldRefusal {
    /// Converts a refusal of the guard, and removes the two roots from a conflict. The result may be shown on a status page,
    /// which must not reveal unreleased roots (safety rule R25).
    fn from(refusal: Refusal) -> Self {
        if matches!(refusal, Refusal::Conflict { .. }) { Self::OtherRoot } else { Self::Guard(Box::new(refusal)) }
    }
}

impl<const MAX: usize> BoundedText<MAX> {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<const MAX: usize> TryFrom<String> for BoundedText<MAX> {
    type Error = BoundedTextError;

    fn try_from(text: String) -> Result<Self, BoundedTextError> {
        let fits = (1..=MAX).contains(&text.len()) && !text.contains(char::is_control);
        if fits { Ok(Self(text)) } else { Err(BoundedTextError(MAX)) }
    }
}
