//! Connects the release's clients to the replica's two ports, and to nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use alloy_primitives::Bytes;
use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::task::JoinSet;

/// The limit on the connections of one rehearsal, which needs about five.
const MAX_CONNECTIONS: usize = 128;
const READ_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(crate) struct PortRelay {
    /// The ports that can be reached now. A connection that sends to any other is closed.
    pub(crate) routes: BTreeMap<RelayedPort, SocketAddr>,
    /// The ports to which a client has sent bytes.
    pub(crate) reached: BTreeSet<RelayedPort>,
    writers: BTreeMap<ConnectionId, OwnedWriteHalf>,
    reads: JoinSet<(Chunk, OwnedReadHalf)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RelayedPort {
    Database,
    Signer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct ConnectionId {
    port: RelayedPort,
    number: u32,
}

/// The next bytes of a connection, in either direction. The first chunk opens the connection.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Chunk {
    connection: ConnectionId,
    /// `None` at the end of the connection.
    bytes: Option<Bytes>,
}

impl PortRelay {
    /// Passes a client's chunk to its port. Returns the chunk that closes the connection if that port cannot be reached.
    pub(crate) async fn send(&mut self, Chunk { connection, bytes }: Chunk) -> Result<Option<Chunk>> {
        let writer = self.writers.remove(&connection);
        let closed = Chunk { connection, bytes: None };
        let Some((bytes, address)) = bytes.zip(self.routes.get(&connection.port)) else { return Ok(Some(closed)) };
        let mut writer = match writer {
            Some(writer) => writer,
            None => self.connect(connection, *address).await?,
        };
        self.reached.insert(connection.port);
        // If the port has closed the connection, the read reports that after the port's last bytes.
        drop(writer.write_all(&bytes).await);
        self.writers.insert(connection, writer);
        Ok(None)
    }

    /// Waits for a chunk from a port. Returns `None` if there is no connection. Cancelling the wait loses nothing.
    pub(crate) async fn receive(&mut self) -> Option<Chunk> {
        let (chunk, reader) = self.reads.join_next().await?.ok()?;
        if chunk.bytes.is_some() {
            self.reads.spawn(read(chunk.connection, reader));
        }
        Some(chunk)
    }

    async fn connect(&mut self, connection: ConnectionId, address: SocketAddr) -> Result<OwnedWriteHalf> {
        let open = self.writers.len().max(self.reads.len());
        ensure!(open < MAX_CONNECTIONS, "the release opens more than {MAX_CONNECTIONS} connections");
        let (reader, writer) = TcpStream::connect(address).await?.into_split();
        self.reads.spawn(read(connection, reader));
        Ok(writer)
    }
}

async fn read(connection: ConnectionId, mut reader: OwnedReadHalf) -> (Chunk, OwnedReadHalf) {
    let mut bytes = Vec::with_capacity(READ_BYTES);
    let is_open = reader.read_buf(&mut bytes).await.is_ok_and(|count| count > 0);
    (Chunk { connection, bytes: is_open.then(|| bytes.into()) }, reader)
}
