//! Downloads blobs by versioned hash from file stores, from beacon nodes, and on the development chain from anvil.
//!
//! No source is trusted. A blob is accepted only if the commitment computed from its bytes has the requested hash.

pub(crate) mod beacon;
pub(crate) mod file_store;

use alloy::primitives::{B256, Bytes, hex};
use alloy::providers::Provider;
use ollin_http::redact;
use ollin_protocol::blob::{BLOB_BYTES, Blob, BlobCodecError as DecodingError};

use crate::block::L1Block;
use crate::client::L1;
use crate::config::BeaconEndpoint;
use crate::error::L1Error;
use crate::http::HttpError;
use crate::reader::name_call_error;

use beacon::BeaconNode;
use file_store::FileStore;

/// The chain id of anvil and hardhat.
const DEVELOPMENT_CHAIN: u64 = 31337;

/// The failure of one source, such as a beacon node or a blob file store, to supply the requested data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceFailure {
    /// The name of the source, which is its scheme, host and port, or an RPC method.
    pub source: String,
    pub reason: String,
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum BlobFetchError {
    /// At least one of the checkpoint's blobs was not found at any source. It may still appear later.
    #[error("{} of the checkpoint's blobs not found, first {}: {}", .missing.len(), first(.missing), list(.sources))]
    Missing {
        missing: Vec<B256>,
        /// The failure of each source that was tried.
        sources: Vec<SourceFailure>,
    },
    /// No source is configured, and the chain is not the development chain.
    #[error("no source of blobs is configured (BLOB_FILE_STORE_URLS or L1_CONSENSUS_HOST_URLS)")]
    NoSource,
}

fn first(missing: &[B256]) -> B256 {
    missing.first().copied().unwrap_or_default()
}

fn list(sources: &[SourceFailure]) -> String {
    sources.iter().map(|source| format!("{} ({})", source.source, source.reason)).collect::<Vec<_>>().join(", ")
}

