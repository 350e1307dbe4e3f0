//! The companion: a process beside one official node that repeats each of the node's requests at the other replicas.
//!
//! An official node repeats an insert, but neither an update nor a call of its signer. Without a companion it loses the duty when the
//! replica that it asks dies or freezes. The companion holds no key, stores nothing and decides nothing.
//!
//! A request takes this way:
//!
//! 1. `database_port` or `signer_port` checks the node's secret and reads one whole request, without interpreting it.
//! 2. `forwarder` sends it to the preferred replica. `dispatch` decides when a copy goes to the next one.
//! 3. `replica` takes a kept connection from its `pool`, or opens one: a `database_connection` or a `signer_connection`.
//! 4. The first answer that is not "ask elsewhere" goes to the node unchanged.
//!
//! Every request may be repeated: an insert carries the same token, a signer's call gets the same signature, and an update is judged by
//! its signature. The companion is safe because of four invariants:
//!
//! - Each answer that the node sees is one replica's answer to that very request. A node trusts `is_new` without comparing hashes, so
//!   a connection is used again only after its whole answer was read.
//! - The companion makes up nothing but errors. A node of 4.x would use its signature after a made-up `UPDATE 0`.
//! - After a final answer it asks nobody else. It must not search for a replica that has not yet heard of a freeze or a closing.
//! - It remembers no answer.

mod config;
mod database_connection;
mod database_port;
mod dispatch;
mod failure;
mod forwarder;
mod frame;
#[cfg(test)]
mod fuzz;
mod latency;
mod pool;
mod replica;
mod signer_connection;
mod signer_port;
mod status_port;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use futures::FutureExt;
use tokio::task::JoinSet;
use tokio::time::interval;
use tokio_util::sync::CancellationToken;

use crate::activity::Activity;
use crate::config::PortsError;
use crate::drain::{self, LastUse};
use crate::listener::{Access, Listener};
use crate::secrets::Secrets;
pub use config::{CompanionConfig, CompanionError, NoHost, ReplicaHost};
use database_connection::DatabaseConnection;
use forwarder::Forwarder;
use pool::Connection;
use signer_connection::SignerConnection;

/// A function that renders the process's metrics in Prometheus' text format.
pub type RenderMetrics = Box<dyn Fn() -> String + Send + Sync>;

/// A companion whose settings are checked and whose ports listen.
pub struct Companion {
    database: Listener,
    signer: Listener,
    status: Listener,
    shared: Arc<Shared>,
    /// The tasks that serve the node's connections.
    connections: JoinSet<()>,
    /// The tasks that serve `/status` and `/metrics`. A companion that stops does not wait for them.
    status_requests: JoinSet<()>,
}

/// The state that all connections of a companion use.
struct Shared {
    access: Arc<Access>,
    database_name: String,
    forwarder: Forwarder,
    activity: Activity,
    last_use: LastUse,
    render_metrics: RenderMetrics,
    stop: CancellationToken,
}

impl Companion {
    /// Reads the secret and the certificate authority, and opens the three ports. No replica needs to be reachable yet.
    ///
    /// # Errors
    /// [`CompanionError`] names the setting that cannot be used.
    pub async fn open(config: &CompanionConfig, render_metrics: RenderMetrics) -> Result<Self, CompanionError> {
        let shared = Shared {
            access: Arc::new(Access { tls: None, secrets: Some(config.secrets()?) }),
            database_name: config.database_name.clone(),
            forwarder: Forwarder::new(config.replicas()?),
            activity: Activity::default(),
            last_use: LastUse::default(),
            render_metrics,
            stop: CancellationToken::new(),
        };
        let listen = async |setting, port: Option<u16>| {
            let Some(address) = port.map(|port| SocketAddr::new(config.listen, port)) else { return Ok(Listener::new(None)) };
            Listener::bound(address).await.map_err(|source| PortsError::Listen { setting, address, source })
        };
        Ok(Self {
            database: listen("OLLIN_DATABASE_PORT", Some(config.database_port)).await?,
            signer: listen("OLLIN_SIGNER_PORT", config.replica_signer_port.and(Some(config.signer_port))).await?,
            status: listen("AZTEC_PORT", Some(config.status_port)).await?,
            shared: Arc::new(shared),
            connections: JoinSet::new(),
            status_requests: JoinSet::new(),
        })
    }

    /// Serves until `stop` completes, and then until the node has closed its connections, for at most [`crate::DRAIN`].
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        // An alert on a counter's increase would miss the first error if the counter appeared only with it.
        for port in [DatabaseConnection::PORT, SignerConnection::PORT] {
            metrics::counter!("ollin_companion_unanswered_total", "port" => port).increment(0);
        }
        let shared = Arc::clone(&self.shared);
        let serve_and_drain = async {
            tokio::select! {
                () = stop => {}
                never = self.accept_forever() => match never {},
            }
            self.drain().await;
        };
        tokio::select! {
            () = serve_and_drain => {}
            never = shared.forwarder.probe_forever(shared.secrets()) => match never {},
            never = shared.access.refresh_forever(&shared.activity) => match never {},
        }
    }

    async fn accept_forever(&mut self) -> Infallible {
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

    /// Takes no new connection, and waits for the node to close its own. Severing an idle connection would end a node of 4.x.
    async fn drain(&mut self) {
        let stopped = Instant::now();
        self.shared.stop.cancel();
        // A connection that the kernel has accepted would be reset, and the node would not repeat its request.
        while self.accept().now_or_never().is_some() {}
        [&mut self.database, &mut self.signer, &mut self.status].into_iter().for_each(Listener::close);
        let mut ticks = interval(drain::TICK);
        while !self.connections.is_empty() && !self.shared.last_use.ends_drain(stopped) {
            ticks.tick().await;
            while self.connections.try_join_next().is_some() {}
        }
        drain::sever(&mut self.connections).await;
    }
}

impl Shared {
    fn secrets(&self) -> &Secrets {
        self.access.secrets.as_ref().expect("a companion does not open without a file of secrets")
    }
}
