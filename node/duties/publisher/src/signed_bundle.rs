//! Defines the data, apart from the blobs, that is needed to turn a recorded attempt into an L1 transaction. Any leader can
//! rebuild it from the log.

use std::sync::Arc;

use ollin_guard::Duty;
use ollin_protocol::payload::BundlePayload;
use ollin_protocol::signature::Signature;

/// One slot's bundle, with the proposer's signature over it.
#[derive(Clone)]
pub(crate) struct SignedBundle {
    /// The duty under which the bundle was claimed.
    pub(crate) duty: Duty,
    pub(crate) bundle: Arc<BundlePayload>,
    /// The proposer's signature over the bundle's attestations and signers.
    pub(crate) signature: Signature,
}
