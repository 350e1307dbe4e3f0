//! A transaction as wallets send it and peers pass it on, its hash, and the contracts that it publishes.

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
pub use padded::{Padded, TooWide};
pub use public_part::{MAX_PUBLIC_CALLS, PhaseInput, PublicCallRequest, PublicPart};
pub use side_effects::{
    ContractClassLogHash, L2ToL1Message, MAX_CONTRACT_CLASS_LOGS, MAX_L2_TO_L1_MESSAGES, MAX_NOTE_HASHES, MAX_NULLIFIERS,
    MAX_PRIVATE_LOGS, PRIVATE_LOG_FIELDS, PrivateLog, SideEffects,
};

use alloy_primitives::{B256, b256};

use self::wire::Wire;
use crate::bytes::{ReadError, Reader};
use crate::field::{FIELD_BYTES, Fr};
use crate::hash::poseidon2_hash;
use crate::header::HeaderError;

/// Root of the verification keys of 4.1.2. Source: npm @aztec/noir-protocol-circuits-types 4.1.2, `getVKTreeRoot()`.
pub const VK_TREE_ROOT: B256 = b256!("1dd2644a17d1ddd8831287a78c5a1033b7ae35cdf2a3db833608856c062fc2ba");

/// Hash of the protocol contracts of 4.1.2. Source: npm @aztec/protocol-contracts 4.1.2, `src/protocol_contract_data.ts`.
pub const PROTOCOL_CONTRACTS_HASH: B256 = b256!("2672340d9a0107a7b81e6d10d25b854debe613f3272e8738e8df0ca2ff297141");

/// The most bytes of a transaction. Source: npm @aztec/stdlib 4.1.2, `MAX_TX_SIZE_KB`.
pub const MAX_TX_BYTES: usize = 512 << 10;

/// Fields of a proof.
pub const PROOF_FIELDS: usize = 1935;

/// Bytes of a proof and the count before it.
const PROOF_BYTES: usize = size_of::<u32>() + PROOF_FIELDS * FIELD_BYTES;

/// Fields of a contract class log at its full width.
pub const CONTRACT_CLASS_LOG_FIELDS: usize = 3023;

/// Fields of a transaction's proof, without its public inputs.
pub type Proof = Padded<Fr, PROOF_FIELDS>;

/// Fields of a contract class log.
pub type ContractClassLogFields = Padded<Fr, CONTRACT_CLASS_LOG_FIELDS>;

/// A transaction.
///
/// Its parts are as the sender gave them: whether hash, calldata and class logs belong to `data` is not known before it was validated.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/tx.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tx {
    /// The hash that the sender claims. Whatever comes by JSON-RPC has the right one: it is computed there.
    pub hash: TxHash,
    /// Public inputs of the proof.
    pub data: KernelOutput,
    /// The proof.
    pub proof: Proof,
    /// Fields of the contract class logs, in the order of their hashes in `data`.
    pub contract_class_logs: Vec<ContractClassLogFields>,
    /// Calldata of the public calls, found by hash.
    pub calldata: Vec<Calldata>,
}

/// The last second whose block can include a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct Expiry(u64);

/// Why bytes or text are no transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TxError {
    /// The bytes cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The anchor is no block header.
    #[error(transparent)]
    Anchor(#[from] HeaderError),
    /// A flag that is neither 0 nor 1.
    #[error("a flag is {0}, neither 0 nor 1")]
    Flag(u8),
    /// The proof has another length than all proofs have. In official words.
    #[error("Invalid ChonkProof length: {0}")]
    ProofLength(usize),
    /// A contract class log has another length than all of them have. In official words.
    #[error("Invalid number of fields for ContractClassLog. Expected {CONTRACT_CLASS_LOG_FIELDS}, got {0}")]
    ContractClassLogLength(usize),
    /// A list is longer than its one byte of length can say.
    #[error("{count} {what} exceed 255")]
    TooMany {
        /// What the list holds.
        what: &'static str,
        /// How many.
        count: usize,
    },
}

impl Tx {
    /// Reads the official serialisation; nothing may follow.
    ///
    /// Official readers ignore what follows and take every flag that is not 0 for 1, so that one transaction has many spellings there.
    /// Here it has one: what is read is written as the same bytes.
    ///
    /// # Errors
    /// [`TxError`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, TxError> {
        let mut reader = Reader::new(bytes);
        let tx = Self::read(&mut reader)?;
        reader.finish()?;
        Ok(tx)
    }

    /// Reads a peer's transaction in any spelling that official nodes accept.
    ///
    /// They forward the first spelling that they hear, so refusing one would punish an honest peer.
    ///
    /// # Errors
    /// [`TxError`].
    pub fn from_peer_bytes(bytes: &[u8]) -> Result<Self, TxError> {
        Self::read(&mut Reader::tolerant(bytes))
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, TxError> {
        Ok(Self {
            hash: TxHash::new(reader.field()?),
            data: KernelOutput::read(reader)?,
            proof: read_proof(reader)?,
            contract_class_logs: (0..reader.byte()?).map(|_| Padded::read(reader)).collect::<Result<_, TxError>>()?,
            calldata: (0..reader.byte()?).map(|_| Calldata::read(reader)).collect::<Result<_, TxError>>()?,
        })
    }

    /// The official serialisation.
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

    /// Bytes of the official serialisation.
    pub fn size(&self) -> usize {
        let logs = self.contract_class_logs.len() * CONTRACT_CLASS_LOG_FIELDS * FIELD_BYTES;
        let calldata: usize = self.calldata.iter().map(Calldata::size).sum();
        FIELD_BYTES + self.data.size() + PROOF_BYTES + 1 + logs + 1 + calldata
    }

    /// The values whose hash is claimed to be `hash`; none if nobody claims it. Of two claims the later one counts.
    pub fn calldata_of(&self, hash: Fr) -> &[Fr] {
        self.calldata.iter().rfind(|calldata| calldata.hash == hash).map_or(&[], |calldata| &calldata.values)
    }
}

impl ContractClassLogFields {
    /// The log's hash, by which the kernels know it: it covers the full width.
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/logs/contract_class_log.ts`.
    pub fn hash(&self) -> Fr {
        let mut fields = Vec::with_capacity(CONTRACT_CLASS_LOG_FIELDS);
        self.push_fields(&mut fields);
        poseidon2_hash(&fields)
    }
}

impl Expiry {
    /// Wraps a time in seconds.
    pub const fn new(timestamp: u64) -> Self {
        Self(timestamp)
    }

    /// The time in seconds.
    pub const fn timestamp(self) -> u64 {
        self.0
    }

    /// Whether a block of this time comes too late.
    pub const fn is_past(self, timestamp: u64) -> bool {
        self.0 < timestamp
    }
}

fn read_proof(reader: &mut Reader<'_>) -> Result<Proof, TxError> {
    let count = usize::try_from(reader.u32()?).unwrap_or(usize::MAX);
    if count == PROOF_FIELDS { Padded::read(reader) } else { Err(TxError::ProofLength(count)) }
}

fn write_proof(proof: &Proof, bytes: &mut Vec<u8>) {
    bytes.extend(u32::try_from(PROOF_FIELDS).unwrap_or(u32::MAX).to_be_bytes());
    proof.write(bytes);
}

/// A count that both ways of reading have bounded; a transaction made by hand can exceed it, and is then written as one that is refused.
fn count_byte(count: usize) -> u8 {
    u8::try_from(count).unwrap_or(u8::MAX)
}
