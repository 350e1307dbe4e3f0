//! The state that the operator's folder describes.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_folder::source::{
    AppliedFolder, ApplyHistory, Description, Files, OVERRIDE_FILE, RenderedCluster, SourceFolder, Standing,
};
use ollin_hosts::key_guard::Attesters;
use ollin_hosts::observed::{HostName, Observed, ObservedNode};
use ollin_hosts::record::{AppliedRecord, differing, is_keystore, with_hashed_keys};

#[derive(Clone)]
pub struct Wanted {
    pub cluster_id: String,
    pub description: Description,
    /// Each replica's address in `cluster.json`.
    pub addresses: BTreeMap<u64, String>,
    /// The fingerprint of each replica's certificate in the folder.
    pub fingerprints: BTreeMap<u64, String>,
    /// The hash of the folder's `admin.key`.
    pub admin_key_hash: Option<String>,
    pub history: ApplyHistory,
    /// The description of the folder for the replicas' records.
    pub folder: AppliedFolder,
    /// The hosts' files, with a hash in place of each keystore.
    pub rendered: RenderedCluster,
    /// The hash of the release on the operator's machine, if it has one.
    pub release: Option<String>,
    pub purpose: RunPurpose,
    /// True if the folder has the files for a way back by hand.
    pub has_way_back_files: bool,
    /// The attesters with which the move has seen each node.
    pub attesters_before_move: BTreeMap<String, BTreeSet<Address>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunPurpose {
    Apply,
    /// The run is a part of `cluster migrate`, which has just explained why the nodes need a restart.
    Move,
    /// The way back is unfinished, so the run changes only the replicas' settings.
    Repair {
        /// True if all nodes were seen to be still on Ollin.
        may_start_cluster: bool,
    },
}

impl Wanted {
    pub fn new(folder: &SourceFolder, mut rendered: RenderedCluster, release: Option<String>) -> Self {
        rendered.folder_files.clear();
        for files in rendered.replicas.values_mut().chain(rendered.nodes.values_mut().map(|node| &mut node.signing_files)) {
            *files = with_hashed_keys(files);
        }
        let seen = folder.before_move().unwrap_or_default().keys;
        Self {
            attesters_before_move: seen.into_iter().map(|(name, keys)| (name, keys.coinbases.into_keys().collect())).collect(),
            cluster_id: folder.cluster().cluster_id.clone(),
            description: folder.description().clone(),
            addresses: folder.cluster().replicas.iter().map(|replica| (replica.id.get(), replica.address.clone())).collect(),
            fingerprints: folder
                .cluster()
                .replicas
                .iter()
                .map(|replica| (replica.id.get(), replica.fingerprint.clone()))
                .collect(),
            admin_key_hash: folder.admin_key_hash().ok(),
            history: folder.history.clone(),
            rendered,
            release,
            purpose: RunPurpose::Apply,
            has_way_back_files: folder.has_way_back_files(),
            folder: folder.as_applied(),
        }
    }

    pub(crate) const fn only_repairs(&self) -> bool {
        matches!(self.purpose, RunPurpose::Repair { .. })
    }

    /// Returns the cluster's id, and those from before each `cluster recover`.
    pub(crate) fn own_ids(&self) -> Vec<&str> {
        self.history.retired_clusters.iter().chain([&self.cluster_id]).map(String::as_str).collect()
    }

    /// Returns a host's `record` with this folder as the applied one.
    pub(crate) fn noted_in(&self, name: &HostName, record: &AppliedRecord) -> AppliedRecord {
        let folder = matches!(name, HostName::Replica(_)).then(|| self.folder.clone());
        AppliedRecord { folder_digest: Some(self.folder.digest()), folder, ..record.clone() }
    }

    /// Checks whether a node's host has the files that give the node this cluster's database, also from before a recovery.
    pub(crate) fn has_moved(&self, node: &ObservedNode) -> bool {
        self.own_ids().into_iter().any(|id| node.has_files_of(id))
    }

    /// Returns the attesters for which a node can sign through the cluster only once it has all its files.
    pub fn new_attesters(&self, name: &str, node: &ObservedNode) -> Attesters {
        let wanted = &self.rendered.nodes[name];
        if wanted.has_generated_keystore() {
            Attesters::These(&wanted.attesters - &node.host.record.accounts)
        } else if self.has_moved(node) || node.login_at(&self.cluster_id).is_some() {
            Attesters::These(BTreeSet::new())
        } else {
            // A keystore that the operator writes may have any attester, unless the move has read it.
            self.attesters_before_move.get(name).cloned().map_or(Attesters::Unknown, Attesters::These)
        }
    }

    /// Returns the paths at which a node's host differs from the folder.
    pub fn node_differences(&self, name: &str, scope: FileScope, node: &ObservedNode) -> BTreeSet<String> {
        let files = files_for(&self.rendered, &HostName::Node(name.to_owned()), scope);
        let has_keystore = files.keys().any(|path| is_keystore(path));
        let mut paths = differing(&files, &node.host.files);
        paths.retain(|path| files.contains_key(path) || (has_keystore && is_keystore(path)));
        // The companion's override alone would send the node back to its old database.
        paths.retain(|path| path != OVERRIDE_FILE || scope == FileScope::All || !self.has_moved(node));
        if node.settings_file.is_unread && files.contains_key("node.env") {
            paths.insert("node.env".to_owned());
        }
        paths
    }

    /// Checks whether a run has begun to renew the certificate of replica `id`. No other step touches that replica meanwhile.
    pub(crate) fn is_being_renewed(&self, id: u64) -> bool {
        self.history.renewal.as_ref().is_some_and(|renewal| renewal.replica == id)
    }

    pub(crate) fn is_joining(&self, id: u64) -> bool {
        self.description.hosts[&id].standing == Standing::Joining
    }

    /// Checks whether two hosts are known to be on one machine, where they share the installed release.
    pub(crate) fn share_machine(&self, observed: &Observed, names: [&HostName; 2]) -> bool {
        let [left, right] = names.map(|name| observed.hosts().find(|(other, _)| other == name)?.1.machine.as_ref());
        (left.is_some() && left == right) || self.destination(names[0]) == self.destination(names[1])
    }

    /// Returns the `ssh` of a host.
    fn destination(&self, name: &HostName) -> Option<&String> {
        match name {
            HostName::Replica(id) => Some(&self.description.hosts[id].ssh),
            HostName::Node(node) => self.description.nodes[node].ssh.as_ref(),
        }
    }

    /// Returns the addresses in a host's keystore.
    pub fn accounts(&self, name: &HostName) -> BTreeSet<Address> {
        match name {
            HostName::Replica(_) => &self.rendered.attesters | &self.rendered.senders,
            HostName::Node(node) => &self.rendered.nodes[node].attesters | &self.rendered.nodes[node].publishers,
        }
    }
}

/// The files that a node's host gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FileScope {
    /// The node's own settings and its keystore are left out.
    CompanionOnly,
    All,
}

pub(crate) fn files_for(rendered: &RenderedCluster, name: &HostName, scope: FileScope) -> Files {
    match name {
        HostName::Replica(id) => rendered.replicas[id].clone(),
        HostName::Node(node) => {
            let node = &rendered.nodes[node];
            node.companion_files
                .clone()
                .into_iter()
                .chain(node.signing_files.clone().into_iter().filter(|_| scope == FileScope::All))
                .collect()
        }
    }
}
