//! Bytecode without a compiler, for tests and benchmarks.

use alloy_primitives::U256;
use alloy_primitives::ruint::UintTryFrom;

use crate::opcode::{ENCODINGS, Encoding, Opcode};
use crate::value::Tag;

/// Writes each instruction in the shortest encoding that holds its operands, and panics if the opcode has none.
#[derive(Clone, Debug, Default)]
pub struct Assembler {
    /// What was written. Its length is the target of a jump to the next instruction.
    pub bytecode: Vec<u8>,
    mode: u16,
}

impl Assembler {
    /// The addressing of the next instruction: bit 2i makes address i indirect, bit 2i + 1 relative.
    pub const fn mode(&mut self, mode: u16) -> &mut Self {
        self.mode = mode;
        self
    }

    /// An instruction that has only addresses.
    pub fn op(&mut self, opcode: Opcode, addresses: &[u16]) -> &mut Self {
        self.with(opcode, addresses, 0)
    }

    /// An instruction with an immediate.
    pub fn with(&mut self, opcode: Opcode, addresses: &[u16], immediate: usize) -> &mut Self {
        self.emit(opcode, addresses, Tag::Field, U256::from(immediate))
    }

    /// `SET`.
    pub fn set<T>(&mut self, address: u16, tag: Tag, value: T) -> &mut Self
    where
        U256: UintTryFrom<T>,
    {
        self.emit(Opcode::Set, &[address], tag, U256::from(value))
    }

    /// Any instruction. Those without a tag ignore `tag`.
    pub fn emit(&mut self, opcode: Opcode, addresses: &[u16], tag: Tag, immediate: U256) -> &mut Self {
        let fits = |encoding: &Encoding| {
            (encoding.opcode, encoding.addresses) == (opcode, addresses.len())
                && immediate.byte_len() <= encoding.immediate_bytes
                && (encoding.address_bytes == 2 || addresses.iter().all(|address| *address <= 0xff))
        };
        let (first, encoding) = (0..).zip(&ENCODINGS).find(|(_, encoding)| fits(encoding)).expect("the opcode has such operands");
        let mut low = |bytes: &[u8], count: usize| self.bytecode.extend(&bytes[bytes.len() - count..]);
        low(&[first], 1);
        low(&std::mem::take(&mut self.mode).to_be_bytes(), encoding.mode_bytes());
        addresses.iter().for_each(|address| low(&address.to_be_bytes(), encoding.address_bytes));
        low(&[tag as u8], encoding.tag_bytes());
        low(&immediate.to_be_bytes::<32>(), encoding.immediate_bytes);
        self
    }
}
