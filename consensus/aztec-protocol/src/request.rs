//! Encodes and decodes the requests and responses that Aztec nodes exchange directly. Compression happens elsewhere.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/services/reqresp/protocols`.

use crate::bytes::{ByteReadError, ByteReader, wire_count, wire_u32};
use crate::field::Fr;
use crate::gossip::{PeerMessageError, read_hashes, read_signature, read_txs, write_hashes};
use crate::payload::MAX_TX_HASHES;
use crate::signature::Signature;
use crate::tx::Tx;
use crate::units::BlockNumber;

const MAX_VERSION_BYTES: usize = 64;
const MAX_BLOCK_HASH_BYTES: usize = 128;

/// The status message that two peers exchange as a handshake after they connect. Official nodes compare only the version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatusMessage {
    /// The version string that identifies the node's network. It encodes the L1 chain, the rollup and the protocol's circuits.
    pub version: String,
    pub latest_block: BlockNumber,
    /// The hash of the node's newest block, as text.
    pub latest_block_hash: String,
    pub finalized_block: BlockNumber,
}

/// The handshake request from a node that accepts only validators as peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthRequest {
    pub status: StatusMessage,
    /// The challenge that the peer must sign with an attester key. See [`crate::gossip::challenge_hash`].
    pub challenge: Fr,
}

/// The response to an [`AuthRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthResponse {
    pub status: StatusMessage,
    /// An attester's signature over the challenge in the peer's `AuthRequest`.
    pub signature: Signature,
}

/// A request for some transactions of one block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockTxsRequest {
    /// The archive root after the block, which identifies the block.
    pub archive: Fr,
    /// The hashes of the wanted transactions, so that a peer that does not know the block can still find them. The list may be
    /// empty.
    pub tx_hashes: Vec<Fr>,
    /// One bit for each transaction of the block, set if it is wanted.
    pub wanted: BitVector,
}

/// The response to a [`BlockTxsRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockTxsResponse {
    /// The archive root from the request, or zero if the peer does not know the block.
    pub archive: Fr,
    /// The requested transactions that the peer has. The hashes that they declare have not been verified.
    pub txs: Vec<Tx>,
    /// One bit for each transaction of the block, set if the peer has it.
    pub available: BitVector,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BitVector(Vec<bool>);

impl StatusMessage {
    pub fn encode(&self) -> Vec<u8> {
        let text = |text: &str| [&wire_count(text.len())[..], text.as_bytes()].concat();
        let number = |block: BlockNumber| wire_u32(block.get()).to_vec();
        [text(&self.version), number(self.latest_block), text(&self.latest_block_hash), number(self.finalized_block)].concat()
    }

    /// Decodes a peer's status message from the official wire format.
    ///
    /// # Errors
    /// [`PeerMessageError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, PeerMessageError> {
        Ok(Self::read(&mut ByteReader::new(bytes))?)
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, ByteReadError> {
        Ok(Self {
            version: read_text(reader, MAX_VERSION_BYTES)?,
            latest_block: BlockNumber::new(reader.u32()?.into()),
            latest_block_hash: read_text(reader, MAX_BLOCK_HASH_BYTES)?,
            finalized_block: BlockNumber::new(reader.u32()?.into()),
        })
    }
}

impl AuthRequest {
    /// Decodes a peer's authentication request from the official wire format.
    ///
    /// # Errors
    /// [`PeerMessageError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, PeerMessageError> {
        let reader = &mut ByteReader::new(bytes);
        Ok(Self { status: StatusMessage::read(reader)?, challenge: reader.field()? })
    }
}

impl AuthResponse {
    pub fn encode(&self) -> Vec<u8> {
        [&self.status.encode()[..], &self.signature.to_wire68()].concat()
    }

    /// Decodes a peer's authentication response from the official wire format.
    ///
    /// # Errors
    /// [`PeerMessageError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, PeerMessageError> {
        let reader = &mut ByteReader::new(bytes);
        Ok(Self { status: StatusMessage::read(reader)?, signature: read_signature(reader)? })
    }
}

impl BlockTxsRequest {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = self.archive.to_be_bytes().to_vec();
        write_hashes(&self.tx_hashes, &mut bytes);
        self.wanted.write(&mut bytes);
        bytes
    }

    /// Decodes a peer's request for a block's transactions from the official wire format.
    ///
    /// # Errors
    /// [`PeerMessageError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, PeerMessageError> {
        let reader = &mut ByteReader::new(bytes);
        Ok(Self { archive: reader.field()?, tx_hashes: read_hashes(reader)?, wanted: BitVector::read(reader)? })
    }
}

impl BlockTxsResponse {
    /// Encodes a response from transactions that are already serialized.
    pub fn encode(archive: Fr, bodies: &[Vec<u8>], available: &BitVector) -> Vec<u8> {
        let mut bytes = [&archive.to_be_bytes()[..], &encode_tx_response(bodies)].concat();
        available.write(&mut bytes);
        bytes
    }

    /// Decodes a peer's response with a block's transactions. Like official nodes, it accepts non-canonical encodings of the
    /// transactions.
    ///
    /// # Errors
    /// [`PeerMessageError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, PeerMessageError> {
        let reader = &mut ByteReader::tolerant(bytes);
        Ok(Self { archive: reader.field()?, txs: read_txs(reader)?, available: BitVector::read(reader)? })
    }
}

/// Decodes a request of the `tx` request-response protocol, which is a list of transaction hashes.
///
/// # Errors
/// [`PeerMessageError`].
pub fn decode_tx_request(bytes: &[u8]) -> Result<Vec<Fr>, PeerMessageError> {
    Ok(read_hashes(&mut ByteReader::new(bytes))?)
}

/// Encodes a response of the `tx` request-response protocol, from transactions that are already serialized.
pub fn encode_tx_response(bodies: &[Vec<u8>]) -> Vec<u8> {
    [wire_count(bodies.len()).to_vec(), bodies.concat()].concat()
}

impl BitVector {
    pub fn bits(&self) -> &[bool] {
        &self.0
    }

    /// Reads the number of bits, followed by the packed bits. Each byte starts with its least significant bit.
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, ByteReadError> {
        let length = reader.count(MAX_TX_HASHES)?;
        let bytes = reader.take(length.div_ceil(8))?;
        Ok((0..length).map(|index| (bytes[index / 8] >> (index % 8)) & 1 == 1).collect())
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(wire_count(self.0.len()));
        bytes.extend(self.0.chunks(8).map(|bits| bits.iter().rev().fold(0, |byte, bit| (byte << 1) | u8::from(*bit))));
    }
}

impl FromIterator<bool> for BitVector {
    fn from_iter<I: IntoIterator<Item = bool>>(bits: I) -> Self {
        Self(bits.into_iter().collect())
    }
}

fn read_text(reader: &mut ByteReader<'_>, limit: usize) -> Result<String, ByteReadError> {
    let length = reader.count(limit)?;
    Ok(String::from_utf8_lossy(reader.take(length)?).into_owned())
}
