//! The companion's client for one replica, which holds the replica's address, connection pools and recent health.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use ollin_planted::{Fault, planted};
use ollin_tcp::NameCache;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

use super::config::ReplicaHost;
use super::database_connection::DatabaseConnection;
use super::failure::ForwardFailure;
use super::latency::upload_time;
use super::pace::LONGEST_WAIT;
use super::pool::{ConnectionPool, ReplicaConnection};
use super::probing::{PROBE_INTERVAL, ProbeOutcome, keep_probing};
use super::ranking::ReplicaRating;
use super::signer_connection::SignerConnection;
use crate::listener::set_socket_options;
use crate::secrets::{Login, Secrets};

/// The PostgreSQL message for the simple query `SELECT 1`, which the companion sends as a health probe.
const DATABASE_PROBE: Bytes = Bytes::from_static(b"Q\0\0\0\x0dSELECT 1\0");
/// The health probe of the signer port. Its parameter asks the replica to leave out the accounts.
const SIGNER_PROBE: Bytes = Bytes::from_static(br#"{"jsonrpc":"2.0","id":1,"method":"eth_accounts","params":["probe"]}"#);

pub(super) struct ReplicaClient {
    pub(super) endpoint: ReplicaEndpoint,
    pub(super) database: ConnectionPool<DatabaseConnection>,
    pub(super) signer: ConnectionPool<SignerConnection>,
    /// True if the replica accepted the configured database name when its database port was last used. The name is derived from
    /// the cluster id, so this shows that the replica belongs to the right cluster.
    is_name_accepted: AtomicBool,
    /// The replica's health and distance. The lock is held for a single read or update.
    pub(super) rating: Mutex<ReplicaRating>,
    /// The latest failure of a probe or a request, and its time. The lock is held for a single read or update.
    pub(super) last_error: Mutex<Option<(String, Instant)>>,
    /// The failure of the latest check of new connections. The lock is held for a single read or update.
    pub(super) path_error: Mutex<Option<String>>,
}

/// The address of a replica, with the database name and the TLS settings that verify its identity.
pub(super) struct ReplicaEndpoint {
    pub(super) host: ReplicaHost,
    pub(super) database_port: u16,
    pub(super) signer_port: Option<u16>,
    pub(super) database_name: String,
    /// The TLS client that verifies the replica's certificate. It is `None` only for a replica on loopback.
    pub(super) tls: Option<TlsConnector>,
}

impl ReplicaClient {
    pub(super) fn new(endpoint: ReplicaEndpoint) -> Self {
        let is_name_accepted = AtomicBool::new(false);
        Self {
            endpoint,
            database: ConnectionPool::new(),
            signer: ConnectionPool::new(),
            is_name_accepted,
            rating: Mutex::default(),
            last_error: Mutex::default(),
            path_error: Mutex::default(),
        }
    }

    /// Sends an official node's request to this replica, and returns the response.
    ///
    /// `answered` is cancelled once the request no longer needs a response. If that happens before the request is sent, the
    /// result is `None`.
    pub(super) async fn send_copy<C: ReplicaConnection>(
        &self,
        login: &Login,
        request: Bytes,
        answered: &CancellationToken,
    ) -> Option<Result<C::Answer, ForwardFailure>> {
        let copy = async {
            if C::PORT != DatabaseConnection::PORT {
                self.require_accepted_name(login, answered).await?;
            }
            self.exchange_in_turn::<C>(login, request, answered).await
        };
        let outcome = copy.await.transpose()?;
        if let Err(failure) = &outcome {
            let (host, reason) = (self.endpoint.host.to_string(), failure.reason());
            metrics::counter!("ollin_companion_failures_total", "replica" => host, "port" => C::PORT, "reason" => reason)
                .increment(1);
        }
        Some(outcome)
    }

    /// Probes the replica once a second, with each secret in the companion's secrets file. A wrong port, certificate or secret is
    /// thus noticed before a duty depends on it.
    pub(super) async fn probe_forever(&self, secrets: &Secrets) -> ! {
        let passed = Notify::new();
        let probing = keep_probing(
            &self.rating,
            || self.probe_logins(secrets),
            |outcome| {
                self.report_probe(outcome);
                if outcome.is_ok() {
                    passed.notify_one();
                }
            },
        );
        let opening = async {
            loop {
                passed.notified().await;
                self.open_spare_connections(secrets).await;
            }
        };
        tokio::select! {
            biased;
            never = probing => never,
            never = opening => never,
        }
    }

    async fn probe_logins(&self, secrets: &Secrets) -> ProbeOutcome {
        // Slow probes follow each other without a pause. The pools are examined for spare connections here, while none is in use.
        yield_now().await;
        let logins = secrets.logins();
        self.database.retain(&logins);
        self.signer.retain(&logins);
        self.database.close_unused(Instant::now());
        self.signer.close_unused(Instant::now());
        let outcomes = join_all(logins.iter().map(|login| self.probe(login))).await;
        // One successful probe is enough. During a secret rotation, a replica may know only one of the two secrets.
        let revoked = || Err(ForwardFailure::misconfigured("this companion's OLLIN_PORTS_SECRET_FILE names no node"));
        outcomes.into_iter().reduce(Result::or).unwrap_or_else(revoked)
    }

    /// Opens a second connection to each port, so that a request finds one while a probe uses the other. A login takes six round trips.
    async fn open_spare_connections(&self, secrets: &Secrets) {
        for login in secrets.logins() {
            tokio::join!(
                self.open_spare::<DatabaseConnection>(&login, DATABASE_PROBE),
                self.open_spare::<SignerConnection>(&login, SIGNER_PROBE)
            );
        }
    }

    /// Opens a spare connection if the login has exactly one. A login without any does not work at this port.
    async fn open_spare<C: ReplicaConnection>(&self, login: &Login, probe: Bytes) {
        if !C::pool(self).has_single_connection(login) {
            return;
        }
        let opening = async {
            let mut connection = C::open(&self.endpoint, login).await?;
            // The signer port closes a connection that sends no request.
            connection.exchange(probe).await.map(|_| connection)
        };
        // A failure needs no handling, because the check of new connections reports it.
        if let Ok(Ok(connection)) = timeout(LONGEST_WAIT, opening).await {
            C::pool(self).keep(login, connection);
        }
    }

    /// Checks that the replica's database port, and its signer port if configured, would serve a duty now. Returns the round trip
    /// to the database port.
    async fn probe(&self, login: &Login) -> Result<Duration, ForwardFailure> {
        let round_trip = self.probe_database(login).await?;
        if self.endpoint.signer_port.is_none() {
            return Ok(round_trip);
        }
        match self.exchange::<SignerConnection>(login, SIGNER_PROBE, &CancellationToken::new()).await? {
            Some(answer) if !answer.status.is_success() => {
                Err(self.note_failure::<SignerConnection>(ForwardFailure::broken(answer.status)))
            }
            Some(_) | None => Ok(round_trip),
        }
    }

    async fn probe_database(&self, login: &Login) -> Result<Duration, ForwardFailure> {
        let answer = self.exchange::<DatabaseConnection>(login, DATABASE_PROBE, &CancellationToken::new()).await?;
        let answer = answer.expect("nothing cancels a probe");
        match answer.error {
            Some(message) => Err(self.note_failure::<DatabaseConnection>(ForwardFailure::ask_elsewhere(&message))),
            None => Ok(answer.took),
        }
    }

    /// Verifies that the replica belongs to this cluster, by checking that its database port accepts the database name.
    ///
    /// This must precede any use of the signer port. A signer call does not name the cluster, and a cluster created by `ollin
    /// cluster recover` has the same certificate authority and secrets as the old cluster.
    async fn require_accepted_name(&self, login: &Login, answered: &CancellationToken) -> Result<(), ForwardFailure> {
        let is_accepted = || self.is_name_accepted.load(Ordering::Relaxed);
        if is_accepted() {
            return Ok(());
        }
        // The probe is left out only if the request has ended, and its copy is then not sent either.
        let probed = self.exchange_in_turn::<DatabaseConnection>(login, DATABASE_PROBE, answered).await;
        probed.map(drop).or_else(|failure| if is_accepted() { Ok(()) } else { Err(failure) })
    }

    /// Stores a failure as the replica's latest error, and returns it.
    fn note_failure<C: ReplicaConnection>(&self, failure: ForwardFailure) -> ForwardFailure {
        *self.last_error.lock() = Some((format!("{} port: {failure}", C::PORT), Instant::now()));
        failure
    }

    fn report_probe(&self, outcome: &ProbeOutcome) {
        let (replica, serves) = (self.endpoint.host.to_string(), outcome.is_ok());
        metrics::gauge!("ollin_companion_replica_serves", "replica" => replica.clone()).set(u8::from(serves));
        if self.rating.lock().serves() != Some(serves) {
            match outcome {
                Err(failure) => tracing::warn!(replica, "a replica is unavailable: {failure}"),
                Ok(_) => tracing::info!(replica, "a replica is available"),
            }
        }
    }

    /// Runs a request of the node once the pool has room for it. Probes do not wait, so they tell a busy replica from a silent one.
    async fn exchange_in_turn<C: ReplicaConnection>(
        &self,
        login: &Login,
        request: Bytes,
        answered: &CancellationToken,
    ) -> Result<Option<C::Answer>, ForwardFailure> {
        let Some(_place) = answered.run_until_cancelled(C::pool(self).reserve()).await else { return Ok(None) };
        self.exchange::<C>(login, request, answered).await
    }

    /// Runs one request within [`LONGEST_WAIT`], and updates the replica's latest error and `is_name_accepted` from the result.
    pub(super) async fn exchange<C: ReplicaConnection>(
        &self,
        login: &Login,
        request: Bytes,
        answered: &CancellationToken,
    ) -> Result<Option<C::Answer>, ForwardFailure> {
        let sent = Instant::now();
        let wait = self.rating.lock().pace().response_timeout() + upload_time(&request);
        let is_connected = AtomicBool::new(false);
        let outcome = tokio::select! {
            biased;
            outcome = self.exchange_on_connection::<C>(login, request, answered, &is_connected) => outcome,
            _ = timeout(LONGEST_WAIT, self.give_up::<C>(wait, answered, &is_connected)) => Err(ForwardFailure::late(sent.elapsed())),
        };
        if matches!(outcome, Ok(Some(_)) | Err(ForwardFailure::AskElsewhere(_))) {
            self.rating.lock().record_response(Instant::now());
        }
        match &outcome {
            // A replica sends a response, including "ask elsewhere", only after it has accepted the database name.
            Ok(Some(_)) | Err(ForwardFailure::AskElsewhere(_)) if C::PORT == DatabaseConnection::PORT => {
                self.is_name_accepted.store(true, Ordering::Relaxed);
            }
            Err(ForwardFailure::Connection(_) | ForwardFailure::Misconfigured(_)) => {
                self.is_name_accepted.store(false, Ordering::Relaxed)
            }
            Ok(_) | Err(ForwardFailure::AskElsewhere(_)) => {}
        }
        outcome.map_err(|failure| self.note_failure::<C>(failure))
    }

    /// Completes once a response is later than `wait`, nobody needs it, and the replica has fallen silent. Closing the connection
    /// to a replica that is only slow would add a login to its next request.
    async fn give_up<C: ReplicaConnection>(&self, wait: Duration, answered: &CancellationToken, is_connected: &AtomicBool) {
        let next_probe = Instant::now() + PROBE_INTERVAL;
        sleep(wait).await;
        self.note_failure::<C>(ForwardFailure::late(wait));
        // Another host may have taken over the address.
        self.is_name_accepted.store(false, Ordering::Relaxed);
        // If the host has vanished, the idle connections still appear to be open. If only new ones fail, they are needed.
        if is_connected.load(Ordering::Relaxed) && !self.rating.lock().has_responded_since(next_probe) {
            self.database.retain(&[]);
            self.signer.retain(&[]);
        }
        answered.cancelled().await;
        while self.rating.lock().is_alive(Instant::now()) {
            sleep(PROBE_INTERVAL).await;
        }
    }

    async fn exchange_on_connection<C: ReplicaConnection>(
        &self,
        login: &Login,
        request: Bytes,
        answered: &CancellationToken,
        is_connected: &AtomicBool,
    ) -> Result<Option<C::Answer>, ForwardFailure> {
        let pool = C::pool(self);
        if answered.is_cancelled() {
            return Ok(None);
        }
        let mut connection = match pool.take(login) {
            Some(connection) => connection,
            None => C::open(&self.endpoint, login).await?,
        };
        is_connected.store(true, Ordering::Relaxed);
        let outcome = if answered.is_cancelled() {
            // The request finished while the connection was being opened. No copy may be sent after a final response.
            None
        } else if planted(Fault::LateAnswerReused) {
            answered.run_until_cancelled(connection.exchange(request)).await
        } else {
            Some(connection.exchange(request).await)
        };
        match &outcome {
            None | Some(Ok(_) | Err(ForwardFailure::AskElsewhere(_))) => pool.keep(login, connection),
            // The replica's process has probably exited, so drop the idle connections to it too.
            Some(Err(ForwardFailure::Connection(_))) => pool.retain(&[]),
            Some(Err(ForwardFailure::Misconfigured(_))) => {}
        }
        outcome.transpose()
    }
}

impl ReplicaEndpoint {
    /// Opens a TCP connection to one of the replica's ports.
    pub(super) async fn connect(&self, port: u16) -> Result<TcpStream, ForwardFailure> {
        let resolved = NameCache::system().resolve(&self.host.to_string(), port).await;
        let resolved = resolved
            .map_err(|error| ForwardFailure::broken(format!("cannot connect to port {port}, because DNS fails: {error}")))?;
        let connected = ollin_tcp::connect(&resolved.addresses[..]).await.and_then(set_socket_options);
        connected.map_err(|error| ForwardFailure::broken(format!("cannot connect to port {port}: {error}")))
    }
}
