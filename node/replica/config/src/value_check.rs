//! Detects common mistakes in the values of settings, such as a trailing comment. They occur because
//! `docker run --env-file`, Compose lists and systemd unit files do not process values as a shell does.

use std::path::Path;

use crate::fault::ExpectedValue;
use crate::request::Environment;

/// Returns this process's environment variables. Invalid UTF-8 is replaced with U+FFFD, which makes a setting's value invalid.
pub fn environment() -> Environment {
    std::env::vars_os().map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())).collect()
}

/// Rejects values that are a mistake in any setting: invalid UTF-8, a `tcp://` address injected by Kubernetes, or a trailing
/// comment.
pub(crate) fn check(text: &str) -> Result<(), ExpectedValue> {
    if text.contains(char::REPLACEMENT_CHARACTER) {
        return Err(ExpectedValue::rule("text in UTF-8"));
    }
    if text.starts_with("tcp://") {
        let remedy = "Kubernetes sets this for a Service of that name, write `enableServiceLinks: false` into the pod's spec";
        return Err(ExpectedValue::rule("a value of your own").remedy(remedy));
    }
    if has_comment(text) && !path_exists(text) {
        return Err(ExpectedValue::rule("no comment behind the value").remedy("give the comment a line of its own"));
    }
    Ok(())
}

/// Checks whether `text`, taken literally, names an existing path. Such a path is accepted even if it looks like a mistake, for
/// example an unexpanded `~`. It may already hold a signing log, which a corrected path would leave behind.
fn path_exists(text: &str) -> bool {
    Path::new(text).exists()
}

fn has_comment(text: &str) -> bool {
    text.contains(" #") || text.contains("\t#")
}
