//! Implements Aztec's hash functions: Poseidon2, SHA-256 truncated to a field element, and the running hash over a checkpoint's
//! blob fields.

use alloy_primitives::U256;
use sha2::{Digest, Sha256};

use crate::field::Fr;
use crate::poseidon2::{Poseidon2State, add, permute, permute_all};

/// The hash domain separator for block headers. Source: npm @aztec/constants 4.1.2, `BLOCK_HEADER_HASH`.
pub const BLOCK_HEADER_HASH: u32 = 4_195_546_849;

/// The maximum number of blob fields in a checkpoint, which is 6 blobs of 4096 fields.
pub const MAX_CHECKPOINT_FIELDS: u32 = 24_576;

/// The rate of the Poseidon2 sponge, which is the number of elements absorbed per permutation.
const RATE: usize = 3;

/// Hashes field elements with the Poseidon2 sponge over BN254, with width 4 and rate 3. The capacity element is initialized to
/// the number of inputs times 2^64.
///
/// Source: npm @aztec/foundation 4.1.2, `src/crypto/poseidon`.
pub fn poseidon2_hash(inputs: &[Fr]) -> Fr {
    let mut sponge = Sponge::new(length(inputs));
    inputs.iter().for_each(|input| sponge.absorb(*input));
    sponge.squeeze()
}

/// Returns the [`poseidon2_hash`] of each list. On processors with the required vector instructions, this is several times faster
/// than hashing the lists separately.
pub fn poseidon2_hashes<const N: usize>(lists: &[[Fr; N]]) -> Vec<Fr> {
    let mut states = vec![Sponge::new(N as u64).state; lists.len()];
    for start in (0..N.max(1)).step_by(RATE) {
        for (state, list) in states.iter_mut().zip(lists) {
            for (place, input) in state[..RATE].iter_mut().zip(&list[start..]) {
                *place = add(*place, input.to_u256());
            }
        }
        permute_all(&mut states);
    }
    states.iter().map(digest).collect()
}

/// Returns the [`poseidon2_hash`] of a domain separator followed by the inputs.
pub fn poseidon2_hash_with_separator(inputs: &[Fr], separator: u32) -> Fr {
    let mut sponge = Sponge::new(length(inputs).saturating_add(1));
    sponge.absorb(Fr::from_u64(u64::from(separator)));
    inputs.iter().for_each(|input| sponge.absorb(*input));
    sponge.squeeze()
}

/// Returns the [`poseidon2_hash`] of `bytes`, split into little-endian integers of 31 bytes each. The last integer may be
/// shorter.
pub fn poseidon2_hash_bytes(bytes: &[u8]) -> Fr {
    let inputs: Vec<Fr> = bytes
        .chunks(31)
        .map(|chunk| {
            let mut tail = [0; 31];
            for (place, byte) in tail.iter_mut().rev().zip(chunk) {
                *place = *byte;
            }
            Fr::from_31_bytes(&tail)
        })
        .collect();
    poseidon2_hash(&inputs)
}

/// Hashes bytes to a field element. The result is a zero byte followed by the first 31 bytes of the SHA-256 digest, so it is
/// always below the modulus.
///
/// Source: npm @aztec/foundation 4.1.2, `src/crypto/sha256`; npm @aztec/l1-artifacts 4.1.2, `Hash.sha256ToField`.
pub fn sha256_to_field(bytes: &[u8]) -> Fr {
    truncate(Sha256::digest(bytes).into())
}

/// Hashes two field elements with [`sha256_to_field`]. This is the node hash of Aztec's SHA-256 Merkle trees.
pub fn sha256_pair(left: Fr, right: Fr) -> Fr {
    truncate(Sha256::new().chain_update(left.to_be_bytes()).chain_update(right.to_be_bytes()).finalize().into())
}

fn truncate(digest: [u8; 32]) -> Fr {
    let mut tail = [0; 31];
    tail.copy_from_slice(&digest[..31]);
    Fr::from_31_bytes(&tail)
}

fn digest(state: &Poseidon2State) -> Fr {
    Fr::from_u256(state[0]).expect("a permutation returns field elements")
}

