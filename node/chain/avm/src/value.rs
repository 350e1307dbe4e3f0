//! Defines the typed values that AVM memory cells hold.

use alloy_primitives::U256;
use ollin_protocol::field::Fr;

use crate::halt::ExceptionalHalt;

/// The type of a value in AVM memory. The variants are numbered as in the bytecode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tag {
    #[default]
    Field,
    /// The value is a single bit, as used for conditions and comparison results.
    U1,
    U8,
    U16,
    /// The value is a 32-bit integer, as used for addresses, sizes and gas.
    U32,
    /// The value is a 64-bit integer, as used for timestamps and leaf indices.
    U64,
    U128,
}

/// The content of a memory cell, which is a type tag and a number within that type's range. An unwritten cell holds the field
/// element 0.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TaggedValue {
    pub(crate) number: U256,
    pub(crate) tag: Tag,
}

impl Tag {
    /// All tags, indexed by their number in the bytecode.
    pub const ALL: [Self; 7] = [Self::Field, Self::U1, Self::U8, Self::U16, Self::U32, Self::U64, Self::U128];

    pub(crate) const fn bytes(self) -> u32 {
        [32, 1, 1, 2, 4, 8, 16][self as usize]
    }

    /// Returns the mask that truncates a `u128` to the width of this type.
    const fn mask(self) -> u128 {
        const MASKS: &[u128; 7] = &[u128::MAX, 1, 0xff, 0xffff, 0xffff_ffff, 0xffff_ffff_ffff_ffff, u128::MAX];
        MASKS[self as usize]
    }
}

#[allow(clippy::cast_possible_truncation, reason = "numbers are cut into limbs, or are as narrow as their tags say")]
impl TaggedValue {
    /// Creates a field element. `number` must be below the field modulus.
    #[inline]
    pub(crate) const fn field(number: U256) -> Self {
        Self { number, tag: Tag::Field }
    }

    /// Creates a value of the type `tag`, truncating `number` to the width of that type.
    #[inline]
    pub(crate) fn wrapping(tag: Tag, number: impl Into<u128>) -> Self {
        let number = number.into() & tag.mask();
        Self { number: U256::from_limbs([number as u64, (number >> 64) as u64, 0, 0]), tag }
    }

    #[inline]
    pub(crate) fn cast(&self, tag: Tag) -> Self {
        if tag == Tag::Field { Self::field(self.number) } else { Self::wrapping(tag, self.low()) }
    }

    /// Returns the low 128 bits, which are the whole value for every integer type.
    #[inline]
    pub(crate) fn low(&self) -> u128 {
        let limbs = self.number.as_limbs();
        u128::from(limbs[1]) << 64 | u128::from(limbs[0])
    }

    #[inline]
    pub(crate) fn integer(&self) -> Result<u128, ExceptionalHalt> {
        if self.tag == Tag::Field { Err(ExceptionalHalt::Tag) } else { Ok(self.low()) }
    }

    #[inline]
    pub(crate) fn tagged(&self, tag: Tag) -> Result<&Self, ExceptionalHalt> {
        if self.tag == tag { Ok(self) } else { Err(ExceptionalHalt::Tag) }
    }

    #[inline]
    pub(crate) fn bit(&self) -> Result<bool, ExceptionalHalt> {
        Ok(self.tagged(Tag::U1)?.low() as u8 != 0)
    }

    #[inline]
    pub(crate) fn u32(&self) -> Result<u32, ExceptionalHalt> {
        Ok(self.tagged(Tag::U32)?.low() as u32)
    }

    #[inline]
    pub(crate) fn u64(&self) -> Result<u64, ExceptionalHalt> {
        Ok(self.tagged(Tag::U64)?.low() as u64)
    }

    #[inline]
    pub(crate) fn element(&self) -> Result<U256, ExceptionalHalt> {
        Ok(self.tagged(Tag::Field)?.number)
    }

    pub(crate) fn fr(&self) -> Result<Fr, ExceptionalHalt> {
        Ok(self.tagged(Tag::Field)?.untagged())
    }

    pub(crate) fn untagged(&self) -> Fr {
        Fr::from_u256(self.number).expect("no tag's modulus is above the field's")
    }
}

impl From<bool> for TaggedValue {
    #[inline]
    fn from(bit: bool) -> Self {
        Self::wrapping(Tag::U1, bit)
    }
}

impl From<Fr> for TaggedValue {
    fn from(element: Fr) -> Self {
        Self::field(element.to_u256())
    }
}
