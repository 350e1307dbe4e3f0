//! Checks many blobs against their KZG commitments for the cost of computing a single commitment.
//!
//! Commitments are linear, so the commitment to a weighted sum of blobs equals the same weighted sum of their commitments. The
//! 128-bit weights are derived from a hash of all inputs, so an attacker cannot choose wrong blobs whose errors cancel out.

use alloy_primitives::{U256, U512, uint};
use blst::MultiPoint;
use blst::min_pk::PublicKey as G1Point;
use sha2::{Digest, Sha256};

use super::{Blob, BlobCommitment, FIELDS_PER_BLOB};
use crate::field::FIELD_BYTES;

/// The scalar modulus of BLS12-381. Source: EIP-4844, `BLS_MODULUS`.
const BLS_MODULUS: U256 = uint!(0x73eda753299d7d483339d80809a1d80553bda402fffe5bfeffffffff00000001_U256);
const WEIGHT_BYTES: usize = 16;

/// The 128-bit weight of one blob in the weighted sum, in little-endian order.
type Weight = [u8; WEIGHT_BYTES];

/// Checks whether every blob matches the commitment paired with it.
///
/// Returns `false` on a mismatch, but also for an empty list or an all-zero blob, which never occurs in a checkpoint. After
/// `false`, check the blobs individually with [`Blob::commitment`].
pub fn commitments_match(pairs: &[(&Blob, BlobCommitment)]) -> bool {
    let points: Result<Vec<G1Point>, _> =
        pairs.iter().map(|(_, commitment)| G1Point::key_validate(commitment.as_bytes())).collect();
    let Some(points) = points.ok().filter(|points| !points.is_empty()) else { return false };
    let weights = weights(pairs);
    let expected = points.mult(weights.as_flattened(), 8 * WEIGHT_BYTES).to_public_key().compress();
    weighted_sum(pairs, &weights).is_some_and(|sum| sum.commitment() == Ok(BlobCommitment::new(expected)))
}

fn weights(pairs: &[(&Blob, BlobCommitment)]) -> Vec<Weight> {
    let absorb = |hash: Sha256, (blob, commitment): &(&Blob, BlobCommitment)| {
        hash.chain_update(blob.as_bytes()).chain_update(commitment.as_bytes())
    };
    let inputs = pairs.iter().fold(Sha256::new(), absorb);
    let weight = |index: u64| {
        let digest = inputs.clone().chain_update(index.to_be_bytes()).finalize();
        std::array::from_fn(|place| digest[place])
    };
    (0..).map(weight).take(pairs.len()).collect()
}

/// Returns the weighted sum of the blobs, or `None` if an element is not below the BLS12-381 modulus. A blob with such an element
/// is invalid, and must be rejected here because the modular sum would hide that.
fn weighted_sum(pairs: &[(&Blob, BlobCommitment)], weights: &[Weight]) -> Option<Blob> {
    // Each product has at most 383 bits, so the 512-bit sums need to be reduced only once, at the end.
    let mut sums = vec![U512::ZERO; FIELDS_PER_BLOB];
    for ((blob, _), weight) in pairs.iter().zip(weights) {
        let weight = U256::from(u128::from_le_bytes(*weight));
        for (sum, bytes) in sums.iter_mut().zip(blob.as_bytes().as_chunks::<FIELD_BYTES>().0) {
            let element = U256::from_be_bytes(*bytes);
            if element >= BLS_MODULUS {
                return None;
            }
            if !element.is_zero() {
                *sum += element.widening_mul(weight);
            }
        }
    }
    let reduced = |sum: U512| (sum % U512::from(BLS_MODULUS)).to::<U256>().to_be_bytes::<FIELD_BYTES>();
    Blob::from_bytes(&sums.into_iter().flat_map(reduced).collect::<Vec<u8>>()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blob::BLOB_BYTES;

    fn blob(elements: &[U256]) -> Blob {
        let mut bytes: Vec<u8> = elements.iter().flat_map(U256::to_be_bytes::<FIELD_BYTES>).collect();
        bytes.resize(BLOB_BYTES, 0);
        Blob::from_bytes(&bytes).unwrap()
    }

    #[test]
    fn blobs_match_only_their_own_commitments() {
        let [one, two, three] = [1, 2, 3].map(U256::from);
        let largest = BLS_MODULUS - one;
        let (first, second) = (blob(&[two, largest]), blob(&[two, largest, three]));
        let commitments = [&first, &second].map(|blob| blob.commitment().unwrap());
        let matches = |blobs: [&Blob; 2]| commitments_match(&blobs.into_iter().zip(commitments).collect::<Vec<_>>());
        assert!(matches([&first, &second]));
        assert!(!matches([&second, &first]));
        assert!(!matches([&blob(&[one, largest]), &blob(&[three, largest, three])]), "the errors cancel in a plain sum");
        assert!(!matches([&blob(&[two + BLS_MODULUS, largest]), &second]), "equal only modulo the modulus");
        assert!(!commitments_match(&[]) && !commitments_match(&[(&first, BlobCommitment::new([7; 48]))]));
    }
}
