//! Generates random programs for the Aztec virtual machine. Random bytes would halt at the first instruction, so the programs are
//! well typed apart from occasional deliberate mistakes.

use alloy_primitives::{U256, uint};
use ollin_avm::{Assembler, Opcode, Tag};
use ollin_protocol::field::Fr;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};

/// The number of AVM memory cells that a generated program normally returns. The range covers the cells that the program uses as
/// registers, and the area for multi-cell results that starts at `ROWS`.
pub(super) const OUTPUT_CELLS: u16 = 80;

/// The AVM memory address from which a generated program's relative operands are counted.
const BASE: u16 = 20;
/// The start of the memory cells that hold pointers for indirect addressing, one for each operand of an instruction.
const POINTERS: u16 = 30;
/// The start of the memory cells that hold temporary operands for the current instruction.
const SCRATCH: u16 = 40;
/// The start of the memory cells used as registers, four for each type tag. They straddle address 255, the highest that an
/// instruction with 8-bit operands can reach.
const REGISTERS: u16 = 240;
/// The start of the memory area that receives multi-cell outputs, such as copied data and hash results.
const ROWS: u16 = 270;
/// The AVM memory address at which a generated program stores the result of each elliptic curve addition (`EcAdd`).
const POINT: u16 = 316;

const MODULUS: U256 = uint!(0x30644e72e131a029b85045b68181585d2833e84879b9709143e1f593f0000001_U256);
/// The y coordinate of the Grumpkin curve's generator, whose x coordinate is 1.
pub const GENERATOR_Y: U256 = uint!(0x2cf135e7506a45d632d270d45f1181294833fc48d823f272c_U256);

struct ProgramGenerator<'a> {
    random: &'a mut StdRng,
    contracts: &'a [Fr],
    code: Assembler,
    scratch: u16,
}

/// Generates a random program that may call the addresses in `contracts`, and returns its bytecode.
pub(super) fn generate(random: &mut StdRng, contracts: &[Fr]) -> Vec<u8> {
    let mut writer = ProgramGenerator { random, contracts, code: Assembler::default(), scratch: SCRATCH };
    writer.begin();
    for _ in 0..writer.random.random_range(1..25) {
        writer.step();
    }
    writer.end(Opcode::Return);
    let mut bytecode = writer.code.bytecode;
    let place = random.random_range(0..bytecode.len());
    match random.random_range(0..30) {
        0 => bytecode.truncate(place),
        1..4 => bytecode[place] ^= 1 << random.random_range(0..8),
        _ => {}
    }
    bytecode
}

