//! Tests the doctor's p2p checks on a replica that is stopped, on one that runs without p2p, and on one that has no peer.

use std::net::{SocketAddrV4, TcpListener, UdpSocket};

use alloy_primitives::Address;
use ollin_doctor::CheckCode;
use ollin_p2p::PeerKey;
use ollin_protocol::gossip::ProtocolVersion;
use serde_json::json;

use super::fixture::DoctorFixture;
use crate::cluster::UNUSED;
use crate::relay;

const P2P_PORT: u16 = 21_400;

/// Causes each p2p problem that the doctor can diagnose. Replica 1 must be running without p2p.
pub(super) async fn key_ports_and_peers(patient @ DoctorFixture { host, cluster, .. }: &DoctorFixture) {
    let address = |id| SocketAddrV4::new(cluster.ip(id).parse().unwrap(), P2P_PORT);
    let host = host.with("ETHEREUM_HOSTS", cluster.url(1, UNUSED)).with("P2P_ENABLED", true);
    let host = host.with("P2P_LISTEN_ADDR", cluster.ip(1)).with("P2P_PORT", P2P_PORT);
    let found = patient.expect_diagnoses(&host, &[CheckCode::P2pNotServed, CheckCode::NobodyToDial]).await;
    found
        .assert_contains("P2P_ENABLED is off")
        .assert_contains(&format!("UDP {} is free", address(1)))
        .assert_omits("peer_key_unusable");
    assert!(!host.path("data-1/p2p-private-key").exists(), "the doctor makes no peer key");

    let _sockets = (TcpListener::bind(address(1)).unwrap(), UdpSocket::bind(address(1)).unwrap());
    let key = PeerKey::generate();
    let (record, damaged) = (key.record(&ProtocolVersion::new(1, Address::ZERO, 1), address(9), 1), &key.expose()[..40]);
    host.write("damaged.key", damaged);
    let stopped =
        host.with("AZTEC_PORT", UNUSED).with("PEER_ID_PRIVATE_KEY_PATH", "damaged.key").with("P2P_TRUSTED_PEERS", record);
    let found = patient
        .expect_diagnoses(&stopped, &[CheckCode::PeerKeyUnusable, CheckCode::P2pPortTaken, CheckCode::ListedPeerUnreachable])
        .await;
    found
        .assert_contains(&format!("UDP {} is in use", address(1)))
        .assert_contains(&key.peer_id().to_string())
        .assert_omits(damaged)
        .assert_omits("nobody_to_dial");

    // The sockets bound above and this mock status simulate a replica that has joined the network.
    let warning = json!({"code": "no_peers", "message": "the replica's own words"});
    let mut status = json!(ollin_schema::view::ClusterStatus::default());
    (status["version"], status["replica"]["id"]) = (json!(env!("CARGO_PKG_VERSION")), json!(1));
    (status["p2p"], status["warnings"]) = (json!({"in_use": true, "peers": 0}), json!([warning]));
    let port = relay::documents(json!({"/cluster/status": status})).await;
    let alone = host.with("OLLIN_LISTEN_ADDRESS", "127.0.0.1").with("AZTEC_PORT", port).with("P2P_BROADCAST_PORT", UNUSED);
    let found = patient.expect_diagnoses(&alone, &[CheckCode::NoPeers, CheckCode::P2pPortUntold]).await;
    found.assert_contains(&format!("TCP {} is served", address(1))).assert_omits("the replica's own words");
}
