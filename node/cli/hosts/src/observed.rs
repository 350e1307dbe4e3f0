//! The state of the hosts and of the cluster, as far as it decides the steps.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use ollin_folder::source::env_file::{self, EnvVariables};
use ollin_folder::source::{
    ApplyHistory, Description, FetchedEdits, Files, HOST_OVERRIDE_FILE, NodeLayout, NodeVariables, OVERRIDE_FILE, RenderedNode,
    WayBackStage, has_way_back_notice, node_variables, text_of,
};
use ollin_judgement::{NeededKey, ReplicaHealth};
use ollin_protocol::official::Family;
use ollin_schema::view::{Outage, OutageCause};
use serde::Serialize;

use crate::bypass::Bypass;
use crate::companion_files::COMPANION_SETTINGS;
use crate::fallback::Fallback;
use crate::old_keys::record::OwnKeysRecord;
use crate::record::{AppliedRecord, is_keystore};
use crate::setup::{NodeCommands, NodePresence, SettingsFileUse};

/// A replica's or a node's place on a machine. One machine may have both.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
pub enum HostName {
    #[display("replica {_0}")]
    Replica(u64),
    Node(String),
}

#[derive(Clone, Default)]
pub struct Observed {
    pub replicas: BTreeMap<u64, ObservedReplica>,
    pub nodes: BTreeMap<String, ObservedNode>,
    /// The other hosts, each with the reason why it could not be observed.
    pub unreachable: BTreeMap<HostName, String>,
    /// The cluster as a running majority sees it, or `None` if there is none or the cluster is not created.
    pub cluster: Option<ObservedCluster>,
    /// The diagnosis at the time of the observation. A planned step does not change it.
    pub outages: Vec<Outage>,
    /// The attesters for which each node was last known to be able to sign by itself. A node that is not listed may have any.
    pub recorded_own_keys: BTreeMap<String, BTreeSet<Address>>,
}

/// The files and the service of a replica or a companion.
#[derive(Clone, Default)]
pub struct Installation {
    /// The files, with a hash in place of each keystore.
    pub files: Files,
    pub record: AppliedRecord,
    pub is_running: bool,
    /// A text that is equal for all installations on one machine, by whatever name `ssh` reaches it.
    pub machine: Option<String>,
    /// The default log driver of the host's Docker, if that has answered.
    pub log_driver: Option<String>,
    /// The hash of the release with which the service would start.
    pub installed_release: Option<String>,
    pub running_release: Option<String>,
    /// The version of the installed release, such as `0.6.0`, if it is known.
    pub installed_version: Option<String>,
    pub running_version: Option<String>,
}

#[derive(Clone, Default)]
pub struct ObservedReplica {
    pub host: Installation,
    pub has_data: bool,
    pub is_disk_full: bool,
    /// The health, or `None` if the replica is stopped or its status cannot be read from here.
    pub health: Option<ReplicaHealth>,
    /// The replica's own words for its first fault, or the reason why its status cannot be read.
    pub fault: String,
    pub halt: Option<ObservedHalt>,
    /// True if the replica says that the cluster is not created.
    pub is_sealed: bool,
    pub cluster_ids: BTreeSet<String>,
    /// The cluster's attesters whose keys the replica has loaded.
    pub loaded_keys: BTreeSet<Address>,
    pub pending: Option<PendingRestart>,
    pub own_keys: Option<OwnKeysRecord>,
}

/// The state of a halted replica's log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ObservedHalt {
    WithEmptyLog,
    WithEntries,
}

/// A restart whose success no run has confirmed.
#[derive(Clone, Copy)]
pub struct PendingRestart {
    /// False if the files may have changed, but the process has not.
    pub has_started: bool,
    pub health_before: ReplicaHealth,
}

