//! Gives each line its priority if systemd's journal reads the log. The journal takes the prefix off the line.

use std::fs::File;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;

use tracing::Level;

/// Checks whether `stream` leads to the journal. A process may have inherited the variable from a service whose output it lacks.
///
/// Source: systemd.exec(5), `$JOURNAL_STREAM`.
pub(crate) fn reads(stream: impl AsFd) -> bool {
    let metadata = stream.as_fd().try_clone_to_owned().and_then(|own| File::from(own).metadata());
    metadata.is_ok_and(|metadata| std::env::var("JOURNAL_STREAM") == Ok(format!("{}:{}", metadata.dev(), metadata.ino())))
}

/// Puts the syslog priority of `level` before each line of `text`.
pub(crate) fn with_priority(level: Level, text: &str) -> String {
    let priority = match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        _ => 7,
    };
    text.split_inclusive('\n').map(|line| format!("<{priority}>{line}")).collect()
}
