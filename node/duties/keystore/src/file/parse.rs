//! Parsing of a single keystore file with schema version 1 or 2. Unknown fields are rejected in every object.
//!
//! A faulty field is left out of the document as a whole, so that the loader can go on and open the other fields' accounts.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/schemas.ts`.

use super::account::{self, AccountRole};
use super::diagnostics::LoadDiagnostics;
use super::{remote_signer, value};
use crate::document::{Accounts, KeystoreDocument, Prover, Validator, ValidatorFields};
use crate::fault::FieldLocation;
use crate::json::Json;

/// The advice for an entry that has to go. The entry may be the only copy of a secret, so the advice is never just to remove it.
pub(super) const MOVE_TO_BACKUP: &str = "move it to a backup outside the keystore, and keep that safe, as it may hold a secret";

const VALIDATOR_FIELDS: [&str; 6] = ["attester", "coinbase", "publisher", "feeRecipient", "remoteSigner", "fundingAccount"];
const FIELDS_1: [&str; 6] = ["schemaVersion", "validators", "slasher", "remoteSigner", "prover", "fundingAccount"];
const FIELDS_2: [&str; 9] = [
    "schemaVersion",
    "validators",
    "slasher",
    "remoteSigner",
    "prover",
    "fundingAccount",
    "publisher",
    "coinbase",
    "feeRecipient",
];