#[derive(Clone, Default)]
pub struct ObservedNode {
    pub host: Installation,
    /// The signing variables of the node's process, or `None` if it does not run.
    pub variables: Option<EnvVariables>,
    pub presence: NodePresence,
    /// The commands for the node's host, or `None` if its unit is unknown.
    pub commands: Option<NodeCommands>,
    pub layout: NodeLayout,
    pub settings_file: SettingsFileUse,
    /// True if the companion was asked, and reaches no replica.
    pub is_cut_off: bool,
    /// The way in which the node may sign beside the cluster, or `None` if the examination has found none.
    pub bypass: Option<Bypass>,
    pub fallback: Fallback,
    /// The attesters that the cluster does not know in each of the node's own keystores and variables, which it no longer reads.
    pub stray_keys: BTreeMap<String, BTreeSet<Address>>,
    /// True if the node runs, and has neither a keystore nor an attester in its variables.
    pub runs_without_keys: bool,
    pub has_preferred_peers: bool,
    /// The source on the host of each folder that the node's own files mount in its container.
    pub mounts: BTreeMap<String, String>,
    pub has_outdated_settings: bool,
    pub has_outdated_keys: bool,
    pub has_outdated_companion: bool,
    /// True if the companion has reached no replica after its last start by a run.
    pub has_failed_companion: bool,
    /// True if a run has drained the node, and has not ended that drain.
    pub is_drained_by_apply: bool,
    /// The hashes of the private keys and mnemonics in the node's own files.
    pub raw_keys: BTreeSet<String>,
}

#[derive(Clone, Default)]
pub struct ObservedCluster {
    /// The replica that has given this view.
    pub source_replica: u64,
    pub members: BTreeMap<u64, ObservedMember>,
    /// All attesters that have ever been bound.
    pub bound: BTreeSet<Address>,
    pub drop_in: BTreeSet<Address>,
    pub family: Option<Family>,
    pub rollup_count: usize,
    pub released: BTreeSet<Address>,
    pub frozen: BTreeSet<Address>,
    /// The attesters that are frozen, or whose proposals are stopped.
    pub signing_elsewhere: BTreeSet<Address>,
    pub publishers: BTreeSet<Address>,
    /// The publishers that official nodes need, and that some replica lacks.
    pub differing_publishers: Vec<NeededKey>,
    pub awaits_key_comparison: bool,
    /// The logins that have been heard before, but not recently.
    pub silent_logins: BTreeSet<String>,
    /// The logins that have been heard recently, whether or not their nodes can work.
    pub heard_logins: BTreeSet<String>,
    pub live_logins: BTreeSet<String>,
    /// The rollups of each login whose node has named any.
    pub rollups_of_logins: BTreeMap<String, BTreeSet<Address>>,
    pub drained_nodes: BTreeSet<String>,
    /// True for nodes of 4.x, which crash when their companion restarts.
    pub nodes_exit_without_companion: bool,
    /// The version of the rules that is in force.
    pub rules: u16,
    pub can_raise_rules: bool,
}

#[derive(Clone, Default)]
pub struct ObservedMember {
    pub address: String,
    pub is_voter: bool,
    pub is_witness: bool,
    pub is_heard: bool,
}

impl Observed {
    pub fn hosts(&self) -> impl Iterator<Item = (HostName, &Installation)> {
        let replicas = self.replicas.iter().map(|(id, replica)| (HostName::Replica(*id), &replica.host));
        replicas.chain(self.nodes.iter().map(|(name, node)| (HostName::Node(name.clone()), &node.host)))
    }

    pub fn host(&self, name: &HostName) -> &Installation {
        match name {
            HostName::Replica(id) => &self.replicas[id].host,
            HostName::Node(node) => &self.nodes[node].host,
        }
    }

    pub fn host_mut(&mut self, name: &HostName) -> &mut Installation {
        match name {
            HostName::Replica(id) => &mut self.replicas.entry(*id).or_default().host,
            HostName::Node(node) => &mut self.nodes.entry(node.clone()).or_default().host,
        }
    }

    /// Adds the edits that the folder has fetched to the records that no run has written since.
    pub fn add_fetched(&mut self, fetched: &BTreeMap<String, FetchedEdits>) {
        for name in Vec::from_iter(self.hosts().map(|(name, _)| name)) {
            let record = &mut self.host_mut(&name).record;
            if let Some(edits) = fetched.get(&name.to_string()).filter(|edits| edits.run == record.run) {
                record.files.extend(edits.files.clone());
            }
        }
    }

