//! The framing of requests and responses. It has no lengths: each side writes its message and closes its half of the stream.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/services/reqresp`.

use std::io;

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::request_response;

/// Most bytes of a request.
const MAX_REQUEST_BYTES: usize = 64 << 10;
/// Most bytes of a response without transactions.
const MAX_SMALL_RESPONSE_BYTES: usize = 1 << 10;
/// Most bytes of a response with transactions: sixteen of the largest, and the bits of the largest block.
const MAX_TXS_RESPONSE_BYTES: usize = (8 << 20) + (16 << 10);

/// A request protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// The list of our protocols. Official nodes open their gossip stream only after reading it.
    Identify,
    /// A check that the peer answers.
    Ping,
    /// The handshake that compares networks.
    Status,
    /// The announcement of a disconnect.
    Goodbye,
    /// The handshake of a node that talks only to validators.
    Auth,
    /// Transactions by their hashes.
    Tx,
    /// Transactions of one block.
    BlockTxs,
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The answer's bytes, before compression.
    Success(Vec<u8>),
    /// The asking peer has exceeded its quota.
    RateLimited,
    /// The request cannot be read.
    BadRequest,
    /// The answering peer does not know what was asked for.
    NotFound,
    /// The answering peer has failed, or has given no answer.
    Failed,
}

/// Reads and writes the messages of all protocols.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Codec;

impl Protocol {
    pub(crate) const ALL: [Self; 7] =
        [Self::Identify, Self::Ping, Self::Status, Self::Goodbye, Self::Auth, Self::Tx, Self::BlockTxs];

    /// Returns the requests a second that one peer may send, and that all peers may send together.
    ///
    /// Handshakes have no common limit: an official node hangs up when its handshake is refused, so a flood would cost us every new peer.
    pub(crate) const fn quota(self) -> (u32, Option<u32>) {
        match self {
            Self::Identify | Self::Status | Self::Auth => (5, None),
            Self::Ping | Self::Goodbye => (5, Some(10)),
            Self::Tx | Self::BlockTxs => (10, Some(200)),
        }
    }

    const fn max_response_bytes(self) -> usize {
        if matches!(self, Self::Tx | Self::BlockTxs) { MAX_TXS_RESPONSE_BYTES } else { MAX_SMALL_RESPONSE_BYTES }
    }
}

impl AsRef<str> for Protocol {
    fn as_ref(&self) -> &str {
        match self {
            Self::Identify => "/aztec/id/1.0.0",
            Self::Ping => "/aztec/req/ping/1.0.0",
            Self::Status => "/aztec/req/status/1.0.0",
            Self::Goodbye => "/aztec/req/goodbye/1.0.0",
            Self::Auth => "/aztec/req/auth/1.0.0",
            Self::Tx => "/aztec/req/tx/1.0.0",
            Self::BlockTxs => "/aztec/req/block_txs/1.0.0",
        }
    }
}

impl Response {
    const fn status_byte(&self) -> u8 {
        match self {
            Self::Success(_) => 0,
            Self::RateLimited => 1,
            Self::BadRequest => 2,
            Self::Failed => 3,
            Self::NotFound => 4,
        }
    }

    fn decode(bytes: &[u8], limit: usize) -> io::Result<Self> {
        Ok(match bytes.split_first() {
            Some((0, [])) => Self::Success(Vec::new()),
            Some((0, body)) => Self::Success(decompress(body, limit)?),
            Some((1, _)) => Self::RateLimited,
            Some((2, _)) => Self::BadRequest,
            Some((4, _)) => Self::NotFound,
            Some(_) | None => Self::Failed,
        })
    }
}

impl request_response::Codec for Codec {
    type Protocol = Protocol;
    type Request = (Protocol, Vec<u8>);
    type Response = Response;

    async fn read_request<T: AsyncRead + Unpin + Send>(&mut self, protocol: &Protocol, io: &mut T) -> io::Result<Self::Request> {
        // A peer that asks for our protocols writes nothing, and keeps its half of the stream open.
        let bytes = if *protocol == Protocol::Identify { Vec::new() } else { read_to_end(io, MAX_REQUEST_BYTES).await? };
        Ok((*protocol, bytes))
    }

