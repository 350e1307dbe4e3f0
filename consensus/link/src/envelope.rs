//! A service's message on the wire: `cluster id ‖ service number ‖ message`.

use bytes::Bytes;

/// A message with its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sender's cluster: a certificate outlives the cluster that it was made for.
    pub cluster: [u8; 16],
    /// The number of the service.
    pub service: u8,
    /// What [`crate::Service::encode`] wrote.
    pub message: Bytes,
}

impl Envelope {
    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        [&self.cluster[..], &[self.service], &self.message].concat().into()
    }

    /// `None` for too few bytes.
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let (cluster, rest) = bytes.split_first_chunk()?;
        let (service, message) = rest.split_first()?;
        Some(Self { cluster: *cluster, service: *service, message: bytes.slice_ref(message) })
    }
}
