//! The record of `ollin cluster migrate-back`, and the files with which a node signs without Ollin.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Result, ensure};
use ollin_keystore::document::Account;
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use super::node_keystore::{KeyHolder, KeystoreRecipient};
use super::{Files, RenderedCluster, RenderedNode, SourceFolder, disk, logins};

/// The subfolder into which `--files-only` writes.
pub const WAY_BACK_FOLDER: &str = "way-back";
const NOTICE: &str =
    "# This node has left Ollin, so you may edit this file. Keep it, because it names the node's database and keys.\n";

/// The decision to go back, as the folder and each host store it. Later releases must be able to read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WayBackRecord {
    pub stage: WayBackStage,
    pub destination: Destination,
    /// The only attesters that may reach a node although they are released.
    pub attesters: BTreeSet<Address>,
    /// The attesters among those that are released, and that no node gets.
    pub given_up: BTreeSet<Address>,
    /// True if the move never changed a node's settings, so that the nodes only need their table back.
    pub keeps_settings: bool,
    /// The nodes' family, or `None` if the cluster was never created.
    pub family: Option<Family>,
    /// The runs of `ollin cluster apply` that a copy of the folder must know in order to continue.
    pub runs: BTreeSet<String>,
    pub release: Option<ReleaseLimits>,
}

/// The progress of the way back. The last two stages concern only the host that has the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WayBackStage {
    Recorded,
    /// The nodes may get their files, because the table has its minimum slots, or because the last slot has passed.
    Cleared,
    Delivered,
    Retired,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Destination {
    /// All nodes share one table.
    Postgres,
    /// This node alone gets the keys, and has no database.
    Node(String),
}

/// The end of the cluster's signing for the released attesters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseLimits {
    /// The last slot of each rollup in which the cluster may have signed.
    pub last_slots: BTreeMap<Address, Slot>,
    /// The Unix time after which no node attests to any of those slots.
    pub attestations_end_at: u64,
}

/// Checks whether a node's override or `node.env` is one that the way back has written.
pub fn has_way_back_notice(file: &[u8]) -> bool {
    String::from_utf8_lossy(file).contains(NOTICE.trim_end())
}

impl WayBackRecord {
    pub fn returned_attesters(&self) -> BTreeSet<Address> {
        &self.attesters - &self.given_up
    }
}

impl SourceFolder {
    /// Returns the keystore of each node that has a generated one, with the real keys of its part of `attesters`.
    ///
    /// # Errors
    /// If a key is in a hardware module.
    pub fn keystores_with_keys(
        &mut self,
        rendered: &RenderedCluster,
        attesters: &BTreeSet<Address>,
    ) -> Result<BTreeMap<String, RenderedNode>> {
        let keys = self.read_keys(&mut Vec::new())?;
        let owners = self.account_owners()?;
        let login_keys = rendered.replicas.values().next().and_then(logins::login_keys);
        let mut nodes = BTreeMap::new();
        for (name, present) in rendered.nodes.iter().filter(|(_, node)| !node.attesters.is_empty()) {
            let of_login = login_keys.as_ref().and_then(|allowed| allowed.get(&present.login));
            let senders = of_login.map_or_else(|| keys.senders.clone(), |allowed| allowed & &keys.senders);
            let allowed = Some(&(&present.attesters & attesters) | &senders);
            let mut node = RenderedNode { environment: present.environment.clone(), ..RenderedNode::default() };
            KeystoreRecipient { keys: &keys, name, ssh: None, allowed, holder: KeyHolder::Node }.write(&owners, &mut node);
            let funders = keys.table.funders().filter(|key| senders.contains(&key.address));
            let publishers = keys.table.publishers().filter(|key| node.publishers.contains(&key.address));
            let attesters = keys.table.attesters().map(|(key, _)| key).filter(|key| node.attesters.contains(&key.address));
            for key in attesters.chain(publishers).chain(funders) {
                ensure!(
                    !matches!(key.account.eth(), Account::Address(_)),
                    "the key of {} is in a hardware module, which {name} cannot use: write its key or a remote signer into the \
                     folder's keystore",
                    key.address
                );
            }
            nodes.insert(name.clone(), node);
        }
        Ok(nodes)
    }

    /// Returns the file with a node's variables. They always decide on the database, because the node's own files may name none.
    ///
    /// # Errors
    /// If a value cannot be written.
    pub fn settings_without_ollin(&self, name: &str, present: &RenderedNode, database_url: Option<&str>) -> Result<Files> {
        let mut variables = present.environment.clone();
        let settings = &self.description.nodes[name].settings;
        variables.retain(|variable, _| variable == "KEY_STORE_DIRECTORY" || settings.contains_key(variable));
        variables.insert("VALIDATOR_HA_SIGNING_ENABLED".to_owned(), database_url.is_some().to_string());
        variables.insert("VALIDATOR_HA_NODE_ID".to_owned(), name.to_owned());
        variables.insert("VALIDATOR_HA_DATABASE_URL".to_owned(), database_url.unwrap_or_default().to_owned());
        let mut files = self.files_without_companion(name, &variables)?;
        files.values_mut().for_each(|file| file.extend(NOTICE.bytes()));
        Ok(files)
    }

    /// Writes each node's files into a subfolder of [`WAY_BACK_FOLDER`].
    ///
    /// # Errors
    /// If that folder exists, or a file cannot be written.
    pub fn write_way_back(&self, nodes: &BTreeMap<String, Files>) -> Result<()> {
        let root = self.root.join(WAY_BACK_FOLDER);
        ensure!(!root.exists(), "{WAY_BACK_FOLDER} exists already, and may have files for another destination: move it away");
        for (name, files) in nodes {
            files.iter().try_for_each(|(path, file)| disk::replace(&root.join(name).join(path), Some(file)))?;
        }
        Ok(())
    }
}
