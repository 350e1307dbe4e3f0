//! Tests the doctor on a cluster that starts, works, and then loses its replicas. This also covers the section "Port forwarding
//! not working" of Aztec's operator guide.

use alloy_primitives::Address;
use ollin_doctor::CheckCode;
use serde_json::{Value, json};
use tokio::process::Child;

use super::fixture::DoctorFixture;
use crate::cluster::{ADMIN, LoopbackCluster, PUBLIC, UNUSED, start};
use crate::host::{OperatorShell, until};
use crate::relay;

const START: &str = "start --node --archiver --sequencer --network local";

pub(super) async fn before_the_first_checkpoint(patient @ DoctorFixture { host, cluster, .. }: &DoctorFixture) -> [Child; 3] {
    patient.expect_diagnoses(host, &[CheckCode::NotRunning, CheckCode::PeerUnreachable, CheckCode::BlobsUntried]).await;
    assert!(!host.path("data-1").exists(), "the doctor leaves nothing behind");
    let first = start(host, START);
    let expected = [CheckCode::NotCreated, CheckCode::InboundUntold, CheckCode::OutsideUntold];
    patient.expect_diagnoses(&host.with("P2P_IP", cluster.ip(9)), &expected).await;
    [first, start(&cluster.host(2), START), start(&cluster.host(3), START)]
}

pub(super) async fn at_work(
    patient @ DoctorFixture { host, cluster, .. }: &DoctorFixture,
    [_first, second, mut third]: [Child; 3],
) {
    let create = format!("cluster create --admin-url {} --api-key-file admin.key", cluster.url(1, ADMIN));
    until(&create, async || host.run(&create).await, |ran| ran.exit == 0 || ran.err.contains("(exists)")).await;
    versions(patient).await;
    let look = async || host.run("sequencer status --epochs 0 --json").await;
    until("two checkpoints", look, |ran| ran.json()["checkpointed"].as_u64() >= Some(2)).await;
    let well = until("a green report", async || host.run("doctor").await, |ran| ran.exit == 0).await;
    well.assert_contains("has those of checkpoint")
        .assert_contains("came in")
        .assert_contains("leads to this replica")
        .assert_contains("answers with its certificate");
    served_rollups(patient).await;
    host.run("doctor --api-key-file admin.key").await.assert_omits("admin key");
    host.write("wrong.key", "wrong");
    patient.expect_diagnoses(&host.with("OLLIN_ADMIN_KEY_FILE", "wrong.key"), &[CheckCode::AdminKeyUnusable]).await;

    third.kill().await.unwrap();
    patient.expect_diagnoses(host, &[CheckCode::MemberSilent]).await.assert_contains("replica 3 does not answer");
    let (host_3, elsewhere) = (cluster.host(3), format!("{}:{}", cluster.ip(3), UNUSED - 1));
    let unforwarded = host_3.with("OLLIN_CLUSTER_LISTEN", elsewhere).with("ETHEREUM_HOSTS", patient.without_checkpoints().await);
    let third = start(&unforwarded.with("ETHEREUM_HOSTS", cluster.url(3, UNUSED)), START);
    patient
        .expect_diagnoses(&unforwarded, &[CheckCode::NoInbound, CheckCode::Hindered, CheckCode::NotSynced])
        .await
        .assert_contains("l1_missing");
    let drain = format!("cluster drain --replica 1 --admin-url {} --api-key-file admin.key", cluster.url(1, ADMIN));
    until(&drain, async || host.run(&drain).await, |ran| ran.exit == 0).await;
    drop((second, third));
    let host = &host.with("ETHEREUM_HOSTS", patient.without_checkpoints().await);
    patient.expect_diagnoses(host, &[CheckCode::NoQuorum, CheckCode::ReplicaWarns]).await.assert_contains("drained");
}

/// Tests how `doctor --node` compares the cluster's rollups with L1. A mock server serves a copy of the replica's real status, to
/// which three wrong rollups are added.
async fn served_rollups(patient @ DoctorFixture { host, cluster, .. }: &DoctorFixture) {
    let mut status = real_status(cluster).await;
    let rollups = status["rollups"].as_array_mut().unwrap();
    for (field, value) in [("address", json!(Address::repeat_byte(1))), ("genesis_time", json!(1)), ("slot_duration_s", json!(1))]
    {
        let mut wrong = rollups[0].clone();
        wrong[field] = value;
        rollups.push(wrong);
    }
    let report = with_status(host, status).await.run("doctor --node --json").await.assert_exit(2).json();
    let lines: Vec<_> = report["checks"].as_array().unwrap().iter().filter(|line| line["subject"] == "rollup").collect();
    assert_eq!(Vec::from_iter(lines.iter().map(|line| &line["verdict"])), ["ok", "fail", "fail", "fail"], "{report}");
    for line in &lines[1..] {
        assert!(line["code"] == json!(CheckCode::RollupDiffers) && line["cure"].is_string(), "{line}");
    }
    patient.provoked.borrow_mut().insert(CheckCode::RollupDiffers);
}

async fn real_status(cluster: &LoopbackCluster) -> Value {
    reqwest::get(format!("{}/cluster/status", cluster.url(1, PUBLIC))).await.unwrap().json().await.unwrap()
}

/// Returns a shell in which the doctor finds a mock server that serves `status`, instead of the replica.
async fn with_status(host: &OperatorShell, status: Value) -> OperatorShell {
    let port = relay::documents(json!({"/cluster/status": status})).await;
    host.with("OLLIN_LISTEN_ADDRESS", "127.0.0.1").with("AZTEC_PORT", port).with("P2P_IP", "127.0.0.1")
}

/// Tests the doctor's check that the members run compatible versions. Only one build of `ollin` is available, so a mock server
/// serves a copy of the replica's real status with the versions changed, and with advice for official nodes.
async fn versions(patient @ DoctorFixture { host, cluster, .. }: &DoctorFixture) {
    let status = real_status(cluster).await;
    let host = host.with("ETHEREUM_HOSTS", cluster.url(1, UNUSED));
    let members_at = async |version: &Value| {
        let mut status = status.clone();
        status["members"].as_array_mut().unwrap().iter_mut().for_each(|member| member["version"] = version.clone());
        status["official_nodes"] = json!(ollin_schema::view::OfficialNodesSection::default());
        status["official_nodes"]["advice"] = json!([{"code": "secret_in_url", "message": "use a signer token"}]);
        with_status(&host, status).await
    };
    patient
        .expect_diagnoses(&members_at(&json!("0.0.1")).await, &[CheckCode::VersionsDiffer])
        .await
        .assert_contains("replica 2 0.0.1");
    patient.expect_diagnoses(&members_at(&Value::Null).await, &[CheckCode::VersionsUntold, CheckCode::SaferSetup]).await;
    members_at(&status["version"]).await.run("doctor").await.assert_contains("ok    versions");
    let mut old = status.clone();
    old["version"] = json!("0.8.0");
    with_status(&host, old).await.run("doctor").await.assert_contains("has release 0.8.0").assert_omits("it does not answer at");
    let mut halted = status.clone();
    halted["halted"] = json!("its store is empty");
    halted["replica"]["role"] = json!("follower");
    let report = patient.expect_diagnoses(&with_status(&host, halted).await, &[CheckCode::TakesNoPart]).await;
    report.assert_contains("this replica is halted: its store is empty");
}
