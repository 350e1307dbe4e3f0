//! What happens to a value on its way here: `docker run --env-file`, a compose list and a unit file are no shell.

use std::path::Path;

use ollin_text::secret;

use crate::fault::Expected;
use crate::request::Environment;

/// This process's variables. Bytes that are not UTF-8 become U+FFFD, which is refused in a setting.
pub fn environment() -> Environment {
    std::env::vars_os().map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())).collect()
}

/// Refuses what no setting means.
pub(crate) fn check(text: &str) -> Result<(), Expected> {
    if text.contains(char::REPLACEMENT_CHARACTER) {
        return Err(Expected::rule("text in UTF-8"));
    }
    if text.starts_with("tcp://") {
        let remedy = "Kubernetes sets this for a Service of that name, write `enableServiceLinks: false` into the pod's spec";
        return Err(Expected::rule("a value of your own").remedy(remedy));
    }
    if has_comment(text) && !is_in_use(text) {
        return Err(Expected::rule("no comment behind the value").remedy("give the comment a line of its own"));
    }
    Ok(())
}

/// Why a path is surely not the one that was meant.
pub(crate) fn of_path(text: &str) -> Option<&'static str> {
    if text.starts_with('~') || text.split('/').any(|part| part.starts_with('$')) {
        Some("no shell has expanded it, write it in full")
    } else if text.starts_with(['"', '\'']) || text.ends_with(['"', '\'']) {
        Some("a quote has become a part of it")
    } else if has_comment(text) {
        Some("a comment has become a part of it")
    } else {
        secret::is_key(text).then_some("keys belong into a keystore file")
    }
}

/// A folder of that very name may hold a signing log, which must not be left behind for an empty one.
pub(crate) fn is_in_use(text: &str) -> bool {
    Path::new(text).exists()
}

fn has_comment(text: &str) -> bool {
    text.contains(" #") || text.contains("\t#")
}
