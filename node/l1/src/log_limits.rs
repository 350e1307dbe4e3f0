//! The limits that an endpoint has shown when it was asked for logs.

use std::time::Duration;

use tokio::time::Instant;

/// For so long a limit that was met counts: plans change, and a slow moment looks like one.
const REMEMBERED: Duration = Duration::from_secs(300);

/// What was lately learnt of one endpoint's logs.
#[derive(Debug, Default)]
pub(crate) struct LogLimits {
    /// The most blocks in one request.
    span: Option<(u64, Instant)>,
    pub(crate) lacked_logs: Option<Instant>,
}

impl LogLimits {
    pub(crate) fn span(&self) -> u64 {
        self.span.filter(|(_, learnt)| learnt.elapsed() < REMEMBERED).map_or(u64::MAX, |(span, _)| span)
    }

    pub(crate) fn learn(&mut self, span: u64) {
        self.span = Some((span, Instant::now()));
    }

    pub(crate) fn lacks_logs(&self) -> bool {
        self.lacked_logs.is_some_and(|learnt| learnt.elapsed() < REMEMBERED)
    }
}
