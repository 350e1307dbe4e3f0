//! Fuzzes the leadership messages that other replicas can send.

use ollin_fuzz::Fuzz;
use ollin_protocol::units::ReplicaId;

use crate::ask::{ASKS, Answer, Ask};
use crate::fitness::{Assessment, Reference, Report};
use crate::reports::REPORTS;

#[test]
fn messages_have_the_bytes_of_the_first_release_and_any_report_can_be_judged() {
    let report = REPORTS.encode(&Report { can_grant: true, l1_head: Some(5), hand_overs_ms: vec![9], ..Report::default() });
    assert_eq!(report, [1, 1, 0, 0, 0, 0, 1, 5, 0, 0, 0, 0, 0, 0, 1, 9, 1, 3][..]);
    let ask = ASKS.encode(&Ask::Transfer { to: Some(ReplicaId::new(2)) });
    assert_eq!(ask, [1, 0, 1, 2][..]);
    Fuzz::new("lead-message").seeds([report, ask].map(Vec::from)).run(|bytes| {
        let _ = (ASKS.decode::<Ask>(bytes), ASKS.decode::<Answer>(bytes));
        let Some(report) = REPORTS.decode::<Report>(bytes) else { return };
        drop(Assessment::of(&report, &Reference::of([&report, &report].into_iter(), 12_000, 100)));
        assert_eq!(REPORTS.decode(&REPORTS.encode(&report)), Some(report));
    });
}
