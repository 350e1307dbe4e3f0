//! Runs three replicas inside the test process, on the stores of a fixture.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_consensus::{
    ClaimRequest, ClusterFile, ConsensusConfig, Duty, Grant, OpenError, RaftTimers, Refusal, SigningLog, SigningLogParts,
    SupportedRules,
};
use ollin_link::{Fingerprint, Handler, ServeFuture, Wire, WireError, WireRequest};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::units::{ReplicaId, Slot};
use tokio::net::TcpSocket;
use tokio_util::sync::CancellationToken;

use crate::fixture::{REPLICAS, UnpackedFixture};

/// The timeout for anything that must succeed. It is generous because the machine may be busy.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The horizon that the test sets on each replica. It is far beyond every slot in the fixture, so no claim is refused as too
/// early.
pub(crate) const HORIZON: Slot = Slot::new(1_000_000);

pub(crate) struct LoopbackCluster {
    pub(crate) logs: Vec<SigningLog>,
    /// Sockets that are bound but not listening, so that the kernel does not give the replicas' ports to another process.
    _reserved: Vec<TcpSocket>,
}

impl LoopbackCluster {
    /// Opens the signing logs of all three replicas. No replica stands for election until [`LoopbackCluster::allow_elections`] is
    /// called.
    pub(crate) async fn open(kept: &UnpackedFixture) -> Self {
        let reserved: Vec<TcpSocket> = REPLICAS.iter().map(|_| reserve()).collect();
        let listen: Vec<SocketAddr> = reserved.iter().map(|port| port.local_addr().unwrap()).collect();
        let file = ClusterFile::load(&kept.certificates(REPLICAS[0]).join("cluster.json")).unwrap();
        let moved = file.replicas.iter().zip(&listen).map(|(replica, listen)| (replica.address.clone(), listen.to_string()));
        let moved = Arc::new(moved.collect());
        let mut logs = Vec::new();
        for (replica, listen) in REPLICAS.into_iter().zip(listen) {
            let config = config(kept, replica, listen);
            let parts = SigningLogParts::of(&config).unwrap();
            let wire = Arc::new(Redirected { wire: Arc::clone(&parts.wire), moved: Arc::clone(&moved) });
            logs.push(SigningLog::open_with(config, SigningLogParts { wire, ..parts }).await.unwrap());
        }
        Self { logs, _reserved: reserved }
    }

    pub(crate) fn allow_elections(&self) {
        for log in &self.logs {
            log.leadership().set_campaigns(true);
        }
    }

    /// Claims a duty at the leader, and retries if the leader changes. Returns the signing log that answered, with its grant or
    /// refusal.
    pub(crate) async fn claim(&self, duty: Duty, payload: &DutyPayload) -> (&SigningLog, Result<Grant, Refusal>) {
        let deadline = deadline();
        loop {
            for log in &self.logs {
                log.set_slot_horizon(HORIZON);
                let request = ClaimRequest { duties: vec![duty], payload: payload.clone() };
                if let Ok(answers) = log.claim(vec![request], deadline).await {
                    return (log, answers.into_iter().next().unwrap());
                }
            }
            assert!(Instant::now() < deadline, "nobody answers a claim");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Requests upgrades until this program's newest rules version is in force. A request fails until there is a leader that has had
    /// contact with every member.
    pub(crate) async fn raise_to_newest_rules(&self) {
        let deadline = deadline();
        while !self.logs[0].upgrade().await.is_ok_and(|upgraded| upgraded.version == SupportedRules::RELEASED.newest()) {
            assert!(Instant::now() < deadline, "the rules are not raised");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) async fn shutdown(self) {
        for log in self.logs {
            log.shutdown().await;
        }
    }
}

/// Returns the deadline for a claim or a signature that starts now.
pub(crate) fn deadline() -> Instant {
    Instant::now() + WAIT_TIMEOUT
}

/// Opens a replica's stored files as it would at startup, closes them again, and returns any error.
pub(crate) fn try_open(kept: &UnpackedFixture, replica: ReplicaId) -> Result<(), OpenError> {
    SigningLogParts::of(&config(kept, replica, (Ipv4Addr::LOCALHOST, 0).into())).map(drop)
}

fn config(kept: &UnpackedFixture, replica: ReplicaId, listen: SocketAddr) -> ConsensusConfig {
    let mut config = ConsensusConfig::new(kept.data(replica).join("consensus"), kept.certificates(replica), replica, listen);
    config.anchor_directory = Some(kept.anchors().to_owned());
    config.campaigns = false;
    config.set_timers(RaftTimers::MULTI_REGION);
    config
}

/// Reserves a loopback port. The kernel will not hand it out as a free port, but a replica can still bind it by number.
fn reserve() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    socket
}

/// A transport that redirects connections to the addresses where the replicas listen in this test. The ports recorded in the
/// fixture's log may belong to other processes on this machine.
struct Redirected {
    wire: Arc<dyn Wire>,
    moved: Arc<BTreeMap<String, String>>,
}

impl Wire for Redirected {
    fn fingerprint(&self) -> Fingerprint {
        self.wire.fingerprint()
    }

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let address = self.moved[&outgoing.address].clone();
        self.wire.carry(WireRequest { address, ..outgoing })
    }

    fn listen(&self, server: Arc<dyn Handler>, stop: CancellationToken) -> BoxFuture<'_, io::Result<ServeFuture>> {
        self.wire.listen(server, stop)
    }
}
