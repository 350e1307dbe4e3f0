//! The wire format of a service's message, which is `cluster id ‖ service number ‖ message`.

use bytes::Bytes;

/// A service's message, with the cluster and the service that it is addressed to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceEnvelope {
    /// The sender's cluster id. The certificate alone does not identify the cluster, because a certificate can outlive the
    /// cluster that it was made for.
    pub cluster: [u8; 16],
    pub service: u8,
    /// The message, as encoded by [`crate::Message`].
    pub message: Bytes,
}

impl ServiceEnvelope {
    pub fn encode(&self) -> Bytes {
        [&self.cluster[..], &[self.service], &self.message].concat().into()
    }

    /// Decodes an envelope. Returns `None` if the input is too short for the cluster id and the service number.
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let (cluster, rest) = bytes.split_first_chunk()?;
        let (service, message) = rest.split_first()?;
        Some(Self { cluster: *cluster, service: *service, message: bytes.slice_ref(message) })
    }
}
