//! Runs the database and signer ports, and keeps them open only while this replica can serve requests.
//!
//! They also listen before the cluster's creation, so that the way to them can be tried. They then accept logins and list the
//! attesters, but grant and sign nothing (safety rule R9).

use std::net::{SocketAddr, TcpListener};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::activity::PortActivity;
use crate::claim_service::{ClaimContext, ReplicaUnavailable};
use crate::config::{PortsConfig, PortsError};
use crate::database::DatabaseState;
use crate::drain;
use crate::listener::{AccessControl, PortListener};
use crate::signing_service::{PortsContext, SigningService};
use crate::{database, l1_prices, liveness, login_keys, signer};

/// The interval at which a replica that serves checks whether it must close its ports. Each request checks availability too.
const SERVING_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The database and signer ports of one replica, with validated settings.
pub struct Ports {
    database: PortListener,
    signer: PortListener,
    access: Arc<AccessControl>,
    database_state: Arc<DatabaseState>,
    activity: PortActivity,
    connections: JoinSet<()>,
}

impl Ports {
    /// Loads the secrets and the certificate, and checks that the addresses can be bound. The ports do not listen until
    /// [`Ports::run`].
    ///
    /// # Errors
    /// Returns a [`PortsError`] if a setting, a file or an address cannot be used.
    pub fn open(config: PortsConfig) -> Result<Self, PortsError> {
        let access = Arc::new(config.access()?);
        let addresses = [config.database_port, config.signer_port].map(|port| Some(SocketAddr::new(config.listen, port?)));
        // Keep both sockets bound at the same time, so that using the same port number for both is detected too.
        let mut tried = Vec::new();
        for (setting, address) in ["OLLIN_DATABASE_PORT", "OLLIN_SIGNER_PORT"].into_iter().zip(addresses) {
            let Some(address) = address else { continue };
            tried.push(TcpListener::bind(address).map_err(|source| PortsError::Listen { setting, address, source })?);
        }
        let [database, signer] = addresses.map(PortListener::new);
        let database_state = Arc::new(DatabaseState::open(config.schemas()));
        Ok(Self { database, signer, access, database_state, activity: PortActivity::default(), connections: JoinSet::new() })
    }

    /// Returns a handle to the record of requests and refusals at these ports.
    pub fn activity(&self) -> PortActivity {
        self.activity.clone()
    }

    /// Serves requests until `stop` is cancelled. It then keeps serving until the clients have closed their connections, for at
    /// most [`crate::DRAIN_TIMEOUT`].
    ///
    /// The signing log must keep running until this function returns.
    pub async fn run(mut self, context: ClaimContext, parts: PortsContext, stop: CancellationToken) {
        let (service, recorder) = SigningService::new(context, parts, self.activity.clone(), stop.clone());
        let (access, activity) = (Arc::clone(&self.access), self.activity.clone());
        let refreshing = stop.run_until_cancelled(access.refresh_forever(&activity));
        let serving = async {
            // The recorder stops once `service` is dropped at the end of this block.
            let service = Arc::new(service);
            let reloading = Arc::clone(&self.database_state).refresh_forever(&service, access.secrets.as_ref());
            tokio::select! {
                never = reloading => match never {},
                () = self.serve_and_drain(&service, &stop) => {}
                never = service.claims.run() => match never {},
                never = liveness::watch_forever(&service, &access) => match never {},
                never = l1_prices::read_forever(&service) => match never {},
                never = login_keys::compare_forever(&service.log, &access, &activity) => match never {},
                never = login_keys::check_forever(&service, &access) => match never {},
            }
        };
        tokio::join!(serving, recorder.run(), refreshing);
    }

    async fn serve_and_drain(&mut self, service: &Arc<SigningService>, stop: &CancellationToken) {
        // Nodes wait for closed ports to open, so availability is checked more often then.
        let poll_interval = || if service.claims.availability().is_ok() { SERVING_POLL_INTERVAL } else { drain::POLL_INTERVAL };
        self.serve_until(service, poll_interval, |_| stop.is_cancelled()).await;
        let stopped = Instant::now();
        let is_drained = |connections: &JoinSet<()>| connections.is_empty() || service.last_use.is_drain_over(stopped);
        self.serve_until(service, || drain::POLL_INTERVAL, is_drained).await;
        drain::abort_connections(&mut self.connections).await;
    }

    async fn serve_until(
        &mut self,
        service: &Arc<SigningService>,
        poll_interval: impl Fn() -> Duration,
        is_done: impl Fn(&JoinSet<()>) -> bool,
    ) {
        loop {
            while self.connections.try_join_next().is_some() {}
            let interval = poll_interval();
            self.update_listeners(service).await;
            if is_done(&self.connections) {
                return;
            }
            let mut next_poll = pin!(sleep(interval));
            loop {
                tokio::select! {
                    () = &mut next_poll => break,
                    () = self.accept(service) => {}
                }
            }
        }
    }

    async fn accept(&mut self, service: &Arc<SigningService>) {
        let (access, service) = (Arc::clone(&self.access), Arc::clone(service));
        let state = Arc::clone(&self.database_state);
        tokio::select! {
            arrival = self.database.accept() => self.connections.spawn(database::serve(arrival, access, service, state)),
            arrival = self.signer.accept() => self.connections.spawn(signer::serve(arrival, access, service)),
        };
    }

    /// Opens or closes the listening sockets to match this replica's current availability.
    async fn update_listeners(&mut self, service: &Arc<SigningService>) {
        service.claims.report_early_claim();
        let signers_fail = service.signers_fail();
        if signers_fail || service.claims.can_finish().is_err() {
            service.cannot_sign.notify_waiters();
        }
        let availability = service.claims.availability();
        self.activity.set_lacks_leader(availability == Err(ReplicaUnavailable::NoLeader));
        let closed = match availability {
            // Keep the database port open, because nodes that hold their own keys can still claim duties. The keystore failure
            // has its own warning.
            Ok(()) if signers_fail => {
                self.signer.close();
                self.database.open().await.err().map(|error| error.to_string())
            }
            Ok(()) => self.database.open().await.and(self.signer.open().await).err().map(|error| error.to_string()),
            Err(unavailable) if service.claims.awaits_creation() => {
                let opened = self.database.open().await.and(self.signer.open().await);
                Some(opened.map_or_else(|error| error.to_string(), |()| unavailable.to_string()))
            }
            Err(unavailable) => {
                // Accept the connections in the kernel's backlog first. Closing the sockets would reset them, and a node does not
                // retry an `UPDATE` or a signer call.
                while self.accept(service).now_or_never().is_some() {}
                self.database.close();
                self.signer.close();
                Some(unavailable.to_string())
            }
        };
        if closed.is_none() && self.activity.are_ports_closed() {
            service.ports_opened.notify_one();
        }
        self.activity.set_closed(closed);
    }
}
