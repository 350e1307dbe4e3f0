//! Derives the BN254 key with which a test validator registers.

use alloy::primitives::{B256, U256};
use ark_bn254::{Fq, Fr, G2Affine, g2};
use ark_ff::{BigInteger, PrimeField};

/// The number of bits to which a test key is truncated, so that any secp256k1 key yields a scalar below the BN254 group order.
const SCALAR_BITS: usize = 253;

/// A validator's BN254 secret scalar and its public key in G2. The G2 key is computed here because the EVM cannot multiply in G2.
/// The deploy script derives the rest.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/deploy_aztec_l1_contracts.ts` (`computeValidatorData`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ValidatorKey {
    pub(crate) scalar: U256,
    pub(crate) x0: U256,
    pub(crate) x1: U256,
    pub(crate) y0: U256,
    pub(crate) y1: U256,
}

impl ValidatorKey {
    /// Derives a registration key from a test account's secp256k1 key. Use it only in tests, because the result reveals the
    /// account's key.
    pub(crate) fn of(private_key: &B256) -> Self {
        let scalar = U256::from_be_bytes(private_key.0) & ((U256::from(1) << SCALAR_BITS) - U256::from(1));
        let generator = G2Affine::new(g2::G2_GENERATOR_X, g2::G2_GENERATOR_Y);
        let point: G2Affine = (generator * Fr::from_be_bytes_mod_order(&scalar.to_be_bytes::<32>())).into();
        Self { scalar, x0: number(&point.x.c0), x1: number(&point.x.c1), y0: number(&point.y.c0), y1: number(&point.y.c1) }
    }
}

fn number(coordinate: &Fq) -> U256 {
    U256::from_be_slice(&coordinate.into_bigint().to_bytes_be())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::account::DevAccount;

    #[test]
    fn derived_bn254_validator_keys_match_the_official_aztec_vectors() {
        let fixture: Value = serde_json::from_str(include_str!("../fixtures/bn254.json")).unwrap();
        let registrations = fixture["registrations"].as_array().unwrap();
        assert_eq!(registrations.len(), 4);
        for (registration, index) in registrations.iter().zip(1..) {
            let account = DevAccount::at(index).unwrap();
            assert_eq!(registration["attester"], account.address.to_string());

            let key = ValidatorKey::of(&account.private_key);
            assert_eq!(registration["secretKey"], format!("{:#x}", key.scalar));
            let point = &registration["publicKeyInG2"];
            for (name, coordinate) in [("x0", key.x0), ("x1", key.x1), ("y0", key.y0), ("y1", key.y1)] {
                assert_eq!(point[name], coordinate.to_string(), "{name} of account {index}");
            }
        }
    }
}
