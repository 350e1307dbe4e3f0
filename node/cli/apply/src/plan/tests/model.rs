//! A model of three replicas' hosts and two nodes. It checks the safety rules before each step.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_folder::source::logins::secrets;
use ollin_folder::source::{AppliedFolder, ApplyHistory, Files, RenderedCluster, RenderedNode, env_file, text_of};
use ollin_hosts::companion_files::COMPANION_SETTINGS;
use ollin_hosts::observed::{HostName, Installation, Observed, ObservedCluster, ObservedMember, ObservedNode, ObservedReplica};
use ollin_judgement::ReplicaHealth;
use ollin_schema::CommandRefused;
use serde_json::json;

use crate::plan::{AcceptWord, ApplyPlan, ApplyStep, Consent, Planner, records_for};
use crate::wanted::{FileScope, RunPurpose, Wanted, files_for};

pub(super) const NODES: [&str; 2] = ["a", "b"];
/// A setting that passes the check on the host, and with which a replica does not work.
pub(super) const WRONG_SETTING: &str = "L1=wrong";

/// The contents of the operator's folder.
#[derive(Clone)]
pub(super) struct ModelFolder {
    pub(super) setting: String,
    pub(super) companion_setting: String,
    pub(super) release: u8,
    /// The number of attesters, whose addresses repeat the bytes from 1 on.
    pub(super) keys: u8,
    pub(super) secrets: String,
    pub(super) is_imported: bool,
    pub(super) purpose: RunPurpose,
    pub(super) has_way_back_files: bool,
}

#[derive(Clone)]
pub(super) struct HostsModel {
    pub(super) folder: ModelFolder,
    pub(super) consent: Consent,
    /// The true state of all hosts, also of those in `unreachable`.
    pub(super) hosts: Observed,
    /// The signing log's state, or `None` before the creation.
    pub(super) log: Option<ObservedCluster>,
    previous: BTreeMap<u64, Installation>,
}

impl ModelFolder {
    pub(super) fn wanted(&self) -> Wanted {
        let files =
            |files: &[(&str, &str)]| Files::from_iter(files.iter().map(|(path, text)| ((*path).to_owned(), (*text).into())));
        let keys = self.keys.to_string();
        let mut rendered =
            RenderedCluster { attesters: (1..=self.keys).map(Address::repeat_byte).collect(), ..RenderedCluster::default() };
        for id in 1..=3 {
            let settings = format!("OLLIN_REPLICA_ID={id}\n{}", self.setting);
            rendered
                .replicas
                .insert(id, files(&[(".env", &settings), ("keys/k.json", &keys), ("cluster/secrets", &self.secrets)]));
        }
        for name in NODES {
            let variables = format!(
                "KEY_STORE_DIRECTORY=k\nVALIDATOR_HA_SIGNING_ENABLED=true\nVALIDATOR_HA_DATABASE_URL=postgresql://{name}@companion/ollin-c"
            );
            let companion = format!("OLLIN_DATABASE_NAME=ollin-c\n{}", self.companion_setting);
            let node = RenderedNode {
                login: name.to_owned(),
                companion_files: files(&[("companion/secret", &self.secrets), (COMPANION_SETTINGS, &companion)]),
                signing_files: files(&[("node.env", &variables), ("ollin-keys/k.json", &keys)]),
                environment: env_file::parse(&variables),
                attesters: rendered.attesters.clone(),
                ..RenderedNode::default()
            };
            rendered.nodes.insert(name.to_owned(), node);
        }
        let [one, two, three, four] = ["one", "two", "three", "four"].map(|name| json!({ "ssh": name }));
        let description = json!({
            "use": "signing", "runtime": "systemd", "keys": "keys",
            "hosts": { "1": one, "2": two, "3": three }, "nodes": { "a": one, "b": four },
        });
        Wanted {
            cluster_id: "c".to_owned(),
            description: serde_json::from_value(description).unwrap(),
            addresses: (1..=3).map(|id| (id, String::new())).collect(),
            fingerprints: BTreeMap::new(),
            admin_key_hash: Some("new".to_owned()),
            history: ApplyHistory { is_old_database_closed: self.is_imported, ..ApplyHistory::default() },
            folder: AppliedFolder {
                hashes: [("cluster.toml".to_owned(), self.companion_setting.clone())].into(),
                ..AppliedFolder::default()
            },
            rendered,
            release: Some(self.release.to_string()),
            purpose: self.purpose,
            has_way_back_files: self.has_way_back_files,
            attesters_before_move: BTreeMap::new(),
        }
    }
}

