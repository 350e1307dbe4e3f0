//! Reads the derived files with the code that the replicas and the companions use at their start.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, anyhow};
use ollin_config::{CompanionRequest, CompanionSettings, Modules, NodeConfig, StartRequest};
use ollin_keystore::{FeeCeilings, TransactionCap};
use ollin_p2p::PeerKey;

use super::checks::COMPANION_SETTINGS;
use super::env_file::{self, EnvVariables};
use super::{Files, RenderedCluster, SourceFolder, disk, text_of};
use crate::address;
use crate::arguments::{ClusterUse, Host};
use crate::runtime::Runtime;
use crate::settings::{COMPOSE_VARIABLES, CONTAINER_KEYSTORE, Objection};

/// A replica's settings as it would read them.
struct ReadReplica {
    config: NodeConfig,
    /// Descriptions of the key and the address by which peers know the replica, as far as the operator has set them.
    identities: Vec<String>,
}

impl SourceFolder {
    /// Validates the replicas' files, and adds the warnings. Returns the fee ceilings that suit every replica's cap.
    pub(super) async fn validate_replicas(
        &self,
        RenderedCluster { replicas, warnings, .. }: &mut RenderedCluster,
    ) -> Result<FeeCeilings> {
        let mut ceilings = FeeCeilings::for_cap(TransactionCap::Hard { wei: u128::MAX });
        let mut owners = BTreeMap::new();
        for (&id, files) in &*replicas {
            let host = self.address(id)?;
            let ReadReplica { config, identities } = match self.read_replica(id, files, self.host_variables(id)?).await {
                Ok(replica) => replica,
                Err(error) if self.is_unreadable_here(replicas).await => {
                    warnings.push(format!("only the hosts check the settings, because this machine cannot: {error:#}"));
                    break;
                }
                Err(error) => {
                    let remedy = self.origin.general_remedy();
                    return Err(error.context(format!("the replica on {} would refuse its settings, so {remedy}", host.name)));
                }
            };
            if let Some(objection) = check_port_numbers(&config, &host) {
                let is_port = |name: &str| name.ends_with("_PORT") || ["OLLIN_CLUSTER_LISTEN", "P2P_ENABLED"].contains(&name);
                warnings.extend(objection.into_warning(|| self.is_applied(&[id], is_port))?);
            }
            for identity in identities {
                let Some(other) = owners.insert(identity.clone(), id) else { continue };
                let message = format!("replicas {other} and {id} both have {identity}: give each host its own");
                let is_identity = |name: &str| name.starts_with("P2P_") || name.starts_with("PEER_ID_");
                warnings.extend(Objection::Fault(message).into_warning(|| self.is_applied(&[other, id], is_identity))?);
            }
            warnings.extend(self.config_warnings(&config));
            let own = FeeCeilings::for_cap(config.spending.transaction);
            ceilings = FeeCeilings::from_fn(|ceiling| ceilings.wei(ceiling).min(own.wei(ceiling)));
        }
        Ok(ceilings)
    }

    /// Validates the files of a node's companion, and returns the warnings.
    pub(super) fn validate_companion(&self, node: &str, files: &Files) -> Result<Vec<String>> {
        let copy = disk::temporary_copy(&self.root, files)?;
        let variables = env_file::parse(&text_of(files, COMPANION_SETTINGS));
        let mut environment = variables.clone();
        let names_file = |name: &str| name.ends_with("_FILE") || name == "OLLIN_PORTS_AUTHORITY";
        for (_, path) in environment.iter_mut().filter(|(name, _)| names_file(name)) {
            // A relative path is in the companion's folder. Only its host can tell whether any other exists.
            let name = if path.starts_with('/') { "secret" } else { path.as_str() };
            *path = copy.path().join("companion").join(name).display().to_string();
        }
        environment.remove("OLLIN_CONFIG");
        let table = format!("[nodes.{node}.companion]");
        match CompanionSettings::load(&CompanionRequest::default(), &environment) {
            Ok(settings) => Ok(settings.notes.iter().map(|note| format!("in {table}, {note}")).collect()),
            Err(error) => {
                let faults = error.to_string().replace(&*copy.path().to_string_lossy(), node);
                let message =
                    format!("the companion of {node} would refuse its settings, so correct the hosts or {table}: {faults}");
                let is_applied = || {
                    let applied = self.applied_variables(&format!("{node}/{COMPANION_SETTINGS}"));
                    let mut own = self.description.nodes[node].companion.keys();
                    applied.is_some_and(|applied| own.all(|name| applied.get(name) == variables.get(name)))
                };
                Ok(Vec::from_iter(Objection::Fault(message).into_warning(is_applied)?))
            }
        }
    }

    fn config_warnings(&self, config: &NodeConfig) -> Vec<String> {
        let mut warnings = config.network.warnings.clone();
        if self.description.usage == ClusterUse::Signing {
            warnings.extend(config.ports.as_ref().and_then(address::companion_warning));
        }
        if self.description.runtime == Runtime::Compose {
            warnings.extend(config.local_endpoints.iter().map(|endpoint| address::container_warning(endpoint, self.origin)));
        }
        warnings
    }

