//! Exceptional halts.

/// Why a call ends without `RETURN` or `REVERT`.
///
/// Each burns all the gas of its call and leaves no output. So the chain never learns which check of an instruction failed first, and
/// their order is free.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Halt {
    /// In either dimension.
    #[error("out of gas")]
    OutOfGas,
    /// The program counter is outside the code, or at an unknown opcode, an unknown tag or an instruction that is cut off.
    #[error("no instruction at the program counter")]
    Fetch,
    /// A base or a pointer that is not of 32 bits, or a relative address beyond memory.
    #[error("an operand's address cannot be resolved")]
    Addressing,
    /// Cells beyond the last one.
    #[error("a range crosses the end of memory")]
    Range,
    /// Not the tag that the instruction takes.
    #[error("an operand has the wrong tag")]
    Tag,
    /// A divisor of zero, a point off the curve, a radix that does not fit, an unknown variable or member, no address of L1.
    #[error("an operand has a value that the instruction does not take")]
    Operand,
    /// `INTERNALRETURN` with nowhere to go.
    #[error("an internal return without an internal call")]
    InternalReturn,
    /// A side effect below a static call.
    #[error("a static call changes the state")]
    Static,
    /// The transaction has as many as it may.
    #[error("the transaction is at its limit of {0}")]
    Limit(Limit),
    /// It is in the tree or in the transaction.
    #[error("a nullifier is emitted twice")]
    DuplicateNullifier,
    /// Nothing was published at the called address.
    #[error("no contract at the address")]
    NoContract,
}

/// What a transaction has only so many of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Limit {
    /// Private ones included.
    #[error("note hashes")]
    NoteHashes,
    /// Private ones included.
    #[error("nullifiers")]
    Nullifiers,
    /// Private ones included.
    #[error("messages to L1")]
    Messages,
    /// Each counts once.
    #[error("written slots")]
    Slots,
    /// Over all logs.
    #[error("public log fields")]
    LogFields,
    /// Those of reverted calls included.
    #[error("called classes")]
    Classes,
}
