//! The companion, a proxy that runs beside one official node and retries the node's requests at other replicas.
//!
//! An official node retries an `INSERT`, but not an `UPDATE` or a call to its signer. Without a companion, it misses the duty
//! when the replica that it is using crashes or hangs. The companion holds no key, stores nothing and decides nothing.
//!
//! A request passes through these steps:
//!
//! 1. `database_port` or `signer_port` checks the node's secret and reads one complete request. Only blobs are left out.
//! 2. `router` sends the request to the nearest healthy replica, which `ranking` determines. `dispatch` decides when a copy
//!    goes to the next replica. A response that is late still counts, and `pace` stretches the timeouts for slow replicas.
//! 3. `replica` takes an idle connection from its `pool`, or opens a `database_connection` or a `signer_connection`.
//! 4. The first final response goes to the node unchanged. A response is not final if the replica is unavailable, or if it rests on
//!    that replica's own files or L1 endpoints. `signed_nonces` delays an error for a speed-up or a cancellation of an L1
//!    transaction.
//!
//! Every request is safe to repeat: an `INSERT` carries the same lock token, a signer call returns the same signature, and an
//! `UPDATE` is validated by its signature. The companion is safe because of four invariants:
//!
//! - Each response that the node sees is one replica's response to that exact request. A node trusts the `is_new` column without
//!   comparing hashes, so a connection is reused only after its whole response has been read. Only the list of accounts, which
//!   permits nothing, is combined from all replicas' responses.
//! - The only responses that the companion creates itself are errors. After an invented `UPDATE 0`, a 4.x node would use its
//!   signature.
//! - After a final response, the companion tries no other replica. Otherwise it could reach a replica that has not yet learned
//!   that an attester is frozen or a slot is closed.
//! - The companion caches no response.

mod answer;
mod config;
mod database_connection;
mod database_port;
mod dispatch;
mod failure;
mod forwarder;
mod frame;
#[cfg(test)]
mod fuzz;
mod hosts_file;
mod latency;
mod node_watch;
mod pace;
mod path_check;
mod pool;
mod probing;
mod ranking;
mod replica;
mod router;
mod signed_nonces;
mod signer_connection;
mod signer_port;
mod status_port;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use futures::FutureExt;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::interval;
use tokio_util::sync::CancellationToken;

use crate::activity::PortActivity;
use crate::config::PortsError;
use crate::drain::{self, LastUse};
use crate::listener::{AccessControl, PortListener};
use crate::secrets::Secrets;
pub use answer::AnswerKind;
pub use config::{CompanionConfig, CompanionError, InvalidReplicaHost, ReplicaHost};
use database_connection::DatabaseConnection;
pub use failure::ForwardFailure;
use forwarder::Forwarder;
use hosts_file::HostsFile;
pub use pace::LONGEST_WAIT;
use pool::ReplicaConnection;
pub use probing::{ProbeOutcome, keep_probing};
pub use ranking::ReplicaRating;
pub use router::{ReplicaFailure, RequestRouter, RoutedRequest};
use signed_nonces::SignedNonces;
use signer_connection::SignerConnection;

/// A function that renders the process's metrics in Prometheus' text format.
pub type RenderMetrics = Box<dyn Fn() -> String + Send + Sync>;

/// A companion with validated settings and listening ports, ready to run.
pub struct Companion {
    database: PortListener,
    signer: PortListener,
    status: PortListener,
    shared: Arc<CompanionState>,
    hosts_file: HostsFile,
    node_url: Option<reqwest::Url>,
    node_ceilings: Option<ollin_keystore::FeeCeilings>,
    /// The tasks that serve the node's connections.
    connections: JoinSet<()>,
    /// The tasks that serve `/status` and `/metrics`. Shutdown does not wait for them.
    status_requests: JoinSet<()>,
}

struct CompanionState {
    access: Arc<AccessControl>,
    database_name: String,
    forwarder: Forwarder,
    activity: PortActivity,
    last_use: LastUse,
    signed_nonces: SignedNonces,
    render_metrics: RenderMetrics,
    /// The single permit for `/check`, which needs no secret and must not use up the replicas' connections.
    check_turn: Semaphore,
    stop: CancellationToken,
}

