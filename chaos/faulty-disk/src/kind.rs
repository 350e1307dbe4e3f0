//! Classifies a replica's files by name.
//!
//! The journal's reader in `ollin-chaos` includes this source file directly. This crate is a preloaded library, so it cannot
//! share the code as an ordinary dependency.

/// Returns the kind of a replica's file, such as `wal` or `manifest`, judging by its name alone.
pub(crate) fn kind(path: &str) -> &'static str {
    let name = path.rsplit('/').next().unwrap_or(path);
    if name.ends_with(".log") {
        "wal"
    } else if name.ends_with(".sst") {
        "table"
    } else if name.starts_with("MANIFEST") {
        "manifest"
    } else if name == "CURRENT" || name.ends_with(".dbtmp") {
        "current"
    } else if name.starts_with("OPTIONS") {
        "options"
    } else if name.contains(".anchor") {
        "anchor"
    } else if name.starts_with("replica.marker") {
        "marker"
    } else if name == "replica.lock" || name == "LOCK" {
        "lock"
    } else if name.contains('.') || name == "IDENTITY" || name.starts_with("LOG") {
        "other"
    } else {
        "directory"
    }
}
