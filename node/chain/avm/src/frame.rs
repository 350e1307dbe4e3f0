//! Holds the registers and memory of one call, and runs its instructions in a loop. The loop returns a request whenever an
//! instruction needs the host.
//!
//! Source: npm @aztec/simulator 4.1.2, `src/public/avm/opcodes`.

use alloy_primitives::U256;
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::Gas;
use ollin_protocol::units::BlockNumber;

use crate::debug_log::DebugLogOperands;
use crate::field;
use crate::gadget::{self, Radix};
use crate::halt::ExceptionalHalt;
use crate::memory::{CallMemory, Slice, Span};
use crate::opcode::{Opcode, UNIT_GAS};
use crate::program::{AvmProgram, Instruction};
use crate::value::{Tag, TaggedValue};

/// The number of instructions that the AVM runs between two calls to `AvmHost::proceed`, which can abort the execution. Even if
/// all of them are hash permutations, they take only a few milliseconds.
const INSTRUCTIONS_PER_YIELD: usize = 256;

/// The data availability (DA) gas charged for each field element that is written to a blob.
const DA_GAS_PER_FIELD: u32 = 32;

/// The length of an `INTERNALCALL` instruction in bytes. Subtracting it from a return address gives the offset of the call.
const INTERNAL_CALL_BYTES: u32 = 5;

/// The maximum depth of `INTERNALCALL` subroutine calls that a failure report lists. The innermost calls are kept. The gas limit
/// alone would allow a depth of 600,000.
const MAX_REPORTED_CALLS: usize = 256;

/// The values that are the same for a call and all of its nested calls.
#[derive(Clone, Copy, Debug)]
pub struct Globals {
    pub chain_id: Fr,
    pub version: Fr,
    pub block: BlockNumber,
    /// The block's timestamp, in seconds.
    pub timestamp: u64,
    /// The block's gas prices, without priority fees.
    pub gas_fees: GasFees,
    /// The fee of the transaction. It is zero until the transaction's teardown phase.
    pub transaction_fee: Fr,
    /// The size limit for debug logs, in memory cells. It is zero during block execution, which disables the logs.
    pub debug_cells: usize,
}

#[derive(Clone, Copy, Debug)]
pub struct Context {
    pub address: Fr,
    pub sender: Fr,
    /// True if side effects are forbidden.
    pub is_static: bool,
    /// The gas that the call may still spend.
    pub gas: Gas,
}

#[derive(Debug)]
pub(crate) struct CallFrame {
    pub(crate) context: Context,
    pub(crate) memory: CallMemory,
    pub(crate) last_call: NestedCallResult,
    /// The index of the next instruction in `AvmProgram::instructions`.
    next_index: u32,
    /// The index of the most recently started instruction, for failure reports.
    current_index: u32,
    internal_calls: Vec<u32>,
}

/// The result of a finished nested call. The output stays in the callee's memory and is not copied, because a contract can return
/// four billion cells for only 9 gas.
#[derive(Debug, Default)]
pub(crate) struct NestedCallResult {
    pub(crate) is_success: bool,
    pub(crate) memory: CallMemory,
    pub(crate) output: Span,
}

/// The reason that `CallFrame::run` stopped and returned control. The arrays hold resolved memory addresses, in the order of the
/// opcode's operands.
#[derive(Debug)]
pub(crate) enum FrameExit {
    Yield,
    DebugLog(DebugLogOperands),
    Read(StateRead),
    Effect(SideEffectRequest),
    Call([u32; 5]),
    StaticCall([u32; 5]),
    Return(Span),
    Revert(Span),
}

#[derive(Debug)]
pub(crate) enum StateRead {
    Storage([u32; 3]),
    NoteHash([u32; 3]),
    Nullifier([u32; 2]),
    Message([u32; 3]),
    Instance { addresses: [u32; 2], member: u32 },
}

#[derive(Debug)]
pub(crate) enum SideEffectRequest {
    Storage([u32; 2]),
    NoteHash([u32; 1]),
    Nullifier([u32; 1]),
    Message([u32; 2]),
    Log(Span),
}

impl CallFrame {
    pub(crate) fn new(context: Context) -> Self {
        Self {
            context,
            memory: CallMemory::default(),
            last_call: NestedCallResult::default(),
            next_index: 0,
            current_index: 0,
            internal_calls: Vec::new(),
        }
    }

