//! Keeps a fetch from removing a key, of which the folder may have the only copy.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::source::{Files, SourceFolder, sha256};

impl SourceFolder {
    /// Checks that the unsaved changes leave every key in the folder of keys.
    ///
    /// # Errors
    /// If a file would be replaced that has a key which no file has afterwards.
    pub fn require_kept_keys(&self) -> Result<()> {
        let Some(folder) = &self.description.keys else { return Ok(()) };
        require_kept(&format!("{folder}/"), &self.saved, &self.files)
    }
}

fn require_kept(prefix: &str, before: &Files, after: &Files) -> Result<()> {
    let kept = after.iter().filter(|(path, _)| path.starts_with(prefix)).flat_map(|(_, file)| secrets_in(file)).collect();
    for (path, file) in before.iter().filter(|(path, _)| path.starts_with(prefix)) {
        ensure!(
            secrets_in(file).is_subset(&kept),
            "{path} has a key that the hosts' version lacks, so nothing was fetched: move the file out of {prefix}, fetch again, \
             and add the keys that you still need"
        );
    }
    Ok(())
}

/// Returns the keys, addresses of keys, mnemonics and passwords in a keystore, also in unknown fields. Any other file counts as
/// one secret, because it may be an encrypted key or a keystore with a typing error.
fn secrets_in(file: &[u8]) -> BTreeSet<String> {
    let parsed = ollin_text::decode(file).ok().and_then(|text| serde_json::from_str::<Value>(text).ok());
    let Some(keystore) = parsed.filter(|value| value.get("schemaVersion").is_some()) else { return [sha256(file)].into() };
    let mut secrets = BTreeSet::new();
    let mut pending = vec![("", &keystore)];
    while let Some(field) = pending.pop() {
        match field {
            ("coinbase" | "feeRecipient", _) => {}
            ("mnemonic" | "password", Value::String(text)) => drop(secrets.insert(text.clone())),
            (_, Value::String(text)) if text.starts_with("0x") => drop(secrets.insert(text.to_lowercase())),
            (name, Value::Array(items)) => pending.extend(items.iter().map(|item| (name, item))),
            (_, Value::Object(fields)) => pending.extend(fields.iter().map(|(name, value)| (name.as_str(), value))),
            _ => {}
        }
    }
    secrets
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_fetch_may_change_a_coinbase_or_add_a_key_but_loses_no_kind_of_key() {
        let files = |file: Value| Files::from([("keys/a.json".to_owned(), file.to_string().into_bytes())]);
        let keystore = |entry: Value| files(json!({ "schemaVersion": 1, "validators": [entry] }));
        let fetched = keystore(json!({ "attester": ["0xa", "0xb"], "coinbase": "0x1" }));
        let is_kept = |before| require_kept("keys/", &before, &fetched).is_ok();
        assert!(is_kept(keystore(json!({ "attester": "0xA", "coinbase": "0x2" }))));
        assert!(!is_kept(keystore(json!({ "attester": ["0xa", "0xc"] }))), "a further attester");
        assert!(!is_kept(keystore(json!({ "attester": { "eth": "0xa", "bls": "0xc" } }))), "a BLS key");
        assert!(!is_kept(keystore(json!({ "attester": "0xa", "publisher": { "mnemonic": "test" } }))), "a mnemonic");
        assert!(!is_kept(files(json!({ "crypto": {} }))), "an encrypted key");
    }
}
