//! Computes eight Poseidon2 permutations at once, using the 52-bit multiplications of AVX-512 IFMA.
//!
//! A number has five 52-bit limbs, and is in Montgomery form with R = 2²⁶⁰. R is more than 84 times the modulus p, and this
//! headroom allows sums to stay unreduced. The Montgomery product of a and b is below ab/R + p. No element therefore exceeds 24p
//! in the full rounds, and the largest sum, in the first partial round, is below 62p.

#![allow(
    clippy::needless_range_loop,
    reason = "closures of iterator adapters are not inlined into functions with target features"
)]

use std::arch::x86_64::{
    __m512i, _mm512_add_epi64, _mm512_and_si512, _mm512_madd52hi_epu64, _mm512_madd52lo_epu64, _mm512_mask_reduce_or_epi64,
    _mm512_set_epi64, _mm512_set1_epi64, _mm512_setzero_si512, _mm512_srli_epi64,
};
use std::sync::LazyLock;

use alloy_primitives::U256;
use ark_bn254::Fr as Montgomery;

use super::Poseidon2State;
use super::constants::{DIAGONAL, MODULUS, RoundConstants, shifted};

/// The number of Poseidon2 states that are permuted at once, one in each 64-bit lane of an AVX-512 register.
pub(super) const LANES: usize = 8;

const LIMBS: usize = 5;
const LIMB_BITS: usize = 52;
const LIMB_MASK: u64 = (1 << LIMB_BITS) - 1;
const R_BITS: usize = LIMBS * LIMB_BITS;
/// The Montgomery radix R = 2²⁶⁰ divided by the modulus, rounded down.
const R_OVER_P: u64 = 84;

static CONSTANTS: LazyLock<Constants> = LazyLock::new(Constants::new);

/// A number as five 52-bit limbs, least significant first.
type Limbs52 = [u64; LIMBS];
/// Eight numbers, one per SIMD lane, stored as one register per limb. After an addition, limbs may exceed 52 bits until [`carry`]
/// is applied.
type Vector = [__m512i; LIMBS];

struct Constants {
    rounds: RoundConstants<Limbs52>,
    diagonal: [Limbs52; 4],
    modulus: Limbs52,
    /// The Montgomery radix R minus the modulus. Adding it subtracts the modulus, modulo R.
    negated_modulus: Limbs52,
    /// The square of the Montgomery radix, reduced modulo the field's modulus. A Montgomery multiplication by this value converts
    /// a number to Montgomery form.
    r_squared: Limbs52,
}

impl Constants {
    fn new() -> Self {
        let convert = |element| split(shifted(element, R_BITS));
        // R - p is the bitwise complement of p plus one. Because p is odd, adding one to the lowest limb does not carry.
        let mut negated_modulus = split(MODULUS).map(|limb| LIMB_MASK - limb);
        negated_modulus[0] += 1;
        Self {
            rounds: RoundConstants::new(convert),
            diagonal: DIAGONAL.map(convert),
            modulus: split(MODULUS),
            negated_modulus,
            r_squared: split(shifted(U256::ONE, 2 * R_BITS)),
        }
    }
}

/// Applies Poseidon2 to up to [`LANES`] states at once. Returns `false`, and changes nothing, if this processor lacks AVX-512
/// IFMA.
#[expect(unsafe_code, reason = "Rust has no safe way to call a function with target features after detecting them")]
pub(super) fn try_permute(states: &mut [Poseidon2State]) -> bool {
    let is_supported = is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512ifma");
    if is_supported {
        // SAFETY: `permute` is safe code whose only requirement is the two features that were just detected.
        unsafe { permute(states) };
    }
    is_supported
}

#[target_feature(enable = "avx512f,avx512ifma")]
fn permute(states: &mut [Poseidon2State]) {
    let constants = &*CONSTANTS;
    let modulus = &broadcast(&constants.modulus);
    let mut state = [broadcast(&constants.r_squared); 4];
    for place in 0..4 {
        state[place] = mul(&load(states, place), &state[place], modulus);
    }
    mix(&mut state);
    for round in &constants.rounds.first {
        full_round(&mut state, round, modulus);
    }
    for constant in &constants.rounds.partial {
        state[0] = fifth_power(&add(&state[0], &broadcast(constant)), modulus);
        let sum = reduce(&add(&add(&state[0], &state[1]), &add(&state[2], &state[3])), &constants.negated_modulus);
        for place in 0..4 {
            state[place] = add(&mul(&carry(&state[place]), &broadcast(&constants.diagonal[place]), modulus), &sum);
        }
    }
    for round in &constants.rounds.last {
        full_round(&mut state, round, modulus);
    }
    for place in 0..4 {
        store(&mul(&carry(&state[place]), &broadcast(&[1, 0, 0, 0, 0]), modulus), states, place);
    }
}

#[target_feature(enable = "avx512f,avx512ifma")]
fn full_round(state: &mut [Vector; 4], constants: &[Limbs52; 4], modulus: &Vector) {
    for place in 0..4 {
        state[place] = fifth_power(&add(&state[place], &broadcast(&constants[place])), modulus);
    }
    mix(state);
}

/// Multiplies by the matrix of the full rounds, whose rows are 5 7 1 3, 4 6 1 1, 1 3 5 7 and 1 1 4 6.
#[target_feature(enable = "avx512f,avx512ifma")]
fn mix(state: &mut [Vector; 4]) {
    let [a, b, c, d] = &*state;
    let twice = |x: &Vector| add(x, x);
    let (left, right) = (add(a, b), add(c, d));
    let (with_b, with_d) = (add(&twice(b), &right), add(&twice(d), &left));
    let (second, fourth) = (add(&twice(&twice(&left)), &with_b), add(&twice(&twice(&right)), &with_d));
    *state = [add(&second, &with_d), second, add(&fourth, &with_b), fourth];
}

