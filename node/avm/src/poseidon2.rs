//! The Poseidon2 permutation of width 4, tuned: no opcode takes as long for its gas, so that it decides how long a block can take.
//!
//! Unlike the library's, it keeps numbers below 2p instead of p, which spares products their last subtraction; it has no branch on
//! them; and it multiplies by the matrix's constants through tables.

use std::sync::LazyLock;

use alloy_primitives::{U256, uint};
use ark_bn254::Fr as Montgomery;

use crate::field::{self, MODULUS};

/// Before the partial rounds, and again after them.
const FULL_ROUNDS: usize = 4;
const PARTIAL_ROUNDS: usize = 56;

/// The diagonal of the partial rounds' matrix, less 1; all its other entries are 1. Source: crate taceo-poseidon2 0.3.1.
const DIAGONAL: [U256; 4] = [
    uint!(0x10dc6e9c006ea38b04b1e03b4bd9490c0d03f98929ca1d7fb56821fd19d3b6e7_U256),
    uint!(0x0c28145b6a44df3e0149b3d0a30b3bb599df9756d4dd9b84a86b38cfb45a740b_U256),
    uint!(0x00544b8338791518b2c7645a50392798b21f75bb60e3596170067d00141cac15_U256),
    uint!(0x222c01175718386f2e2e82eb122789e352e105a3b8fa852613bc534433ee428b_U256),
];

const P: Limbs = MODULUS.into_limbs();
const TWICE_P: Limbs = MODULUS.wrapping_add(MODULUS).into_limbs();

static CONSTANTS: LazyLock<Constants> = LazyLock::new(Constants::new);

/// An element in Montgomery form, below 2p. That 5p is below 2²⁵⁶ keeps sums in four limbs and products below 2p.
type Limbs = [u64; 4];

struct Constants {
    first: [[Limbs; 4]; FULL_ROUNDS],
    partial: [Limbs; PARTIAL_ROUNDS],
    last: [[Limbs; 4]; FULL_ROUNDS],
    /// For each entry d and limb i: d · 2^(64 (i + 2)) modulo p.
    diagonal: [[Limbs; 4]; 4],
}

/// The shift register of 80 bits from which Poseidon's round constants are drawn.
struct Grain(u128);

pub(crate) fn permute(input: [U256; 4]) -> [U256; 4] {
    let constants = &*CONSTANTS;
    let state = constants.first.iter().fold(mix(input.map(convert)), full_round);
    let state = constants.partial.iter().fold(state, |state, constant| partial_round(state, constant, &constants.diagonal));
    constants.last.iter().fold(state, full_round).map(|element| U256::from_limbs(below(mul(&element, &[1, 0, 0, 0]), &P)))
}

impl Constants {
    fn new() -> Self {
        let mut grain = Grain::new();
        let first = [[(); 4]; FULL_ROUNDS].map(|round| round.map(|()| grain.element()));
        let partial = [(); PARTIAL_ROUNDS].map(|()| grain.element());
        let last = [[(); 4]; FULL_ROUNDS].map(|round| round.map(|()| grain.element()));
        let shifted = |entry, limbs| (0..limbs).fold(entry, |entry, _| field::mul(entry, U256::from(1_u128 << 64))).into_limbs();
        Self { first, partial, last, diagonal: DIAGONAL.map(|entry| [2, 3, 4, 5].map(|limbs| shifted(entry, limbs))) }
    }
}

impl Grain {
    fn new() -> Self {
        // Each with its bits: a prime field, a power as S-box, the field's bits, the width, the rounds, padding.
        let seed = [(1, 2), (0, 4), (254, 12), (4, 12), (2 * FULL_ROUNDS, 10), (PARTIAL_ROUNDS, 10), ((1 << 30) - 1, 30)];
        let mut grain = Self(seed.into_iter().fold(0, |high, (low, bits)| high << bits | low as u128));
        (0..160).for_each(|_| _ = grain.step());
        grain
    }

    fn step(&mut self) -> bool {
        let bit = [0, 13, 23, 38, 51, 62].into_iter().fold(0, |sum, tap| sum ^ self.0 >> (79 - tap)) & 1;
        self.0 = self.0 << 1 | bit;
        bit == 1
    }

    /// Of each pair of bits the first says whether the second counts.
    fn element(&mut self) -> Limbs {
        loop {
            let bits = std::iter::repeat_with(|| self.step().then_some(self.step())).flatten();
            let number = bits.take(254).fold(U256::ZERO, |high, low| high.wrapping_shl(1) | U256::from(low));
            if number < MODULUS {
                return convert(number);
            }
        }
    }
}

fn convert(element: U256) -> Limbs {
    mul(element.as_limbs(), &Montgomery::R2.0)
}

fn full_round(state: [Limbs; 4], constants: &[Limbs; 4]) -> [Limbs; 4] {
    mix(std::array::from_fn(|lane| fifth_power(&add(state[lane], constants[lane]))))
}

