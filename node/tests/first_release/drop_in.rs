//! Tests that the stores of clusters that signed for official nodes keep each duty, with its holder and its signature.

use std::assert_matches;
use std::fs;

use alloy_primitives::{Address, B256};
use ollin_consensus::{
    BoundedText, DropIn, Duty, HoldRefusal, HoldRequest, Holder, LogError, RecoveryStatus, RulesVersion, SigningLog,
};
use ollin_protocol::signature::recover;
use ollin_protocol::units::SigningRoot;
use serde::Deserialize;

use crate::cluster::{HORIZON, LoopbackCluster, deadline};
use crate::fixture::UnpackedFixture;

/// Each archive, with its rules version and its drained nodes.
const FIXTURES: [(&str, RulesVersion, &[&str]); 4] = [
    ("drop-in-rules-2.tar.gz", RulesVersion::DROP_IN, &[]),
    ("drop-in-0.3.0.tar.gz", RulesVersion::ROLLUPS, &["node-3"]),
    ("drop-in-0.8.0.tar.gz", RulesVersion::ROLLUPS, &["node-3"]),
    ("drop-in-0.9.0.tar.gz", RulesVersion::PLAIN_CANCELLATION, &["node-3"]),
];

/// A duty as the node saw it when the fixture was recorded.
#[derive(Debug, Deserialize)]
struct AskedDuty {
    rollup: Address,
    duty: Duty,
    root: SigningRoot,
    node: String,
    progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Progress {
    Signed,
    Held,
    Returned,
}

#[tokio::test(flavor = "multi_thread")]
async fn drop_in_stores_keep_their_duties_and_refuse_a_second_root_under_old_and_new_rules() {
    for (file, rules, drained) in FIXTURES {
        println!("{file}");
        let kept = UnpackedFixture::unpack_from(file);
        let asked: Vec<AskedDuty> = serde_json::from_slice(&fs::read(kept.path("asked.json")).unwrap()).unwrap();
        assert!(
            [Progress::Signed, Progress::Held, Progress::Returned]
                .iter()
                .all(|kind| asked.iter().any(|one| one.progress == *kind))
        );
        kept.adapt_to_this_host();
        let cluster = LoopbackCluster::open(&kept).await;
        cluster.allow_elections();
        for log in &cluster.logs {
            log.first_rollup().drop_in().catch_up(deadline()).await.unwrap();
            assert_eq!((log.rules(), *log.recovery_status().borrow()), (rules, RecoveryStatus::Whole));
            assert_eq!(log.first_rollup().drop_in().drained_nodes(), Vec::from_iter(drained.iter().map(|node| text(node))));
        }
        assert_duties_are_kept(&cluster, &asked).await;
        cluster.raise_to_newest_rules().await;
        assert_duties_are_kept(&cluster, &asked).await;
        cluster.shutdown().await;
    }
}

async fn assert_duties_are_kept(cluster: &LoopbackCluster, asked: &[AskedDuty]) {
    let on_rollup = |log: &SigningLog, one: &AskedDuty| log.on_rollup(one.rollup).unwrap().drop_in();
    for (one, leader_or_follower) in asked.iter().zip(cluster.logs.iter().cycle()) {
        for log in &cluster.logs {
            log.set_slot_horizon(HORIZON);
            assert_record(&on_rollup(log, one), one);
        }
        let holder = Holder { node: text(&one.node), token: text("another token"), since_ms: 0, login: None };
        let other = HoldRequest { duty: one.duty, hash: B256::repeat_byte(1), holder: Some(holder), replaces: None };
        let refused = on_rollup(leader_or_follower, one).hold(other, deadline()).await;
        assert_matches!(refused, Err(LogError::Refused(HoldRefusal::OtherRoot)), "{one:?}");
    }
}

fn assert_record(log: &DropIn, asked: &AskedDuty) {
    let record = log.record(&asked.duty).unwrap_or_else(|| panic!("{asked:?} is lost"));
    let signer = record.signature.map(|signature| recover(&record.root, &signature).unwrap());
    assert_eq!((record.root, record.holder.unwrap().node), (asked.root, text(&asked.node)), "{asked:?}");
    assert_eq!(signer, (asked.progress == Progress::Signed).then_some(asked.duty.attester), "{asked:?}");
    assert_eq!(record.given_back, asked.progress == Progress::Returned, "{asked:?}");
}

pub(crate) fn text<const MAX: usize>(text: &str) -> BoundedText<MAX> {
    text.to_owned().try_into().unwrap()
}
