//! Describes the build that is measured, so that each table in the manual says which code it is about.

use std::process::Command;

/// The pages that a run rewrites. A change of these leaves the measured code as it is.
const PAGES: [&str; 2] = [":!docs", ":!README.md"];

/// Returns the version, the commit and the profile of this program. The replicas come from the same build.
pub(crate) fn describe() -> String {
    let profile = if cfg!(debug_assertions) { "development" } else { "release" };
    let commit = git(&["rev-parse", "--short=8", "HEAD"]);
    let changes = git(&[&["status", "--porcelain", "--"], PAGES.as_slice()].concat());
    format!("Ollin {}, {}, {profile} build", env!("CARGO_PKG_VERSION"), source(commit.as_deref(), changes.as_deref()))
}

/// Names the source code, given the checkout's commit and git's list of changed files. Either is `None` if git failed.
fn source(commit: Option<&str>, changes: Option<&str>) -> String {
    match (commit, changes) {
        (Some(commit), Some("")) => format!("commit `{commit}`"),
        (Some(commit), Some(_)) => format!("commit `{commit}` with uncommitted changes"),
        _ => "unknown commit".to_owned(),
    }
}

/// Runs git at the root of the checkout from which this program was built, and returns its output if it succeeds.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(["-C", concat!(env!("CARGO_MANIFEST_DIR"), "/..")]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_is_named_alone_only_if_the_checkout_is_unmodified() {
        assert_eq!(source(Some("0123abcd"), Some("")), "commit `0123abcd`");
        assert_eq!(source(Some("0123abcd"), Some("M node/src/main.rs")), "commit `0123abcd` with uncommitted changes");
        assert_eq!([source(Some("0123abcd"), None), source(None, None)], ["unknown commit"; 2]);
    }
}
