//! The kept connections to one port of one replica.

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::failure::Failure;
use super::replica::{Endpoint, Replica};
use crate::secrets::Login;

/// The number of connections that are in use at once, and the number that are kept. A replica takes 256 from all nodes together.
const CONNECTIONS: usize = 48;

/// A connection to a replica that carries one request at a time.
pub(super) trait Connection: Sized + Send + 'static {
    /// The replica's final answer, as the node gets it.
    type Answer: Send + 'static;

    /// The name of the port in messages and metrics.
    const PORT: &'static str;

    /// Returns the replica's pool for this kind of connection.
    fn pool(replica: &Replica) -> &Pool<Self>;

    /// Connects to the replica under the node's secret.
    fn open(endpoint: &Endpoint, login: &Login) -> impl Future<Output = Result<Self, Failure>> + Send;

    /// Sends a request and reads its whole answer. If the future is dropped before that, the connection must be dropped too.
    fn exchange(&mut self, request: Bytes) -> impl Future<Output = Result<Self::Answer, Failure>> + Send;

    /// Tells whether the connection is still open, and nothing unread is waiting on it.
    fn is_reusable(&mut self) -> bool;
}

/// Connections that owe no answer, each with the secret under which it was opened.
pub(super) struct Pool<C> {
    /// The lock is held only to add or remove connections.
    idle: Mutex<Vec<(Login, C)>>,
    in_use: Semaphore,
}

impl<C: Connection> Pool<C> {
    pub(super) fn new() -> Self {
        Self { idle: Mutex::default(), in_use: Semaphore::new(CONNECTIONS) }
    }

    /// Waits until one more connection may be in use.
    pub(super) async fn reserve(&self) -> SemaphorePermit<'_> {
        self.in_use.acquire().await.expect("the semaphore is never closed")
    }

    /// Takes the most recently used connection that was opened under this secret and still works.
    pub(super) fn take(&self, login: &Login) -> Option<C> {
        let mut idle = self.idle.lock();
        loop {
            let position = idle.iter().rposition(|(owner, _)| owner == login)?;
            let (_, mut connection) = idle.remove(position);
            if connection.is_reusable() {
                return Some(connection);
            }
        }
    }

    /// Keeps a connection that owes no answer.
    pub(super) fn keep(&self, login: &Login, connection: C) {
        let mut idle = self.idle.lock();
        if idle.len() == CONNECTIONS {
            idle.remove(0);
        }
        idle.push((login.clone(), connection));
    }

    /// Closes every idle connection that was not opened under one of these secrets.
    pub(super) fn retain(&self, logins: &[Login]) {
        self.idle.lock().retain(|(owner, _)| logins.contains(owner));
    }
}
