//! The text that passes between an operator and the commands.
//!
//! - [`out!`], [`outln!`] and [`errln!`] print without a panic if the reader has gone. See [`output`].
//! - [`secret`] hides keys, mnemonics and passwords in messages.
//! - [`path`] refuses paths that are surely not meant.
//! - [`address`] reads pasted L1 addresses, and refuses one whose checksum fails.
//! - [`sandbox`] names the setting of a systemd unit that keeps a process from a path.
//! - [`mnemonic`] explains why a pasted mnemonic is not accepted.

pub mod address;
pub mod mnemonic;
pub mod output;
pub mod path;
pub mod sandbox;
pub mod secret;
