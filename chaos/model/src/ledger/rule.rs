//! The safety rules for publishing to L1 that the model can drop individually.

use std::fmt;
use std::str::FromStr;

use crate::rule::UnknownRule;

/// A safety rule for publishing to L1, or a part of such a rule. The model can switch each off to show why it is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LedgerRule {
    /// An attempt is in the log before it is sent (R20).
    RecordedBeforeSent,
    /// An attempt pays at least twice what every earlier one at its nonce pays (R20).
    FeesDouble,
    /// A single L1 endpoint's report about a nonce never changes the log (R21).
    NoSingleWord,
    /// An attempt that was mined is kept until its block is final (R22).
    MinedIsNotFinal,
    /// A checkpoint is sent to L1 only if it was claimed for its slot (R23).
    OneCheckpoint,
}

impl LedgerRule {
    /// All rules of the L1 publishing model, ordered by rule number.
    pub const ALL: [Self; 5] =
        [Self::RecordedBeforeSent, Self::FeesDouble, Self::NoSingleWord, Self::MinedIsNotFinal, Self::OneCheckpoint];

    /// Returns the rule's name, as used on the command line and in counterexample files.
    pub fn name(self) -> &'static str {
        match self {
            Self::RecordedBeforeSent => "r20-recorded-before-sent",
            Self::FeesDouble => "r20-fees-double",
            Self::NoSingleWord => "r21-no-single-word",
            Self::MinedIsNotFinal => "r22-mined-is-not-final",
            Self::OneCheckpoint => "r23-one-checkpoint",
        }
    }

    pub fn text(self) -> &'static str {
        match self {
            Self::RecordedBeforeSent => "An attempt is in the log before it is sent (R20)",
            Self::FeesDouble => "An attempt pays at least twice what every earlier one at its nonce pays (R20)",
            Self::NoSingleWord => "What a single endpoint says of a nonce changes nothing (R21)",
            Self::MinedIsNotFinal => "An attempt that was mined is kept until its block is final (R22)",
            Self::OneCheckpoint => "A slot's checkpoint leaves only as the claimed one (R23)",
        }
    }
}

/// Formats the rule's name, or its description with `{:#}`.
impl fmt::Display for LedgerRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if f.alternate() { self.text() } else { self.name() })
    }
}

impl FromStr for LedgerRule {
    type Err = UnknownRule;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|rule| rule.name() == text).ok_or_else(|| UnknownRule(text.to_owned()))
    }
}
