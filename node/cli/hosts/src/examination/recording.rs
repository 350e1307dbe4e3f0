//! Keeps the record of the nodes' own attesters up to date, in the folder and on the replicas' hosts.

use std::collections::BTreeSet;

use futures::future::join_all;
use ollin_folder::source::{ApplyHistory, BeforeMove, FileChanges};

use crate::observed::HostName;
use crate::old_keys::record::{AttestersByNode, OwnKeysRecord};
use crate::remote::HostAction;
use crate::session::FolderSession;

impl FolderSession {
    /// Adds what was `seen` to the folder's record in memory, and completes the observed state with all that is known.
    pub fn note_own_keys(&mut self, seen: AttestersByNode) {
        // Each command has refused a damaged file by now. Without the file nothing is recorded, which only holds keys back.
        let Ok(before) = self.folder.before_move() else { return };
        let old = self.own_keys_record(&before);
        let mut attesters = old.attesters.clone();
        attesters.extend(seen);
        attesters.retain(|name, _| self.folder.description().nodes.contains_key(name));
        let version = old.version.saturating_add((attesters != old.attesters).into());
        let noted = self.folder.edit_before_move(|record| {
            record.own_attesters.clone_from(&attesters);
            record.own_attesters_version = version;
        });
        if noted.is_ok() {
            self.observed.recorded_own_keys =
                seen_by_the_move(&before, &self.folder.history).into_iter().chain(attesters).collect();
        }
    }

    /// Gives the record to each replica's host that lacks it. Returns a warning for each that fails.
    pub async fn share_own_keys_record(&self) -> Vec<String> {
        let Ok(before) = self.folder.before_move() else { return Vec::new() };
        let record = self.own_keys_record(&before);
        let facts = &[("own-keys".to_owned(), serde_json::json!(record).to_string().into_bytes())].into();
        let lacking = self.observed.replicas.iter().filter(|(_, replica)| {
            record.version > 0 && replica.host.has_replica() && replica.own_keys.as_ref() != Some(&record)
        });
        let results = join_all(lacking.map(async |(id, _)| {
            let name = HostName::Replica(*id);
            let sent = async { self.fleet.host(&name)?.send(HostAction::KeepOwnKeys, &FileChanges::new(), facts).await }.await;
            sent.err().map(|error| format!("{name} has not recorded which nodes have old keys ({error:#}): apply again"))
        }));
        results.await.into_iter().flatten().collect()
    }

    fn own_keys_record(&self, before: &BeforeMove) -> OwnKeysRecord {
        let of_folder = OwnKeysRecord {
            cluster_id: self.cluster_id().to_owned(),
            version: before.own_attesters_version,
            attesters: before.own_attesters.clone(),
        };
        let on_hosts = self.observed.replicas.values().filter_map(|replica| replica.own_keys.as_ref());
        on_hosts.filter(|record| self.own_cluster_ids().any(|id| id == record.cluster_id)).fold(of_folder, OwnKeysRecord::merge)
    }
}

/// Returns what the move itself has shown of each node: the keys that it had, unless its table was locked.
fn seen_by_the_move(before: &BeforeMove, history: &ApplyHistory) -> AttestersByNode {
    let has_locked = history.has_begun_migration && history.is_old_database_closed && before.operator_url.is_some();
    let with_keys = before.keys.iter().map(|(name, keys)| (name.clone(), keys.coinbases.keys().copied().collect()));
    let locked = before.databases.iter().filter(|(_, url)| has_locked && url.is_some());
    with_keys.chain(locked.map(|(name, _)| (name.clone(), BTreeSet::new()))).collect()
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_folder::source::NodeKeys;

    use super::*;

    #[test]
    fn a_table_that_the_move_has_locked_counts_for_a_node_that_was_never_examined() {
        let keys = NodeKeys { coinbases: [(Address::ZERO, Address::ZERO)].into(), ..NodeKeys::default() };
        let before = BeforeMove {
            databases: [("a".to_owned(), Some("url".to_owned())), ("b".to_owned(), None)].into(),
            keys: ["a", "b"].map(|name| (name.to_owned(), keys.clone())).into(),
            operator_url: Some("url".to_owned()),
            ..BeforeMove::default()
        };
        let counts = |is_old_database_closed| {
            let history = ApplyHistory { has_begun_migration: true, is_old_database_closed, ..ApplyHistory::default() };
            Vec::from_iter(seen_by_the_move(&before, &history).values().map(BTreeSet::len))
        };
        assert_eq!(counts(true), [0, 1]);
        assert_eq!(counts(false), [1, 1]);
    }
}
