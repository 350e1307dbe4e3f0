//! What a call comes to, and what its author wants to know of it.

use ollin_protocol::field::Fr;
use ollin_protocol::tx::Gas;

use crate::debug_log::DebugLog;
use crate::halt::Halt;

/// What a call came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// How it ended.
    pub end: End,
    /// What it has not spent.
    pub gas_left: Gas,
    /// The first 300 fields of what it returned or reverted with.
    pub output: Vec<Fr>,
    /// Why it did not return; `None` if it did.
    pub cause: Option<Cause>,
    /// Its own and those of nested calls, reverted ones included, as far as there was room.
    pub debug_logs: Vec<DebugLog>,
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

/// The call at which a failure began: from the outermost one down, always the last nested call that failed.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/avm/avm.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// That call, and then its callers.
    pub stack: Vec<Function>,
    /// How it ended.
    pub end: End,
    /// The first 300 fields of what it reverted with.
    pub output: Vec<Fr>,
    /// Byte offsets of its open internal calls, and then of its last instruction. A wallet turns them into lines of source.
    pub offsets: Vec<u32>,
}

/// What was called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Function {
    /// The contract.
    pub contract: Fr,
    /// The first field of the calldata, if there is one that fits 32 bits.
    pub selector: Option<u32>,
}
