//! Defines the side effects of a transaction's private functions.

use alloy_primitives::Address;

use super::wire::TxEncoding;
use super::{Padded, TxError};
use crate::bytes::ByteReader;
use crate::field::Fr;

pub const MAX_NOTE_HASHES: usize = 64;
pub const MAX_NULLIFIERS: usize = 64;
pub const MAX_L2_TO_L1_MESSAGES: usize = 8;
pub const MAX_PRIVATE_LOGS: usize = 64;
pub const MAX_CONTRACT_CLASS_LOGS: usize = 1;
/// The number of field elements in a private log, including padding.
pub const PRIVATE_LOG_FIELDS: usize = 16;

/// The side effects of a transaction's private functions. They are siloed, that is, tied to the address of the contract that
/// emitted them.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/kernel/private_to_rollup_accumulated_data.ts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SideEffects {
    /// The new note hashes. The kernel circuits have already made them unique by hashing each with a nonce, except for those that
    /// a public call can still revert.
    pub note_hashes: Padded<Fr, MAX_NOTE_HASHES>,
    pub nullifiers: Padded<Fr, MAX_NULLIFIERS>,
    pub l2_to_l1_messages: Padded<L2ToL1Message, MAX_L2_TO_L1_MESSAGES>,
    pub private_logs: Padded<PrivateLog, MAX_PRIVATE_LOGS>,
    /// The hashes of the logs that publish contract classes. The logs themselves are in `Tx::contract_class_logs`.
    pub contract_class_logs: Padded<ContractClassLogHash, MAX_CONTRACT_CLASS_LOGS>,
}

/// A message to L1 and the contract that sends it.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/messaging/l2_to_l1_message.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct L2ToL1Message {
    /// The L1 address to which the message is sent.
    pub recipient: Address,
    pub content: Fr,
    /// The address of the sending contract. Zero marks an empty entry.
    pub contract_address: Fr,
}

/// A log emitted by a private function.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/logs/private_log.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PrivateLog {
    /// The log's fields, including padding. The first field is the log's tag, hashed with the emitting contract's address.
    pub fields: [Fr; PRIVATE_LOG_FIELDS],
    /// The number of field elements that the contract emitted, without the padding. Zero marks an empty log.
    pub emitted_length: u32,
}

/// The hash of a contract class log. The log itself is in `Tx::contract_class_logs`, outside the proof's public inputs.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/kernel/log_hash.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ContractClassLogHash {
    /// The hash of the log's fields, including padding.
    pub value: Fr,
    /// The number of fields in the log, excluding padding.
    pub length: u32,
    /// The address of the contract that emitted the log.
    pub contract_address: Fr,
}

impl SideEffects {
    /// Returns the note hashes, skipping zero padding.
    pub fn note_hashes(&self) -> impl Iterator<Item = Fr> {
        self.note_hashes.items().iter().copied().filter(|hash| !hash.is_zero())
    }

    /// Returns the nullifiers, skipping zero padding.
    pub fn nullifiers(&self) -> impl Iterator<Item = Fr> {
        self.nullifiers.items().iter().copied().filter(|nullifier| !nullifier.is_zero())
    }

    /// Returns the messages to L1, skipping empty entries.
    pub fn l2_to_l1_messages(&self) -> impl Iterator<Item = &L2ToL1Message> {
        self.l2_to_l1_messages.items().iter().filter(|message| !message.contract_address.is_zero())
    }

    /// Returns the non-empty private logs.
    pub fn private_logs(&self) -> impl Iterator<Item = &PrivateLog> {
        self.private_logs.items().iter().filter(|log| log.emitted_length > 0)
    }

    /// Returns the hashes of the contract class logs, skipping zero padding.
    pub fn contract_class_logs(&self) -> impl Iterator<Item = &ContractClassLogHash> {
        self.contract_class_logs.items().iter().filter(|log| **log != ContractClassLogHash::default())
    }
}

impl PrivateLog {
    /// Returns the emitted fields without padding, or `None` if `emitted_length` exceeds the size of a log.
    pub fn emitted(&self) -> Option<&[Fr]> {
        self.fields.get(..usize::try_from(self.emitted_length).ok()?)
    }
}

impl TxEncoding for SideEffects {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self {
            note_hashes: Padded::read(reader)?,
            nullifiers: Padded::read(reader)?,
            l2_to_l1_messages: Padded::read(reader)?,
            private_logs: Padded::read(reader)?,
            contract_class_logs: Padded::read(reader)?,
        })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.note_hashes.write(bytes);
        self.nullifiers.write(bytes);
        self.l2_to_l1_messages.write(bytes);
        self.private_logs.write(bytes);
        self.contract_class_logs.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.note_hashes.push_fields(fields);
        self.nullifiers.push_fields(fields);
        self.l2_to_l1_messages.push_fields(fields);
        self.private_logs.push_fields(fields);
        self.contract_class_logs.push_fields(fields);
    }
}

impl TxEncoding for L2ToL1Message {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self { recipient: reader.address()?, content: reader.field()?, contract_address: reader.field()? })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.recipient.as_slice());
        self.content.write(bytes);
        self.contract_address.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.extend([Fr::from_address(self.recipient), self.content, self.contract_address]);
    }
}

impl TxEncoding for PrivateLog {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        let mut log = Self::default();
        for field in &mut log.fields {
            *field = reader.field()?;
        }
        log.emitted_length = reader.u32()?;
        Ok(log)
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.fields.iter().for_each(|field| field.write(bytes));
        self.emitted_length.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        fields.extend(self.fields);
        self.emitted_length.push_fields(fields);
    }
}

impl TxEncoding for ContractClassLogHash {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        Ok(Self { value: reader.field()?, length: reader.u32()?, contract_address: reader.field()? })
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        self.value.write(bytes);
        self.length.write(bytes);
        self.contract_address.write(bytes);
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        self.value.push_fields(fields);
        self.length.push_fields(fields);
        self.contract_address.push_fields(fields);
    }
}
