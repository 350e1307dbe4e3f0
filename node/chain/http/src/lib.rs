//! The rules that all of Ollin's HTTP clients and servers share.
//!
//! - [`join`] builds the URL of a request, and keeps the path and the query of the URL that the operator gave.
//! - [`server_message`] finds the cause in the body of an error response. [`redact`] and [`redact_message`] remove API keys.
//! - [`client_with_proxy`] and [`direct_client`] start every HTTP client. [`proxy_name`] names the proxy in an error.
//! - [`ServerVerifier`] accepts the certificates that an official node accepts.
//! - [`ContentEncoding`] decompresses the body of a request within a limit.

mod certificate;
mod client;
mod encoding;
mod message;
mod provider;
mod redaction;
mod route;

pub use certificate::{ServerVerifier, Verification};
pub use client::{client_with_proxy, direct_client, proxy_name};
pub use encoding::{ContentEncoding, DecodeError};
pub use message::server_message;
pub use provider::crypto_provider;
pub use redaction::{redact, redact_message};
pub use route::join;
