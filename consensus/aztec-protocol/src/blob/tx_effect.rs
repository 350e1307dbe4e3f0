//! Defines the effects of one transaction, with two encodings: blob fields, and the official byte serialization.

use super::tx_fields::count_to_field;
use super::{TxFields, TxStartMarker};
use crate::bytes::{ByteReadError, ByteReader};
use crate::field::Fr;

const MAX_NOTE_HASHES: usize = 64;
const MAX_NULLIFIERS: usize = 64;
const MAX_L2_TO_L1_MESSAGES: usize = 8;
const MAX_PUBLIC_DATA_WRITES: usize = 64;
const MAX_PRIVATE_LOGS: usize = 64;
const MAX_CLASS_LOGS: usize = 1;
const PRIVATE_LOG_FIELDS: usize = 16;
const CLASS_LOG_FIELDS: usize = 3023;
const PUBLIC_LOGS_FIELDS: usize = 4096;
const PUBLIC_LOG_HEADER_FIELDS: usize = 2;
const MAX_REVERT_CODE: u8 = 3;

/// The state changes, messages and logs that result from executing one transaction.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/tx_effect.ts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxEffect {
    /// The code for the parts of the transaction that reverted: 0 for none, 1 for the application logic, 2 for the teardown, 3
    /// for both.
    pub revert_code: u8,
    pub tx_hash: Fr,
    pub transaction_fee: Fr,
    /// The new note hashes. None of them may be zero.
    pub note_hashes: Vec<Fr>,
    /// The new nullifiers. None of them may be zero.
    pub nullifiers: Vec<Fr>,
    /// The hashes of the messages sent to L1. None of them may be zero.
    pub l2_to_l1_messages: Vec<Fr>,
    pub public_data_writes: Vec<PublicDataWrite>,
    /// The private logs, each as the fields that were emitted, without padding.
    pub private_logs: Vec<Vec<Fr>>,
    pub public_logs: Vec<PublicLog>,
    /// The logs that publish a contract class's code. A transaction has at most one.
    pub contract_class_logs: Vec<ContractClassLog>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublicDataWrite {
    /// The key of the leaf in the public data tree.
    pub leaf_slot: Fr,
    pub value: Fr,
}

/// A log emitted by a public function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicLog {
    pub contract_address: Fr,
    pub fields: Vec<Fr>,
}

/// A contract class's code, published as a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContractClassLog {
    pub contract_address: Fr,
    /// The content of the log, without padding.
    pub fields: Vec<Fr>,
}

