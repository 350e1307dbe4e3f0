//! Implements the Poseidon2 permutation over BN254 with width 4. It dominates the cost of transaction hashes, Merkle trees and
//! the slowest AVM opcode.

mod constants;
mod scalar;
#[cfg(target_arch = "x86_64")]
mod vector;

use alloy_primitives::U256;

/// The four field elements that the permutation transforms. Each must be below the modulus.
pub type Poseidon2State = [U256; 4];

pub fn permute(state: Poseidon2State) -> Poseidon2State {
    scalar::permute(state)
}

/// Applies the Poseidon2 permutation to each state. With AVX-512 IFMA, a group of eight states takes less time than two states
/// permuted separately.
pub(crate) fn permute_all(states: &mut [Poseidon2State]) {
    #[cfg(target_arch = "x86_64")]
    for group in states.chunks_mut(vector::LANES) {
        if group.len() == 1 || !vector::try_permute(group) {
            permute_each(group);
        }
    }
    #[cfg(not(target_arch = "x86_64"))]
    permute_each(states);
}

/// Adds two field elements modulo the field modulus.
pub(crate) fn add(left: U256, right: U256) -> U256 {
    let sum = left.wrapping_add(right);
    sum.checked_sub(constants::MODULUS).unwrap_or(sum)
}

fn permute_each(states: &mut [Poseidon2State]) {
    for state in states {
        *state = permute(*state);
    }
}

#[cfg(test)]
mod tests {
    use ark_ff::{BigInt, PrimeField};

    use super::constants::MODULUS;
    use super::*;

    fn reference_permute(state: Poseidon2State) -> Poseidon2State {
        let input = state.map(|element| ark_bn254::Fr::from_bigint(BigInt::new(element.into_limbs())).unwrap());
        taceo_poseidon2::bn254::t4::permutation(&input).map(|element| U256::from_limbs(element.into_bigint().0))
    }

    #[test]
    fn single_and_batched_poseidon2_permutations_match_the_reference_library() {
        let edges = [U256::ZERO, U256::ONE, U256::MAX >> 3, MODULUS - U256::ONE];
        let mut states: Vec<Poseidon2State> = (0..256).map(|choice| [0, 2, 4, 6].map(|bits| edges[choice >> bits & 3])).collect();
        // Each iteration permutes the results of the previous iteration, with a different group size.
        for group in 1..=20 {
            let expected: Vec<Poseidon2State> = states.iter().copied().map(reference_permute).collect();
            assert_eq!(states.iter().copied().map(permute).collect::<Vec<_>>(), expected);
            states.chunks_mut(group).for_each(permute_all);
            assert_eq!(states, expected, "in groups of {group}");
        }
    }
}