    /// Checks whether this machine refuses even settings that a native replica has now. It may not reach the network's file.
    async fn is_unreadable_here(&self, replicas: &BTreeMap<u64, Files>) -> bool {
        if self.description.usage != ClusterUse::Sequencer {
            return false;
        }
        for (id, files) in replicas {
            if let Some(applied) = self.applied_variables(&format!("host-{id}/.env"))
                && self.read_replica(*id, files, applied).await.is_err()
            {
                return true;
            }
        }
        false
    }

    /// Reads a replica's settings from a copy of its files. An error names each file as the operator knows it.
    async fn read_replica(&self, id: u64, files: &Files, variables: EnvVariables) -> Result<ReadReplica> {
        let copy = disk::temporary_copy(&self.root, files.iter().filter(|(path, _)| path.starts_with("cluster/")))?;
        self.read_copy(copy.path(), variables).await.map_err(|error| {
            let mut message = format!("{error:#}");
            // From the last name to the first, because a name may begin with an earlier one.
            for name in files.keys().rev().filter_map(|path| path.strip_prefix("cluster/")) {
                let source = self.source_of(id, name).unwrap_or_else(|| format!("certificates/{name}"));
                let known = self.copied_from.get(&source).map_or(source, |original| original.display().to_string());
                message = message.replace(&*copy.path().join("cluster").join(name).to_string_lossy(), &known);
            }
            anyhow!(message.replace(&*copy.path().join("cluster").to_string_lossy(), super::ALL_HOSTS))
        })
    }

    /// Reads the settings and the files that they name, with the host's paths replaced by those in `folder`.
    async fn read_copy(&self, folder: &Path, mut environment: EnvVariables) -> Result<ReadReplica> {
        let path_of = |name: &str| folder.join(name).display().to_string();
        environment.retain(|name, _| !COMPOSE_VARIABLES.contains(&name.as_str()));
        for value in environment.values_mut() {
            if let Ok(name) = Path::new(value).strip_prefix(self.description.runtime.cluster_directory()) {
                *value = folder.join("cluster").join(name).display().to_string();
            }
        }
        environment.insert("DATA_DIRECTORY".to_owned(), path_of("data"));
        environment.insert("OLLIN_CLUSTER_DIRECTORY".to_owned(), path_of("cluster"));
        if [CONTAINER_KEYSTORE, "KEY_STORE_DIRECTORY"]
            .iter()
            .all(|name| environment.get(*name).is_none_or(|path| !path.is_empty()))
        {
            environment.insert("KEY_STORE_DIRECTORY".to_owned(), path_of("keys"));
        }
        let modules = Modules { node: true, archiver: false, sequencer: self.description.usage == ClusterUse::Sequencer };
        let config = NodeConfig::resolve(&StartRequest { modules, ..StartRequest::default() }, &environment).await?;
        config.cluster.listen_address()?;
        if let Some(mut ports) = config.ports.clone() {
            // A file that only the hosts have cannot be checked here, and has a warning already.
            ports.schema_file.take_if(|path| !path.is_file());
            ports.login_keys_file.take_if(|path| !path.is_file());
            if [&ports.secret_file, &ports.certificate, &ports.key].into_iter().flatten().all(|path| path.is_file()) {
                ports.check()?;
            }
        }
        Ok(ReadReplica { identities: identities(&config, folder)?, config })
    }
}

/// Checks that the replica's ports differ, and that it listens on the port that the others dial.
fn check_port_numbers(config: &NodeConfig, Host { name, port: dialled }: &Host) -> Option<Objection> {
    let listened = config.cluster.listen.map_or(*dialled, |listen| listen.port());
    let mut users = BTreeMap::new();
    for (user, port) in [
        ("the other replicas", Some(listened)),
        ("AZTEC_PORT", Some(config.rpc.public.port())),
        ("AZTEC_ADMIN_PORT", Some(config.rpc.admin.port())),
        ("OLLIN_DATABASE_PORT", config.ports.as_ref().and_then(|ports| ports.database_port)),
        ("OLLIN_SIGNER_PORT", config.ports.as_ref().and_then(|ports| ports.signer_port)),
        ("P2P_PORT", config.p2p.as_ref().map(|p2p| p2p.network.listen.port())),
    ] {
        if let Some(port) = port
            && let Some(other) = users.insert(port, user)
        {
            return Some(Objection::Fault(format!(
                "{name} would use port {port} both for {other} and for {user}: choose another port"
            )));
        }
    }
    (listened != *dialled).then(|| {
        Objection::Warning(format!(
            "OLLIN_CLUSTER_LISTEN has port {listened}, but the others dial {name}:{dialled}: correct it, or forward that port"
        ))
    })
}

fn identities(config: &NodeConfig, folder: &Path) -> Result<Vec<String>> {
    let Some(p2p) = &config.p2p else { return Ok(Vec::new()) };
    let is_delivered = p2p.key_path.starts_with(folder) && p2p.key_path.is_file();
    let key = p2p.key.clone().or(is_delivered.then(|| PeerKey::load_or_create(&p2p.key_path)).transpose()?);
    let key = key.map(|key| format!("the peer key of {} (PEER_ID_PRIVATE_KEY or its file)", key.peer_id()));
    let port = p2p.network.external_port;
    let address = p2p.network.external_ip.map(|ip| format!("the address {ip}:{port} (P2P_IP and P2P_BROADCAST_PORT)"));
    Ok(key.into_iter().chain(address).collect())
}