    /// Checks that nothing is under way that ends by itself within seconds: an election, or a replica's first comparison of keys.
    /// A plan that is made meanwhile would leave out restarts that are possible a moment later.
    pub fn is_settled(&self) -> bool {
        match &self.cluster {
            Some(cluster) => !cluster.awaits_key_comparison,
            None if self.outages.iter().any(|outage| outage.cause == OutageCause::LogsLost) => true,
            // Running replicas without a quorum may be electing a leader.
            None => !self.replicas.values().any(|replica| replica.host.is_running && !replica.is_sealed && replica.has_data),
        }
    }

    /// Checks whether a node runs with a login of this cluster, of which the replicas' status does not know yet.
    pub fn has_never_heard(&self, node: &ObservedNode, cluster_id: &str) -> bool {
        let known = self.cluster.as_ref().zip(node.login_at(cluster_id));
        known.is_some_and(|(cluster, login)| !cluster.heard_logins.contains(&login) && !cluster.silent_logins.contains(&login))
    }

    /// Checks whether every replica's host shows that the cluster has not been created.
    pub fn is_new(&self) -> bool {
        let has_all = self.unreachable.keys().all(|name| matches!(name, HostName::Node(_)));
        has_all && self.cluster.is_none() && self.replicas.values().all(|replica| replica.is_sealed || !replica.has_data)
    }
}

impl Installation {
    /// Checks whether a replica's files have been delivered to this host.
    pub fn has_replica(&self) -> bool {
        self.files.contains_key(".env")
    }

    /// Returns the addresses that the host is known to have, which is none if somebody has changed its keystores.
    pub fn known_accounts(&self) -> BTreeSet<Address> {
        let is_intact =
            self.record.files.keys().filter(|path| is_keystore(path)).all(|path| self.record.knows(&self.files, path));
        if is_intact { self.record.accounts.clone() } else { BTreeSet::new() }
    }

    pub fn runs_old_release(&self) -> bool {
        self.running_release.is_some() && self.running_release != self.installed_release
    }
}

impl ObservedReplica {
    /// Checks whether the host has the data or the process of a replica that `cluster recover` has given up.
    pub fn is_retired(&self, history: &ApplyHistory) -> bool {
        (self.has_data || self.host.is_running) && !self.cluster_ids.is_disjoint(&history.retired_clusters)
    }
}

impl ObservedNode {
    /// Checks whether the companion's delivered settings name this cluster's database.
    pub fn has_companion_of(&self, cluster_id: &str) -> bool {
        text_of(&self.host.files, COMPANION_SETTINGS).contains(&format!("ollin-{cluster_id:.8}"))
    }

    pub const fn has_working_companion(&self) -> bool {
        self.host.is_running && !self.has_failed_companion
    }

    pub fn companion_needs_restart(&self) -> bool {
        self.has_outdated_companion || self.host.runs_old_release()
    }

    pub fn database_url(&self) -> Option<reqwest::Url> {
        NodeVariables(self.variables.as_ref()?).database_url()?.parse().ok()
    }

    /// Returns the URL of the database through which the running node signs. A URL has no effect while HA is off.
    pub fn database_in_use(&self) -> Option<&str> {
        NodeVariables(self.variables.as_ref()?).database_in_use()
    }

    /// Returns the database URL in the generated files on the node's host. It is empty if they switch the database off.
    pub fn delivered_database(&self) -> Option<String> {
        node_variables(&self.host.files).remove("VALIDATOR_HA_DATABASE_URL")
    }

    /// Checks whether the node would start with the database of this cluster.
    pub fn has_files_of(&self, cluster_id: &str) -> bool {
        let url = self.delivered_database().and_then(|url| url.parse::<reqwest::Url>().ok());
        url.is_some_and(|url| url.path() == format!("/ollin-{cluster_id:.8}"))
    }

    /// Checks whether the node runs, and does not sign through this cluster.
    pub fn runs_without(&self, cluster_id: &str) -> bool {
        self.variables.is_some() && (self.login_at(cluster_id).is_none() || self.database_in_use().is_none())
    }

