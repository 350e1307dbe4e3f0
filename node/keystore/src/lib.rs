//! Keys: the official keystore files, and the only way from a permission to a signature.
//!
//! [`Keystore::load`] reads keystore files, [`UnboundKeystore::bind`] ties the keys to one replica, chain and rollup, and
//! [`Keystore`] signs.
//!
//! Invariants:
//! - a guarded key is reached only through a [`ollin_consensus::Grant`], a [`ollin_consensus::AttemptGrant`] or a
//!   [`ollin_consensus::Waiver`]; no function signs a root that a duty could have and no claim backs (safety R26, R27);
//! - before it signs, the keystore computes the root from the payload again; after, it recovers the signer (R18);
//! - one grant, however often it is given, leads to the same bytes: a key on this host signs deterministically (RFC 6979), and what a
//!   remote signer signs leaves only as the log has recorded it, the first signature for ever (R18);
//! - the outlet record has its line before a signature or transaction is returned;
//! - no key, password or phrase appears in an error, a log line or a `Debug` text.
//!
//! Left to others: deciding what to sign, sending it.
//!
//! Sources: npm @aztec/node-keystore 4.1.2, `src/{schemas,loader,keystore_manager,signer}.ts`.

mod attester;
mod fault;
mod file;
#[cfg(test)]
mod fuzz;
mod json;
mod key;
mod keystore;
mod outlet;
mod reach;
mod remote;
mod signer;
mod transaction;

pub use attester::AttesterEntry;
pub use fault::{Fault, KeystoreError};
pub use file::{BlsSource, UnboundKeystore, Warning};
pub use keystore::{Keystore, SignError, Signed};
pub use outlet::{OutletError, OutletRecord};
pub use transaction::{SignedTransaction, TransactionError, TransactionParts};
