//! Encodes the L1 call that removes a checkpoint with bad attestations from the rollup's pending chain.

use alloy_primitives::{Address, U256};
use alloy_sol_types::SolCall;
use serde::{Deserialize, Serialize};

use crate::attestations::{AttestationFault, CommitteeAttestations};
use crate::units::CheckpointNumber;

mod abi {
    #![allow(unreachable_pub, reason = "generated")]
    alloy_sol_types::sol! {
        struct CommitteeAttestations { bytes signatureIndices; bytes signaturesOrAddresses; }
        function invalidateBadAttestation(
            uint256 checkpointNumber, CommitteeAttestations attestations, address[] committee, uint256 invalidIndex
        );
        function invalidateInsufficientAttestations(
            uint256 checkpointNumber, CommitteeAttestations attestations, address[] committee
        );
    }
}

/// A call to the rollup contract that removes a checkpoint with invalid or insufficient attestations, and all later checkpoints.
/// The contract does not verify attestations when a checkpoint is proposed, so anyone may make this call afterwards.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `InvalidateLib`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invalidation {
    pub checkpoint: CheckpointNumber,
    /// The checkpoint's attestations, exactly as they were published on L1.
    pub attestations: CommitteeAttestations,
    /// The committee of the checkpoint's epoch.
    pub committee: Vec<Address>,
    /// The position in the committee of a member whose attestation has a wrong signature. `None` means that the checkpoint is
    /// invalid because it has too few attestations.
    pub wrong_attestation: Option<u64>,
}

impl Invalidation {
    /// Builds the invalidation call for `fault`. Returns `None` if the attestations are malformed for this committee, because the
    /// rollup contract cannot have accepted such a checkpoint.
    pub fn for_fault(
        fault: &AttestationFault,
        checkpoint: CheckpointNumber,
        attestations: CommitteeAttestations,
        committee: Vec<Address>,
    ) -> Option<Self> {
        let wrong_attestation = match fault {
            AttestationFault::Malformed(_) => return None,
            AttestationFault::Invalid { index, .. } => Some(u64::try_from(*index).ok()?),
            AttestationFault::Insufficient { .. } => None,
        };
        Some(Self { checkpoint, attestations, committee, wrong_attestation })
    }

    /// Returns the calldata, starting with the function selector.
    pub fn encode(&self) -> Vec<u8> {
        let (number, committee) = (U256::from(self.checkpoint.get()), self.committee.clone());
        let attestations = abi::CommitteeAttestations {
            signatureIndices: self.attestations.signature_indices.clone().into(),
            signaturesOrAddresses: self.attestations.signatures_or_addresses.clone().into(),
        };
        match self.wrong_attestation {
            Some(index) => abi::invalidateBadAttestationCall {
                checkpointNumber: number,
                attestations,
                committee,
                invalidIndex: U256::from(index),
            }
            .abi_encode(),
            None => {
                abi::invalidateInsufficientAttestationsCall { checkpointNumber: number, attestations, committee }.abi_encode()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::attestations::AttestationsError;

    /// Checks that a wrong attestation and too few attestations each lead to the right invalidation function. The expected
    /// selectors come from `RollupAbi` in npm @aztec/l1-artifacts 4.1.2, and the publisher's tests show that the real contract
    /// accepts the calls.
    #[test]
    fn invalid_and_insufficient_attestations_each_select_the_matching_invalidation_call() {
        let of = |fault: &AttestationFault| {
            let committee = vec![Address::repeat_byte(1); 4];
            Invalidation::for_fault(fault, CheckpointNumber::new(7), CommitteeAttestations::default(), committee)
        };
        let too_few = of(&AttestationFault::Insufficient { have: 1, needed: 3 }).unwrap().encode();
        assert_eq!(too_few[..4], [0xaf, 0x58, 0x4d, 0xd3]);
        let wrong = of(&AttestationFault::Invalid { index: 2, expected: Address::ZERO }).unwrap().encode();
        assert_eq!(wrong[..4], [0xae, 0x89, 0x55, 0x81]);
        assert_eq!((wrong[4 + 31], wrong[4 + 4 * 32 - 1]), (7, 2), "first and last argument");
        assert_eq!(of(&AttestationFault::Malformed(AttestationsError::Bitmap { found: 0, members: 4 })), None);
    }
}
