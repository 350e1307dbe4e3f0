//! Turns the flags of `ollin cluster init` into a description, with new certificates and secrets.

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use ollin_consensus::certificates::{self, NewReplica};
use ollin_protocol::units::ReplicaId;
use toml_edit::{Item, value};
use url::Url;

use super::access_keys::METRICS_KEY_RECORD;
use super::description::{DEFAULT_IMAGE, first_description, write_variables};
use super::env_file::EnvVariables;
use super::monitoring::{METRICS_KEY_FILE, METRICS_KEY_HASH};
use super::old_keys::OldKeys;
use super::{ALL_HOSTS, SourceFolder, disk, random_secret, sha256};
use crate::arguments::{ClusterUse, InitArgs};
use crate::assignment::{Assignment, SettingOrigin};
use crate::settings::{AUTO_ADMIT, CONTAINER_KEYSTORE, FOLDER_VARIABLES, L1_ENDPOINTS, PORTS_ADDRESS};
use crate::{FoundNodes, file};

/// The ports that `--set` may not name, because the printed commands rely on them.
const FIXED_PORTS: [&str; 3] = ["OLLIN_CLUSTER_PORT", "AZTEC_PORT", "AZTEC_ADMIN_PORT"];

impl SourceFolder {
    /// Describes a new cluster without keys. Only the certificates and the admin key are written, into the empty folder `root`.
    pub(crate) fn describe(root: &Path, arguments: &InitArgs, chain_id: u64, warnings: &mut Vec<String>) -> Result<Self> {
        let hosts = (1..).zip(&arguments.hosts);
        let authority = root.join("certificates");
        let replicas = Vec::from_iter(hosts.clone().map(|(id, host)| NewReplica::full(ReplicaId::new(id), host.to_string())));
        for replica in &certificates::create(&authority, &replicas)?.replicas {
            certificates::for_ports(&authority, replica, &arguments.port_names)?;
        }
        disk::replace(&root.join("admin.key"), Some(&random_secret().into_bytes()))?;
        let destinations = hosts.clone().map(|(id, host)| (id, host.ssh_destination(&arguments.ssh_user)));
        let mut folder = Self::with_description(root, first_description(arguments.usage, arguments.runtime(), destinations))?;
        folder.origin = SettingOrigin::Flags;
        folder.describe_settings(arguments, chain_id, warnings)?;
        for (position, name) in arguments.node_names().into_iter().enumerate() {
            let ssh = arguments.node_hosts.get(position).map(|host| host.ssh_destination(&arguments.ssh_user));
            folder.add_node(name, ssh.as_deref())?;
        }
        if !arguments.has_keys() {
            folder.edit(|document| drop(document.remove("keys")))?;
        } else if arguments.without_publishers {
            folder.edit(|document| document["without_publishers"] = value(true))?;
        }
        Ok(folder)
    }

    /// Takes the keys and the layouts of the nodes that were read. Returns the warnings.
    pub(crate) fn take_nodes(&mut self, found: &FoundNodes, arguments: &InitArgs) -> Result<Vec<String>> {
        for node in &found.nodes {
            for (field, text) in [("folder", &node.folder), ("service", &node.service)] {
                self.set_field(["nodes", &node.name, field], text.as_ref().map_or(Item::None, value))?;
            }
            self.note_node_layout(&node.name, node.layout)?;
        }
        let copy = disk::temporary_copy(&arguments.out, &found.keys)?;
        let path = copy.path().display().to_string();
        let without_path = |message: String| message.replace(&format!("{path}/"), "").replace(&path, "the nodes' folders");
        let mut warnings = Vec::new();
        let taken = OldKeys::read(copy.path(), arguments, &mut warnings).and_then(|old| self.take_keys(old, &arguments.out));
        warnings.extend(taken.map_err(|error| anyhow!(without_path(format!("{error:#}"))))?);
        Ok(warnings.into_iter().map(without_path).collect())
    }