/// An error from decoding or validating the effects of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EffectError {
    /// The revert code is unknown.
    #[error("invalid revert code {0}")]
    RevertCode(u8),
    /// A list has more items than a transaction may have.
    #[error("{count} {what} exceed the limit of {limit}")]
    TooMany { what: &'static str, count: usize, limit: usize },
    /// A list contains a zero or empty item, which is not allowed.
    #[error("{what} {index} is empty")]
    Empty { what: &'static str, index: usize },
    /// The lengths of the individual public logs do not add up to their declared total.
    #[error("the public logs do not match their declared length of {0} fields")]
    PublicLogs(usize),
    /// The padding after a log's content contains a non-zero field.
    #[error("padding of a log is not zero")]
    Padding,
    /// The transaction's start marker declares lengths that differ from the decoded data. The official decoder does not check
    /// this.
    #[error("the transaction's marker declares ({announced}), but its data gives ({found})")]
    Marker {
        /// The marker that was read from the blob.
        announced: TxStartMarker,
        /// The marker recomputed from the decoded data.
        found: TxStartMarker,
    },
    /// The serialized bytes are malformed.
    #[error(transparent)]
    Read(#[from] ByteReadError),
}

impl TryFrom<TxFields> for TxEffect {
    type Error = EffectError;

    /// Validates a transaction's decoded blob fields, with the checks that the official archiver makes when it rebuilds the
    /// effect.
    fn try_from(fields: TxFields) -> Result<Self, EffectError> {
        let public_logs = read_public_logs(&fields.public_logs)?;
        let contract_class_logs = match fields.contract_class_log.split_first() {
            Some((address, emitted)) => vec![ContractClassLog { contract_address: *address, fields: emitted.to_vec() }],
            None => Vec::new(),
        };
        let effect = Self {
            revert_code: fields.marker.revert_code,
            tx_hash: fields.tx_hash,
            transaction_fee: fields.transaction_fee,
            note_hashes: fields.note_hashes,
            nullifiers: fields.nullifiers,
            l2_to_l1_messages: fields.l2_to_l1_messages,
            public_data_writes: fields.public_data_writes,
            private_logs: fields.private_logs,
            public_logs,
            contract_class_logs,
        };
        effect.check()?;
        Ok(effect)
    }
}

fn read_public_logs(flat: &[Fr]) -> Result<Vec<PublicLog>, EffectError> {
    check_limit("public log fields", flat.len(), PUBLIC_LOGS_FIELDS)?;
    let wrong = EffectError::PublicLogs(flat.len());
    let mut rest = flat;
    let mut logs = Vec::new();
    while let Some((length, tail)) = rest.split_first() {
        let length = length.to_u64().and_then(|length| usize::try_from(length).ok()).ok_or_else(|| wrong.clone())?;
        let (contract_address, tail) = tail.split_first().ok_or_else(|| wrong.clone())?;
        let (fields, tail) = tail.split_at_checked(length).ok_or_else(|| wrong.clone())?;
        logs.push(PublicLog { contract_address: *contract_address, fields: fields.to_vec() });
        rest = tail;
    }
    Ok(logs)
}

impl TxEffect {
    /// Converts the effect to its blob fields, including the start marker.
    ///
    /// # Errors
    /// [`EffectError`] if the effect exceeds what a transaction may have.
    pub fn to_fields(&self) -> Result<TxFields, EffectError> {
        self.check()?;
        let public_logs: Vec<Fr> = self
            .public_logs
            .iter()
            .flat_map(|log| {
                [count_to_field(log.fields.len()), log.contract_address].into_iter().chain(log.fields.iter().copied())
            })
            .collect();
        let contract_class_log: Vec<Fr> = self
            .contract_class_logs
            .iter()
            .flat_map(|log| std::iter::once(log.contract_address).chain(log.fields.iter().copied()))
            .collect();
        let mut fields = TxFields {
            marker: TxStartMarker {
                num_blob_fields: 0,
                revert_code: self.revert_code,
                num_note_hashes: count(self.note_hashes.len()),
                num_nullifiers: count(self.nullifiers.len()),
                num_l2_to_l1_messages: count(self.l2_to_l1_messages.len()),
                num_public_data_writes: count(self.public_data_writes.len()),
                num_private_logs: count(self.private_logs.len()),
                private_logs_length: count(self.private_logs.iter().map(Vec::len).sum()),
                public_logs_length: u32::from(count(public_logs.len())),
                contract_class_log_length: count(contract_class_log.len().saturating_sub(1)),
            },
            tx_hash: self.tx_hash,
            transaction_fee: self.transaction_fee,
            note_hashes: self.note_hashes.clone(),
            nullifiers: self.nullifiers.clone(),
            l2_to_l1_messages: self.l2_to_l1_messages.clone(),
            public_data_writes: self.public_data_writes.clone(),
            private_logs: self.private_logs.clone(),
            public_logs,
            contract_class_log,
        };
        fields.marker.num_blob_fields = u32::from(count(fields.to_fields().len()));
        Ok(fields)
    }

    /// Serializes the effect in the official format, which pads private logs and contract class logs to their maximum length.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = vec![self.revert_code];
        push_fields(&mut bytes, &[self.tx_hash, self.transaction_fee]);
        for list in [&self.note_hashes, &self.nullifiers, &self.l2_to_l1_messages] {
            bytes.push(count_byte(list.len()));
            push_fields(&mut bytes, list);
        }
        bytes.push(count_byte(self.public_data_writes.len()));
        for write in &self.public_data_writes {
            push_fields(&mut bytes, &[write.leaf_slot, write.value]);
        }
        bytes.push(count_byte(self.private_logs.len()));
        for log in &self.private_logs {
            push_padded(&mut bytes, log, PRIVATE_LOG_FIELDS);
        }
        bytes.extend(count_word(self.public_logs.len()));
        for log in &self.public_logs {
            bytes.extend(count_word(log.fields.len()));
            push_fields(&mut bytes, &[log.contract_address]);
            push_fields(&mut bytes, &log.fields);
        }
        bytes.push(count_byte(self.contract_class_logs.len()));
        for log in &self.contract_class_logs {
            push_fields(&mut bytes, &[log.contract_address]);
            push_padded(&mut bytes, &log.fields, CLASS_LOG_FIELDS);
        }
        bytes
    }

    /// Deserializes an effect from the official format, and rejects trailing bytes.
    ///
    /// # Errors
    /// [`EffectError`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, EffectError> {
        let mut reader = ByteReader::new(bytes);
        let revert_code = reader.byte()?;
        let tx_hash = reader.field()?;
        let transaction_fee = reader.field()?;
        let note_hashes = read_list(&mut reader)?;
        let nullifiers = read_list(&mut reader)?;
        let l2_to_l1_messages = read_list(&mut reader)?;
        let public_data_writes = (0..reader.byte()?)
            .map(|_| Ok(PublicDataWrite { leaf_slot: reader.field()?, value: reader.field()? }))
            .collect::<Result<_, ByteReadError>>()?;
        let private_logs =
            (0..reader.byte()?).map(|_| read_padded(&mut reader, PRIVATE_LOG_FIELDS)).collect::<Result<_, EffectError>>()?;
        let mut public_logs = Vec::new();
        for _ in 0..reader.u32()? {
            let length = reader.u32()?;
            let contract_address = reader.field()?;
            let fields = (0..length).map(|_| reader.field()).collect::<Result<_, ByteReadError>>()?;
            public_logs.push(PublicLog { contract_address, fields });
        }
        let contract_class_logs = (0..reader.byte()?)
            .map(|_| {
                let contract_address = reader.field()?;
                Ok(ContractClassLog { contract_address, fields: read_padded(&mut reader, CLASS_LOG_FIELDS)? })
            })
            .collect::<Result<_, EffectError>>()?;
        reader.finish()?;
        let effect = Self {
            revert_code,
            tx_hash,
            transaction_fee,
            note_hashes,
            nullifiers,
            l2_to_l1_messages,
            public_data_writes,
            private_logs,
            public_logs,
            contract_class_logs,
        };
        effect.check()?;
        Ok(effect)
    }

    /// Checks the per-transaction limits, and that no list contains a forbidden zero or empty item.
    fn check(&self) -> Result<(), EffectError> {
        if self.revert_code > MAX_REVERT_CODE {
            return Err(EffectError::RevertCode(self.revert_code));
        }
        check_limit("note hashes", self.note_hashes.len(), MAX_NOTE_HASHES)?;
        check_limit("nullifiers", self.nullifiers.len(), MAX_NULLIFIERS)?;
        check_limit("messages to L1", self.l2_to_l1_messages.len(), MAX_L2_TO_L1_MESSAGES)?;
        check_limit("public data writes", self.public_data_writes.len(), MAX_PUBLIC_DATA_WRITES)?;
        check_limit("private logs", self.private_logs.len(), MAX_PRIVATE_LOGS)?;
        check_limit("contract class logs", self.contract_class_logs.len(), MAX_CLASS_LOGS)?;
        let flat = self.public_logs.iter().map(|log| log.fields.len() + PUBLIC_LOG_HEADER_FIELDS).sum();
        check_limit("public log fields", flat, PUBLIC_LOGS_FIELDS)?;
        for log in &self.private_logs {
            check_limit("private log fields", log.len(), PRIVATE_LOG_FIELDS)?;
        }
        for log in &self.contract_class_logs {
            check_limit("contract class log fields", log.fields.len(), CLASS_LOG_FIELDS)?;
        }
        check_none_empty("note hash", &self.note_hashes, Fr::is_zero)?;
        check_none_empty("nullifier", &self.nullifiers, Fr::is_zero)?;
        check_none_empty("message to L1", &self.l2_to_l1_messages, Fr::is_zero)?;
        check_none_empty("public data write", &self.public_data_writes, |write| {
            write.leaf_slot.is_zero() && write.value.is_zero()
        })?;
        check_none_empty("private log", &self.private_logs, Vec::is_empty)?;
        check_none_empty("contract class log", &self.contract_class_logs, |log| log.fields.is_empty())
    }
}

