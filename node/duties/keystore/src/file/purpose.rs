//! The purposes for which a keystore is loaded.

/// The purpose for which a keystore is loaded. It decides which accounts are opened, and which problems are faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeystorePurpose {
    /// The replica builds and publishes checkpoints, so it uses every key.
    Sequencing,
    /// The replica only signs for official nodes. Those nodes may hold their publishers' keys, so a publisher that cannot be
    /// opened here is skipped.
    Signing,
    /// The files are validated for any kind of replica. A publisher's key at a remote signer gives a warning.
    Validating,
    /// Only the addresses are used.
    Listing,
}
