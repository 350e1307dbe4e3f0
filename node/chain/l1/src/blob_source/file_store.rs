//! Downloads blobs over HTTP from a file store with the layout that official nodes use.

use std::time::Duration;

use alloy::primitives::{Address, B256};
use ollin_protocol::blob::Blob;
use reqwest::header::HeaderMap;
use serde::Deserialize;
use url::Url;

use super::{SourceError, parse_blob};
use crate::http::{HttpError, fetch, with_timeout};

/// The maximum size in bytes of one blob's compressed file. It allows for 131,072 bytes in hex, the commitment, and the overhead
/// of raw snappy.
const FILE_LIMIT: usize = 512 << 10;
/// The maximum size in bytes of one blob's file after decompression.
const TEXT_LIMIT: usize = 300 << 10;

/// The JSON form of a blob in the file store and in `blob_sidecars` responses. The commitment in the JSON is ignored, because it
/// is not trusted.
#[derive(Deserialize)]
pub(super) struct BlobJson {
    pub(super) blob: String,
}

/// A read-only client for one blob file store.
pub(super) struct FileStore<'a> {
    pub(super) http: &'a reqwest::Client,
    pub(super) base: &'a Url,
    pub(super) timeout: Duration,
}

/// Returns the name of the folder that holds a rollup's blobs. Source: npm @aztec/blob-client 4.1.2, `src/filestore/factory.ts`.
pub(super) fn folder(chain_id: u64, rollup_version: u64, rollup: Address) -> String {
    format!("aztec-{chain_id}-{rollup_version}-{rollup:#x}")
}

impl FileStore<'_> {
    /// Downloads the requested blobs, leaving out any that the store lacks. Each blob is at `{base}/{folder}/blobs/{hash}.data`,
    /// as JSON compressed with raw snappy.
    ///
    /// Source: npm @aztec/blob-client 4.1.2, `src/filestore/filestore_blob_client.ts`, `src/encoding/index.ts`.
    pub(super) async fn blobs(&self, folder: &str, hashes: &[B256]) -> Result<Vec<Blob>, SourceError> {
        let (mut found, mut forbidden) = (Vec::new(), None);
        for hash in hashes {
            let path = format!("{folder}/blobs/{hash}.data");
            match with_timeout(self.base, self.timeout, fetch(self.http, self.base, &path, &HeaderMap::new(), FILE_LIMIT)).await {
                // S3 responds with 403 for a missing file if the client may not list the bucket.
                Err(error @ HttpError::Status { status: 403, .. }) => forbidden = Some(error),
                body => found.extend(body?.as_deref().map(parse_file).transpose()?),
            }
        }
        forbidden.filter(|_| found.is_empty()).map_or(Ok(found), |error| Err(error.into()))
    }
}

pub(crate) fn parse_file(body: &[u8]) -> Result<Blob, SourceError> {
    let length = snap::raw::decompress_len(body)?;
    if length > TEXT_LIMIT {
        return Err(SourceError::Length { what: "a file", length });
    }
    let text = snap::raw::Decoder::new().decompress_vec(body)?;
    let json: BlobJson = serde_json::from_slice(&text)?;
    parse_blob(&json.blob)
}

#[cfg(test)]
mod tests {
    use alloy::primitives::address;
    use ollin_protocol::blob::BLOB_BYTES;

    use super::*;

    fn file(text: &str) -> Vec<u8> {
        snap::raw::Encoder::new().compress_vec(text.as_bytes()).unwrap()
    }

    #[test]
    fn the_blob_store_folder_is_named_as_by_the_official_node() {
        let rollup = address!("322813Fd9A801c5507c9de605d63CEA4f2CE6c44");
        let expected = "aztec-31337-1103147261-0x322813fd9a801c5507c9de605d63cea4f2ce6c44";
        assert_eq!(folder(31337, 1_103_147_261, rollup), expected);
    }

    #[test]
    fn a_blob_file_in_the_official_format_is_parsed() {
        let text = format!(r#"{{"blob":"0x{}","kzg_commitment":"0xc0"}}"#, "00".repeat(BLOB_BYTES));
        assert!(parse_file(&file(&text)).is_ok());
    }

    #[test]
    fn malformed_truncated_and_oversized_blob_files_are_refused() {
        assert!(parse_file(&[]).is_err());
        assert!(parse_file(&file("")).is_err());
        assert!(parse_file(&file(r#"{"blob":"0x00"}"#)).is_err(), "too short");
        assert!(parse_file(&file(&format!(r#"{{"blob":"0x{}"}}"#, "00".repeat(BLOB_BYTES + 1)))).is_err(), "too long");
        assert!(parse_file(&file(&format!(r#"{{"blob":"0x{}"}}"#, "zz".repeat(BLOB_BYTES)))).is_err(), "no hex");
        // A snappy header that declares four gigabytes must be rejected.
        assert!(parse_file(&[0xff, 0xff, 0xff, 0xff, 0x0f, 0x00]).is_err());
        let good = file(&format!(r#"{{"blob":"0x{}"}}"#, "00".repeat(BLOB_BYTES)));
        for end in (0..good.len()).step_by(97).chain([good.len() - 1]) {
            assert!(parse_file(&good[..end]).is_err(), "cut at {end}");
        }
    }
}
