//! Lists the attesters of a keystore, which may be an official node's.

use std::collections::BTreeSet;
use std::path::Path;

use alloy_primitives::Address;

use super::account::{self, AccountRole};
use super::{KeyCache, LoadDiagnostics, LoadMode, read_documents};
use crate::fault::{FieldLocation, KeystoreError};
use crate::json::Json;

/// Returns the addresses of the attesters in a keystore file, or in a directory of them. It contacts no remote signer, opens no
/// publisher, and decrypts a key file only if the file does not state its address.
///
/// # Errors
/// [`KeystoreError`] if a file is invalid, or if the keystore lists no attester.
pub fn attester_addresses(path: &Path) -> Result<BTreeSet<Address>, KeystoreError> {
    let mut reading = LoadDiagnostics::new(LoadMode::Addresses, KeyCache::default());
    let validators = read_documents(path, &mut reading)?.into_iter().flat_map(|document| document.validators);
    let accounts = validators.flat_map(|validator| validator.attesters);
    let addresses: BTreeSet<_> = accounts.flat_map(|account| account.addresses(&mut reading)).collect();
    if addresses.is_empty() && reading.faults.is_empty() {
        reading.fault(FieldLocation::file(path).key("validators").fault("is empty", "at least one validator", ""));
    }
    reading.require_no_fault().map(|()| addresses)
}

/// Returns the addresses in the JSON text of a keystore's field such as `attester` or `publisher`, in their order.
///
/// # Errors
/// [`KeystoreError`] if the text is not an account, a list of accounts or a mnemonic.
pub fn account_addresses(field: &str) -> Result<Vec<Address>, KeystoreError> {
    let mut reading = LoadDiagnostics::new(LoadMode::Addresses, KeyCache::default());
    let place = FieldLocation::file(Path::new("keystore"));
    let accounts = account::read_all(&place, &Json::parse(field).unwrap_or(Json::Null), AccountRole::Attester, &mut reading);
    let addresses = accounts.into_iter().flat_map(|account| account.addresses(&mut reading)).collect();
    reading.require_no_fault().map(|()| addresses)
}
