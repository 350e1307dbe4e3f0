//! The places where an account's key can be. They differ in whether the same root is guaranteed to get the same signature (safety
//! rule R18).

use alloy_primitives::Address;

use crate::key::Key;
use crate::remote::RemoteSigner;

/// The local key, remote signer or hardware module that signs for an attester.
#[derive(Clone, Debug)]
pub(crate) enum Signer {
    /// The key is on this host. It signs deterministically (RFC 6979), so a signature may be released without first being
    /// recorded in the log.
    Deterministic(Key),
    /// The key is at a remote signer, which may sign the same root differently each time. Only the signature recorded in the log
    /// is released.
    Remote(RemoteSigner),
    /// The key is in the hardware module, whose signatures vary and are recorded like those of a remote signer.
    InModule(Address),
}

/// The key of an account that sends L1 transactions. Remote signers are not used for transactions.
#[derive(Clone, Debug)]
pub(crate) enum SenderKey {
    Local(Key),
    InModule(Address),
}

impl Signer {
    pub(crate) fn address(&self) -> Address {
        match self {
            Self::Deterministic(key) => key.address(),
            Self::Remote(remote) => remote.address,
            Self::InModule(address) => *address,
        }
    }

    /// Returns the key for sending transactions, or `None` if it is at a remote signer.
    pub(crate) fn sender_key(&self) -> Option<SenderKey> {
        match self {
            Self::Deterministic(key) => Some(SenderKey::Local(key.clone())),
            Self::Remote(_) => None,
            Self::InModule(address) => Some(SenderKey::InModule(*address)),
        }
    }
}

impl SenderKey {
    pub(crate) fn address(&self) -> Address {
        match self {
            Self::Local(key) => key.address(),
            Self::InModule(address) => *address,
        }
    }
}
