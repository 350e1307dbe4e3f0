//! Reads the keystores in the operator's folder.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Context, Result, anyhow, ensure};
use ollin_keystore::{BareAddresses, Keystore};
use serde_json::{Value, json};

use super::{Files, PUBLISHERS_FILE, SourceFolder, sha256};
use crate::folders::{FILE_MODE, random_secret, write_unsynced};
use crate::merge::items;
use crate::{checks, publishers};

const ELSEWHERE_REMEDY: &str = "If you keep the keys on the hosts or on the nodes, remove the line `keys` from cluster.toml";

/// The folder's keystores. All fields are empty if the keys are elsewhere.
#[derive(Default)]
pub(super) struct FolderKeys {
    /// The keystores by their file names.
    pub(super) documents: BTreeMap<String, Value>,
    pub(super) for_replicas: Files,
    pub(super) attesters: BTreeSet<Address>,
    pub(super) senders: BTreeSet<Address>,
}

impl FolderKeys {
    pub(super) fn read(source: &SourceFolder) -> Result<Self> {
        let Some(folder) = &source.description.keys else { return Ok(Self::default()) };
        // The loader below judges the files that are no keystores.
        let documents = source.key_files().filter_map(|(name, file)| Some((name.to_owned(), parse_keystore(file)?))).collect();
        let mut keys = Self { documents, for_replicas: source.keys_for_replicas()?, ..Self::default() };
        let copy = tempfile::Builder::new().prefix(".ollin-keys").tempdir_in(&source.root)?;
        for (path, contents) in &keys.for_replicas {
            write_unsynced(&copy.path().join(path), FILE_MODE, contents)?;
        }
        ensure!(!keys.for_replicas.is_empty(), "the folder {folder} has no keystore: put the files back. {ELSEWHERE_REMEDY}");
        let path = copy.path().join("keys");
        ensure!(
            checks::keystores_with_references(&path)?.is_empty(),
            "a keystore in {folder} refers to other files, which are not delivered. {ELSEWHERE_REMEDY}"
        );
        let variables = source.host_variables(source.first_host()?)?;
        let bare_addresses = BareAddresses::for_module(variables.get("OLLIN_PKCS11_MODULE"));
        let keystore = Keystore::load_for(&path, source.description.usage.keystore_purpose(), bare_addresses)
            .map_err(|error| anyhow!(format!("{:#}", anyhow!(error)).replace(&*path.to_string_lossy(), folder)))?;
        keys.attesters = keystore.attesters().map(|entry| entry.address).collect();
        let senders = keystore.attesters().flat_map(|entry| entry.publishers.clone()).chain(keystore.node_senders());
        keys.senders = senders.filter(|sender| !keys.attesters.contains(sender)).collect();
        Ok(keys)
    }

    pub(super) fn secret_hashes(&self) -> BTreeSet<String> {
        let mut pending = Vec::from_iter(self.for_replicas.values().filter_map(|file| parse_keystore(file)));
        let mut hashes = BTreeSet::new();
        while let Some(value) = pending.pop() {
            match value {
                Value::String(text) => drop(hashes.insert(sha256(text.to_lowercase() + "\n"))),
                Value::Array(list) => pending.extend(list),
                Value::Object(fields) => {
                    pending.extend(fields.into_iter().filter(|(name, _)| name != "feeRecipient").map(|(_, value)| value))
                }
                Value::Null | Value::Bool(_) | Value::Number(_) => {}
            }
        }
        hashes
    }

    /// Returns a warning for each file with attesters whose rewards go to the default `coinbase` of another file.
    pub(super) fn coinbase_warnings(&self) -> Vec<String> {
        let lacks_coinbase = |fields: &Value| fields["coinbase"].is_null();
        let Some((source, _)) = self.documents.iter().find(|(_, document)| !lacks_coinbase(document)) else { return Vec::new() };
        let heirs = self
            .documents
            .iter()
            .filter(|(_, document)| lacks_coinbase(document) && items(&document["validators"]).iter().any(lacks_coinbase));
        heirs
            .map(|(name, _)| {
                format!("attesters in {name} name no `coinbase`, so their rewards go to that of {source}: give them one")
            })
            .collect()
    }

    /// Returns the publishers of the entries that name none.
    pub(super) fn default_publishers(&self) -> Vec<Value> {
        self.documents.values().flat_map(|document| items(&document["publisher"])).collect()
    }
}

