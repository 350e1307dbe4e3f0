//! Adds points of the Grumpkin curve, `y² = x³ - 17`, in affine coordinates.

use alloy_primitives::U256;

use crate::field::{add, div, mul, sub};
use crate::halt::ExceptionalHalt;

#[derive(Clone, Copy, Debug)]
pub(crate) enum GrumpkinPoint {
    Infinity,
    Finite(U256, U256),
}

impl GrumpkinPoint {
    pub(crate) fn finite(x: U256, y: U256) -> Result<Self, ExceptionalHalt> {
        if add(mul(y, y), U256::from(17)) == mul(mul(x, x), x) { Ok(Self::Finite(x, y)) } else { Err(ExceptionalHalt::Operand) }
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        let Self::Finite(x1, y1) = self else { return other };
        let Self::Finite(x2, y2) = other else { return self };
        // The divisor is zero for opposite points, so their sum becomes the point at infinity.
        let slope = if x1 == x2 { div(mul(add(add(x1, x1), x1), x1), add(y1, y2)) } else { div(sub(y2, y1), sub(x2, x1)) };
        slope.map_or(Self::Infinity, |slope| {
            let x = sub(mul(slope, slope), add(x1, x2));
            Self::Finite(x, sub(mul(slope, sub(x1, x)), y1))
        })
    }
}
