//! The reasons why an official node's transaction is not signed.

use alloy_primitives::Address;
use ollin_protocol::multicall::MULTICALL3;

use super::spending::SpendingRefusal;
use crate::keystore::SignError;
use crate::outlet::OutletError;

/// An error from signing an official node's L1 transaction.
#[derive(Debug, thiserror::Error)]
pub enum NodeTransactionError {
    #[error("the transaction is for chain {found}, and this cluster signs only for chain {expected}")]
    OtherChain { found: u64, expected: u64 },
    #[error("{0} is an attester, and an attester's key signs no transaction: name another account under `publisher`")]
    Attester(Address),
    #[error("{0} is a publisher of Ollin's own sequencer: give the official node a publisher of its own")]
    NativePublisher(Address),
    #[error(
        "this replica signs no transaction for {0}: put its private key into every replica's keystore, as the `publisher` or \
         `fundingAccount` of an attester that is bound as drop-in"
    )]
    UnknownSender(Address),
    #[error("the publisher {from} may send no value, and the transaction sends {value_wei} wei: move funds with a wallet")]
    Value { from: Address, value_wei: u128 },
    #[error(
        "{from} may only call Multicall3 ({MULTICALL3}) or send an empty cancellation to itself, and the transaction calls {to}"
    )]
    Target { from: Address, to: Address },
    #[error(
        "the funding account {0} may only pay its publishers: expected `aggregate3Value` with plain transfers that must succeed \
         and add up to the transaction's value"
    )]
    NotFunding(Address),
    #[error(
        "the funding account {from} may only pay its publishers, and this replica's keystore does not list {recipient} as one"
    )]
    Recipient { from: Address, recipient: Address },
    #[error(transparent)]
    Spending(#[from] SpendingRefusal),
    #[error(transparent)]
    KeyFailed(Box<SignError>),
    #[error(transparent)]
    Outlet(#[from] OutletError),
}

impl NodeTransactionError {
    /// Checks whether this replica has failed, as opposed to having refused, so that another replica may be asked.
    pub const fn is_failure(&self) -> bool {
        matches!(self, Self::KeyFailed(_) | Self::Outlet(_))
    }
}