    pub(crate) fn run(
        &mut self,
        program: &AvmProgram,
        calldata: Slice<'_>,
        globals: &Globals,
    ) -> Result<FrameExit, ExceptionalHalt> {
        for _ in 0..INSTRUCTIONS_PER_YIELD {
            self.current_index = self.next_index;
            let at = program.instructions[self.next_index as usize].as_ref().ok_or(ExceptionalHalt::Fetch)?;
            spend(&mut self.context.gas.l2_gas, at.gas, 1)?;
            self.next_index = at.next;
            match at.opcode {
                Opcode::Add => self.arithmetic(at, u128::wrapping_add, field::add)?,
                Opcode::Sub => self.arithmetic(at, u128::wrapping_sub, field::sub)?,
                Opcode::Mul => self.arithmetic(at, u128::wrapping_mul, field::mul)?,
                Opcode::Div => self.integral(at, u128::checked_div)?,
                Opcode::FieldDiv => self.binary(at, |a, b| {
                    field::div(a.element()?, b.number).map(TaggedValue::field).ok_or(ExceptionalHalt::Operand)
                })?,
                Opcode::Eq => self.binary(at, |a, b| Ok((a.number == b.number).into()))?,
                Opcode::Lt => self.binary(at, |a, b| Ok((a.number < b.number).into()))?,
                Opcode::Lte => self.binary(at, |a, b| Ok((a.number <= b.number).into()))?,
                Opcode::And => self.bitwise(at, |a, b| a & b)?,
                Opcode::Or => self.bitwise(at, |a, b| a | b)?,
                Opcode::Xor => self.bitwise(at, |a, b| a ^ b)?,
                Opcode::Shl => self.integral(at, |a, bits| Some(if bits < 128 { a << bits } else { 0 }))?,
                Opcode::Shr => self.integral(at, |a, bits| Some(if bits < 128 { a >> bits } else { 0 }))?,
                Opcode::Not => self.unary(at, |a| Ok(TaggedValue::wrapping(a.tag, !a.integer()?)))?,
                Opcode::Cast => self.unary(at, |a| Ok(a.cast(at.tag)))?,
                Opcode::Mov => self.unary(at, |a| Ok(*a))?,
                Opcode::Set => self.put(at, program.constants[at.immediate as usize])?,
                Opcode::GetEnvVar => self.put(at, self.variable(at.immediate, globals)?)?,
                Opcode::SuccessCopy => self.put(at, self.last_call.is_success.into())?,
                Opcode::ReturndataSize => self.put(at, TaggedValue::wrapping(Tag::U32, self.last_call.output.size))?,
                Opcode::CalldataCopy => {
                    let (part, to) = self.charge_copy(at)?;
                    self.memory.copy(to, calldata, part)?;
                }
                Opcode::ReturndataCopy => {
                    let (part, to) = self.charge_copy(at)?;
                    self.memory.copy(to, Slice { memory: &self.last_call.memory, span: self.last_call.output }, part)?;
                }
                Opcode::Jump => self.next_index = at.immediate,
                Opcode::JumpIf => {
                    let [condition] = self.resolve(at)?;
                    if self.memory.get(condition).bit()? {
                        self.next_index = at.immediate;
                    }
                }
                Opcode::InternalCall => self.internal_calls.push(std::mem::replace(&mut self.next_index, at.immediate)),
                Opcode::InternalReturn => self.next_index = self.internal_calls.pop().ok_or(ExceptionalHalt::InternalReturn)?,
                // Debug logs are disabled during block execution. The addresses are still resolved, because a failure to resolve
                // them halts the call.
                Opcode::DebugLog if globals.debug_cells == 0 => self.resolve::<4>(at).map(drop)?,
                Opcode::DebugLog => {
                    return Ok(FrameExit::DebugLog(DebugLogOperands {
                        addresses: self.resolve(at)?,
                        message_size: at.immediate,
                    }));
                }
                Opcode::Poseidon2 => self.gadget(at, gadget::poseidon2)?,
                Opcode::Sha256Compression => self.gadget(at, gadget::sha256_compression)?,
                Opcode::KeccakF1600 => self.gadget(at, gadget::keccak_f1600)?,
                Opcode::EcAdd => self.gadget(at, gadget::ec_add)?,
                Opcode::ToRadixBe => self.decompose(at)?,
                Opcode::Sload => return Ok(FrameExit::Read(StateRead::Storage(self.resolve(at)?))),
                Opcode::NoteHashExists => return Ok(FrameExit::Read(StateRead::NoteHash(self.resolve(at)?))),
                Opcode::NullifierExists => return Ok(FrameExit::Read(StateRead::Nullifier(self.resolve(at)?))),
                Opcode::L1ToL2MessageExists => return Ok(FrameExit::Read(StateRead::Message(self.resolve(at)?))),
                Opcode::GetContractInstance => {
                    return Ok(FrameExit::Read(StateRead::Instance { addresses: self.resolve(at)?, member: at.immediate }));
                }
                Opcode::Sstore => return Ok(FrameExit::Effect(SideEffectRequest::Storage(self.resolve(at)?))),
                Opcode::EmitNoteHash => return Ok(FrameExit::Effect(SideEffectRequest::NoteHash(self.resolve(at)?))),
                Opcode::EmitNullifier => return Ok(FrameExit::Effect(SideEffectRequest::Nullifier(self.resolve(at)?))),
                Opcode::SendL2ToL1Message => return Ok(FrameExit::Effect(SideEffectRequest::Message(self.resolve(at)?))),
                Opcode::EmitPublicLog => return Ok(FrameExit::Effect(SideEffectRequest::Log(self.span(at)?))),
                Opcode::Call => return self.resolve(at).map(FrameExit::Call),
                Opcode::StaticCall => return self.resolve(at).map(FrameExit::StaticCall),
                Opcode::Return => return self.span(at).map(FrameExit::Return),
                Opcode::Revert => return self.span(at).map(FrameExit::Revert),
            }
        }
        Ok(FrameExit::Yield)
    }

