//! The one generator, which derives and checks every file that is not part of the description, and the files of a replica's host.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Context, Result, anyhow, ensure};

use super::access_keys::ADMIN_KEY_HASH;
use super::description::DEFAULT_IMAGE;
use super::env_file::{self, EnvVariables};
use super::log_limits::{REPLICA_LOG_LIMITS, with_log_limits};
use super::node_files::{OVERRIDE_FILE, RenderedNode};
use super::remote_keys::{RemoteKeys, remote_keys};
use super::{ALL_HOSTS, CLUSTER_FILE, Files, SourceFolder, Standing};
use crate::arguments::{ClusterUse, DEFAULT_CLUSTER_PORT, Host};
use crate::runtime::Runtime;
use crate::settings::SHARED_PUBLIC_PORT;
use crate::templates::{COMPOSE_FILE, COMPOSE_SIGNING, SYSTEMD_SIGNING};

pub(super) const GENERATED_NOTICE: &str =
    "# This file is generated from cluster.toml. Edit that file, and run `ollin cluster apply`.\n";
/// The files that define the replica's service. A file of such a name in the operator's folder replaces the built-in one.
pub(super) const SERVICE_FILES: [&str; 3] = ["docker-compose.yml", OVERRIDE_FILE, "signing.conf"];
const ADMIN_ADDRESS: &str = "OLLIN_ADMIN_LISTEN_ADDRESS";

/// The files of all hosts, with the facts about the keys in them.
#[derive(Clone, Default)]
pub struct RenderedCluster {
    /// The files of each replica that has not been removed.
    pub replicas: BTreeMap<u64, Files>,
    pub nodes: BTreeMap<String, RenderedNode>,
    /// The generated files of the operator's folder: those for Prometheus, and a folder for each host and node.
    pub folder_files: Files,
    pub attesters: BTreeSet<Address>,
    /// The publishers and funding accounts whose keys the replicas get.
    pub senders: BTreeSet<Address>,
    /// The hashes of the private keys and mnemonics that the replicas get, in lower case.
    pub secret_hashes: BTreeSet<String>,
    /// The keys that stay at a remote signer, by that signer's origin.
    pub remote_keys: BTreeMap<String, RemoteKeys>,
    pub warnings: Vec<String>,
}

impl SourceFolder {
    /// Derives and checks all files. Each publisher that no node has yet is given to one.
    ///
    /// # Errors
    /// If a setting cannot work, or if a replica or a companion would refuse its files.
    pub async fn render(&mut self) -> Result<RenderedCluster> {
        let mut rendered = RenderedCluster { warnings: self.check_description()?, ..RenderedCluster::default() };
        let keys = self.read_keys(&mut rendered.warnings)?;
        for id in self.hosts_in_use() {
            rendered.replicas.insert(id, self.host_files(id)?.into_iter().chain(keys.for_replicas.clone()).collect());
        }
        let ceilings = self.validate_replicas(&mut rendered).await?;
        self.render_nodes(&keys, ceilings, &mut rendered)?;
        Ok(RenderedCluster {
            folder_files: self.folder_files(&rendered)?,
            warnings: crate::without_repetitions(rendered.warnings),
            remote_keys: remote_keys(&keys.table),
            secret_hashes: keys.secret_hashes,
            attesters: keys.attesters,
            senders: keys.senders,
            ..rendered
        })
    }

    /// Returns the settings of a host.
    ///
    /// # Errors
    /// If the host is not listed.
    pub fn host_variables(&self, id: u64) -> Result<EnvVariables> {
        let mut variables = self.derived_variables(id)?;
        variables.extend(self.description.settings.clone());
        variables.extend(self.description.hosts[&id].settings.clone());
        variables.retain(|name, value| {
            env_file::has_effect(name, value) && !env_file::is_default(self.description.runtime, name, value)
        });
        Ok(variables)
    }

