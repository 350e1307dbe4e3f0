//! Implements the database port, which speaks the PostgreSQL protocol. It accepts the SQL statements of official nodes, and a few
//! harmless statements that people and tools send.

mod error;
mod execute;
#[cfg(test)]
pub(crate) mod fuzz;
mod harmless;
mod login;
mod parameters;
mod row;
mod session;
mod statement;
mod wire;

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;

use crate::activity::Activity;
use crate::client_kind::ClientKind;
use crate::desk::Desk;
use crate::listener::{Access, Arrival};
use crate::secrets::Login;
pub(crate) use error::{ASK_ELSEWHERE, NO_REPLICA, SqlError, TOO_MANY_CONNECTIONS, WRONG_PASSWORD};
use harmless::Names;
use login::LoggedIn;
pub use login::database_name;
use session::{Next, Session};
use statement::Statement;
pub(crate) use wire::{Ended, FRAME_BYTES, Wire};

/// A client that has logged in at the database port of a replica or a companion.
pub(crate) struct Client {
    pub(crate) peer: SocketAddr,
    /// The login with which the client authenticated, or `None` if no secrets file is configured.
    pub(crate) login: Option<Login>,
    pub(crate) kind: ClientKind,
    names: Names,
    _place: OwnedSemaphorePermit,
}

/// Serves one connection to a replica's database port until the client closes it.
pub(crate) async fn serve(arrival: Arrival, access: Arc<Access>, desk: Arc<Desk>) {
    let name = database_name(desk.parts.log.cluster_id());
    let Some((mut wire, client)) = admit(arrival, &access, &name, &desk.activity).await else { return };
    if let Err(ended) = answer_statements(&mut wire, &client, &access, &desk).await {
        close(wire, client.peer, ended, &desk.activity).await;
    }
}

/// Performs the TLS negotiation and the login on a new connection. A rejected client is sent the reason, and the result is
/// `None`.
pub(crate) async fn admit(arrival: Arrival, access: &Access, database: &str, activity: &Activity) -> Option<(Wire, Client)> {
    let Arrival { stream, peer, mut guest } = arrival;
    let mut wire = guest.during(login::negotiate(stream, access.tls.as_ref())).await??;
    let admission = async {
        let LoggedIn { login, kind, names } =
            guest.during(login::log_in(&mut wire, access, database)).await.ok_or(Ended::Closed)??;
        let place = guest.seat().ok_or(SqlError::TooManyConnections)?;
        login::welcome(&mut wire).await?;
        Ok(Client { peer, login, kind, names, _place: place })
    };
    match admission.await {
        Ok(client) => Some((wire, client)),
        Err(ended) => {
            close(wire, peer, ended, activity).await;
            None
        }
    }
}

/// Closes a connection. If the cause is a fatal error, the error is first logged, counted and sent to the client.
pub(crate) async fn close(wire: Wire, peer: SocketAddr, ended: Ended, activity: &Activity) {
    if let Ended::Fatal(error) = ended {
        report(activity, peer, &error);
        wire.dismiss(&error).await;
    }
}

/// Counts and logs an error that is returned to a client.
pub(crate) fn report(activity: &Activity, peer: SocketAddr, error: &SqlError) {
    activity.refused(error.reason(), &format!("{peer} at the database port: {error}"));
}

impl Client {
    /// Fails if the client's secret has been removed from the secrets file since the client logged in.
    pub(crate) fn require_listed(&self, access: &Access) -> Result<(), SqlError> {
        let is_revoked =
            access.secrets.as_ref().zip(self.login.as_ref()).is_some_and(|(secrets, login)| !secrets.still_has(login));
        if is_revoked { Err(SqlError::Login) } else { Ok(()) }
    }
}

async fn answer_statements(wire: &mut Wire, client: &Client, access: &Access, desk: &Desk) -> Result<(), Ended> {
    let mut session = Session::new(client.kind, client.names.clone());
    loop {
        match client.kind {
            ClientKind::Direct => desk.last_use.touch(),
            ClientKind::Companion if session.is_between_requests() => await_request_or_stop(wire, desk).await?,
            ClientKind::Companion => {}
        }
        let message = wire.receive().await?;
        let outcome = match session.step(message, desk.log.require_family(), &mut wire.outbox) {
            Ok(Next::Read) => continue,
            Ok(Next::End) => return Ok(()),
            Ok(Next::Execute(portal)) => {
                client.require_listed(access)?;
                if client.kind == ClientKind::Companion && matches!(portal.statement, Statement::Harmless(_)) {
                    // A companion probes with `SELECT 1` every second. A failed probe does not affect any duty, so it is not
                    // counted as a refusal.
                    session.conclude(execute::probe(desk, &portal).await, &mut wire.outbox);
                    continue;
                }
                execute::execute(desk, &portal).await
            }
            Err(error) => Err(error),
        };
        session.conclude(outcome.inspect_err(|error| report(&desk.activity, client.peer, error)), &mut wire.outbox);
    }
}

/// Waits for a companion's next request. If this replica shuts down first, the connection is closed, and the companion uses
/// another replica.
async fn await_request_or_stop(wire: &mut Wire, desk: &Desk) -> Result<(), Ended> {
    wire.flush().await?;
    if wire.inbox.is_empty() {
        desk.stop.run_until_cancelled(wire.read_more()).await.ok_or(Ended::Closed)??;
    }
    Ok(())
}
