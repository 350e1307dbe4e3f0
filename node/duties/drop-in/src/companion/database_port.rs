//! The companion's database port, to which the node connects.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ollin_planted::{Fault, planted};
use pgwire::messages::PgWireBackendMessage as Backend;
use pgwire::messages::response::{CommandComplete, ReadyForQuery, TransactionStatus};
use tokio::time::{Instant, timeout_at};

use super::CompanionState;
use super::database_connection::DatabaseConnection;
use super::forwarder::NoFinalResponse;
use super::frame::{RequestScan, find_request};
use crate::client_kind::ClientKind;
use crate::database::{CloseReason, DatabaseClient, PgConnection, SqlError, admit, close, report};
use crate::listener::AcceptedConnection;

/// The maximum time between the first and the last byte of an official node's request at the companion's database port.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves a connection until the node closes it.
pub(super) async fn serve(arrival: AcceptedConnection, shared: Arc<CompanionState>) {
    let Some((mut wire, client)) = admit(arrival, &shared.access, &shared.database_name, &shared.activity).await else { return };
    if let Err(ended) = forward_requests(&mut wire, &client, &shared).await {
        close(wire, client.peer, ended, &shared.activity).await;
    }
}

async fn forward_requests(wire: &mut PgConnection, client: &DatabaseClient, shared: &CompanionState) -> Result<(), CloseReason> {
    let login = client.login.as_ref().ok_or(SqlError::Login)?;
    loop {
        shared.last_use.touch();
        let request = read_request(wire).await?;
        client.require_current_secret(&shared.access)?;
        if client.kind == ClientKind::Companion {
            // Refuse requests from a companion. If a companion's own port were configured as a replica, it would forward each
            // request to itself forever.
            return Err(SqlError::CompanionAsksCompanion.into());
        }
        shared.last_use.touch();
        let may_claim = request.windows(b"insert".len()).any(|word| word.eq_ignore_ascii_case(b"insert"));
        let forwarding = shared.forwarder.forward::<DatabaseConnection>(login, request);
        // If the node goes away, the connections that carry its claim are closed, so that the replicas drop it. Other requests go
        // on, because a node that stops may still give a duty back.
        let outcome = if may_claim { wire.run_until_closed(forwarding).await? } else { forwarding.await };
        match outcome {
            Ok(answer) => {
                wire.write(&answer.frames).await?;
                if answer.is_fatal {
                    return Err(CloseReason::Closed);
                }
            }
            Err(unanswered) => {
                wire.outbox.push(error_frame(&unanswered, client.peer, shared));
                wire.outbox.push(Backend::ReadyForQuery(ReadyForQuery::new(TransactionStatus::Idle)));
                wire.flush().await?;
            }
        }
    }
}

/// Reads the frames of one request. The wait for the first byte has no timeout, because the companion never closes a node's idle
/// connection.
async fn read_request(wire: &mut PgConnection) -> Result<Bytes, CloseReason> {
    if wire.inbox.is_empty() {
        wire.read_more().await?;
    }
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    loop {
        match find_request(&wire.inbox)? {
            RequestScan::Whole(bytes) => return Ok(wire.inbox.split_to(bytes).freeze()),
            RequestScan::Terminate => return Err(CloseReason::Closed),
            RequestScan::Partial => timeout_at(deadline, wire.read_more()).await.map_err(|_| SqlError::PartialRequest)??,
        }
    }
}

/// Builds the PostgreSQL error that the official node gets when no replica could serve its statement. The companion creates no
/// other statement result itself.
fn error_frame(unanswered: &NoFinalResponse, peer: SocketAddr, shared: &CompanionState) -> Backend {
    if planted(Fault::UpdateMadeUp) {
        return Backend::CommandComplete(CommandComplete::new("UPDATE 0".to_owned()));
    }
    let said = unanswered.to_string();
    let error = if unanswered.is_misconfigured() { SqlError::NoReplicaAccepts(said) } else { SqlError::NoReplicaAnswers(said) };
    report(&shared.activity, peer, &error);
    error.response("ERROR", ClientKind::Direct)
}