/// Parses one keystore file and records any faults in `reading`.
pub(super) fn read(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<KeystoreDocument> {
    if !matches!(json, Json::Object(_)) {
        reading.fault(place.fault(format!("is {}", json.kind()), "a keystore object", "see the guide's keystore.json"));
        return None;
    }
    let schema_version = version(place, json, reading)?;
    let known: &[&str] = if schema_version == 1 { &FIELDS_1 } else { &FIELDS_2 };
    reject_unknown_fields(place, json, known, reading);
    if json.member("validators").is_none() && json.member("prover").is_none() {
        reading.fault(place.key("validators").fault("is missing", "at least one validator", "see the guide's keystore.json"));
    }
    // The official node also parses this field and then ignores it.
    let slasher = json.member("slasher").map(|json| {
        reading.warn_unused(&place.key("slasher"), "votes go out through the publisher");
        account::read_all(&place.key("slasher"), json, AccountRole::Other, reading)
    });
    let prover = json.member("prover").and_then(|json| read_prover(&place.key("prover"), json, reading));
    let validators = match json.member("validators") {
        Some(Json::List(items)) => {
            let items = items.iter().enumerate();
            items.map(|(index, item)| read_validator(&place.key("validators").index(index), item, reading)).collect()
        }
        Some(other) => {
            reading.fault(place.key("validators").fault(format!("is {}", other.kind()), "an array of validators", ""));
            Vec::new()
        }
        None => Vec::new(),
    };
    Some(KeystoreDocument { schema_version, validators, defaults: read_fields(place, json, known, reading), slasher, prover })
}

/// Records a fault for every member of the JSON object whose name is not in `names`.
pub(super) fn reject_unknown_fields(place: &FieldLocation, json: &Json, names: &[&str], reading: &mut LoadDiagnostics) {
    let Json::Object(members) = json else { return };
    for (name, _) in members.iter().filter(|(name, _)| !names.contains(&name.as_str())) {
        let near = names.iter().find(|known| known.eq_ignore_ascii_case(name));
        let remedy = match near {
            Some(near) => format!("write {near}"),
            // `aztec validator-keys new --json` shows the mnemonic only in this field.
            None if name == "generatedMnemonic" => {
                "it may be the only copy of your mnemonic: write the words down and keep them safe before you take it out"
                    .to_owned()
            }
            None => format!("correct its name, or {MOVE_TO_BACKUP}"),
        };
        // Hide a long field name, because it may be a secret that was pasted in the wrong place.
        let shown: String = match name.len() {
            0..=24 => name.escape_debug().collect(),
            length => format!("<{length} characters>"),
        };
        reading.fault(place.key(&shown).fault("is not a field here", format!("one of {}", names.join(", ")), remedy));
    }
}

fn version(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<u64> {
    let place = place.key("schemaVersion");
    let found = match json.member("schemaVersion") {
        Some(Json::Number(version @ (1 | 2))) => return Some(*version),
        Some(Json::Number(version)) => format!("is {version}"),
        Some(other) => format!("is {}", other.kind()),
        None => "is missing".to_owned(),
    };
    // With staker output, `aztec validator-keys new --json` prints `{keystore, staker}`.
    let remedy = match json.member("keystore") {
        Some(_) => "keep this file safe outside the folder, and copy the value of its field `keystore` into a new file",
        None => "write \"schemaVersion\": 1",
    };
    reading.fault(place.fault(found, "1 or 2, as a number", remedy));
    None
}

fn read_validator(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Validator {
    let mut attester = Accounts::List(Vec::new());
    let attester_place = place.key("attester");
    reject_unknown_fields(place, json, &VALIDATOR_FIELDS, reading);
    match json.member("attester") {
        Some(Json::List(items)) if items.is_empty() => {
            reading.fault(attester_place.fault("is empty", "at least one attester", ""))
        }
        Some(json) => attester = account::read_all(&attester_place, json, AccountRole::Attester, reading),
        None if matches!(json, Json::Object(_)) => {
            reading.fault(attester_place.fault("is missing", "the attester's private key", "see the guide's keystore.json"));
        }
        None => reading.fault(place.fault(format!("is {}", json.kind()), "a validator object", "")),
    }
    Validator { attester, fields: read_fields(place, json, &VALIDATOR_FIELDS, reading) }
}

/// Parses those of the fields of a validator or a file that are among `known`.
fn read_fields(place: &FieldLocation, json: &Json, known: &[&str], reading: &mut LoadDiagnostics) -> ValidatorFields {
    let member = |name| Some((place.key(name), json.member(name).filter(|_| known.contains(&name))?));
    // An address stays as it is written, so that a document which is written again changes as little as possible.
    let as_written = |json: &Json| json.text().unwrap_or_default().to_owned();
    ValidatorFields {
        remote_signer: member("remoteSigner").and_then(|(place, json)| remote_signer::read(&place, json, reading)),
        funding_account: member("fundingAccount")
            .map(|(place, json)| account::read_all(&place, json, AccountRole::Other, reading)),
        publisher: member("publisher").map(|(place, json)| {
            if matches!(json, Json::List(items) if items.is_empty()) {
                let remedy = "leave the field out to let the attester pay, or name an account";
                reading.empty_publisher_lists.push(place.fault("is empty", "at least one publisher", remedy));
            }
            account::read_all(&place, json, AccountRole::Other, reading)
        }),
        coinbase: member("coinbase")
            .and_then(|(place, json)| reading.ok_or_record(value::address(&place, json)).map(|_| as_written(json))),
        // An invalid recipient is kept, because the loader would otherwise also report it as missing.
        fee_recipient: member("feeRecipient").map(|(place, json)| {
            reading.ok_or_record(value::aztec_address(&place, json));
            as_written(json)
        }),
    }
}

/// Parses the `prover` field, which is an account or `{id, publisher}`, and warns that it is unused.
fn read_prover(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Prover> {
    reading.warn_unused(place, "a sequencer does not prove");
    let (id, publisher) = (json.member("id"), json.member("publisher"));
    if id.is_none() && publisher.is_none() {
        return account::read_one(place, json, AccountRole::Other, reading).map(|account| Prover::Plain(Accounts::One(account)));
    }
    reject_unknown_fields(place, json, &["id", "publisher"], reading);
    for (name, _) in [("id", id), ("publisher", publisher)].iter().filter(|(_, member)| member.is_none()) {
        reading.fault(place.key(name).fault("is missing", "id and publisher together", ""));
    }
    let id = id.filter(|id| reading.ok_or_record(value::address(&place.key("id"), id)).is_some());
    let publisher = account::read_all(&place.key("publisher"), publisher?, AccountRole::Other, reading);
    Some(Prover::WithId { id: id?.text()?.to_owned(), publisher })
}
