//! A signature of one of our attesters that was seen outside the cluster (safety rule R10).

use ollin_guard::Evidence;
use ollin_protocol::signature::{Signature, recover};
use serde::{Deserialize, Serialize};

/// A duty, a root, and the signature of the duty's attester over that root.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenSignature {
    evidence: Evidence,
    signature: Signature,
}

impl SeenSignature {
    /// Takes a signature that was seen; `None` if it is not the duty's attester's.
    pub fn verified(evidence: Evidence, signature: Signature) -> Option<Self> {
        let seen = Self { evidence, signature };
        seen.is_verified().then_some(seen)
    }

    /// What was signed, and where it was seen.
    pub const fn evidence(&self) -> &Evidence {
        &self.evidence
    }

    /// Asked again of one that came in a frame.
    pub(crate) fn is_verified(&self) -> bool {
        recover(&self.evidence.root, &self.signature).is_ok_and(|signer| signer == self.evidence.duty.attester)
    }
}
