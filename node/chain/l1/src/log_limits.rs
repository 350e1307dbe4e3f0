//! The limits on `eth_getLogs` requests that have been observed for an endpoint.

use std::time::Duration;

use tokio::time::Instant;

/// The time for which an observed limit is remembered. Limits expire because provider plans change, and because a temporary
/// slowdown can look like a limit.
const LIMIT_EXPIRY_TIMEOUT: Duration = Duration::from_secs(300);

/// The recently observed limits of one endpoint on log queries.
#[derive(Debug, Default)]
pub(crate) struct LogLimits {
    /// The maximum number of blocks in one request, and the time at which this limit was observed.
    span: Option<(u64, Instant)>,
    pub(crate) lacked_logs: Option<Instant>,
}

impl LogLimits {
    pub(crate) fn span(&self) -> u64 {
        self.span.filter(|(_, learnt)| learnt.elapsed() < LIMIT_EXPIRY_TIMEOUT).map_or(u64::MAX, |(span, _)| span)
    }

    pub(crate) fn learn(&mut self, span: u64) {
        self.span = Some((span, Instant::now()));
    }

    pub(crate) fn lacks_logs(&self) -> bool {
        self.lacked_logs.is_some_and(|learnt| learnt.elapsed() < LIMIT_EXPIRY_TIMEOUT)
    }
}