fn partial_round(mut state: [Limbs; 4], constant: &Limbs, diagonal: &[[Limbs; 4]; 4]) -> [Limbs; 4] {
    state[0] = fifth_power(&add(state[0], *constant));
    let sum = add(add(add(state[1], state[2]), state[3]), state[0]);
    for (element, table) in state.iter_mut().zip(diagonal) {
        *element = add(scale(element, table), sum);
    }
    state
}

/// The full rounds' matrix, with the rows 5 7 1 3, 4 6 1 1, 1 3 5 7 and 1 1 4 6.
fn mix([a, b, c, d]: [Limbs; 4]) -> [Limbs; 4] {
    let (twice, left, right) = (|x| add(x, x), add(a, b), add(c, d));
    let (with_b, with_d) = (add(twice(b), right), add(twice(d), left));
    let (second, fourth) = (add(twice(twice(left)), with_b), add(twice(twice(right)), with_d));
    [add(second, with_d), second, add(fourth, with_b), fourth]
}

fn fifth_power(x: &Limbs) -> Limbs {
    mul(&square(&square(x)), x)
}

/// Each product of two different limbs is made once, with one of them doubled. Below 2p the top bit is free for that.
#[inline(always)]
fn square(&[a, b, c, d]: &Limbs) -> Limbs {
    let (twice_c, twice_d) = (c << 1 | b >> 63, d << 1 | c >> 63);
    let sum = shift(add_product([0; 4], &[a, b << 1, twice_c, twice_d], a));
    let sum = shift(add_product(sum, &[0, b, c << 1, twice_d], b));
    let sum = shift(add_product(sum, &[0, 0, c, d << 1], c));
    shift(add_product(sum, &[0, 0, 0, d], d))
}

#[inline(always)]
fn mul(left: &Limbs, right: &Limbs) -> Limbs {
    let sum = shift(add_product([0; 4], left, right[0]));
    let sum = shift(add_product(sum, left, right[1]));
    let sum = shift(add_product(sum, left, right[2]));
    shift(add_product(sum, left, right[3]))
}

/// By a constant whose table has the limbs' weights in it, so that two shifts do for four. Five products stay below 2³²⁰.
#[inline(always)]
fn scale(x: &Limbs, table: &[Limbs; 4]) -> Limbs {
    let (sum, top0) = add_product([0; 4], &table[0], x[0]);
    let (sum, top1) = add_product(sum, &table[1], x[1]);
    let (sum, top2) = add_product(sum, &table[2], x[2]);
    let (sum, top3) = add_product(sum, &table[3], x[3]);
    shift((shift((sum, top0 + top1 + top2 + top3)), 0))
}

/// Five limbs divided by 2⁶⁴, modulo p.
#[inline(always)]
fn shift((low, top): (Limbs, u64)) -> Limbs {
    let ([_, a, b, c], carry) = add_product(low, &P, low[0].wrapping_mul(Montgomery::INV));
    [a, b, c, top + carry]
}

#[inline(always)]
fn add_product(mut sum: Limbs, factor: &Limbs, limb: u64) -> (Limbs, u64) {
    let mut carry = 0;
    for index in 0..4 {
        (sum[index], carry) = factor[index].carrying_mul_add(limb, sum[index], carry);
    }
    (sum, carry)
}

#[inline(always)]
fn add(mut sum: Limbs, other: Limbs) -> Limbs {
    let mut carry = false;
    for index in 0..4 {
        (sum[index], carry) = sum[index].carrying_add(other[index], carry);
    }
    below(sum, &TWICE_P)
}

/// Of a number below twice the bound.
#[inline(always)]
fn below(number: Limbs, bound: &Limbs) -> Limbs {
    let (mut less, mut borrow) = (number, false);
    for index in 0..4 {
        (less[index], borrow) = number[index].borrowing_sub(bound[index], borrow);
    }
    let pick = |index: usize| std::hint::select_unpredictable(borrow, number[index], less[index]);
    [pick(0), pick(1), pick(2), pick(3)]
}

#[cfg(test)]
mod tests {
    use ark_ff::PrimeField;

    use super::*;

    fn of_library(state: [U256; 4]) -> [U256; 4] {
        taceo_poseidon2::bn254::t4::permutation(&state.map(field::to_montgomery))
            .map(|element| U256::from_limbs(element.into_bigint().0))
    }

    #[test]
    fn it_is_the_permutation_of_the_library() {
        let edges = [U256::ZERO, U256::ONE, U256::MAX >> 3, MODULUS - U256::ONE];
        for choice in 0..256 {
            let start = [0, 2, 4, 6].map(|bits| edges[choice >> bits & 3]);
            assert_eq!((0..20).fold(start, |state, _| permute(state)), (0..20).fold(start, |state, _| of_library(state)));
        }
    }
}
