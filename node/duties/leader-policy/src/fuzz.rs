//! Fuzzes the leadership messages that other replicas can send.

use std::time::Duration;

use ollin_fuzz::Fuzz;
use ollin_protocol::units::ReplicaId;
use ollin_schema::RefusalCode;

use crate::fitness::{Assessment, ClusterBaseline, HealthReport, NetworkReport, NetworkView};
use crate::network_reports::NETWORK_SERVICE;
use crate::reports;
use crate::request::{LeaderChangeRequest, LeaderChangeResponse, REQUEST_SERVICE, refuse};

#[test]
fn leader_policy_messages_keep_their_encoding_and_fuzzed_reports_cause_no_panic() {
    let report =
        reports::encode(&HealthReport { can_grant: true, l1_head: Some(5), hand_overs_ms: vec![9], ..HealthReport::default() });
    let ask = REQUEST_SERVICE.encode(&LeaderChangeRequest::Transfer { to: Some(ReplicaId::new(2)) });
    assert_eq!(ask, [1, 0, 1, 2][..]);
    let refusal = REQUEST_SERVICE.encode(&refuse(RefusalCode::Unfit, "no".to_owned()));
    assert_eq!(refusal, b"\x01\x01\x05unfit\x02no"[..]);
    let failing = NetworkReport { failing_paths: [2, 3].map(ReplicaId::new).into(), ..NetworkReport::default() };
    let network = NETWORK_SERVICE.encode(&(Duration::from_secs(9), failing));
    assert_eq!(network, [1, 9, 0, 2, 2, 3, 0, 0, 0, 0, 0][..]);
    Fuzz::new("lead-message").seeds([report, ask, refusal, network].map(Vec::from)).run(|bytes| {
        if let Some((_, report)) = NETWORK_SERVICE.decode::<(Duration, NetworkReport)>(bytes) {
            let _ = NetworkView([(ReplicaId::new(1), report)].into()).faulty_host();
        }
        let _ = (REQUEST_SERVICE.decode::<LeaderChangeRequest>(bytes), REQUEST_SERVICE.decode::<LeaderChangeResponse>(bytes));
        let Some(report) = reports::decode(bytes) else { return };
        drop(Assessment::of(&report, &ClusterBaseline::of([&report, &report].into_iter(), 12_000, 100)));
        assert_eq!(reports::decode(&reports::encode(&report)), Some(report));
    });
}
