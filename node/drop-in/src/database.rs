//! The database port: the PostgreSQL protocol, with the statements of official nodes and a few harmless ones of people and tools.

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

/// A client that has logged in, at a replica or at a companion.
pub(crate) struct Client {
    pub(crate) peer: SocketAddr,
    /// The secret that the client has proven; `None` where the ports have no secrets.
    pub(crate) login: Option<Login>,
    pub(crate) kind: ClientKind,
    names: Names,
    _place: OwnedSemaphorePermit,
}

/// Serves a connection of a replica until its client closes it.
pub(crate) async fn serve(arrival: Arrival, access: Arc<Access>, desk: Arc<Desk>) {
    let name = database_name(desk.parts.log.cluster_id());
    let Some((mut wire, client)) = admit(arrival, &access, &name, &desk.activity).await else { return };
    if let Err(ended) = answer_statements(&mut wire, &client, &access, &desk).await {
        close(wire, client.peer, ended, &desk.activity).await;
    }
}

/// Takes a new connection through TLS and the log-in. A client that is refused is told why.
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

/// Closes a connection. A fatal error is reported, and sent to the client first.
pub(crate) async fn close(wire: Wire, peer: SocketAddr, ended: Ended, activity: &Activity) {
    if let Ended::Fatal(error) = ended {
        report(activity, peer, &error);
        wire.dismiss(&error).await;
    }
}

/// Counts and logs an error that a client was given.
pub(crate) fn report(activity: &Activity, peer: SocketAddr, error: &SqlError) {
    activity.refused(error.reason(), &format!("{peer} at the database port: {error}"));
}

impl Client {
    /// Refuses a client whose secret has left the file since its log-in.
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
                    // A companion probes with `SELECT 1` every second. Its failure refuses no duty, so it is not reported.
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

/// Waits for a companion's next request. A replica that stops closes the connection instead, and the companion asks another one.
async fn await_request_or_stop(wire: &mut Wire, desk: &Desk) -> Result<(), Ended> {
    wire.flush().await?;
    if wire.inbox.is_empty() {
        desk.stop.run_until_cancelled(wire.read_more()).await.ok_or(Ended::Closed)??;
    }
    Ok(())
}
