//! The links between replicas: who they are, and how bytes get from one to another. Nothing here reads those bytes.
//!
//! - [`certificates`] and [`ClusterFile`] name the replicas.
//! - A [`Wire`] carries bytes to a member and hands what arrives to a [`Handler`]. [`TlsWire`] is the real one: HTTP/2 over mutual TLS,
//!   with the certificate pinned (safety rule R24), and a connection for each [`Lane`].
//! - The signing log sends frames of its own. Every other room declares a [`Service`] with a number and a version, and its messages
//!   travel in an [`Envelope`]: a new message changes that room's version and nothing else.
//!
//! Left to `ollin-consensus`: who is a member now.

pub mod certificates;
mod cluster_file;
mod envelope;
#[cfg(test)]
mod fuzz;
mod member;
mod service;
mod tls;
mod tls_wire;
mod wire;

pub use cluster_file::{ClusterFile, ClusterFileError, ReplicaAddress};
pub use envelope::Envelope;
pub use member::{Member, MemberKind, is_address};
pub use service::{Audience, Question, Service, Services};
pub use tls::{Fingerprint, TlsError, TlsIdentity, server_name};
pub use tls_wire::TlsWire;
pub use wire::{Handler, Lane, MAX_ENVELOPE_BYTES, Outgoing, Route, Serving, Wire, WireError, way_time};
