//! Bytecode, decoded once for all its calls.

use alloy_primitives::U256;

use crate::field::MODULUS;
use crate::opcode::{ENCODINGS, MAX_ADDRESSES, Opcode, addressing_gas};
use crate::value::{Tag, Value};

/// The instructions that can be reached from byte 0, which is the first of them.
///
/// Every jump's target is an immediate, so that they can all be found beforehand. Reading from front to back would not do: a jump may
/// land inside another instruction, and both readings are then code.
#[derive(Debug, Default)]
pub struct Program {
    /// `None` where the bytes are no instruction, which is a fault only for a call that gets there.
    pub(crate) instructions: Vec<Option<Instruction>>,
    /// The values of `SET`.
    pub(crate) constants: Vec<Value>,
    /// Where each instruction begins in the bytecode.
    pub(crate) offsets: Vec<u32>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Instruction {
    pub(crate) opcode: Opcode,
    pub(crate) tag: Tag,
    pub(crate) mode: u16,
    pub(crate) addresses: [u16; MAX_ADDRESSES],
    /// L2 gas of the opcode and its addressing.
    pub(crate) gas: u32,
    /// For jumps the target's place in the program, for `SET` that of its constant.
    pub(crate) immediate: u32,
    /// The place of the instruction behind it, if it can get there.
    pub(crate) next: u32,
}

/// Gives byte offsets their places in the program, in the order in which they are reached.
struct Reached {
    offsets: Vec<usize>,
    /// By offset. The last one stands for all beyond the code.
    places: Vec<Option<u32>>,
}

impl Program {
    /// Decodes any bytes, in time and memory in proportion to their number.
    pub fn decode(bytecode: &[u8]) -> Self {
        let mut program = Self::default();
        let mut reached = Reached { offsets: Vec::new(), places: vec![None; bytecode.len() + 1] };
        reached.place(0);
        while let Some(&offset) = reached.offsets.get(program.instructions.len()) {
            let instruction = program.read(bytecode, offset, &mut reached);
            program.instructions.push(instruction);
        }
        program.offsets = reached.offsets.iter().map(|offset| u32::try_from(*offset).unwrap_or(u32::MAX)).collect();
        program.instructions.shrink_to_fit();
        program.constants.shrink_to_fit();
        program
    }

    /// Bytes that it takes in memory.
    pub fn footprint(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.instructions) + size_of_val(&*self.constants) + size_of_val(&*self.offsets)
    }

    fn read(&mut self, bytecode: &[u8], offset: usize, reached: &mut Reached) -> Option<Instruction> {
        let (first, mut rest) = bytecode.get(offset..)?.split_first()?;
        let encoding = ENCODINGS.get(usize::from(*first))?;
        let mut short = |bytes| Some(rest.split_off(..bytes)?.iter().fold(0, |high, low| high << 8 | u16::from(*low)));
        let (opcode, mode, mut addresses) = (encoding.opcode, short(encoding.mode_bytes())?, [0; MAX_ADDRESSES]);
        for address in &mut addresses[..encoding.addresses] {
            *address = short(encoding.address_bytes)?;
        }
        let tag = *Tag::ALL.get(usize::from(short(encoding.tag_bytes())?))?;
        let number = U256::from_be_slice(rest.split_off(..encoding.immediate_bytes)?);
        let is_last = matches!(opcode, Opcode::Jump | Opcode::InternalReturn | Opcode::Return | Opcode::Revert);
        let next = if is_last { 0 } else { reached.place(bytecode.len() - rest.len())? };
        let immediate = if matches!(opcode, Opcode::Jump | Opcode::JumpIf | Opcode::InternalCall) {
            reached.place(number.saturating_to())?
        } else if opcode == Opcode::Set {
            self.constants.push(Value::field(number.reduce_mod(MODULUS)).cast(tag));
            (self.constants.len() - 1).try_into().ok()?
        } else {
            number.saturating_to()
        };
        Some(Instruction { opcode, tag, mode, addresses, gas: opcode.base_gas() + addressing_gas(mode), immediate, next })
    }
}

impl Reached {
    fn place(&mut self, offset: usize) -> Option<u32> {
        let offset = offset.min(self.places.len() - 1);
        if self.places[offset].is_none() {
            self.places[offset] = Some(self.offsets.len().try_into().ok()?);
            self.offsets.push(offset);
        }
        self.places[offset]
    }
}
