//! A connection from the companion to a replica's database port.

use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::{spawn_blocking, unconstrained};

use super::answer::AnswerKind;
use super::failure::ForwardFailure;
use super::frame::{ErrorFrame, PgFrame, find_response};
use super::pool::{ConnectionPool, ReplicaConnection};
use super::replica::{ReplicaClient, ReplicaEndpoint};
use crate::client_kind::COMPANION_NAME;
use crate::database::{
    ASK_ELSEWHERE, LOCAL_REFUSAL_NOTICE, MAX_FRAME_BYTES, NOT_A_REPLICA, PgConnection, TOO_MANY_CONNECTIONS, WRONG_PASSWORD,
};
use crate::secrets::Login;

/// A connection to a replica's database port, logged in with the node's name and secret.
pub(super) struct DatabaseConnection {
    pub(super) wire: PgConnection,
}

/// A replica's response to an SQL statement.
#[derive(Debug)]
pub(super) struct StatementResponse {
    /// The PostgreSQL messages of the response, exactly as the replica sent them.
    pub(super) frames: Bytes,
    /// True if the response ends with a fatal error. The companion then closes its connection to the official node too.
    pub(super) is_fatal: bool,
    /// The message of the first error in the response, if any.
    pub(super) error: Option<String>,
    kind: AnswerKind,
    /// The time from the request to the response, without the time to connect and log in.
    pub(super) took: Duration,
}

impl ReplicaConnection for DatabaseConnection {
    type Answer = StatementResponse;

    const PORT: &'static str = "database";

    fn pool(replica: &ReplicaClient) -> &ConnectionPool<Self> {
        &replica.database
    }

    async fn open(endpoint: &ReplicaEndpoint, login: &Login) -> Result<Self, ForwardFailure> {
        Self::open_as(COMPANION_NAME, endpoint, login).await
    }

    async fn exchange(&mut self, request: Bytes) -> Result<StatementResponse, ForwardFailure> {
        let sent = Instant::now();
        self.wire.write(&request).await?;
        let end = loop {
            match find_response(&self.wire.inbox).map_err(ForwardFailure::broken)? {
                Some(end) => break end,
                None => self.wire.read_more().await?,
            }
        };
        let frames = self.wire.inbox.split_to(end.bytes).freeze();
        match end.error {
            Some(error) if error.code == ASK_ELSEWHERE => Err(ForwardFailure::ask_elsewhere(&error.message)),
            // Either the node's secret was removed from the replica's secrets file after the login, or the host is another
            // companion rather than a replica.
            Some(error) if [WRONG_PASSWORD, NOT_A_REPLICA].contains(&error.code.as_str()) => Err(refused_login(&error)),
            error => Ok(StatementResponse {
                frames,
                is_fatal: end.is_fatal,
                error: error.map(|error| error.message),
                kind: match end.notice_code.as_deref() {
                    Some(LOCAL_REFUSAL_NOTICE) => AnswerKind::LocalRefusal,
                    Some(_) => AnswerKind::Delayed,
                    None => AnswerKind::Final,
                },
                took: sent.elapsed(),
            }),
        }
    }

    fn kind_of(answer: &StatementResponse) -> AnswerKind {
        answer.kind
    }

    fn is_reusable(&mut self) -> bool {
        // An idle connection has nothing to read. A read that completes immediately means end of stream, an error or unexpected
        // bytes.
        self.wire.inbox.is_empty() && unconstrained(self.wire.read_more()).now_or_never().is_none()
    }
}

impl DatabaseConnection {
    /// Connects to the replica and logs in, sending `application` as the `application_name`.
    pub(super) async fn open_as(application: &str, endpoint: &ReplicaEndpoint, login: &Login) -> Result<Self, ForwardFailure> {
        let mut connection = Self { wire: connect(endpoint).await? };
        let parameters =
            [("user", login.name()), ("database", endpoint.database_name.as_str()), ("application_name", application)];
        connection.send(|frame| frontend::startup_message(parameters, frame)).await?;
        connection.log_in(login).await?;
        Ok(connection)
    }

    /// Performs SCRAM authentication, and returns once the replica is ready for statements.
    async fn log_in(&mut self, login: &Login) -> Result<(), ForwardFailure> {
        let mut scram = ScramSha256::new(login.secret().as_bytes(), ChannelBinding::unsupported());
        loop {
            let (kind, body) = self.receive().await?;
            // An `Authentication` frame starts with a number: 10 offers SASL, 11 is its challenge, and 12 is the server's proof.
            match (kind, &body[..]) {
                (b'R', [0, 0, 0, 10, ..]) => {
                    self.send(|frame| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), frame)).await?;
                }
                (b'R', [0, 0, 0, 11, ..]) => {
                    // Hashing the secret takes milliseconds, so it runs on a blocking thread to avoid delaying other requests.
                    let hashed = spawn_blocking(move || scram.update(&body[4..]).map(|()| scram));
                    scram = hashed.await.map_err(ForwardFailure::broken)??;
                    self.send(|frame| frontend::sasl_response(scram.message(), frame)).await?;
                }
                (b'R', [0, 0, 0, 12, proof @ ..]) => scram.finish(proof)?,
                (b'R', [0, 0, 0, 0]) => {}
                (b'R', _) => {
                    return Err(ForwardFailure::misconfigured("the server is not a replica: it does not offer SCRAM-SHA-256"));
                }
                (b'E', fields) => return Err(refused_login(&ErrorFrame::read(fields))),
                (b'Z', _) => return Ok(()),
                _ => {}
            }
        }
    }

    async fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> std::io::Result<()>) -> Result<(), ForwardFailure> {
        let mut frame = BytesMut::new();
        encode(&mut frame)?;
        Ok(self.wire.write(&frame).await?)
    }

    /// Reads one frame, and returns its type and body.
    async fn receive(&mut self) -> Result<(u8, Vec<u8>), ForwardFailure> {
        loop {
            if let Some(frame) = PgFrame::at(&self.wire.inbox, 0, MAX_FRAME_BYTES).map_err(ForwardFailure::broken)? {
                let (received, size) = ((frame.kind, frame.body.to_vec()), frame.size());
                drop(self.wire.inbox.split_to(size));
                return Ok(received);
            }
            self.wire.read_more().await?;
        }
    }
}

/// Connects to the replica's database port and, if TLS is configured, negotiates it with PostgreSQL's `SSLRequest`.
async fn connect(endpoint: &ReplicaEndpoint) -> Result<PgConnection, ForwardFailure> {
    let mut stream = endpoint.connect(endpoint.database_port).await?;
    let Some(tls) = &endpoint.tls else { return Ok(PgConnection::new(stream, &[])) };
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    stream.write_all(&request).await?;
    if stream.read_u8().await? != b'S' {
        return Err(ForwardFailure::misconfigured(
            "it offers no TLS: check OLLIN_REPLICA_DATABASE_PORT, and its OLLIN_PORTS_CERTIFICATE",
        ));
    }
    Ok(PgConnection::new(tls.connect(endpoint.host.0.clone(), stream).await?, &[]))
}

fn refused_login(error: &ErrorFrame) -> ForwardFailure {
    let said = format!("{} {}", error.code, error.message);
    match error.code.as_str() {
        ASK_ELSEWHERE | TOO_MANY_CONNECTIONS => ForwardFailure::ask_elsewhere(&said),
        "28000" => ForwardFailure::misconfigured("28000 it demands TLS: set OLLIN_PORTS_AUTHORITY to the cluster's ca.pem"),
        _ => ForwardFailure::misconfigured(&said),
    }
}