    /// Returns the bytecode offsets of the active internal calls, followed by the offset of the last instruction started.
    pub(crate) fn offsets(&self, program: &AvmProgram) -> Vec<u32> {
        let returns = self.internal_calls.iter().rev().take(MAX_REPORTED_CALLS).rev();
        let calls = returns.map(|place| program.offsets[*place as usize].saturating_sub(INTERNAL_CALL_BYTES));
        calls.chain([program.offsets[self.current_index as usize]]).collect()
    }

    /// Returns the context and the calldata range for a nested call. The nested call's gas is deducted from this frame's gas.
    pub(crate) fn prepare_nested_call(
        &mut self,
        [l2_gas, da_gas, address, size, start]: [u32; 5],
    ) -> Result<(Context, Span), ExceptionalHalt> {
        let Self { context, memory, .. } = self;
        let gas = Gas {
            da_gas: memory.get(da_gas).u32()?.min(context.gas.da_gas),
            l2_gas: memory.get(l2_gas).u32()?.min(context.gas.l2_gas),
        };
        context.gas.da_gas -= gas.da_gas;
        context.gas.l2_gas -= gas.l2_gas;
        let nested = Context { address: memory.get(address).fr()?, sender: context.address, is_static: context.is_static, gas };
        Ok((nested, Span { start, size: memory.get(size).u32()? }))
    }

    /// Charges the gas for a public log, and only then reads the log's fields from memory.
    pub(crate) fn charge_and_read_log(&mut self, span: Span) -> Result<Vec<Fr>, ExceptionalHalt> {
        self.pay_units(span.size)?;
        // The log's length and contract address are also written to the blob, which adds two fields.
        self.pay_fields(span.size.saturating_add(2))?;
        span.check()?;
        span.addresses().map(|address| self.memory.get(address).fr()).collect()
    }

    pub(crate) fn pay_fields(&mut self, fields: u32) -> Result<(), ExceptionalHalt> {
        spend(&mut self.context.gas.da_gas, DA_GAS_PER_FIELD, fields)
    }

    fn pay_units(&mut self, units: u32) -> Result<(), ExceptionalHalt> {
        spend(&mut self.context.gas.l2_gas, UNIT_GAS, units)
    }

    /// Resolves the address operands of an instruction. A relative address is added to the base address in memory cell 0. After
    /// that, an indirect address is replaced by the address stored in the cell that it points to.
    #[inline(always)]
    fn resolve<const N: usize>(&self, at: &Instruction) -> Result<[u32; N], ExceptionalHalt> {
        let mut addresses: [u32; N] = std::array::from_fn(|index| at.addresses[index].into());
        if at.mode == 0 {
            return Ok(addresses);
        }
        let base = self.memory.get(0).u32().ok();
        for (index, address) in addresses.iter_mut().enumerate() {
            if at.mode & (2 << (2 * index)) != 0 {
                *address = base.and_then(|base| base.checked_add(*address)).ok_or(ExceptionalHalt::Addressing)?;
            }
            if at.mode & (1 << (2 * index)) != 0 {
                *address = self.memory.get(*address).u32().map_err(|_| ExceptionalHalt::Addressing)?;
            }
        }
        Ok(addresses)
    }

    #[inline(always)]
    fn put(&mut self, at: &Instruction, value: TaggedValue) -> Result<(), ExceptionalHalt> {
        let [result] = self.resolve(at)?;
        self.memory.set(result, value);
        Ok(())
    }

    #[inline(always)]
    fn unary(
        &mut self,
        at: &Instruction,
        operation: impl FnOnce(&TaggedValue) -> Result<TaggedValue, ExceptionalHalt>,
    ) -> Result<(), ExceptionalHalt> {
        let [source, result] = self.resolve(at)?;
        self.memory.set(result, operation(self.memory.get(source))?);
        Ok(())
    }

