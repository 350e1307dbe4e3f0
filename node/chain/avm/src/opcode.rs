//! Defines the AVM instruction set, with each opcode's encodings and gas cost.
//!
//! Source: npm @aztec/simulator 4.1.2, `src/public/avm/serialization`, `src/public/avm/avm_gas.ts`.

/// The maximum number of address operands in an instruction.
pub(crate) const MAX_ADDRESSES: usize = 7;

/// The L2 gas charged per unit of variable work. A unit is a copied or logged cell, a digit of a radix decomposition, a byte of a
/// bitwise operation, or a step of address resolution.
pub(crate) const UNIT_GAS: u32 = 3;

/// An AVM operation, independent of the width of its operands. Each variant lists its memory address operands in order, followed
/// by any immediates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opcode {
    /// The instruction adds two values. Addresses: left, right, result.
    Add,
    /// The instruction subtracts right from left. Addresses: left, right, result.
    Sub,
    /// The instruction multiplies two values. Addresses: left, right, result.
    Mul,
    /// The instruction divides two integers. Addresses: left, right, result.
    Div,
    /// The instruction divides two field elements. Addresses: left, right, result.
    FieldDiv,
    /// The instruction tests `left == right`. Addresses: left, right, result.
    Eq,
    /// The instruction tests `left < right`. Addresses: left, right, result.
    Lt,
    /// The instruction tests `left <= right`. Addresses: left, right, result.
    Lte,
    /// The instruction computes a bitwise AND. Addresses: left, right, result.
    And,
    /// The instruction computes a bitwise OR. Addresses: left, right, result.
    Or,
    /// The instruction computes a bitwise XOR. Addresses: left, right, result.
    Xor,
    /// The instruction inverts the bits of an integer. Source and result are its two addresses.
    Not,
    /// The instruction shifts an integer left. Addresses: value, number of bits, result.
    Shl,
    /// The instruction shifts an integer right. Addresses: value, number of bits, result.
    Shr,
    /// The instruction converts a value to another type. Source and result are its two addresses, and the new type tag is its
    /// immediate.
    Cast,
    /// The instruction reads a variable of the execution environment, such as the sender. Address: result. Immediate: the
    /// variable's number.
    GetEnvVar,
    /// The instruction copies calldata into memory. Addresses: size, offset in the calldata, first destination cell.
    CalldataCopy,
    /// The instruction stores whether the last nested call succeeded. Address: result.
    SuccessCopy,
    /// The instruction stores the size of the last nested call's return data. Address: result.
    ReturndataSize,
    /// The instruction copies the last nested call's return data into memory. Addresses: size, offset in the return data, first
    /// destination cell.
    ReturndataCopy,
    /// The instruction jumps unconditionally. Immediate: the target offset in the bytecode.
    Jump,
    /// The instruction jumps if a condition is true. Address: condition. Immediate: the target offset in the bytecode.
    JumpIf,
    /// The instruction calls a subroutine in the same bytecode. Immediate: the target offset.
    InternalCall,
    /// The instruction returns from the subroutine that the last `InternalCall` entered. It has no operands.
    InternalReturn,
    /// The instruction stores a constant. Address: result. Immediates: type tag, value.
    Set,
    /// The instruction copies one memory cell. Source and result are its two addresses.
    Mov,
    /// The instruction reads public storage. Addresses: storage slot, contract, result.
    Sload,
    /// The instruction writes public storage. Addresses: value, storage slot.
    Sstore,
    /// The instruction tests whether a leaf of the note hash tree holds a given hash. Addresses: note hash, leaf index, result.
    NoteHashExists,
    /// The instruction emits a note hash. Address: note hash.
    EmitNoteHash,
    /// The instruction tests whether a nullifier has been emitted. Addresses: siloed nullifier, result.
    NullifierExists,
    /// The instruction emits a nullifier. Address: nullifier.
    EmitNullifier,
    /// The instruction tests whether a leaf of the L1-to-L2 message tree holds a given hash. Addresses: message hash, leaf index,
    /// result.
    L1ToL2MessageExists,
    /// The instruction reads one member of a contract instance. Addresses: contract, first of two result cells (a flag that the
    /// instance exists, then the member). Immediate: the member's number.
    GetContractInstance,
    /// The instruction emits a public log. Addresses: size, first cell of the log.
    EmitPublicLog,
    /// The instruction sends a message to L1. Addresses: recipient, content.
    SendL2ToL1Message,
    /// The instruction calls a contract. Addresses: L2 gas, data availability gas, contract, calldata size, first cell of the
    /// calldata.
    Call,
    /// The instruction calls a contract with side effects forbidden. It has the same operands as `Call`.
    StaticCall,
    /// The instruction ends the call successfully. Addresses: output size, first cell of the output.
    Return,
    /// The instruction ends the call and rolls back its side effects. Addresses: output size, first cell of the output.
    Revert,
    /// The instruction prints a debug log. Addresses: log level, message, fields, number of fields. Immediate: the message's
    /// length.
    DebugLog,
    /// The instruction applies the Poseidon2 permutation. Addresses: first of 4 input cells, first of 4 result cells.
    Poseidon2,
    /// The instruction applies the SHA-256 compression function. Addresses: first of 8 result cells, first of 8 state words,
    /// first of 16 input words.
    Sha256Compression,
    /// The instruction applies the Keccak-f1600 permutation. Addresses: first of 25 result cells, first of 25 input cells.
    KeccakF1600,
    /// The instruction adds two points of the Grumpkin curve. Addresses: x, y and the infinity flag of each point, then the first
    /// of 3 result cells.
    EcAdd,
    /// The instruction splits a field element into big-endian digits. Addresses: value, radix, number of digits, flag that
    /// selects bits as output, first result cell.
    ToRadixBe,
}

/// The layout of an instruction after its opcode byte: addressing mode, addresses, type tag and immediate, in that order. All are
/// big-endian.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Encoding {
    pub(crate) opcode: Opcode,
    pub(crate) addresses: usize,
    pub(crate) address_bytes: usize,
    pub(crate) immediate_bytes: usize,
}

/// The encoding of every instruction, indexed by its first byte.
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
    /// Returns every opcode once, even if it has several encodings.
    pub fn all() -> impl Iterator<Item = Self> {
        ENCODINGS.chunk_by(|one, next| one.opcode == next.opcode).map(|widths| widths[0].opcode)
    }

    /// Returns the opcode's fixed L2 gas cost, which does not depend on the addressing mode or the operands.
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
    /// Returns the size of the addressing mode in bytes. The mode has two bits per address, the first for indirect and the second
    /// for relative addressing.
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

/// Returns the L2 gas cost of an instruction's addressing mode, whose bits mark operands as indirect or relative. Every set bit
/// for the seven possible operands is charged, even if the instruction has fewer operands.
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