    /// Checks whether the node has a file of the way back that no command has delivered. The record knows that of an earlier cluster.
    pub fn has_left_by_hand(&self) -> bool {
        let Installation { files, record, .. } = &self.host;
        let has_notice = |path| files.get(path).is_some_and(|file| has_way_back_notice(file));
        let is_replaced = [OVERRIDE_FILE, "node.env"].into_iter().any(|path| has_notice(path) && !record.knows(files, path));
        is_replaced || self.settings_file.has_way_back_beside
    }

    /// Checks whether the node's host was part of a cluster whose way back is finished.
    pub fn has_finished_a_way_back(&self) -> bool {
        self.host.record.ways_back.values().any(|record| record.stage == WayBackStage::Retired)
    }

    /// Checks whether the node is stopped, or runs with another database or keystore than its host's generated files give it.
    pub fn lacks_delivered_settings(&self) -> bool {
        let Some(running) = &self.variables else { return true };
        let delivered = node_variables(&self.host.files);
        let differs = |name: &str| delivered.get(name).is_some_and(|value| value != running.get(name).map_or("", String::as_str));
        differs("VALIDATOR_HA_DATABASE_URL") || differs("KEY_STORE_DIRECTORY")
    }

    /// Checks whether the node signs with the keys in its own files, or can come back with them, although it is to have `wanted`.
    pub fn relies_on_own_keys(&self, wanted: &RenderedNode) -> bool {
        let generated = NodeVariables(&wanted.environment).keystore_path();
        let runs_with_others = self.variables.as_ref().is_some_and(|running| NodeVariables(running).keystore_path() != generated);
        !wanted.has_generated_keystore() || runs_with_others || self.presence == NodePresence::Outdated
    }

    /// Returns the place on the node's host of a path that the node sees.
    pub(crate) fn path_on_host(&self, path: &str) -> String {
        // Of two mounts around one path, the inner one sorts last.
        let on_host = self.mounts.iter().rev().find_map(|(target, source)| {
            Some(Path::new(source).join(Path::new(path).strip_prefix(target).ok()?).components().collect::<PathBuf>())
        });
        on_host.map_or_else(|| path.to_owned(), |path| path.display().to_string())
    }

    pub fn stop_advice(&self) -> String {
        match &self.commands {
            Some(commands) => format!("stop it by running `{}` on its host", commands.stop),
            None => "stop it, and keep it from starting again".to_owned(),
        }
    }

    /// Returns the end of a sentence that asks for the node's restart.
    pub fn restart_advice(&self) -> String {
        self.commands.iter().map(|commands| format!(": on its host, run `{}`", commands.restart)).collect()
    }

    /// Returns the login with which the running node uses the database of this cluster.
    pub fn login_at(&self, cluster_id: &str) -> Option<String> {
        let url = self.database_url()?;
        (url.path() == format!("/ollin-{cluster_id:.8}")).then(|| url.username().to_owned())
    }
}

/// Returns the settings among a replica's files.
pub fn settings_in(files: &Files) -> EnvVariables {
    env_file::parse(&text_of(files, ".env"))
}

impl HostName {
    /// Returns the generated folder that has this host's files.
    pub fn folder(&self) -> String {
        match self {
            Self::Replica(id) => format!("host-{id}"),
            Self::Node(name) => name.clone(),
        }
    }

    /// Returns the name under which an operator finds a file on this host. A node's default override may be another tool's.
    pub fn shown_path<'a>(&self, path: &'a str) -> &'a str {
        if matches!(self, Self::Node(_)) && path == OVERRIDE_FILE { HOST_OVERRIDE_FILE } else { path }
    }

    /// Returns the replicas and the nodes that have an `ssh`, with that destination.
    pub(crate) fn with_ssh(description: &Description) -> impl Iterator<Item = (Self, &String)> {
        let replicas = description.hosts.iter().map(|(id, host)| (Self::Replica(*id), &host.ssh));
        replicas.chain(description.nodes.iter().filter_map(|(name, node)| Some((Self::Node(name.clone()), node.ssh.as_ref()?))))
    }
}
