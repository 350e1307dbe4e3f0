//! The wall clock and the L1 endpoints from which a replica learns the time. The simulation replaces them with its own.

use std::time::Duration;

use futures::future::BoxFuture;
use ollin_l1::{HeadTime, RollupBasics};
use ollin_protocol::schedule::Schedule;

/// A host's wall clock and its L1 endpoints. Endpoints are identified by their position in the settings.
pub trait TimeSources: Send + Sync + 'static {
    /// Returns the schedule of the cluster's first rollup.
    fn schedule(&self) -> Schedule;

    /// Returns the wall-clock time since the Unix epoch.
    fn wall_clock(&self) -> Duration;

    /// Returns the time of the newest block that each endpoint has reported.
    fn head_times(&self) -> Vec<HeadTime>;

    /// Asks every endpoint for its newest block.
    fn probe_all(&self) -> BoxFuture<'_, ()>;

    /// Stops sending requests other than probes to the endpoints at the positions `ahead`, and uses all other endpoints again.
    fn pass_over(&self, ahead: &[usize]);

    /// Returns the name by which the log calls an endpoint. It contains no credentials.
    fn endpoint_name(&self, position: usize) -> String;
}

impl TimeSources for RollupBasics {
    fn schedule(&self) -> Schedule {
        Self::schedule(self)
    }

    fn wall_clock(&self) -> Duration {
        crate::now()
    }

    fn head_times(&self) -> Vec<HeadTime> {
        Self::head_times(self)
    }

    fn probe_all(&self) -> BoxFuture<'_, ()> {
        Box::pin(Self::probe_all(self))
    }

    fn pass_over(&self, ahead: &[usize]) {
        Self::pass_over(self, ahead);
    }

    fn endpoint_name(&self, position: usize) -> String {
        self.endpoints().swap_remove(position).url_redacted
    }
}
