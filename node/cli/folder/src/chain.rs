//! Finds out the chain id and the registry of a new cluster.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_consensus::format_error_chain;
use ollin_l1::diagnostics::ExecutionEndpoint;
use url::Url;

use crate::arguments::{ClusterUse, InitArgs};
use crate::assignment::{Assignment, SettingOrigin};
use crate::settings::L1_ENDPOINTS;

const L1_TIMEOUT: Duration = Duration::from_secs(5);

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
            origin: SettingOrigin::Flags,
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
