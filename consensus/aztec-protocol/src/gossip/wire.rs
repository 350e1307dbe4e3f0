//! Encodes and decodes proposals and attestations in the official wire format.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/p2p/{block_proposal,checkpoint_proposal,checkpoint_attestation,signed_txs}.ts`.

use alloy_primitives::I256;

use super::{Attestation, BlockProposal, CheckpointProposal, CheckpointSignedFields, ConsensusMessage, EmbeddedTxs, GossipTopic};
use crate::bytes::{ByteReadError, ByteReader, wire_count, wire_u32};
use crate::field::{FIELD_BYTES, Fr};
use crate::header::{BLOCK_HEADER_BYTES, BlockHeader, CHECKPOINT_HEADER_BYTES, CheckpointHeader, HeaderError};
use crate::payload::MAX_TX_HASHES;
use crate::signature::{Signature, SignatureError};
use crate::tx::{Tx, TxError};
use crate::units::BlockIndex;

const SIGNATURE_BYTES: usize = 68;
/// The value of the four-byte flag before an optional part of a message, when that part is left out.
const ABSENT: [u8; 4] = 0_u32.to_be_bytes();
const PRESENT: [u8; 4] = 1_u32.to_be_bytes();

/// An error from decoding a message received from a peer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerMessageError {
    /// The bytes end early, or hold an impossible value.
    #[error(transparent)]
    Read(#[from] ByteReadError),
    #[error(transparent)]
    Header(#[from] HeaderError),
    #[error(transparent)]
    Tx(#[from] TxError),
    #[error(transparent)]
    Signature(#[from] SignatureError),
    /// The topic is the transaction topic, which carries no proposals or attestations.
    #[error("the topic carries no proposal and no attestation")]
    Topic,
}

impl ConsensusMessage {
    /// Decodes a message received on `topic`, together with any transactions embedded in its block proposal.
    ///
    /// # Errors
    /// [`PeerMessageError`].
    pub fn decode(topic: GossipTopic, bytes: &[u8]) -> Result<(Self, Option<EmbeddedTxs>), PeerMessageError> {
        let reader = &mut ByteReader::tolerant(bytes);
        let message = match topic {
            GossipTopic::Tx => return Err(PeerMessageError::Topic),
            GossipTopic::BlockProposal => Self::Block(read_block(reader, None)?),
            GossipTopic::CheckpointProposal => {
                let (terms, signature) = (read_terms(reader)?, read_signature(reader)?);
                let last_block = (reader.u32()? != 0).then(|| read_block(reader, Some(&terms))).transpose()?;
                Self::Checkpoint(CheckpointProposal { terms, signature, last_block })
            }
            GossipTopic::CheckpointAttestation => {
                let terms = read_terms(reader)?;
                Self::Attestation(Attestation {
                    terms,
                    signature: read_signature(reader)?,
                    proposer_signature: read_signature(reader)?,
                })
            }
        };
        let has_txs = message.block().is_some() && !reader.is_empty() && reader.u32()? != 0;
        let embedded =
            if has_txs { Some(EmbeddedTxs { txs: read_txs(reader)?, signature: read_signature(reader)? }) } else { None };
        Ok((message, embedded))
    }

    /// Encodes the message in the official wire format. No transactions are attached to a proposal, although the format allows
    /// that.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self {
            Self::Block(block) => write_block(block, &[block.in_hash, block.archive], &mut bytes),
            Self::Checkpoint(CheckpointProposal { terms, signature, last_block }) => {
                write_terms(terms, &mut bytes);
                bytes.extend(signature.to_wire68());
                bytes.extend(if last_block.is_some() { PRESENT } else { ABSENT });
                if let Some(block) = last_block {
                    write_block(block, &[], &mut bytes);
                }
            }
            Self::Attestation(Attestation { terms, signature, proposer_signature }) => {
                write_terms(terms, &mut bytes);
                bytes.extend(signature.to_wire68());
                bytes.extend(proposer_signature.to_wire68());
            }
        }
        bytes
    }
}

/// Reads a block proposal. A block embedded in a checkpoint proposal omits `in_hash` and `archive`, which are then taken from
/// `checkpoint`.
fn read_block(
    reader: &mut ByteReader<'_>,
    checkpoint: Option<&CheckpointSignedFields>,
) -> Result<BlockProposal, PeerMessageError> {
    let header = BlockHeader::from_bytes(reader.take(BLOCK_HEADER_BYTES)?)?;
    let index = BlockIndex::new(reader.u32()?.into());
    let (in_hash, archive) = match checkpoint {
        Some(terms) => (terms.header.in_hash, terms.archive),
        None => (reader.field()?, reader.field()?),
    };
    let signature = read_signature(reader)?;
    Ok(BlockProposal { header, index, in_hash, archive, tx_hashes: read_hashes(reader)?, signature })
}

fn write_block(block: &BlockProposal, own_roots: &[Fr], bytes: &mut Vec<u8>) {
    bytes.extend(block.header.to_bytes());
    bytes.extend(wire_u32(block.index.get()));
    bytes.extend(own_roots.iter().flat_map(Fr::to_be_bytes));
    bytes.extend(block.signature.to_wire68());
    write_hashes(&block.tx_hashes, bytes);
    bytes.extend(ABSENT);
}

fn read_terms(reader: &mut ByteReader<'_>) -> Result<CheckpointSignedFields, PeerMessageError> {
    let header = CheckpointHeader::from_bytes(reader.take(CHECKPOINT_HEADER_BYTES)?)?;
    Ok(CheckpointSignedFields {
        header,
        archive: reader.field()?,
        fee_asset_price_modifier: I256::from_be_bytes(reader.array::<32>()?),
    })
}

fn write_terms(terms: &CheckpointSignedFields, bytes: &mut Vec<u8>) {
    bytes.extend(terms.header.to_bytes());
    bytes.extend(terms.archive.to_be_bytes());
    bytes.extend(terms.fee_asset_price_modifier.to_be_bytes::<32>());
}

pub(crate) fn read_signature(reader: &mut ByteReader<'_>) -> Result<Signature, PeerMessageError> {
    Ok(Signature::from_wire68(reader.take(SIGNATURE_BYTES)?)?)
}

/// Reads a list of transaction hashes. The declared count is checked against the remaining input before any memory is allocated.
pub(crate) fn read_hashes(reader: &mut ByteReader<'_>) -> Result<Vec<Fr>, ByteReadError> {
    let count = reader.count(MAX_TX_HASHES)?;
    let (words, _) = reader.take(count * FIELD_BYTES)?.as_chunks::<FIELD_BYTES>();
    Ok(words.iter().map(Fr::from_be_bytes).collect::<Result<_, _>>()?)
}

pub(crate) fn write_hashes(hashes: &[Fr], bytes: &mut Vec<u8>) {
    bytes.extend(wire_count(hashes.len()));
    bytes.extend(hashes.iter().flat_map(Fr::to_be_bytes));
}

pub(crate) fn read_txs(reader: &mut ByteReader<'_>) -> Result<Vec<Tx>, PeerMessageError> {
    (0..reader.count(MAX_TX_HASHES)?).map(|_| Ok(Tx::read(reader)?)).collect()
}
