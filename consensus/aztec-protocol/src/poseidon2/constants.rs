//! The parameters of Poseidon2 over BN254 with width 4.

use alloy_primitives::{U256, uint};
use ark_ff::PrimeField;

pub(super) const MODULUS: U256 = U256::from_limbs(ark_bn254::Fr::MODULUS.0);

/// The number of Poseidon2's full rounds (those that apply the S-box to all four elements) on each side of the partial rounds.
const FULL_ROUNDS: usize = 4;
const PARTIAL_ROUNDS: usize = 56;

/// The diagonal of the matrix used in partial rounds, with 1 subtracted from each entry. All other entries of the matrix are 1.
/// Source: crate taceo-poseidon2 0.3.1.
pub(super) const DIAGONAL: [U256; 4] = [
    uint!(0x10dc6e9c006ea38b04b1e03b4bd9490c0d03f98929ca1d7fb56821fd19d3b6e7_U256),
    uint!(0x0c28145b6a44df3e0149b3d0a30b3bb599df9756d4dd9b84a86b38cfb45a740b_U256),
    uint!(0x00544b8338791518b2c7645a50392798b21f75bb60e3596170067d00141cac15_U256),
    uint!(0x222c01175718386f2e2e82eb122789e352e105a3b8fa852613bc534433ee428b_U256),
];

/// The Poseidon2 round constants. `T` is the number representation of the implementation that uses them, which is either the
/// portable one or the AVX-512 one.
pub(super) struct RoundConstants<T> {
    pub(super) first: [[T; 4]; FULL_ROUNDS],
    pub(super) partial: [T; PARTIAL_ROUNDS],
    pub(super) last: [[T; 4]; FULL_ROUNDS],
}

/// The 80-bit Grain shift register (LFSR) that generates Poseidon's round constants.
struct GrainLfsr(u128);

impl<T> RoundConstants<T> {
    pub(super) fn new(convert: fn(U256) -> T) -> Self {
        let mut grain = GrainLfsr::new();
        let mut next = || convert(grain.element());
        let first = [[(); 4]; FULL_ROUNDS].map(|round| round.map(|()| next()));
        let partial = [(); PARTIAL_ROUNDS].map(|()| next());
        let last = [[(); 4]; FULL_ROUNDS].map(|round| round.map(|()| next()));
        Self { first, partial, last }
    }
}

impl GrainLfsr {
    fn new() -> Self {
        // The seed is a list of (value, bit width) pairs. They are the field type (prime), the S-box type (power), the field size
        // in bits, the state width, the numbers of full and partial rounds, and padding.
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

    /// Generates the next field element. Bits are drawn in pairs, and the second bit is kept only if the first is set.
    fn element(&mut self) -> U256 {
        loop {
            let bits = std::iter::repeat_with(|| self.step().then_some(self.step())).flatten();
            let number = bits.take(254).fold(U256::ZERO, |high, low| high.wrapping_shl(1) | U256::from(low));
            if number < MODULUS {
                return number;
            }
        }
    }
}

/// Returns `element` · 2^`bits`, reduced modulo the field's modulus.
pub(super) fn shifted(element: U256, bits: usize) -> U256 {
    (0..bits).fold(element, |element, _| element.add_mod(element, MODULUS))
}
