//! Parses the network's file, a JSON object that names each network's registry, chain, bootnodes and blob stores.
//!
//! Source: npm @aztec/foundation 4.1.2, `src/config/network_config.ts`; npm @aztec/cli 4.1.2, `src/config/network_config.ts`.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use serde_json::{Map, Value};

use crate::parse;

/// The maximum number of blob stores that are taken from the file. A setting holds no more URLs.
const MAX_BLOB_STORES: usize = 16;

/// The entry for the selected network in the network's file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NetworkFile {
    /// The words that name this file in messages. They contain no secret.
    pub(super) description: String,
    pub(super) registry: Address,
    /// The variables that the entry sets, with their values. They are validated later, like any other value of a setting.
    pub(super) values: Vec<(&'static str, String)>,
}

/// A reason why the network's file is refused. The message continues a sentence that begins with the file's description.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ContentError {
    #[error("is not a JSON object in UTF-8 (the fault is at line {line})")]
    NotJson { line: usize },
    #[error("has no entry for {network}")]
    NoEntry { network: &'static str },
    #[error("has no valid `{field}`, expected {expected}")]
    Field { field: &'static str, expected: &'static str },
}

impl NetworkFile {
    /// Parses the entry of `network`. Other entries and unknown fields are ignored, because they may be meant for newer releases.
    pub(crate) fn parse(bytes: &[u8], network: &'static str, description: String) -> Result<Self, ContentError> {
        let text = ollin_text::decode(bytes).map_err(|_| ContentError::NotJson { line: 1 })?;
        let networks: Map<String, Value> =
            serde_json::from_str(&text).map_err(|error| ContentError::NotJson { line: error.line() })?;
        let entry = networks.get(network).and_then(Value::as_object).ok_or(ContentError::NoEntry { network })?;
        let address = |value: &Value| value.as_str()?.parse::<Address>().ok().filter(|address| !address.is_zero());
        let registry = required(entry, "registryAddress", "0x and 40 hex digits", address)?;
        let chain_id = required(entry, "l1ChainId", "a whole number", Value::as_u64)?;
        let bootnodes = optional(entry, "bootnodes", "a list of node records", strings)?;
        let stores = optional(entry, "blobFileStoreUrls", "a list of URLs", strings)?;
        let sub_slot_ms = optional(entry, "blockDurationMs", "a whole number", Value::as_u64)?;
        let allow_list = optional(entry, "txPublicSetupAllowListExtend", "a text", text_of)?;
        let values = [
            ("REGISTRY_CONTRACT_ADDRESS", Some(registry.to_string())),
            ("L1_CHAIN_ID", Some(chain_id.to_string())),
            ("BOOTSTRAP_NODES", bootnodes.map(|bootnodes| bootnodes.join(","))),
            ("BLOB_FILE_STORE_URLS", stores.map(http_stores)),
            ("SEQ_BLOCK_DURATION_MS", sub_slot_ms.map(|ms| ms.to_string())),
            ("TX_PUBLIC_SETUP_ALLOWLIST", allow_list.map(str::to_owned)),
        ];
        let values =
            values.into_iter().filter_map(|(variable, value)| Some((variable, value.filter(|value| !value.is_empty())?)));
        Ok(Self { description, registry, values: values.collect() })
    }
}

fn required<'a, T>(
    entry: &'a Map<String, Value>,
    field: &'static str,
    expected: &'static str,
    read: impl Fn(&'a Value) -> Option<T>,
) -> Result<T, ContentError> {
    optional(entry, field, expected, read)?.ok_or(ContentError::Field { field, expected })
}

fn optional<'a, T>(
    entry: &'a Map<String, Value>,
    field: &'static str,
    expected: &'static str,
    read: impl Fn(&'a Value) -> Option<T>,
) -> Result<Option<T>, ContentError> {
    let value = entry.get(field).filter(|value| !value.is_null());
    value.map(|value| read(value).ok_or(ContentError::Field { field, expected })).transpose()
}

/// Reads a string. One with a control character is refused, because messages may quote it.
fn text_of(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.contains(char::is_control))
}

fn strings(value: &Value) -> Option<Vec<&str>> {
    value.as_array()?.iter().map(text_of).collect()
}

/// Joins the distinct HTTP stores with commas. The official node also reads cloud buckets such as `gs://`, which are skipped.
fn http_stores(stores: Vec<&str>) -> String {
    let mut seen = BTreeSet::new();
    let urls = stores.into_iter().filter_map(|store| parse::urls(store).ok()).flatten();
    urls.filter(|url| seen.insert(url.clone())).take(MAX_BLOB_STORES).map(String::from).collect::<Vec<_>>().join(",")
}
