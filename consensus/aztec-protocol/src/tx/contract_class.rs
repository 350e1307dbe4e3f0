//! Parses a contract class (bytecode and its id) from the log that publishes the class.

use crate::field::{FIELD_BYTES, Fr};
use crate::hash::{poseidon2_hash, poseidon2_hash_with_separator};

/// The hash domain separator for a contract class id. Source: npm @aztec/constants 4.1.2, `CONTRACT_CLASS_ID`.
const CONTRACT_CLASS_ID: u32 = 3_923_495_515;

/// The hash domain separator for a bytecode commitment (`PUBLIC_BYTECODE`). The bytecode's length is added to it, shifted left by
/// 32 bits.
const PUBLIC_BYTECODE: u64 = 260_313_585;

/// Address of the protocol contract that publishes classes. Source: npm @aztec/constants 4.1.2.
pub const CONTRACT_CLASS_REGISTRY: Fr = Fr::from_u64(3);

/// The first field of a log that publishes a contract class (`CONTRACT_CLASS_PUBLISHED_MAGIC_VALUE`).
const CLASS_PUBLISHED_MAGIC: &str = "0x20f5895a4e837356c2d551743df6bf642756dcd93cd31cbd37c556c90bf7f244";

/// The number of log fields before the bytecode. They hold the magic value, class id, version, artifact hash, root of the private
/// functions and bytecode length in bytes.
const HEAD_FIELDS: usize = 6;

/// The version number of the contract class format. No other version exists.
const VERSION: Fr = Fr::from_u64(1);

/// The number of bytecode bytes packed into each field element.
const CHUNK_BYTES: usize = FIELD_BYTES - 1;

/// The maximum bytecode size in bytes. It is one field less than the official `MAX_PACKED_PUBLIC_BYTECODE_SIZE_IN_FIELDS`,
/// because that limit includes a length field.
const MAX_BYTECODE_BYTES: usize = 2999 * CHUNK_BYTES;

/// A contract class, which is the code that contract instances share, including its public bytecode.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/contract/interfaces/contract_class.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContractClass {
    /// The class id, which is a hash of the artifact hash, the root of the private functions and the public bytecode.
    pub id: Fr,
    /// The hash of the contract's artifact, which is the compiler's complete output.
    pub artifact_hash: Fr,
    /// The Merkle root over the class's private functions.
    pub private_functions_root: Fr,
    /// The AVM bytecode of all of the class's public functions.
    pub packed_bytecode: Vec<u8>,
}

/// An error from parsing a log that is marked as publishing a contract class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContractClassError {
    #[error("bytecode exceeds {MAX_BYTECODE_BYTES} bytes")]
    BytecodeTooLong,
    /// The class id in the log does not match the class's contents.
    #[error("the contract class declares the id {claimed}, but its contents give {computed}")]
    Id {
        /// The class id that the publishing log states.
        claimed: Fr,
        /// The class id computed from the contents of the publishing log.
        computed: Fr,
    },
    /// The log states an unknown contract class version.
    #[error("contract class version {0}, expected 1")]
    Version(Fr),
}

impl ContractClass {
    /// Parses the class that a contract class log publishes, or returns `None` if the log is not a class publication. Missing
    /// trailing fields are read as zero.
    ///
    /// # Errors
    /// [`ContractClassError`] if the log is marked as a publication but does not hold a valid class.
    ///
    /// Source: npm @aztec/protocol-contracts 4.1.2, `src/class-registry/contract_class_published_event.ts`.
    pub fn from_log(contract_address: Fr, fields: &[Fr]) -> Result<Option<Self>, ContractClassError> {
        let published = CLASS_PUBLISHED_MAGIC.parse().expect("the magic value is a field element");
        if contract_address != CONTRACT_CLASS_REGISTRY || fields.first() != Some(&published) {
            return Ok(None);
        }
        let class = Self::from_checked_log(fields)?;
        let (id, version) = (class.id, fields.get(2).copied().unwrap_or_default());
        let computed = class.compute_id()?;
        if computed != id {
            return Err(ContractClassError::Id { claimed: id, computed });
        }
        if version == VERSION { Ok(Some(class)) } else { Err(ContractClassError::Version(version)) }
    }

    /// Parses a log that [`Self::from_log`] has already accepted. It skips hashing the bytecode, which takes up to 1,000
    /// Poseidon2 permutations.
    ///
    /// # Errors
    /// [`ContractClassError::BytecodeTooLong`].
    pub fn from_checked_log(fields: &[Fr]) -> Result<Self, ContractClassError> {
        let field = |index: usize| fields.get(index).copied().unwrap_or_default();
        let [id, artifact_hash, private_functions_root, length] = [1, 3, 4, 5].map(field);
        let packed_bytecode = read_bytecode(fields.get(HEAD_FIELDS..).unwrap_or_default(), length)?;
        Ok(Self { id, artifact_hash, private_functions_root, packed_bytecode })
    }

    /// Computes the class id from the class's contents.
    ///
    /// # Errors
    /// [`ContractClassError::BytecodeTooLong`].
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/contract/contract_class_id.ts`.
    pub fn compute_id(&self) -> Result<Fr, ContractClassError> {
        let commitment = bytecode_commitment(&self.packed_bytecode)?;
        Ok(poseidon2_hash_with_separator(&[self.artifact_hash, self.private_functions_root, commitment], CONTRACT_CLASS_ID))
    }
}

/// Computes the commitment to public bytecode, which is a hash of its length and its 31-byte chunks.
///
/// # Errors
/// [`ContractClassError::BytecodeTooLong`].
///
/// Source: npm @aztec/stdlib 4.1.2, `src/contract/contract_class_id.ts`, `src/abi/buffer.ts`.
pub fn bytecode_commitment(bytecode: &[u8]) -> Result<Fr, ContractClassError> {
    let length = u32::try_from(bytecode.len()).ok().filter(|_| bytecode.len() <= MAX_BYTECODE_BYTES);
    let length = length.ok_or(ContractClassError::BytecodeTooLong)?;
    let chunk = |bytes: &[u8]| {
        let mut tail = [0; CHUNK_BYTES];
        tail[..bytes.len()].copy_from_slice(bytes);
        Fr::from_31_bytes(&tail)
    };
    let separator = Fr::from_u64(PUBLIC_BYTECODE + (u64::from(length) << 32));
    let inputs: Vec<Fr> = std::iter::once(separator).chain(bytecode.chunks(CHUNK_BYTES).map(chunk)).collect();
    Ok(poseidon2_hash(&inputs))
}

/// Unpacks `length` bytes of bytecode from the fields that follow the log's header.
fn read_bytecode(chunks: &[Fr], length: Fr) -> Result<Vec<u8>, ContractClassError> {
    let length = length.to_u64().and_then(|length| usize::try_from(length).ok()).filter(|length| *length <= MAX_BYTECODE_BYTES);
    let length = length.ok_or(ContractClassError::BytecodeTooLong)?;
    let mut bytecode = Vec::with_capacity(length.next_multiple_of(CHUNK_BYTES));
    for chunk in chunks.iter().take(length.div_ceil(CHUNK_BYTES)) {
        bytecode.extend_from_slice(&chunk.to_be_bytes()[1..]);
    }
    bytecode.resize(length, 0);
    Ok(bytecode)
}