impl Companion {
    /// Reads the node's secret and the certificate authority, and opens the database, signer and status ports. No replica needs
    /// to be reachable yet.
    ///
    /// # Errors
    /// [`CompanionError`] names the setting that cannot be used.
    pub async fn open(config: &CompanionConfig, render_metrics: RenderMetrics) -> Result<Self, CompanionError> {
        let (secrets, hosts_file) = (config.secrets()?, HostsFile::open(config)?);
        let shared = CompanionState {
            access: Arc::new(AccessControl { tls: None, secrets: Some(secrets), login_keys: None }),
            database_name: config.database_name.clone(),
            forwarder: Forwarder::new(hosts_file.replicas()?),
            activity: PortActivity::default(),
            last_use: LastUse::default(),
            signed_nonces: SignedNonces::default(),
            render_metrics,
            check_turn: Semaphore::new(1),
            stop: CancellationToken::new(),
        };
        let listen = async |setting, host, port: Option<u16>| {
            let Some(address) = port.map(|port| SocketAddr::new(host, port)) else { return Ok(PortListener::new(None)) };
            PortListener::bound(address).await.map_err(|source| PortsError::Listen { setting, address, source })
        };
        Ok(Self {
            database: listen("OLLIN_DATABASE_PORT", config.listen, Some(config.database_port)).await?,
            signer: listen("OLLIN_SIGNER_PORT", config.listen, config.replica_signer_port.and(Some(config.signer_port))).await?,
            status: listen("AZTEC_PORT", config.status_listen, Some(config.status_port)).await?,
            shared: Arc::new(shared),
            node_url: config.node_url.clone(),
            node_ceilings: config.node_ceilings,
            hosts_file,
            connections: JoinSet::new(),
            status_requests: JoinSet::new(),
        })
    }

    /// Serves requests until `stop` completes. It then keeps serving until the node has closed its connections, for at most
    /// [`crate::DRAIN_TIMEOUT`].
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        // Register the counters at zero. If a counter first appeared with the first error, an alert on its increase would miss
        // that error.
        for port in [DatabaseConnection::PORT, SignerConnection::PORT] {
            metrics::counter!("ollin_companion_unanswered_total", "port" => port).increment(0);
        }
        let shared = Arc::clone(&self.shared);
        let probing = self.hosts_file.clone().probe_and_follow(&shared.forwarder, shared.secrets());
        let watching = node_watch::watch_forever(self.node_url.take(), &shared);
        let stating = node_watch::state_ceilings_forever(self.node_ceilings, &shared);
        let serve_and_drain = async {
            tokio::select! {
                () = stop => {}
                never = self.accept_forever() => match never {},
            }
            self.drain().await;
        };
        tokio::select! {
            () = serve_and_drain => {}
            never = probing => match never {},
            never = watching => match never {},
            never = stating => match never {},
            never = shared.access.refresh_forever(&shared.activity) => match never {},
        }
    }

    async fn accept_forever(&mut self) -> ! {
        loop {
            self.accept().await;
        }
    }

    async fn accept(&mut self) {
        let shared = Arc::clone(&self.shared);
        tokio::select! {
            arrival = self.database.accept() => self.connections.spawn(database_port::serve(arrival, shared)),
            arrival = self.signer.accept() => self.connections.spawn(signer_port::serve(arrival, shared)),
            arrival = self.status.accept() => self.status_requests.spawn(status_port::serve(arrival, shared)),
        };
        while self.connections.try_join_next().or_else(|| self.status_requests.try_join_next()).is_some() {}
    }

    /// Closes the listening sockets, and waits for the official node to close its open connections. The companion does not close
    /// them first, because a 4.x node crashes if the server closes an idle connection.
    async fn drain(&mut self) {
        let stopped = Instant::now();
        self.shared.stop.cancel();
        // Accept the connections in the kernel's backlog first. Closing the socket would reset them, and the node would not retry
        // its request.
        while self.accept().now_or_never().is_some() {}
        [&mut self.database, &mut self.signer, &mut self.status].into_iter().for_each(PortListener::close);
        let mut ticks = interval(drain::POLL_INTERVAL);
        while !self.connections.is_empty() && !self.shared.last_use.is_drain_over(stopped) {
            ticks.tick().await;
            while self.connections.try_join_next().is_some() {}
        }
        drain::abort_connections(&mut self.connections).await;
    }
}

impl CompanionState {
    fn secrets(&self) -> &Secrets {
        self.access.secrets.as_ref().expect("a companion does not open without a file of secrets")
    }
}
