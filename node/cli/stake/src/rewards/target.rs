//! Finds the endpoints, the contracts and the blocks that a scan for delegations reads.

use std::collections::BTreeSet;

use alloy::primitives::{Address, B256, address, keccak256};
use ollin_console::errln;
use ollin_l1::diagnostics::ExecutionEndpoint;
use ollin_schema::RefusalCode;
use ollin_text::comma_separated;

use super::RewardsArgs;
use crate::connection::{ConnectionArgs, REQUEST_TIMEOUT};
use crate::error::StakeError;

/// The staking registries of mainnet and of the testnet on Sepolia, by chain id and with a block before their first delegation.
///
/// Source: Aztec's page of networks for 6.0.0. The blocks are the defaults of github.com/aztec-scan/aztec-butler.
const STAKING_REGISTRIES: [(u64, Address, u64); 2] = [
    (1, address!("042dF8f42790d6943F41C25C2132400fd727f452"), 23_786_836),
    (11_155_111, address!("C6EcC1832c8BF6a41c927BEb4E9ec610FBeDd1C2"), 9_595_580),
];
/// The number of newest blocks of a public chain that a reorg may still replace.
const UNSETTLED_BLOCKS: u64 = 64;

pub(super) struct ScanTarget {
    /// The distinct endpoints, of which there is at least one.
    pub(super) endpoints: Vec<ExecutionEndpoint>,
    /// A hash of the endpoints' URLs. The URLs themselves may contain API keys, and are not stored.
    pub(super) endpoints_hash: B256,
    pub(super) chain_id: u64,
    is_public_chain: bool,
    pub(super) staking_registry: Address,
    pub(super) canonical_rollup: Address,
    pub(super) first_block: u64,
    /// The last block that no reorg will replace.
    pub(super) settled_block: u64,
    pub(super) last_block: u64,
}

impl ScanTarget {
    pub(super) async fn find(arguments: &RewardsArgs, connection: &ConnectionArgs) -> Result<Self, StakeError> {
        let urls = connection.urls()?;
        let chain_id = connection.chain_id(&urls).await?;
        let (staking_registry, first_block) = registry_and_first_block(arguments, chain_id)?;
        let urls = BTreeSet::from_iter(urls);
        let endpoints = urls.iter().map(|url| ExecutionEndpoint::new(url, REQUEST_TIMEOUT)).collect::<Result<Vec<_>, _>>()?;
        let last_block = common_head(&endpoints, chain_id).await?;
        let network = endpoints[0].rollup_registry_of(staking_registry).await?;
        if arguments.staking_registry.is_none() && network != connection.registry(chain_id)? {
            let message = format!(
                "the staking registry {staking_registry} belongs to the registry {network}: give yours with --staking-registry"
            );
            return Err(StakeError::refused(RefusalCode::Setting, message));
        }
        if endpoints.len() == 1 {
            errln!("warning: with a single endpoint, a missing or wrong log goes unnoticed");
        }
        let is_public_chain = STAKING_REGISTRIES.iter().any(|(chain, ..)| *chain == chain_id);
        Ok(Self {
            canonical_rollup: endpoints[0].canonical_rollup(network).await?,
            endpoints,
            endpoints_hash: keccak256(comma_separated(&urls)),
            chain_id,
            is_public_chain,
            staking_registry,
            first_block,
            settled_block: last_block.saturating_sub(if is_public_chain { UNSETTLED_BLOCKS } else { 0 }),
            last_block,
        })
    }

    /// Returns an endpoint that has pruned the logs of `block`. Only a public chain has enough logs to tell that.
    pub(super) async fn endpoint_without_logs_of(&self, block: u64) -> Result<Option<&ExecutionEndpoint>, StakeError> {
        if self.is_public_chain && block > 0 {
            for endpoint in &self.endpoints {
                if endpoint.lacks_logs_near(block, self.staking_registry).await? {
                    return Ok(Some(endpoint));
                }
            }
        }
        Ok(None)
    }
}

fn registry_and_first_block(arguments: &RewardsArgs, chain_id: u64) -> Result<(Address, u64), StakeError> {
    let known = STAKING_REGISTRIES.into_iter().find(|(chain, ..)| *chain == chain_id);
    let Some(registry) = arguments.staking_registry.map(|named| named.get()).or(known.map(|(_, address, _)| address)) else {
        let message = format!("no staking registry is known for chain {chain_id}: give --staking-registry");
        return Err(StakeError::refused(RefusalCode::Setting, message));
    };
    let known_start = known.filter(|(_, address, _)| *address == registry).map(|(.., block)| block);
    // A later start could miss another deposit for the same key that waits in the queue.
    if let Some(start) = known_start.filter(|start| arguments.write && arguments.from_block > Some(*start)) {
        let message = format!("--write needs all delegations since block {start}: leave --from-block out");
        return Err(StakeError::refused(RefusalCode::Setting, message));
    }
    Ok((registry, arguments.from_block.or(known_start).unwrap_or(0)))
}

/// Returns the newest block that all endpoints have.
async fn common_head(endpoints: &[ExecutionEndpoint], chain_id: u64) -> Result<u64, StakeError> {
    let mut heads = Vec::new();
    for endpoint in endpoints {
        if endpoint.chain_id().await? != chain_id {
            return Err(StakeError::refused(
                RefusalCode::EndpointsDisagree,
                format!("{} does not serve chain {chain_id}: remove it", endpoint.name),
            ));
        }
        heads.push((endpoint.head().await?.0, &endpoint.name));
    }
    heads.sort();
    let (oldest, name) = heads[0];
    match heads[heads.len() - 1].0 - oldest {
        ..=UNSETTLED_BLOCKS => Ok(oldest),
        lag => Err(StakeError::refused(
            RefusalCode::EndpointsDisagree,
            format!("{name} is {lag} blocks behind another endpoint: let it sync"),
        )),
    }
}