#[inline]
#[target_feature(enable = "avx512f,avx512ifma")]
fn fifth_power(sum: &Vector, modulus: &Vector) -> Vector {
    let x = carry(sum);
    let square = mul(&x, &x, modulus);
    mul(&mul(&square, &square, modulus), &x, modulus)
}

/// Returns the Montgomery product of two numbers whose limbs have 52 bits.
#[inline]
#[target_feature(enable = "avx512f,avx512ifma")]
fn mul(left: &Vector, right: &Vector, modulus: &Vector) -> Vector {
    let (zero, inverse) = (_mm512_setzero_si512(), _mm512_set1_epi64((Montgomery::INV & LIMB_MASK).cast_signed()));
    let mut sum = [zero; LIMBS];
    for limb in right {
        let (low, top) = add_product(&sum, zero, left, *limb);
        let (low, top) = add_product(&low, top, modulus, _mm512_madd52lo_epu64(zero, low[0], inverse));
        sum = [_mm512_add_epi64(low[1], _mm512_srli_epi64::<52>(low[0])), low[2], low[3], low[4], top];
    }
    carry(&sum)
}

/// Adds `factor` · `limb` to a six-limb number, given as its five lower limbs (`low`) and its highest limb (`top`).
#[inline]
#[target_feature(enable = "avx512f,avx512ifma")]
fn add_product(low: &Vector, top: __m512i, factor: &Vector, limb: __m512i) -> (Vector, __m512i) {
    let mut sum = *low;
    for index in 0..LIMBS {
        sum[index] = _mm512_madd52lo_epu64(sum[index], factor[index], limb);
    }
    for index in 1..LIMBS {
        sum[index] = _mm512_madd52hi_epu64(sum[index], factor[index - 1], limb);
    }
    (sum, _mm512_madd52hi_epu64(top, factor[LIMBS - 1], limb))
}

/// Reduces a number below the Montgomery radix R to less than twice the modulus. It estimates the quotient from the top limb, and
/// subtracts that multiple of the modulus, modulo R.
#[inline]
#[target_feature(enable = "avx512f,avx512ifma")]
fn reduce(sum: &Vector, negated_modulus: &Limbs52) -> Vector {
    let (zero, number) = (_mm512_setzero_si512(), carry(sum));
    let quotient = _mm512_madd52hi_epu64(zero, number[LIMBS - 1], _mm512_set1_epi64(R_OVER_P.cast_signed()));
    carry(&add_product(&number, zero, &broadcast(negated_modulus), quotient).0)
}

/// Propagates carries so that every limb has 52 bits. The result is the number modulo 2²⁶⁰.
#[inline]
#[target_feature(enable = "avx512f,avx512ifma")]
fn carry(sum: &Vector) -> Vector {
    let (mut number, mut carried) = (*sum, _mm512_setzero_si512());
    for limb in &mut number {
        let whole = _mm512_add_epi64(*limb, carried);
        (*limb, carried) = (_mm512_and_si512(whole, _mm512_set1_epi64(LIMB_MASK.cast_signed())), _mm512_srli_epi64::<52>(whole));
    }
    number
}

#[inline]
#[target_feature(enable = "avx512f,avx512ifma")]
fn add(left: &Vector, right: &Vector) -> Vector {
    let mut sum = *left;
    for index in 0..LIMBS {
        sum[index] = _mm512_add_epi64(left[index], right[index]);
    }
    sum
}

#[inline]
#[target_feature(enable = "avx512f,avx512ifma")]
fn broadcast(number: &Limbs52) -> Vector {
    let mut vector = [_mm512_setzero_si512(); LIMBS];
    for index in 0..LIMBS {
        vector[index] = _mm512_set1_epi64(number[index].cast_signed());
    }
    vector
}

/// Gathers the field element at position `place` (0 to 3) of each Poseidon2 state into one vector, with one SIMD lane per state.
/// Unused lanes are zero.
#[target_feature(enable = "avx512f,avx512ifma")]
fn load(states: &[Poseidon2State], place: usize) -> Vector {
    let lanes: [Limbs52; LANES] = std::array::from_fn(|lane| states.get(lane).map_or([0; LIMBS], |state| split(state[place])));
    let mut vector = [_mm512_setzero_si512(); LIMBS];
    for index in 0..LIMBS {
        let [a, b, c, d, e, f, g, h] = lanes.map(|number| number[index].cast_signed());
        vector[index] = _mm512_set_epi64(h, g, f, e, d, c, b, a);
    }
    vector
}

/// Writes the number in each SIMD lane to position `place` (0 to 3) of the corresponding Poseidon2 state. The numbers must not
/// exceed the modulus.
#[target_feature(enable = "avx512f,avx512ifma")]
fn store(vector: &Vector, states: &mut [Poseidon2State], place: usize) {
    for (lane, state) in states.iter_mut().enumerate() {
        let mut number = U256::ZERO;
        for limb in vector.iter().rev() {
            number = number << LIMB_BITS | U256::from(_mm512_mask_reduce_or_epi64(1 << lane, *limb).cast_unsigned());
        }
        state[place] = number.checked_sub(MODULUS).unwrap_or(number);
    }
}

fn split(number: U256) -> Limbs52 {
    std::array::from_fn(|index| (number >> (index * LIMB_BITS)).as_limbs()[0] & LIMB_MASK)
}
