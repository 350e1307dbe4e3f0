//! The rules version, which selects the rules that the state machine applies to log entries (safety rule R13).
//!
//! The version is part of the replicated state, so all replicas apply an entry by the same rules even if they run different
//! releases. Only an applied `Upgrade` command raises it, by one. The leader proposes that command only when every member
//! supports the next version ([`upgrade`]). A replica that encounters an unsupported version halts before it applies the entry or
//! installs the snapshot.
//!
//! Each release supports its newest version and all earlier versions. Operators can therefore update the replicas one by one, and
//! raise the version afterwards.

pub(crate) mod upgrade;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use upgrade::{UpgradeRefusal, Upgraded};

/// A version of the rules that the replicated state machine applies to log entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[serde(transparent)]
pub struct RulesVersion(u16);

impl RulesVersion {
    /// The version of an empty log. Creating a cluster raises it.
    pub const FIRST: Self = Self(1);
    /// The rules version that lets official nodes sign through the log. It adds the cluster's family and the holder of each duty
    /// to the replicated state.
    pub const DROP_IN: Self = Self(2);
    /// The version in which a foreign signature received by gossip counts as evidence and freezes its attester.
    pub const GOSSIP: Self = Self(3);
    /// The version in which an L1 attempt may carry votes, and the replicated state holds a vote policy.
    pub const VOTES: Self = Self(4);
    /// The version in which the log records the login of each duty's holder, and the rollup's parameters with which a replica
    /// can start while L1 is down.
    pub const LOGINS_AND_TIME: Self = Self(5);
    /// The version in which a cluster serves several rollups, adds and releases attesters in batches, and stores which official
    /// nodes are drained.
    pub const ROLLUPS: Self = Self(6);
    /// The version in which another signer on a rollup of version 5 or 6 stops that key's proposals.
    pub const PROPOSAL_STOPS: Self = Self(7);
    /// The version in which an L1 attempt may be a cancellation without a blob, although earlier attempts at its nonce have blobs.
    pub const PLAIN_CANCELLATION: Self = Self(8);
    /// The version in which a later closing no longer ends a stop of proposals, and a stop may rest on one L1 endpoint provisionally.
    pub const LASTING_STOPS: Self = Self(9);
    /// The newest version of the previous release. Under older rules, a log only signs and changes its members.
    pub const ASSUMED: Self = Self::PLAIN_CANCELLATION;
    /// A rules version that no release supports, for testing upgrades.
    #[cfg(any(test, feature = "next-rules"))]
    pub(crate) const NEXT: Self = Self(10);

    pub const fn get(self) -> u16 {
        self.0
    }

    /// Returns the following version, which is the only version that an upgrade can move to.
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Default for RulesVersion {
    fn default() -> Self {
        Self::FIRST
    }
}

/// The inclusive range of rules versions that a binary supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SupportedRules {
    oldest: RulesVersion,
    newest: RulesVersion,
}

impl SupportedRules {
    /// The first rules version alone.
    #[cfg(test)]
    pub(crate) const FIRST: Self = Self { oldest: RulesVersion::FIRST, newest: RulesVersion::FIRST };
    /// The rules versions that a release build of this code supports.
    pub const RELEASED: Self = Self { oldest: RulesVersion::FIRST, newest: RulesVersion::LASTING_STOPS };
    /// All rules versions that this test build implements, including one that exists only to test upgrades. A replica supports
    /// that extra version only if it is configured with this value.
    #[cfg(any(test, feature = "next-rules"))]
    pub const BUILD: Self = Self { oldest: RulesVersion::FIRST, newest: RulesVersion::NEXT };
    /// All rules versions that this build implements.
    #[cfg(not(any(test, feature = "next-rules")))]
    pub const BUILD: Self = Self::RELEASED;

    pub const fn oldest(self) -> RulesVersion {
        self.oldest
    }

    pub const fn newest(self) -> RulesVersion {
        self.newest
    }

    pub const fn includes(self, version: RulesVersion) -> bool {
        self.oldest.0 <= version.0 && version.0 <= self.newest.0
    }
}

impl Default for SupportedRules {
    fn default() -> Self {
        Self::RELEASED
    }
}

impl fmt::Display for SupportedRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oldest == self.newest {
            return write!(f, "version {}", self.oldest);
        }
        write!(f, "versions {} to {}", self.oldest, self.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_supports_every_rules_version_up_to_its_newest() {
        let included =
            |supported: SupportedRules| (0..=11).filter(|number| supported.includes(RulesVersion(*number))).collect::<Vec<_>>();
        assert_eq!(
            [SupportedRules::FIRST, SupportedRules::RELEASED, SupportedRules::BUILD].map(included),
            [vec![1], Vec::from_iter(1..=9), Vec::from_iter(1..=10)]
        );
        assert_eq!(
            [SupportedRules::FIRST, SupportedRules::RELEASED].map(|one| one.to_string()),
            ["version 1", "versions 1 to 9"]
        );
    }
}
