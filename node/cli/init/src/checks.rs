//! Checks the keystore, the L1 endpoints and the hosts of a new cluster, as far as the operator's own machine can.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy_primitives::Address;
use anyhow::{Context, Result, ensure};
use ollin_config::is_local_host;
use ollin_consensus::format_error_chain;
use ollin_keystore::{BareAddresses, Keystore, KeystoreError, KeystoreWarningCode, UnboundKeystore};
use ollin_l1::diagnostics::ExecutionEndpoint;
use ollin_text::{comma_separated, counted};
use url::Url;

use crate::arguments::{ClusterUse, Host, InitArgs};
use crate::assignment::Assignment;
use crate::settings::L1_ENDPOINTS;

const L1_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_NAMED_ATTESTERS: usize = 5;

/// Loads the keystore as the replicas will, and adds the warnings about it. Returns the accounts whose L1 transactions the
/// cluster will sign for official nodes.
pub(crate) fn keystore(arguments: &InitArgs, warnings: &mut Vec<String>) -> Result<Vec<Address>> {
    let Some(path) = &arguments.keystore else { return Ok(Vec::new()) };
    let keystore = load_keystore(path, arguments)?;
    let concerns_removed_key = |code| arguments.without_publishers && code == KeystoreWarningCode::Publisher;
    warnings.extend(
        keystore.warnings().iter().filter(|warning| !concerns_removed_key(warning.code)).map(|warning| warning.message.clone()),
    );
    for file in keystores_with_references(path)? {
        warnings.push(format!("{} refers to other files, which were not copied: put them on each host", file.display()));
    }
    for file in keystore_files(path)? {
        if let Some(host) = local_signer(&file)?.filter(|_| !arguments.systemd) {
            warnings.push(format!(
                "{} names a remote signer at {host}, which in a container is the container itself: name the signer by its \
                 address in your network, or use --systemd",
                file.display()
            ));
        }
    }
    if arguments.usage == ClusterUse::Signing && !arguments.make_publishers {
        warnings.extend(missing_publishers(&keystore));
    }
    let signs_transactions = arguments.usage == ClusterUse::Signing && !arguments.without_publishers;
    Ok(if signs_transactions { keystore.node_senders() } else { Vec::new() })
}

/// Returns a warning about the attesters whose checkpoints a node would pay for with an attester's key, which rule R35 forbids.
fn missing_publishers(keystore: &UnboundKeystore) -> Option<String> {
    let attesters = BTreeSet::from_iter(keystore.attesters().map(|entry| entry.address));
    let lacking = keystore.attesters().filter(|entry| entry.publishers.iter().all(|publisher| attesters.contains(publisher)));
    let lacking = Vec::from_iter(lacking.map(|entry| entry.address));
    let more = if lacking.len() > MAX_NAMED_ATTESTERS { " and others" } else { "" };
    (!lacking.is_empty()).then(|| {
        format!(
            "the keystore has no separate publisher key for {} ({}{more}). Ollin signs no L1 transaction with an attester's \
             key, so a node without a publisher loses every checkpoint: give each node a funded account of its own under \
             `publisher` in its keystore",
            counted(lacking.len(), "attester"),
            comma_separated(lacking.iter().take(MAX_NAMED_ATTESTERS))
        )
    })
}

/// Loads a keystore for the cluster's use. It contacts no hardware module, which only the hosts may be able to reach.
pub(crate) fn load_keystore(path: &Path, arguments: &InitArgs) -> Result<UnboundKeystore, KeystoreError> {
    let module = arguments.assignments().find(|given| given.variable == "OLLIN_PKCS11_MODULE");
    Keystore::load_for(path, arguments.usage.keystore_purpose(), BareAddresses::for_module(module))
}

/// Returns the keystore files at `path` that refer to key files or client certificates.
pub(crate) fn keystores_with_references(path: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for file in keystore_files(path)? {
        if String::from_utf8_lossy(&fs::read(&file)?).split('"').any(|text| ["path", "certPath"].contains(&text)) {
            found.push(file);
        }
    }
    Ok(found)
}

/// Returns the host of a remote signer on the local machine. The only URLs in a keystore file are those of remote signers.
fn local_signer(file: &Path) -> Result<Option<String>> {
    let host_of = |text: &str| Url::parse(text).ok()?.host_str().map(str::to_owned);
    Ok(String::from_utf8_lossy(&fs::read(file)?).split('"').filter_map(host_of).find(|host| is_local_host(host)))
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

/// Completes the arguments with the registry of a public network. A replica in drop-in mode does not read the network's file, so
/// the address becomes one of its settings.
pub(crate) async fn with_registry(arguments: &InitArgs) -> Result<InitArgs> {
    let setting = |name: &str| arguments.settings.iter().find(|given| given.variable == name).map(|given| given.value.as_str());
    let is_named = arguments.registry_contract_address.is_some() || setting("REGISTRY_CONTRACT_ADDRESS").is_some();
    let network = ["mainnet", "testnet"].into_iter().find(|name| *name == arguments.network);
    let mut completed = arguments.clone();
    if let Some(network) =
        network.filter(|_| arguments.usage == ClusterUse::Signing && !is_named && setting("ROLLUP_CONTRACT_ADDRESS").is_none())
    {
        let registry = ollin_config::registry_of_network(network, setting("NETWORK_CONFIG_LOCATION")).await;
        let registry = registry.map_err(|fault| anyhow::anyhow!("{fault}: add --registry-contract-address"))?;
        completed.settings.push(Assignment {
            host: None,
            variable: "REGISTRY_CONTRACT_ADDRESS".to_owned(),
            value: registry.to_string(),
        });
    }
    Ok(completed)
}

/// Returns the chain id of L1, and checks that all endpoints that answer agree on it. An endpoint that does not answer gives only
/// a warning, because the hosts may reach endpoints that this machine does not.
pub(crate) async fn chain_id(arguments: &InitArgs, warnings: &mut Vec<String>) -> Result<u64> {
    let mut known = arguments.l1_chain_id.map(|id| (id, "--l1-chain-id".to_owned()));
    let mut failures = Vec::new();
    // An invalid URL is reported later, by the replica's reader.
    let own = arguments.assignments().filter(|given| given.host.is_some() && given.variable == L1_ENDPOINTS);
    let own: Vec<Url> = own.flat_map(|given| given.value.split(',')).filter_map(|url| url.parse().ok()).collect();
    for url in arguments.l1_rpc_urls.iter().chain(&own) {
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
    for given in arguments.assignments().filter(|given| given.variable == "OLLIN_IMAGE" && given.value != "ollin:latest") {
        let image = &given.value;
        warnings.push(format!(
            "start-hosts copies only the image ollin:latest: make sure that each host has or can pull {image}, which the replicas run"
        ));
    }
    warnings
}

/// Returns a warning if a host is named by an address that leads each replica to itself.
pub(crate) fn local_host(arguments: &InitArgs) -> Option<String> {
    let Host { name, .. } = arguments.hosts.iter().find(|host| is_local_host(&host.name))?;
    Some(format!(
        "--hosts lists {name}, which no other host or container can reach: name the host by its address in your network"
    ))
}
