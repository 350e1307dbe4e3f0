//! The error type of `ollin sequencer`.

use alloy::primitives::B256;
use ollin_keys::KeysError;
use ollin_l1::L1Error;
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::counted_as;

/// An error from a staking command. The variants are distinguished by what the operator should do next.
#[derive(Debug, thiserror::Error)]
pub enum StakeError {
    /// A precondition is not met, so nothing was sent.
    #[error("{}", .0.message)]
    Refused(CommandRefused),
    /// A key file, keystore or staker output is unreadable or invalid.
    #[error(transparent)]
    Keys(#[from] KeysError),
    /// An L1 request failed, or the simulated transaction reverted.
    #[error(transparent)]
    L1(#[from] L1Error),
    /// The transaction was sent, but its outcome is unknown. It may still be mined.
    #[error("transaction {0} is not known to be mined ({1}): see `ollin sequencer status` before you run the command again")]
    Unknown(B256, String),
    /// The transaction was mined but reverted, because the L1 state changed after the simulation.
    #[error("transaction {0} was mined and reverted: run the command again to learn why")]
    Reverted(B256),
    /// A transaction failed after earlier transactions of the same command were mined.
    #[error(
        "{} mined (run the same command again to continue), but the next one failed",
        counted_as(.0, "transaction was", "transactions were")
    )]
    HalfDone(usize, #[source] Box<Self>),
    #[error("{} cannot be read or written", path.display())]
    File { path: std::path::PathBuf, source: std::io::Error },
    /// The command succeeded, but its result could not be printed.
    #[error("the result cannot be printed")]
    Output(#[source] std::io::Error),
}

impl StakeError {
    pub(crate) fn refused(code: RefusalCode, message: impl Into<String>) -> Self {
        Self::Refused(CommandRefused::new(code, message))
    }

    /// Returns a machine-readable code if the command was refused, or `unknown` if its outcome is uncertain or partial. Returns
    /// `None` for other failures.
    pub fn code(&self) -> Option<RefusalCode> {
        match self {
            Self::Refused(refusal) => Some(refusal.code.clone()),
            Self::Keys(error) => error.code(),
            Self::L1(error) => error.revert().map(|_| RefusalCode::Reverted),
            Self::Unknown(..) | Self::HalfDone(..) => Some(RefusalCode::Unknown),
            Self::Reverted(_) | Self::File { .. } | Self::Output(_) => None,
        }
    }
}
