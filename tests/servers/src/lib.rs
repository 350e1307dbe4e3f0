//! The servers that tests and benchmarks run on loopback. The crate depends on no crate of the product, so all tests can use it.

pub mod json_rpc;
pub mod postgres;
pub mod soft_token;
mod tcp_proxy;

pub use postgres::PostgresServer;
pub use tcp_proxy::TcpProxy;
