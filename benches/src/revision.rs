//! Describes the build that is measured, so that each table in the manual says which code it is about.

use std::path::Path;
use std::process::Command;

use alloy_primitives::hex;
use anyhow::{Context, Result};
use sha2::{Digest, Sha256};

/// The pages that a run rewrites. A change of these leaves the measured code as it is.
const PAGES: [&str; 2] = [":!docs", ":!README.md"];

/// A text that only a program with test hooks contains.
const TEST_HOOK_TEXT: &str = "a fault is planted in this process";

/// Returns the version, the kind of build and the checksum of a program `ollin`, all read from the file itself.
pub(crate) fn describe_program(ollin: &Path) -> Result<String> {
    let output = Command::new(ollin).arg("--version").output().with_context(|| format!("cannot run {}", ollin.display()))?;
    let printed = String::from_utf8_lossy(&output.stdout);
    let version = printed.strip_prefix("ollin ").and_then(|rest| rest.split_whitespace().next());
    let version = version.with_context(|| format!("{} prints no version of Ollin: name a program `ollin`", ollin.display()))?;
    let bytes = std::fs::read(ollin)?;
    let build = if String::from_utf8_lossy(&bytes).contains(TEST_HOOK_TEXT) { "with" } else { "without" };
    Ok(format!("Ollin {version} {build} test hooks, SHA-256 `{:.8}`", hex::encode(Sha256::digest(&bytes))))
}

pub(crate) fn describe_libraries() -> String {
    format!("The libraries of Ollin {}", env!("CARGO_PKG_VERSION"))
}

/// Returns the commit of the checkout from which the benchmarks run.
pub(crate) fn describe_checkout() -> String {
    let commit = git(&["rev-parse", "--short=8", "HEAD"]);
    let changes = git(&[&["status", "--porcelain", "--"], PAGES.as_slice()].concat());
    source(commit.as_deref(), changes.as_deref())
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
