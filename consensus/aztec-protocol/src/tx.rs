//! Defines a transaction as wallets submit it and peers relay it, with its hash and the contracts that it publishes.

mod calldata;
mod contract_class;
mod contract_instance;
mod contract_update;
#[cfg(test)]
mod fuzz;
mod gas;
mod grumpkin;
mod hash;
mod json;
mod kernel_output;
mod padded;
mod public_part;
mod side_effects;
mod wire;

pub use calldata::Calldata;
pub use contract_class::{CONTRACT_CLASS_REGISTRY, ContractClass, ContractClassError, bytecode_commitment};
pub use contract_instance::{ContractInstance, ContractInstanceError, PublicKeys};
pub use contract_update::ContractUpdate;
pub use gas::{FeeTooLow, Gas, GasSettings};
pub use grumpkin::Point;
pub use hash::TxHash;
pub use kernel_output::{KernelEnd, KernelOutput, TxConstants};
pub use padded::{Padded, TooManyItems};
pub use public_part::{MAX_PUBLIC_CALLS, PhaseInput, PublicCallRequest, PublicPart};
pub use side_effects::{
    ContractClassLogHash, L2ToL1Message, MAX_CONTRACT_CLASS_LOGS, MAX_L2_TO_L1_MESSAGES, MAX_NOTE_HASHES, MAX_NULLIFIERS,
    MAX_PRIVATE_LOGS, PRIVATE_LOG_FIELDS, PrivateLog, SideEffects,
};

use alloy_primitives::{B256, b256};

use self::wire::TxEncoding;
use crate::bytes::{ByteReadError, ByteReader};
use crate::field::{FIELD_BYTES, Fr};
use crate::hash::poseidon2_hash;
use crate::header::HeaderError;

/// The Merkle root over the verification keys of the protocol circuits in 4.1.2. Source: npm @aztec/noir-protocol-circuits-types
/// 4.1.2, `getVKTreeRoot()`.
pub const VK_TREE_ROOT: B256 = b256!("1dd2644a17d1ddd8831287a78c5a1033b7ae35cdf2a3db833608856c062fc2ba");

/// Hash of the protocol contracts of 4.1.2. Source: npm @aztec/protocol-contracts 4.1.2, `src/protocol_contract_data.ts`.
pub const PROTOCOL_CONTRACTS_HASH: B256 = b256!("2672340d9a0107a7b81e6d10d25b854debe613f3272e8738e8df0ca2ff297141");

/// The maximum size of a serialized transaction in bytes. Source: npm @aztec/stdlib 4.1.2, `MAX_TX_SIZE_KB`.
pub const MAX_TX_BYTES: usize = 512 << 10;

/// The number of field elements in a transaction's proof.
pub const PROOF_FIELDS: usize = 1935;

/// The size of a serialized proof in bytes, including its length prefix.
const PROOF_BYTES: usize = size_of::<u32>() + PROOF_FIELDS * FIELD_BYTES;

/// The number of field elements in a contract class log, including padding.
pub const CONTRACT_CLASS_LOG_FIELDS: usize = 3023;

/// A transaction's proof as field elements, without its public inputs.
pub type Proof = Padded<Fr, PROOF_FIELDS>;

/// The content of a contract class log, as field elements.
pub type ContractClassLogFields = Padded<Fr, CONTRACT_CLASS_LOG_FIELDS>;

/// An Aztec transaction, as submitted by its sender.
///
/// Decoding does not check that the hash, the calldata and the contract class logs match `data`. They must be validated before
/// they are trusted.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/tx.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tx {
    /// The transaction hash that the sender declared. It is always correct for a transaction received over JSON-RPC, because the
    /// JSON decoder computes it.
    pub hash: TxHash,
    /// The public inputs of the transaction's proof, which describe the result of its private execution. The transaction hash
    /// covers exactly this data.
    pub data: KernelOutput,
    /// The zero-knowledge proof of the transaction's private execution.
    pub proof: Proof,
    /// The contents of the transaction's contract class logs. They are in the same order as their hashes in the proof's public
    /// inputs.
    pub contract_class_logs: Vec<ContractClassLogFields>,
    /// The calldata of the public calls. Each call refers to its calldata by hash.
    pub calldata: Vec<Calldata>,
}

/// The latest block timestamp, in Unix seconds, at which a transaction can still be included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct Expiry(u64);

