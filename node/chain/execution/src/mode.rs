//! The modes in which a transaction is executed: building a block, re-executing a block, or previewing for a wallet.

use std::time::Instant;

/// The maximum number of memory cells that the debug logs of one preview may hold. Source: npm @aztec/constants 4.1.2,
/// `DEFAULT_MAX_DEBUG_LOG_MEMORY_READS`.
const MAX_DEBUG_CELLS: usize = 125_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExecutionMode {
    /// This replica is building the block. The value is the deadline for this transaction.
    Build(Option<Instant>),
    /// This replica is re-executing an existing block. The value is the deadline for the block.
    Repeat(Option<Instant>),
    /// A wallet requested a simulation of the transaction.
    Preview(Payment),
}

/// The fee handling for a transaction that a wallet previews.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payment {
    /// The fee payer must be able to pay the fee, as in a block.
    Enforced,
    /// The fee payer may be missing or have too little balance. Wallets use this to read a contract or to estimate gas.
    Waived,
}

impl ExecutionMode {
    pub(crate) fn is_overdue(self) -> bool {
        matches!(self, Self::Build(Some(deadline)) | Self::Repeat(Some(deadline)) if Instant::now() >= deadline)
    }

    pub(crate) fn waives_payment(self) -> bool {
        self == Self::Preview(Payment::Waived)
    }

    pub(crate) const fn debug_cells(self) -> usize {
        match self {
            Self::Build(_) | Self::Repeat(_) => 0,
            Self::Preview(_) => MAX_DEBUG_CELLS,
        }
    }
}
