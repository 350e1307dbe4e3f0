//! The rules that all of Ollin's HTTP clients and servers share.
//!
//! - [`join`] builds the URL of a request, and keeps the path and the query of the URL that the operator gave.

mod route;

pub use route::join;
