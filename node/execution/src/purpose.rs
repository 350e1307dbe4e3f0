//! What a transaction is executed for.

use std::time::Instant;

/// Room for the debug logs of one preview. Source: npm @aztec/constants 4.1.2, `DEFAULT_MAX_DEBUG_LOG_MEMORY_READS`.
const DEBUG_CELLS: usize = 125_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A block that is built here, with the deadline for this transaction.
    Build(Option<Instant>),
    /// A block that is repeated, with its deadline.
    Repeat(Option<Instant>),
    /// A wallet's question what would happen.
    Preview(Payment),
}

/// Whether a previewed transaction must be able to pay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payment {
    /// As in a block.
    Enforced,
    /// The payer gives what it has, and there need be none: so a wallet reads a contract, or estimates gas.
    Waived,
}

impl Purpose {
    pub(crate) fn is_overdue(self) -> bool {
        matches!(self, Self::Build(Some(deadline)) | Self::Repeat(Some(deadline)) if Instant::now() >= deadline)
    }

    pub(crate) fn waives_payment(self) -> bool {
        self == Self::Preview(Payment::Waived)
    }

    pub(crate) const fn debug_cells(self) -> usize {
        match self {
            Self::Build(_) | Self::Repeat(_) => 0,
            Self::Preview(_) => DEBUG_CELLS,
        }
    }
}
