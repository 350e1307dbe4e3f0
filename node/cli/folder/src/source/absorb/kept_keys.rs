//! Keeps a fetch from removing a key, of which the folder may have the only copy.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, anyhow};
use ollin_keystore::document::KeystoreFolder;
use ollin_text::comma_separated;

use crate::source::held_key::HeldKey;
use crate::source::{Files, SourceFolder, sha256};

impl SourceFolder {
    /// Checks that the unsaved changes leave every key in the folder of keys.
    ///
    /// # Errors
    /// If a replaced file has a key which no file has afterwards, or if that cannot be ruled out.
    pub fn require_kept_keys(&self) -> Result<()> {
        let Some(folder) = &self.description.keys else { return Ok(()) };
        let prefix = format!("{folder}/");
        let [before, after] = [&self.saved, &self.files].map(|files| {
            Files::from_iter(files.iter().filter_map(|(path, file)| Some((path.strip_prefix(&prefix)?.to_owned(), file.clone()))))
        });
        let replaced = Vec::from_iter(before.keys().filter(|name| before.get(*name) != after.get(*name)));
        if replaced.is_empty() {
            return Ok(());
        }
        require_kept(&self.root.join(folder), &before, &after).with_context(|| {
            format!(
                "nothing was fetched, because a key could be lost. Move {} out of {folder}, fetch again, and add the keys that you \
                 still need",
                comma_separated(replaced)
            )
        })
    }
}

fn require_kept(directory: &Path, before: &Files, after: &Files) -> Result<()> {
    let [before, after] = [before, after].map(|files| held_keys(directory, files));
    before?.difference(&after?).next().map_or(Ok(()), |key| Err(anyhow!("the hosts lack {key}")))
}

fn held_keys(directory: &Path, files: &Files) -> Result<BTreeSet<HeldKey>> {
    let keystores = KeystoreFolder::parse(directory, files)?;
    let others = files.iter().filter(|(name, _)| !keystores.documents.contains_key(&directory.join(name)));
    let mut held = HeldKey::all_of(&keystores.table()?);
    held.extend(others.map(|(_, file)| HeldKey::File(sha256(file))));
    Ok(held)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn keystore(attester: &Value) -> Files {
        let entry = json!({ "attester": attester, "feeRecipient": format!("0x{:064x}", 0) });
        [("a.json".to_owned(), json!({ "schemaVersion": 1, "validators": [entry] }).to_string().into_bytes())].into()
    }

    #[test]
    fn a_fetch_may_add_each_kind_of_key_and_loses_none() {
        let [first, second] = [1, 2].map(|number| json!(format!("0x{number:064x}")));
        let mnemonic = |count: u8| keystore(&json!({ "mnemonic": "test ".repeat(11) + "junk", "addressCount": count }));
        let mut with_file = keystore(&first);
        with_file.insert("encrypted/a.json".to_owned(), "key".into());
        for (kind, fewer, more) in [
            ("an attester", keystore(&first), keystore(&json!([first, second]))),
            ("a BLS key", keystore(&first), keystore(&json!({ "eth": first, "bls": second }))),
            ("an account of a mnemonic", mnemonic(1), mnemonic(2)),
            ("a key file", keystore(&first), with_file),
        ] {
            require_kept(Path::new("keys"), &fewer, &more).expect(kind);
            assert!(require_kept(Path::new("keys"), &more, &fewer).is_err(), "{kind}");
        }
    }
}
