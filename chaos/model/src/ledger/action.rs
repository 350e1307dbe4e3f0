//! The steps of the L1 publishing model, and their text form in counterexample files.

use std::fmt;
use std::str::FromStr;

use crate::action::UnknownStep;

/// A replica in the L1 publishing model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LedgerReplica {
    /// The replica that leads initially.
    A,
    B,
    /// The third replica, used only in configurations with three replicas.
    C,
}

/// One step of the L1 publishing model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LedgerAction {
    /// The replica becomes leader. The other replicas are not notified and may still send the attempts that they hold.
    Lead(LedgerReplica),
    /// The leader prepares an attempt for sending. It either records a new attempt or reuses the newest recorded attempt.
    Publish(LedgerReplica),
    /// The leader prepares an attempt that carries only the slot's votes. This is possible only in a configuration with votes.
    Vote(LedgerReplica),
    /// A replica prepares an attempt for sending without recording it in the log. This is possible only if the rule
    /// `RecordedBeforeSent` is dropped.
    Hurry(LedgerReplica),
    /// The attempt that a replica has prepared reaches L1's transaction pool, after an arbitrary delay.
    Send(LedgerReplica),
    /// A replica crashes and loses the attempt that it had prepared.
    Crash(LedgerReplica),
    /// The leader records in the log that a nonce was mined, reorged or finalized on L1.
    Learn,
    /// A single L1 endpoint reports that someone else has spent the nonce of a pending attempt, and the leader records that
    /// without confirmation.
    Believe,
    /// L1 mines a block with the pooled transaction at the publisher's next nonce.
    Mine,
    /// L1's transaction pool drops all its transactions.
    Drop,
    /// A reorg removes the last L1 block.
    Reorg,
    /// The oldest L1 block that is not yet final becomes final.
    Finalize,
    /// The next slot begins.
    Tick,
}

impl LedgerReplica {
    pub const ALL: [Self; 3] = [Self::A, Self::B, Self::C];
}

impl LedgerAction {
    /// Returns the replica named in this step, or `None` if the step names no replica.
    pub(super) fn replica(self) -> Option<LedgerReplica> {
        match self {
            Self::Lead(replica)
            | Self::Publish(replica)
            | Self::Vote(replica)
            | Self::Hurry(replica)
            | Self::Send(replica)
            | Self::Crash(replica) => Some(replica),
            Self::Learn | Self::Believe | Self::Mine | Self::Drop | Self::Reorg | Self::Finalize | Self::Tick => None,
        }
    }

    /// Returns every step of the model, whether or not it is possible in a given state.
    pub fn all() -> impl Iterator<Item = Self> {
        let of_one = [Self::Lead, Self::Publish, Self::Vote, Self::Hurry, Self::Send, Self::Crash];
        let others = [Self::Learn, Self::Believe, Self::Mine, Self::Drop, Self::Reorg, Self::Finalize, Self::Tick];
        of_one.into_iter().flat_map(|action| LedgerReplica::ALL.map(action)).chain(others)
    }
}

impl fmt::Display for LedgerAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lead(replica) => write!(f, "lead {replica:?}"),
            Self::Publish(replica) => write!(f, "publish {replica:?}"),
            Self::Vote(replica) => write!(f, "vote {replica:?}"),
            Self::Hurry(replica) => write!(f, "hurry {replica:?}"),
            Self::Send(replica) => write!(f, "send {replica:?}"),
            Self::Crash(replica) => write!(f, "crash {replica:?}"),
            Self::Learn => f.write_str("learn"),
            Self::Believe => f.write_str("believe"),
            Self::Mine => f.write_str("mine"),
            Self::Drop => f.write_str("drop"),
            Self::Reorg => f.write_str("reorg"),
            Self::Finalize => f.write_str("finalize"),
            Self::Tick => f.write_str("tick"),
        }
    }
}

impl FromStr for LedgerAction {
    type Err = UnknownStep;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::all().find(|action| action.to_string() == text).ok_or_else(|| UnknownStep(text.to_owned()))
    }
}
