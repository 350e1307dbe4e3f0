//! The two kinds of client at a replica's ports.

/// The name that a companion gives as `application_name` at the database port, and as `User-Agent` at the signer port.
pub(crate) const COMPANION_NAME: &str = "ollin-companion";

/// Whether a client is a companion. The name grants no right: it selects error codes, and how a replica that stops treats the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKind {
    /// An official node or a tool. It gets one error code for "this replica cannot serve" and for "this signature must not be used".
    Direct,
    /// A companion. It gets a code of its own for "this replica cannot serve", because only then may it ask another replica.
    Companion,
}

impl ClientKind {
    pub(crate) fn named(name: &[u8]) -> Self {
        if name == COMPANION_NAME.as_bytes() { Self::Companion } else { Self::Direct }
    }
}
