//! The stack of calls, between their frames and the host.

use std::sync::Arc;

use alloy_primitives::Address;
use ollin_protocol::blob::PublicLog;
use ollin_protocol::field::Fr;
use ollin_protocol::tree::{MESSAGE_TREE_HEIGHT, NOTE_HASH_TREE_HEIGHT};
use ollin_protocol::tx::{Gas, L2ToL1Message};

use crate::frame::{Context, Effect, Exit, Frame, Globals, Read, Returned};
use crate::halt::Halt;
use crate::host::{Host, Instance, Trap};
use crate::memory::{Memory, Slice, Span};
use crate::program::Program;

/// Fields of an outermost call's output that are reported. Nothing on the chain depends on them.
const REPORTED_FIELDS: usize = 300;

/// What a call came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// How it ended.
    pub end: End,
    /// What it has not spent.
    pub gas_left: Gas,
    /// The first 300 fields of what it returned or reverted with.
    pub output: Vec<Fr>,
}

/// How a call ended. Only one that returned leaves side effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// By `RETURN`.
    Returned,
    /// By `REVERT`.
    Reverted,
    /// Exceptionally.
    Halted(Halt),
}

/// A call that has not ended.
struct Call<H: Host> {
    frame: Frame,
    program: Result<Arc<Program>, Halt>,
    /// In the caller's memory, which stands still meanwhile.
    calldata: Span,
    before: H::Mark,
}

/// How the stack changes.
enum Turn {
    Enter(Context, Span),
    Leave(End, Span),
}

/// Runs a call to its end.
///
/// # Errors
/// The host's. Side effects are then not taken back: the transaction is over.
pub fn call<H: Host>(host: &mut H, globals: &Globals, context: Context, calldata: &[Fr]) -> Result<Outcome, H::Error> {
    let (outermost, span) = in_memory(calldata);
    let (mut callers, mut running) = (Vec::<Call<H>>::new(), Call::enter(host, context, span)?);
    loop {
        let caller = callers.last().map_or(&outermost, |caller| &caller.frame.memory);
        let (end, output) = match running.run(host, caller, globals) {
            Ok(Turn::Enter(context, calldata)) => {
                callers.push(std::mem::replace(&mut running, Call::enter(host, context, calldata)?));
                continue;
            }
            Ok(Turn::Leave(end, output)) => (end, output),
            Err(Trap::Halt(halt)) => (End::Halted(halt), Span::default()),
            Err(Trap::Host(error)) => return Err(error),
        };
        let Frame { context, memory, .. } = running.frame;
        let gas_left = if matches!(end, End::Halted(_)) { Gas::default() } else { context.gas };
        if end != End::Returned {
            host.undo(running.before);
        }
        let Some(caller) = callers.pop() else {
            let output = output.addresses().take(REPORTED_FIELDS).map(|address| memory.get(address).untagged()).collect();
            return Ok(Outcome { end, gas_left, output });
        };
        running = caller;
        running.frame.context.gas.da_gas += gas_left.da_gas;
        running.frame.context.gas.l2_gas += gas_left.l2_gas;
        running.frame.last_call = Returned { is_success: end == End::Returned, memory, output };
    }
}

impl<H: Host> Call<H> {
    fn enter(host: &mut H, context: Context, calldata: Span) -> Result<Self, H::Error> {
        let program = match host.program(context.address) {
            Ok(program) => Ok(program),
            Err(Trap::Halt(halt)) => Err(halt),
            Err(Trap::Host(error)) => return Err(error),
        };
        Ok(Self { frame: Frame::new(context), program, calldata, before: host.mark() })
    }

