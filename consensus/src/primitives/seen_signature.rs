//! A signature of one of our attesters that was seen outside the cluster (safety rule R10).

use ollin_guard::{Duty, ForeignSignature, Sighting};
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;
use serde::{Deserialize, Serialize};

use crate::primitives::rules::RulesVersion;

/// A signature by one of our attesters that was seen on L1 or in gossip, with the duty and root that it signs. It is evidence
/// that someone else holds the key, unless the log has a matching claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenSignature {
    evidence: ForeignSignature,
    signature: Signature,
}

/// The reason why a signature that was received by gossip cannot be reported as evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReportable {
    /// The signature is not the attester's signature over the given root.
    #[error("the signature is not the attester's")]
    OtherSigner,
    /// The cluster's rules version predates evidence from gossip. Such evidence is not logged, because a replica of an earlier
    /// release could not decode the log entry.
    #[error(
        "the cluster runs version {0} of the rules, and evidence by gossip needs version 3: run `ollin cluster upgrade --all`"
    )]
    Rules(RulesVersion),
}

impl SeenSignature {
    /// Verifies a signature that was seen on L1. Returns `None` if the duty's attester did not make it.
    ///
    /// Also returns `None` for a signature from gossip, which must go through [`crate::SigningLog::verify_gossip_signature`].
    pub fn verified(evidence: ForeignSignature, signature: Signature) -> Option<Self> {
        let seen = Self { evidence, signature };
        (evidence.seen != Sighting::Gossip && seen.is_verified()).then_some(seen)
    }

    /// Verifies a signature that was received by gossip. Fails if the rules version `rules` does not support this kind of
    /// evidence (safety rule R13).
    pub(crate) fn from_gossip(
        rules: RulesVersion,
        duty: Duty,
        root: SigningRoot,
        signature: Signature,
    ) -> Result<Self, NotReportable> {
        if rules < RulesVersion::GOSSIP {
            return Err(NotReportable::Rules(rules));
        }
        let seen = Self { evidence: ForeignSignature { duty, root, seen: Sighting::Gossip }, signature };
        if seen.is_verified() { Ok(seen) } else { Err(NotReportable::OtherSigner) }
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
