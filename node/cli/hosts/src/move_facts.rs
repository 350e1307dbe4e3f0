//! Collects the facts of the move from the folder and the observed hosts.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use ollin_folder::source::{Standing, WayBackRecord, WayBackStage};
use ollin_schema::{CommandRefused, RefusalCode};

use crate::observed::{HostName, Installation, ObservedCluster, ObservedNode};
use crate::session::FolderSession;
use crate::stage::{LogState, MoveFacts, MoveStage, RetiredHosts, WayBackFacts};

impl FolderSession {
    /// Returns the stage as far as the hosts show it. Only `cluster migrate` also examines the table and the log of a new cluster.
    pub fn stage(&self) -> MoveStage {
        MoveStage::of(self.move_facts())
    }

    pub fn move_facts(&self) -> MoveFacts {
        MoveFacts {
            log: if self.own_cluster().is_some() { LogState::Created } else { LogState::Unseen },
            has_begun_move: self.folder.history.has_begun_migration,
            awaits_creation: self.folder.before_move().is_ok_and(|record| record.awaits_creation),
            has_node_left_by_hand: self.observed.nodes.values().any(|node| self.has_left_by_hand(node)),
            way_back: self.way_back_record().map(|record| self.way_back_facts(&record)),
            ..MoveFacts::default()
        }
    }

    /// Returns the most advanced record of the way back that the folder or a host has.
    pub fn way_back_record(&self) -> Option<WayBackRecord> {
        let on_hosts = self.observed.hosts().filter_map(|(name, host)| {
            let record = self.record_on(host)?;
            // The replicas of a cluster that was never created are retired first, which says nothing about the later steps.
            let is_ahead = matches!(name, HostName::Replica(_)) && record.family.is_none();
            Some(if is_ahead { WayBackRecord { stage: WayBackStage::Recorded, ..record } } else { record })
        });
        let all = on_hosts.chain(self.folder.history.way_back.clone());
        all.max_by_key(|record| (record.is_by_hand, record.family.is_some(), record.stage, record.key_release.is_some()))
    }

    /// Refuses an outdated copy of the folder. Returns the last runs of `ollin cluster apply` on the hosts.
    pub fn require_current_copy(&self) -> Result<BTreeSet<String>> {
        let history = &self.folder.history;
        let own_ids = Vec::from_iter(self.own_cluster_ids());
        let mut runs = BTreeSet::new();
        for (_, host) in self.observed.hosts() {
            // A retired host may have got the runs of a new cluster's folder.
            if self.stage_on(host) != Some(WayBackStage::Retired) {
                let stale =
                    "a newer copy of this folder has been applied: use that copy, or run `ollin cluster apply --fetch-keys`";
                ensure!(host.record.is_known_to(history, &own_ids), CommandRefused::new(RefusalCode::StaleFolder, stale));
                runs.extend(host.record.last_apply().cloned());
            }
        }
        Ok(runs)
    }

    /// Returns how far the way back has come on one host.
    pub fn stage_on(&self, host: &Installation) -> Option<WayBackStage> {
        self.record_on(host).map(|record| record.stage)
    }

    /// Returns a host's record. A release from before a recovery does not count, because the survivor may have missed it.
    fn record_on(&self, host: &Installation) -> Option<WayBackRecord> {
        let records = &host.record.ways_back;
        let earlier = || self.folder.history.retired_clusters.iter().find_map(|id| records.get(id));
        records.get(self.cluster_id()).cloned().or_else(|| earlier().map(WayBackRecord::without_key_release))
    }

    /// Returns the observed cluster, unless a retired host has shown it. Such a host may belong to a new cluster by now.
    pub fn own_cluster(&self) -> Option<&ObservedCluster> {
        self.observed.cluster.as_ref().filter(|cluster| {
            let source = self.observed.replicas.get(&cluster.source_replica);
            source.is_none_or(|replica| self.stage_on(&replica.host) != Some(WayBackStage::Retired))
        })
    }

    /// Checks whether a node has left this cluster by hand. The operator may edit files that a command has delivered, and a node
    /// keeps those of an earlier cluster until it moves again.
    pub fn has_left_by_hand(&self, node: &ObservedNode) -> bool {
        let is_of_earlier_cluster = self.observed.is_new() || (node.has_finished_a_way_back() && !self.has_been_moved(node));
        node.has_left_by_hand() && self.stage_on(&node.host) < Some(WayBackStage::Delivered) && !is_of_earlier_cluster
    }

    fn way_back_facts(&self, record: &WayBackRecord) -> WayBackFacts {
        let is_cleared = record.stage >= WayBackStage::Cleared;
        let is_retired = |name: &HostName| {
            self.observed.hosts().any(|(other, host)| other == *name && self.stage_on(host) == Some(WayBackStage::Retired))
        };
        let description = self.folder.description();
        let replicas = description.hosts.iter().filter(|(_, host)| host.standing != Standing::Removed);
        let replicas = Vec::from_iter(replicas.map(|(id, _)| HostName::Replica(*id)));
        let hosts = Vec::from_iter(replicas.iter().cloned().chain(description.nodes.keys().cloned().map(HostName::Node)));
        let has_signing_ended = if record.family.is_some() {
            record.key_release.is_some() && self.own_cluster().is_none_or(|cluster| record.attesters.is_subset(&cluster.released))
        } else {
            is_cleared || replicas.iter().all(is_retired)
        };
        let retired = match hosts.iter().filter(|name| is_retired(name)).count() {
            0 => RetiredHosts::None,
            count if count == hosts.len() => RetiredHosts::All,
            _ => RetiredHosts::Some,
        };
        // A cluster that somebody has created since must release its keys like any other.
        let is_outdated = record.family.is_none() && self.own_cluster().is_some();
        let lacks_files = |node: &ObservedNode| self.stage_on(&node.host) < Some(WayBackStage::Delivered);
        WayBackFacts {
            is_shared: !is_outdated && self.observed.hosts().any(|(_, host)| self.stage_on(host).is_some()),
            has_signing_ended,
            is_cleared,
            has_node_without_files: self.observed.nodes.values().any(lacks_files),
            retired,
            is_by_hand: record.is_by_hand,
        }
    }
}

impl WayBackFacts {
    /// Returns the facts that the folder's own record shows, without a look at any host.
    pub fn of_folder(record: &WayBackRecord) -> Self {
        Self {
            is_shared: true,
            has_signing_ended: record.key_release.is_some() || record.stage >= WayBackStage::Cleared,
            is_cleared: record.stage >= WayBackStage::Cleared,
            has_node_without_files: record.stage < WayBackStage::Delivered,
            retired: if record.stage == WayBackStage::Retired { RetiredHosts::All } else { RetiredHosts::None },
            is_by_hand: record.is_by_hand,
        }
    }
}
