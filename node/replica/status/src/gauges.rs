//! Renders the metrics that are derived from the status.
//!
//! They are computed anew for each scrape. The process-wide recorder cannot remove a series, so it would keep reporting a warning
//! that has ended, or the lag of a follower after this replica has stopped leading.

use std::sync::Arc;
use std::time::Instant;

use metrics::gauge;
use metrics_exporter_prometheus::PrometheusBuilder;
use ollin_duty_monitor::streak::{MissStreak, StreakFeed};
use ollin_judgement::Facts;
use ollin_keystore::{CertificateValidity, Keystore};
use ollin_schema::view::{ClusterStatus, OfficialNodesSection, SlashingStage};
use ollin_telemetry::metric;
use tokio::sync::watch;

const WEI_PER_ETHER: f64 = 1e18;

/// The sources of the metrics that are derived from the status.
pub struct StatusGauges {
    pub(crate) status: watch::Receiver<ClusterStatus>,
    pub(crate) streak: StreakFeed,
    pub(crate) certificates: Vec<CertificateValidity>,
    pub(crate) keystore: Option<Arc<Keystore>>,
    /// The time at which this process began to wait for an L1 head, or `None` if it has no L1 settings.
    pub(crate) reads_l1_since: Option<Instant>,
}

impl StatusGauges {
    /// Returns the current values in Prometheus's text format.
    pub fn render(&self) -> String {
        let (status, streak) = (self.status.borrow().clone(), *self.streak.borrow());
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            metric::describe(metric::REPLICA);
            set_health(&status, streak);
            set_lag(&status);
            gauge!("ollin_pace").set(f64::from(status.leadership.timers.pace));
            set_slashing(&status);
            gauge!("ollin_attesters_with_wrong_coinbase").set(status.wrong_coinbases.len() as f64);
            status.official_nodes.iter().for_each(set_nodes);
            if let Some(stake) = &status.stake {
                gauge!("ollin_attesters_validating").set(stake.validating as f64);
                gauge!("ollin_attesters_stopped").set(stake.stopped.len() as f64);
                // The staking token has 18 decimals, as ether does.
                gauge!("ollin_stake_lost_tokens").set(stake.lost as f64 / WEI_PER_ETHER);
            }
            if let Some(since) = self.reads_l1_since {
                set_l1_head(&status, since);
            }
            for publisher in &status.publishers {
                let ether = publisher.balance_wei as f64 / WEI_PER_ETHER;
                gauge!("ollin_publisher_balance_ether", "publisher" => publisher.address.to_string()).set(ether);
            }
            let of_signers = self.keystore.as_ref().and_then(|keystore| keystore.signer_certificates());
            for CertificateValidity { name, not_after, .. } in self.certificates.iter().chain(&of_signers) {
                gauge!("ollin_certificate_expiry_timestamp_seconds", "certificate" => *name).set(*not_after as f64);
            }
        });
        recorder.handle().render()
    }
}

fn set_health(status: &ClusterStatus, streak: Option<MissStreak>) {
    gauge!("ollin_health").set(status.health.verdict.exit_code());
    gauge!("ollin_quorum").set(u8::from(Facts::of(status).is_in_quorum()));
    gauge!("ollin_can_sign").set(u8::from(status.signing.can_sign));
    for warning in &status.warnings {
        gauge!("ollin_warning", "code" => warning.code.to_string()).set(1);
    }
    let (slots, reason) = streak.map_or((0, "none".to_owned()), |streak| (streak.slots, streak.reason_code()));
    gauge!("ollin_duties_missed_in_a_row", "reason" => reason).set(slots as f64);
}

/// Sets the gauges of official nodes. A replica that cannot judge the nodes has none, so that it does not overrule the others.
fn set_nodes(section: &OfficialNodesSection) {
    let Some(without_node) = &section.without_node else { return };
    let alive = section.liveness.iter().filter(|node| node.alive).count();
    let silent = section.liveness.iter().filter(|node| !node.alive && !node.drained).count();
    gauge!("ollin_official_nodes", "state" => "alive").set(alive as f64);
    gauge!("ollin_official_nodes", "state" => "silent").set(silent as f64);
    gauge!("ollin_attesters_without_node").set(without_node.count as f64);
    gauge!("ollin_committee_attesters_without_node").set(without_node.on_committee as f64);
    let reported = section.liveness.iter().filter(|node| node.alive).filter_map(|node| node.problem_code.as_deref());
    let other_rollup = (!without_node.rollups.is_empty()).then_some("other_rollup");
    for problem in reported.chain(other_rollup).chain((silent > 0).then_some("silent")) {
        gauge!("ollin_official_node_problem", "problem" => problem.to_owned()).set(1.0);
    }
}

fn set_lag(status: &ClusterStatus) {
    // A leader that has never reached a member counts it as lacking the whole log, so only reachable members are shown.
    for member in status.members.iter().filter(|member| member.reachable == Some(true)) {
        if let Some(lag) = member.lag {
            gauge!("ollin_member_lag_entries", "member" => member.id.to_string()).set(lag as f64);
        }
    }
}

