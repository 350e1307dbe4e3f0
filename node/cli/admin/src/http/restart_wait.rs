//! Implements `ollin status --wait`, which waits until the cluster would keep signing if another host were stopped.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use ollin_console::{errln, secret};
use ollin_judgement::Facts;
use ollin_schema::view::ClusterStatus;

use super::{ClusterStatusArgs, TargetPort, WATCH_INTERVAL, fetch, fetch_with_diagnosis};

const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the first status without an obstacle, and meanwhile prints the obstacle to standard error.
pub(super) async fn until_next_host_may_stop(
    port: &TargetPort,
    arguments: &ClusterStatusArgs,
    timeout: Duration,
) -> Result<ClusterStatus> {
    let (started, mut next_report) = (Instant::now(), Duration::ZERO);
    loop {
        let waited = started.elapsed();
        // A look at the hosts takes time, so it is only made for an obstacle that gets printed.
        let is_printed = waited >= next_report.min(timeout);
        let fetched = if is_printed { fetch_with_diagnosis(port, arguments).await } else { fetch(port).await };
        let obstacle = match fetched.map(|status| (Facts::of(&status).next_stop_obstacle(), status)) {
            Ok((None, status)) => return Ok(status),
            Ok((Some(obstacle), _)) => obstacle,
            Err(error) => secret::hide_arguments(&format!("{error:#}")),
        };
        ensure!(waited < timeout, "do not stop another host. After {} s, {obstacle}", timeout.as_secs());
        if is_printed {
            errln!("waiting: {obstacle}");
            next_report = started.elapsed() + REPORT_INTERVAL;
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}
