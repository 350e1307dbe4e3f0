//! Implements `ollin cluster logs`.

mod merge;

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use futures::future::join_all;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};
use ollin_console::{errln, output};
use ollin_folder::source::{SourceFolder, Standing};
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::comma_separated;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::sync::mpsc;

use self::merge::{LineReader, LogLine, MergedLog};
use crate::observed::HostName;
use crate::remote::{HostAction, HostFact, HostUse, RemoteHost};
use crate::session::invalid_folder;

const DEFAULT_LINES: u16 = 100;
/// The time for which followed lines are collected, so that those of all hosts can be put in order.
const BATCH_TIME: Duration = Duration::from_secs(1);
/// The pause before a log that has ended is followed again. A restart under Compose ends it.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The length at which a followed line is broken.
const MAX_LINE_BYTES: u64 = 1 << 20;
const QUEUED_LINES: usize = 1_024;

/// The arguments of `ollin cluster logs`.
#[derive(Debug, Args)]
pub struct LogsArgs {
    /// A replica's number, or the name of the node whose companion is meant [default: all replicas, merged by time]
    #[arg(value_name = "REPLICA|NODE")]
    name: Option<String>,
    /// The number of lines to show of each log [default: 100, or 65535 with --since]
    #[arg(long, short = 'n', value_name = "NUMBER")]
    lines: Option<u16>,
    /// Leave out what is older than a duration, such as 10m, or than a time in UTC, such as "2026-05-01 14:30:00"
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<u64>,
    /// Keep printing new lines until interrupted
    #[arg(long, short, conflicts_with = "json")]
    pub follow: bool,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Returns the end of the selected logs. Of several hosts, one that cannot be read causes only a warning.
///
/// # Errors
/// If the current folder has no such host, or no log can be read.
pub async fn read_logs(arguments: &LogsArgs) -> Result<MergedLog> {
    let action = HostAction::Log { lines: arguments.lines(), since: arguments.since };
    let logs = for_each_host(arguments, async |name, host| {
        let mut reader = LineReader::new(name);
        let report = host.call(action).await?;
        Ok(Vec::from_iter(report.fact(HostFact::Log).unwrap_or_default().lines().map(|line| reader.read(line))))
    });
    Ok(arguments.merge(logs.await?.concat()))
}

/// Prints the end of the selected logs, and then each new line, until the output's reader has gone.
///
/// # Errors
/// If the current folder has no such host, or no log can be read any more.
pub async fn follow_logs(arguments: &LogsArgs) -> Result<()> {
    let (sender, mut receiver) = mpsc::channel(QUEUED_LINES);
    let print = async {
        while let Some(first) = receiver.recv().await {
            let mut batch = vec![first];
            let end = tokio::time::Instant::now() + BATCH_TIME;
            while let Ok(Some(line)) = tokio::time::timeout_at(end, receiver.recv()).await {
                batch.push(line);
            }
            output::try_print(format_args!("{}", arguments.merge(batch)))?;
        }
        Ok(())
    };
    tokio::select! {
        printed = print => output::ignore_closed_pipe(printed).context("standard output cannot be written"),
        followed = for_each_host(arguments, async |name, host| follow(arguments, (name, host), &sender).await) => followed.map(drop),
    }
}

/// Sends the lines of one log to `lines`, for as long as its host can be reached.
async fn follow(arguments: &LogsArgs, (name, host): (&HostName, &RemoteHost), lines: &mpsc::Sender<LogLine>) -> Result<()> {
    let mut reader = LineReader::new(name);
    let mut since = arguments.since;
    let mut count = arguments.lines();
    let mut shown = VecDeque::new();
    loop {
        let mut child = host.spawn(HostAction::FollowLog { lines: count, since })?;
        let mut output = BufReader::new(child.stdout.take().context("ssh has no output")?);
        // A log is resumed at the start of its last second, and a stopped container's log ends at once.
        let mut repeated = shown.clone();
        let mut line = Vec::new();
        // The host's shell may print lines at the login.
        let mut is_ready = false;
        while (&mut output).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await? > 0 {
            let line = std::mem::take(&mut line);
            if !is_ready {
                is_ready = line == b"ready\n";
            } else if let Some(index) = repeated.iter().position(|old| *old == line) {
                repeated.drain(..=index);
            } else {
                lines.send(reader.read(String::from_utf8_lossy(&line).trim_end())).await?;
                shown.drain(..shown.len().saturating_sub(QUEUED_LINES));
                shown.push_back(line);
            }
        }
        ensure!(is_ready, "the connection has ended");
        if let Some(last) = reader.time().and_then(unix_seconds) {
            (since, count) = (Some(last), u16::MAX);
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Runs `read` on all selected hosts at once, and returns the results. Fails only if it fails everywhere.
async fn for_each_host<T>(arguments: &LogsArgs, read: impl AsyncFn(&HostName, &RemoteHost) -> Result<T>) -> Result<Vec<T>> {
    let folder = SourceFolder::open(Path::new(".")).map_err(invalid_folder)?;
    let description = folder.description();
    let label = |host: &HostName| match host {
        HostName::Replica(id) => id.to_string(),
        HostName::Node(node) => node.clone(),
    };
    let is_selected = |host: &HostName| match (&arguments.name, host) {
        (Some(name), _) => label(host) == *name,
        (None, HostName::Replica(id)) => description.hosts[id].standing != Standing::Removed,
        (None, HostName::Node(_)) => false,
    };
    let selected = Vec::from_iter(HostName::with_ssh(description).filter(|(host, _)| is_selected(host)));
    if selected.is_empty() {
        let known = comma_separated(HostName::with_ssh(description).map(|(host, _)| label(&host)));
        let name = arguments.name.as_deref().unwrap_or("a member");
        let message = format!("cluster.toml has no `ssh` for {name:?}, expected one of {known}");
        return Err(CommandRefused::new(RefusalCode::Folder, message).into());
    }
    let connected = join_all(selected.iter().map(async |(name, destination)| {
        let host = RemoteHost::connect(description, name, destination, HostUse::Read).await;
        host.with_context(|| format!("{destination} cannot be reached"))
    }));
    let outcomes = join_all(selected.iter().zip(connected.await).map(async |((name, _), host)| {
        let outcome = async { read(name, &host?).await }.await;
        if let (Err(error), None) = (&outcome, &arguments.name) {
            errln!("warning: the log of {name} is missing: {error:#}");
        }
        outcome
    }));
    let (read, failed): (Vec<_>, Vec<_>) = outcomes.await.into_iter().partition(Result::is_ok);
    if read.is_empty() { failed } else { read }.into_iter().collect()
}

impl LogsArgs {
    fn lines(&self) -> u16 {
        self.lines.unwrap_or(if self.since.is_some() { u16::MAX } else { DEFAULT_LINES })
    }

    fn merge(&self, lines: Vec<LogLine>) -> MergedLog {
        if self.name.is_some() { MergedLog::of_one_host(lines) } else { MergedLog::by_time(lines) }
    }
}

/// Parses a time, or a duration before now, into a Unix time.
fn parse_since(text: &str) -> Result<u64, &'static str> {
    let in_utc = || TimeZone::UTC.to_timestamp(text.parse().ok()?).ok();
    let ago = || {
        let span = text.parse::<Span>().ok().filter(|span| !span.is_negative())?;
        Some(Timestamp::now().to_zoned_datetime(TimeZone::UTC).checked_sub(span).ok()?.timestamp())
    };
    let time = text.parse().ok().or_else(in_utc).or_else(ago);
    time.and_then(unix_seconds).ok_or("expected a duration such as 10m, 2h or 1d, or a time in UTC such as 2026-05-01T14:30:00")
}

fn unix_seconds(time: Timestamp) -> Option<u64> {
    time.as_second().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_is_a_time_in_utc_or_a_duration_before_now() {
        for time in ["2026-05-01 14:30:00", "2026-05-01T14:30:00Z", "2026-05-01T14:30:00.123456Z", "2026-05-01T16:30:00+02:00"] {
            assert_eq!(parse_since(time), Ok(1_777_645_800), "{time}");
        }
        assert!((parse_since("1h").unwrap() - parse_since("1d").unwrap()).abs_diff(23 * 3_600) < 60);
        for (duration, seconds) in [("90s", 90), ("10min", 600), ("1h30m", 5_400), ("2 days", 172_800), ("1w", 604_800)] {
            assert!((parse_since("0s").unwrap() - parse_since(duration).unwrap()).abs_diff(seconds) < 30, "{duration}");
        }
        for wrong in ["", "10", "yesterday", "-5m", "100y", "2026-05-01T14:30:00+27:00"] {
            assert!(parse_since(wrong).is_err(), "{wrong}");
        }
    }
}
