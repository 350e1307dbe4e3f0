//! Encodes and decodes requests and responses. Messages have no length prefix. Instead, each side writes its message and closes
//! its half of the stream.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/services/reqresp`.

use std::io;

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::request_response;

/// The maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: usize = 64 << 10;
/// The maximum size of a response that carries no transactions, in bytes.
const MAX_SMALL_RESPONSE_BYTES: usize = 1 << 10;
/// The maximum size of a response that carries transactions, in bytes. It fits sixteen transactions of the maximum size, plus the
/// bit vector in which a peer marks the transactions of a block that it has.
const MAX_TXS_RESPONSE_BYTES: usize = (8 << 20) + (16 << 10);

/// A request-response protocol of the Aztec p2p network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RequestProtocol {
    /// A peer requests the list of protocols that this node supports. Official nodes open their gossip stream only after reading
    /// the list.
    Identify,
    /// A peer checks that the connection is alive.
    Ping,
    /// Two peers exchange their status in a handshake, to verify that they are on the same network.
    Status,
    /// A peer announces that it is about to disconnect.
    Goodbye,
    /// A node that connects only to validators sends an authentication challenge as its handshake.
    Auth,
    /// A peer requests transactions by their hashes.
    Tx,
    /// A peer requests the transactions of one block.
    BlockTxs,
}

/// The response to a p2p request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerResponse {
    /// The request succeeded. The value is the uncompressed response body.
    Success(Vec<u8>),
    /// The requesting peer has exceeded its rate limit.
    RateLimited,
    /// The request could not be decoded.
    BadRequest,
    /// The responding peer does not have the requested data.
    NotFound,
    /// The responding peer had an internal error, or sent an empty response.
    Failed,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Codec;

impl RequestProtocol {
    pub(crate) const ALL: [Self; 7] =
        [Self::Identify, Self::Ping, Self::Status, Self::Goodbye, Self::Auth, Self::Tx, Self::BlockTxs];

    /// Returns the protocol's rate limits in requests per second: the limit per peer, and the limit for all peers together.
    ///
    /// Handshakes have no shared limit. An official node disconnects when its handshake is refused, so a flood would otherwise
    /// block every new peer.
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

impl AsRef<str> for RequestProtocol {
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

impl PeerResponse {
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
    type Protocol = RequestProtocol;
    type Request = (RequestProtocol, Vec<u8>);
    type Response = PeerResponse;

    async fn read_request<T: AsyncRead + Unpin + Send>(
        &mut self,
        protocol: &RequestProtocol,
        io: &mut T,
    ) -> io::Result<Self::Request> {
        // An identify request is not read, because the peer writes nothing and keeps its half of the stream open.
        let bytes = if *protocol == RequestProtocol::Identify { Vec::new() } else { read_to_end(io, MAX_REQUEST_BYTES).await? };
        Ok((*protocol, bytes))
    }

    async fn read_response<T: AsyncRead + Unpin + Send>(
        &mut self,
        protocol: &RequestProtocol,
        io: &mut T,
    ) -> io::Result<PeerResponse> {
        let limit = protocol.max_response_bytes();
        PeerResponse::decode(&read_to_end(io, snap::raw::max_compress_len(limit)).await?, limit)
    }

    /// Writes the request in a single call. An official node treats each yamux frame as a separate request, and yamux splits
    /// writes above 16 KiB.
    async fn write_request<T>(&mut self, _: &RequestProtocol, io: &mut T, (_, bytes): Self::Request) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all(&bytes).await
    }

    async fn write_response<T>(&mut self, protocol: &RequestProtocol, io: &mut T, response: PeerResponse) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        if *protocol != RequestProtocol::Identify {
            // An official node disconnects unless the status byte arrives in its own frame.
            io.write_all(&[response.status_byte()]).await?;
            io.flush().await?;
        }
        match response {
            PeerResponse::Success(body) if *protocol == RequestProtocol::Identify => io.write_all(&body).await,
            PeerResponse::Success(body) if !body.is_empty() => io.write_all(&compress(&body)?).await,
            PeerResponse::Success(_)
            | PeerResponse::RateLimited
            | PeerResponse::BadRequest
            | PeerResponse::NotFound
            | PeerResponse::Failed => Ok(()),
        }
    }
}

/// Encodes a libp2p identify message with its length prefix. libp2p's identify behaviour is not used because it cannot be given
/// Aztec's protocol name.
pub(crate) fn identify_message(public_key: &[u8]) -> Vec<u8> {
    // These are the protobuf tags of the message's fields, all of which are byte strings.
    const PUBLIC_KEY: u8 = 0x0a;
    const PROTOCOLS: u8 = 0x1a;
    const PROTOCOL_VERSION: u8 = 0x2a;
    const AGENT_VERSION: u8 = 0x32;
    let protocols = RequestProtocol::ALL.iter().map(AsRef::as_ref).chain(["/meshsub/1.1.0", "/meshsub/1.0.0"]);
    let fields = protocols.map(|name: &str| (PROTOCOLS, name.as_bytes()));
    let fields = fields.chain([(PUBLIC_KEY, public_key), (PROTOCOL_VERSION, b"aztec/0.1.0"), (AGENT_VERSION, b"ollin")]);
    let message: Vec<u8> = fields.flat_map(|(tag, value)| [vec![tag], with_length(value)].concat()).collect();
    with_length(&message)
}

/// Prefixes `bytes` with their length as a protobuf varint.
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

/// Decompresses raw Snappy data. Fails before allocating if the declared size exceeds `limit`.
pub(crate) fn decompress(bytes: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    // Snappy expands three bytes to at most 64, so a larger declared size must be false. Rejecting it avoids a useless
    // allocation.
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
    fn oversized_peer_responses_are_refused_and_fuzzed_ones_cause_no_panic() {
        let response = |bytes: usize| [vec![0], compress(&vec![0; bytes]).unwrap()].concat();
        assert_eq!(PeerResponse::decode(&response(1 << 20), 1 << 20).unwrap(), PeerResponse::Success(vec![0; 1 << 20]));
        assert!(PeerResponse::decode(&response((1 << 20) + 1), 1 << 20).is_err());
        Fuzz::new("peer-response").seeds([response(300), vec![4]]).bytes_per_byte(32).run(|bytes| {
            let _ = PeerResponse::decode(bytes, MAX_TXS_RESPONSE_BYTES);
        });
    }

    #[test]
    fn a_varint_length_prefix_above_127_takes_two_bytes() {
        assert_eq!(with_length(&[7; 2]), [2, 7, 7]);
        assert_eq!(with_length(&[0; 300])[..2], [0xac, 0x02]);
    }
}
