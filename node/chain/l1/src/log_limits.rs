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

    /// Records a limit. Using the known limit again does not renew it, because that does not show that it still applies.
    pub(crate) fn learn(&mut self, span: u64) {
        if span != self.span() {
            self.span = Some((span, Instant::now()));
        }
    }

    pub(crate) fn lacks_logs(&self) -> bool {
        self.lacked_logs.is_some_and(|learnt| learnt.elapsed() < LIMIT_EXPIRY_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn using_a_known_limit_on_log_queries_does_not_delay_its_expiry() {
        let known = Some((2, Instant::now() - Duration::from_secs(1)));
        let mut limits = LogLimits { span: known, lacked_logs: None };
        limits.learn(2);
        assert_eq!(limits.span, known);
        limits.learn(4);
        assert_eq!(limits.span(), 4);
    }
}
