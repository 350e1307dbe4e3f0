//! Splits the blob fields of one transaction into their parts, and joins them again.

use super::{BlobCodecError, PublicDataWrite, TxStartMarker};
use crate::field::Fr;

/// The blob fields of one transaction, split into parts by the counts in its start marker. The contents have not been validated
/// yet.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/encoding/tx_blob_data.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxFields {
    /// The start marker, exactly as it appears in the blob.
    pub marker: TxStartMarker,
    pub tx_hash: Fr,
    pub transaction_fee: Fr,
    pub note_hashes: Vec<Fr>,
    pub nullifiers: Vec<Fr>,
    pub l2_to_l1_messages: Vec<Fr>,
    pub public_data_writes: Vec<PublicDataWrite>,
    /// The private logs, each as the fields that were emitted, without padding.
    pub private_logs: Vec<Vec<Fr>>,
    /// All public logs, concatenated. Each consists of its length, its contract address and its content.
    pub public_logs: Vec<Fr>,
    /// The contract class log's address followed by its content. It is empty if there is no such log.
    pub contract_class_log: Vec<Fr>,
}

impl TxFields {
    /// Reads one transaction from the start of `fields`, and returns it with the remaining fields.
    pub(super) fn read(fields: &[Fr], index: usize) -> Result<(Self, &[Fr]), BlobCodecError> {
        let (first, mut rest) = take(fields, 1, "tx start marker")?;
        let marker = first
            .first()
            .and_then(|field| TxStartMarker::from_field(*field))
            .ok_or(BlobCodecError::Marker { what: "tx start marker", index })?;
        // The declared total is only checked against the available fields, as in the official decoder. The individual counts
        // decide how much is read.
        let announced = usize::try_from(marker.num_blob_fields).unwrap_or(usize::MAX).saturating_sub(1);
        take(rest, announced, "tx effect")?;
        let mut next = |count: usize, what| {
            let (taken, left) = take(rest, count, what)?;
            rest = left;
            Ok::<&[Fr], BlobCodecError>(taken)
        };
        let head = next(2, "transaction hash and fee")?;
        let note_hashes = next(marker.num_note_hashes.into(), "note hashes")?.to_vec();
        let nullifiers = next(marker.num_nullifiers.into(), "nullifiers")?.to_vec();
        let l2_to_l1_messages = next(marker.num_l2_to_l1_messages.into(), "messages to L1")?.to_vec();
        let writes = next(2 * usize::from(marker.num_public_data_writes), "public data writes")?;
        let (writes, _) = writes.as_chunks::<2>();
        let public_data_writes =
            writes.iter().map(|[leaf_slot, value]| PublicDataWrite { leaf_slot: *leaf_slot, value: *value }).collect();
        let mut private_logs = Vec::new();
        for _ in 0..marker.num_private_logs {
            let length = next(1, "private log length")?.iter().find_map(Fr::to_u64).and_then(|length| u32::try_from(length).ok());
            let length = length.and_then(|length| usize::try_from(length).ok()).unwrap_or(usize::MAX);
            private_logs.push(next(length, "private log")?.to_vec());
        }
        let public_logs = next(usize::try_from(marker.public_logs_length).unwrap_or(usize::MAX), "public logs")?.to_vec();
        let class_log = match marker.contract_class_log_length {
            0 => 0,
            length => usize::from(length) + 1,
        };
        let contract_class_log = next(class_log, "contract class log")?.to_vec();
        let &[tx_hash, transaction_fee] = head else {
            return Err(BlobCodecError::Truncated { what: "transaction hash and fee", wanted: 2, left: 0 });
        };
        let tx = Self {
            marker,
            tx_hash,
            transaction_fee,
            note_hashes,
            nullifiers,
            l2_to_l1_messages,
            public_data_writes,
            private_logs,
            public_logs,
            contract_class_log,
        };
        Ok((tx, rest))
    }

    /// Joins the parts into blob fields. The marker is written as it is, and not recomputed.
    pub fn to_fields(&self) -> Vec<Fr> {
        let mut fields = vec![self.marker.to_field(), self.tx_hash, self.transaction_fee];
        fields.extend(&self.note_hashes);
        fields.extend(&self.nullifiers);
        fields.extend(&self.l2_to_l1_messages);
        fields.extend(self.public_data_writes.iter().flat_map(|write| [write.leaf_slot, write.value]));
        for log in &self.private_logs {
            fields.push(count_to_field(log.len()));
            fields.extend(log);
        }
        fields.extend(&self.public_logs);
        fields.extend(&self.contract_class_log);
        fields
    }
}

fn take<'a>(fields: &'a [Fr], wanted: usize, what: &'static str) -> Result<(&'a [Fr], &'a [Fr]), BlobCodecError> {
    fields.split_at_checked(wanted).ok_or(BlobCodecError::Truncated { what, wanted, left: fields.len() })
}

pub(super) fn count_to_field(count: usize) -> Fr {
    Fr::from_u64(u64::try_from(count).unwrap_or(u64::MAX))
}
