//! Decodes a contract's bytecode once, so that all calls to the contract can reuse the result.

use alloy_primitives::U256;

use crate::field::MODULUS;
use crate::opcode::{ENCODINGS, MAX_ADDRESSES, Opcode, addressing_gas};
use crate::value::{Tag, TaggedValue};

/// Decoded bytecode, holding every instruction that is reachable from the entry point at byte 0.
///
/// All jump targets are immediates, so the decoder can follow them before execution. Decoding from front to back would be wrong,
/// because a jump may land inside another instruction, and both interpretations of those bytes are then valid code.
#[derive(Debug, Default)]
pub struct AvmProgram {
    /// The decoded instructions. An entry is `None` if the bytes are not a valid instruction, which halts only a call that
    /// reaches that entry.
    pub(crate) instructions: Vec<Option<Instruction>>,
    /// The constants that `SET` instructions store.
    pub(crate) constants: Vec<TaggedValue>,
    /// The byte offset in the bytecode of each entry in `instructions`.
    pub(crate) offsets: Vec<u32>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Instruction {
    pub(crate) opcode: Opcode,
    pub(crate) tag: Tag,
    pub(crate) mode: u16,
    pub(crate) addresses: [u16; MAX_ADDRESSES],
    /// The L2 gas cost of the opcode plus its addressing mode.
    pub(crate) gas: u32,
    /// The immediate operand. For a jump it is the target's index in `AvmProgram::instructions`, and for `SET` it is an index
    /// into `AvmProgram::constants`.
    pub(crate) immediate: u32,
    /// The index of the following instruction. It is unused if execution cannot fall through to that instruction.
    pub(crate) next: u32,
}

/// The decoder's table of the bytecode offsets that execution can reach. Each offset is given the next instruction index when the
/// decoder first finds it.
struct ReachableOffsets {
    offsets: Vec<usize>,
    /// The instruction index assigned to each bytecode offset. The last entry represents all offsets beyond the end of the
    /// bytecode.
    indices: Vec<Option<u32>>,
}

impl AvmProgram {
    /// Decodes bytecode. It accepts any bytes, and uses time and memory proportional to their length.
    pub fn decode(bytecode: &[u8]) -> Self {
        let mut program = Self::default();
        let mut reached = ReachableOffsets { offsets: Vec::new(), indices: vec![None; bytecode.len() + 1] };
        reached.index_of(0);
        while let Some(&offset) = reached.offsets.get(program.instructions.len()) {
            let instruction = program.read(bytecode, offset, &mut reached);
            program.instructions.push(instruction);
        }
        program.offsets = reached.offsets.iter().map(|offset| u32::try_from(*offset).unwrap_or(u32::MAX)).collect();
        program.instructions.shrink_to_fit();
        program.constants.shrink_to_fit();
        program
    }

    /// Returns the program's size in memory, in bytes.
    pub fn footprint(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.instructions) + size_of_val(&*self.constants) + size_of_val(&*self.offsets)
    }

    fn read(&mut self, bytecode: &[u8], offset: usize, reached: &mut ReachableOffsets) -> Option<Instruction> {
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
        let next = if is_last { 0 } else { reached.index_of(bytecode.len() - rest.len())? };
        let immediate = if matches!(opcode, Opcode::Jump | Opcode::JumpIf | Opcode::InternalCall) {
            reached.index_of(number.saturating_to())?
        } else if opcode == Opcode::Set {
            self.constants.push(TaggedValue::field(number.reduce_mod(MODULUS)).cast(tag));
            (self.constants.len() - 1).try_into().ok()?
        } else {
            number.saturating_to()
        };
        Some(Instruction { opcode, tag, mode, addresses, gas: opcode.base_gas() + addressing_gas(mode), immediate, next })
    }
}

impl ReachableOffsets {
    fn index_of(&mut self, offset: usize) -> Option<u32> {
        let offset = offset.min(self.indices.len() - 1);
        if self.indices[offset].is_none() {
            self.indices[offset] = Some(self.offsets.len().try_into().ok()?);
            self.offsets.push(offset);
        }
        self.indices[offset]
    }
}
