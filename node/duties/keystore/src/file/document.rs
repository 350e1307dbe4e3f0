//! Parsing of a single keystore file with schema version 1 or 2. Unknown fields are rejected in every object.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/schemas.ts`.

use std::rc::Rc;

use alloy_primitives::Address;
use ollin_protocol::field::Fr;

use super::account::{self, AccountRole, LocatedAccount};
use super::diagnostics::LoadDiagnostics;
use super::remote_signer::SignerSettings;
use super::value;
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

/// A parsed keystore file whose keys have not been decrypted or derived yet.
pub(super) struct ParsedFile {
    pub(super) place: FieldLocation,
    pub(super) version: u64,
    pub(super) validators: Vec<ValidatorEntry>,
    pub(super) has_prover: bool,
    pub(super) defaults: Defaults,
    /// The accounts that may send ether to any publisher.
    pub(super) funders: Vec<LocatedAccount>,
}

/// One entry of a keystore file's `validators` array.
pub(super) struct ValidatorEntry {
    pub(super) place: FieldLocation,
    pub(super) attesters: Vec<LocatedAccount>,
    pub(super) coinbase: Option<Address>,
    /// The accounts that pay for the validator's L1 transactions, or `None` if the file omits them. With `None`, the keystore's
    /// default publishers pay, and without those the attesters pay themselves.
    pub(super) publishers: Option<Vec<LocatedAccount>>,
    pub(super) fee_recipient: FeeRecipientField,
    /// The accounts that may send ether to this validator's publishers.
    pub(super) funders: Vec<LocatedAccount>,
}

/// The result of parsing a validator's `feeRecipient` field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FeeRecipientField {
    Given(Fr),
    Absent,
    /// The field is invalid, and the validation error has already been recorded.
    Faulty,
}

/// The top-level settings of a keystore file with schema version 2, which apply to every validator that does not set its own.
#[derive(Default)]
pub(super) struct Defaults {
    pub(super) publishers: Vec<LocatedAccount>,
    pub(super) coinbase: Option<(FieldLocation, Address)>,
    pub(super) fee_recipient: Option<(FieldLocation, Fr)>,
}

