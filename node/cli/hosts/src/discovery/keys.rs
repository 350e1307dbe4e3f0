//! Turns a node's keys into a folder of keystores that refers to no file outside it.

use std::collections::BTreeSet;

use alloy_primitives::B256;
use anyhow::{Context, Result, ensure};
use ollin_folder::source::{Files, NodeVariables, sha256};
use ollin_keystore::document::{KeystoreFolder, REFERENCED_FOLDER};
use serde_json::{Value, json};

/// Returns the keystore that a node without `KEY_STORE_DIRECTORY` makes of its variables.
pub(super) fn from_variables(variables: NodeVariables<'_>) -> Result<Files> {
    let signer = variables.remote_signer();
    let [attesters, publishers] = [variables.attesters(), variables.publishers()].map(|list| {
        Vec::from_iter(list.iter().flat_map(|list| &list.items).map(|item| format!("0x{}", item.trim_start_matches("0x"))))
    });
    let first = attesters.first().context("it has neither KEY_STORE_DIRECTORY nor keys in its variables: use --keystore")?;
    let fee_recipient = variables.fee_recipient().map_or(B256::ZERO.to_string(), str::to_owned);
    let mut entry = json!({ "attester": first, "feeRecipient": fee_recipient });
    if let Some(url) = signer {
        entry["remoteSigner"] = url.into();
    }
    // Unlike in a keystore, the first attester gets the rewards of all by default.
    entry["coinbase"] = variables.coinbase().map_or_else(|| attester_of(&entry), |given| Ok(given.to_owned()))?.into();
    entry["attester"] = attesters.into();
    if !publishers.is_empty() {
        entry["publisher"] = publishers.into();
    }
    Ok(keystore_with(&entry))
}

/// Returns the paths of the encrypted keys and the certificates that keystores refer to, in order.
pub(super) fn referenced_paths(keystores: &Files) -> Result<Vec<String>> {
    let mut paths = BTreeSet::new();
    for (name, file) in keystores {
        paths.extend(references(&mut parse(name, file)?, "").into_iter().map(|(_, path)| path.clone()));
    }
    Ok(paths.into_iter().collect())
}

/// Adds the files that were `read` at `paths` to the keystores, and makes the keystores refer to those copies.
pub(super) fn with_referenced(keystores: Files, paths: &[String], read: &Files) -> Result<Files> {
    let mut all = Files::new();
    for (name, file) in keystores {
        let original = parse(&name, &file)?;
        let mut document = original.clone();
        for (field, path) in references(&mut document, "") {
            let number = paths.partition_point(|other| other < &*path).to_string();
            let files =
                Vec::from_iter(read.range(number.clone()..).take_while(|(name, _)| name.split('/').next() == Some(&number)));
            // A BLS key signs no duty, so it may be kept offline.
            if files.is_empty() && field == "bls" {
                continue;
            }
            ensure!(!files.is_empty(), "{name} refers to {}, which the node cannot read: restore it", path.escape_default());
            // Two nodes may have different keys at one path.
            *path = format!("{REFERENCED_FOLDER}/{}", sha256(String::from_iter(files.iter().map(|(_, file)| sha256(file)))));
            all.extend(files.into_iter().map(|(name, file)| (name.replacen(&number, path, 1), file.clone())));
        }
        all.insert(name, if document == original { file } else { serde_json::to_vec_pretty(&document)? });
    }
    Ok(all)
}

fn keystore_with(entry: &Value) -> Files {
    [("variables.json".to_owned(), format!("{:#}\n", json!({ "schemaVersion": 1, "validators": [entry] })).into_bytes())].into()
}

fn attester_of(entry: &Value) -> Result<String> {
    let coinbases = KeystoreFolder::parse("".as_ref(), &keystore_with(entry))?.coinbases()?;
    Ok(coinbases.first().context("its variables name no attester")?.0.to_string())
}

fn parse(name: &str, file: &[u8]) -> Result<Value> {
    let text = file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file);
    serde_json::from_slice(text).with_context(|| format!("correct its keystore {name}, which is no JSON"))
}

/// Returns each path in the value of `field`, with the name of the field that says what the file is for.
fn references<'a>(value: &'a mut Value, field: &'a str) -> Vec<(&'a str, &'a mut String)> {
    let of_member = |(name, member): (&'a String, &'a mut Value)| match (name.as_str(), member) {
        ("path", Value::String(path)) => vec![(field, path)],
        (name @ "certPath", Value::String(path)) => vec![(name, path)],
        (name, other) => references(other, name),
    };
    match value {
        Value::Object(members) => members.iter_mut().flat_map(of_member).collect(),
        Value::Array(items) => items.iter_mut().flat_map(|item| references(item, field)).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}
