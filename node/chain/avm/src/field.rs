//! Arithmetic in the BN254 scalar field, on plain integers below its modulus p.
//!
//! Memory cells are not kept in Montgomery form, because contracts move, compare and cast values far more often than they
//! multiply them.

use alloy_primitives::U256;
use ark_bn254::Fr as Montgomery;
use ark_ff::{BigInt, PrimeField};

pub(crate) const MODULUS: U256 = U256::from_limbs(Montgomery::MODULUS.0);

#[inline]
pub(crate) fn add(left: U256, right: U256) -> U256 {
    raw(unconverted(left) + unconverted(right))
}

#[inline]
pub(crate) fn sub(left: U256, right: U256) -> U256 {
    raw(unconverted(left) - unconverted(right))
}

/// Multiplies modulo the field's modulus. Only one factor is converted to Montgomery form. Montgomery multiplication removes that
/// conversion's scaling, so the product is a plain integer.
pub(crate) fn mul(left: U256, right: U256) -> U256 {
    raw(unconverted(left) * to_montgomery(right))
}

/// Divides in the BN254 scalar field, or returns `None` if `right` is zero. No value here is secret, so the inverse uses Lehmer's
/// variable-time algorithm instead of an exponentiation.
pub(crate) fn div(left: U256, right: U256) -> Option<U256> {
    Some(mul(left, right.inv_mod(MODULUS)?))
}

fn to_montgomery(element: U256) -> Montgomery {
    unconverted(element) * Montgomery::new_unchecked(Montgomery::R2)
}

const fn unconverted(element: U256) -> Montgomery {
    Montgomery::new_unchecked(BigInt::new(element.into_limbs()))
}

const fn raw(element: Montgomery) -> U256 {
    U256::from_limbs(element.0.0)
}
