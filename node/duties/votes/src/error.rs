//! The errors from deciding, claiming and signing a vote.

use ollin_archiver::ArchiverError;
use ollin_consensus::{ClaimError, Refusal};
use ollin_keystore::SignError;
use ollin_l1::L1Error;

/// The reason why a vote, or the list of offences, is not available.
#[derive(Debug, thiserror::Error)]
pub enum VoteError {
    #[error("{what} has not been read from L1 yet")]
    NotRead { what: &'static str },
    #[error("the rollup has no slashing contract of the tally kind, which is the only kind that Ollin supports")]
    NoTally,
    #[error(transparent)]
    L1(#[from] L1Error),
    #[error(transparent)]
    Archiver(#[from] ArchiverError),
    #[error(transparent)]
    Claim(#[from] ClaimError),
    #[error(transparent)]
    Refused(Box<Refusal>),
    #[error(transparent)]
    Sign(#[from] SignError),
}

impl VoteError {
    /// Checks whether another try in the same slot can succeed. After a conflict, that try uses the vote that the log has bound.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::NotRead { .. } | Self::L1(_) | Self::Archiver(_) | Self::Claim(_) => true,
            Self::Refused(refusal) => matches!(**refusal, Refusal::Conflict { .. }),
            Self::Sign(error) => error.is_transient(),
            Self::NoTally => false,
        }
    }
}