    async fn read_response<T: AsyncRead + Unpin + Send>(&mut self, protocol: &Protocol, io: &mut T) -> io::Result<Response> {
        let limit = protocol.max_response_bytes();
        Response::decode(&read_to_end(io, snap::raw::max_compress_len(limit)).await?, limit)
    }

    /// Writes the request in one call. An official node takes each frame for a request of its own, and yamux splits above 16 KiB.
    async fn write_request<T>(&mut self, _: &Protocol, io: &mut T, (_, bytes): Self::Request) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all(&bytes).await
    }

    async fn write_response<T>(&mut self, protocol: &Protocol, io: &mut T, response: Response) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        if *protocol != Protocol::Identify {
            // An official node hangs up unless the status arrives in a frame of its own.
            io.write_all(&[response.status_byte()]).await?;
            io.flush().await?;
        }
        match response {
            Response::Success(body) if *protocol == Protocol::Identify => io.write_all(&body).await,
            Response::Success(body) if !body.is_empty() => io.write_all(&compress(&body)?).await,
            Response::Success(_) | Response::RateLimited | Response::BadRequest | Response::NotFound | Response::Failed => Ok(()),
        }
    }
}

/// Returns libp2p's identify message with its length in front. libp2p's own behaviour cannot be given the official protocol name.
pub(crate) fn identify_message(public_key: &[u8]) -> Vec<u8> {
    // The tags of the protobuf fields, all of which are byte strings.
    const PUBLIC_KEY: u8 = 0x0a;
    const PROTOCOLS: u8 = 0x1a;
    const PROTOCOL_VERSION: u8 = 0x2a;
    const AGENT_VERSION: u8 = 0x32;
    let protocols = Protocol::ALL.iter().map(AsRef::as_ref).chain(["/meshsub/1.1.0", "/meshsub/1.0.0"]);
    let fields = protocols.map(|name: &str| (PROTOCOLS, name.as_bytes()));
    let fields = fields.chain([(PUBLIC_KEY, public_key), (PROTOCOL_VERSION, b"aztec/0.1.0"), (AGENT_VERSION, b"ollin")]);
    let message: Vec<u8> = fields.flat_map(|(tag, value)| [vec![tag], with_length(value)].concat()).collect();
    with_length(&message)
}

/// Puts the length in front of `bytes`, as a protobuf varint.
fn with_length(bytes: &[u8]) -> Vec<u8> {
    let (mut written, mut length) = (Vec::new(), bytes.len());
    while length >= 0x80 {
        written.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    written.push(length.to_le_bytes()[0]);
    written.extend(bytes);
    written
}

pub(crate) fn compress(bytes: &[u8]) -> io::Result<Vec<u8>> {
    Ok(snap::raw::Encoder::new().compress_vec(bytes)?)
}

/// Decompresses raw snappy, after checking the size that it announces.
pub(crate) fn decompress(bytes: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    // Snappy expands three bytes to 64 at most, so a larger claim is a lie that would only cost us its allocation.
    let limit = limit.min(bytes.len().saturating_mul(22));
    if snap::raw::decompress_len(bytes)? > limit {
        return Err(too_large(limit));
    }
    Ok(snap::raw::Decoder::new().decompress_vec(bytes)?)
}

async fn read_to_end(io: &mut (impl AsyncRead + Unpin), limit: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io.take(limit as u64 + 1).read_to_end(&mut bytes).await?;
    if bytes.len() > limit { Err(too_large(limit)) } else { Ok(bytes) }
}

fn too_large(limit: usize) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the message exceeds {limit} bytes"))
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    #[test]
    fn hostile_responses_are_refused_by_the_size_that_they_announce() {
        let response = |bytes: usize| [vec![0], compress(&vec![0; bytes]).unwrap()].concat();
        assert_eq!(Response::decode(&response(1 << 20), 1 << 20).unwrap(), Response::Success(vec![0; 1 << 20]));
        assert!(Response::decode(&response((1 << 20) + 1), 1 << 20).is_err());
        Fuzz::new("peer-response").seeds([response(300), vec![4]]).bytes_per_byte(32).run(|bytes| {
            let _ = Response::decode(bytes, MAX_TXS_RESPONSE_BYTES);
        });
    }

    #[test]
    fn a_length_above_127_takes_two_bytes() {
        assert_eq!(with_length(&[7; 2]), [2, 7, 7]);
        assert_eq!(with_length(&[0; 300])[..2], [0xac, 0x02]);
    }
}
