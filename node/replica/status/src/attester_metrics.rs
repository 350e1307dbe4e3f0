//! Renders `/metrics/attesters`. It has four series for each attester, which would swamp the other metrics, and the times of
//! coming duties, which need a key.

use metrics_exporter_prometheus::PrometheusBuilder;
use ollin_consensus::SigningLog;
use ollin_duty_monitor::streak::AttesterCountsFeed;
use ollin_schema::view::ClusterStatus;
use ollin_telemetry::metric;

/// Returns the duties of each unreleased attester in Prometheus's text format. Zeros are included, because Prometheus cannot see
/// the first increase of a counter that it has never seen at zero.
pub(crate) fn render_attester_metrics(log: &SigningLog, counts: &AttesterCountsFeed, status: &ClusterStatus) -> String {
    let (counts, recorder) = (counts.borrow().clone(), PrometheusBuilder::new().build_recorder());
    metrics::with_local_recorder(&recorder, || {
        metric::describe(metric::REPLICA);
        for known in status.official_nodes.iter().flat_map(|section| &section.liveness) {
            // A node that is replacing its secret has two logins, and is alive if either is heard.
            let alive = metrics::gauge!("ollin_official_node_alive", "node" => known.node.clone().unwrap_or_default());
            if known.alive {
                alive.set(1);
            }
        }
        let next = status.next_duties.clone().unwrap_or_default();
        if let Some(duty) = next.attestation {
            metrics::gauge!("ollin_next_attestation_timestamp_seconds").set(duty.work_starts_at as f64);
        }
        if let Some(duty) = next.proposal {
            metrics::gauge!("ollin_next_proposal_timestamp_seconds").set(duty.work_starts_at as f64);
        }
        metrics::gauge!("ollin_no_duty_until_timestamp_seconds")
            .set(next.no_duty_until.unwrap_or(ollin_clock::now().as_secs()) as f64);
        for (attester, _) in log.attesters().into_iter().filter(|(_, state)| state.released.is_none()) {
            let (own, address) = (counts.get(&attester).copied().unwrap_or_default(), attester.to_string());
            for (kind, result, count) in [
                ("proposal", "done", own.proposals_done),
                ("proposal", "missed", own.proposals_missed),
                ("attestation", "done", own.attestations_done),
                ("attestation", "missed", own.attestations_missed),
            ] {
                metrics::counter!("ollin_attester_duties_total", "attester" => address.clone(), "kind" => kind, "result" => result)
                    .absolute(count);
            }
        }
    });
    recorder.handle().render()
}
