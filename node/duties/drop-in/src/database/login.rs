//! Logs a client in at the database port: negotiates TLS, authenticates with SCRAM-SHA-256, and checks the database name.

use std::io;
use std::time::Duration;

use pgwire::api::auth::sasl::SCRAM_SHA_256_METHOD;
use pgwire::api::auth::sasl::scram::{ScramServerAuth, ScramServerAuthWaitingForClientFinal};
use pgwire::messages::response::{ReadyForQuery, TransactionStatus};
use pgwire::messages::startup::{
    Authentication, GssEncRequest, NegotiateProtocolVersion, ParameterStatus, PasswordMessageFamily, SslRequest,
};
use pgwire::messages::{PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend, ProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;

use super::error::SqlError;
use super::harmless::{LoginNames, REPORTED_SETTINGS};
use super::wire::{CloseReason, ConnectionPhase, PgConnection};
use crate::client_kind::ClientKind;
use crate::listener::AccessControl;
use crate::secrets::Login;

/// The delay before the response to a wrong password.
const WRONG_PASSWORD_DELAY: Duration = Duration::from_secs(1);

pub(super) struct LoggedIn {
    /// The entry of the secrets file with which the client authenticated, or `None` if no secrets file is configured.
    pub(super) login: Option<Login>,
    pub(super) kind: ClientKind,
    pub(super) names: LoginNames,
}

/// Returns the name of a cluster's database, which is derived from the cluster id.
///
/// The name is checked at login, so a node cannot accidentally use another cluster behind the same host name.
pub fn database_name(cluster_id: &str) -> String {
    format!("ollin-{cluster_id:.8}")
}

/// Handles the client's requests for encryption, and starts TLS if it is both requested and configured.
///
/// Only the eight bytes of each request are read, so that plaintext sent after it is never treated as if it had arrived over TLS.
pub(super) async fn negotiate(mut stream: TcpStream, tls: Option<&TlsAcceptor>) -> Option<PgConnection> {
    let mut head = [0; 8];
    loop {
        stream.read_exact(&mut head).await.ok()?;
        let wants_tls = SslRequest::is_ssl_request_packet(&head);
        if let Some(tls) = tls.filter(|_| wants_tls) {
            stream.write_u8(b'S').await.ok()?;
            let mut wire = PgConnection::new(tls.accept(stream).await.ok()?, &[]);
            wire.is_encrypted = true;
            return Some(wire);
        }
        if !wants_tls && !GssEncRequest::is_gss_enc_request_packet(&head) {
            return Some(PgConnection::new(stream, &head));
        }
        stream.write_u8(b'N').await.ok()?;
    }
}

/// Reads the startup frame, authenticates the client and checks the database name.
pub(super) async fn log_in(wire: &mut PgConnection, access: &AccessControl, database: &str) -> Result<LoggedIn, CloseReason> {
    // The only other valid first frame is a cancel request. It is ignored, because no statement runs for long.
    let Frontend::Startup(startup) = wire.receive().await? else { return Err(CloseReason::Closed) };
    wire.stage = ConnectionPhase::Password;
    if access.tls.is_some() && !wire.is_encrypted {
        // Request a password before rejecting the client. HAProxy's `pgsql-check` uses no TLS, and passes once it sees that
        // request. SCRAM's first message reveals nothing about the password.
        ask(wire, Authentication::SASL(vec![SCRAM_SHA_256_METHOD.to_owned()])).await?;
        return Err(SqlError::NoTls.into());
    }
    if startup.protocol_number_minor > 0 {
        wire.outbox.push(Backend::NegotiateProtocolVersion(NegotiateProtocolVersion::new(
            ProtocolVersion::PROTOCOL3_0.into(),
            Vec::new(),
        )));
    }
    let parameter = |name: &str| startup.parameters.get(name).map_or("", String::as_str);
    let login = access.secrets.as_ref().map(|secrets| secrets.login(parameter("user")).unwrap_or_else(Login::decoy));
    if let Some(login) = &login {
        authenticate(wire, login).await?;
    }
    if parameter("database") != database {
        return Err(SqlError::OtherDatabase { name: database.to_owned() }.into());
    }
    let names = LoginNames { user: parameter("user").to_owned(), database: database.to_owned() };
    Ok(LoggedIn { login, kind: ClientKind::from_name(parameter("application_name").as_bytes()), names })
}

pub(super) async fn welcome(wire: &mut PgConnection) -> io::Result<()> {
    wire.stage = ConnectionPhase::Statements;
    wire.outbox.push(Backend::Authentication(Authentication::Ok));
    wire.outbox.extend(
        REPORTED_SETTINGS.map(|(name, value)| Backend::ParameterStatus(ParameterStatus::new(name.to_owned(), value.to_owned()))),
    );
    wire.outbox.push(Backend::ReadyForQuery(ReadyForQuery::new(TransactionStatus::Idle)));
    wire.flush().await
}

async fn authenticate(wire: &mut PgConnection, login: &Login) -> Result<(), CloseReason> {
    let first = ask(wire, Authentication::SASL(vec![SCRAM_SHA_256_METHOD.to_owned()])).await?;
    let (challenge, waiting) =
        challenge(first, login).ok_or(SqlError::Protocol("expected the first message of SCRAM-SHA-256"))?;
    let last = ask(wire, Authentication::SASLContinue(challenge.into())).await?;
    let Ok(proof) = last.into_sasl_response().and_then(|last| waiting.on_client_final_message(&last.data)) else {
        sleep(WRONG_PASSWORD_DELAY).await;
        return Err(SqlError::Login.into());
    };
    wire.outbox.push(Backend::Authentication(Authentication::SASLFinal(proof.into())));
    Ok(())
}

pub(super) fn challenge(first: PasswordMessageFamily, login: &Login) -> Option<(String, ScramServerAuthWaitingForClientFinal)> {
    let first = first.into_sasl_initial_response().ok().filter(|first| first.auth_method == SCRAM_SHA_256_METHOD)?;
    ScramServerAuth::new().on_client_first_message_with_secret(&first.data?, login.scram()).ok()
}

#[allow(clippy::wildcard_enum_match_arm, reason = "every other frame of the protocol is refused alike")]
async fn ask(wire: &mut PgConnection, question: Authentication) -> Result<PasswordMessageFamily, CloseReason> {
    wire.outbox.push(Backend::Authentication(question));
    match wire.receive().await? {
        Frontend::PasswordMessageFamily(answer) => Ok(answer),
        Frontend::Terminate(_) => Err(CloseReason::Closed),
        _ => Err(SqlError::Login.into()),
    }
}
