//! Implements the Poseidon2 permutation of a single state, for any processor.
//!
//! Numbers are kept below 2p rather than below the modulus p, which saves the final subtraction in each multiplication. No branch
//! depends on a value, and multiplications by the matrix constants use precomputed tables.

use std::sync::LazyLock;

use alloy_primitives::U256;
use ark_bn254::Fr as Montgomery;

use super::Poseidon2State;
use super::constants::{DIAGONAL, MODULUS, RoundConstants, shifted};

const P: Limbs64 = MODULUS.into_limbs();
const TWICE_P: Limbs64 = MODULUS.wrapping_add(MODULUS).into_limbs();

static ROUNDS: LazyLock<RoundConstants<Limbs64>> = LazyLock::new(|| RoundConstants::new(convert));
/// The precomputed tables for multiplying by the diagonal of the matrix of Poseidon2's partial rounds. For each diagonal entry d
/// and limb index i, they hold d · 2^(64 (i + 2)) modulo the field's modulus.
static DIAGONAL_TABLES: LazyLock<[[Limbs64; 4]; 4]> =
    LazyLock::new(|| DIAGONAL.map(|entry| [2, 3, 4, 5].map(|limbs| shifted(entry, 64 * limbs).into_limbs())));

/// A field element in Montgomery form, below twice the modulus p. Because 5p is below 2²⁵⁶, sums fit in four limbs and Montgomery
/// products stay below 2p.
type Limbs64 = [u64; 4];

pub(super) fn permute(input: Poseidon2State) -> Poseidon2State {
    let (rounds, diagonal) = (&*ROUNDS, &*DIAGONAL_TABLES);
    let state = rounds.first.iter().fold(mix(input.map(convert)), full_round);
    let state = rounds.partial.iter().fold(state, |state, constant| partial_round(state, constant, diagonal));
    rounds.last.iter().fold(state, full_round).map(|element| U256::from_limbs(reduce_below(mul(&element, &[1, 0, 0, 0]), &P)))
}

fn convert(element: U256) -> Limbs64 {
    mul(element.as_limbs(), &Montgomery::R2.0)
}

fn full_round(state: [Limbs64; 4], constants: &[Limbs64; 4]) -> [Limbs64; 4] {
    mix(std::array::from_fn(|lane| fifth_power(&add(state[lane], constants[lane]))))
}

fn partial_round(mut state: [Limbs64; 4], constant: &Limbs64, diagonal: &[[Limbs64; 4]; 4]) -> [Limbs64; 4] {
    state[0] = fifth_power(&add(state[0], *constant));
    let sum = add(add(add(state[1], state[2]), state[3]), state[0]);
    for (element, table) in state.iter_mut().zip(diagonal) {
        *element = add(scale(element, table), sum);
    }
    state
}

/// Multiplies the state by the matrix of the full rounds, whose rows are 5 7 1 3, 4 6 1 1, 1 3 5 7 and 1 1 4 6.
fn mix([a, b, c, d]: [Limbs64; 4]) -> [Limbs64; 4] {
    let (twice, left, right) = (|x| add(x, x), add(a, b), add(c, d));
    let (with_b, with_d) = (add(twice(b), right), add(twice(d), left));
    let (second, fourth) = (add(twice(twice(left)), with_b), add(twice(twice(right)), with_d));
    [add(second, with_d), second, add(fourth, with_b), fourth]
}

fn fifth_power(x: &Limbs64) -> Limbs64 {
    mul(&square(&square(x)), x)
}

/// Squares a number in Montgomery form. Each product of two different limbs occurs twice in a square, so it is computed once with
/// one limb doubled. Doubling cannot overflow, because the number is below twice the modulus and so has a zero top bit.
#[inline(always)]
fn square(&[a, b, c, d]: &Limbs64) -> Limbs64 {
    let (twice_c, twice_d) = (c << 1 | b >> 63, d << 1 | c >> 63);
    let sum = reduce_step(add_product([0; 4], &[a, b << 1, twice_c, twice_d], a));
    let sum = reduce_step(add_product(sum, &[0, b, c << 1, twice_d], b));
    let sum = reduce_step(add_product(sum, &[0, 0, c, d << 1], c));
    reduce_step(add_product(sum, &[0, 0, 0, d], d))
}

#[inline(always)]
fn mul(left: &Limbs64, right: &Limbs64) -> Limbs64 {
    let sum = reduce_step(add_product([0; 4], left, right[0]));
    let sum = reduce_step(add_product(sum, left, right[1]));
    let sum = reduce_step(add_product(sum, left, right[2]));
    reduce_step(add_product(sum, left, right[3]))
}

/// Multiplies `x` by a constant. `table` holds that constant multiplied by the weight of each of the four limbs of `x`, so only
/// two Montgomery reduction steps are needed instead of four. The intermediate sum stays below 2³²⁰ and fits in five limbs.
#[inline(always)]
fn scale(x: &Limbs64, table: &[Limbs64; 4]) -> Limbs64 {
    let (sum, top0) = add_product([0; 4], &table[0], x[0]);
    let (sum, top1) = add_product(sum, &table[1], x[1]);
    let (sum, top2) = add_product(sum, &table[2], x[2]);
    let (sum, top3) = add_product(sum, &table[3], x[3]);
    reduce_step((reduce_step((sum, top0 + top1 + top2 + top3)), 0))
}

/// Performs one Montgomery reduction step, which divides a five-limb number by 2⁶⁴ modulo the field's modulus.
#[inline(always)]
fn reduce_step((low, top): (Limbs64, u64)) -> Limbs64 {
    let ([_, a, b, c], carry) = add_product(low, &P, low[0].wrapping_mul(Montgomery::INV));
    [a, b, c, top + carry]
}

#[inline(always)]
fn add_product(mut sum: Limbs64, factor: &Limbs64, limb: u64) -> (Limbs64, u64) {
    let mut carry = 0;
    for index in 0..4 {
        (sum[index], carry) = factor[index].carrying_mul_add(limb, sum[index], carry);
    }
    (sum, carry)
}

#[inline(always)]
fn add(mut sum: Limbs64, other: Limbs64) -> Limbs64 {
    let mut carry = false;
    for index in 0..4 {
        (sum[index], carry) = sum[index].carrying_add(other[index], carry);
    }
    reduce_below(sum, &TWICE_P)
}

/// Reduces `number` below `bound` with one conditional subtraction. `number` must be below twice `bound`.
#[inline(always)]
fn reduce_below(number: Limbs64, bound: &Limbs64) -> Limbs64 {
    let (mut less, mut borrow) = (number, false);
    for index in 0..4 {
        (less[index], borrow) = number[index].borrowing_sub(bound[index], borrow);
    }
    let pick = |index: usize| std::hint::select_unpredictable(borrow, number[index], less[index]);
    [pick(0), pick(1), pick(2), pick(3)]
}
