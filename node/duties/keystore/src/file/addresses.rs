//! Lists the attesters of a keystore, which may be an official node's.

use std::path::Path;

use alloy_primitives::Address;

use super::account::{self, AccountRole};
use super::{KeyCache, LoadDiagnostics, LoadMode};
use crate::fault::{FieldLocation, KeystoreError};
use crate::json::Json;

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
