//! Tests the doctor's checks of settings, disk, keystore and certificates. They cover the sections "Keystore issues" and "Docker
//! issues" of Aztec's operator guide.

use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_doctor::{Ailment, DiskNeeds, Settings};
use ollin_protocol::units::ReplicaId;
use serde_json::json;

use super::patient::Patient;
use crate::cluster::UNUSED;

pub(super) async fn settings_and_disk(patient @ Patient { host, cluster, .. }: &Patient) {
    let unfilled = host.with("P2P_IP", "[your external IP address]");
    patient.finds(&unfilled, &[Ailment::Setting]).await.ended(2).says("P2P_IP");
    unfilled.run("doctor").await.says("FAIL  settings").says("-> correct it").hides("\u{1b}");
    patient.finds(&host.with("DATA_DIRECTORY", "admin.key/data"), &[Ailment::DiskUnwritable]).await;
    patient.finds(&host.with("DATA_DIRECTORY", &host.variables["OLLIN_ANCHOR_DIRECTORY"]), &[Ailment::DiskVolatile]).await;
    let unread = host.with("OLLIN_DATABASE_PORT", UNUSED).with("OLLIN_PORTS_SECRET_FILE", "no-secrets");
    patient.finds(&unread, &[Ailment::PortsRefused]).await.says("no-secrets");

    // // A test cannot fill or slow down a shared disk, so it sets requirements that no disk can meet.
    let modest = DiskNeeds { sync: Duration::MAX, ample_bytes: 0, least_bytes: 0 };
    let nowhere = format!("{}:{UNUSED}", cluster.ip(1)).parse().unwrap();
    for (disk, ailment) in [
        (DiskNeeds { sync: Duration::ZERO, ..modest }, Ailment::DiskSlow),
        (DiskNeeds { ample_bytes: u64::MAX, ..modest }, Ailment::DiskLow),
        (DiskNeeds { least_bytes: u64::MAX, ..modest }, Ailment::DiskFull),
    ] {
        let settings = Settings {
            replica: ReplicaId::new(1),
            data_directory: host.path("data"),
            disk,
            witness: true,
            signs_only: false,
            ports: None,
            keystore: None,
            rollup: None,
            cluster_directory: host.path("none"),
            cluster_listen: None,
            public: nowhere,
            admin: nowhere,
            external_ip: None,
            p2p: None,
        };
        let report = ollin_doctor::examine(&settings).await;
        assert_eq!(
            Vec::from_iter(report.lines.iter().filter(|line| line.subject == "disk").filter_map(|line| line.code)),
            [ailment]
        );
        assert!(["[32mok", "31mFAIL"].iter().all(|colour| format!("{report:#}").contains(colour)));
        patient.provoked.borrow_mut().insert(ailment);
    }
}

pub(super) async fn keystore(patient: &Patient) {
    let host = &patient.host.with("KEY_STORE_DIRECTORY", "other.json");
    patient.finds(host, &[Ailment::KeystoreUnreadable]).await;
    host.write("other.json", "{\"schemaVersion\": 1,");
    patient.finds(host, &[Ailment::KeystoreInvalid]).await.says("not JSON");
    let remote = json!({"address": Address::repeat_byte(1), "remoteSignerUrl": patient.cluster.url(1, UNUSED)});
    let validator = json!({"attester": remote, "publisher": B256::repeat_byte(1), "feeRecipient": B256::ZERO});
    host.write("other.json", json!({"schemaVersion": 1, "validators": [validator]}));
    host.chmod("other.json", 0o644);
    patient.finds(host, &[Ailment::KeystoreExposed, Ailment::FeesLost, Ailment::SignerSilent]).await;
}

pub(super) async fn certificates(patient @ Patient { host, .. }: &Patient) {
    let from = |folder: &str| host.with("OLLIN_CLUSTER_DIRECTORY", folder);
    patient
        .finds(&from("cluster"), &[Ailment::ClusterFiles, Ailment::ClusterKeyExposed])
        .await
        .says("ca-key.pem is on this host");
    patient.finds(&host.with("OLLIN_REPLICA_ID", 9), &[Ailment::NotListed]).await;
    patient.finds(&from("cluster/replica-2").with("OLLIN_REPLICA_ID", 2), &[Ailment::PortTaken]).await;
    patient.finds(&from("cluster/replica-2"), &[Ailment::CertificateForeign]).await;
    let foreign = from("foreign/replica-1");
    host.write("foreign/replica-1/key.pem", host.read("foreign/replica-2/key.pem"));
    patient.finds(&foreign, &[Ailment::CertificateInvalid, Ailment::PeerForeign]).await.says("key.pem does not fit");
    host.write("foreign/replica-1/ca.pem", host.read("cluster/ca.pem"));
    host.chmod("foreign/replica-1/key.pem", 0o644);
    let found = patient.finds(&foreign, &[Ailment::CertificateInvalid, Ailment::ClusterKeyExposed, Ailment::PeerForeign]).await;
    found.says("not valid under ca.pem").says("not the one in cluster.json");
}
