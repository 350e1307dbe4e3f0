//! Why a command on the stake was not carried out.

use alloy::primitives::B256;
use ollin_keys::KeysError;
use ollin_l1::L1Error;

/// Split by what the operator does next.
#[derive(Debug, thiserror::Error)]
pub enum StakeError {
    /// A rule forbids it, and nothing was sent.
    #[error("{message}")]
    Refused {
        /// For programs.
        code: &'static str,
        /// What is wrong, and what to do.
        message: String,
    },
    /// A file of keys cannot be used.
    #[error(transparent)]
    Keys(#[from] KeysError),
    /// L1 cannot be read, or the simulation was refused.
    #[error(transparent)]
    L1(#[from] L1Error),
    /// The key made no signature.
    #[error("the transaction cannot be signed")]
    Sign(#[from] alloy::signers::Error),
    /// The transaction has left, and may yet be mined.
    #[error("transaction {0} is not known to be mined ({1}): see `ollin sequencer status` before you give the command again")]
    Unknown(B256, String),
    /// L1 changed between the simulation and the block.
    #[error("transaction {0} was mined and reverted: give the command again to learn why")]
    Reverted(B256),
    /// Some of the transactions were mined.
    #[error("{0} transaction(s) were mined, and the same command goes on from there; the next one was not")]
    HalfDone(usize, #[source] Box<Self>),
    /// The command was carried out.
    #[error("the answer cannot be printed")]
    Output(#[source] std::io::Error),
}

impl StakeError {
    pub(crate) fn refused(code: &'static str, message: impl Into<String>) -> Self {
        Self::Refused { code, message: message.into() }
    }

    /// The code of a refusal, or `unknown`; `None` for what could not be done.
    pub fn code(&self) -> Option<&'static str> {
        match self {
            Self::Refused { code, .. } => Some(code),
            Self::Keys(error) => error.code(),
            Self::L1(error) => error.revert().map(|_| "reverted"),
            Self::Unknown(..) | Self::HalfDone(..) => Some("unknown"),
            Self::Sign(_) | Self::Reverted(_) | Self::Output(_) => None,
        }
    }
}
