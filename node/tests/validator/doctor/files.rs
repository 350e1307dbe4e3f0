//! Tests the doctor's checks of settings, disk, keystore and certificates. They cover the sections "Keystore issues" and "Docker
//! issues" of Aztec's operator guide.

use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_doctor::{CheckCode, DiskRequirements, DoctorSettings};
use ollin_protocol::units::ReplicaId;
use serde_json::json;

use super::fixture::DoctorFixture;
use crate::cluster::UNUSED;

pub(super) async fn settings_and_disk(patient @ DoctorFixture { host, cluster, .. }: &DoctorFixture) {
    let unfilled = host.with("P2P_ENABLED", true).with("P2P_IP", "[your external IP address]");
    patient.expect_diagnoses(&unfilled, &[CheckCode::Setting]).await.assert_exit(2).assert_contains("P2P_IP");
    unfilled.run("doctor").await.assert_contains("FAIL  settings").assert_contains("-> correct it").assert_omits("\u{1b}");
    patient.expect_diagnoses(&host.with("DATA_DIRECTORY", "admin.key/data"), &[CheckCode::DiskUnwritable]).await;
    patient
        .expect_diagnoses(&host.with("DATA_DIRECTORY", &host.variables["OLLIN_ANCHOR_DIRECTORY"]), &[CheckCode::DiskVolatile])
        .await;
    let unread = host.with("OLLIN_DATABASE_PORT", UNUSED).with("OLLIN_PORTS_SECRET_FILE", "no-secrets");
    patient.expect_diagnoses(&unread, &[CheckCode::PortsRefused]).await.assert_contains("no-secrets");
    let without_bb = host.with("PROVER_REAL_PROOFS", true).with("BB_BINARY_PATH", "no-bb");
    patient.expect_diagnoses(&without_bb, &[CheckCode::VerifierBroken]).await.assert_contains("no-bb");

    // A test cannot fill or slow down a shared disk, so it sets requirements that no disk can meet.
    let modest = DiskRequirements { max_sync_time: Duration::MAX, recommended_free_bytes: 0, min_free_bytes: 0 };
    let nowhere = format!("{}:{UNUSED}", cluster.ip(1)).parse().unwrap();
    for (disk, diagnosis) in [
        (DiskRequirements { max_sync_time: Duration::ZERO, ..modest }, CheckCode::DiskSlow),
        (DiskRequirements { recommended_free_bytes: u64::MAX, ..modest }, CheckCode::DiskLow),
        (DiskRequirements { min_free_bytes: u64::MAX, ..modest }, CheckCode::DiskFull),
    ] {
        let settings = DoctorSettings {
            replica: ReplicaId::new(1),
            data_directory: host.path("data"),
            written_paths: Vec::new(),
            disk,
            witness: true,
            signs_only: false,
            ports: None,
            keystore: None,
            hardware_module: None,
            network: None,
            network_warnings: vec!["p2p is off".to_owned()],
            rollup: None,
            cluster_directory: host.path("none"),
            cluster_listen: None,
            public: nowhere,
            admin: nowhere,
            admin_key_file: None,
            external_ip: None,
            p2p: None,
            verifier: None,
        };
        let report = ollin_doctor::examine(&settings).await;
        assert_eq!(
            Vec::from_iter(report.lines.iter().filter(|line| line.subject == "disk").filter_map(|line| line.code)),
            [diagnosis]
        );
        assert!(["[32mok", "31mFAIL"].iter().all(|colour| format!("{report:#}").contains(colour)));
        assert!(report.lines.iter().any(|line| line.code == Some(CheckCode::NetworkSetting)));
        patient.provoked.borrow_mut().extend([diagnosis, CheckCode::NetworkSetting]);
    }
}

