//! Checks that a new connection to each port of a replica opens, and carries large packets in both directions.
//!
//! The health probes are small and use old connections, whereas a slot's duties need many new ones. A failure is only reported.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::database_connection::DatabaseConnection;
use super::failure::ForwardFailure;
use super::pool::ReplicaConnection;
use super::replica::ReplicaClient;
use super::router::RESPONSE_TIMEOUT;
use super::signer_connection::SignerConnection;
use crate::secrets::{Login, Secrets};

/// The interval between checks. The companion does not know the length of a slot, and this is less than half of mainnet's.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The length of the JSON-RPC id, which the signer port repeats in its response.
const ID_BYTES: usize = 10_000;

impl ReplicaClient {
    pub(super) async fn check_path_forever(&self, secrets: &Secrets) -> Infallible {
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

    /// Returns the message for a port that fails the check.
    pub(super) async fn check_path(&self, login: &Login) -> Option<String> {
        let call = json!({"jsonrpc": "2.0", "id": "0".repeat(ID_BYTES), "method": "eth_accounts", "params": ["probe"]});
        match self.check_port::<DatabaseConnection>(login, large_query()).await {
            None if self.endpoint.signer_port.is_some() => {
                self.check_port::<SignerConnection>(login, call.to_string().into()).await
            }
            error => error,
        }
    }

    async fn check_port<C: ReplicaConnection>(&self, login: &Login, request: Bytes) -> Option<String> {
        let exchange = async { C::open(&self.endpoint, login).await?.exchange(request).await };
        let reason = match timeout(RESPONSE_TIMEOUT, exchange).await {
            Ok(Ok(_) | Err(ForwardFailure::AskElsewhere(_) | ForwardFailure::Misconfigured(_))) => return None,
            Ok(Err(ForwardFailure::Connection(reason))) => reason,
            Err(_) => format!("no answer within {} s", RESPONSE_TIMEOUT.as_secs()),
        };
        Some(format!(
            "a new connection with large packets to the {} port fails ({reason}): if the replica runs, check the firewall and the MTU",
            C::PORT
        ))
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
