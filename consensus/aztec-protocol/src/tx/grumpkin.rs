//! Defines Grumpkin, the curve of Aztec's account keys. Its coordinates are elements of the BN254 scalar field.

use ark_ec::short_weierstrass::{Affine, Projective, SWCurveConfig};
use ark_ec::{AffineRepr, CurveConfig, CurveGroup, PrimeGroup};
use ark_ff::{Field, MontFp, PrimeField};

use crate::field::Fr;

/// The coordinates of a Grumpkin point. They have not been checked to be on the curve.
///
/// Source: npm @aztec/foundation 4.1.2, `src/curves/grumpkin/point.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Point {
    pub x: Fr,
    pub y: Fr,
}

impl Point {
    /// Returns the x coordinate of `scalar * G + self`, where G is the generator. Returns `None` if `self` is not on the curve,
    /// or the sum is the point at infinity. Every [`Fr`] is below the curve's order, so `scalar` is always valid.
    ///
    /// Source: npm @aztec/foundation 4.1.2, `src/crypto/grumpkin`.
    pub(super) fn offset_by(&self, scalar: Fr) -> Option<Fr> {
        let own = Affine::<Grumpkin>::new_unchecked(self.x.to_ark(), self.y.to_ark());
        if !own.is_on_curve() {
            return None;
        }
        let sum = (Projective::<Grumpkin>::generator().mul_bigint(scalar.to_ark().into_bigint()) + own).into_affine();
        sum.x().map(Fr::from_ark)
    }
}

/// The parameters of the Grumpkin curve, `y² = x³ - 17`. Its base field is the scalar field of BN254, and vice versa.
#[derive(Clone, Copy)]
struct Grumpkin;

impl CurveConfig for Grumpkin {
    type BaseField = ark_bn254::Fr;
    type ScalarField = ark_bn254::Fq;

    const COFACTOR: &'static [u64] = &[1];
    const COFACTOR_INV: Self::ScalarField = Self::ScalarField::ONE;
}

impl SWCurveConfig for Grumpkin {
    /// The type of the flag that marks the point at infinity. The coordinates `(0, 0)` cannot serve as that marker, because
    /// accounts without keys use them, and they must count as off the curve.
    type ZeroFlag = bool;

    const COEFF_A: Self::BaseField = MontFp!("0");
    const COEFF_B: Self::BaseField = MontFp!("-17");
    const GENERATOR: Affine<Self> =
        Affine::new_unchecked(MontFp!("1"), MontFp!("17631683881184975370165255887551781615748388533673675138860"));
}
