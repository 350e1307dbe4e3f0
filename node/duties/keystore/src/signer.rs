//! The two kinds of signer for an attester. They differ in whether the same root is guaranteed to get the same signature (safety
//! rule R18).

use alloy_primitives::Address;

use crate::key::Key;
use crate::remote::RemoteSigner;

/// The local key or remote signer that signs for an attester.
#[derive(Clone, Debug)]
pub(crate) enum Signer {
    /// The key is on this host. It signs deterministically (RFC 6979), so a signature may be released without first being
    /// recorded in the log.
    Deterministic(Key),
    /// The key is at a remote signer, which may sign the same root differently each time. Only the signature recorded in the log
    /// is released.
    Varying(RemoteSigner),
}

impl Signer {
    pub(crate) fn address(&self) -> Address {
        match self {
            Self::Deterministic(key) => key.address(),
            Self::Varying(remote) => remote.address,
        }
    }
}
