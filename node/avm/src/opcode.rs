//! The instruction set: operations, their encodings and their prices.
//!
//! Source: npm @aztec/simulator 4.1.2, `src/public/avm/serialization`, `src/public/avm/avm_gas.ts`.

/// The most addresses of an instruction.
pub(crate) const MAX_ADDRESSES: usize = 7;

/// L2 gas for each cell that is copied or logged, each limb, each byte of a bitwise operation and each step of addressing.
pub(crate) const UNIT_GAS: u32 = 3;

/// An operation, whatever the width of its operands. Each is described by its addresses, then its immediates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opcode {
    /// Left, right, sum.
    Add,
    /// Left, right, difference.
    Sub,
    /// Left, right, product.
    Mul,
    /// Left, right, quotient of integers.
    Div,
    /// Left, right, quotient in the field.
    FieldDiv,
    /// Left, right, verdict.
    Eq,
    /// Left, right, verdict.
    Lt,
    /// Left, right, verdict.
    Lte,
    /// Left, right, result.
    And,
    /// Left, right, result.
    Or,
    /// Left, right, result.
    Xor,
    /// Source, result.
    Not,
    /// Value, bits, result.
    Shl,
    /// Value, bits, result.
    Shr,
    /// Source, result; a tag.
    Cast,
    /// Result; the variable's number.
    GetEnvVar,
    /// Size, offset, first cell.
    CalldataCopy,
    /// Result.
    SuccessCopy,
    /// Result.
    ReturndataSize,
    /// Size, offset, first cell.
    ReturndataCopy,
    /// No address; the target.
    Jump,
    /// Condition; the target.
    JumpIf,
    /// No address; the target.
    InternalCall,
    /// No operand.
    InternalReturn,
    /// Result; a tag and the value.
    Set,
    /// Source, result.
    Mov,
    /// Slot, contract, result.
    Sload,
    /// Value, slot.
    Sstore,
    /// Note hash, leaf index, verdict.
    NoteHashExists,
    /// Note hash.
    EmitNoteHash,
    /// Siloed nullifier, verdict.
    NullifierExists,
    /// Nullifier.
    EmitNullifier,
    /// Message hash, leaf index, verdict.
    L1ToL2MessageExists,
    /// Contract, first of two results; the member's number.
    GetContractInstance,
    /// Size, first cell.
    EmitPublicLog,
    /// Recipient, content.
    SendL2ToL1Message,
    /// L2 gas, data gas, contract, size of the calldata, its first cell.
    Call,
    /// As for a call.
    StaticCall,
    /// Size, first cell.
    Return,
    /// Size, first cell.
    Revert,
    /// Level, message, fields, their number; the message's length.
    DebugLog,
    /// First of 4 inputs, of 4 results.
    Poseidon2,
    /// First of 8 results, of 8 words of state, of 16 of input.
    Sha256Compression,
    /// First of 25 results, of 25 inputs.
    KeccakF1600,
    /// Coordinates and flag of infinity of two points, first of 3 results.
    EcAdd,
    /// Value, radix, number of limbs, whether they are bits, first result.
    ToRadixBe,
}

/// How an instruction is written behind its first byte: addressing mode, addresses, tag, immediate. All are big-endian.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Encoding {
    pub(crate) opcode: Opcode,
    pub(crate) addresses: usize,
    pub(crate) address_bytes: usize,
    pub(crate) immediate_bytes: usize,
}

