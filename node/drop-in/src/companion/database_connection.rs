//! A connection from the companion to a replica's database port.

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::{spawn_blocking, unconstrained};

use super::failure::Failure;
use super::frame::{ErrorFrame, Frame, find_answer};
use super::pool::{Connection, Pool};
use super::replica::{Endpoint, Replica};
use crate::client_kind::COMPANION_NAME;
use crate::database::{ASK_ELSEWHERE, FRAME_BYTES, NO_REPLICA, TOO_MANY_CONNECTIONS, WRONG_PASSWORD, Wire};
use crate::secrets::Login;

/// A connection on which the companion has logged in as its node.
pub(super) struct DatabaseConnection {
    pub(super) wire: Wire,
}

/// A replica's answer to a statement.
#[derive(Debug)]
pub(super) struct StatementAnswer {
    /// The frames, exactly as the replica sent them.
    pub(super) frames: Bytes,
    /// Whether they end with a fatal error, after which the node's connection ends too.
    pub(super) is_fatal: bool,
    /// The message of the answer's error, if it has one.
    pub(super) error: Option<String>,
}

impl Connection for DatabaseConnection {
    type Answer = StatementAnswer;

    const PORT: &'static str = "database";

    fn pool(replica: &Replica) -> &Pool<Self> {
        &replica.database
    }

    async fn open(endpoint: &Endpoint, login: &Login) -> Result<Self, Failure> {
        Self::open_as(COMPANION_NAME, endpoint, login).await
    }

    async fn exchange(&mut self, request: Bytes) -> Result<StatementAnswer, Failure> {
        self.wire.write(&request).await?;
        let end = loop {
            match find_answer(&self.wire.inbox).map_err(Failure::broken)? {
                Some(end) => break end,
                None => self.wire.read_more().await?,
            }
        };
        let frames = self.wire.inbox.split_to(end.bytes).freeze();
        match end.error {
            Some(error) if error.code == ASK_ELSEWHERE => Err(Failure::ask_elsewhere(&error.message)),
            // The replica's file of secrets has lost this node's line since the log-in, or the host runs another companion.
            Some(error) if [WRONG_PASSWORD, NO_REPLICA].contains(&error.code.as_str()) => Err(refused_login(&error)),
            error => Ok(StatementAnswer { frames, is_fatal: end.is_fatal, error: error.map(|error| error.message) }),
        }
    }

    fn is_reusable(&mut self) -> bool {
        // A read that ends at once has met the end of the stream, an error, or bytes that nobody asked for.
        self.wire.inbox.is_empty() && unconstrained(self.wire.read_more()).now_or_never().is_none()
    }
}

impl DatabaseConnection {
    /// Connects and logs in, with this `application_name`.
    pub(super) async fn open_as(application: &str, endpoint: &Endpoint, login: &Login) -> Result<Self, Failure> {
        let mut connection = Self { wire: connect(endpoint).await? };
        let parameters =
            [("user", login.name()), ("database", endpoint.database_name.as_str()), ("application_name", application)];
        connection.send(|frame| frontend::startup_message(parameters, frame)).await?;
        connection.log_in(login).await?;
        Ok(connection)
    }

    /// Answers the replica's SCRAM challenges until it is ready for statements.
    async fn log_in(&mut self, login: &Login) -> Result<(), Failure> {
        let mut scram = ScramSha256::new(login.secret().as_bytes(), ChannelBinding::unsupported());
        loop {
            let (kind, body) = self.receive().await?;
            // An `Authentication` frame starts with a number: 10 offers SASL, 11 is its challenge, and 12 is the server's proof.
            match (kind, &body[..]) {
                (b'R', [0, 0, 0, 10, ..]) => {
                    self.send(|frame| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), frame)).await?;
                }
                (b'R', [0, 0, 0, 11, ..]) => {
                    // Hashing the secret takes milliseconds, in which other requests must go on.
                    let hashed = spawn_blocking(move || scram.update(&body[4..]).map(|()| scram));
                    scram = hashed.await.map_err(Failure::broken)??;
                    self.send(|frame| frontend::sasl_response(scram.message(), frame)).await?;
                }
                (b'R', [0, 0, 0, 12, proof @ ..]) => scram.finish(proof)?,
                (b'R', [0, 0, 0, 0]) => {}
                (b'R', _) => return Err(Failure::misconfigured("it is no replica, because it does not ask for SCRAM-SHA-256")),
                (b'E', fields) => return Err(refused_login(&ErrorFrame::read(fields))),
                (b'Z', _) => return Ok(()),
                _ => {}
            }
        }
    }

    async fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> std::io::Result<()>) -> Result<(), Failure> {
        let mut frame = BytesMut::new();
        encode(&mut frame)?;
        Ok(self.wire.write(&frame).await?)
    }

    /// Reads one frame, and returns its type and body.
    async fn receive(&mut self) -> Result<(u8, Vec<u8>), Failure> {
        loop {
            if let Some(frame) = Frame::at(&self.wire.inbox, 0, FRAME_BYTES).map_err(Failure::broken)? {
                let (received, size) = ((frame.kind, frame.body.to_vec()), frame.size());
                drop(self.wire.inbox.split_to(size));
                return Ok(received);
            }
            self.wire.read_more().await?;
        }
    }
}

/// Connects, and starts TLS as PostgreSQL's clients do.
async fn connect(endpoint: &Endpoint) -> Result<Wire, Failure> {
    let mut stream = endpoint.connect(endpoint.database_port).await?;
    let Some(tls) = &endpoint.tls else { return Ok(Wire::new(stream, &[])) };
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    stream.write_all(&request).await?;
    if stream.read_u8().await? != b'S' {
        return Err(Failure::misconfigured(
            "it offers no TLS: check OLLIN_REPLICA_DATABASE_PORT, and its OLLIN_PORTS_CERTIFICATE",
        ));
    }
    Ok(Wire::new(tls.connect(endpoint.host.0.clone(), stream).await?, &[]))
}

fn refused_login(error: &ErrorFrame) -> Failure {
    let said = format!("{} {}", error.code, error.message);
    match error.code.as_str() {
        ASK_ELSEWHERE | TOO_MANY_CONNECTIONS => Failure::ask_elsewhere(&said),
        "28000" => Failure::misconfigured("28000 it demands TLS: set OLLIN_PORTS_AUTHORITY to the cluster's ca.pem"),
        _ => Failure::misconfigured(&said),
    }
}
