//! Reads the written folders with the code that the replicas and the companions use at their start.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};
use ollin_config::{CompanionRequest, CompanionSettings, Environment, Modules, NodeConfig, StartRequest};
use ollin_p2p::PeerKey;

use crate::arguments::{ClusterUse, Host, InitArgs};
use crate::file::CopiedFile;
use crate::runtime::Runtime;
use crate::settings::{COMPOSE_VARIABLES, CONTAINER_KEYSTORE, HostSettings};
use crate::{address, checks};

/// Validates the hosts' folders in `root`, and adds the warnings.
pub(crate) async fn hosts(
    root: &Path,
    arguments: &InitArgs,
    settings: &[HostSettings],
    warnings: &mut Vec<String>,
) -> Result<()> {
    let (mut owners, mut shared) = (BTreeMap::new(), None);
    for ((id, host), settings) in (1..).zip(&arguments.hosts).zip(settings) {
        // Reading the settings may download the network's file, so it is done once for all hosts that have no `--set-on`.
        let mut own = None;
        let loaded = if arguments.assignments_of(id, host).next().is_some() { &mut own } else { &mut shared };
        let refusal = || format!("the replica on {} would refuse the settings, so correct them with a flag or --set", host.name);
        let config = match loaded {
            Some(config) => config,
            None => loaded.insert(
                load(&root.join(format!("host-{id}")), (arguments.usage, arguments.runtime()), &settings.copies)
                    .await
                    .with_context(refusal)?,
            ),
        };
        warnings.extend(check_port_numbers(config, host)?);
        for identity in identities(config, settings).with_context(refusal)? {
            if let Some(other) = owners.insert(identity.clone(), &host.name) {
                bail!("{other} and {} both have {identity}: give each host its own with --set-on", host.name);
            }
        }
        warnings.extend(settings.warnings.iter().chain(&config.network.warnings).cloned());
        if arguments.usage == ClusterUse::Signing {
            warnings.extend(config.ports.as_ref().and_then(address::companion_warning));
        }
        if arguments.runtime() == Runtime::Compose {
            warnings.extend(config.local_endpoints.iter().map(address::container_warning));
        }
    }
    Ok(())
}

/// Loads the copy of the keystore, which is the same for all hosts. A keystore that needs other files has a warning instead.
pub(crate) fn keystore(root: &Path, arguments: &InitArgs) -> Result<()> {
    let copy = root.join("host-1/keys");
    if arguments.keystore.is_some() && checks::keystores_with_references(&copy)?.is_empty() {
        checks::load_keystore(&copy, arguments).context("a replica would refuse its copy of --keystore")?;
    }
    Ok(())
}

/// Validates the settings of each official node's companion in `root`.
pub(crate) fn companions(root: &Path, arguments: &InitArgs) -> Result<()> {
    for node in arguments.node_names() {
        let folder = root.join(node).join("companion");
        let mut environment = read_environment(&folder.join("companion.env"))?;
        // A companion runs in its folder, and names its files relative to that folder.
        for value in environment.values_mut().filter(|value| folder.join(value.as_str()).is_file()) {
            *value = folder.join(value.as_str()).display().to_string();
        }
        CompanionSettings::load(&CompanionRequest::default(), &environment)
            .context("a companion would refuse the settings, so correct --hosts")?;
    }
    Ok(())
}

/// Reads a host's `.env` and the files that it names, with the host's paths replaced by those on this machine.
pub(crate) async fn load(folder: &Path, (usage, runtime): (ClusterUse, Runtime), copies: &[CopiedFile]) -> Result<NodeConfig> {
    let path_of = |name: &str| folder.join(name).display().to_string();
    let mut environment = read_environment(&folder.join(".env"))?;
    environment.retain(|name, _| !COMPOSE_VARIABLES.contains(&name.as_str()));
    for value in environment.values_mut() {
        if let Ok(name) = Path::new(value).strip_prefix(runtime.cluster_directory()) {
            *value = folder.join("cluster").join(name).display().to_string();
        }
    }
    // A fault in a copied file is reported under the name that the operator knows.
    environment.extend(copies.iter().map(|copy| (copy.variable.clone(), copy.source.display().to_string())));
    environment.insert("DATA_DIRECTORY".to_owned(), path_of("data"));
    environment.insert("OLLIN_CLUSTER_DIRECTORY".to_owned(), path_of("cluster"));
    if [CONTAINER_KEYSTORE, "KEY_STORE_DIRECTORY"].iter().all(|name| environment.get(*name).is_none_or(|path| !path.is_empty())) {
        environment.insert("KEY_STORE_DIRECTORY".to_owned(), path_of("keys"));
    }
    let modules = Modules { node: true, archiver: false, sequencer: usage == ClusterUse::Sequencer };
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
    Ok(config)
}

fn read_environment(path: &Path) -> Result<Environment> {
    Ok(crate::source::env_file::parse(&fs::read_to_string(path)?))
}

/// Checks that the replica's ports differ. Returns a warning if the replica listens on another port than the others dial.
fn check_port_numbers(config: &NodeConfig, Host { name, port: dialled }: &Host) -> Result<Option<String>> {
    let listened = config.cluster.listen.map_or(*dialled, |listen| listen.port());
    let mut users = BTreeMap::new();
    for (user, port) in [
        ("the other replicas (--hosts)", Some(listened)),
        ("AZTEC_PORT", Some(config.rpc.public.port())),
        ("AZTEC_ADMIN_PORT", Some(config.rpc.admin.port())),
        ("OLLIN_DATABASE_PORT", config.ports.as_ref().and_then(|ports| ports.database_port)),
        ("OLLIN_SIGNER_PORT", config.ports.as_ref().and_then(|ports| ports.signer_port)),
        ("P2P_PORT", config.p2p.as_ref().map(|p2p| p2p.network.listen.port())),
    ] {
        if let Some(port) = port
            && let Some(other) = users.insert(port, user)
        {
            bail!("{name} would use port {port} both for {other} and for {user}: choose another port");
        }
    }
    Ok((listened != *dialled).then(|| {
        format!(
            "OLLIN_CLUSTER_LISTEN has port {listened}, but the others dial {name}:{dialled}: correct it, or forward that port"
        )
    }))
}

/// Describes the key and the address by which peers know the replica, as far as the operator has set them.
fn identities(config: &NodeConfig, settings: &HostSettings) -> Result<Vec<String>> {
    let Some(p2p) = &config.p2p else { return Ok(Vec::new()) };
    let copy = settings.copies.iter().find(|copy| copy.source == p2p.key_path);
    let key = p2p.key.clone().or(copy.map(|copy| PeerKey::load_or_create(&copy.source)).transpose()?);
    let key = key.map(|key| format!("the peer key of {} (PEER_ID_PRIVATE_KEY or its file)", key.peer_id()));
    let port = p2p.network.external_port;
    let address = p2p.network.external_ip.map(|ip| format!("the address {ip}:{port} (P2P_IP and P2P_BROADCAST_PORT)"));
    Ok(key.into_iter().chain(address).collect())
}
