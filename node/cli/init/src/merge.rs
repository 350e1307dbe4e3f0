//! Merges the keystores of several official nodes, which list the same attesters, each with the node's own publishers.
//!
//! A replica refuses a folder that lists an attester twice. Each attester therefore stays only in the first file that lists it, and
//! its entry there gets the publishers and funding accounts of the later entries.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::checks::keystore_files;

/// The size limit of a keystore file, which is the same as at a replica.
const MAX_FILE_BYTES: usize = 16 << 20;
/// The fields in which two entries of one attester must agree.
const COMMON_FIELDS: [&str; 3] = ["coinbase", "feeRecipient", "remoteSigner"];

/// A temporary folder with the merged files, which keep their names.
pub(crate) struct MergedKeystores {
    folder: TempDir,
    source: PathBuf,
}

impl MergedKeystores {
    /// Merges the keystores in the folder `source` into a new folder within `out`. Returns `None` if no two files share an
    /// attester, or if a file is invalid, which the keystore's loader then reports.
    pub(crate) fn write(source: &Path, out: &Path) -> Result<Option<Self>> {
        let mut paths = keystore_files(source).unwrap_or_default();
        paths.sort();
        if paths.len() < 2 {
            return Ok(None);
        }
        let mut files: Vec<_> = paths.into_iter().filter_map(KeystoreFile::read).collect();
        let repeated = remove_repeated_attesters(&mut files);
        if repeated.is_empty() || ollin_keystore::attester_addresses(source).is_err() {
            return Ok(None);
        }
        let defaults: Vec<Value> = files.iter().flat_map(|file| items(&file.fields["publisher"])).collect();
        for RepeatedEntry { entry, path, first: (file, index) } in repeated {
            let KeystoreFile { path: first_path, validators, .. } = &mut files[file];
            let first = &mut validators[index];
            if let Some(field) = COMMON_FIELDS.iter().find(|field| identity(&first[**field]) != identity(&entry[**field])) {
                bail!(
                    "{} and {} give the same attester different values of `{field}`: write the same value in both",
                    first_path.display(),
                    path.display()
                );
            }
            add_accounts(first, &entry, "publisher", &defaults);
            add_accounts(first, &entry, "fundingAccount", &[]);
        }
        let folder = write_folder(files, out).with_context(|| format!("the folder {} cannot be written", out.display()))?;
        Ok(Some(Self { folder, source: source.to_owned() }))
    }

    pub(crate) fn source(&self) -> &Path {
        &self.source
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Returns `message` with the operator's folder in place of the temporary one.
    pub(crate) fn name_source(&self, message: &str) -> String {
        message.replace(&*self.path().to_string_lossy(), self.source.to_string_lossy().trim_end_matches('/'))
    }

    pub(crate) fn warning(&self) -> String {
        format!(
            "several keystores in {} list the same attesters, so the hosts' copies list each attester once, with the publishers of \
             all those files",
            self.source.display()
        )
    }
}

struct KeystoreFile {
    path: PathBuf,
    /// The file's object without its validators.
    fields: Value,
    validators: Vec<Value>,
}

impl KeystoreFile {
    fn read(path: PathBuf) -> Option<Self> {
        let bytes = ollin_text::read_bytes(&path, MAX_FILE_BYTES).ok()?;
        let mut fields: Value = serde_json::from_str(ollin_text::decode(&bytes).ok()?).ok()?;
        let validators = items(&fields.as_object_mut()?.remove("validators").unwrap_or_default());
        validators.iter().all(Value::is_object).then_some(Self { path, fields, validators })
    }
}

/// An entry of `validators` with an attester that an earlier file lists too.
struct RepeatedEntry {
    entry: Value,
    path: PathBuf,
    /// The positions of the earlier file, and of the entry in it.
    first: (usize, usize),
}

/// Removes each attester that an earlier file lists, and then each entry that is left without attesters.
fn remove_repeated_attesters(files: &mut [KeystoreFile]) -> Vec<RepeatedEntry> {
    let (mut places, mut repeated) = (BTreeMap::new(), Vec::new());
    for (number, KeystoreFile { path, validators, .. }) in files.iter_mut().enumerate() {
        validators.retain_mut(|entry| {
            let mut attesters = items(&entry["attester"]);
            let mut firsts: Vec<_> = attesters.iter().filter_map(|attester| places.get(&identity(attester)).copied()).collect();
            if firsts.is_empty() {
                return true;
            }
            firsts.dedup();
            attesters.retain(|attester| !places.contains_key(&identity(attester)));
            entry["attester"] = json!(attesters);
            repeated.extend(firsts.into_iter().map(|first| RepeatedEntry { entry: entry.clone(), path: path.clone(), first }));
            !attesters.is_empty()
        });
        for (index, entry) in validators.iter().enumerate() {
            places.extend(items(&entry["attester"]).iter().map(|attester| (identity(attester), (number, index))));
        }
    }
    repeated
}

/// Adds the accounts in `field` of `later` to those of `first`. An entry without that field has the accounts in `defaults`.
fn add_accounts(first: &mut Value, later: &Value, field: &str, defaults: &[Value]) {
    if identity(&first[field]) == identity(&later[field]) {
        return;
    }
    let [mut all, added] = [&first[field], &later[field]].map(|own| if own.is_null() { defaults.to_vec() } else { items(own) });
    let known: Vec<_> = all.iter().map(identity).collect();
    all.extend(added.into_iter().filter(|account| !known.contains(&identity(account))));
    first[field] = json!(all);
}

/// Returns the items of a field that holds a list, a single item or nothing.
pub(crate) fn items(field: &Value) -> Vec<Value> {
    field.as_array().cloned().unwrap_or_else(|| if field.is_null() { Vec::new() } else { vec![field.clone()] })
}

/// Returns a text that is the same for two spellings of a value, which differ in the case of hex digits or the order of fields.
fn identity(value: &Value) -> String {
    if let Some(fields) = value.as_object() {
        return json!(fields.iter().map(|(name, field)| (name, identity(field))).collect::<BTreeMap<_, _>>()).to_string();
    }
    value.as_str().filter(|text| text.starts_with("0x")).map_or_else(|| value.to_string(), str::to_ascii_lowercase)
}

/// Writes the files into a new folder that only its owner can read. A file of which only the version is left is omitted.
fn write_folder(files: Vec<KeystoreFile>, out: &Path) -> Result<TempDir> {
    fs::create_dir_all(out)?;
    let folder = tempfile::Builder::new().prefix(".ollin-keys").permissions(Permissions::from_mode(0o700)).tempdir_in(out)?;
    for KeystoreFile { path, mut fields, validators } in files {
        let has_other_fields = fields.as_object().is_some_and(|fields| fields.len() > 1);
        if fields.get("schemaVersion").is_some() && (has_other_fields || !validators.is_empty()) {
            fields["validators"] = json!(validators);
            let copy = folder.path().join(path.file_name().unwrap_or_default());
            fs::write(&copy, serde_json::to_vec_pretty(&fields)?)?;
            fs::set_permissions(&copy, Permissions::from_mode(0o600))?;
        }
    }
    Ok(folder)
}
