//! The client of a replica's admin port. The admin commands, `ollin cluster apply` and `ollin doctor` all use it.
//!
//! 1. The caller makes an [`AdminClient`] for a URL, or for the local end of an SSH tunnel, and gives it the [`AdminKey`].
//! 2. The client has a method for each route. It repeats a refused request as the row of the [`ollin_schema::RefusalCode`] says.
//! 3. A command that fails ends with a [`CliError`], which decides its exit code.
//!
//! The replica may run another release, and no decision depends on the text of its messages.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod admin_key;
mod client;
mod error;
mod retry;

pub use admin_key::AdminKey;
pub use client::{AdminClient, AdminError, CreationTried};
pub use error::CliError;