    fn run(&mut self, host: &mut H, caller: &Memory, globals: &Globals) -> Result<Turn, Trap<H::Error>> {
        let (frame, program) = (&mut self.frame, self.program.as_ref().map_err(|halt| *halt)?);
        loop {
            host.proceed().map_err(Trap::Host)?;
            match frame.run(program, Slice { memory: caller, span: self.calldata }, globals)? {
                Exit::Stride => {}
                Exit::Read(request) => read(host, &mut frame.memory, request)?,
                Exit::Effect(_) if frame.context.is_static => return Err(Halt::Static.into()),
                Exit::Effect(request) => emit(host, frame, request)?,
                exit @ (Exit::Call(operands) | Exit::StaticCall(operands)) => {
                    let (mut context, calldata) = frame.nest(operands)?;
                    context.is_static |= matches!(exit, Exit::StaticCall(_));
                    return Ok(Turn::Enter(context, calldata));
                }
                Exit::Return(output) => return Ok(Turn::Leave(End::Returned, output)),
                Exit::Revert(output) => return Ok(Turn::Leave(End::Reverted, output)),
            }
        }
    }
}

fn in_memory(calldata: &[Fr]) -> (Memory, Span) {
    let (mut memory, mut span) = (Memory::default(), Span::default());
    for field in calldata {
        memory.set(span.size, (*field).into());
        span.size += 1;
    }
    (memory, span)
}

fn read<H: Host>(host: &H, memory: &mut Memory, request: Read) -> Result<(), Trap<H::Error>> {
    let field = |address| memory.get(address).fr();
    // An unset leaf is zero, so that a hash of zero exists there; beyond the tree nothing does.
    let is_leaf = |hash, index, height: u8, leaf: fn(&H, u64) -> Result<Fr, H::Error>| {
        let (hash, index) = (field(hash)?, memory.get(index).u64()?);
        Ok::<_, Trap<_>>(index >> height == 0 && leaf(host, index).map_err(Trap::Host)? == hash)
    };
    let (result, value) = match request {
        Read::Storage([slot, contract, result]) => {
            (result, host.storage(field(contract)?, field(slot)?).map_err(Trap::Host)?.into())
        }
        Read::Nullifier([nullifier, result]) => (result, host.has_nullifier(field(nullifier)?).map_err(Trap::Host)?.into()),
        Read::NoteHash([hash, index, result]) => (result, is_leaf(hash, index, NOTE_HASH_TREE_HEIGHT, H::note_hash)?.into()),
        Read::Message([hash, index, result]) => (result, is_leaf(hash, index, MESSAGE_TREE_HEIGHT, H::message)?.into()),
        Read::Instance { addresses: [address, result], member } => {
            let instance = host.instance(field(address)?).map_err(Trap::Host)?;
            let Instance { deployer, class_id, initialization_hash } = instance.unwrap_or_default();
            let member = *[deployer, class_id, initialization_hash].get(member as usize).ok_or(Halt::Operand)?;
            return Ok(memory.write(result, [instance.is_some().into(), member.into()])?);
        }
    };
    memory.set(result, value);
    Ok(())
}

/// Data gas may be paid after the effect: a halt takes it back.
fn emit<H: Host>(host: &mut H, frame: &mut Frame, request: Effect) -> Result<(), Trap<H::Error>> {
    let (contract_address, field) = (frame.context.address, |address| frame.memory.get(address).fr());
    match request {
        Effect::Storage([value, slot]) => {
            // The blob holds slot and value once, however often they are written.
            if host.store(contract_address, field(slot)?, field(value)?)? {
                frame.pay_fields(2)?;
            }
        }
        Effect::NoteHash([note_hash]) => {
            host.emit_note_hash(contract_address, field(note_hash)?)?;
            frame.pay_fields(1)?;
        }
        Effect::Nullifier([nullifier]) => {
            host.emit_nullifier(contract_address, field(nullifier)?)?;
            frame.pay_fields(1)?;
        }
        Effect::Message([recipient, content]) => {
            let recipient = l1_address(field(recipient)?)?;
            host.send_message(L2ToL1Message { recipient, content: field(content)?, contract_address })?;
            frame.pay_fields(1)?;
        }
        Effect::Log(span) => host.emit_log(PublicLog { contract_address, fields: frame.paid_log(span)? })?,
    }
    Ok(())
}

fn l1_address(field: Fr) -> Result<Address, Halt> {
    Some(Address::from_word(field.to_word())).filter(|address| Fr::from_address(*address) == field).ok_or(Halt::Operand)
}
