//! Selects the committee of an epoch and the proposer of a slot, in the same way as the rollup contract.

use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_sol_types::{SolType, SolValue, sol_data};

use crate::units::{Epoch, Slot};

/// An error from requesting a committee that is larger than the validator set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a committee of {size} cannot be drawn from {validators} validators")]
pub struct SampleTooLarge {
    pub size: usize,
    pub validators: usize,
}

/// Samples `size` of the `validators` without replacement. Returns their indices in the validator set, in committee order.
///
/// # Errors
/// [`SampleTooLarge`].
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `SampleLib.computeCommittee`.
pub fn sample_committee(seed: U256, validators: usize, size: usize) -> Result<Vec<usize>, SampleTooLarge> {
    if size > validators {
        return Err(SampleTooLarge { size, validators });
    }
    let mut places: Vec<usize> = (0..validators).collect();
    let mut drawn = Vec::with_capacity(size);
    for draw in 0..size {
        // Each draw removes one candidate and moves the last remaining candidate into its position.
        let free = places.len();
        let hole = if free <= 1 { 0 } else { reduce(keccak256((seed, U256::from(draw)).abi_encode()), free) };
        drawn.push(places.swap_remove(hole));
    }
    Ok(drawn)
}

/// Returns the index of the slot's proposer in a committee of `size` members, or `None` if the committee is empty.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `ValidatorSelectionLib.computeProposerIndex`.
pub fn proposer_index(epoch: Epoch, slot: Slot, seed: U256, size: usize) -> Option<usize> {
    let digest = keccak256((U256::from(epoch.get()), U256::from(slot.get()), seed).abi_encode());
    (size > 0).then(|| reduce(digest, size))
}

/// Derives the seed for sampling an epoch's committee, from the low 224 bits of the RANDAO value that applies to the epoch.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `ValidatorSelectionLib.getSampleSeed`.
pub fn seed(epoch: Epoch, randao: U256) -> U256 {
    let low = randao & (U256::MAX >> 32);
    keccak256((U256::from(epoch.get()), low).abi_encode()).into()
}

/// Computes the commitment that the rollup contract stores for a committee, which is `keccak256(abi.encode(address[]))`.
pub fn committee_commitment(committee: &[Address]) -> B256 {
    keccak256(sol_data::Array::<sol_data::Address>::abi_encode(committee))
}

fn reduce(digest: B256, modulus: usize) -> usize {
    let remainder = U256::from_be_bytes(digest.0) % U256::from(modulus);
    usize::try_from(remainder).expect("a remainder is below its modulus")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_committee_cannot_exceed_the_validator_set_and_an_empty_committee_has_no_proposer() {
        assert_eq!(sample_committee(U256::ZERO, 3, 4), Err(SampleTooLarge { size: 4, validators: 3 }));
        assert_eq!(proposer_index(Epoch::new(1), Slot::new(1), U256::ZERO, 0), None);
    }
}
