//! The record of `ollin cluster migrate-back`, and the files with which a node signs without Ollin.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Result, ensure};
use ollin_keystore::document::Account;
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use super::env_file::EnvVariables;
use super::node_keystore::{KeyHolder, KeystoreRecipient};
use super::render::GENERATED_NOTICE;
use super::{Files, RenderedCluster, RenderedNode, SourceFolder, disk, logins};

/// The subfolder into which `--files-only` writes.
pub const WAY_BACK_FOLDER: &str = "way-back";
/// The number of slots after the current one for which a node may have made claims.
pub const SLOTS_AHEAD: u64 = 3;
pub(super) const NOTICE: &str =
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
    /// The end of the cluster's signing, once it has released the keys.
    #[serde(rename = "release")]
    pub key_release: Option<ReleaseLimits>,
    /// The nodes' roles in their database. Release 0.7.0 has recorded none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roles: BTreeSet<String>,
    /// True if the nodes have gone back by hand, so that no command changes them or their table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_by_hand: bool,
}

/// The progress of the way back. In a host's record, the last two stages concern only that host. In the folder's, they
/// concern all hosts.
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
    /// The move of several nodes without a database is given up, and each gets the attesters that only it had.
    AsBefore(BTreeMap<String, BTreeSet<Address>>),
}

/// The end of the cluster's signing for the released attesters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseLimits {
    /// The last slot of each rollup in which the cluster may have signed.
    pub last_slots: BTreeMap<Address, Slot>,
    /// The Unix time after which no node attests to any of those slots.
    pub attestations_end_at: u64,
    /// The times of each rollup's slots, which nobody can ask a retired cluster for. Release 0.7.0 has recorded none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub slot_times: BTreeMap<Address, SlotTimes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotTimes {
    /// The Unix time at which slot 0 starts.
    pub genesis_time: u64,
    pub slot_duration_s: u64,
}

impl ReleaseLimits {
    /// Returns limits that also cover whatever may have been signed until the Unix time `now`. Those of release 0.7.0 stay as they are.
    #[must_use]
    pub fn covering(&self, now: u64) -> Self {
        let mut limits = self.clone();
        for (rollup, times) in &self.slot_times {
            let last = limits.last_slots.entry(*rollup).or_default();
            *last = times.slot_at(now).saturating_add(SLOTS_AHEAD).max(*last);
            limits.attestations_end_at = limits.attestations_end_at.max(times.end_of(last.saturating_add(1)));
        }
        limits
    }

    /// Returns the higher of each limit in this and in `other`.
    #[must_use]
    pub fn at_least(mut self, other: &Self) -> Self {
        for (rollup, slot) in &other.last_slots {
            let last = self.last_slots.entry(*rollup).or_default();
            *last = (*slot).max(*last);
        }
        self.attestations_end_at = self.attestations_end_at.max(other.attestations_end_at);
        self.slot_times.extend(&other.slot_times);
        self
    }

    /// Returns the Unix time at which the first of the last slots ends. For a record of release 0.7.0, it is one slot too late.
    pub fn signing_ends_at(&self) -> Option<u64> {
        let end = |(rollup, last): (&Address, &Slot)| {
            self.slot_times.get(rollup).map_or(self.attestations_end_at, |times| times.end_of(*last))
        };
        self.last_slots.iter().map(end).min().filter(|end| *end > 0)
    }
}

impl SlotTimes {
    pub const fn end_of(self, slot: Slot) -> u64 {
        self.genesis_time.saturating_add(slot.get().saturating_add(1).saturating_mul(self.slot_duration_s))
    }

    pub fn slot_at(self, timestamp: u64) -> Slot {
        Slot::new(timestamp.saturating_sub(self.genesis_time).checked_div(self.slot_duration_s).unwrap_or_default())
    }
}

/// Checks whether a node's override or `node.env` is one that the way back has written.
pub fn has_way_back_notice(file: &[u8]) -> bool {
    String::from_utf8_lossy(file).contains(NOTICE.trim_end())
}

impl WayBackRecord {
    pub fn returned_attesters(&self) -> BTreeSet<Address> {
        &self.attesters - &self.given_up
    }

    #[must_use]
    pub fn without_key_release(&self) -> Self {
        Self { key_release: None, ..self.clone() }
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
        let belongs_to_keystore =
            |variable: &str| variable == "KEY_STORE_DIRECTORY" || super::NodeVariables::REPLACED_BY_KEYSTORE.contains(&variable);
        variables.retain(|variable, _| belongs_to_keystore(variable) || settings.contains_key(variable));
        variables.insert("VALIDATOR_HA_SIGNING_ENABLED".to_owned(), database_url.is_some().to_string());
        variables.insert("VALIDATOR_HA_NODE_ID".to_owned(), name.to_owned());
        variables.insert("VALIDATOR_HA_DATABASE_URL".to_owned(), database_url.unwrap_or_default().to_owned());
        self.files_after_leaving(name, &variables)
    }

    /// Returns the file that gives a node these variables, and that says that it is no longer generated.
    ///
    /// # Errors
    /// If a value cannot be written.
    pub fn files_after_leaving(&self, name: &str, variables: &EnvVariables) -> Result<Files> {
        let mut files = self.files_without_companion(name, variables)?;
        for file in files.values_mut() {
            *file = [NOTICE.as_bytes(), file.strip_prefix(GENERATED_NOTICE.as_bytes()).unwrap_or(file)].concat();
        }
        Ok(files)
    }

    /// Checks whether `--files-only` has written the nodes' files, with which they may have left by hand.
    pub fn has_way_back_files(&self) -> bool {
        self.root.join(WAY_BACK_FOLDER).exists()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_raised_to_the_slots_that_may_have_been_claimed_and_never_lowered() {
        let limits = ReleaseLimits {
            last_slots: [(Address::ZERO, Slot::new(20))].into(),
            attestations_end_at: 1_220,
            slot_times: [(Address::ZERO, SlotTimes { genesis_time: 1_000, slot_duration_s: 10 })].into(),
        };
        assert_eq!(limits.signing_ends_at(), Some(1_210));
        assert_eq!(limits.covering(1_100), limits);
        let later = limits.covering(1_305);
        assert_eq!((later.last_slots[&Address::ZERO], later.attestations_end_at), (Slot::new(33), 1_350));
        assert_eq!(limits.clone().at_least(&later), later);
        assert_eq!(later.clone().at_least(&limits), later);
    }
}
