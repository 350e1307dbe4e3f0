//! Which program a member runs.

use serde::{Deserialize, Serialize};

use crate::rules::Supported;

/// Characters of another replica's version that are kept: it is shown on a public page.
const VERSION_CHARS: usize = 32;

/// What a process says of its program, once, to each other one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// Its release; `None` for one from before replicas said so.
    pub version: Option<String>,
    /// The versions of the rules that it supports (safety rule R13).
    pub rules: Supported,
}

impl Program {
    /// A program that does not understand the question. To take a newer one for it only delays an upgrade.
    pub(crate) const EARLY: Self = Self { version: None, rules: Supported::FIRST };

    pub(crate) fn own(rules: Supported) -> Self {
        Self { version: Some(env!("CARGO_PKG_VERSION").to_owned()), rules }
    }

    pub(crate) fn printable(self) -> Self {
        let version = self.version.map(|said| said.chars().filter(char::is_ascii_graphic).take(VERSION_CHARS).collect());
        Self { version, ..self }
    }
}
