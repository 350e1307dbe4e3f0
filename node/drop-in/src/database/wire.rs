//! Frames in and out. pgwire reads and writes them; its own server takes a gigabyte from a stranger, so their size is judged here.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use pgwire::messages::{DecodeContext, PgWireBackendMessage, PgWireFrontendMessage, ProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::error::SqlError;
use crate::client_kind::ClientKind;
use crate::listener::Stream;

pub(crate) const FRAME_BYTES: usize = 64 << 10;
const GUEST_FRAME_BYTES: usize = 8 << 10;
const READ_BYTES: usize = 4 << 10;
/// Answers that are gathered for one write.
const OUTBOX: usize = 64;
/// How long a client may leave its answers unread.
const WRITE: Duration = Duration::from_secs(10);

/// A connection that carries PostgreSQL's frames.
pub(crate) struct Wire {
    stream: Box<dyn Stream>,
    /// The bytes that were read and not yet used.
    pub(crate) inbox: BytesMut,
    /// Written before the next wait for the client.
    pub(crate) outbox: Vec<PgWireBackendMessage>,
    pub(super) stage: Stage,
    pub(super) is_encrypted: bool,
}

/// How far a client has come, which decides how its bytes are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Startup,
    Password,
    Statements,
}

/// Why a conversation is over.
pub(crate) enum Ended {
    /// There is nobody to tell.
    Closed,
    Fatal(SqlError),
}

impl Wire {
    /// `read` is what has been taken from the stream already.
    pub(crate) fn new(stream: impl Stream + 'static, read: &[u8]) -> Self {
        Self { stream: Box::new(stream), inbox: read.into(), outbox: Vec::new(), stage: Stage::Startup, is_encrypted: false }
    }

    pub(super) async fn receive(&mut self) -> Result<PgWireFrontendMessage, Ended> {
        if self.outbox.len() >= OUTBOX {
            self.flush().await?;
        }
        loop {
            if let Some(message) = decode(&mut self.inbox, self.stage)? {
                return Ok(message);
            }
            self.flush().await?;
            self.read_more().await?;
        }
    }

    /// Adds at least one byte to the inbox. The end of the stream is an error.
    pub(crate) async fn read_more(&mut self) -> io::Result<()> {
        self.inbox.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.inbox).await? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the connection was closed")),
            _ => Ok(()),
        }
    }

    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        self.outbox.drain(..).try_for_each(|message| message.encode(&mut bytes))?;
        self.write(&bytes).await
    }

    /// Writes frames that are already encoded.
    pub(crate) async fn write(&mut self, frames: &[u8]) -> io::Result<()> {
        let write = async {
            self.stream.write_all(frames).await?;
            self.stream.flush().await
        };
        timeout(WRITE, write).await?
    }

    /// Says why the connection ends, if the client is still there.
    pub(super) async fn dismiss(mut self, error: &SqlError) {
        self.outbox.push(error.response("FATAL", ClientKind::Direct));
        if self.flush().await.is_ok() {
            drop(timeout(WRITE, self.stream.shutdown()).await);
        }
    }
}

/// Takes the next frame off `inbox`, if it is there whole.
pub(super) fn decode(inbox: &mut BytesMut, stage: Stage) -> Result<Option<PgWireFrontendMessage>, SqlError> {
    // Only the first frame has no type in front of its length.
    let Some(length) = inbox.get(usize::from(stage != Stage::Startup)..).and_then(<[u8]>::first_chunk) else { return Ok(None) };
    let bytes = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
    let limit = if stage == Stage::Statements { FRAME_BYTES } else { GUEST_FRAME_BYTES };
    if bytes > limit {
        return Err(SqlError::Frame { bytes, limit });
    }
    let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
    (context.awaiting_frontend_ssl, context.awaiting_frontend_startup) = (false, stage == Stage::Startup);
    PgWireFrontendMessage::decode(inbox, &context).map_err(|_| SqlError::NO_FRAME)
}

impl From<io::Error> for Ended {
    fn from(_: io::Error) -> Self {
        Self::Closed
    }
}

impl From<SqlError> for Ended {
    fn from(error: SqlError) -> Self {
        Self::Fatal(error)
    }
}