/// An error from a single blob source.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SourceError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    L1(#[from] L1Error),
    #[error("malformed JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("malformed snappy: {0}")]
    Snappy(#[from] snap::Error),
    #[error("malformed hex: {0}")]
    Hex(#[from] hex::FromHexError),
    #[error(transparent)]
    Blob(#[from] DecodingError),
    #[error("{what} of {length} bytes or digits")]
    Length { what: &'static str, length: usize },
    #[error("{what} not found")]
    NotFound { what: &'static str },
    #[error("{said}; since Fulu a beacon node keeps whole blobs only with --semi-supernode or --supernode, and for 18 days")]
    NotKept { said: String },
    #[error("the L1 block is older than the beacon chain, or the beacon genesis time or slot duration is invalid")]
    BeaconTime,
}

/// The requested versioned hashes in order, each with its blob once that has been found.
struct WantedBlobs {
    blobs: Vec<(B256, Option<Blob>)>,
}

impl WantedBlobs {
    fn missing(&self) -> Vec<B256> {
        self.blobs.iter().filter(|(_, blob)| blob.is_none()).map(|(hash, _)| *hash).collect()
    }

    /// Returns all blobs, or `None` if any is still missing.
    fn complete(&self) -> Option<Vec<Blob>> {
        self.blobs.iter().map(|(_, blob)| blob.clone()).collect()
    }

    /// Stores each blob in `candidates` whose versioned hash is wanted and still missing. Returns the number of candidates that
    /// were not used.
    async fn take(&mut self, candidates: Vec<Blob>) -> usize {
        let count = candidates.len();
        // Hash on a blocking thread. A commitment takes 10 ms, and the first commitment in a process also loads the trusted
        // setup.
        let hashed = tokio::task::spawn_blocking(move || {
            let hashed = candidates.into_iter().filter_map(|blob| Some((blob.versioned_hash().ok()?, blob)));
            hashed.collect::<Vec<_>>()
        });
        let mut used = 0_usize;
        for (hash, found) in hashed.await.unwrap_or_default() {
            for (_, place) in self.blobs.iter_mut().filter(|(wanted, place)| *wanted == hash && place.is_none()) {
                *place = Some(found.clone());
                used = used.saturating_add(1);
            }
        }
        count.saturating_sub(used)
    }
}

/// The progress of one search for a checkpoint's blobs, which tries the sources one after another.
struct BlobSearch {
    wanted: WantedBlobs,
    failures: Vec<SourceFailure>,
}

impl BlobSearch {
    /// Records the response of one source. Returns all blobs once none is missing.
    async fn record_response(&mut self, source: String, fetched: Result<Vec<Blob>, SourceError>) -> Option<Vec<Blob>> {
        let reason = match fetched {
            Ok(candidates) => match self.wanted.take(candidates).await {
                0 => "some blobs are missing".to_owned(),
                useless => format!("{useless} blobs that were not asked for"),
            },
            Err(error) => error.to_string(),
        };
        self.failures.push(SourceFailure { source, reason });
        self.wanted.complete()
    }
}

impl L1 {
    /// Downloads and checks the blobs of a checkpoint, and returns them in the order of `versioned_hashes`. `block` is the L1
    /// block that carried them.
    ///
    /// # Errors
    /// `BlobFetchError` if the blobs are not found. A later retry may succeed, because the checkpoint's publisher may not have
    /// uploaded them to a file store yet.
    ///
    /// Source: npm @aztec/blob-client 4.1.2, `src/client/http.ts`.
    pub async fn blobs(&self, block: &L1Block, versioned_hashes: &[B256]) -> Result<Vec<Blob>, BlobFetchError> {
        let config = &self.inner.config;
        let on_development_chain = self.constants().chain_id == DEVELOPMENT_CHAIN;
        if config.blob_file_store_urls.is_empty() && config.consensus_urls.is_empty() && !on_development_chain {
            return Err(BlobFetchError::NoSource);
        }
        let wanted = WantedBlobs { blobs: versioned_hashes.iter().map(|hash| (*hash, None)).collect() };
        let mut search = BlobSearch { wanted, failures: Vec::new() };
        for url in &config.blob_file_store_urls {
            let fetched = self.fetch_from_store(url, &search.wanted.missing()).await;
            if let Some(blobs) = search.record_response(redact(url), fetched).await {
                return Ok(blobs);
            }
        }
        for beacon in &config.consensus_urls {
            let fetched = self.fetch_from_beacon(beacon, block, &search.wanted.missing()).await;
            if let Some(blobs) = search.record_response(redact(&beacon.url), fetched).await {
                return Ok(blobs);
            }
        }
        if on_development_chain {
            let fetched = self.fetch_from_anvil(&search.wanted.missing()).await;
            if let Some(blobs) = search.record_response("anvil_getBlobByHash".to_owned(), fetched).await {
                return Ok(blobs);
            }
        }
        Err(BlobFetchError::Missing { missing: search.wanted.missing(), sources: search.failures })
    }

    /// Downloads blobs from the first source that returns as many as were requested. The caller must check their commitments.
    pub async fn unchecked_blobs(&self, block: &L1Block, versioned_hashes: &[B256]) -> Option<Vec<Blob>> {
        let complete =
            |fetched: Result<Vec<Blob>, SourceError>| fetched.ok().filter(|blobs| blobs.len() == versioned_hashes.len());
        for url in &self.inner.config.blob_file_store_urls {
            if let Some(blobs) = complete(self.fetch_from_store(url, versioned_hashes).await) {
                return Some(blobs);
            }
        }
        for beacon in &self.inner.config.consensus_urls {
            if let Some(blobs) = complete(self.fetch_from_beacon(beacon, block, versioned_hashes).await) {
                return Some(blobs);
            }
        }
        None
    }

    /// Requests a checkpoint's blobs from every configured source separately. Returns, for each source, its name if it has all
    /// the blobs, or else its failure.
    pub async fn check_blob_sources(&self, block: &L1Block, hashes: &[B256]) -> Vec<Result<String, SourceFailure>> {
        let (config, mut answers) = (&self.inner.config, Vec::new());
        let mut judge = async |source: String, fetched| {
            let wanted = WantedBlobs { blobs: hashes.iter().map(|hash| (*hash, None)).collect() };
            let mut search = BlobSearch { wanted, failures: Vec::new() };
            let lacks_some = search.record_response(source.clone(), fetched).await.is_none();
            answers.push(search.failures.pop().filter(|_| lacks_some).map_or(Ok(source), Err));
        };
        for url in &config.blob_file_store_urls {
            judge(redact(url), self.fetch_from_store(url, hashes).await).await;
        }
        for beacon in &config.consensus_urls {
            judge(redact(&beacon.url), self.fetch_from_beacon(beacon, block, hashes).await).await;
        }
        answers
    }

    async fn fetch_from_store(&self, base: &url::Url, hashes: &[B256]) -> Result<Vec<Blob>, SourceError> {
        let constants = self.constants();
        let folder = file_store::folder(constants.chain_id, constants.rollup_version, self.contracts().rollup);
        FileStore { http: &self.inner.http, base, timeout: self.inner.config.request_timeout }.blobs(&folder, hashes).await
    }

    async fn fetch_from_beacon(
        &self,
        endpoint: &BeaconEndpoint,
        block: &L1Block,
        hashes: &[B256],
    ) -> Result<Vec<Blob>, SourceError> {
        let config = &self.inner.config;
        let node = BeaconNode { http: &self.inner.http, endpoint, timeout: config.request_timeout };
        // Anvil has no beacon chain, so it expects a block number in place of a beacon slot.
        let id = if self.constants().chain_id == DEVELOPMENT_CHAIN {
            block.number.get()
        } else {
            node.slot_of(block, config.ethereum_slot_duration, &self.inner.beacon_genesis).await?
        };
        node.blobs(id, hashes).await
    }

    async fn fetch_from_anvil(&self, hashes: &[B256]) -> Result<Vec<Blob>, SourceError> {
        const CALL: &str = "anvil_getBlobByHash";
        let mut found = Vec::new();
        for hash in hashes {
            let blob: Option<Bytes> = name_call_error(CALL, self.provider().raw_request(CALL.into(), (hash,)).await)?;
            if let Some(bytes) = blob {
                found.push(Blob::from_bytes(&bytes)?);
            }
        }
        Ok(found)
    }
}

/// Parses a blob from hex.
pub(crate) fn parse_blob(text: &str) -> Result<Blob, SourceError> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    if digits.len() != BLOB_BYTES * 2 {
        return Err(SourceError::Length { what: "a blob", length: digits.len() });
    }
    Ok(Blob::from_bytes(&hex::decode(digits)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_fetched_blob_is_accepted_only_if_it_has_a_requested_versioned_hash() {
        let zero = Blob::from_bytes(&[0; BLOB_BYTES]).unwrap();
        let mut other = vec![0; BLOB_BYTES];
        other[31] = 1;
        let other = Blob::from_bytes(&other).unwrap();
        let hash = zero.versioned_hash().unwrap();
        let mut wanted = WantedBlobs { blobs: vec![(hash, None)] };
        assert_eq!(wanted.take(vec![other]).await, 1);
        assert_eq!((wanted.missing(), wanted.complete()), (vec![hash], None));
        assert_eq!(wanted.take(vec![zero]).await, 0);
        assert!(wanted.complete().is_some());
    }
}
