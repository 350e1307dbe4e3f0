//! The log's frames, over the links of `ollin-link` (safety rule R24).
//!
//! The CA's signature on a certificate opens the connection and nothing more. A frame is served only if the certificate's
//! fingerprint is the one that the membership records for the replica that the frame names as its sender; a client accepts only
//! the certificate that the membership records for the replica that it dials. What a member may ask for follows from its kind (`right`).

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
