//! Describes the circumstances of a failed test. A high load together with a high term shows that its clusters lacked the processor.

use std::path::{Path, PathBuf};

/// The number of directories that may lie between a test's directory and a cluster's.
const MAX_DEPTH: u32 = 2;

/// Returns a line with the machine's load averages.
pub fn load() -> String {
    let averages = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let averages = Vec::from_iter(averages.split_whitespace().take(3)).join(", ");
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    format!("the load averages of 1, 5 and 15 minutes are {averages}, on {processors} processors")
}

/// Returns a line for each cluster below `directory`, with the last term in its replicas' logs.
pub fn last_terms(directory: &Path) -> String {
    let lines = clusters(directory, MAX_DEPTH).into_iter().map(|(cluster, logs)| {
        let last_term = logs.iter().filter_map(|log| last_term(&String::from_utf8_lossy(&std::fs::read(log).ok()?))).max();
        match last_term {
            Some(term) => format!("the cluster in {} has reached term {term}", cluster.display()),
            None => format!("the cluster in {} has had no leader", cluster.display()),
        }
    });
    Vec::from_iter(lines).join("\n")
}

/// Returns each directory of a cluster, with the logs of its replicas.
fn clusters(directory: &Path, depth: u32) -> Vec<(PathBuf, Vec<PathBuf>)> {
    let mut entries = Vec::from_iter(directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
    entries.sort();
    let logs = Vec::from_iter(entries.iter().map(|entry| replica_log(entry)).filter(|log| log.is_file()));
    let own = (!logs.is_empty()).then(|| (directory.to_owned(), logs));
    let below = entries.iter().filter(|_| depth > 0).flat_map(|entry| clusters(entry, depth - 1));
    own.into_iter().chain(below).collect()
}

/// Returns the path of the replica's log, if `directory` is that of a replica or of a test machine.
fn replica_log(directory: &Path) -> PathBuf {
    let is_replica = directory.file_name().is_some_and(|name| name.to_string_lossy().starts_with("replica-"));
    directory.join(if is_replica { "log" } else { "root/var/log/ollin.log" })
}

/// Returns the highest term in a log of plain text or of JSON.
fn last_term(log: &str) -> Option<u64> {
    let values = [" term=", r#""term":""#].into_iter().flat_map(|label| log.split(label).skip(1));
    values.filter_map(|rest| rest.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cluster_is_named_with_the_highest_term_of_its_replicas() {
        let test = tempfile::tempdir().unwrap();
        for (log, text) in [
            ("replica-1/log", "the cluster has a new leader leader=1 term=9\n"),
            ("replica-2/log", "the cluster has a new leader leader=1 term=9\nthe cluster has a new leader leader=2 term=12\n"),
            ("machines/one.test/root/var/log/ollin.log", r#"{"fields":{"leader":"1","term":"4"}}"#),
            ("next/replica-1/log", "replica started\n"),
            ("node-1/log", "a node's own term=77\n"),
        ] {
            let log = test.path().join(log);
            std::fs::create_dir_all(log.parent().unwrap()).unwrap();
            std::fs::write(log, text).unwrap();
        }
        let said = last_terms(test.path()).replace(test.path().to_str().unwrap(), "test");
        let expected = [
            "the cluster in test has reached term 12",
            "the cluster in test/machines has reached term 4",
            "the cluster in test/next has had no leader",
        ];
        assert_eq!(Vec::from_iter(said.lines()), expected);
    }
}
