//! Sets up this process's log output, and the metrics that belong to no other crate. [`metric`] defines all metrics.
//!
//! [`init`] starts the logging, and [`flush`] precedes the end of the process. A reader of the log that hangs never blocks a task.

#![cfg_attr(test, allow(clippy::disallowed_methods))]
// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod journal;
mod json_line;
mod log_queue;
pub mod metric;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic::PanicHookInfo;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use ollin_config::{LogConfig, NodeConfig};
use ollin_console::errln;
use tracing::Level;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};

use log_queue::LogQueue;

/// The default log filter for openraft. It hides the step-by-step messages, and the warnings about an unreachable replica. Those
/// warnings come ten or more times a second, and the status shows the same problem. A request to a stopped Raft is no
/// error either, because a planned halt stops it too.
const OPENRAFT_FILTER: &str = "openraft=warn,openraft::core::heartbeat=error,openraft::replication=error,\
    openraft::engine::handler::replication_handler=error,openraft::raft=off,openraft::raft_state=warn";
/// The default log filters of noisy libraries, used unless the operator's filter names the library. The p2p libraries warn about
/// every bad packet, so anyone could otherwise flood the log.
const QUIET_UNLESS_NAMED: [(&str, &str); 4] =
    [("openraft", OPENRAFT_FILTER), ("discv5", "discv5=off"), ("libp2p", "libp2p=off"), ("yamux", "yamux=off")];
/// The time for which a replica or a companion that has failed waits for its last message to be read.
const LAST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// The queue of this process's log lines. Only a replica and a companion have one.
static QUEUE: OnceLock<LogQueue> = OnceLock::new();
/// True while an earlier message waits for the reader of standard error. Later messages are then dropped without a wait.
static IS_STDERR_BLOCKED: AtomicBool = AtomicBool::new(false);

/// True if the last message is a line of JSON.
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// The reason why logging could not be started.
#[derive(Debug, thiserror::Error)]
pub enum LoggingError {
    #[error("log filter {directives}")]
    Filter { directives: String, source: ParseError },
    #[error("the thread that writes the log")]
    Thread(#[source] std::io::Error),
    #[error("logging cannot be started")]
    AlreadyStarted(#[source] TryInitError),
}

/// Starts logging to standard output as configured. Lines are dropped and counted while the reader does not take them.
///
/// # Errors
/// If the filter cannot be parsed or logging was started already.
pub fn init(config: &LogConfig) -> Result<(), LoggingError> {
    set_json(config.json);
    let unnamed = QUIET_UNLESS_NAMED.into_iter().filter(|(library, _)| !config.directives.contains(library));
    let directives = unnamed.fold(config.directives.clone(), |directives, (_, quiet)| format!("{directives},{quiet}"));
    let filter = EnvFilter::try_new(&directives).map_err(|source| LoggingError::Filter { directives, source })?;
    let queue = LogQueue::start(std::io::stdout()).map_err(LoggingError::Thread)?;
    let queue = QUEUE.get_or_init(|| queue);
    // The default hook would block a panicking task while standard error has no reader, and the process would then never end.
    std::panic::set_hook(Box::new(|panic| print_last_message(describe_panic(panic))));
    // The library would report its own errors with `eprintln!`, which panics or blocks if standard error has no reader.
    let builder = tracing_subscriber::fmt().log_internal_errors(false).with_env_filter(filter).with_writer(queue.clone());
    let started = if config.json {
        builder.event_format(json_line::JsonFormat).finish().try_init()
    } else {
        builder.with_ansi(false).finish().try_init()
    };
    started.map_err(LoggingError::AlreadyStarted)
}

/// Sets the format of [`print_last_message`], for an error that precedes [`init`].
pub fn set_json(is_json: bool) {
    IS_JSON.store(is_json, Ordering::Relaxed);
}

fn describe_panic(panic: &PanicHookInfo<'_>) -> String {
    let (thread, backtrace) = (std::thread::current(), Backtrace::capture());
    let message = format!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>"));
    if backtrace.status() == BacktraceStatus::Captured { format!("{message}\n{backtrace}") } else { message }
}

/// Exports the series that the alert rules need, before any event has created them. Prometheus sees no increase in a counter that
/// first appears with the value 1.
pub fn register_alert_metrics(config: &NodeConfig) {
    for kind in ["proposal", "attestation"] {
        for result in ["done", "missed"] {
            metrics::counter!("ollin_duties_total", "kind" => kind, "result" => result).increment(0);
        }
    }
    metrics::counter!("ollin_proposals_skipped_total").increment(0);
    metrics::counter!("ollin_slashes_executed_total").increment(0);
    if config.ports.is_some() {
        metrics::gauge!("ollin_ports_open").set(0);
        for reason in ["unbound", "transaction"] {
            metrics::counter!("ollin_official_refusals_total", "reason" => reason).increment(0);
        }
    }
    if config.l1.is_some() && !config.signs_only {
        metrics::gauge!("ollin_archiver_l1_block").set(0);
        metrics::counter!("ollin_slots_unprotected_total").increment(0);
    }
}

/// Brings the metric of dropped log lines up to date. Call it before the metrics are rendered.
pub fn collect_metrics() {
    metrics::counter!("ollin_log_lines_dropped_total").absolute(QUEUE.get().map_or(0, LogQueue::dropped));
}

/// Waits a short time for the queued log lines to be written. Call it before the process ends.
pub fn flush() {
    QUEUE.get().into_iter().for_each(LogQueue::flush);
}

/// Prints a panic, or the error with which the process ends. A replica or a companion waits only briefly for the reader,
/// because its supervisor can restart it only after it has exited.
pub fn print_last_message(message: String) {
    let message = if IS_JSON.load(Ordering::Relaxed) { json_line::last_line(message) } else { message };
    let message = if journal::reads(std::io::stderr()) { journal::with_priority(Level::ERROR, &message) } else { message };
    if QUEUE.get().is_none() {
        return errln!("{message}");
    }
    if IS_STDERR_BLOCKED.load(Ordering::Relaxed) {
        return;
    }
    let (printing, printed) = mpsc::sync_channel::<()>(0);
    // If no thread can be started, the message is lost. A panic here would abort the process.
    drop(std::thread::Builder::new().spawn(move || {
        errln!("{message}");
        IS_STDERR_BLOCKED.store(false, Ordering::Relaxed);
        drop(printing);
    }));
    if printed.recv_timeout(LAST_MESSAGE_TIMEOUT) == Err(mpsc::RecvTimeoutError::Timeout) {
        IS_STDERR_BLOCKED.store(true, Ordering::Relaxed);
    }
}
