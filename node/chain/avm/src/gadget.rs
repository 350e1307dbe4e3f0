//! Implements the instructions that work on ranges of memory cells: hash functions, curve addition and radix decomposition.

use std::num::NonZeroU64;
use std::sync::LazyLock;

use alloy_primitives::U256;

use crate::curve::GrumpkinPoint;
use ollin_protocol::poseidon2::permute;

use crate::field::MODULUS;
use crate::halt::ExceptionalHalt;
use crate::memory::CallMemory;
use crate::value::{Tag, TaggedValue};

/// The precomputed data for each radix from 2 to 256.
static RADICES: LazyLock<Vec<Radix>> = LazyLock::new(|| (2..=256).filter_map(NonZeroU64::new).map(Radix::new).collect());

/// A number base for the `TORADIXBE` instruction, which splits a number into digits.
#[derive(Debug)]
pub(crate) struct Radix {
    base: NonZeroU64,
    /// The number of digits that the field's modulus has in this base. A `TORADIXBE` instruction is charged gas for at least this
    /// many digits.
    pub(crate) modulus_digits: u32,
    /// The number of digits that fit in a `u64`. One 256-bit division yields this many digits at once.
    word_digits: u32,
}

impl Radix {
    pub(crate) fn of(base: u32) -> Result<&'static Self, ExceptionalHalt> {
        base.checked_sub(2).and_then(|index| RADICES.get(index as usize)).ok_or(ExceptionalHalt::Operand)
    }

    /// Returns exactly `count` digits of `number`, most significant first.
    pub(crate) fn digits(
        &self,
        mut number: U256,
        count: u32,
        tag: Tag,
    ) -> Result<impl ExactSizeIterator<Item = TaggedValue>, ExceptionalHalt> {
        let (base, mut digits) = (self.base, [0; 256 + 64]);
        let (divisor, shift) = (U256::from(base.get().pow(self.word_digits)), base.is_power_of_two().then(|| base.ilog2()));
        for chunk in digits.chunks_mut(self.word_digits as usize) {
            if number.is_zero() {
                break;
            }
            let (quotient, remainder) = number.div_rem(divisor);
            let mut word = remainder.as_limbs()[0];
            for digit in chunk {
                let higher = shift.map_or_else(|| word / base, |shift| word >> shift);
                (*digit, word) = ((word - higher * base.get()).to_le_bytes()[0], higher);
            }
            number = quotient;
        }
        let left_out = digits.iter().skip(count as usize).fold(0, |any, digit| any | digit);
        if left_out != 0 || (tag == Tag::U1 && base.get() != 2) {
            return Err(ExceptionalHalt::Operand);
        }
        Ok((0..count as usize).rev().map(move |place| TaggedValue::wrapping(tag, digits.get(place).copied().unwrap_or(0))))
    }

    fn new(base: NonZeroU64) -> Self {
        Self { base, modulus_digits: MODULUS.to_base_le(base.get()).map(|_| 1).sum(), word_digits: u64::MAX.ilog(base.get()) }
    }
}

pub(crate) fn poseidon2(memory: &mut CallMemory, [input, output]: [u32; 2]) -> Result<(), ExceptionalHalt> {
    memory.write(output, permute(memory.array(input, TaggedValue::element)?).map(TaggedValue::field))
}

pub(crate) fn sha256_compression(memory: &mut CallMemory, [output, state, input]: [u32; 3]) -> Result<(), ExceptionalHalt> {
    let (mut state, input): (_, [u32; 16]) = (memory.array(state, TaggedValue::u32)?, memory.array(input, TaggedValue::u32)?);
    sha2::block_api::compress256(&mut state, input.map(u32::to_be_bytes).as_flattened().as_chunks().0);
    memory.write(output, state.map(|word| TaggedValue::wrapping(Tag::U32, word)))
}

pub(crate) fn keccak_f1600(memory: &mut CallMemory, [output, input]: [u32; 2]) -> Result<(), ExceptionalHalt> {
    let mut state = memory.array(input, TaggedValue::u64)?;
    keccak::Keccak::new().with_f1600(|permute| permute(&mut state));
    memory.write(output, state.map(|lane| TaggedValue::wrapping(Tag::U64, lane)))
}

pub(crate) fn ec_add(
    memory: &mut CallMemory,
    [x1, y1, infinite1, x2, y2, infinite2, output]: [u32; 7],
) -> Result<(), ExceptionalHalt> {
    let point = |x, y, infinite| {
        let (x, y) = (memory.get(x).element()?, memory.get(y).element()?);
        if memory.get(infinite).bit()? { Ok(GrumpkinPoint::Infinity) } else { GrumpkinPoint::finite(x, y) }
    };
    let sum = match point(x1, y1, infinite1)?.plus(point(x2, y2, infinite2)?) {
        GrumpkinPoint::Infinity => [TaggedValue::default(), TaggedValue::default(), true.into()],
        GrumpkinPoint::Finite(x, y) => [TaggedValue::field(x), TaggedValue::field(y), false.into()],
    };
    memory.write(output, sum)
}
