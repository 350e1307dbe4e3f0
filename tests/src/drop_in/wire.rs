//! A minimal PostgreSQL client that sends the same frames as the npm `pg` package. It uses unnamed statements and the text format
//! in both directions, and sends a statement's five frames in one write.
//!
//! `tokio-postgres` cannot be used instead, because it requests binary rows and cannot send malformed frames.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use postgres_protocol::authentication::sasl::{ChannelBinding, ScramSha256};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::access::{HOST_NAME, NodeAccess};
use crate::test_chain::STEP_TIMEOUT;

const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
const PROTOCOL_3: [u8; 4] = [0, 3, 0, 0];

trait PgStream: AsyncRead + AsyncWrite + Unpin + Send + Sync + std::fmt::Debug {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync + std::fmt::Debug> PgStream for S {}

#[derive(Debug)]
pub struct PgTestClient(Box<dyn PgStream>);

/// One result row, as a map from column name to text value. NULL columns are omitted.
pub type PgRow = BTreeMap<String, String>;

/// The result of one SQL statement.
#[derive(Debug, Default)]
pub struct PgResult {
    /// The name and type OID of each column.
    pub columns: Vec<(String, u32)>,
    pub rows: Vec<PgRow>,
    /// The command tag, such as `UPDATE 1`.
    pub tag: String,
}

#[derive(Debug, thiserror::Error)]
#[error("{code}: {message}")]
pub struct PgServerError {
    /// The SQLSTATE error code.
    pub code: String,
    /// The error message, followed by the server's hint if it sent any.
    pub message: String,
}

/// The format code that a `Bind` frame declares for a statement's parameters.
#[derive(Clone, Copy, Debug)]
pub enum ParameterFormat {
    /// The parameters are declared as text, which is the format that the official signer uses.
    Text = 0,
    /// The parameters are declared as binary, which is the format that most PostgreSQL clients use.
    Binary = 1,
}

impl PgTestClient {
    /// Connects to the first address that accepts, and logs in.
    ///
    /// # Errors
    /// A [`PgServerError`] from the server, or a connection error.
    pub async fn open(access: &NodeAccess) -> Result<Self> {
        let mut connection = Self::connect(access).await?;
        connection.send_startup(access).await?;
        let mut scram = ScramSha256::new(access.secret.as_bytes(), ChannelBinding::unsupported());
        loop {
            let (kind, body) = connection.receive().await?;
            match (kind, body.as_slice()) {
                (b'R', [0, 0, 0, 10, ..]) => {
                    let first = [&b"SCRAM-SHA-256\0"[..], &length(scram.message().len()), scram.message()].concat();
                    connection.send(&frame(b'p', &first)).await?;
                }
                (b'R', [0, 0, 0, 11, challenge @ ..]) => {
                    scram.update(challenge)?;
                    connection.send(&frame(b'p', scram.message())).await?;
                }
                (b'R', [0, 0, 0, 12, proof @ ..]) => scram.finish(proof)?,
                (b'E', fields) => bail!(PgServerError::read(fields)),
                (b'Z', _) => return Ok(connection),
                _ => {}
            }
        }
    }

    /// Connects and completes the TLS handshake if `access` requires TLS, but does not log in.
    ///
    /// # Errors
    /// The same errors as [`Self::open`].
    pub async fn connect(access: &NodeAccess) -> Result<Self> {
        let addresses: Vec<SocketAddr> = access.hosts.iter().map(|host| (*host, access.database_port).into()).collect();
        let mut stream = TcpStream::connect(&addresses[..]).await?;
        stream.set_nodelay(true)?;
        if access.authority.is_none() {
            return Ok(Self(Box::new(stream)));
        }
        stream.write_all(&TLS_REQUEST).await?;
        match tokio::time::timeout(STEP_TIMEOUT, stream.read_u8()).await?? {
            b'S' => Ok(Self(Box::new(TlsConnector::from(Arc::new(access.tls()?)).connect(HOST_NAME.try_into()?, stream).await?))),
            b'E' => bail!(PgServerError::read(&Self(Box::new(stream)).body().await?)),
            _ => bail!("the server offers no TLS"),
        }
    }

    /// Sends the start-up message, which names the user and the database.
    ///
    /// # Errors
    /// When the connection fails.
    pub async fn send_startup(&mut self, access: &NodeAccess) -> Result<()> {
        let NodeAccess { user, database, client_name, .. } = access;
        let pairs = format!("user\0{user}\0database\0{database}\0application_name\0{client_name}\0client_encoding\0UTF8\0\0");
        self.send(&[&length(pairs.len() + 8), &PROTOCOL_3, pairs.as_bytes()].concat()).await
    }

