//! Parsing of the accounts in a keystore file.

use super::diagnostics::LoadDiagnostics;
use super::parse::reject_unknown_fields;
use super::{bls, mnemonic, remote_signer, value};
use crate::document::{Account, Accounts, Secret};
use crate::fault::FieldLocation;
use crate::json::Json;

/// The maximum number of accounts in one list.
const ACCOUNTS_MAX: usize = 10_000;
const EXPECTED: &str = "an account: a private key, {path, password}, {address, remoteSignerUrl}, or {mnemonic}";

/// The purpose of an account entry in a keystore file, which determines the JSON forms that the entry may take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AccountRole {
    /// The entry is an attester, so the form `{eth, bls}` is also allowed.
    Attester,
    Other,
}

/// Parses a field that holds a single account, a list of accounts, or a mnemonic. A field with a fault gives an empty list.
pub(super) fn read_all(place: &FieldLocation, json: &Json, role: AccountRole, reading: &mut LoadDiagnostics) -> Accounts {
    let accounts = match json {
        Json::List(items) if items.len() > ACCOUNTS_MAX => {
            reading.fault(place.fault(format!("has {} accounts", items.len()), format!("at most {ACCOUNTS_MAX}"), ""));
            None
        }
        Json::List(items) => {
            let each =
                Vec::from_iter(items.iter().enumerate().map(|(index, item)| read_one(&place.index(index), item, role, reading)));
            Option::from_iter(each).map(Accounts::List)
        }
        Json::Object(_) if json.member("mnemonic").is_some() => {
            mnemonic::read(place, json, reading).map(Account::Mnemonic).map(Accounts::One)
        }
        Json::Null | Json::Bool | Json::Number(_) | Json::OtherNumber | Json::Text(_) | Json::Object(_) => {
            read_one(place, json, role, reading).map(Accounts::One)
        }
    };
    accounts.unwrap_or(Accounts::List(Vec::new()))
}

/// Parses a single account. Returns `None` and records a fault if it is invalid.
pub(super) fn read_one(place: &FieldLocation, json: &Json, role: AccountRole, reading: &mut LoadDiagnostics) -> Option<Account> {
    if let Some(eth) = json.member("eth").filter(|_| role == AccountRole::Attester) {
        reject_unknown_fields(place, json, &["eth", "bls"], reading);
        let bls = json.member("bls").and_then(|json| bls::read(&place.key("bls"), json, reading)).map(Box::new);
        return Some(Account::WithBls { eth: read_one(&place.key("eth"), eth, AccountRole::Other, reading)?.into(), bls });
    }
    let outcome = match json {
        Json::Text(text) if value::is_address(text) => value::address(place, json).map(Account::Address),
        Json::Text(text) => value::private_key(place, text).map(|_| Account::PrivateKey(Secret::new(text))),
        Json::Object(_) if json.member("path").is_some() => return read_file(place, json, reading),
        Json::Object(_) if json.member("remoteSignerUrl").is_some() || json.member("address").is_some() => {
            return read_remote(place, json, reading);
        }
        Json::Object(_) if json.member("mnemonic").is_some() => Err(place.key("mnemonic").fault(
            "is inside a list",
            "a mnemonic in place of the whole list",
            "write {\"mnemonic\": ...} without the brackets around it",
        )),
        Json::Object(_) => Err(place.fault("is an object of another form", EXPECTED, "compare its field names with the guide")),
        Json::Null | Json::Bool | Json::Number(_) | Json::OtherNumber | Json::List(_) => {
            Err(place.fault(format!("is {}", json.kind()), EXPECTED, ""))
        }
    };
    reading.ok_or_record(outcome)
}

/// Parses an account of the form `{address, remoteSignerUrl}`.
fn read_remote(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Account> {
    reject_unknown_fields(place, json, &["address", "remoteSignerUrl", "certPath", "certPass"], reading);
    let signer = remote_signer::read_members(place, json, reading);
    let place = place.key("address");
    let address = json.member("address").ok_or_else(|| place.fault("is missing", "the address whose key the signer holds", ""));
    let address = reading.ok_or_record(address.and_then(|address| value::address(&place, address)))?;
    Some(Account::Remote { address, signer: signer? })
}

/// Parses an account of the form `{path, password}`.
pub(super) fn read_file(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Account> {
    reject_unknown_fields(place, json, &["path", "password"], reading);
    let mut text =
        |name, expected| json.member(name).map(|json| reading.ok_or_record(value::text(&place.key(name), json, expected)));
    let path = text("path", "the path of a JSON V3 key file or of a directory of them");
    let password = match text("password", "the password of the key file") {
        Some(password) => Some(Secret::new(password?)),
        None => None,
    };
    Some(Account::Encrypted { path: path??.to_owned(), password })
}
