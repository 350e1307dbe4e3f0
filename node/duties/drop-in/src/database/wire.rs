//! Reads and writes PostgreSQL frames on a connection.
//!
//! pgwire encodes and decodes the frames. This module limits their size, because pgwire's own server accepts up to a gigabyte
//! from an unauthenticated client.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use pgwire::messages::{DecodeContext, PgWireBackendMessage, PgWireFrontendMessage, ProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::error::SqlError;
use crate::client_kind::ClientKind;
use crate::listener::ByteStream;

pub(crate) const MAX_FRAME_BYTES: usize = 64 << 10;
const MAX_LOGIN_FRAME_BYTES: usize = 8 << 10;
const READ_BYTES: usize = 4 << 10;
/// The number of queued outgoing PostgreSQL messages at which the queue is flushed, even if more requests are waiting to be
/// processed.
const MAX_QUEUED_FRAMES: usize = 64;
/// The timeout for a write, which expires if the client does not read its responses.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct PgConnection {
    stream: Box<dyn ByteStream>,
    /// The bytes that have been received but not yet consumed.
    pub(crate) inbox: BytesMut,
    /// The queued outgoing frames. They are written before the next wait for client data.
    pub(crate) outbox: Vec<PgWireBackendMessage>,
    pub(super) stage: ConnectionPhase,
    pub(super) is_encrypted: bool,
}

/// The protocol phase of a connection, which determines the frame format and the size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionPhase {
    Startup,
    Password,
    Statements,
}

/// The reason why a database connection ends.
pub(crate) enum CloseReason {
    /// The connection is closed or broken, or ends without an error message to the client.
    Closed,
    Fatal(SqlError),
}

impl PgConnection {
    /// Wraps a stream. `read` holds any bytes that were already read from it.
    pub(crate) fn new(stream: impl ByteStream + 'static, read: &[u8]) -> Self {
        Self {
            stream: Box::new(stream),
            inbox: read.into(),
            outbox: Vec::new(),
            stage: ConnectionPhase::Startup,
            is_encrypted: false,
        }
    }

    pub(super) async fn receive(&mut self) -> Result<PgWireFrontendMessage, CloseReason> {
        if self.outbox.len() >= MAX_QUEUED_FRAMES {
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

    /// Reads at least one more byte into the inbox. The end of the stream is an error.
    pub(crate) async fn read_more(&mut self) -> io::Result<()> {
        self.inbox.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.inbox).await? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the connection was closed")),
            _ => Ok(()),
        }
    }

    /// Runs `work`, and drops it as soon as the peer closes the connection. Bytes that arrive meanwhile are kept in the inbox.
    pub(crate) async fn run_until_closed<T>(&mut self, work: impl Future<Output = T>) -> io::Result<T> {
        let closed = async {
            // The limit keeps a peer that goes on sending from filling the memory.
            while self.inbox.len() <= MAX_FRAME_BYTES {
                self.read_more().await?;
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            error = closed => error,
            done = work => Ok(done),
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
        timeout(WRITE_TIMEOUT, write).await?
    }

    /// Sends a fatal error to the client, if it is still connected, and closes the connection.
    pub(super) async fn close_with_error(mut self, error: &SqlError) {
        self.outbox.push(error.response("FATAL", ClientKind::Direct));
        if self.flush().await.is_ok() {
            drop(timeout(WRITE_TIMEOUT, self.stream.shutdown()).await);
        }
    }
}

/// Removes and returns the next frame from `inbox`, or returns `None` if the frame is still incomplete.
pub(super) fn decode(inbox: &mut BytesMut, stage: ConnectionPhase) -> Result<Option<PgWireFrontendMessage>, SqlError> {
    // Every frame except the startup frame has a type byte before its length.
    let Some(length) = inbox.get(usize::from(stage != ConnectionPhase::Startup)..).and_then(<[u8]>::first_chunk) else {
        return Ok(None);
    };
    let bytes = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
    let limit = if stage == ConnectionPhase::Statements { MAX_FRAME_BYTES } else { MAX_LOGIN_FRAME_BYTES };
    if bytes > limit {
        return Err(SqlError::Frame { bytes, limit });
    }
    let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
    (context.awaiting_frontend_ssl, context.awaiting_frontend_startup) = (false, stage == ConnectionPhase::Startup);
    PgWireFrontendMessage::decode(inbox, &context).map_err(|_| SqlError::NO_FRAME)
}

impl From<io::Error> for CloseReason {
    fn from(_: io::Error) -> Self {
        Self::Closed
    }
}

impl From<SqlError> for CloseReason {
    fn from(error: SqlError) -> Self {
        Self::Fatal(error)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn work_for_a_client_ends_when_it_closes_the_connection_but_not_when_it_sends_more() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut wire = PgConnection::new(listener.accept().await.unwrap().0, &[]);
        client.write_all(b"next").await.unwrap();
        while wire.inbox.len() < 4 {
            assert!(wire.run_until_closed(std::future::pending::<()>()).now_or_never().is_none());
            tokio::task::yield_now().await;
        }
        assert_eq!((wire.run_until_closed(async { 7 }).await.unwrap(), &wire.inbox[..]), (7, &b"next"[..]));
        drop(client);
        let ended = timeout(Duration::from_secs(60), wire.run_until_closed(std::future::pending::<()>())).await;
        assert!(ended.unwrap().is_err());
    }
}