    /// Sends a statement and reads its result.
    ///
    /// # Errors
    /// The same errors as [`Self::open`].
    pub async fn query(&mut self, text: &str, parameters: &[String]) -> Result<PgResult> {
        self.send(&request(text, parameters, ParameterFormat::Text)).await?;
        self.read_result().await
    }

    /// Writes raw bytes to the connection.
    ///
    /// # Errors
    /// When the connection fails.
    pub async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.0.write_all(bytes).await?;
        Ok(self.0.flush().await?)
    }

    /// Reads the result of a statement, until the server sends `ReadyForQuery` or closes the connection.
    ///
    /// # Errors
    /// The same errors as [`Self::open`].
    pub async fn read_result(&mut self) -> Result<PgResult> {
        let (mut answer, mut refusal) = (PgResult::default(), None);
        loop {
            match self.receive().await {
                Ok((b'T', body)) => answer.columns = columns(&body).context("a malformed row description")?,
                Ok((b'D', body)) => answer.rows.push(row(&body, &answer.columns).context("a malformed row")?),
                Ok((b'C', body)) => answer.tag = String::from_utf8(body)?.replace('\0', ""),
                Ok((b'E', body)) => refusal = Some(PgServerError::read(&body).into()),
                Ok((b'Z', _)) => return refusal.map_or(Ok(answer), Err),
                Ok(_) => {}
                Err(fault) => return Err(refusal.unwrap_or(fault)),
            }
        }
    }

    async fn receive(&mut self) -> Result<(u8, Vec<u8>)> {
        let kind = tokio::time::timeout(STEP_TIMEOUT, self.0.read_u8()).await.context("the server is silent")??;
        Ok((kind, self.body().await?))
    }

    async fn body(&mut self) -> Result<Vec<u8>> {
        let mut body = vec![0; usize::try_from(self.0.read_u32().await?.saturating_sub(4))?];
        self.0.read_exact(&mut body).await?;
        Ok(body)
    }
}

impl PgServerError {
    /// Returns the server's error if `result` failed with one.
    pub fn of<T>(result: &Result<T>) -> Option<&Self> {
        result.as_ref().err()?.downcast_ref()
    }

    fn read(fields: &[u8]) -> Self {
        let fields = String::from_utf8_lossy(fields);
        let field =
            |kinds: &[char]| fields.split('\0').filter_map(|field| field.strip_prefix(kinds)).collect::<Vec<_>>().join("; ");
        Self { code: field(&['C']), message: field(&['M', 'H']) }
    }
}

/// Encodes one statement. Without parameters it is a single `Query` frame, and otherwise `Parse`, `Bind`, `Describe`, `Execute`
/// and `Sync`.
pub fn request(text: &str, parameters: &[String], format: ParameterFormat) -> Vec<u8> {
    if parameters.is_empty() {
        return frame(b'Q', format!("{text}\0").as_bytes());
    }
    let count = &length(parameters.len())[2..];
    let values = parameters.iter().flat_map(|value| [&length(value.len()), value.as_bytes()].concat());
    let formats = [0, format as u8].repeat(parameters.len());
    let bind = [b"\0\0", count, &formats, count, &values.collect::<Vec<_>>(), &[0, 1, 0, 0]].concat();
    let parse = format!("\0{text}\0\0\0");
    [frame(b'P', parse.as_bytes()), frame(b'B', &bind), frame(b'D', b"P\0"), frame(b'E', &[0; 5]), frame(b'S', &[])].concat()
}

/// Encodes one protocol frame as its type byte, its length and `body`.
pub fn frame(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &length(body.len() + 4), body].concat()
}

fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).expect("no test sends gigabytes").to_be_bytes()
}

fn columns(body: &[u8]) -> Option<Vec<(String, u32)>> {
    let (mut rest, mut columns) = (body.get(2..)?, Vec::new());
    while let Some(end) = rest.iter().position(|byte| *byte == 0) {
        let name = String::from_utf8_lossy(rest.split_off(..end)?).into_owned();
        // The name is followed by 19 bytes: its NUL terminator (1), table (4), column (2), type (4), size (2), modifier (4) and
        // format (2).
        let description = rest.split_off(..19)?;
        columns.push((name, u32::from_be_bytes(*description[7..].first_chunk()?)));
    }
    Some(columns)
}

fn row(body: &[u8], columns: &[(String, u32)]) -> Option<PgRow> {
    let (mut rest, mut row) = (body.get(2..)?, PgRow::new());
    for (name, _) in columns {
        // A NULL has the length -1.
        if let Ok(length) = usize::try_from(i32::from_be_bytes(*rest.split_off(..4)?.first_chunk()?)) {
            row.insert(name.clone(), String::from_utf8_lossy(rest.split_off(..length)?).into_owned());
        }
    }
    Some(row)
}