/// An error from decoding a transaction from bytes or JSON.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TxError {
    #[error(transparent)]
    Read(#[from] ByteReadError),
    /// The transaction's anchor, the header of the block that it was built against, is malformed.
    #[error(transparent)]
    Anchor(#[from] HeaderError),
    /// A boolean byte is neither 0 nor 1.
    #[error("a flag is {0}, neither 0 nor 1")]
    Flag(u8),
    /// The proof does not have the fixed length of a proof. The error message copies the official node's text.
    #[error("Invalid ChonkProof length: {0}")]
    ProofLength(usize),
    /// A contract class log does not have the required fixed length. The error message copies the official node's text.
    #[error("Invalid number of fields for ContractClassLog. Expected {CONTRACT_CLASS_LOG_FIELDS}, got {0}")]
    ContractClassLogLength(usize),
    /// A list has more than 255 items, so its length does not fit in one byte.
    #[error("{count} {what} exceed 255")]
    TooMany { what: &'static str, count: usize },
}

impl Tx {
    /// Deserializes a transaction from the official format, and accepts only the canonical encoding.
    ///
    /// Official decoders ignore trailing bytes and read any non-zero flag as 1, so they accept many encodings of one transaction.
    /// This function rejects both, so that an accepted input always serializes back to the same bytes.
    ///
    /// # Errors
    /// [`TxError`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, TxError> {
        let mut reader = ByteReader::new(bytes);
        let tx = Self::read(&mut reader)?;
        reader.finish()?;
        Ok(tx)
    }

    /// Deserializes a transaction from a peer, and accepts every encoding that official nodes accept.
    ///
    /// Official nodes forward whichever encoding they receive first, so rejecting a non-canonical encoding would penalize an
    /// honest peer.
    ///
    /// # Errors
    /// [`TxError`].
    pub fn from_peer_bytes(bytes: &[u8]) -> Result<Self, TxError> {
        Self::read(&mut ByteReader::tolerant(bytes))
    }

    pub(crate) fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self {
            hash: TxHash::new(reader.field()?),
            data: KernelOutput::read(reader)?,
            proof: read_proof(reader)?,
            contract_class_logs: (0..reader.byte()?).map(|_| Padded::read(reader)).collect::<Result<_, TxError>>()?,
            calldata: (0..reader.byte()?).map(|_| Calldata::read(reader)).collect::<Result<_, TxError>>()?,
        })
    }

    /// Serializes the transaction in the official format.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.size());
        self.hash.get().write(&mut bytes);
        self.data.write(&mut bytes);
        write_proof(&self.proof, &mut bytes);
        bytes.push(count_byte(self.contract_class_logs.len()));
        self.contract_class_logs.iter().for_each(|log| log.write(&mut bytes));
        bytes.push(count_byte(self.calldata.len()));
        self.calldata.iter().for_each(|calldata| calldata.write(&mut bytes));
        bytes
    }

    pub fn size(&self) -> usize {
        let logs = self.contract_class_logs.len() * CONTRACT_CLASS_LOG_FIELDS * FIELD_BYTES;
        let calldata: usize = self.calldata.iter().map(Calldata::size).sum();
        FIELD_BYTES + self.data.size() + PROOF_BYTES + 1 + logs + 1 + calldata
    }

    /// Returns the calldata whose declared hash is `hash`, or an empty slice if there is none. If several entries declare that
    /// hash, the last entry is used.
    pub fn calldata_of(&self, hash: Fr) -> &[Fr] {
        self.calldata.iter().rfind(|calldata| calldata.hash == hash).map_or(&[], |calldata| &calldata.values)
    }
}

impl ContractClassLogFields {
    /// Computes the hash by which the transaction's proof refers to this log. The hash covers the log padded to its full length.
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/logs/contract_class_log.ts`.
    pub fn hash(&self) -> Fr {
        let mut fields = Vec::with_capacity(CONTRACT_CLASS_LOG_FIELDS);
        self.push_fields(&mut fields);
        poseidon2_hash(&fields)
    }
}

impl Expiry {
    pub const fn new(timestamp: u64) -> Self {
        Self(timestamp)
    }

    /// Returns the expiry as a Unix time in seconds.
    pub const fn timestamp(self) -> u64 {
        self.0
    }

    /// Checks whether a block with this `timestamp` is too late to include the transaction.
    pub const fn is_past(self, timestamp: u64) -> bool {
        self.0 < timestamp
    }
}

fn read_proof(reader: &mut ByteReader<'_>) -> Result<Proof, TxError> {
    let count = usize::try_from(reader.u32()?).unwrap_or(usize::MAX);
    if count == PROOF_FIELDS { Padded::read(reader) } else { Err(TxError::ProofLength(count)) }
}

fn write_proof(proof: &Proof, bytes: &mut Vec<u8>) {
    bytes.extend(u32::try_from(PROOF_FIELDS).unwrap_or(u32::MAX).to_be_bytes());
    proof.write(bytes);
}

/// Converts a list's length to the one-byte count that precedes it in a serialized transaction. The lists of a decoded
/// transaction always fit. A longer list, constructed in code, gets the count 255, and decoding then rejects the bytes.
fn count_byte(count: usize) -> u8 {
    u8::try_from(count).unwrap_or(u8::MAX)
}
