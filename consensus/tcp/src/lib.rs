//! What all of Ollin's TCP clients and servers share.
//!
//! - [`connect`] opens a connection without waiting for an address that drops packets.

mod connect;

pub use connect::connect;
