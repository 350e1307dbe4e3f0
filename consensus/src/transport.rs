//! Sends and serves the signing log's frames over the connections of `ollin-link` (safety rule R24).
//!
//! A certificate signed by the cluster's CA is enough to open a connection, but no more. A frame is served only if the
//! certificate's fingerprint matches the membership's record for the frame's sender. Likewise, a client accepts only the
//! certificate that the membership records for the replica that it dials. A member's kind determines which requests it may make
//! (see `Permission`).

pub(crate) mod admission;
mod append_order;
mod client;
mod contact;
mod divergence;
mod election_state;
mod frame;
#[cfg(test)]
mod fuzz;
mod greeter;
mod inline;
mod known_members;
mod lease;
mod link;
mod network;
mod peers;
mod permission;
#[cfg(test)]
mod samples;
mod server;
mod sign;
mod validation;

pub(crate) use client::{CertificateReportError, Responder, TransportCallError, TransportClient, request_certificate_report};
pub(crate) use contact::RelayKind;
pub(crate) use election_state::{ElectionState, EndedLease};
pub use frame::FRAME_VERSION;
#[cfg(test)]
pub(crate) use frame::{AppendRequestBody, VoteRequestBody};
pub(crate) use frame::{FrameRefusal, FrameRequest, FrameResponse};
#[cfg(any(test, feature = "simulation"))]
pub(crate) use frame::{inspect_request, inspect_response};
pub(crate) use greeter::greet;
pub(crate) use known_members::SetBy;
pub use link::{LinkError, ServiceLink, Timed};
pub(crate) use network::RaftClientFactory;
pub(crate) use peers::{LocalProcess, TransportState};
pub(crate) use server::{ForwardedRequest, ForwardedResponder, FrameServer, FrameServerParts};
pub use sign::MemberSign;
