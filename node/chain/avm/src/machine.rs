//! Runs the stack of nested calls, and passes each frame's state reads and side effects to the host.

use std::sync::Arc;

use alloy_primitives::Address;
use ollin_protocol::blob::PublicLog;
use ollin_protocol::field::Fr;
use ollin_protocol::tree::{MESSAGE_TREE_HEIGHT, NOTE_HASH_TREE_HEIGHT};
use ollin_protocol::tx::{Gas, L2ToL1Message};

use crate::debug_log::DebugLogBuffer;
use crate::frame::{CallFrame, Context, FrameExit, Globals, NestedCallResult, SideEffectRequest, StateRead};
use crate::halt::ExceptionalHalt;
use crate::host::{AvmHost, Instance, Trap};
use crate::memory::{CallMemory, Slice, Span};
use crate::outcome::{CallEnd, CallOutcome, CalledFunction, RevertCause};
use crate::program::AvmProgram;

/// The maximum number of fields of a call's return data or revert data that its `CallOutcome` reports. Truncating the report has
/// no effect on the chain.
const MAX_REPORTED_FIELDS: usize = 300;

/// A call on the call stack that has not ended yet.
struct ActiveCall<H: AvmHost> {
    frame: CallFrame,
    program: Result<Arc<AvmProgram>, ExceptionalHalt>,
    /// The location of the calldata in the caller's memory, which does not change while this call runs.
    calldata: Span,
    before: H::Mark,
    /// The cause of the most recent failure of a nested call.
    nested_cause: Option<RevertCause>,
}

/// A change to the call stack: a nested call starts, or the current call ends.
enum StackChange {
    Enter(Context, Span),
    Leave(CallEnd, Span),
}

/// Runs a public call, with all of its nested calls, until it ends.
///
/// # Errors
/// Returns any error from the host. Side effects are not rolled back in that case, because the whole transaction is aborted.
pub fn call<H: AvmHost>(host: &mut H, globals: &Globals, context: Context, calldata: &[Fr]) -> Result<CallOutcome, H::Error> {
    let (outermost, span) = in_memory(calldata);
    let (mut callers, mut running) = (Vec::<ActiveCall<H>>::new(), ActiveCall::enter(host, context, span)?);
    let mut printed = DebugLogBuffer { logs: Vec::new(), remaining_cells: globals.debug_cells };
    loop {
        let caller = callers.last().map_or(&outermost, |caller| &caller.frame.memory);
        let (end, output) = match running.run(host, caller, globals, &mut printed) {
            Ok(StackChange::Enter(context, calldata)) => {
                callers.push(std::mem::replace(&mut running, ActiveCall::enter(host, context, calldata)?));
                continue;
            }
            Ok(StackChange::Leave(end, output)) => (end, output),
            Err(Trap::Halt(halt)) => (CallEnd::Halted(halt), Span::default()),
            Err(Trap::Host(error)) => return Err(error),
        };
        let cause = (end != CallEnd::Returned).then(|| running.cause(caller, end, output));
        let CallFrame { context, memory, .. } = running.frame;
        let gas_left = if matches!(end, CallEnd::Halted(_)) { Gas::default() } else { context.gas };
        if end != CallEnd::Returned {
            host.undo(running.before);
        }
        let Some(caller) = callers.pop() else {
            return Ok(CallOutcome { end, gas_left, output: reported(&memory, output), cause, debug_logs: printed.logs });
        };
        running = caller;
        running.nested_cause = cause.or(running.nested_cause);
        running.frame.context.gas.da_gas += gas_left.da_gas;
        running.frame.context.gas.l2_gas += gas_left.l2_gas;
        running.frame.last_call = NestedCallResult { is_success: end == CallEnd::Returned, memory, output };
    }
}

impl<H: AvmHost> ActiveCall<H> {
    fn enter(host: &mut H, context: Context, calldata: Span) -> Result<Self, H::Error> {
        let program = match host.program(context.address) {
            Ok(program) => Ok(program),
            Err(Trap::Halt(halt)) => Err(halt),
            Err(Trap::Host(error)) => return Err(error),
        };
        Ok(Self { frame: CallFrame::new(context), program, calldata, before: host.mark(), nested_cause: None })
    }

    /// Returns the cause of this call's failure. If a nested call failed earlier, its cause is reused, with this call added to
    /// the stack trace.
    fn cause(&mut self, caller: &CallMemory, end: CallEnd, output: Span) -> RevertCause {
        let mut cause = self.nested_cause.take().unwrap_or_else(|| RevertCause {
            stack: Vec::new(),
            end,
            output: reported(&self.frame.memory, output),
            offsets: self.program.as_ref().map_or_else(|_| vec![0], |program| self.frame.offsets(program)),
        });
        let selector = self.calldata.addresses().next().and_then(|first| caller.get(first).number.try_into().ok());
        cause.stack.push(CalledFunction { contract: self.frame.context.address, selector });
        cause
    }

