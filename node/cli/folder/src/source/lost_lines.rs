//! Restores the lost lines of `publishers.txt`. An account stays with the node that has it, unless a line says otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alloy_primitives::Address;
use anyhow::Result;
use ollin_keystore::document::{KeystoreFolder, KeystoreTable};
use ollin_text::counted;

use super::publishers::AccountOwners;
use super::{AppliedFolder, NODE_KEYS, PUBLISHERS_FILE, SourceFolder, disk};

impl SourceFolder {
    /// Notes the folder in a replica's record. A replica may have missed a run, so the version that this copy has applied wins.
    pub fn note_applied_accounts(&mut self, applied: &AppliedFolder) {
        let is_ours =
            applied.cluster_id == self.cluster.cluster_id || self.history.retired_clusters.contains(&applied.cluster_id);
        let is_latest = applied.hashes.get(PUBLISHERS_FILE) == self.history.applied_hashes.get(PUBLISHERS_FILE);
        if is_ours && (is_latest || self.applied_owners.is_empty()) {
            self.applied_owners = applied.account_owners();
        }
    }

    /// Gives each account of `table` that has no line to the listed node that has it. Returns a warning if there was any.
    pub(super) fn restore_lost_lines(&mut self, table: &KeystoreTable) -> Result<Option<String>> {
        let lines = self.account_lines()?;
        let unlisted = BTreeSet::from_iter(table.senders().map(|key| key.address).filter(|address| !lines.contains_key(address)));
        if unlisted.is_empty() {
            return Ok(None);
        }
        let mut owners = self.generated_owners();
        owners.extend(self.applied_owners.clone());
        owners.retain(|address, node| unlisted.contains(address) && self.description.nodes.contains_key(node));
        owners.iter().for_each(|(address, node)| self.assign_account(node, *address));
        Ok(owners.first_key_value().map(|(address, node)| {
            format!(
                "{PUBLISHERS_FILE} lacked {}, such as `{node} {address}`. Each account stays with the node that has it: to move \
                 one, change the name in its line",
                counted(owners.len(), "line")
            )
        }))
    }

    /// Returns each account that only one node has in the keystore that was last generated for it.
    fn generated_owners(&self) -> AccountOwners {
        let tables = Vec::from_iter(self.description.nodes.keys().filter_map(|node| Some((node, self.generated_table(node)?))));
        let mut users = BTreeMap::<Address, BTreeSet<&String>>::new();
        let attesters = |table: &KeystoreTable| BTreeSet::from_iter(table.attesters().map(|(key, _)| key.address));
        // Only keystores with the same attesters tell which of their other accounts are meant for all nodes.
        let are_comparable = tables.len() > 1 && BTreeSet::from_iter(tables.iter().map(|(_, table)| attesters(table))).len() == 1;
        for (node, table) in &tables {
            let accounts = if are_comparable { Vec::from_iter(table.senders()) } else { table.publishers().collect() };
            for key in accounts {
                users.entry(key.address).or_default().insert(node);
            }
        }
        users.retain(|_, nodes| nodes.len() == 1);
        users.into_iter().filter_map(|(address, mut nodes)| Some((address, nodes.pop_first()?.clone()))).collect()
    }

    /// Reads a node's generated keystore, or returns `None` if it is missing or damaged.
    fn generated_table(&self, node: &str) -> Option<KeystoreTable> {
        let prefix = format!("{NODE_KEYS}/");
        let files = disk::read_keys(&self.root.join(node), NODE_KEYS).ok().filter(|files| !files.is_empty())?;
        let files = files.into_iter().filter_map(|(path, file)| Some((path.strip_prefix(&prefix)?.to_owned(), file))).collect();
        KeystoreFolder::parse(Path::new(NODE_KEYS), &files).ok()?.table().ok()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::source::{CLUSTER_FILE, DESCRIPTION_FILE, sha256};

    #[test]
    fn a_lost_line_is_restored_from_the_latest_record_unless_a_line_says_otherwise_or_its_node_is_gone() {
        let root = tempfile::tempdir().unwrap();
        let [lost, moved, orphaned] = [1, 2, 3].map(Address::repeat_byte);
        let replica = json!({ "id": 1, "address": "one:7000", "fingerprint": "f".repeat(64) });
        let validator = json!({ "attester": Address::repeat_byte(9), "publisher": [lost, moved, orphaned] });
        for (path, text) in [
            (DESCRIPTION_FILE, "use = 'signing'\nruntime = 'systemd'\nkeys = 'keys'\nhosts.1.ssh = 'one'\n[nodes.a]\n[nodes.b]"),
            (CLUSTER_FILE, &json!({ "cluster_id": "c".repeat(32), "replicas": [replica] }).to_string()),
            ("admin.key", "key"),
            ("certificates/ca.pem", "authority"),
            ("keys/k.json", &json!({ "schemaVersion": 1, "validators": [validator] }).to_string()),
            (PUBLISHERS_FILE, &format!("# a comment\ra {moved}\r")),
        ] {
            disk::replace(&root.path().join(path), Some(&text.into())).unwrap();
        }
        let mut folder = SourceFolder::open(root.path()).unwrap();
        let [outdated, latest] =
            [format!("a {lost}"), format!("b {lost}\nb {moved}\ngone {orphaned}")].map(|text| AppliedFolder {
                hashes: [(PUBLISHERS_FILE.to_owned(), sha256(&text))].into(),
                texts: [(PUBLISHERS_FILE.to_owned(), text)].into(),
                ..folder.as_applied()
            });
        folder.history.applied_hashes.clone_from(&latest.hashes);
        [&outdated, &latest, &outdated].into_iter().for_each(|applied| folder.note_applied_accounts(applied));
        let table = folder.keystores().unwrap().table().unwrap();
        assert!(folder.restore_lost_lines(&table).unwrap().is_some());
        assert_eq!(folder.account_owners().unwrap(), [(lost, "b".to_owned()), (moved, "a".to_owned())].into());
    }
}
