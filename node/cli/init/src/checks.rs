//! Checks the keystore, the L1 endpoints and the settings of a new cluster, as far as the operator's own machine can.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_config::{Environment, Modules, NodeConfig, StartRequest};
use ollin_consensus::format_error_chain;
use ollin_keystore::{Keystore, KeystorePurpose};
use ollin_l1::diagnostics::ExecutionEndpoint;

use crate::arguments::{ClusterUse, Host, InitArgs};
use crate::settings::{COMPOSE_VARIABLES, Variables, cluster_directory};

const L1_TIMEOUT: Duration = Duration::from_secs(5);

/// Loads the keystore as the replicas will, and returns the warnings about it.
pub(crate) fn keystore(arguments: &InitArgs) -> Result<Vec<String>> {
    let Some(path) = &arguments.keystore else { return Ok(Vec::new()) };
    let purpose = match arguments.usage {
        ClusterUse::Sequencer => KeystorePurpose::Sequencing,
        ClusterUse::Signing => KeystorePurpose::Signing,
    };
    let mut warnings: Vec<_> =
        Keystore::load_for(path, purpose)?.warnings().iter().map(|warning| warning.message.clone()).collect();
    for file in keystore_files(path)? {
        if String::from_utf8_lossy(&fs::read(&file)?).contains(r#""path""#) {
            warnings.push(format!("{} refers to other files, which were not copied: put them on each host", file.display()));
        }
    }
    Ok(warnings)
}

/// Returns the file at `path`, or the JSON files in the folder at `path`.
pub(crate) fn keystore_files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    files.retain(|file| file.is_file() && file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json")));
    Ok(files)
}

/// Returns the chain id of L1, and checks that all endpoints that answer agree on it. An endpoint that does not answer gives only
/// a warning, because the hosts may reach endpoints that this machine does not.
pub(crate) async fn chain_id(arguments: &InitArgs, warnings: &mut Vec<String>) -> Result<u64> {
    let mut known = arguments.l1_chain_id.map(|id| (id, "--l1-chain-id".to_owned()));
    let mut failures = Vec::new();
    for url in &arguments.l1_rpc_urls {
        let client = ExecutionEndpoint::new(url, L1_TIMEOUT)?;
        let endpoint = format!("the L1 endpoint {}", client.name);
        match client.chain_id().await {
            Ok(id) => {
                let (expected, source) = known.get_or_insert_with(|| (id, endpoint.clone()));
                ensure!(id == *expected, "{endpoint} has chain id {id}, but {source} has {expected}: correct one of them");
            }
            Err(error) => failures.push(format!("{endpoint} gave this machine no chain id ({})", format_error_chain(&error))),
        }
    }
    let (id, _) = known.with_context(|| format!("{}: check --l1-rpc-urls, or add --l1-chain-id", failures.join(", and ")))?;
    warnings.extend(failures.iter().map(|failure| format!("{failure}: run `ollin doctor` on a host to test it from there")));
    Ok(id)
}

/// Returns warnings about the steps that the written files leave to an operator who uses Compose.
pub(crate) fn compose(arguments: &InitArgs) -> Vec<String> {
    let mut warnings = Vec::new();
    if !arguments.systemd && arguments.hosts.iter().any(Host::is_ipv6) {
        warnings.push(
            "containers cannot reach a host's IPv6 address by default: enable IPv6 for the network `aztec` in each Compose file, or \
             use --systemd"
                .to_owned(),
        );
    }
    if let Some((_, image)) = arguments.settings.iter().find(|(name, value)| name == "OLLIN_IMAGE" && value != "ollin:latest") {
        warnings.push(format!(
            "start-hosts copies only the image ollin:latest: make sure that each host has or can pull {image}, which the replicas run"
        ));
    }
    warnings
}

/// Validates a host's `variables` as `ollin start` will, with the files in the host's `folder`. Returns the warnings.
pub(crate) async fn settings(arguments: &InitArgs, variables: &Variables, folder: &Path) -> Result<Vec<String>> {
    let path_of = |name: &str| folder.join(name).display().to_string();
    let for_replica = variables.iter().filter(|(name, value)| !COMPOSE_VARIABLES.contains(&name.as_str()) && !value.is_empty());
    let mut environment: Environment = for_replica
        .map(|(name, value)| (name.clone(), value.replace(cluster_directory(arguments), &path_of("cluster"))))
        .collect();
    environment.insert("DATA_DIRECTORY".to_owned(), path_of("data"));
    environment.insert("OLLIN_CLUSTER_DIRECTORY".to_owned(), path_of("cluster"));
    if arguments.keystore.is_some() {
        environment.insert("KEY_STORE_DIRECTORY".to_owned(), path_of("keys"));
    }
    let modules = Modules { node: true, archiver: false, sequencer: arguments.usage == ClusterUse::Sequencer };
    let config = NodeConfig::resolve(&StartRequest { modules, ..StartRequest::default() }, &environment).await;
    Ok(config.context("a replica would refuse the settings, so correct them with a flag or --set")?.network.warnings)
}
