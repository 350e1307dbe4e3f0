//! The result of one check of a node or a replica.

use std::collections::BTreeSet;
use std::fmt::Display;

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

/// A row of the folder's doctor. Apart from `host`, it has the fields of a line of a replica's doctor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    #[serde(default)]
    pub host: String,
    pub subject: String,
    pub verdict: FindingVerdict,
    pub code: Option<String>,
    pub message: String,
    pub cure: Option<String>,
    /// The keys that cannot sign, if the problem concerns only some.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accounts: BTreeSet<Address>,
}

/// The verdicts, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingVerdict {
    Ok,
    Note,
    Warn,
    /// The check could not be made.
    Unknown,
    Fail,
}

/// The host and the subject that a check examines.
#[derive(Clone, Copy)]
pub struct CheckTopic<'a> {
    pub host: &'a str,
    pub subject: &'a str,
}

impl CheckTopic<'_> {
    pub fn ok(self, message: impl Display) -> Finding {
        Finding { cure: None, ..self.finding(FindingVerdict::Ok, message, "") }
    }

    pub fn warn(self, message: impl Display, cure: &str) -> Finding {
        self.finding(FindingVerdict::Warn, message, cure)
    }

    pub fn unknown(self, message: impl Display, cure: &str) -> Finding {
        self.finding(FindingVerdict::Unknown, message, cure)
    }

    pub fn fail(self, message: impl Display, cure: &str) -> Finding {
        self.finding(FindingVerdict::Fail, message, cure)
    }

    fn finding(self, verdict: FindingVerdict, message: impl Display, cure: &str) -> Finding {
        Finding {
            host: self.host.to_owned(),
            subject: self.subject.to_owned(),
            verdict,
            code: None,
            message: format!("{message:#}").replace(char::is_control, " "),
            cure: Some(cure.to_owned()),
            accounts: BTreeSet::new(),
        }
    }
}

impl Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.host, self.message)?;
        self.cure.iter().try_for_each(|cure| write!(f, ": {cure}"))
    }
}