    /// Returns the settings that follow from other parts of the folder.
    pub(super) fn derived_variables(&self, id: u64) -> Result<EnvVariables> {
        let description = &self.description;
        let host = description.hosts.get(&id).with_context(|| format!("cluster.toml lists no host {id}"))?;
        let mut variables = EnvVariables::new();
        let mut set = |name: &str, value: &dyn ToString| variables.insert(name.to_owned(), value.to_string());
        set("OLLIN_REPLICA_ID", &id);
        set(ADMIN_KEY_HASH, &self.admin_key_hash()?);
        let port = self.address(id)?.port;
        if description.runtime == Runtime::Compose && port != DEFAULT_CLUSTER_PORT {
            set("OLLIN_CLUSTER_PORT", &port);
        }
        if description.runtime == Runtime::Compose && description.image() != DEFAULT_IMAGE {
            set("OLLIN_IMAGE", &description.image());
        }
        if description.usage == ClusterUse::Signing {
            for (name, file) in [("SECRET_FILE", "secrets"), ("CERTIFICATE", "ports-cert.pem"), ("KEY", "ports-key.pem")] {
                set(&format!("OLLIN_PORTS_{name}"), &format!("{}/{file}", description.runtime.cluster_directory()));
            }
        }
        if host.shared {
            set("AZTEC_PORT", &SHARED_PUBLIC_PORT);
            set("AZTEC_ADMIN_PORT", &28880);
            set("P2P_PORT", &20400);
        }
        Ok(variables)
    }

    /// Returns a host's files except for its keys.
    pub(super) fn host_files(&self, id: u64) -> Result<Files> {
        let mut files = self.built_in_files(id);
        for folder in source_folders(id) {
            for (name, contents) in self.files_in(&folder) {
                ensure!(name != "ca-key.pem", "{folder}/{name} must not reach a host: move it to the folder certificates");
                files.insert(
                    if SERVICE_FILES.contains(&name) { name.to_owned() } else { format!("cluster/{name}") },
                    contents.clone(),
                );
            }
        }
        for (path, source) in
            [("admin.key", "admin.key"), ("cluster/cluster.json", CLUSTER_FILE), ("cluster/ca.pem", "certificates/ca.pem")]
        {
            files.insert(path.to_owned(), self.files[source].clone());
        }
        let mut variables = self.host_variables(id)?;
        // The operator's own Compose file may not open the admin port, and Docker forwards no port to a container's loopback.
        if files.get("docker-compose.yml").is_some_and(|file| !String::from_utf8_lossy(file).contains(ADMIN_ADDRESS)) {
            variables.entry(ADMIN_ADDRESS.to_owned()).or_insert_with(|| "0.0.0.0".to_owned());
        }
        files.insert(".env".to_owned(), [GENERATED_NOTICE, &env_file::format(&variables)?].concat().into_bytes());
        Ok(files)
    }

    pub(super) fn built_in_files(&self, id: u64) -> Files {
        let mut files = Files::new();
        if self.description.runtime == Runtime::Compose {
            let mut text = with_log_limits(COMPOSE_FILE, self.log_driver(&format!("host-{id}")), REPLICA_LOG_LIMITS);
            if self.description.hosts[&id].shared {
                // On the node's network, both services would answer to one name.
                text = text
                    .replace("container_name: aztec-sequencer", "container_name: ollin")
                    .replace("name: aztec\n", "name: ollin\n");
            }
            files.insert("docker-compose.yml".to_owned(), text.into_bytes());
        }
        if self.description.usage == ClusterUse::Signing {
            let (name, text) = match self.description.runtime {
                Runtime::Compose => (OVERRIDE_FILE, COMPOSE_SIGNING),
                Runtime::Systemd => ("signing.conf", SYSTEMD_SIGNING),
            };
            files.insert(name.to_owned(), text.into());
        }
        files
    }

    pub(super) fn hosts_in_use(&self) -> Vec<u64> {
        self.description.hosts.iter().filter(|(_, host)| host.standing != Standing::Removed).map(|(id, _)| *id).collect()
    }

    pub(super) fn first_host(&self) -> Result<u64> {
        self.hosts_in_use().first().copied().context("all hosts in cluster.toml are removed")
    }

    pub(crate) fn address(&self, id: u64) -> Result<Host> {
        let listed = self.cluster.replicas.iter().find(|replica| replica.id.get() == id);
        let address = &listed.with_context(|| format!("{CLUSTER_FILE} lacks replica {id}"))?.address;
        Host::parse(address).map_err(|rule| anyhow!("replica {id} has the address {address}, {rule}"))
    }

    /// Returns the file of this folder that a host gets as `cluster/NAME`.
    pub(super) fn source_of(&self, id: u64, name: &str) -> Option<String> {
        source_folders(id).iter().map(|folder| format!("{folder}/{name}")).rfind(|path| self.files.contains_key(path))
    }
}

/// Returns the folders whose files a host gets. A later one takes precedence.
fn source_folders(id: u64) -> [String; 3] {
    [format!("certificates/replica-{id}"), ALL_HOSTS.to_owned(), format!("only-host-{id}")]
}
