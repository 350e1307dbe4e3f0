//! Fuzzes the leadership messages that other replicas can send.

use std::time::Duration;

use ollin_fuzz::Fuzz;
use ollin_link::Message;
use ollin_protocol::units::ReplicaId;
use ollin_schema::RefusalCode;

use crate::fitness::{Assessment, ClusterBaseline, HealthReport, NetworkReport, NetworkView};
use crate::reports::{SentReport, received, with_peers};
use crate::request::{LeaderChangeRequest, LeaderChangeResponse, refuse};

#[test]
fn leader_policy_messages_keep_their_encoding_and_fuzzed_reports_cause_no_panic() {
    let report =
        with_peers(&HealthReport { can_grant: true, l1_head: Some(5), hand_overs_ms: vec![9], ..HealthReport::default() })
            .to_message();
    let ask = LeaderChangeRequest::Transfer { to: Some(ReplicaId::new(2)) }.to_message();
    assert_eq!(ask, [1, 0, 1, 2][..]);
    let refusal = refuse(RefusalCode::Unfit, "no".to_owned()).to_message();
    assert_eq!(refusal, b"\x01\x01\x05unfit\x02no"[..]);
    let failing = NetworkReport { failing_paths: [2, 3].map(ReplicaId::new).into(), ..NetworkReport::default() };
    let network = (Duration::from_secs(9), failing).to_message();
    assert_eq!(network, [1, 9, 0, 2, 2, 3, 0, 0, 0, 0, 0][..]);
    Fuzz::new("lead-message").seeds([report, ask, refusal, network].map(Vec::from)).run(|bytes| {
        if let Some((_, report)) = <(Duration, NetworkReport)>::from_message(bytes) {
            let _ = NetworkView([(ReplicaId::new(1), report)].into()).faulty_host();
        }
        let _ = (LeaderChangeRequest::from_message(bytes), LeaderChangeResponse::from_message(bytes));
        let Some(report) = SentReport::from_message(bytes).map(received) else { return };
        drop(Assessment::of(&report, &ClusterBaseline::of([&report, &report].into_iter(), 12_000, 100)));
        assert_eq!(SentReport::from_message(&with_peers(&report).to_message()).map(received), Some(report));
    });
}
