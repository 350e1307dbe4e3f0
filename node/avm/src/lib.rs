//! The Aztec virtual machine of 4.1.2: one public call, with all that it calls in turn. No IO and no clock.
//!
//! A class's bytecode is decoded once into a [`Program`]; [`call`] runs it against a [`Host`], which has the state.
//!
//! Invariants:
//! - Results are those of the official C++ simulator, which builds and repeats blocks, also where the one in TypeScript differs.
//! - Memory and time are in proportion to the gas that is paid: nothing is allocated or read for a size that is only named.
//! - Nested calls take no native stack.
//!
//! Left to others: side effects and their limits, phases, fees, and everything that a prover needs.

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
pub use halt::{Halt, Limit};
pub use host::{Host, Instance, Trap};
pub use machine::call;
pub use opcode::Opcode;
pub use outcome::{Cause, End, Function, Outcome};
pub use program::Program;
pub use value::Tag;
