//! The problems in keystore files that do not prevent loading.

/// A problem in the keystore files that does not prevent loading. It contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeystoreWarning {
    pub code: KeystoreWarningCode,
    pub message: String,
}

/// The kind of a [`KeystoreWarning`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeystoreWarningCode {
    /// A file's permissions give other users access.
    Mode,
    /// A file or an entry is not used.
    Unused,
    /// The key of a publisher or a funding account is not on this host, so Ollin signs no transaction for that account.
    Publisher,
    /// An attester's coinbase is zero.
    Coinbase,
    /// An attester's fee recipient is zero.
    Recipient,
    /// The certificate for a remote signer expires within 30 days.
    CertificateExpires,
    /// The certificate for a remote signer has expired, or is not valid yet.
    CertificateInvalid,
}

impl KeystoreWarning {
    pub(crate) fn log(&self) {
        tracing::warn!(code = self.code.as_str(), "{}", self.message);
    }
}

impl KeystoreWarningCode {
    /// Returns the code's name, as used in the log and in the JSON output of `ollin keys check`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Mode => "keystore_mode",
            Self::Unused => "keystore_unused",
            Self::Publisher => "keystore_publisher",
            Self::Coinbase => "keystore_coinbase",
            Self::Recipient => "keystore_recipient",
            Self::CertificateExpires => "keystore_certificate_expires",
            Self::CertificateInvalid => "keystore_certificate_invalid",
        }
    }
}