const fn check_limit(what: &'static str, count: usize, limit: usize) -> Result<(), EffectError> {
    if count > limit { Err(EffectError::TooMany { what, count, limit }) } else { Ok(()) }
}

fn check_none_empty<T>(what: &'static str, items: &[T], empty: impl Fn(&T) -> bool) -> Result<(), EffectError> {
    items.iter().position(empty).map_or(Ok(()), |index| Err(EffectError::Empty { what, index }))
}

/// Converts a count to `u16`. [`TxEffect::check`] has already ensured that it fits.
fn count(number: usize) -> u16 {
    u16::try_from(number).unwrap_or(u16::MAX)
}

fn count_byte(number: usize) -> u8 {
    u8::try_from(number).unwrap_or(u8::MAX)
}

fn count_word(number: usize) -> [u8; 4] {
    u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes()
}

fn push_fields(bytes: &mut Vec<u8>, fields: &[Fr]) {
    bytes.extend(fields.iter().flat_map(Fr::to_be_bytes));
}

fn push_padded(bytes: &mut Vec<u8>, fields: &[Fr], width: usize) {
    push_fields(bytes, fields);
    push_fields(bytes, &vec![Fr::ZERO; width.saturating_sub(fields.len())]);
    bytes.extend(count_word(fields.len()));
}

fn read_list(reader: &mut ByteReader<'_>) -> Result<Vec<Fr>, ByteReadError> {
    (0..reader.byte()?).map(|_| reader.field()).collect()
}

/// Reads a log that is padded to `width` fields and followed by its real length. The padding must be zero, so that serializing
/// the log again gives the same bytes.
fn read_padded(reader: &mut ByteReader<'_>, width: usize) -> Result<Vec<Fr>, EffectError> {
    let mut fields = (0..width).map(|_| reader.field()).collect::<Result<Vec<_>, ByteReadError>>()?;
    let emitted = usize::try_from(reader.u32()?).unwrap_or(usize::MAX);
    check_limit("log fields", emitted, width)?;
    if fields.iter().skip(emitted).any(|field| !field.is_zero()) {
        return Err(EffectError::Padding);
    }
    fields.truncate(emitted);
    Ok(fields)
}

#[cfg(test)]
mod tests;