/// Sets the gauges of slashing votes. Their number does not grow with the attesters.
fn set_slashing(status: &ClusterStatus) {
    let (votes, quorum) = crate::slashing::most_endangered(&status.slashing).map_or((0, 0), |seat| (seat.votes, seat.quorum));
    gauge!("ollin_slashing_votes").set(votes as f64);
    gauge!("ollin_slashing_quorum").set(quorum as f64);
    let (votes, quorum) = crate::slashing::most_named(&status.slashing).map_or((0, 0), |seat| (seat.votes, seat.quorum));
    gauge!("ollin_slashing_open_votes").set(votes as f64);
    gauge!("ollin_slashing_open_quorum").set(quorum as f64);
    for seat in status.slashing.iter().flat_map(|section| &section.targets).filter(|seat| seat.stage == SlashingStage::Agreed) {
        gauge!("ollin_slashing_agreed", "round" => seat.round.to_string()).set(1);
    }
}

/// Sets the gauges of L1's head. Until L1 has answered, the block is 0 and its age is the time since `waits_since`, so that the
/// alert on the age also covers an L1 that never answers.
fn set_l1_head(status: &ClusterStatus, waits_since: Instant) {
    gauge!("ollin_l1_head_block").set(status.l1.head.map_or(0.0, |head| head.get() as f64));
    gauge!("ollin_l1_head_age_seconds").set(status.l1.clock_skew_s.map_or(waits_since.elapsed().as_secs_f64(), |age| age as f64));
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_schema::view::{PublisherBalance, SlashingSection, SlashingTarget, StatusWarning, WarningCode};

    use super::*;
    use ollin_judgement::sample::{judged, well};

    #[test]
    fn gauges_reflect_cluster_status_and_stale_series_are_removed() {
        let mut troubled = well();
        troubled.warnings.push(StatusWarning { code: WarningCode::Drained, message: String::new() });
        troubled.publishers.push(PublisherBalance { address: Address::ZERO, balance_wei: 250_000_000_000_000_000 });
        (troubled.members[1].lag, troubled.members[2].reachable) = (Some(7), Some(false));
        troubled.leadership.timers.pace = 2.5.into();
        let (send, status) = watch::channel(judged(troubled));
        let certificates = vec![CertificateValidity { name: "replica", not_before: 0, not_after: 1_893_456_000 }];
        let gauges = StatusGauges { status, streak: watch::channel(None).1, certificates, keystore: None, reads_l1_since: None };
        let assert_shows = |present: &[&str], absent: &str| {
            let text = gauges.render();
            assert!(present.iter().all(|wanted| text.lines().any(|line| line == *wanted)) && !text.contains(absent), "{text}");
        };
        let present = [
            "ollin_health 1",
            "ollin_pace 2.5",
            "# HELP ollin_quorum 1 while this replica knows a leader with a quorum, and 0 otherwise.",
            "ollin_quorum 1",
            r#"ollin_warning{code="drained"} 1"#,
            r#"ollin_member_lag_entries{member="2"} 7"#,
            r#"ollin_publisher_balance_ether{publisher="0x0000000000000000000000000000000000000000"} 0.25"#,
            r#"ollin_certificate_expiry_timestamp_seconds{certificate="replica"} 1893456000"#,
            r#"ollin_duties_missed_in_a_row{reason="none"} 0"#,
        ];
        assert_shows(&present, r#"member="3""#);
        send.send_replace(judged(well()));
        assert_shows(&["ollin_health 0", "ollin_quorum 1"], "ollin_warning");
        send.send_replace(judged(ClusterStatus { leader: None, members: Vec::new(), ..well() }));
        assert_shows(&["ollin_health 2", "ollin_quorum 0"], "ollin_member_lag_entries");
        send.send_replace(judged(ClusterStatus { halted: Some("its store is empty".to_owned()), ..well() }));
        assert_shows(&["ollin_health 1", "ollin_quorum 0"], "ollin_warning");
    }

    #[test]
    fn an_agreed_slashing_round_and_new_votes_have_separate_gauges() {
        let agreed = SlashingTarget { round: 3, stage: SlashingStage::Agreed, votes: 65, quorum: 65, ..Default::default() };
        let open = SlashingTarget { round: 9, stage: SlashingStage::Open, votes: 7, ..agreed };
        let slashing = vec![SlashingSection { targets: vec![agreed, open], ..Default::default() }];
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || set_slashing(&ClusterStatus { slashing, ..well() }));
        let text = recorder.handle().render();
        for wanted in ["ollin_slashing_votes 65", "ollin_slashing_open_votes 7", r#"ollin_slashing_agreed{round="3"} 1"#] {
            assert!(text.lines().any(|line| line == wanted), "{text}");
        }
    }
}
