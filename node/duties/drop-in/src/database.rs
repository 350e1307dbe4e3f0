//! Implements the database port, which speaks the PostgreSQL protocol. It accepts the SQL statements of official nodes, and a few
//! harmless statements that people and tools send.

mod cache;
mod classifier;
mod column;
mod error;
mod execute;
#[cfg(test)]
pub(crate) mod fuzz;
mod harmless;
mod login;
mod parameters;
mod release;
mod row;
mod schemas;
mod session;
mod state;
mod statement;
mod wire;

use std::net::SocketAddr;
use std::sync::Arc;

use ollin_consensus::NotReadyReason;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use tokio::sync::OwnedSemaphorePermit;

use crate::activity::PortActivity;
use crate::claim_service::{ReplicaUnavailable, RequestError};
use crate::client_kind::ClientKind;
use crate::listener::{AcceptedConnection, AccessControl};
use crate::node_report::NodeReport;
use crate::secrets::Login;
use crate::signing_service::SigningService;
pub use column::is_known_column;
pub(crate) use error::{ASK_ELSEWHERE, NOT_A_REPLICA, SqlError, TOO_MANY_CONNECTIONS, WRONG_PASSWORD};
use harmless::LoginNames;
use login::LoggedIn;
pub use login::database_name;
pub use release::{CheckedStatement, ReleaseCheck, StatementMeaning};
pub use schemas::SchemaFileError;
pub(crate) use schemas::{NodeSchemas, SchemaFile};
pub(crate) use session::LOCAL_REFUSAL_NOTICE;
use session::{Session, SessionAction};
pub(crate) use state::DatabaseState;
use statement::Statement;
pub(crate) use wire::{CloseReason, MAX_FRAME_BYTES, PgConnection};

/// A client that has logged in at the database port of a replica or a companion.
pub(crate) struct DatabaseClient {
    pub(crate) peer: SocketAddr,
    /// The entry of the secrets file with which the client authenticated, or `None` if no secrets file is configured.
    pub(crate) login: Option<Login>,
    pub(crate) kind: ClientKind,
    names: LoginNames,
    _place: OwnedSemaphorePermit,
}

/// Serves one connection to a replica's database port until the client closes it.
pub(crate) async fn serve(
    arrival: AcceptedConnection,
    access: Arc<AccessControl>,
    service: Arc<SigningService>,
    state: Arc<DatabaseState>,
) {
    let name = database_name(service.log.cluster_id());
    let Some((mut wire, client)) = admit(arrival, &access, &name, &service.activity).await else { return };
    if let Err(ended) = answer_statements(&mut wire, &client, &access, &service, &state).await {
        close(wire, client.peer, ended, &service.activity).await;
    }
}

