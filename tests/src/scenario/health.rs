//! The scenarios in which a cluster loses its duties or its spare replicas, and must say so wherever an operator looks.

mod miss_causes;
mod native;
mod official;

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use super::metrics::series;
use crate::replica::ReplicaProcess;
use crate::report::ScenarioOutcome;
use crate::wait::until_every;
pub(super) use native::run_scenario as run_native;
pub(super) use official::run_scenario as run_official;

/// The timeout for a warning to appear or to end. It covers about eight slots of 12 s.
const WARNING_TIMEOUT: Duration = Duration::from_secs(100);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Waits until `replica` shows the warning `code` with a message that contains `words`, and returns that message.
async fn wait_for_warning(replica: &ReplicaProcess, code: &str, words: &str) -> Result<String> {
    let look = || async {
        let warnings = replica.status().await?.summary().warnings;
        warnings
            .into_iter()
            .find(|warning| warning.code.as_str() == code && warning.message.contains(words))
            .map(|warning| warning.message)
    };
    let what = format!("the warning {code} with {words:?} at replica {}", replica.id());
    match until_every(POLL_INTERVAL, what, WARNING_TIMEOUT, look).await {
        Ok(message) => Ok(message),
        Err(timeout) => Err(timeout).context(ollin_status(replica).await?.1),
    }
}

/// Waits until every replica warns of missed duties with `reason`, and checks that `ollin status` and the metrics show it too.
async fn check_missed(replicas: &[ReplicaProcess], reason: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    for replica in replicas {
        let message = wait_for_warning(replica, "missed_duties", reason).await?;
        // An election on a busy machine lowers the health for a moment, so a single reading proves nothing.
        let shows_it = || async {
            let metrics = replica.public().text("/metrics").await.ok()?;
            series(&metrics, "ollin_duties_missed_in_a_row").find(|(labels, slots)| labels.contains(reason) && *slots >= 3.0)?;
            series(&metrics, "ollin_health").find(|(_, health)| *health == 1.0)?;
            let (exit, text) = ollin_status(replica).await.ok()?;
            (exit == Some(1) && text.contains("degraded") && text.contains(reason)).then_some(())
        };
        let what = format!("status and metrics of replica {}", replica.id());
        let is_shown = until_every(POLL_INTERVAL, &what, WARNING_TIMEOUT, shows_it).await.is_ok();
        let seen = if is_shown { message } else { ollin_status(replica).await?.1 };
        outcome.check(format!("{what}: {seen}"), is_shown);
    }
    Ok(())
}

/// Waits until `ollin status` finds each of the replicas healthy, and records that as the check `what`.
async fn check_healthy(replicas: &[ReplicaProcess], what: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    for replica in replicas {
        let look = || async {
            series(&replica.public().text("/metrics").await.ok()?, "ollin_health").find(|(_, health)| *health == 0.0)?;
            // A warning can come and go between two reads, so both must be healthy in the same round.
            ollin_status(replica).await.ok().filter(|(exit, _)| *exit == Some(0))
        };
        let waited = until_every(POLL_INTERVAL, what, WARNING_TIMEOUT, look).await;
        let is_healthy = waited.is_ok();
        let (_, text) = if let Ok(healthy) = waited { healthy } else { ollin_status(replica).await? };
        let head: Vec<_> = text.lines().take_while(|line| !line.starts_with("members")).flat_map(str::split_whitespace).collect();
        outcome.check(format!("{what}, replica {}: {}", replica.id(), head.join(" ")), is_healthy);
    }
    Ok(())
}

/// Checks that the replica's metrics and its log have nothing about the slots up to the cluster's first `floor`.
async fn check_creation_is_quiet(replica: &ReplicaProcess, floor: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let metrics = replica.public().text("/metrics").await?;
    let is_counted = series(&metrics, "ollin_duties_missed_total").any(|(labels, _)| labels.contains("floor"));
    let log = std::fs::read_to_string(replica.log_path())?;
    let is_logged = log.lines().any(|line| line.contains("duty missed") && line.contains("floor"));
    outcome.check(format!("replica {} reports no miss up to the first floor, {floor}", replica.id()), !is_counted && !is_logged);
    Ok(())
}

/// Runs `ollin status` against the replica's public port, and returns its exit code and output.
async fn ollin_status(replica: &ReplicaProcess) -> Result<(Option<i32>, String)> {
    replica.ollin_status().await.map(|said| (said.code, said.text))
}

/// Runs `ollin doctor` with the replica's settings and the flag `module`, and checks that a line with `verdict` contains `words`.
async fn check_doctor(
    replica: &ReplicaProcess,
    module: &str,
    (verdict, words): (&str, &str),
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let report = replica.ollin(&["doctor", module, "--json"]).await?.json;
    let is_wanted =
        |line: &Value| line["verdict"] == verdict && line["message"].as_str().is_some_and(|text| text.contains(words));
    let is_found = report["checks"].as_array().is_some_and(|lines| lines.iter().any(is_wanted));
    outcome.check(format!("the doctor of replica {} has a line `{verdict}` with {words:?}", replica.id()), is_found);
    Ok(())
}

/// Returns the number of slots in a row that the replica counts as missed.
async fn missed_in_a_row(replica: &ReplicaProcess) -> Result<f64> {
    let metrics = replica.public().text("/metrics").await?;
    series(&metrics, "ollin_duties_missed_in_a_row").map(|(_, slots)| slots).next().context("no metric of missed duties")
}
