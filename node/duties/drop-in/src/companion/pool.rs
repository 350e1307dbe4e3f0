//! The companion's pool of connections to one port of one replica.

use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::answer::AnswerKind;
use super::failure::ForwardFailure;
use super::replica::{ReplicaClient, ReplicaEndpoint};
use crate::secrets::Login;

/// The maximum number of connections to one port of one replica that are in use at once, and also the maximum kept idle. The
/// replica's port accepts at least 64 connections from each login.
const MAX_CONNECTIONS: usize = 48;
/// The time after which an unused connection is closed. It exceeds a slot of 72 s, so a committee's duties find their connections open.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// The number of idle connections that stay open however long they are unused, so that a few duties at once need no login.
const MIN_IDLE_CONNECTIONS: usize = 4;

/// A connection to a replica that carries one request at a time.
pub(super) trait ReplicaConnection: Sized + Send + 'static {
    /// The replica's response, in the form in which it is passed to the official node.
    type Answer: Send + 'static;

    /// The name of the port in messages and metrics.
    const PORT: &'static str;

    /// Returns the replica's pool for this kind of connection.
    fn pool(replica: &ReplicaClient) -> &ConnectionPool<Self>;

    /// Connects to the replica, using the node's secret.
    fn open(endpoint: &ReplicaEndpoint, login: &Login) -> impl Future<Output = Result<Self, ForwardFailure>> + Send;

    /// Sends a request and reads the whole response. If the future is dropped before it completes, the connection must be dropped
    /// too.
    fn exchange(&mut self, request: Bytes) -> impl Future<Output = Result<Self::Answer, ForwardFailure>> + Send;

    fn kind_of(answer: &Self::Answer) -> AnswerKind;

    /// Returns the response for the node, given the one that the router has selected and those of the other replicas.
    fn combine(answer: Self::Answer, _others: Vec<Self::Answer>) -> Self::Answer {
        answer
    }

    /// Checks whether the connection is still open and has no unread data.
    fn is_reusable(&mut self) -> bool;
}

/// A pool of idle connections, each stored with the login that opened it. No connection in the pool has a response outstanding.
pub(super) struct ConnectionPool<C> {
    /// The idle connections, most recently used last. The lock is held only to add or remove connections.
    idle: Mutex<Vec<IdleConnection<C>>>,
    in_use: Semaphore,
}

struct IdleConnection<C> {
    login: Login,
    connection: C,
    since: Instant,
}

impl<C: ReplicaConnection> ConnectionPool<C> {
    pub(super) fn new() -> Self {
        Self { idle: Mutex::default(), in_use: Semaphore::new(MAX_CONNECTIONS) }
    }

    /// Waits until the number of connections in use is below the limit, and returns a permit for one more.
    pub(super) async fn reserve(&self) -> SemaphorePermit<'_> {
        self.in_use.acquire().await.expect("the semaphore is never closed")
    }

    /// Takes the most recently used connection that was opened with `login` and is still usable.
    pub(super) fn take(&self, login: &Login) -> Option<C> {
        let mut idle = self.idle.lock();
        loop {
            let position = idle.iter().rposition(|idle| idle.login == *login)?;
            let mut connection = idle.remove(position).connection;
            if connection.is_reusable() {
                return Some(connection);
            }
        }
    }

    /// Checks whether `login` has one idle connection, and no request of the node is using another.
    pub(super) fn has_single_connection(&self, login: &Login) -> bool {
        let idle_count = self.idle.lock().iter().filter(|idle| idle.login == *login).count();
        idle_count == 1 && self.in_use.available_permits() == MAX_CONNECTIONS
    }

    /// Returns a connection to the pool. The connection must have no response outstanding.
    pub(super) fn keep(&self, login: &Login, connection: C) {
        let mut idle = self.idle.lock();
        if idle.len() == MAX_CONNECTIONS {
            idle.remove(0);
        }
        idle.push(IdleConnection { login: login.clone(), connection, since: Instant::now() });
    }

    /// Closes every idle connection that was not opened with one of `logins`.
    pub(super) fn retain(&self, logins: &[Login]) {
        self.idle.lock().retain(|idle| logins.contains(&idle.login));
    }

    /// Closes the connections that have long been unused at the time `now`, except for the most recently used ones.
    pub(super) fn close_unused(&self, now: Instant) {
        let mut idle = self.idle.lock();
        let expired = idle.partition_point(|idle| idle.since + IDLE_TIMEOUT <= now);
        let dispensable = idle.len().saturating_sub(MIN_IDLE_CONNECTIONS);
        idle.drain(..expired.min(dispensable));
    }
}
