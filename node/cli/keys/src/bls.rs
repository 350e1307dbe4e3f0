//! BLS keys on the BN254 curve, and the proof of possession that the staking escrow contract (GSE) requires with a deposit.
//!
//! Sources: npm @aztec/foundation 4.1.2, `src/crypto/bls/index.ts`; npm @aztec/l1-artifacts 4.1.2, `BN254Lib.sol`.

use alloy::primitives::{B256, Bytes, U256, keccak256};
use alloy::sol_types::SolValue;
use ark_bn254::{Bn254, Fq, Fq2, Fr, G1Affine, G2Affine};
use ark_ec::AffineRepr;
use ark_ec::pairing::Pairing;
use ark_ff::{BigInt, PrimeField, Zero};
use ollin_l1::staking::abi::{G1Point, G2Point};
use ring::hmac;
use zeroize::Zeroizing;

const DERIVATION_DOMAIN: &[u8] = b"Aztec bn254 key";
const POSSESSION_DOMAIN: &[u8] = b"AZTEC_BLS_POP_BN254_V1";

/// A BLS private key, which is a non-zero scalar of BN254.
pub(crate) struct BlsKey(Zeroizing<Fr>);

impl BlsKey {
    /// Returns the BLS derivation path of the attester at `index`.
    pub(crate) fn path(index: u32) -> String {
        format!("m/12381/3600/0/0/{index}")
    }

    /// Derives the key of the attester at `index` from a BIP-39 seed.
    ///
    /// The path looks like an EIP-2333 path, but no key tree is used. The path's text is simply hashed together with the seed.
    pub(crate) fn derive(seed: &[u8; 64], index: u32) -> Option<Self> {
        let message = Zeroizing::new([&[0], seed.as_slice(), Self::path(index).as_bytes()].concat());
        let digest = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, DERIVATION_DOMAIN), &message);
        Self::new(Fr::from_be_bytes_mod_order(digest.as_ref()))
    }

    /// Parses a big-endian scalar. Returns `None` if it is zero or not below the group order.
    pub(crate) fn from_bytes(bytes: &[u8; 32]) -> Option<Self> {
        Self::new(element(U256::from_be_slice(bytes))?)
    }

    fn new(scalar: Fr) -> Option<Self> {
        (!scalar.is_zero()).then(|| Self(Zeroizing::new(scalar)))
    }

    pub(crate) fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(number(*self.0).to_be_bytes())
    }

    pub(crate) fn public_g1(&self) -> G1Point {
        self.times(G1Affine::generator())
    }

    /// Returns the compressed G1 public key, which is its x coordinate with the parity of y in the highest bit.
    pub(crate) fn public_compressed(&self) -> B256 {
        let G1Point { mut x, y } = self.public_g1();
        x.set_bit(255, y.bit(0));
        x.into()
    }

    pub(crate) fn public_g2(&self) -> G2Point {
        let point = G2Affine::from(G2Affine::generator() * *self.0);
        G2Point { x0: number(point.x.c0), x1: number(point.x.c1), y0: number(point.y.c0), y1: number(point.y.c1) }
    }

    pub(crate) fn proof_of_possession(&self) -> G1Point {
        self.times(registration_digest(&self.public_g1()))
    }

    fn times(&self, base: G1Affine) -> G1Point {
        let point = G1Affine::from(base * *self.0);
        G1Point { x: number(point.x), y: number(point.y) }
    }
}

/// Checks whether both public keys and the proof of possession were made with the same private key.
pub(crate) fn proves_possession(public_g1: &G1Point, public_g2: &G2Point, proof: &G1Point) -> bool {
    let (Some(first), Some(second), Some(proof)) = (in_g1(public_g1), in_g2(public_g2), in_g1(proof)) else { return false };
    let is_multiple = |point, base: G1Affine| Bn254::multi_pairing([point, -base], [G2Affine::generator(), second]).is_zero();
    is_multiple(first, G1Affine::generator()) && is_multiple(proof, registration_digest(public_g1))
}

/// Hashes a public key to the curve point that its proof of possession signs, as the contract's `GSE.getRegistrationDigest` does.
///
/// The key is hashed with a rising counter until the hash is a valid x coordinate. A further hash selects one of the two y
/// coordinates.
fn registration_digest(public: &G1Point) -> G1Affine {
    let (domain, message) = (B256::right_padding_from(POSSESSION_DOMAIN), Bytes::from(public.abi_encode()));
    let hash = |counter: U256| U256::from_be_bytes(keccak256((domain, message.clone(), counter).abi_encode_params()).0);
    let is_greater = hash(U256::MAX).bit(0);
    let point = |attempt| G1Affine::get_point_from_x_unchecked(element(hash(U256::from(attempt)))?, is_greater);
    (0..u64::MAX).find_map(point).expect("one hash in eleven is an x of the curve")
}

fn in_g1(point: &G1Point) -> Option<G1Affine> {
    Some(G1Affine::new_unchecked(element(point.x)?, element(point.y)?)).filter(|point| !point.is_zero() && point.is_on_curve())
}

fn in_g2(point: &G2Point) -> Option<G2Affine> {
    let [x0, x1, y0, y1] = [point.x0, point.x1, point.y0, point.y1].map(element::<Fq>);
    let point = G2Affine::new_unchecked(Fq2::new(x0?, x1?), Fq2::new(y0?, y1?));
    (point.is_on_curve() && point.is_in_correct_subgroup_assuming_on_curve()).then_some(point)
}

fn element<F: PrimeField<BigInt = BigInt<4>>>(number: U256) -> Option<F> {
    F::from_bigint(BigInt(number.into_limbs()))
}

fn number(element: impl PrimeField<BigInt = BigInt<4>>) -> U256 {
    U256::from_limbs(element.into_bigint().0)
}