impl ProgramGenerator<'_> {
    fn begin(&mut self) {
        self.code.set(0, Tag::U32, BASE).set(POINT + 2, Tag::U1, 1);
        for (register, tag) in (REGISTERS..).zip(Tag::ALL.into_iter().flat_map(|tag| [tag; 4])) {
            let number = self.number();
            self.code.set(register, tag, number);
        }
    }

    fn end(&mut self, opcode: Opcode) {
        if self.one_in(4) {
            let size = self.size();
            self.emit(opcode, &[size, REGISTERS], Tag::Field, U256::ZERO);
        } else {
            self.code.set(SCRATCH, Tag::U32, OUTPUT_CELLS).op(opcode, &[SCRATCH, REGISTERS]);
        }
    }

    fn step(&mut self) {
        self.scratch = SCRATCH;
        let opcode = Opcode::all().choose(self.random).expect("there are opcodes");
        let (any, integer, mut immediate) = (self.pick(&Tag::ALL), self.pick(&Tag::ALL[1..]), U256::ZERO);
        let addresses = match opcode {
            Opcode::Add | Opcode::Sub | Opcode::Mul => self.registers(&[any; 3]),
            Opcode::Div | Opcode::And | Opcode::Or | Opcode::Xor => self.registers(&[integer; 3]),
            Opcode::Shl | Opcode::Shr if self.one_in(3) => self.registers(&[integer; 3]),
            Opcode::Shl | Opcode::Shr => vec![self.register(integer), self.below(integer, 130), self.register(integer)],
            Opcode::FieldDiv => self.registers(&[Tag::Field; 3]),
            Opcode::Eq | Opcode::Lt | Opcode::Lte => self.registers(&[any, any, Tag::U1]),
            Opcode::Not => self.registers(&[integer; 2]),
            Opcode::Mov => self.registers(&[any; 2]),
            Opcode::Cast => vec![self.random.random_range(REGISTERS..ROWS + 8), self.register(any)],
            Opcode::Set => {
                immediate = self.number();
                self.registers(&[any])
            }
            Opcode::GetEnvVar => {
                immediate = U256::from(self.random.random_range(0..=12));
                vec![self.row()]
            }
            Opcode::GetContractInstance => {
                immediate = U256::from(self.pick(&[0, 0, 1, 1, 2, 2, 3]));
                vec![self.contract(), self.row()]
            }
            Opcode::CalldataCopy | Opcode::ReturndataCopy => vec![self.size(), self.size(), self.row()],
            Opcode::SuccessCopy => self.registers(&[Tag::U1]),
            Opcode::ReturndataSize => self.registers(&[Tag::U32]),
            Opcode::Sload => vec![self.below(Tag::Field, 2), self.contract(), self.register(Tag::Field)],
            Opcode::Sstore => vec![self.register(Tag::Field), self.below(Tag::Field, 2)],
            Opcode::NoteHashExists | Opcode::L1ToL2MessageExists => {
                let index = if self.one_in(2) { self.below(Tag::U64, 3) } else { self.register(Tag::U64) };
                vec![self.below(Tag::Field, 3), index, self.register(Tag::U1)]
            }
            Opcode::NullifierExists => self.registers(&[Tag::Field, Tag::U1]),
            Opcode::EmitNoteHash | Opcode::EmitNullifier => self.registers(&[Tag::Field]),
            Opcode::SendL2ToL1Message => self.registers(&[Tag::Field; 2]),
            Opcode::EmitPublicLog => vec![self.below(Tag::U32, 6), REGISTERS],
            Opcode::DebugLog => self.registers(&[any; 4]),
            Opcode::Poseidon2 => vec![REGISTERS, self.row()],
            Opcode::Sha256Compression => vec![self.row(), self.inputs(Tag::U32, 8), self.inputs(Tag::U32, 16)],
            Opcode::KeccakF1600 => vec![self.row(), self.inputs(Tag::U64, 25)],
            Opcode::EcAdd => [&self.point()[..], &self.point(), &[POINT]].concat(),
            Opcode::ToRadixBe => self.decomposition(),
            Opcode::Call | Opcode::StaticCall => return self.call(opcode),
            Opcode::Jump | Opcode::JumpIf | Opcode::InternalCall => return self.jump(opcode),
            Opcode::InternalReturn | Opcode::Return | Opcode::Revert if !self.one_in(4) => return self.reveal_tags(),
            Opcode::InternalReturn => Vec::new(),
            Opcode::Return | Opcode::Revert => return self.end(opcode),
        };
        self.emit(opcode, &addresses, any, immediate);
    }

    /// Emits an instruction with a random addressing mode for each operand (direct, indirect, relative, or both). Occasionally
    /// points a multi-cell operand at the end of memory, or sets a stray mode bit.
    fn emit(&mut self, opcode: Opcode, addresses: &[u16], tag: Tag, immediate: U256) {
        let (mut mode, mut written) = (u16::from(self.one_in(60)) << self.random.random_range(0..16), Vec::new());
        for (index, mut address) in (0..).zip(addresses.iter().copied()) {
            let is_at_end = (address == REGISTERS || address >= ROWS) && self.one_in(12);
            if is_at_end || self.one_in(4) {
                let target = if is_at_end { u32::MAX - self.pick(&[0, 1, 2, 3, 6, 7, 23, 24]) } else { address.into() };
                self.code.set(POINTERS + index, Tag::U32, target);
                (address, mode) = (POINTERS + index, mode | 1 << (2 * index));
            }
            if self.one_in(4) {
                (address, mode) = (address - BASE, mode | 2 << (2 * index));
            }
            written.push(address);
        }
        self.code.mode(mode).emit(opcode, &written, tag, immediate);
    }

    fn call(&mut self, opcode: Opcode) {
        let addresses = [self.below(Tag::U32, 300_000), self.below(Tag::U32, 1_000), self.contract(), self.size(), REGISTERS];
        self.emit(opcode, &addresses, Tag::Field, U256::ZERO);
        let copy = [self.size(), self.size(), self.row()];
        self.emit(Opcode::ReturndataCopy, &copy, Tag::Field, U256::ZERO);
    }

    /// Emits a jump over one random instruction, or occasionally to an arbitrary byte offset.
    fn jump(&mut self, opcode: Opcode) {
        let condition = if opcode == Opcode::JumpIf { self.registers(&[Tag::U1]) } else { Vec::new() };
        self.emit(opcode, &condition, Tag::Field, U256::ZERO);
        let behind = self.code.bytecode.len();
        self.step();
        let end = u32::try_from(self.code.bytecode.len()).expect("programs are short");
        let target = if self.one_in(15) { self.random.random_range(0..end + 20) } else { end };
        self.code.bytecode[behind - 4..behind].copy_from_slice(&target.to_be_bytes());
    }

    /// Emits code that negates the cells in which the program stores multi-cell results, so that its output shows their type
    /// tags. Returned data carries no tags, but the wrap-around of `0 - x` reveals each cell's bit width.
    fn reveal_tags(&mut self) {
        for cell in ROWS..ROWS + 20 {
            self.code.op(Opcode::Sub, &[cell, cell, SCRATCH]).op(Opcode::Sub, &[SCRATCH, cell, cell]);
        }
    }

    fn decomposition(&mut self) -> Vec<u16> {
        let any = self.random.random_range(0..260);
        let (radix, count) = (self.pick(&[2, 16, 256, any, any, any]), self.pick(&[0, 1, 32, 40, 40, 44, 44, 254]));
        let as_bits = self.one_in(if radix == 2 { 2 } else { 20 });
        let [radix, count] = [radix, count].map(|number| self.constant(Tag::U32, U256::from(number)));
        vec![self.register(Tag::Field), radix, count, self.constant(Tag::U1, U256::from(as_bits)), ROWS]
    }

    fn point(&mut self) -> [u16; 3] {
        if self.one_in(3) {
            return [POINT, POINT + 1, POINT + 2];
        }
        let x = if self.one_in(10) { self.number() } else { U256::from(1) };
        let (y, is_infinite) = (self.pick(&[GENERATOR_Y, GENERATOR_Y, MODULUS - GENERATOR_Y]), self.one_in(4));
        [self.constant(Tag::Field, x), self.constant(Tag::Field, y), self.constant(Tag::U1, U256::from(is_infinite))]
    }

    /// Emits code that stores a random contract address in a memory cell, and returns that cell. The address is that of the
    /// program itself, of another generated program, of a protocol contract, or of no contract.
    fn contract(&mut self) -> u16 {
        let other = self.pick(self.contracts).to_u256();
        let cell = if self.one_in(5) { self.below(Tag::Field, 13) } else { self.constant(Tag::Field, other) };
        if self.one_in(4) {
            self.code.with(Opcode::GetEnvVar, &[cell], 0);
        }
        cell
    }

    fn inputs(&mut self, tag: Tag, count: u16) -> u16 {
        for _ in 0..count {
            self.below(tag, u64::MAX);
        }
        self.scratch - count
    }

    fn size(&mut self) -> u16 {
        if self.one_in(10) { self.register(Tag::U32) } else { self.below(Tag::U32, 9) }
    }

    fn row(&mut self) -> u16 {
        ROWS + self.random.random_range(0..20)
    }

    fn below(&mut self, tag: Tag, bound: u64) -> u16 {
        let number = U256::from(self.random.random_range(0..bound));
        self.constant(tag, number)
    }

    fn constant(&mut self, tag: Tag, number: U256) -> u16 {
        let tag = self.maybe_wrong_tag(tag);
        self.code.set(self.scratch, tag, number);
        self.scratch += 1;
        self.scratch - 1
    }

    fn registers(&mut self, tags: &[Tag]) -> Vec<u16> {
        tags.iter().map(|tag| self.register(*tag)).collect()
    }

    fn register(&mut self, tag: Tag) -> u16 {
        REGISTERS + 4 * self.maybe_wrong_tag(tag) as u16 + self.random.random_range(0..4)
    }

    fn maybe_wrong_tag(&mut self, tag: Tag) -> Tag {
        if self.one_in(300) { self.pick(&Tag::ALL) } else { tag }
    }

    /// Returns a random number of any bit length, or a number within 1 of a boundary such as a power of two or the field modulus.
    fn number(&mut self) -> U256 {
        let edge = match self.random.random_range(0..8) {
            0 => MODULUS,
            1..3 => U256::from(1) << self.pick(&[0_usize, 7, 8, 16, 32, 36, 42, 64, 128, 160]),
            _ => U256::from_limbs(self.random.random()) >> self.random.random_range(0..256_usize).saturating_sub(20),
        };
        edge.wrapping_add(self.pick(&[U256::MAX, U256::ZERO, U256::from(1)]))
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        *items.choose(self.random).expect("there is a choice")
    }

    fn one_in(&mut self, times: u32) -> bool {
        self.random.random_ratio(1, times)
    }
}
