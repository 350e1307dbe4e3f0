//! Reads a folder of keystores as an official node does. It shares no code with Ollin, whose output it checks.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/loader.ts`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use alloy::primitives::{Address, B256};
use alloy::signers::local::PrivateKeySigner;
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The result of reading a node's keystores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadedKeystore {
    pub attesters: BTreeMap<Address, LoadedAttester>,
    /// The account that tops up the publishers. A node forgets it when it merges several files.
    pub funding_account: Option<Address>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadedAttester {
    pub key: KeySource,
    pub coinbase: Address,
    pub publishers: BTreeSet<Address>,
}

/// The place from which a node gets an account's signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeySource {
    Plain(B256),
    /// An encrypted key file. The test node reads only its address, and cannot sign with it.
    Encrypted,
    RemoteSigner {
        url: String,
    },
}

/// The text of each keystore in a folder.
#[derive(Debug, PartialEq, Eq)]
pub struct KeystoreFiles(BTreeMap<PathBuf, String>);

impl LoadedKeystore {
    pub fn publishers(&self) -> BTreeSet<Address> {
        self.attesters.values().flat_map(|attester| attester.publishers.iter().copied()).collect()
    }
}

impl KeystoreFiles {
    pub fn read(folder: &Path) -> Result<Self> {
        let mut files = BTreeMap::new();
        for entry in folder.read_dir().with_context(|| format!("reading {}", folder.display()))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json")) {
                let text = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
                files.insert(path, text);
            }
        }
        Ok(Self(files))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Merges the files. Fails if there is none, if one is invalid, or if an attester stands twice.
    pub fn load(&self) -> Result<LoadedKeystore> {
        ensure!(!self.is_empty(), "the folder has no keystore");
        let documents = self.0.values().map(|text| serde_json::from_str(text)).collect::<Result<Vec<Value>, _>>()?;
        let default = |name: &str| documents.iter().rev().find_map(|document| document.get(name));
        let mut loaded = LoadedKeystore::default();
        for entry in documents.iter().flat_map(|document| items(document.get("validators"))) {
            let field = |name: &str| entry.get(name).or_else(|| default(name));
            let accounts =
                |name| items(field(name)).iter().map(|item| account(item, field("remoteSigner"))).collect::<Result<Vec<_>>>();
            let publishers = BTreeSet::from_iter(accounts("publisher")?.into_iter().map(|(address, _)| address));
            for (address, key) in accounts("attester")? {
                let coinbase = field("coinbase").map_or(Ok(address), Address::deserialize)?;
                let attester = LoadedAttester { key, coinbase, publishers: publishers.clone() };
                ensure!(loaded.attesters.insert(address, attester).is_none(), "the attester {address} stands twice");
            }
        }
        if let ([_], Some(funder)) = (&documents[..], default("fundingAccount")) {
            loaded.funding_account = Some(account(funder, default("remoteSigner"))?.0);
        }
        Ok(loaded)
    }
}

/// Returns the items of a field that may be a list, one item, or missing.
fn items(field: Option<&Value>) -> &[Value] {
    field.map_or(&[], |field| field.as_array().map_or(std::slice::from_ref(field), Vec::as_slice))
}

fn account(item: &Value, default_signer: Option<&Value>) -> Result<(Address, KeySource)> {
    if let Ok(key) = B256::deserialize(item) {
        return Ok((PrivateKeySigner::from_bytes(&key)?.address(), KeySource::Plain(key)));
    }
    if let Some(path) = item["path"].as_str() {
        let file: Value = serde_json::from_slice(&fs::read(path).with_context(|| format!("reading {path}"))?)?;
        return Ok((Address::deserialize(&file["address"])?, KeySource::Encrypted));
    }
    let address = Address::deserialize(item.get("address").unwrap_or(item)).with_context(|| format!("the account {item}"))?;
    let url = item.get("remoteSignerUrl").or(default_signer).with_context(|| format!("{address} has no signer"))?;
    Ok((address, KeySource::RemoteSigner { url: String::deserialize(url)? }))
}