/// Parses one keystore file and records any faults in `reading`. `signer` is the default remote signer, which any of the loaded
/// files may have set.
pub(super) fn read(
    place: &FieldLocation,
    json: &Json,
    signer: Option<&Rc<SignerSettings>>,
    reading: &mut LoadDiagnostics,
) -> Option<ParsedFile> {
    if !matches!(json, Json::Object(_)) {
        reading.fault(place.fault(format!("is {}", json.kind()), "a keystore object", "see the guide's keystore.json"));
        return None;
    }
    let version = version(place, json, reading)?;
    reject_unknown_fields(place, json, if version == 1 { &FIELDS_1 } else { &FIELDS_2 }, reading);
    if json.member("validators").is_none() && json.member("prover").is_none() {
        reading.fault(place.key("validators").fault("is missing", "at least one validator", "see the guide's keystore.json"));
    }
    check_slasher(place, json, reading);
    let funders = read_funders(place, json, reading);
    check_prover(place, json, reading);
    let validators = match json.member("validators") {
        Some(Json::List(items)) => {
            let items = items.iter().enumerate();
            items
                .filter_map(|(index, item)| read_validator(&place.key("validators").index(index), item, signer, reading))
                .collect()
        }
        Some(other) => {
            reading.fault(place.key("validators").fault(format!("is {}", other.kind()), "an array of validators", ""));
            Vec::new()
        }
        None => Vec::new(),
    };
    let defaults = if version == 2 { read_defaults(place, json, signer, reading) } else { Defaults::default() };
    Some(ParsedFile { place: place.clone(), version, validators, has_prover: json.member("prover").is_some(), defaults, funders })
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

/// Parses the optional `remoteSigner` field of a keystore file or of a single validator.
pub(super) fn signer(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Rc<SignerSettings>> {
    SignerSettings::read(&place.key("remoteSigner"), json.member("remoteSigner")?, reading).map(Rc::new)
}

fn read_validator(
    place: &FieldLocation,
    json: &Json,
    signer: Option<&Rc<SignerSettings>>,
    reading: &mut LoadDiagnostics,
) -> Option<ValidatorEntry> {
    if !matches!(json, Json::Object(_)) {
        reading.fault(place.fault(format!("is {}", json.kind()), "a validator object", ""));
        return None;
    }
    reject_unknown_fields(place, json, &VALIDATOR_FIELDS, reading);
    let own = self::signer(place, json, reading);
    let signed = |account: LocatedAccount| account.with_default_signer(own.as_ref().or(signer));
    let funders = read_funders(place, json, reading);
    let attester_place = place.key("attester");
    let attesters = match json.member("attester") {
        Some(Json::List(items)) if items.is_empty() => {
            reading.fault(attester_place.fault("is empty", "at least one attester", ""));
            Vec::new()
        }
        Some(json) => account::read_all(&attester_place, json, AccountRole::Attester, reading).into_iter().map(signed).collect(),
        None => {
            reading.fault(attester_place.fault("is missing", "the attester's private key", "see the guide's keystore.json"));
            Vec::new()
        }
    };
    let publishers = read_publishers(place, json, reading).map(|accounts| accounts.into_iter().map(signed).collect());
    let coinbase = json.member("coinbase").and_then(|json| reading.ok_or_record(value::address(&place.key("coinbase"), json)));
    let fee_recipient = match json.member("feeRecipient") {
        Some(json) => {
            let given = reading.ok_or_record(value::aztec_address(&place.key("feeRecipient"), json));
            given.map_or(FeeRecipientField::Faulty, FeeRecipientField::Given)
        }
        None => FeeRecipientField::Absent,
    };
    Some(ValidatorEntry { place: place.clone(), attesters, coinbase, publishers, fee_recipient, funders })
}

fn read_defaults(
    place: &FieldLocation,
    json: &Json,
    signer: Option<&Rc<SignerSettings>>,
    reading: &mut LoadDiagnostics,
) -> Defaults {
    let publishers = read_publishers(place, json, reading);
    let publishers = publishers.into_iter().flatten().map(|account| account.with_default_signer(signer)).collect();
    let coinbase = json.member("coinbase").and_then(|json| {
        let place = place.key("coinbase");
        let address = reading.ok_or_record(value::address(&place, json))?;
        Some((place, address))
    });
    let fee_recipient = json.member("feeRecipient").and_then(|json| {
        let place = place.key("feeRecipient");
        let recipient = reading.ok_or_record(value::aztec_address(&place, json))?;
        Some((place, recipient))
    });
    Defaults { publishers, coinbase, fee_recipient }
}

/// Parses the optional `publisher` field of a keystore file or of a single validator.
fn read_publishers(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Option<Vec<LocatedAccount>> {
    let (place, json) = (place.key("publisher"), json.member("publisher")?);
    if matches!(json, Json::List(items) if items.is_empty()) {
        let remedy = "leave the field out to let the attester pay, or name an account";
        reading.empty_publisher_lists.push(place.fault("is empty", "at least one publisher", remedy));
    }
    Some(account::read_all(&place, json, AccountRole::Other, reading))
}

/// Parses the optional `fundingAccount` field of a keystore file or of a single validator.
fn read_funders(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) -> Vec<LocatedAccount> {
    let read = |json| account::read_all(&place.key("fundingAccount"), json, AccountRole::Other, reading);
    json.member("fundingAccount").map(read).unwrap_or_default()
}

/// Validates the `slasher` field, and warns that it is unused. The official node also parses the field and then ignores it.
fn check_slasher(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) {
    let Some(json) = json.member("slasher") else { return };
    let place = place.key("slasher");
    drop(account::read_all(&place, json, AccountRole::Other, reading));
    reading.warn_unused(&place, "votes go out through the publisher");
}

/// Validates the `prover` field, which is an account or `{id, publisher}`, and warns that it is unused.
fn check_prover(place: &FieldLocation, json: &Json, reading: &mut LoadDiagnostics) {
    let Some(prover) = json.member("prover") else { return };
    let place = place.key("prover");
    match (prover.member("id"), prover.member("publisher")) {
        (None, None) => drop(account::read_one(&place, prover, AccountRole::Other, reading)),
        (id, publisher) => {
            reject_unknown_fields(&place, prover, &["id", "publisher"], reading);
            for (name, member) in [("id", id), ("publisher", publisher)] {
                if member.is_none() {
                    reading.fault(place.key(name).fault("is missing", "id and publisher together", ""));
                }
            }
            if let Some(id) = id {
                let checked = value::address(&place.key("id"), id);
                reading.ok_or_record(checked);
            }
            if let Some(publisher) = publisher {
                drop(account::read_all(&place.key("publisher"), publisher, AccountRole::Other, reading));
            }
        }
    }
    reading.warn_unused(&place, "a sequencer does not prove");
}
