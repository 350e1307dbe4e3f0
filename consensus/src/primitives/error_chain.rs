//! Formatting of an error together with its chain of sources.

use std::error::Error;

/// Formats an error and all of its sources as one line, separated by colons.
pub fn format_error_chain(error: &dyn Error) -> String {
    let mut causes = vec![error.to_string()];
    let mut next = error.source();
    while let Some(cause) = next {
        causes.push(cause.to_string());
        next = cause.source();
    }
    causes.join(": ")
}
