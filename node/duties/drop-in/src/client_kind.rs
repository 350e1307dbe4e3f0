//! Distinguishes companions from clients that connect to a replica's ports directly.

/// The name by which a companion identifies itself: as `application_name` at the database port, and as `User-Agent` at the signer
/// port.
pub(crate) const COMPANION_NAME: &str = "ollin-companion";
/// The HTTP header with which a companion reports that its node has used the secret in its signer's URL. A replica cannot see
/// that otherwise, because a companion always sends the secret.
pub(crate) const EXPOSED_SECRET_HEADER: &str = "ollin-secret-in-url";

/// The kind of client on a connection, as the client declares it.
///
/// The kind grants no permission. It only selects the error codes, and how the connection is closed when the replica shuts down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKind {
    /// The client is an official node or a tool. It gets the same error code for "this replica is unavailable" and for "this
    /// signature must not be used".
    Direct,
    /// The client is a companion. It gets a distinct error code for "this replica is unavailable", because only then may it try
    /// another replica.
    Companion,
}

impl ClientKind {
    pub(crate) fn from_name(name: &[u8]) -> Self {
        if name == COMPANION_NAME.as_bytes() { Self::Companion } else { Self::Direct }
    }
}
