//! Defines the errors that abort an AVM call, known as exceptional halts.

/// An error that ends a call without a `RETURN` or `REVERT` instruction.
///
/// Every halt consumes all the gas of the call and leaves no output. The kind of halt is therefore not visible on chain, and an
/// instruction may run its checks in any order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExceptionalHalt {
    /// The call ran out of L2 gas or of data availability gas.
    #[error("out of gas")]
    OutOfGas,
    /// The program counter is outside the bytecode, or points to an unknown opcode, an unknown type tag or a truncated
    /// instruction.
    #[error("no instruction at the program counter")]
    Fetch,
    /// An address operand could not be resolved. The base address or a pointer is not tagged as `U32`, or a relative address is
    /// beyond the end of memory.
    #[error("an operand's address cannot be resolved")]
    Addressing,
    /// A range of cells extends beyond the end of memory.
    #[error("a range crosses the end of memory")]
    Range,
    /// An operand does not have the type tag that the instruction requires.
    #[error("an operand has the wrong tag")]
    Tag,
    /// An operand has an invalid value: a zero divisor, a point off the curve, an unsuitable radix, an unknown environment
    /// variable or contract instance member, or a recipient that is not an L1 address.
    #[error("an operand has a value that the instruction does not take")]
    Operand,
    /// The program ran `INTERNALRETURN` with an empty internal call stack.
    #[error("an internal return without an internal call")]
    InternalReturn,
    /// The program attempted a side effect inside a static call.
    #[error("a static call tried to change the state")]
    Static,
    /// The transaction has reached one of its per-transaction limits.
    #[error("the transaction is at its limit of {0}")]
    Limit(TxLimit),
    /// The emitted nullifier is already in the nullifier tree, or was emitted earlier in this transaction.
    #[error("a nullifier is emitted twice")]
    DuplicateNullifier,
    /// No contract is published at the called address.
    #[error("no contract at the address")]
    NoContract,
}

/// A resource that is limited per transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TxLimit {
    /// The number of note hashes in one transaction, including the note hashes from its private functions.
    #[error("note hashes")]
    NoteHashes,
    /// The number of nullifiers in one transaction, including the nullifiers from its private functions.
    #[error("nullifiers")]
    Nullifiers,
    /// The number of L2-to-L1 messages in one transaction, including the messages from its private functions.
    #[error("messages to L1")]
    Messages,
    /// The number of distinct storage slots that one transaction writes.
    #[error("written slots")]
    Slots,
    /// The total number of fields in all public logs of one transaction.
    #[error("public log fields")]
    LogFields,
    /// The number of distinct contract classes that one transaction calls, including in calls that reverted.
    #[error("called classes")]
    Classes,
}