/// Performs the TLS negotiation and the login on a new connection. A rejected client is sent the reason, and the result is
/// `None`.
pub(crate) async fn admit(
    arrival: AcceptedConnection,
    access: &AccessControl,
    database: &str,
    activity: &PortActivity,
) -> Option<(PgConnection, DatabaseClient)> {
    let AcceptedConnection { stream, peer, login_permit: mut guest } = arrival;
    guest.await_first_byte(&stream).await?;
    let mut wire = guest.run_step(login::negotiate(stream, access.tls.as_ref())).await??;
    let admission = async {
        let LoggedIn { login, kind, names } =
            guest.run_step(login::log_in(&mut wire, access, database)).await.ok_or(CloseReason::Closed)??;
        let limit = access.connections_per_login();
        let refusal =
            if login.is_some() { SqlError::TooManyConnectionsOfLogin { limit } } else { SqlError::TooManyConnections { limit } };
        let place = guest.into_connection_permit(login.as_ref(), limit).ok_or(refusal)?;
        login::welcome(&mut wire).await?;
        Ok(DatabaseClient { peer, login, kind, names, _place: place })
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
pub(crate) async fn close(wire: PgConnection, peer: SocketAddr, ended: CloseReason, activity: &PortActivity) {
    if let CloseReason::Fatal(error) = ended {
        report(activity, peer, &error);
        wire.close_with_error(&error).await;
    }
}

/// Counts and logs an error that is returned to a client.
pub(crate) fn report(activity: &PortActivity, peer: SocketAddr, error: &SqlError) {
    activity.record_refusal(error.reason(), &format!("{peer} at the database port: {error}"));
}

impl DatabaseClient {
    /// Fails if the client's secret has been removed from the secrets file since the client logged in. If the name decides which
    /// keys a client may use, the secret must also still belong to that name.
    pub(crate) fn require_current_secret(&self, access: &AccessControl) -> Result<(), SqlError> {
        let Some((secrets, login)) = access.secrets.as_ref().zip(self.login.as_ref()) else { return Ok(()) };
        let is_listed = if access.login_keys.is_some() {
            secrets.login(login.name()).as_ref() == Some(login)
        } else {
            secrets.still_has(login)
        };
        if is_listed { Ok(()) } else { Err(SqlError::Login) }
    }
}

async fn answer_statements(
    wire: &mut PgConnection,
    client: &DatabaseClient,
    access: &AccessControl,
    service: &SigningService,
    state: &DatabaseState,
) -> Result<(), CloseReason> {
    let mut session = Session::new(&state.statements, client.kind, client.names.clone());
    loop {
        match client.kind {
            ClientKind::Direct => service.last_use.touch(),
            ClientKind::Companion if session.is_between_requests() => await_request_or_stop(wire, service).await?,
            ClientKind::Companion => {}
        }
        let message = wire.receive().await?;
        if let Frontend::Query(query) = &message
            && let Some(login) = &client.login
        {
            if let Some(report) = NodeReport::from_statement(&query.query) {
                client.require_current_secret(access)?;
                service.claims.record_report(login.holder_name(), report);
            } else if let Some(ceilings) = crate::l1_prices::from_statement(&query.query) {
                client.require_current_secret(access)?;
                service.claims.record_ceilings(login.holder_name(), ceilings);
            }
        }
        let outcome = match session.step(message, service.claims.drop_in.require_family(), &mut wire.outbox).await {
            Ok(SessionAction::Read) => continue,
            Ok(SessionAction::End) => return Ok(()),
            Ok(SessionAction::Execute(portal)) => {
                client.require_current_secret(access)?;
                let is_probe = client.kind == ClientKind::Companion && matches!(*portal.statement, Statement::Harmless(_));
                if is_probe || matches!(*portal.statement, Statement::DeleteStuck(_)) {
                    service.activity.record_reach(client.login.as_ref().map(Login::holder_name).as_ref());
                }
                if is_probe {
                    // A companion probes with `SELECT 1` every second. A failed probe does not affect any duty, so it is not
                    // counted as a refusal.
                    session.conclude(execute::probe(&service.claims, &state.schemas, &portal).await, &mut wire.outbox);
                    continue;
                }
                let (login, keys) = (client.login.as_ref().map(Login::holder_name), access.keys_of(client.login.as_ref()));
                let execution = execute::execute(&service.claims, &state.schemas, &portal, (login, &keys));
                if matches!(*portal.statement, Statement::Insert { .. }) {
                    // A claim may wait for seconds, on standby or for its slot. If it were granted after its node has gone,
                    // nobody would sign the duty.
                    wire.run_until_closed(execution).await?
                } else {
                    execution.await
                }
            }
            // A cluster that is not created has no family. The companions probe it anyway, which is not counted as a refusal.
            Err(SqlError::DropIn(_)) if service.claims.drop_in.ready() == Err(NotReadyReason::Sealed) => {
                let unavailable = RequestError::from(ReplicaUnavailable::from(NotReadyReason::Sealed));
                session.conclude(Err(unavailable.into()), &mut wire.outbox);
                continue;
            }
            Err(error) => Err(error),
        };
        session.conclude(outcome.inspect_err(|error| report(&service.activity, client.peer, error)), &mut wire.outbox);
    }
}

/// Waits for a companion's next request. If this replica shuts down first, the connection is closed, and the companion uses
/// another replica.
async fn await_request_or_stop(wire: &mut PgConnection, service: &SigningService) -> Result<(), CloseReason> {
    wire.flush().await?;
    if wire.inbox.is_empty() {
        service.stop.run_until_cancelled(wire.read_more()).await.ok_or(CloseReason::Closed)??;
    }
    Ok(())
}
