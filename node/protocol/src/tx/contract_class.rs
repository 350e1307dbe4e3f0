//! Contract classes: code and its id, as the log of its publication has them.

use crate::field::{FIELD_BYTES, Fr};
use crate::hash::{poseidon2_hash, poseidon2_hash_with_separator};

/// Separator of a class id (`CONTRACT_CLASS_ID`). Source: npm @aztec/constants 4.1.2.
const CONTRACT_CLASS_ID: u32 = 3_923_495_515;

/// Separator of a bytecode commitment (`PUBLIC_BYTECODE`), in whose upper half the length stands.
const PUBLIC_BYTECODE: u64 = 260_313_585;

/// Address of the protocol contract that publishes classes. Source: npm @aztec/constants 4.1.2.
pub const CONTRACT_CLASS_REGISTRY: Fr = Fr::from_u64(3);

/// First field of a publication (`CONTRACT_CLASS_PUBLISHED_MAGIC_VALUE`).
const PUBLISHED: &str = "0x20f5895a4e837356c2d551743df6bf642756dcd93cd31cbd37c556c90bf7f244";

/// Fields before the bytecode: magic value, id, version, artifact hash, root of the private functions, length in bytes.
const HEAD_FIELDS: usize = 6;

/// The only version there is.
const VERSION: Fr = Fr::from_u64(1);

/// Bytes of code in a field.
const CHUNK_BYTES: usize = FIELD_BYTES - 1;

/// The longest bytecode with a commitment: one field less than `MAX_PACKED_PUBLIC_BYTECODE_SIZE_IN_FIELDS`, which counts its length.
const MAX_BYTECODE_BYTES: usize = 2999 * CHUNK_BYTES;

/// A contract class with public code.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/contract/interfaces/contract_class.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContractClass {
    /// Hash of the other fields.
    pub id: Fr,
    /// Hash of the whole artifact.
    pub artifact_hash: Fr,
    /// Root over the private functions.
    pub private_functions_root: Fr,
    /// The code of all public functions.
    pub packed_bytecode: Vec<u8>,
}

/// Why a log publishes no class, although it says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContractClassError {
    /// More code than a class may have.
    #[error("bytecode exceeds {MAX_BYTECODE_BYTES} bytes")]
    BytecodeTooLong,
    /// The id is that of another class.
    #[error("contract class {claimed} has the id {computed}")]
    Id {
        /// The id in the log.
        claimed: Fr,
        /// The id of the class in the log.
        computed: Fr,
    },
    /// A version that does not exist.
    #[error("contract class version {0}, expected 1")]
    Version(Fr),
}

impl ContractClass {
    /// The class that a contract class log publishes; `None` if it publishes none. Fields that are not given are zero.
    ///
    /// # Errors
    /// [`ContractClassError`] if it is the log of a publication, but not of a class.
    ///
    /// Source: npm @aztec/protocol-contracts 4.1.2, `src/class-registry/contract_class_published_event.ts`.
    pub fn from_log(contract_address: Fr, fields: &[Fr]) -> Result<Option<Self>, ContractClassError> {
        let published = PUBLISHED.parse().expect("the magic value is a field element");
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

    /// Reads a log that [`Self::from_log`] has accepted before. It does not hash the code again, which takes up to 1,000 permutations.
    ///
    /// # Errors
    /// [`ContractClassError::BytecodeTooLong`].
    pub fn from_checked_log(fields: &[Fr]) -> Result<Self, ContractClassError> {
        let field = |index: usize| fields.get(index).copied().unwrap_or_default();
        let [id, artifact_hash, private_functions_root, length] = [1, 3, 4, 5].map(field);
        let packed_bytecode = read_bytecode(fields.get(HEAD_FIELDS..).unwrap_or_default(), length)?;
        Ok(Self { id, artifact_hash, private_functions_root, packed_bytecode })
    }

    /// The id that the class has by its contents.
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

/// Commitment to public bytecode: a hash over its length and its chunks of 31 bytes.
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

/// The code behind the head of a log.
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