fn length(inputs: &[Fr]) -> u64 {
    u64::try_from(inputs.len()).unwrap_or(u64::MAX)
}

/// The state of a running Poseidon2 hash, which absorbs three inputs per permutation. The permutation is delayed until a fourth
/// input arrives or the hash is read, so n inputs cost max(1, ceil(n / 3)) permutations.
#[derive(Clone, Debug)]
struct Sponge {
    state: Poseidon2State,
    pending: usize,
}

impl Sponge {
    fn new(length: u64) -> Self {
        let mut state = [U256::ZERO; 4];
        state[RATE] = U256::from(u128::from(length) << 64);
        Self { state, pending: 0 }
    }

    fn absorb(&mut self, element: Fr) {
        if self.pending == RATE {
            self.state = permute(self.state);
            self.pending = 0;
        }
        self.state[self.pending] = add(self.state[self.pending], element.to_u256());
        self.pending += 1;
    }

    fn squeeze(&self) -> Fr {
        digest(&permute(self.state))
    }
}

/// A running Poseidon2 hash over the blob fields of one checkpoint. Poseidon2 mixes the input length into its initial state, and
/// this hash always uses a checkpoint's maximum number of fields for that length.
///
/// Source: npm @aztec/blob-lib 4.1.2, `src/sponge_blob.ts`.
#[derive(Clone, Debug)]
pub struct SpongeBlob {
    sponge: Sponge,
    absorbed: u32,
}

/// An error from absorbing more blob fields than a checkpoint may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("adding {more} blob fields to {absorbed} exceeds the checkpoint's limit of {MAX_CHECKPOINT_FIELDS}")]
pub struct SpongeFull {
    /// The number of fields that were already absorbed.
    pub absorbed: u32,
    /// The number of additional fields, which did not fit.
    pub more: usize,
}

impl SpongeBlob {
    pub fn new() -> Self {
        Self { sponge: Sponge::new(u64::from(MAX_CHECKPOINT_FIELDS)), absorbed: 0 }
    }

    /// Absorbs all of `fields`, or none of them.
    ///
    /// # Errors
    /// [`SpongeFull`] past 24576 fields.
    pub fn absorb(&mut self, fields: &[Fr]) -> Result<(), SpongeFull> {
        let full = SpongeFull { absorbed: self.absorbed, more: fields.len() };
        let more = u32::try_from(fields.len()).map_err(|_| full)?;
        let absorbed = self.absorbed.checked_add(more).filter(|sum| *sum <= MAX_CHECKPOINT_FIELDS).ok_or(full)?;
        fields.iter().for_each(|field| self.sponge.absorb(*field));
        self.absorbed = absorbed;
        Ok(())
    }

    /// Returns the hash of the fields absorbed so far. More fields may be absorbed afterwards.
    pub fn squeeze(&self) -> Fr {
        self.sponge.squeeze()
    }
}

impl Default for SpongeBlob {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batched_poseidon2_hashing_equals_hashing_each_list_separately() {
        fn check<const N: usize>() {
            let large = |number| poseidon2_hash(&[Fr::from_u64(number as u64)]);
            let lists: Vec<[Fr; N]> = (0..17).map(|list| std::array::from_fn(|place| large(list * N + place))).collect();
            assert_eq!(poseidon2_hashes(&lists), lists.iter().map(|list| poseidon2_hash(list)).collect::<Vec<_>>());
        }
        [check::<0>, check::<2>, check::<3>, check::<4>, check::<7>].iter().for_each(|check| check());
    }

    #[test]
    fn a_blob_sponge_rejects_fields_beyond_its_capacity_and_keeps_its_state() {
        let mut sponge = SpongeBlob::new();
        sponge.absorb(&vec![Fr::ZERO; 24_575]).unwrap();
        let before = sponge.squeeze();
        assert_eq!(sponge.absorb(&[Fr::ZERO; 2]), Err(SpongeFull { absorbed: 24_575, more: 2 }));
        assert_eq!(sponge.squeeze(), before);
        sponge.absorb(&[Fr::from_u64(1)]).unwrap();
        assert_ne!(sponge.squeeze(), before);
    }
}
