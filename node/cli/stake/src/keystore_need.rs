//! Reads the operator's keystore for a staking command, and fails only if a part that the command needs cannot be read.

use std::path::Path;

use ollin_console::{errln, secret};
use ollin_keystore::{AttesterEntry, BareAddresses, Keystore, KeystoreError, KeystorePurpose};

/// The part of the keystore without which a command cannot run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeystoreNeed {
    Nothing,
    /// The command reports on all of the operator's attesters.
    Attesters,
    /// The command sends transactions, and must make sure that it does not use a publisher's nonces.
    Publishers,
}

impl KeystoreNeed {
    /// Returns the keystore's attesters with their publishers. A part that cannot be read and is not needed is left out, with a
    /// warning.
    pub(crate) fn read_attesters(self, path: &Path) -> Result<Vec<AttesterEntry>, KeystoreError> {
        // No key of the keystore signs here, so an account that is only an address is as good as any.
        let load = |purpose| {
            Keystore::load_for(path, purpose, BareAddresses::InModule).map(|keystore| keystore.attesters().cloned().collect())
        };
        let error = match load(KeystorePurpose::Listing) {
            Ok(attesters) => return Ok(attesters),
            Err(error) => error,
        };
        let (attesters, left_out) = match self {
            Self::Publishers => return Err(error),
            // A keystore that is loaded for signing skips the publishers that cannot be opened.
            Self::Attesters => (load(KeystorePurpose::Signing)?, "the keystore's publishers that cannot be read"),
            Self::Nothing => (Vec::new(), "the keystore"),
        };
        errln!("warning: going on without {left_out}: {}", secret::hide_arguments(&error.to_string()));
        Ok(attesters)
    }
}
