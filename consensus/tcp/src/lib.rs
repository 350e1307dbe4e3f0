//! Connects to names that have several addresses, and limits the connections of clients that have not logged in.
//!
//! - [`NameCache`] resolves a name without waiting for a slow name server.
//! - [`connect`] opens a connection without waiting for an address that drops packets.
//! - [`WaitingConnections`] lets a listener make room for a new client by closing a connection that has done nothing useful.
//! - [`open_files`] divides the process's file descriptors, so that such connections cannot take those that the store needs.

mod connect;
mod names;
pub mod open_files;
mod waiting;

pub use connect::connect;
pub use names::{NameCache, RememberedAddress, ResolvedName};
pub use waiting::{WaitingConnection, WaitingConnections};
