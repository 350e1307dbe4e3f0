//! The purposes for which a keystore is loaded.

/// The purpose for which a keystore is loaded. It decides which accounts are opened, and which problems are faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeystorePurpose {
    /// The replica builds and publishes checkpoints, so it uses every key.
    Sequencing,
    /// The replica is in drop-in mode. Official nodes may hold their publishers' keys, so a publisher that cannot be
    /// opened here is skipped.
    Signing,
    /// The files are validated for any kind of replica. A publisher's key at a remote signer gives a warning.
    Validating,
    /// Only the addresses are used.
    Listing,
}

/// The meaning of an account that is given only as an address, and for which the keystore names no remote signer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BareAddresses {
    /// Nothing could sign for the account, so it is a fault.
    #[default]
    Refused,
    /// The account's key is expected in a hardware module.
    InModule,
}

impl BareAddresses {
    /// Returns the meaning for a replica that has these settings of a hardware module, or none.
    pub const fn for_module<T>(module: Option<&T>) -> Self {
        if module.is_some() { Self::InModule } else { Self::Refused }
    }
}
