//! Writes AVM bytecode by hand, so that tests and benchmarks need no compiler.

use alloy_primitives::U256;
use alloy_primitives::ruint::UintTryFrom;

use crate::opcode::{ENCODINGS, Encoding, Opcode};
use crate::value::Tag;

/// A builder of bytecode. It writes each instruction in the shortest encoding that fits the operands, and panics if no encoding
/// of the opcode fits.
#[derive(Clone, Debug, Default)]
pub struct Assembler {
    /// The bytecode written so far. Its length is the jump target of the next instruction to be written.
    pub bytecode: Vec<u8>,
    mode: u16,
}

impl Assembler {
    /// Sets the addressing mode of the next instruction. Bit 2i makes address operand i indirect, so that it points to the cell
    /// that holds the address. Bit 2i + 1 makes it relative to the base address in cell 0.
    pub const fn mode(&mut self, mode: u16) -> &mut Self {
        self.mode = mode;
        self
    }

    /// Appends an instruction whose only operands are memory addresses.
    pub fn op(&mut self, opcode: Opcode, addresses: &[u16]) -> &mut Self {
        self.with(opcode, addresses, 0)
    }

    /// Appends an instruction with memory addresses and an immediate operand.
    pub fn with(&mut self, opcode: Opcode, addresses: &[u16], immediate: usize) -> &mut Self {
        self.emit(opcode, addresses, Tag::Field, U256::from(immediate))
    }

    /// Appends a `SET` instruction, which stores `value` with the type `tag` at `address`.
    pub fn set<T>(&mut self, address: u16, tag: Tag, value: T) -> &mut Self
    where
        U256: UintTryFrom<T>,
    {
        self.emit(Opcode::Set, &[address], tag, U256::from(value))
    }

    /// Appends any instruction. `tag` is ignored if the opcode has no tag operand.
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