    fn describe_settings(&mut self, arguments: &InitArgs, chain_id: u64, warnings: &mut Vec<String>) -> Result<()> {
        let decided = settings_of_flags(arguments, chain_id);
        let derived = self.derived_variables(self.first_host()?)?;
        for given in arguments.assignments().filter(|given| given.host.is_none() || given.variable != L1_ENDPOINTS) {
            let name = given.variable.as_str();
            let is_fixed = FOLDER_VARIABLES.contains(&name) || FIXED_PORTS.contains(&name);
            ensure!(
                !is_fixed && !decided.contains_key(name) && !derived.contains_key(name),
                "{} names {name}, which this command decides: use its own flag if it has one, or edit cluster.toml afterwards",
                given.place()
            );
        }
        let given = self.take_assignments(&arguments.settings, ALL_HOSTS, warnings)?;
        let mut common = EnvVariables::from_iter(default_addresses(arguments).into_iter().chain(decided).chain(given.clone()));
        if !common.contains_key(METRICS_KEY_HASH) {
            common.extend(self.make_metrics_key(&arguments.out, warnings).map(|hash| (METRICS_KEY_HASH.to_owned(), hash)));
        }
        if let Some(image) = common.remove("OLLIN_IMAGE").filter(|image| !image.is_empty() && image != DEFAULT_IMAGE) {
            warnings.push(format!(
                "start-hosts copies only the image {DEFAULT_IMAGE}: make sure that each host has or can pull {image}"
            ));
            self.edit(|document| document["release"] = value(image))?;
        }
        self.edit(|document| write_variables(&mut document["settings"], &common))?;
        for (id, host) in (1..).zip(&arguments.hosts) {
            let mut own = self.take_assignments(arguments.assignments_of(id, host), &format!("only-host-{id}"), warnings)?;
            if host.is_ipv6() && arguments.usage == ClusterUse::Signing && !given.contains_key(PORTS_ADDRESS) {
                own.entry(PORTS_ADDRESS.to_owned()).or_insert_with(|| "::".to_owned());
            }
            self.edit(|document| write_variables(&mut document["hosts"][id.to_string()]["settings"], &own))?;
        }
        Ok(())
    }

    /// Returns the variables of `assignments`. A file of this machine that one of them names is copied into `subfolder`.
    fn take_assignments<'a>(
        &mut self,
        assignments: impl IntoIterator<Item = &'a Assignment>,
        subfolder: &str,
        warnings: &mut Vec<String>,
    ) -> Result<EnvVariables> {
        let runtime = self.description.runtime;
        let mut variables = EnvVariables::new();
        for given @ Assignment { variable, value, .. } in assignments {
            variables.insert(variable.clone(), value.clone());
            let Some(source) = file::to_copy(given, runtime) else { continue };
            let name = file::name_of_copy(variable);
            let copy = format!("{subfolder}/{name}");
            warnings.push(format!("{variable} names {}, which was copied: a replica gets only {copy}", source.display()));
            variables.insert(variable.clone(), format!("{}/{name}", runtime.cluster_directory()));
            self.files.insert(copy.clone(), disk::read(&source).with_context(|| format!("correct {variable}"))?);
            self.copied_from.insert(copy, source);
        }
        Ok(variables)
    }

    /// Returns the hash of a new metrics key, unless the operator's folder `out` has a key already.
    fn make_metrics_key(&mut self, out: &Path, warnings: &mut Vec<String>) -> Option<String> {
        if out.join(METRICS_KEY_FILE).symlink_metadata().is_ok() {
            warnings.push(format!(
                "{METRICS_KEY_FILE} exists already, and is kept: `ollin cluster apply` makes it the replicas' metrics key"
            ));
            return None;
        }
        let hash = sha256(self.files.entry(METRICS_KEY_FILE.to_owned()).or_insert(random_secret().into_bytes()));
        self.files.insert(METRICS_KEY_RECORD.to_owned(), hash.clone().into_bytes());
        Some(hash)
    }
}

/// Returns the variables that follow from the command's own flags.
fn settings_of_flags(arguments: &InitArgs, chain_id: u64) -> EnvVariables {
    let mut variables = EnvVariables::new();
    let mut set = |name: &str, value: &dyn ToString| variables.insert(name.to_owned(), value.to_string());
    set("NETWORK", &arguments.network);
    set("L1_CHAIN_ID", &chain_id);
    set(L1_ENDPOINTS, &Vec::from_iter(arguments.l1_rpc_urls.iter().map(Url::as_str)).join(","));
    if let Some(registry) = arguments.registry_contract_address {
        set("REGISTRY_CONTRACT_ADDRESS", &registry.get());
    }
    if arguments.usage == ClusterUse::Signing {
        // On a node's host, PostgreSQL and Web3Signer may have the usual ports. A companion expects the same at all replicas.
        let is_any_shared = arguments.hosts.iter().any(|host| arguments.is_shared(host));
        let [database_port, signer_port] = if is_any_shared { [25432, 29000] } else { [5432, 9000] };
        set("OLLIN_DATABASE_PORT", &database_port);
        if arguments.has_keys() {
            set("OLLIN_SIGNER_PORT", &signer_port);
        } else {
            set(if arguments.systemd { "KEY_STORE_DIRECTORY" } else { CONTAINER_KEYSTORE }, &"");
        }
    }
    if arguments.only_signer {
        set(AUTO_ADMIT, &true);
    }
    variables
}

fn default_addresses(arguments: &InitArgs) -> EnvVariables {
    let addresses = [
        Some(("OLLIN_LISTEN_ADDRESS", "127.0.0.1")),
        // Compose publishes the admin port only on loopback anyway.
        arguments.systemd.then_some(("OLLIN_ADMIN_LISTEN_ADDRESS", "127.0.0.1")),
        (arguments.usage == ClusterUse::Signing).then_some((PORTS_ADDRESS, "0.0.0.0")),
    ];
    addresses.into_iter().flatten().map(|(name, address)| (name.to_owned(), address.to_owned())).collect()
}
