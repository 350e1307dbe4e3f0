//! Defines the public inputs of a transaction's proof. They are the output of the last private kernel, the circuit that proves
//! the transaction's private execution.

use super::wire::TxEncoding;
use super::{ContractClassLogHash, Expiry, Gas, GasSettings, PrivateLog, PublicPart, SideEffects, TxError, TxHash};
use crate::bytes::ByteReader;
use crate::field::Fr;
use crate::hash::poseidon2_hash_with_separator;
use crate::header::BlockHeader;

/// The hash domain separator for a transaction without public calls. Source: npm @aztec/constants 4.1.2, `PRIVATE_TX_HASH`.
const PRIVATE_TX_HASH: u32 = 1_971_680_439;

/// The hash domain separator for a transaction with public calls (`PUBLIC_TX_HASH`).
const PUBLIC_TX_HASH: u32 = 1_630_108_851;

/// The serialized size of a `KernelOutput` without public calls, in bytes.
const ROLLUP_BYTES: usize = 38_557;

/// The serialized size of a `KernelOutput` with public calls, in bytes.
const PUBLIC_BYTES: usize = 82_722;

/// The public inputs of a transaction's proof, which describe the result of its private execution. The transaction hash covers
/// exactly this data.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/kernel/private_kernel_tail_circuit_public_inputs.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KernelOutput {
    /// The block, chain and gas settings against which the private functions ran.
    pub constants: TxConstants,
    /// The gas used by private execution, as counted by the proof's circuits. It includes the full gas limit of the teardown
    /// call, if there is such a call.
    pub gas_used: Gas,
    /// The address whose balance of fee juice (the fee asset) pays for the transaction.
    pub fee_payer: Fr,
    /// The latest block timestamp at which the transaction can be included.
    pub expiry: Expiry,
    /// The side effects of the private functions, and any public calls that they requested.
    pub end: KernelEnd,
}

/// The values that stay constant throughout a transaction's execution.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/tx_constant_data.ts`, `src/tx/tx_context.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TxConstants {
    /// Header of the block whose state the private functions read.
    pub anchor: BlockHeader,
    pub chain_id: Fr,
    pub rollup_version: Fr,
    /// The gas limits and maximum gas prices that the sender set.
    pub gas_settings: GasSettings,
    /// The Merkle root over the verification keys of the protocol's circuits.
    pub vk_tree_root: Fr,
    /// The hash that identifies the set of protocol contracts against which the transaction was built.
    pub protocol_contracts_hash: Fr,
}

/// The result of a transaction's private execution. The variant depends on whether public calls follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KernelEnd {
    /// The transaction has no public calls, so its side effects are final and go directly to the rollup circuits.
    Rollup(Box<SideEffects>),
    /// The transaction has public calls that must still be executed.
    Public(Box<PublicPart>),
}