impl HostsModel {
    pub(super) fn empty() -> Self {
        let folder = ModelFolder {
            setting: String::new(),
            companion_setting: String::new(),
            release: 0,
            keys: 2,
            secrets: "a 1\nb 2\n".to_owned(),
            is_imported: false,
            purpose: RunPurpose::Apply,
            has_way_back_files: false,
        };
        let replicas = (1..=3).map(|id| (id, ObservedReplica::default())).collect();
        let nodes = NODES.map(|name| (name.to_owned(), ObservedNode::default())).into();
        let hosts = Observed { replicas, nodes, ..Observed::default() };
        Self { folder, consent: Consent::default(), hosts, log: None, previous: BTreeMap::new() }
    }

    /// Returns a cluster that is created, and whose nodes still have their old database.
    pub(super) fn created() -> Self {
        let mut model = Self::empty();
        model.run().unwrap();
        model.log = Some(ObservedCluster {
            members: (1..=3).map(|id| (id, ObservedMember { is_voter: true, ..ObservedMember::default() })).collect(),
            bound: model.folder.wanted().rendered.attesters,
            heard_logins: NODES.map(str::to_owned).into(),
            live_logins: NODES.map(str::to_owned).into(),
            ..ObservedCluster::default()
        });
        model
    }

    pub(super) fn signing() -> Self {
        let mut model = Self::created();
        model.folder.is_imported = true;
        model.run().unwrap();
        model.restart_nodes();
        model
    }

    pub(super) fn restart_nodes(&mut self) {
        for node in self.hosts.nodes.values_mut() {
            node.variables = Some(env_file::parse(&text_of(&node.host.files, "node.env")));
            node.has_outdated_keys = false;
        }
    }

    pub(super) fn replica(&mut self, id: u64) -> &mut Installation {
        self.hosts.host_mut(&HostName::Replica(id))
    }

    pub(super) fn log(&mut self) -> &mut ObservedCluster {
        self.log.as_mut().unwrap()
    }

    fn works(&self, id: u64) -> bool {
        let host = &self.hosts.replicas[&id].host;
        host.is_running && !text_of(&host.files, ".env").contains(WRONG_SETTING)
    }

    pub(super) fn working(&self) -> usize {
        (1..=3).filter(|id| self.works(*id)).count()
    }

    fn key_count(&self, id: u64) -> u8 {
        text_of(&self.hosts.replicas[&id].host.files, "keys/k.json").parse().unwrap_or_default()
    }

    pub(super) fn observe(&self) -> Observed {
        let mut observed = self.hosts.clone();
        observed.replicas.retain(|id, _| !self.hosts.unreachable.contains_key(&HostName::Replica(*id)));
        observed.nodes.retain(|name, _| !self.hosts.unreachable.contains_key(&HostName::Node(name.clone())));
        observed.cluster = self.log.clone().filter(|_| self.working() >= 2 && observed.replicas.keys().any(|id| self.works(*id)));
        for (id, member) in observed.cluster.iter_mut().flat_map(|cluster| &mut cluster.members) {
            member.is_heard = self.hosts.replicas.contains_key(id) && self.works(*id);
        }
        let health = if observed.cluster.is_some() { ReplicaHealth::Fit } else { ReplicaHealth::Idle };
        for (id, replica) in &mut observed.replicas {
            replica.health = replica.host.is_running.then_some(if self.works(*id) { health } else { ReplicaHealth::Failing });
            replica.is_sealed = self.works(*id) && self.log.is_none();
            let bound = observed.cluster.iter().flat_map(|cluster| &cluster.bound);
            replica.loaded_keys = bound.filter(|key| self.works(*id) && key[0] <= self.key_count(*id)).copied().collect();
        }
        observed
    }

    pub(super) fn plan(&self) -> Result<ApplyPlan, CommandRefused> {
        Planner { wanted: &self.folder.wanted(), observed: &self.observe(), consent: &self.consent }.plan()
    }

    pub(super) fn next_step(&self) -> Result<Option<ApplyStep>, CommandRefused> {
        let planner = Planner { wanted: &self.folder.wanted(), observed: &self.observe(), consent: &self.consent };
        planner.check().map(|()| planner.next_step())
    }

    /// Performs steps until none is left or one fails. Each is planned anew, as after an interruption.
    pub(super) fn run(&mut self) -> Result<Vec<ApplyStep>, CommandRefused> {
        let mut done = Vec::new();
        while let Some(step) = self.next_step()? {
            assert!(done.len() < 60, "the run does not end: {done:?}");
            if !self.perform(&step) {
                break;
            }
            done.push(step);
        }
        Ok(done)
    }

