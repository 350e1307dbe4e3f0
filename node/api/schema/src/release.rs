//! The releases that can run beside this one.

use std::fmt::Display;

use semver::Version;

use crate::{CommandRefused, RefusalCode};

pub const PREVIOUS_RELEASE: Version = Version::new(0, 9, 0);
/// The newest version of the rules that the previous release knows.
pub const PREVIOUS_RULES: u16 = 8;

/// Checks whether `version` is earlier than `other`. A text that is no version is not earlier than anything.
pub fn is_earlier(version: &str, other: &str) -> bool {
    matches!([version, other].map(Version::parse), [Ok(version), Ok(other)] if version < other)
}

/// Refuses `version` if it cannot run beside this release. `subject` is what has that version, such as `replica 2`.
///
/// # Errors
/// The refusal `old_release`.
pub fn require_supported(subject: impl Display, version: &str) -> Result<(), CommandRefused> {
    if !is_earlier(version, &PREVIOUS_RELEASE.to_string()) {
        return Ok(());
    }
    let message = format!(
        "{subject} has release {version}, and this one works only beside {PREVIOUS_RELEASE}. Upgrade to that first, or stop all \
         companions and replicas, set `release` in cluster.toml, and run `ollin cluster apply --start-stopped`. Read \
         docs/upgrading.md#from-an-earlier-release before that"
    );
    Err(CommandRefused::new(RefusalCode::OldRelease, message))
}

/// Refuses to install the release `version` if it is the previous one, and would halt under the `rules` that are in force.
///
/// # Errors
/// The refusal `rules`.
pub fn require_rules(version: &str, rules: u16) -> Result<(), CommandRefused> {
    let series = |version: Version| (version.major, version.minor);
    if rules <= PREVIOUS_RULES || Version::parse(version).ok().map(series) != Some(series(PREVIOUS_RELEASE)) {
        return Ok(());
    }
    let message = format!(
        "cluster.toml names release {version}, which knows the rules only up to version {PREVIOUS_RULES}. Version {rules} is in \
         force, so the cluster cannot go back: set `release` to {} or later",
        env!("CARGO_PKG_VERSION")
    );
    Err(CommandRefused::new(RefusalCode::Rules, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn going_back_is_refused_once_the_rules_are_raised() {
        for (version, rules) in [("0.9.0", 9), ("0.9.0", 10), ("0.9.3", 9)] {
            assert_eq!(require_rules(version, rules).unwrap_err().code, RefusalCode::Rules);
        }
        for (version, rules) in [("0.9.0", 8), ("0.9.0", 1), (env!("CARGO_PKG_VERSION"), 9), ("1.9.0", 9), ("unknown", 9)] {
            assert!(require_rules(version, rules).is_ok(), "{version} under version {rules}");
        }
    }

    #[test]
    fn only_a_version_before_the_previous_release_is_refused() {
        for version in ["0.1.0", "0.7.0", "0.8.0", "0.8.12"] {
            assert_eq!(require_supported("replica 2", version).unwrap_err().code, RefusalCode::OldRelease);
        }
        for version in ["0.9.0", "0.9.1", "0.10.0", "1.0.0", env!("CARGO_PKG_VERSION"), "", "unknown"] {
            assert!(require_supported("replica 2", version).is_ok(), "{version}");
        }
    }
}