impl KernelOutput {
    /// Deserializes the output from the official format, and rejects trailing bytes.
    ///
    /// # Errors
    /// [`TxError`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, TxError> {
        let mut reader = ByteReader::new(bytes);
        let output = Self::read(&mut reader)?;
        reader.finish()?;
        Ok(output)
    }

    /// Serializes the output in the official format.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.size());
        self.write(&mut bytes);
        bytes
    }

    pub const fn size(&self) -> usize {
        match self.end {
            KernelEnd::Rollup(_) => ROLLUP_BYTES,
            KernelEnd::Public(_) => PUBLIC_BYTES,
        }
    }

    /// Returns the public inputs as field elements, in the order that the proof uses. There are 1281 for a transaction without
    /// public calls, and 2784 for a transaction with public calls.
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/kernel/private_to_rollup_kernel_circuit_public_inputs.ts`,
    /// `src/kernel/private_to_public_kernel_circuit_public_inputs.ts`.
    pub fn to_fields(&self) -> Vec<Fr> {
        let mut fields = Vec::new();
        self.push_fields(&mut fields);
        fields
    }

    /// Computes the transaction hash. This takes 428 Poseidon2 permutations for a transaction without public calls, and 929 for a
    /// transaction with public calls.
    pub fn tx_hash(&self) -> TxHash {
        let separator = match self.end {
            KernelEnd::Rollup(_) => PRIVATE_TX_HASH,
            KernelEnd::Public(_) => PUBLIC_TX_HASH,
        };
        TxHash::new(poseidon2_hash_with_separator(&self.to_fields(), separator))
    }

    /// Returns the nullifiers from private execution, skipping zero padding.
    pub fn nullifiers(&self) -> impl Iterator<Item = Fr> {
        self.side_effects().flat_map(SideEffects::nullifiers)
    }

    /// Returns the non-empty private logs.
    pub fn private_logs(&self) -> impl Iterator<Item = &PrivateLog> {
        self.side_effects().flat_map(SideEffects::private_logs)
    }

    /// Returns the hashes of the contract class logs, skipping zero padding.
    pub fn contract_class_logs(&self) -> impl Iterator<Item = &ContractClassLogHash> {
        self.side_effects().flat_map(SideEffects::contract_class_logs)
    }

    /// Returns the side effects of the private functions. If the transaction has public calls, the non-revertible effects come
    /// first, followed by the revertible effects.
    fn side_effects(&self) -> impl Iterator<Item = &SideEffects> {
        let (first, second) = match &self.end {
            KernelEnd::Rollup(side_effects) => (&**side_effects, None),
            KernelEnd::Public(part) => (&part.non_revertible.side_effects, Some(&part.revertible.side_effects)),
        };
        std::iter::once(first).chain(second)
    }
}

impl TxEncoding for KernelOutput {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        let is_for_public = bool::read(reader)?;
        Ok(Self {
            constants: TxConstants::read(reader)?,
            gas_used: Gas::read(reader)?,
            fee_payer: reader.field()?,
            expiry: Expiry::new(reader.u64()?),
            end: if is_for_public {
                KernelEnd::Public(Box::new(PublicPart::read(reader)?))
            } else {
                KernelEnd::Rollup(Box::new(SideEffects::read(reader)?))
            },
        })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        matches!(self.end, KernelEnd::Public(_)).write(bytes);
        self.constants.write(bytes);
        self.gas_used.write(bytes);
        self.fee_payer.write(bytes);
        bytes.extend(self.expiry.timestamp().to_be_bytes());
        match &self.end {
            KernelEnd::Rollup(side_effects) => side_effects.write(bytes),
            KernelEnd::Public(part) => part.write(bytes),
        }
    }

    /// Appends the output as field elements, in the order that the circuits use. The gas used, the fee payer and the expiry come
    /// last here, but not in the byte serialization.
    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.constants.push_fields(fields);
        match &self.end {
            KernelEnd::Rollup(side_effects) => side_effects.push_fields(fields),
            KernelEnd::Public(part) => part.push_fields(fields),
        }
        self.gas_used.push_fields(fields);
        fields.extend([self.fee_payer, Fr::from_u64(self.expiry.timestamp())]);
    }
}

impl TxEncoding for TxConstants {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self {
            anchor: BlockHeader::read(reader)?,
            chain_id: reader.field()?,
            rollup_version: reader.field()?,
            gas_settings: GasSettings::read(reader)?,
            vk_tree_root: reader.field()?,
            protocol_contracts_hash: reader.field()?,
        })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.anchor.write(bytes);
        self.chain_id.write(bytes);
        self.rollup_version.write(bytes);
        self.gas_settings.write(bytes);
        self.vk_tree_root.write(bytes);
        self.protocol_contracts_hash.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.anchor.push_fields(fields);
        fields.extend([self.chain_id, self.rollup_version]);
        self.gas_settings.push_fields(fields);
        fields.extend([self.vk_tree_root, self.protocol_contracts_hash]);
    }
}
