//! Encodes a blob as the file that the official blob client reads.
//!
//! The content is the JSON text `{"blob": "0x..", "kzg_commitment": "0x.."}`, compressed with raw Snappy.
//!
//! Source: npm @aztec/blob-client 4.1.2, `src/encoding/index.ts`; npm @aztec/blob-lib 4.1.2, `src/blob.ts` (`toJSON`).

use alloy::eips::eip4844::kzg_to_versioned_hash;
use alloy::primitives::{B256, hex};

use crate::error::DevL1Error;

/// The size setting of the KZG library's precomputation table. It is 0, because the table costs memory and only speeds up proofs
/// for data availability sampling (cell proofs), which the blob server never computes.
const KZG_PRECOMPUTE: u64 = 0;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlobFile {
    /// The blob's versioned hash.
    pub(crate) hash: B256,
    pub(crate) content: Vec<u8>,
}

impl BlobFile {
    /// Encodes `blob` with its KZG commitment. Returns `None` if it has the wrong length or a field element that is too large.
    pub(crate) async fn of(blob: Vec<u8>) -> Option<Self> {
        // Computing the commitment takes tens of milliseconds, so it runs on a blocking thread.
        tokio::task::spawn_blocking(move || Self::encode(&blob)).await.ok()?
    }

    fn encode(blob: &[u8]) -> Option<Self> {
        let checked = c_kzg::Blob::from_bytes(blob).ok()?;
        let commitment = c_kzg::ethereum_kzg_settings(KZG_PRECOMPUTE).blob_to_kzg_commitment(&checked).ok()?.to_bytes();
        let json = format!(
            r#"{{"blob":"{}","kzg_commitment":"{}"}}"#,
            hex::encode_prefixed(blob),
            hex::encode_prefixed(commitment.as_slice())
        );
        let content = snap::raw::Encoder::new().compress_vec(json.as_bytes()).ok()?;
        Some(Self { hash: kzg_to_versioned_hash(commitment.as_slice()), content })
    }
}

/// Loads the KZG trusted setup ahead of time. Loading takes seconds, which is longer than a client waits for its first blob.
pub(crate) async fn warm_up() -> Result<(), DevL1Error> {
    let loaded = tokio::task::spawn_blocking(|| c_kzg::ethereum_kzg_settings(KZG_PRECOMPUTE)).await;
    loaded.map(|_| ()).map_err(|panic| DevL1Error::Spawn { program: "the blob server".to_owned(), source: panic.into() })
}

#[cfg(test)]
mod tests {
    use alloy::primitives::b256;
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_blob_file_holds_the_blob_and_its_commitment_and_invalid_blobs_yield_no_file() {
        let file = BlobFile::encode(&vec![0; c_kzg::BYTES_PER_BLOB]).unwrap();
        assert_eq!(file.hash, b256!("010657f37554c781402a22917dee2f75def7ab966d7b770905398eba3c444014"));
        let json = snap::raw::Decoder::new().decompress_vec(&file.content).unwrap();
        let json: Value = serde_json::from_slice(&json).unwrap();
        // The commitment to the zero polynomial is the point at infinity.
        assert_eq!(json["kzg_commitment"], format!("0xc0{}", "00".repeat(47)));
        assert_eq!(json["blob"].as_str().unwrap().len(), 2 + 2 * c_kzg::BYTES_PER_BLOB);

        assert_eq!(BlobFile::encode(&[0; 5]), None);
        assert_eq!(BlobFile::encode(&vec![0xff; c_kzg::BYTES_PER_BLOB]), None);
    }
}