    fn run(
        &mut self,
        host: &mut H,
        caller: &CallMemory,
        globals: &Globals,
        printed: &mut DebugLogBuffer,
    ) -> Result<StackChange, Trap<H::Error>> {
        let (frame, program) = (&mut self.frame, self.program.as_ref().map_err(|halt| *halt)?);
        loop {
            host.proceed().map_err(Trap::Host)?;
            match frame.run(program, Slice { memory: caller, span: self.calldata }, globals)? {
                FrameExit::Yield => {}
                FrameExit::DebugLog(print) => printed.add(frame.context.address, &frame.memory, &print),
                FrameExit::Read(request) => read(host, &mut frame.memory, request)?,
                FrameExit::Effect(_) if frame.context.is_static => return Err(ExceptionalHalt::Static.into()),
                FrameExit::Effect(request) => emit(host, frame, request)?,
                exit @ (FrameExit::Call(operands) | FrameExit::StaticCall(operands)) => {
                    let (mut context, calldata) = frame.prepare_nested_call(operands)?;
                    context.is_static |= matches!(exit, FrameExit::StaticCall(_));
                    return Ok(StackChange::Enter(context, calldata));
                }
                FrameExit::Return(output) => return Ok(StackChange::Leave(CallEnd::Returned, output)),
                FrameExit::Revert(output) => return Ok(StackChange::Leave(CallEnd::Reverted, output)),
            }
        }
    }
}

fn reported(memory: &CallMemory, output: Span) -> Vec<Fr> {
    output.addresses().take(MAX_REPORTED_FIELDS).map(|address| memory.get(address).untagged()).collect()
}

fn in_memory(calldata: &[Fr]) -> (CallMemory, Span) {
    let (mut memory, mut span) = (CallMemory::default(), Span::default());
    for field in calldata {
        memory.set(span.size, (*field).into());
        span.size += 1;
    }
    (memory, span)
}

fn read<H: AvmHost>(host: &H, memory: &mut CallMemory, request: StateRead) -> Result<(), Trap<H::Error>> {
    let field = |address| memory.get(address).fr();
    // An unset leaf is zero, so a hash of zero counts as existing at an unset index. Nothing exists at an index beyond the tree's
    // capacity.
    let is_leaf = |hash, index, height: u8, leaf: fn(&H, u64) -> Result<Fr, H::Error>| {
        let (hash, index) = (field(hash)?, memory.get(index).u64()?);
        Ok::<_, Trap<_>>(index >> height == 0 && leaf(host, index).map_err(Trap::Host)? == hash)
    };
    let (result, value) = match request {
        StateRead::Storage([slot, contract, result]) => {
            (result, host.storage(field(contract)?, field(slot)?).map_err(Trap::Host)?.into())
        }
        StateRead::Nullifier([nullifier, result]) => (result, host.has_nullifier(field(nullifier)?).map_err(Trap::Host)?.into()),
        StateRead::NoteHash([hash, index, result]) => (result, is_leaf(hash, index, NOTE_HASH_TREE_HEIGHT, H::note_hash)?.into()),
        StateRead::Message([hash, index, result]) => (result, is_leaf(hash, index, MESSAGE_TREE_HEIGHT, H::message)?.into()),
        StateRead::Instance { addresses: [address, result], member } => {
            let instance = host.instance(field(address)?).map_err(Trap::Host)?;
            let Instance { deployer, class_id, initialization_hash } = instance.unwrap_or_default();
            let member = *[deployer, class_id, initialization_hash].get(member as usize).ok_or(ExceptionalHalt::Operand)?;
            return Ok(memory.write(result, [instance.is_some().into(), member.into()])?);
        }
    };
    memory.set(result, value);
    Ok(())
}

/// Passes a side effect to the host and charges its data availability gas. Charging afterwards is safe, because running out of
/// gas rolls the effect back.
fn emit<H: AvmHost>(host: &mut H, frame: &mut CallFrame, request: SideEffectRequest) -> Result<(), Trap<H::Error>> {
    let (contract_address, field) = (frame.context.address, |address| frame.memory.get(address).fr());
    match request {
        SideEffectRequest::Storage([value, slot]) => {
            // Only the first write to a storage slot is charged, because the blob holds each slot and its value once.
            if host.store(contract_address, field(slot)?, field(value)?)? {
                frame.pay_fields(2)?;
            }
        }
        SideEffectRequest::NoteHash([note_hash]) => {
            host.emit_note_hash(contract_address, field(note_hash)?)?;
            frame.pay_fields(1)?;
        }
        SideEffectRequest::Nullifier([nullifier]) => {
            host.emit_nullifier(contract_address, field(nullifier)?)?;
            frame.pay_fields(1)?;
        }
        SideEffectRequest::Message([recipient, content]) => {
            let recipient = l1_address(field(recipient)?)?;
            host.send_message(L2ToL1Message { recipient, content: field(content)?, contract_address })?;
            frame.pay_fields(1)?;
        }
        SideEffectRequest::Log(span) => {
            host.emit_log(PublicLog { contract_address, fields: frame.charge_and_read_log(span)? })?
        }
    }
    Ok(())
}

fn l1_address(field: Fr) -> Result<Address, ExceptionalHalt> {
    Some(Address::from_word(field.to_word()))
        .filter(|address| Fr::from_address(*address) == field)
        .ok_or(ExceptionalHalt::Operand)
}
