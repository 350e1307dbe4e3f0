//! Checks that a new connection to each port of a replica opens, and carries large packets in both directions.
//!
//! The health probes are small and use old connections, whereas a slot's duties need many new ones. A failure is only reported.

use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::database_connection::DatabaseConnection;
use super::failure::ForwardFailure;
use super::pool::ReplicaConnection;
use super::replica::ReplicaClient;
use super::signer_connection::SignerConnection;
use crate::secrets::{Login, Secrets};

/// The interval between checks. The companion does not know the length of a slot, and this is less than half of mainnet's.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The length of the JSON-RPC id, which the signer port repeats in its response.
const ID_BYTES: usize = 10_000;

/// The reason for each of a replica's ports why a new connection to it does not work.
pub(super) struct PortFailures {
    pub(super) database: Option<ForwardFailure>,
    pub(super) signer: Option<ForwardFailure>,
}

impl ReplicaClient {
    pub(super) async fn check_path_forever(&self, secrets: &Secrets) -> ! {
        loop {
            sleep(CHECK_INTERVAL).await;
            let logins = secrets.logins();
            let Some(login) = logins.first() else { continue };
            // One failure may be a lost packet or a restart.
            let error = if self.check_path(login).await.is_none() { None } else { self.check_path(login).await };
            let replica = self.endpoint.host.to_string();
            match (std::mem::replace(&mut *self.path_error.lock(), error.clone()), error) {
                (None, Some(error)) => tracing::warn!(replica, "{error}"),
                (Some(_), None) => tracing::info!(replica, "new connections to a replica work again"),
                (None, None) | (Some(_), Some(_)) => {}
            }
        }
    }

    /// Returns the message for a port whose new connections break. The health probes report all other faults.
    pub(super) async fn check_path(&self, login: &Login) -> Option<String> {
        let PortFailures { database, signer } = self.try_ports(login).await;
        [(DatabaseConnection::PORT, database), (SignerConnection::PORT, signer)].into_iter().find_map(|(port, failure)| {
            let ForwardFailure::Connection(reason) = failure? else { return None };
            Some(format!(
                "a new connection with large packets to the {port} port fails ({reason}): if the replica runs, check the firewall and \
                 the MTU"
            ))
        })
    }

    /// Logs in at each port on a new connection. A replica that then asks to try another one has been reached.
    pub(super) async fn try_ports(&self, login: &Login) -> PortFailures {
        let call = json!({"jsonrpc": "2.0", "id": "0".repeat(ID_BYTES), "method": "eth_accounts", "params": ["probe"]});
        let database = self.try_port::<DatabaseConnection>(self.endpoint.database_port, login, large_query());
        let signer =
            async { self.try_port::<SignerConnection>(self.endpoint.signer_port?, login, call.to_string().into()).await };
        let (database, signer) = tokio::join!(database, signer);
        PortFailures { database, signer }
    }

    async fn try_port<C: ReplicaConnection>(&self, port: u16, login: &Login, request: Bytes) -> Option<ForwardFailure> {
        let exchange = async { C::open(&self.endpoint, login).await?.exchange(request).await };
        let wait = self.rating.lock().pace().response_timeout();
        match timeout(wait, exchange).await {
            Ok(Ok(_) | Err(ForwardFailure::AskElsewhere(_))) => None,
            Ok(Err(failure)) => Some(failure),
            Err(_) => Some(ForwardFailure::broken(format!("no answer within {} s at port {port}", wait.as_secs()))),
        }
    }
}

/// Returns the message of the largest query without a table that every release answers. It and its result have over 2 kB each.
fn large_query() -> Bytes {
    let word = "x".repeat(63);
    simple_query(&format!("SELECT {}", vec![format!("'{word}' AS {word}"); 16].join(", ")))
}

/// Returns the message of a query without parameters.
pub(super) fn simple_query(statement: &str) -> Bytes {
    let text = format!("{statement}\0");
    let length = u32::try_from(text.len() + size_of::<u32>()).expect("the query has a few kilobytes");
    [b"Q", &length.to_be_bytes()[..], text.as_bytes()].concat().into()
}
