//! The blobs that the L1 proxy serves, as a blob store or as a beacon node. Old blobs can be made to expire.

use std::collections::{BTreeMap, BTreeSet};

use alloy::primitives::B256;
use axum::body::Bytes;

#[derive(Debug, Default)]
pub(super) struct BlobOverrides {
    /// The responses of the beacon API's `blobs` route for blobs that the development L1 never received, by versioned hash.
    beacon_responses: BTreeMap<B256, Bytes>,
    pub(super) expired: BTreeSet<B256>,
}

impl BlobOverrides {
    pub(super) fn add(&mut self, hash: B256, blob: &[u8]) {
        self.beacon_responses.insert(hash, format!(r#"{{"data":["{}"]}}"#, alloy::hex::encode_prefixed(blob)).into());
    }

    pub(super) fn is_beacon_node(&self) -> bool {
        !self.beacon_responses.is_empty()
    }

    pub(super) fn is_expired(&self, request: &str) -> bool {
        last_hash(request).is_some_and(|hash| self.expired.contains(&hash))
    }

    pub(super) fn beacon_response(&self, path: &str) -> Option<Bytes> {
        self.beacon_responses.get(&last_hash(path)?).cloned()
    }
}

/// Returns the last 32-byte hash in `text`, which is a blob's versioned hash in every kind of request for a blob.
fn last_hash(text: &str) -> Option<B256> {
    text.rsplit_once("0x")?.1.get(..64)?.parse().ok()
}