pub(super) async fn keystore(patient: &DoctorFixture) {
    let host = &patient.host.with("KEY_STORE_DIRECTORY", "other.json");
    patient.expect_diagnoses(host, &[CheckCode::KeystoreUnreadable]).await;
    host.write("other.json", "{\"schemaVersion\": 1,");
    patient.expect_diagnoses(host, &[CheckCode::KeystoreInvalid]).await.assert_contains("not JSON");
    let remote = json!({"address": Address::repeat_byte(1), "remoteSignerUrl": patient.cluster.url(1, UNUSED)});
    let validator = json!({"attester": remote, "publisher": B256::repeat_byte(1), "feeRecipient": B256::ZERO});
    host.write("other.json", json!({"schemaVersion": 1, "validators": [validator]}));
    host.chmod("other.json", 0o644);
    patient.expect_diagnoses(host, &[CheckCode::KeystoreExposed, CheckCode::FeesLost, CheckCode::SignerSilent]).await;
}

pub(super) async fn signer_certificate(patient: &DoctorFixture) {
    let host = &patient.host.with("KEY_STORE_DIRECTORY", "certified.json");
    let url = patient.cluster.url(1, UNUSED).replace("http:", "https:");
    let remote = json!({"address": Address::repeat_byte(1), "remoteSignerUrl": url, "certPath": host.path("client.pem")});
    let validator = json!({"attester": remote, "publisher": B256::repeat_byte(1), "feeRecipient": B256::ZERO});
    host.write("certified.json", json!({"schemaVersion": 1, "validators": [validator]}));
    let day = Duration::from_secs(86_400);
    let now = rcgen::date_time_ymd(1970, 1, 1) + ollin_clock::now();
    for (end, diagnosis) in [(now + day, CheckCode::SignerCertificateExpires), (now - day, CheckCode::SignerCertificateDates)] {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut parameters = rcgen::CertificateParams::new(Vec::new()).unwrap();
        parameters.not_after = end;
        host.write("client.pem", key.serialize_pem() + &parameters.self_signed(&key).unwrap().pem());
        patient.expect_diagnoses(host, &[diagnosis]).await.assert_contains("client.pem");
        host.run("keys check certified.json").await.assert_contains("the signer certificate");
    }
}

pub(super) async fn certificates(patient @ DoctorFixture { host, .. }: &DoctorFixture) {
    let from = |folder: &str| host.with("OLLIN_CLUSTER_DIRECTORY", folder);
    patient
        .expect_diagnoses(&from("cluster"), &[CheckCode::ClusterFiles, CheckCode::ClusterKeyExposed])
        .await
        .assert_contains("ca-key.pem is on this host");
    patient.expect_diagnoses(&host.with("OLLIN_REPLICA_ID", 9), &[CheckCode::NotListed]).await;
    patient.expect_diagnoses(&from("cluster/replica-2").with("OLLIN_REPLICA_ID", 2), &[CheckCode::PortTaken]).await;
    patient.expect_diagnoses(&from("cluster/replica-2"), &[CheckCode::CertificateForeign]).await;
    let foreign = from("foreign/replica-1");
    host.write("foreign/replica-1/key.pem", host.read("foreign/replica-2/key.pem"));
    patient
        .expect_diagnoses(&foreign, &[CheckCode::CertificateInvalid, CheckCode::PeerForeign])
        .await
        .assert_contains("key.pem does not fit");
    host.write("foreign/replica-1/ca.pem", host.read("cluster/ca.pem"));
    host.chmod("foreign/replica-1/key.pem", 0o644);
    let found = patient
        .expect_diagnoses(&foreign, &[CheckCode::CertificateInvalid, CheckCode::ClusterKeyExposed, CheckCode::PeerForeign])
        .await;
    found.assert_contains("not valid under ca.pem").assert_contains("not the one in cluster.json");

    let mut future = rcgen::CertificateParams::new(Vec::new()).unwrap();
    future.not_before = rcgen::date_time_ymd(4000, 1, 1);
    host.write("foreign/replica-1/cert.pem", future.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem());
    patient.expect_diagnoses(&foreign, &[CheckCode::CertificateDates]).await.assert_contains("valid from 4000-01-01");
}
