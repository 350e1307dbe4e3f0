//! What the module's thread shares with its clients and its successors.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use alloy_primitives::Address;

use super::ModuleError;
use super::connection::KeyName;

/// The module's state as the thread last saw it. It is shared behind a lock, because it must be readable while the thread is
/// stuck in a call.
#[derive(Debug, Default)]
pub(super) struct ModuleState {
    /// The number of the current thread. An earlier thread whose call returns after all must change nothing.
    pub(super) generation: u64,
    /// True once the current thread has made a signature.
    pub(super) has_signed: bool,
    /// The time since which the thread has been waiting for an answer of the module.
    pub(super) waiting_since: Option<Instant>,
    /// The reason why there is no session.
    pub(super) fault: Option<Arc<ModuleError>>,
    pub(super) pin_file_fault: Option<Arc<ModuleError>>,
    /// The token's keys, or `None` before the first listing.
    pub(super) keys: Option<BTreeMap<Address, KeyName>>,
    /// The keys that are listed, and yet did not sign when they were last asked.
    pub(super) failed_keys: BTreeMap<Address, Arc<ModuleError>>,
    /// True if a needed key has been missing or mismatched since the last listing.
    pub(super) needs_listing: bool,
}

impl ModuleState {
    /// Checks whether the token was listed, and has never had the key of `address`.
    pub(super) fn lacks(&self, address: &Address) -> bool {
        self.keys.as_ref().is_some_and(|keys| !keys.contains_key(address))
    }
}
