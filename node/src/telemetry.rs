//! Sets up this process's log output.

mod log_queue;

use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use anyhow::Context;
use ollin_config::LogConfig;
use ollin_console::errln;
use tracing_subscriber::EnvFilter;

use log_queue::LogQueue;

/// The default log filter for openraft. It hides the step-by-step messages, and the warnings about an unreachable replica. Those
/// warnings come ten or more times a second, and the status shows the same problem.
const OPENRAFT_FILTER: &str = "openraft=warn,openraft::core::heartbeat=error,openraft::replication=error,\
    openraft::engine::handler::replication_handler=error";
/// The default log filters of noisy libraries, used unless the operator's filter names the library. The p2p libraries warn about
/// every bad packet, so anyone could otherwise flood the log.
const QUIET_UNLESS_NAMED: [(&str, &str); 4] =
    [("openraft", OPENRAFT_FILTER), ("discv5", "discv5=off"), ("libp2p", "libp2p=off"), ("yamux", "yamux=off")];
/// The time for which a replica or a companion that has failed waits for its last message to be read.
const LAST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// The queue of this process's log lines. Only a replica and a companion have one.
static QUEUE: OnceLock<LogQueue> = OnceLock::new();

/// Starts logging to standard output as configured. Lines are dropped and counted while the reader does not take them.
///
/// # Errors
/// If the filter cannot be parsed or logging was started already.
pub(crate) fn init(config: &LogConfig) -> anyhow::Result<()> {
    let unnamed = QUIET_UNLESS_NAMED.into_iter().filter(|(library, _)| !config.directives.contains(library));
    let directives = unnamed.fold(config.directives.clone(), |directives, (_, quiet)| format!("{directives},{quiet}"));
    let filter = EnvFilter::try_new(&directives).with_context(|| format!("log filter {directives}"))?;
    let queue = LogQueue::start(std::io::stdout()).context("the thread that writes the log")?;
    let queue = QUEUE.get_or_init(|| queue);
    // The library would report its own errors with `eprintln!`, which panics or blocks if standard error has no reader.
    let builder = tracing_subscriber::fmt().log_internal_errors(false).with_env_filter(filter).with_writer(queue.clone());
    let started = if config.json { builder.json().try_init() } else { builder.with_ansi(false).try_init() };
    started.map_err(|error| anyhow::anyhow!("logging cannot be started: {error}"))
}

/// Brings the metric of dropped log lines up to date. Call it before the metrics are rendered.
pub(crate) fn collect_metrics() {
    metrics::counter!("ollin_log_lines_dropped_total").absolute(QUEUE.get().map_or(0, LogQueue::dropped));
}

/// Waits a short time for the queued log lines to be written. Call it before the process ends.
pub(crate) fn flush() {
    QUEUE.get().into_iter().for_each(LogQueue::flush);
}

/// Prints the error with which the process ends. A replica or a companion waits only briefly for the reader, because its
/// supervisor can restart it only after it has exited.
pub(crate) fn print_last_message(message: String) {
    if QUEUE.get().is_none() {
        return errln!("{message}");
    }
    let (printing, printed) = mpsc::sync_channel::<()>(0);
    std::thread::spawn(move || {
        errln!("{message}");
        drop(printing);
    });
    // The wait ends with an error both when the message is printed and when the time is up.
    let _ = printed.recv_timeout(LAST_MESSAGE_TIMEOUT);
}
