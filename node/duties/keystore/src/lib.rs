//! The keystore, which holds a replica's keys and signs only what the signing log has permitted. It reads the official node's
//! keystore files.
//!
//! At startup, [`Keystore::load_at_start`] reads the files, and [`UnboundKeystore::bind`] ties the keys to one replica, chain and
//! rollup. A request to sign a duty then goes through these steps:
//!
//! 1. The caller claims the duty in the signing log and passes the resulting grant to [`Keystore::sign`].
//! 2. The keystore recomputes the signing root from the payload and compares it with the granted root.
//! 3. If the log already holds a signature for the duty, that signature is used. Otherwise a local `Key`, a `RemoteSigner` or a
//!    [`HardwareModule`] signs, and the signer's address is recovered and checked.
//! 4. A new signature from a remote signer or a module is recorded in the log. If there are several, the first record wins.
//! 5. A line is appended to the [`OutletRecord`], if one is configured, and the caller receives a [`SignedDuty`].
//!
//! Invariants:
//! - A guarded key can be used only with a [`ollin_consensus::Grant`], a [`ollin_consensus::AttemptGrant`] or a
//!   [`ollin_consensus::NonDutyGrant`]. No function signs a root that could belong to a duty unless that root was claimed (safety
//!   rules R26, R27).
//! - An official node's L1 transaction needs no grant. [`Keystore::sign_for_node`] builds it from its fields, limits its target and
//!   cost, and never uses the key of an attester or of a native publisher (R35).
//! - The keystore recomputes the root before signing, and recovers the signer afterwards (R18).
//! - The same grant always yields the same bytes. A local key signs deterministically (RFC 6979), and for other keys only the
//!   first signature recorded in the log is ever returned (R18). The exception is a module's signature of an L1 transaction, of
//!   which L1 mines only one for each nonce.
//! - The line in the outlet record is written before a signature or transaction is returned.
//! - No key, password or mnemonic appears in an error, a log line or `Debug` output.
//!
//! A [`KeystoreReloader`] replaces the keys when their files change. Other crates decide what to sign, and send the result.
//!
//! Sources: npm @aztec/node-keystore 4.1.2, `src/{schemas,loader,keystore_manager,signer}.ts`.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod attester;
mod attester_faults;
mod certificate_validity;
mod device;
pub mod document;
mod failed_signatures;
mod fault;
mod file;
#[cfg(test)]
mod fuzz;
mod hardware;
mod json;
mod key;
mod key_set;
mod keystore;
mod module_keys;
mod outlet;
mod queue;
mod reload;
mod remote;
mod signer;
mod signer_health;
mod signer_trust;
mod start_check;
mod transaction;
mod typed_data;

pub use attester::AttesterEntry;
pub use attester_faults::{AttesterFaults, KeysVersion, KeystoreCondition, NativeDuties};
pub use certificate_validity::CertificateValidity;
pub use document::attester_addresses;
pub use fault::{KeystoreError, KeystoreFault};
pub use file::{BareAddresses, BlsSource, KeystorePurpose, KeystoreWarning, KeystoreWarningCode, UnboundKeystore};
pub use hardware::{HardwareModule, ModuleClient, ModuleError, ModuleSettings};
pub use keystore::{Keystore, SignError, SignedDuty};
pub use outlet::{OutletError, OutletRecord};
pub use queue::{Requester, RequesterKind};
pub use reload::{KeystoreReloader, ReloadStatus};
pub use signer_trust::EXTRA_AUTHORITIES;
pub use start_check::{StartCheckError, check_signer_as_node};
pub use transaction::official::{
    FeeCeiling, FeeCeilings, NodeBlobs, NodeTransaction, NodeTransactionError, NonceFate, SpendingLedger, SpendingLimits,
    SpendingRefusal, TransactionCap, TransactionContext, UnsettledNonce, highest_needed_nonce,
};
pub use transaction::{CallParts, SignedTransaction, TransactionError, TransactionParts};
