//! Sets up this process's log output.

use anyhow::Context;
use ollin_config::LogConfig;
use tracing_subscriber::EnvFilter;

/// The default log filter for openraft. It hides the step-by-step messages, and the warnings about an unreachable replica. Those
/// warnings come ten or more times a second, and the status shows the same problem.
const OPENRAFT_FILTER: &str = "openraft=warn,openraft::core::heartbeat=error,openraft::replication=error,\
    openraft::engine::handler::replication_handler=error";
/// The default log filters of noisy libraries, used unless the operator's filter names the library. The p2p libraries warn about
/// every bad packet, so anyone could otherwise flood the log.
const QUIET_UNLESS_NAMED: [(&str, &str); 4] =
    [("openraft", OPENRAFT_FILTER), ("discv5", "discv5=off"), ("libp2p", "libp2p=off"), ("yamux", "yamux=off")];

/// Starts logging to standard output as configured.
///
/// # Errors
/// If the filter cannot be parsed or logging was started already.
pub(crate) fn init(config: &LogConfig) -> anyhow::Result<()> {
    let unnamed = QUIET_UNLESS_NAMED.into_iter().filter(|(library, _)| !config.directives.contains(library));
    let directives = unnamed.fold(config.directives.clone(), |directives, (_, quiet)| format!("{directives},{quiet}"));
    let filter = EnvFilter::try_new(&directives).with_context(|| format!("log filter {directives}"))?;
    // A replica keeps performing its duties if the reader of its log has gone. The library would report each lost line with
    // `eprintln!`, which panics if standard error is closed too.
    let builder = tracing_subscriber::fmt().log_internal_errors(false).with_env_filter(filter);
    let started = if config.json { builder.json().try_init() } else { builder.with_ansi(false).try_init() };
    started.map_err(|error| anyhow::anyhow!("logging cannot be started: {error}"))
}
