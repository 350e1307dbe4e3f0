//! The words with which an operator overrides a replica's safety refusals.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A value of `--accept`, and of the field `accept` in a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AcceptedRisk {
    /// A key's signing history is unknown.
    Unheard,
    /// A key has recently signed elsewhere.
    AtWork,
    /// The old cluster has not released a key.
    Unreleased,
    /// A key has signed outside the old cluster.
    Frozen,
    /// Any other word. It reaches the replica, which may be of a later release, and which otherwise refuses it with `accept`.
    #[serde(untagged)]
    Other(String),
}

impl AcceptedRisk {
    pub fn as_str(&self) -> &str {
        match self {
            Self::Unheard => "unheard",
            Self::AtWork => "at_work",
            Self::Unreleased => "unreleased",
            Self::Frozen => "frozen",
            Self::Other(word) => word,
        }
    }

    /// Checks whether the word overrides the search for other signers, and not a check of an imported file.
    pub const fn concerns_other_signers(&self) -> bool {
        match self {
            Self::Unheard | Self::AtWork => true,
            Self::Unreleased | Self::Frozen | Self::Other(_) => false,
        }
    }
}

impl FromStr for AcceptedRisk {
    type Err = !;

    fn from_str(word: &str) -> Result<Self, !> {
        let known = [Self::Unheard, Self::AtWork, Self::Unreleased, Self::Frozen].into_iter().find(|risk| risk.as_str() == word);
        Ok(known.unwrap_or_else(|| Self::Other(word.to_owned())))
    }
}

impl fmt::Display for AcceptedRisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_word_is_the_same_string_in_json_and_on_the_command_line() {
        for word in ["unheard", "at_work", "unreleased", "frozen", "of_a_later_release"] {
            let risk: AcceptedRisk = word.parse().unwrap();
            assert_eq!(matches!(risk, AcceptedRisk::Other(_)), word == "of_a_later_release");
            assert_eq!(json!(risk), json!(word));
            assert_eq!(serde_json::from_value::<AcceptedRisk>(json!(word)).unwrap(), risk);
        }
    }
}
