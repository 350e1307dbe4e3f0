//! Authenticated connections between the replicas of a cluster. This crate identifies replicas and carries bytes between them,
//! without interpreting those bytes.
//!
//! [`certificates`] creates the cluster's CA, a certificate for each replica, and the [`ClusterFile`] that lists the replicas.
//! The signing log sends its own frames. Any other crate declares a [`Service`] with a [`ServiceId`] and two types of
//! [`Message`], so a new message changes only that service's version. `ollin-consensus` decides who is currently a member.
//!
//! A service's request travels as follows:
//!
//! 1. `ollin-consensus` encodes it, wraps it in a [`ServiceEnvelope`] and addresses it to a [`Member`] as a [`WireRequest`].
//! 2. A [`Wire`] carries it to that member. The real implementation is [`TlsWire`], which uses HTTP/2 over mutual TLS with one
//!    connection for each [`Lane`]. It accepts only the member's pinned certificate (safety rule R24).
//! 3. The receiver's wire checks with its [`Handler`] that the sender's certificate is a member's, and only then reads the body
//!    and passes it to the handler.
//! 4. The handler calls [`Services::deliver`], which checks that the sender may ask, and queues the message in an [`Inbox`].
//! 5. The receiving crate replies to the [`ServiceRequest`], and the reply returns as the result of [`Wire::carry`].
//!
//! A frame of the signing log takes steps 2 and 3 too, and is then served by [`Handler::answer`].

#![cfg_attr(test, allow(clippy::disallowed_methods))]

pub mod certificates;
mod cluster_file;
mod envelope;
#[cfg(test)]
mod fuzz;
mod member;
mod message;
mod pem_file;
mod service;
mod service_id;
mod tls;
mod tls_wire;
mod wire;

pub use cluster_file::{ClusterFile, ClusterFileError, ReplicaAddress};
pub use envelope::ServiceEnvelope;
pub use member::{Member, MemberKind, is_address};
pub use message::{Encoded, Message, Versioned};
pub use pem_file::read_certificates;
pub use service::{Inbox, Reply, Service, ServiceRequest, Services};
pub use service_id::ServiceId;
pub use tls::{Fingerprint, TlsError, TlsIdentity, server_name};
pub use tls_wire::TlsWire;
pub use wire::{
    Handler, Lane, MAX_ENVELOPE_BYTES, MAX_SNAPSHOT_BYTES, ServeFuture, Wire, WireError, WireRequest, WireResponse, WireRoute,
    transfer_timeout,
};
