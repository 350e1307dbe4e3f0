//! Serves the figures of each attester. They are computed for each request, because there may be 1,500 attesters.

use ollin_consensus::SigningLog;
use ollin_duty_monitor::streak::AttesterCountsFeed;
use ollin_schema::view::ClusterStatus;
use tokio::sync::watch;

use crate::attester_metrics::render_attester_metrics;

/// The sources of the figures of each attester.
#[derive(Clone)]
pub struct AttesterFeeds {
    pub(crate) log: SigningLog,
    pub(crate) status: watch::Receiver<ClusterStatus>,
    pub(crate) counts: AttesterCountsFeed,
}

impl AttesterFeeds {
    /// Returns the response of `/metrics/attesters`.
    pub fn render_metrics(&self) -> String {
        let status = self.status.borrow().clone();
        render_attester_metrics(&self.log, &self.counts, &status)
    }
}