/// By first byte.
pub(crate) static ENCODINGS: [Encoding; 68] = [
    narrow(Opcode::Add, 3),
    wide(Opcode::Add, 3),
    narrow(Opcode::Sub, 3),
    wide(Opcode::Sub, 3),
    narrow(Opcode::Mul, 3),
    wide(Opcode::Mul, 3),
    narrow(Opcode::Div, 3),
    wide(Opcode::Div, 3),
    narrow(Opcode::FieldDiv, 3),
    wide(Opcode::FieldDiv, 3),
    narrow(Opcode::Eq, 3),
    wide(Opcode::Eq, 3),
    narrow(Opcode::Lt, 3),
    wide(Opcode::Lt, 3),
    narrow(Opcode::Lte, 3),
    wide(Opcode::Lte, 3),
    narrow(Opcode::And, 3),
    wide(Opcode::And, 3),
    narrow(Opcode::Or, 3),
    wide(Opcode::Or, 3),
    narrow(Opcode::Xor, 3),
    wide(Opcode::Xor, 3),
    narrow(Opcode::Not, 2),
    wide(Opcode::Not, 2),
    narrow(Opcode::Shl, 3),
    wide(Opcode::Shl, 3),
    narrow(Opcode::Shr, 3),
    wide(Opcode::Shr, 3),
    narrow(Opcode::Cast, 2),
    wide(Opcode::Cast, 2),
    wide(Opcode::GetEnvVar, 1).immediate(1),
    wide(Opcode::CalldataCopy, 3),
    wide(Opcode::SuccessCopy, 1),
    wide(Opcode::ReturndataSize, 1),
    wide(Opcode::ReturndataCopy, 3),
    wide(Opcode::Jump, 0).immediate(4),
    wide(Opcode::JumpIf, 1).immediate(4),
    wide(Opcode::InternalCall, 0).immediate(4),
    wide(Opcode::InternalReturn, 0),
    narrow(Opcode::Set, 1).immediate(1),
    wide(Opcode::Set, 1).immediate(2),
    wide(Opcode::Set, 1).immediate(4),
    wide(Opcode::Set, 1).immediate(8),
    wide(Opcode::Set, 1).immediate(16),
    wide(Opcode::Set, 1).immediate(32),
    narrow(Opcode::Mov, 2),
    wide(Opcode::Mov, 2),
    wide(Opcode::Sload, 3),
    wide(Opcode::Sstore, 2),
    wide(Opcode::NoteHashExists, 3),
    wide(Opcode::EmitNoteHash, 1),
    wide(Opcode::NullifierExists, 2),
    wide(Opcode::EmitNullifier, 1),
    wide(Opcode::L1ToL2MessageExists, 3),
    wide(Opcode::GetContractInstance, 2).immediate(1),
    wide(Opcode::EmitPublicLog, 2),
    wide(Opcode::SendL2ToL1Message, 2),
    wide(Opcode::Call, 5),
    wide(Opcode::StaticCall, 5),
    wide(Opcode::Return, 2),
    narrow(Opcode::Revert, 2),
    wide(Opcode::Revert, 2),
    wide(Opcode::DebugLog, 4).immediate(2),
    wide(Opcode::Poseidon2, 2),
    wide(Opcode::Sha256Compression, 3),
    wide(Opcode::KeccakF1600, 2),
    wide(Opcode::EcAdd, 7),
    wide(Opcode::ToRadixBe, 5),
];

impl Opcode {
    /// Each once.
    pub fn all() -> impl Iterator<Item = Self> {
        ENCODINGS.chunk_by(|one, next| one.opcode == next.opcode).map(|widths| widths[0].opcode)
    }

    /// The L2 gas that depends neither on addressing nor on operands.
    pub(crate) const fn base_gas(self) -> u32 {
        match self {
            Self::Jump
            | Self::JumpIf
            | Self::InternalCall
            | Self::InternalReturn
            | Self::Return
            | Self::Revert
            | Self::DebugLog => 9,
            Self::Add
            | Self::Sub
            | Self::Eq
            | Self::And
            | Self::Or
            | Self::Xor
            | Self::Not
            | Self::GetEnvVar
            | Self::SuccessCopy
            | Self::ReturndataSize
            | Self::Mov => 12,
            Self::EmitPublicLog => 15,
            Self::Shl | Self::Shr | Self::CalldataCopy | Self::ReturndataCopy => 18,
            Self::ToRadixBe => 24,
            Self::Mul | Self::Div | Self::Cast | Self::Set => 27,
            Self::Lt | Self::Lte => 42,
            Self::FieldDiv => 225,
            Self::EcAdd => 270,
            Self::Poseidon2 => 360,
            Self::NoteHashExists => 504,
            Self::L1ToL2MessageExists => 540,
            Self::NullifierExists => 903,
            Self::Sload => 1_290,
            Self::SendL2ToL1Message => 5_239,
            Self::GetContractInstance => 6_108,
            Self::Call | Self::StaticCall => 9_936,
            Self::Sha256Compression => 12_288,
            Self::EmitNoteHash => 19_275,
            Self::EmitNullifier => 30_800,
            Self::Sstore => 33_140,
            Self::KeccakF1600 => 58_176,
        }
    }
}

impl Encoding {
    /// A mode has two bits for each address: indirect, then relative.
    pub(crate) const fn mode_bytes(&self) -> usize {
        self.addresses.div_ceil(4)
    }

    pub(crate) fn tag_bytes(&self) -> usize {
        matches!(self.opcode, Opcode::Cast | Opcode::Set).into()
    }

    const fn immediate(self, immediate_bytes: usize) -> Self {
        Self { immediate_bytes, ..self }
    }
}

/// The bits of all seven addresses are paid for, also of those that the instruction does not have.
pub(crate) fn addressing_gas(mode: u16) -> u32 {
    let (indirect, relative) = (mode & 0x1555, mode & 0x2aaa);
    UNIT_GAS * (indirect.count_ones() + relative.count_ones() + u32::from(relative != 0))
}

const fn narrow(opcode: Opcode, addresses: usize) -> Encoding {
    Encoding { opcode, addresses, address_bytes: 1, immediate_bytes: 0 }
}

const fn wide(opcode: Opcode, addresses: usize) -> Encoding {
    Encoding { opcode, addresses, address_bytes: 2, immediate_bytes: 0 }
}
