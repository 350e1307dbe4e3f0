//! Defines the result of a call, with the failure details that a contract developer needs.

use ollin_protocol::field::Fr;
use ollin_protocol::tx::Gas;

use crate::debug_log::DebugLog;
use crate::halt::ExceptionalHalt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallOutcome {
    pub end: CallEnd,
    pub gas_left: Gas,
    /// The first 300 fields of the call's return data or revert data.
    pub output: Vec<Fr>,
    /// The origin of the failure, or `None` if the call returned successfully.
    pub cause: Option<RevertCause>,
    /// The debug logs of the call and its nested calls, including reverted calls, up to the limit `Globals::debug_cells`.
    pub debug_logs: Vec<DebugLog>,
}

/// The way in which a call ended. Side effects are kept only if the call returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallEnd {
    /// The call succeeded with a `RETURN` instruction.
    Returned,
    /// The call failed with a `REVERT` instruction.
    Reverted,
    /// The call was aborted by an error, such as running out of gas.
    Halted(ExceptionalHalt),
}

/// The details of the call in which a failure began. That call is found by starting at the outermost call, and descending at each
/// level into the last nested call that failed.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/avm/avm.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevertCause {
    /// The stack trace, starting with the call in which the failure began, followed by its callers.
    pub stack: Vec<CalledFunction>,
    pub end: CallEnd,
    /// The first 300 fields of the failing call's revert data.
    pub output: Vec<Fr>,
    /// The bytecode offsets of the failing call's active internal calls, followed by the offset of its last instruction. A wallet
    /// maps them to source lines.
    pub offsets: Vec<u32>,
}

/// A called contract function, as one entry of a stack trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CalledFunction {
    pub contract: Fr,
    /// The function selector, which is the first field of the calldata. `None` if the calldata is empty or that field exceeds 32
    /// bits.
    pub selector: Option<u32>,
}