impl SourceFolder {
    fn key_files(&self) -> impl Iterator<Item = (&str, &Vec<u8>)> {
        let files = self.description.keys.iter().flat_map(|folder| self.files_in(folder));
        files.filter(|(name, _)| name.to_ascii_lowercase().ends_with(".json"))
    }

    /// Returns the keystores as the replicas get them.
    pub(super) fn keys_for_replicas(&self) -> Result<Files> {
        let mut files = Files::new();
        for (name, file) in self.key_files() {
            let loses_publishers = self.description.without_publishers && parse_keystore(file).is_some();
            let file = if loses_publishers { publishers::remove_from(file.clone())? } else { file.clone() };
            files.insert(format!("keys/{name}"), file);
        }
        Ok(files)
    }

    /// Makes a publisher for each node that has none, and adds it to every entry of the keystores. Returns a request to fund each.
    ///
    /// # Errors
    /// If the keys are invalid, or are not in this folder.
    pub async fn make_publishers(&mut self) -> Result<Vec<String>> {
        let folder = self.description.keys.clone().context("--make-publishers needs the keystore in this folder")?;
        let mut requests = Vec::new();
        for (node, _) in self.render().await?.nodes.into_iter().filter(|(_, node)| node.lacks_publisher) {
            let key = json!(format!("0x{}", random_secret()));
            let keys = FolderKeys::read(self)?;
            let defaults = keys.default_publishers();
            for (name, mut document) in keys.documents {
                for entry in document.get_mut("validators").and_then(Value::as_array_mut).into_iter().flatten() {
                    let known = if entry["publisher"].is_null() { defaults.clone() } else { items(&entry["publisher"]) };
                    ensure!(
                        known.iter().all(|account| account.get("mnemonic").is_none()),
                        "the publishers in {folder}/{name} come from a mnemonic: raise its `addressCount` to get one for {node}"
                    );
                    entry["publisher"] = known.into_iter().chain([key.clone()]).collect();
                }
                self.files.insert(format!("{folder}/{name}"), serde_json::to_vec_pretty(&document)?);
            }
            for address in addresses_of(&key)? {
                self.assign_publisher(&node, address);
                requests.push(format!("{node} has the new publisher {address}: send it ether before the node uses it"));
            }
        }
        Ok(requests)
    }

    /// Gives a node the publishers in its own earlier keystore, unless another node has them.
    pub(crate) fn assign_publishers_in(&mut self, node: &str, keystore: &[u8]) -> Result<()> {
        let document = parse_keystore(keystore).unwrap_or_default();
        let mut owners = self.publisher_owners()?;
        for account in items(&document["validators"]).iter().chain([&document]).flat_map(|entry| items(&entry["publisher"])) {
            for address in addresses_of(&account)? {
                if owners.insert(address, node.to_owned()).is_none() {
                    self.assign_publisher(node, address);
                }
            }
        }
        Ok(())
    }

    pub(super) fn assign_publisher(&mut self, node: &str, address: Address) {
        let header =
            "# The node that pays with each publisher. Two nodes must not share one, because each chooses its own nonces.";
        let file = self.files.entry(PUBLISHERS_FILE.to_owned()).or_insert_with(|| header.into());
        file.truncate(file.trim_ascii_end().len());
        file.extend(format!("\n{node} {address}\n").bytes());
    }

    pub(super) fn publisher_owners(&self) -> Result<BTreeMap<Address, String>> {
        let mut owners = BTreeMap::new();
        for (number, line) in (1..).zip(self.text(PUBLISHERS_FILE).lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let parsed = line
                .split_once(char::is_whitespace)
                .and_then(|(node, address)| Some((node, address.trim().parse::<Address>().ok()?)));
            let (node, address) =
                parsed.with_context(|| format!("correct line {number} of {PUBLISHERS_FILE}: expected `NODE ADDRESS`"))?;
            ensure!(
                owners.insert(address, node.to_owned()).is_none(),
                "{PUBLISHERS_FILE} lists {address} twice: remove one line"
            );
        }
        Ok(owners)
    }
}

pub(super) fn addresses_of(accounts: &Value) -> Result<Vec<Address>> {
    Ok(ollin_keystore::account_addresses(&accounts.to_string())?)
}

fn parse_keystore(file: &[u8]) -> Option<Value> {
    serde_json::from_str(ollin_text::decode(file).ok()?).ok().filter(|document: &Value| document.get("schemaVersion").is_some())
}
