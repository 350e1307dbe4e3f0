//! Runs 50 further peers, of which 10 misbehave. The script `crowd.mjs` hosts all of them in one process on the loopback address.

use std::time::Duration;

use alloy::primitives::Bytes;
use anyhow::{Context, Result};
use ollin_p2p::NodeRecord;
use ollin_protocol::tx::Tx;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{MixedCommittee, version};
use crate::child::{Child, ProcessSpec};
use crate::official::launcher_path;
use crate::port;
use crate::rpc::Rpc;
use crate::wait::until;
use crate::world::World;

/// The time allowed for all peers to start and connect. Their 150 handshakes take minutes on a busy machine.
const JOIN_TIMEOUT: Duration = Duration::from_secs(300);

/// The running peers, each of which keeps dialling every replica. They stop when this value is dropped.
#[derive(Debug)]
pub struct Crowd {
    child: Child,
    rpc: Rpc,
}

/// The behaviour of a peer in the crowd. All but the honest peers also have low ids, and answer no request for transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CrowdRole {
    Honest,
    /// The peer forwards each proposal behind 20 messages that replicas ignore.
    Filler,
    /// The peer sends 60 messages a second that replicas ignore.
    Flooder,
    /// The peer subscribes and never reads.
    Idle,
    /// The peer forwards each message with padding.
    Padder,
    /// The peer keeps opening a second connection.
    Twice,
}

/// The observations of a peer in the crowd.
#[derive(Clone, Debug, Deserialize)]
pub struct CrowdPeer {
    pub id: String,
    pub role: CrowdRole,
    /// The number of open connections to each replica.
    pub connections: Vec<usize>,
    /// The peer ids of the nodes from which the peer was disconnected at some time.
    pub dropped_by: Vec<String>,
    pub goodbyes: usize,
    /// The number of messages that arrived with padding.
    pub padded: usize,
    /// The attestations that have arrived, each with its length prefix. Only a peer that dials twice keeps them.
    pub attestations: Vec<Bytes>,
}

impl Crowd {
    /// Starts the peers, and waits until the honest ones are connected to every replica.
    ///
    /// # Errors
    /// When the peers do not start or connect in time.
    pub async fn join(world: &World, committee: &MixedCommittee) -> Result<Self> {
        let (facts, directory, port) = (world.l1_info(), world.directory().join("crowd"), port::free(1)?[0]);
        let mut replicas = Vec::new();
        for replica in world.replicas() {
            replicas.push(dial_target(&replica.public().call::<String>("node_getEncodedEnr", json!([])).await?.parse()?));
        }
        let settings = json!({
            "port": port,
            "version": version(facts).as_str(),
            "replicas": replicas,
            "official": dial_target(&committee.identity.record(facts)),
            "secondSlotMs": world.clock().build_start_ms(1),
            "slotMs": facts.slot_duration * 1000,
        });
        let script = directory.join("crowd.mjs");
        std::fs::create_dir_all(&directory)?;
        std::fs::write(&script, include_str!("crowd.mjs"))?;
        let child = Child::start(ProcessSpec {
            name: "crowd".into(),
            program: launcher_path()?,
            arguments: vec!["script".into(), script.into(), settings.to_string().into()],
            environment: [].into(),
            log: directory.join("log"),
        })?;
        let crowd = Self { child, rpc: Rpc::new(format!("http://127.0.0.1:{port}"))?.with_long_timeout() };
        crowd.wait_until_connected().await?;
        Ok(crowd)
    }

    /// Waits until each honest peer, and each peer that dials twice, has exactly one connection to every replica. Returns all peers.
    ///
    /// # Errors
    /// When that does not happen in time.
    pub async fn wait_until_connected(&self) -> Result<Vec<CrowdPeer>> {
        let connected = until("one connection from each peer of the crowd to each replica", JOIN_TIMEOUT, || async {
            let peers = self.peers().await.ok()?;
            let welcome = peers.iter().filter(|peer| matches!(peer.role, CrowdRole::Honest | CrowdRole::Twice));
            let is_connected = welcome.flat_map(|peer| &peer.connections).all(|count| *count == 1);
            is_connected.then_some(peers)
        });
        connected.await.with_context(|| self.child.tail(20))
    }

    /// Returns what each peer has observed so far.
    ///
    /// # Errors
    /// When the crowd does not respond.
    pub async fn peers(&self) -> Result<Vec<CrowdPeer>> {
        self.rpc.call("report", json!([])).await.context("the crowd does not report")
    }

    /// Lets one peer gossip a transaction with padding to the replicas.
    ///
    /// # Errors
    /// When the crowd does not respond.
    pub async fn send_padded(&self, tx: &Tx) -> Result<()> {
        let sent = self.rpc.call::<bool>("sendPadded", json!([alloy::hex::encode(tx.to_bytes())])).await;
        sent.map(drop).with_context(|| self.child.tail(20))
    }
}

fn dial_target(record: &NodeRecord) -> Value {
    json!({ "id": record.peer_id().to_string(), "port": record.tcp_address().map(|address| address.port()) })
}
