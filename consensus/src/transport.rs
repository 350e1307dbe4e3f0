//! Sends and serves the signing log's frames over the connections of `ollin-link` (safety rule R24).
//!
//! A certificate signed by the cluster's CA is enough to open a connection, but no more. A frame is served only if the
//! certificate's fingerprint matches the membership's record for the frame's sender. Likewise, a client accepts only the
//! certificate that the membership records for the replica that it dials. A member's kind determines which requests it may make
//! (see `Right`).

mod book;
mod client;
mod contact;
mod dissent;
mod frame;
#[cfg(test)]
mod fuzz;
mod greeter;
mod inline;
mod link;
mod network;
mod peers;
mod plausible;
mod right;
mod server;
mod turns;

pub(crate) use book::SetBy;
pub(crate) use client::{Answered, CallError, Client, NoTestimony, testimony};
pub use frame::FRAME_VERSION;
#[cfg(test)]
pub(crate) use frame::{AppendAsked, VoteAsked};
pub(crate) use frame::{Refused, Request, Response};
#[cfg(any(test, feature = "simulation"))]
pub(crate) use frame::{answered, asked};
pub(crate) use greeter::greet;
pub use link::{Link, LinkError};
pub(crate) use network::Network;
pub(crate) use peers::{LocalProcess, Shared};
pub(crate) use server::{Order, OrderAnswer, Server, Sources};
