//! The Aztec virtual machine (AVM) of version 4.1.2. It executes one public call of a transaction, with all of its nested calls.
//! It does no IO and reads no clock.
//!
//! A call runs in these steps:
//!
//! 1. The caller implements [`AvmHost`], which holds the state, and passes it to [`call`] with the [`Globals`], a [`Context`] and
//!    the calldata.
//! 2. The host supplies the called contract's [`AvmProgram`], which is the bytecode of its class, decoded once and reused.
//! 3. A frame with its own memory executes the instructions and charges gas. State reads and side effects go to the host, and
//!    each nested call gets a new frame.
//! 4. The call returns, reverts or stops with an [`ExceptionalHalt`]. Unless it returned, the host undoes its side effects.
//! 5. The caller receives a [`CallOutcome`] with the output and the unspent gas.
//!
//! Invariants:
//! - Results match the official C++ simulator, which official nodes use to build and re-execute blocks, even where the TypeScript
//!   simulator differs.
//! - Memory use and running time are proportional to the gas paid. A size operand alone never causes an allocation or a read.
//! - Nested calls do not use the native stack.
//!
//! This crate does not store side effects or enforce their limits. It also leaves transaction phases, fees and all data for
//! provers to other code.

mod assembler;
mod curve;
mod debug_log;
mod field;
mod frame;
mod gadget;
mod halt;
mod host;
mod machine;
mod memory;
mod opcode;
mod outcome;
mod program;
mod value;

pub use assembler::Assembler;
pub use debug_log::DebugLog;
pub use frame::{Context, Globals};
pub use halt::{ExceptionalHalt, TxLimit};
pub use host::{AvmHost, Instance, Trap};
pub use machine::call;
pub use opcode::Opcode;
pub use outcome::{CallEnd, CallOutcome, CalledFunction, RevertCause};
pub use program::AvmProgram;
pub use value::Tag;