    /// Applies a binary operation and stores the result. Halts unless both operands have the same type tag.
    #[inline(always)]
    fn binary(
        &mut self,
        at: &Instruction,
        operation: impl FnOnce(&TaggedValue, &TaggedValue) -> Result<TaggedValue, ExceptionalHalt>,
    ) -> Result<(), ExceptionalHalt> {
        let [left, right, result] = self.resolve(at)?;
        let left = self.memory.get(left);
        self.memory.set(result, operation(left, self.memory.get(right).tagged(left.tag)?)?);
        Ok(())
    }

    #[inline(always)]
    fn arithmetic(
        &mut self,
        at: &Instruction,
        integers: impl FnOnce(u128, u128) -> u128,
        elements: impl FnOnce(U256, U256) -> U256,
    ) -> Result<(), ExceptionalHalt> {
        self.binary(at, |a, b| {
            Ok(if a.tag == Tag::Field {
                TaggedValue::field(elements(a.number, b.number))
            } else {
                TaggedValue::wrapping(a.tag, integers(a.low(), b.low()))
            })
        })
    }

    #[inline(always)]
    fn integral(&mut self, at: &Instruction, operation: impl FnOnce(u128, u128) -> Option<u128>) -> Result<(), ExceptionalHalt> {
        self.binary(at, |a, b| {
            Ok(TaggedValue::wrapping(a.tag, operation(a.integer()?, b.low()).ok_or(ExceptionalHalt::Operand)?))
        })
    }

    #[inline(always)]
    fn bitwise(&mut self, at: &Instruction, operation: impl FnOnce(u128, u128) -> u128) -> Result<(), ExceptionalHalt> {
        let [left] = self.resolve(at)?;
        self.pay_units(self.memory.get(left).tag.bytes())?;
        self.integral(at, |a, b| Some(operation(a, b)))
    }

    fn gadget<const N: usize>(
        &mut self,
        at: &Instruction,
        gadget: fn(&mut CallMemory, [u32; N]) -> Result<(), ExceptionalHalt>,
    ) -> Result<(), ExceptionalHalt> {
        let addresses = self.resolve(at)?;
        gadget(&mut self.memory, addresses)
    }

    fn decompose(&mut self, at: &Instruction) -> Result<(), ExceptionalHalt> {
        let [number, radix, count, as_bits, output] = self.resolve(at)?;
        let (radix, count) = (Radix::of(self.memory.get(radix).u32()?)?, self.memory.get(count).u32()?);
        self.pay_units(count.max(radix.modulus_digits))?;
        let tag = if self.memory.get(as_bits).bit()? { Tag::U1 } else { Tag::U8 };
        self.memory.write(output, radix.digits(self.memory.get(number).element()?, count, tag)?)
    }

    /// Charges the gas for an instruction that copies calldata or return data, and returns the source range and the destination
    /// address.
    fn charge_copy(&mut self, at: &Instruction) -> Result<(Span, u32), ExceptionalHalt> {
        let [size, start, to] = self.resolve(at)?;
        let part = Span { start: self.memory.get(start).u32()?, size: self.memory.get(size).u32()? };
        self.pay_units(part.size)?;
        Ok((part, to))
    }

    fn span(&self, at: &Instruction) -> Result<Span, ExceptionalHalt> {
        let [size, start] = self.resolve(at)?;
        Ok(Span { start, size: self.memory.get(size).u32()? })
    }

    fn variable(&self, number: u32, globals: &Globals) -> Result<TaggedValue, ExceptionalHalt> {
        Ok(match number {
            0 => self.context.address.into(),
            1 => self.context.sender.into(),
            2 => globals.transaction_fee.into(),
            3 => globals.chain_id.into(),
            4 => globals.version.into(),
            5 => TaggedValue::wrapping(Tag::U32, globals.block.get()),
            6 => TaggedValue::wrapping(Tag::U64, globals.timestamp),
            7 => TaggedValue::wrapping(Tag::U128, globals.gas_fees.fee_per_l2_gas),
            8 => TaggedValue::wrapping(Tag::U128, globals.gas_fees.fee_per_da_gas),
            9 => self.context.is_static.into(),
            10 => TaggedValue::wrapping(Tag::U32, self.context.gas.l2_gas),
            11 => TaggedValue::wrapping(Tag::U32, self.context.gas.da_gas),
            _ => return Err(ExceptionalHalt::Operand),
        })
    }
}

#[inline(always)]
fn spend(left: &mut u32, price: u32, times: u32) -> Result<(), ExceptionalHalt> {
    *left = price.checked_mul(times).and_then(|cost| left.checked_sub(cost)).ok_or(ExceptionalHalt::OutOfGas)?;
    Ok(())
}
