//! A signature of one of our attesters that was seen outside the cluster (safety rule R10).

use ollin_guard::ForeignSignature;
use ollin_protocol::signature::{Signature, recover};
use serde::{Deserialize, Serialize};

/// A signature by one of our attesters that was seen on L1 or in gossip, with the duty and root that it signs. It is evidence
/// that someone else holds the key, unless the log has a matching claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenSignature {
    evidence: ForeignSignature,
    signature: Signature,
}

impl SeenSignature {
    /// Verifies a signature. Returns `None` if the duty's attester did not make it.
    pub fn verified(evidence: ForeignSignature, signature: Signature) -> Option<Self> {
        Some(Self { evidence, signature }).filter(Self::is_verified)
    }

    /// Returns the signed duty and root, and the place where the signature was seen.
    pub const fn evidence(&self) -> &ForeignSignature {
        &self.evidence
    }

    /// Checks that the duty's attester made the signature over the root. A value received from another replica must be checked
    /// again, because deserializing skips the check.
    pub(crate) fn is_verified(&self) -> bool {
        recover(&self.evidence.root, &self.signature).is_ok_and(|signer| signer == self.evidence.duty.attester)
    }
}