    /// Checks and performs a step. Returns false if it fails.
    pub(super) fn perform(&mut self, step: &ApplyStep) -> bool {
        self.check(step);
        let before = self.clone();
        self.hosts.cluster = self.log.take();
        step.predict(&self.folder.wanted(), &mut self.hosts);
        self.log = self.hosts.cluster.take();
        if let ApplyStep::Start { replica, .. } | ApplyStep::Restart { replica, .. } = step {
            self.previous.extend(before.works(*replica).then(|| (*replica, before.hosts.replicas[replica].host.clone())));
            self.hosts.replicas.get_mut(replica).unwrap().has_data = true;
        }
        let ApplyStep::Confirm { replica } = step else { return true };
        if let Some(previous) = self.previous.remove(replica).filter(|_| !before.works(*replica)) {
            let host = self.replica(*replica);
            host.files.insert(".env".to_owned(), previous.files[".env"].clone());
            host.record.allow(&previous.files, ".env");
        }
        before.works(*replica)
    }

    /// Writes only the first file of a delivery, as if the host had lost its power.
    pub(super) fn begin(&mut self, step: &ApplyStep) {
        let ApplyStep::Deliver { host: name, files: paths, scope } = step else { return };
        self.check(step);
        let wanted = self.folder.wanted();
        let host = self.hosts.host_mut(name);
        [host.record, _] = records_for(&wanted, (name, *scope), paths, host);
        host.files.extend(files_for(&wanted.rendered, name, *scope).into_iter().find(|(path, _)| paths.contains(path)));
    }

    fn check(&self, step: &ApplyStep) {
        assert!(step.host().is_none_or(|host| !self.hosts.unreachable.contains_key(&host)));
        let Some(log) = &self.log else {
            return assert!(!matches!(step, ApplyStep::Deliver { host: HostName::Node(_), scope: FileScope::All, .. }));
        };
        let all_have_keys = log.members.keys().all(|id| self.key_count(*id) >= self.folder.keys);
        match step {
            ApplyStep::Start { .. } => assert!(self.working() >= 2 || self.consent.start_stopped, "a start without a majority"),
            ApplyStep::Restart { replica, .. } => assert!(self.working() != 2 || !self.works(*replica), "the quorum is stopped"),
            ApplyStep::Bind { .. } => assert!(all_have_keys && self.consent.accept.contains(&AcceptWord::Unheard)),
            ApplyStep::Deliver { host: HostName::Node(name), files, .. } => {
                let new = &self.folder.wanted().rendered.attesters - &self.hosts.nodes[name].host.record.accounts;
                let mut others = self.hosts.nodes.iter().filter(|(other, _)| *other != name);
                let is_shared = others.any(|(_, other)| !other.fallback.attesters().is_disjoint(&new));
                let has_word = self.consent.accept.contains(&AcceptWord::OldKeys);
                assert!(!is_shared || has_word || !files.contains("ollin-keys/k.json"), "another node can sign with that key");
                let is_closed = self.folder.is_imported || self.consent.accept.contains(&AcceptWord::OldNodesStopped);
                assert!(is_closed || !files.contains("node.env"), "two databases are in use");
                let is_bound = log.bound.contains(&Address::repeat_byte(self.folder.keys));
                assert!((all_have_keys && is_bound) || !files.contains("ollin-keys/k.json"), "a node gets a key too early");
                let has_secrets =
                    |replica: &ObservedReplica| secrets(&replica.host.files).len() == self.folder.secrets.lines().count();
                assert!(self.observe().replicas.values().all(has_secrets), "a companion gets a secret too early");
            }
            ApplyStep::RestartCompanion { node } => {
                let (name, other) = self.hosts.nodes.iter().find(|(name, _)| *name != node).unwrap();
                assert!(other.host.is_running && other.variables.is_some() && !log.drained_nodes.contains(name));
                assert!(!log.nodes_exit_without_companion);
            }
            ApplyStep::StartCompanion { node } => {
                assert!(!self.hosts.nodes[node].host.is_running || self.hosts.nodes[node].variables.is_none())
            }
            ApplyStep::SendRelease { .. }
            | ApplyStep::Deliver { .. }
            | ApplyStep::ListFiles { .. }
            | ApplyStep::SetKeysAside { .. }
            | ApplyStep::Confirm { .. }
            | ApplyStep::Renew { .. }
            | ApplyStep::EndDrain { .. } => {}
        }
    }
}
