//! The stack of calls, between their frames and the host.

use std::sync::Arc;

use alloy_primitives::Address;
use ollin_protocol::blob::PublicLog;
use ollin_protocol::field::Fr;
use ollin_protocol::tree::{MESSAGE_TREE_HEIGHT, NOTE_HASH_TREE_HEIGHT};
use ollin_protocol::tx::{Gas, L2ToL1Message};

use crate::debug_log::Printed;
use crate::frame::{Context, Effect, Exit, Frame, Globals, Read, Returned};
use crate::halt::Halt;
use crate::host::{Host, Instance, Trap};
use crate::memory::{Memory, Slice, Span};
use crate::outcome::{Cause, End, Function, Outcome};
use crate::program::Program;

/// Fields of a call's output that are reported. Nothing on the chain depends on them.
const REPORTED_FIELDS: usize = 300;

/// A call that has not ended.
struct Call<H: Host> {
    frame: Frame,
    program: Result<Arc<Program>, Halt>,
    /// In the caller's memory, which stands still meanwhile.
    calldata: Span,
    before: H::Mark,
    /// Of the last nested call that failed.
    nested_cause: Option<Cause>,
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
    let mut printed = Printed { logs: Vec::new(), room_cells: globals.debug_cells };
    loop {
        let caller = callers.last().map_or(&outermost, |caller| &caller.frame.memory);
        let (end, output) = match running.run(host, caller, globals, &mut printed) {
            Ok(Turn::Enter(context, calldata)) => {
                callers.push(std::mem::replace(&mut running, Call::enter(host, context, calldata)?));
                continue;
            }
            Ok(Turn::Leave(end, output)) => (end, output),
            Err(Trap::Halt(halt)) => (End::Halted(halt), Span::default()),
            Err(Trap::Host(error)) => return Err(error),
        };
        let cause = (end != End::Returned).then(|| running.cause(caller, end, output));
        let Frame { context, memory, .. } = running.frame;
        let gas_left = if matches!(end, End::Halted(_)) { Gas::default() } else { context.gas };
        if end != End::Returned {
            host.undo(running.before);
        }
        let Some(caller) = callers.pop() else {
            return Ok(Outcome { end, gas_left, output: reported(&memory, output), cause, debug_logs: printed.logs });
        };
        running = caller;
        running.nested_cause = cause.or(running.nested_cause);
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
        Ok(Self { frame: Frame::new(context), program, calldata, before: host.mark(), nested_cause: None })
    }

    /// Why this call has failed.
    fn cause(&mut self, caller: &Memory, end: End, output: Span) -> Cause {
        let mut cause = self.nested_cause.take().unwrap_or_else(|| Cause {
            stack: Vec::new(),
            end,
            output: reported(&self.frame.memory, output),
            offsets: self.program.as_ref().map_or_else(|_| vec![0], |program| self.frame.offsets(program)),
        });
        let selector = self.calldata.addresses().next().and_then(|first| caller.get(first).number.try_into().ok());
        cause.stack.push(Function { contract: self.frame.context.address, selector });
        cause
    }

    fn run(&mut self, host: &mut H, caller: &Memory, globals: &Globals, printed: &mut Printed) -> Result<Turn, Trap<H::Error>> {
        let (frame, program) = (&mut self.frame, self.program.as_ref().map_err(|halt| *halt)?);
        loop {
            host.proceed().map_err(Trap::Host)?;
            match frame.run(program, Slice { memory: caller, span: self.calldata }, globals)? {
                Exit::Stride => {}
                Exit::Print(print) => printed.add(frame.context.address, &frame.memory, &print),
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

fn reported(memory: &Memory, output: Span) -> Vec<Fr> {
    output.addresses().take(REPORTED_FIELDS).map(|address| memory.get(address).untagged()).collect()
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
