//! Puts the lines of several logs in order, by the times that the programs have written into them.

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;

use crate::observed::HostName;

/// The lines of one or several logs, in the order in which they are shown.
#[derive(Serialize)]
pub struct MergedLog {
    lines: Vec<LogLine>,
    #[serde(skip)]
    names_hosts: bool,
}

#[derive(Clone, Serialize)]
pub(super) struct LogLine {
    host: HostName,
    /// The line, without characters that could control the terminal.
    text: String,
    #[serde(skip)]
    time: Option<Timestamp>,
}

/// The reader of one log. A line without a time, such as the rest of a message, gets that of the line before it.
pub(super) struct LineReader {
    host: HostName,
    time: Option<Timestamp>,
}

impl MergedLog {
    pub(super) const fn of_one_host(lines: Vec<LogLine>) -> Self {
        Self { lines, names_hosts: false }
    }

    pub(super) fn by_time(mut lines: Vec<LogLine>) -> Self {
        lines.sort_by_key(|line| line.time);
        Self { lines, names_hosts: true }
    }
}

impl LineReader {
    pub(super) fn new(host: &HostName) -> Self {
        Self { host: host.clone(), time: None }
    }

    pub(super) fn read(&mut self, line: &str) -> LogLine {
        let object = serde_json::from_str::<Value>(line).unwrap_or_default();
        let stamp = object["timestamp"].as_str().or(line.split(' ').next());
        // A clock that was set back must not change the order within one log.
        self.time = self.time.max(stamp.and_then(|stamp| stamp.parse().ok()));
        LogLine { host: self.host.clone(), text: line.replace(char::is_control, " "), time: self.time }
    }

    /// Returns the latest time in the log so far.
    pub(super) const fn time(&self) -> Option<Timestamp> {
        self.time
    }
}

impl fmt::Display for MergedLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for LogLine { host, text, .. } in &self.lines {
            if self.names_hosts {
                write!(f, "{host} | ")?;
            }
            writeln!(f, "{text}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_of_both_formats_are_merged_by_time_and_each_keeps_its_own_order() {
        let read = |id, log: &[&str]| {
            let mut reader = LineReader::new(&HostName::Replica(id));
            Vec::from_iter(log.iter().map(|line| reader.read(line)))
        };
        let first = read(
            1,
            &["2026-05-01T14:30:01.000000Z a", "b\u{1b}", "2026-05-01T14:30:03.000000Z d", "2026-05-01T14:00:00.000000Z e"],
        );
        let second = read(2, &[r#"{"timestamp":"2026-05-01T14:30:02.000000Z"}"#]);
        let merged = MergedLog::by_time([second, first].concat()).to_string();
        assert_eq!(
            Vec::from_iter(merged.lines()),
            [
                "replica 1 | 2026-05-01T14:30:01.000000Z a",
                "replica 1 | b ",
                r#"replica 2 | {"timestamp":"2026-05-01T14:30:02.000000Z"}"#,
                "replica 1 | 2026-05-01T14:30:03.000000Z d",
                "replica 1 | 2026-05-01T14:00:00.000000Z e",
            ]
        );
    }
}
