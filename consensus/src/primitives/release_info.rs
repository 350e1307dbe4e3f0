//! The release information that replicas report to each other.

use serde::{Deserialize, Serialize};

use crate::primitives::rules::SupportedRules;

/// The maximum number of characters kept from another replica's version string. The string is limited because it is shown on a
/// public status page.
const MAX_VERSION_CHARS: usize = 32;

/// The release and the supported rules versions of a process. Each process reports them once to every other process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseInfo {
    /// The version of Ollin that the process runs. It is optional in the frame, but always sent.
    pub version: Option<String>,
    /// The rules versions that the release supports (safety rule R13).
    pub rules: SupportedRules,
}

impl ReleaseInfo {
    pub(crate) fn own(rules: SupportedRules) -> Self {
        Self { version: Some(env!("CARGO_PKG_VERSION").to_owned()), rules }
    }

    pub(crate) fn printable(self) -> Self {
        let version = self.version.map(|said| said.chars().filter(char::is_ascii_graphic).take(MAX_VERSION_CHARS).collect());
        Self { version, ..self }
    }
}
