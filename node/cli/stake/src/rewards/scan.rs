//! Reads a provider's delegations from every endpoint, and keeps each endpoint's progress in a file.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use alloy::primitives::{Address, B256, address, keccak256};
use ollin_console::errln;
use ollin_l1::diagnostics::{Delegation, ExecutionEndpoint};
use ollin_schema::RefusalCode;
use serde::{Deserialize, Serialize};

use super::RewardsArgs;
use crate::connection::{ConnectionArgs, REQUEST_TIMEOUT};
use crate::error::StakeError;

/// The staking registries of mainnet and of the testnet on Sepolia, by chain id and with their first blocks.
///
/// Source: Aztec's guide "Running Delegated Stake", and the defaults of github.com/aztec-scan/aztec-butler.
const STAKING_REGISTRIES: [(u64, Address, u64); 2] = [
    (1, address!("042dF8f42790d6943F41C25C2132400fd727f452"), 23_786_836),
    (11_155_111, address!("c3860c45e5F0b1eF3000dbF93149756f16928ADB"), 9_595_580),
];
const PROGRESS_FILE: &str = ".ollin-delegations";
/// The number of newest blocks of a public chain that a reorg may still replace.
const UNSETTLED_BLOCKS: u64 = 64;
const MAX_BLOCKS_PER_REQUEST: u64 = 128_000;
/// The number of successful requests after which twice as many blocks are tried.
const WIDEN_AFTER_REQUESTS: u32 = 16;
const RETRY_BACKOFF: Duration = Duration::from_millis(300);
const REPORT_INTERVAL: Duration = Duration::from_secs(4);
/// The time after which an endpoint's pace is judged.
const TRIAL_TIME: Duration = Duration::from_secs(20);
const MAX_SCAN_TIME: Duration = Duration::from_secs(2 * 3_600);

pub(super) struct FoundDelegations {
    pub(super) all: BTreeSet<Delegation>,
    pub(super) block: u64,
    pub(super) settled_block: u64,
}

/// The blocks and the events that a scan looks for.
struct ScanTarget {
    registry: Address,
    provider: u64,
    first_block: u64,
    settled_block: u64,
    last_block: u64,
}

/// The delegations that one endpoint reported before `next_block`.
#[derive(Clone, Default, Serialize, Deserialize)]
struct ScanProgress {
    next_block: u64,
    found: BTreeSet<Delegation>,
}

pub(super) async fn find_delegations(
    arguments: &RewardsArgs,
    connection: &ConnectionArgs,
) -> Result<FoundDelegations, StakeError> {
    let urls = connection.urls()?;
    let chain_id = connection.chain_id(&urls).await?;
    let known = STAKING_REGISTRIES.into_iter().find(|(chain, ..)| *chain == chain_id);
    let named = arguments.staking_registry.map(|registry| (chain_id, registry.get(), 0));
    let unknown = || {
        StakeError::refused(
            RefusalCode::Setting,
            format!("no staking registry is known for chain {chain_id}: give --staking-registry"),
        )
    };
    let (_, registry, first_block) = named.or(known).ok_or_else(unknown)?;
    let endpoints = urls.iter().map(|url| ExecutionEndpoint::new(url, REQUEST_TIMEOUT)).collect::<Result<Vec<_>, _>>()?;
    let last_block = common_head(&endpoints, chain_id).await?;
    let network = endpoints[0].rollup_registry_of(registry).await?;
    if named.is_none() && network != connection.registry(chain_id)? {
        let message =
            format!("the staking registry {registry} belongs to the registry {network}: give yours with --staking-registry");
        return Err(StakeError::refused(RefusalCode::Setting, message));
    }
    let settled_block = last_block.saturating_sub(if known.is_some() { UNSETTLED_BLOCKS } else { 0 });
    // A later start could miss a key's accepted deposit, and find only a rejected one.
    let known_start = known.filter(|(_, address, _)| *address == registry).map(|(.., block)| block);
    if let Some(start) = known_start.filter(|start| arguments.write && arguments.from_block > Some(*start)) {
        return Err(StakeError::refused(
            RefusalCode::Setting,
            format!("--write needs all delegations since block {start}: leave --from-block out"),
        ));
    }
    let first_block = arguments.from_block.or(known_start).unwrap_or(first_block);
    if endpoints.len() == 1 {
        errln!("warning: with a single endpoint, a missing or wrong log goes unnoticed");
    }
    let target = ScanTarget { registry, provider: arguments.provider, first_block, settled_block, last_block };
    let mut agreed = None;
    for (url, endpoint) in urls.iter().zip(&endpoints) {
        if known.is_some() && first_block > 0 && endpoint.lacks_logs_near(first_block).await {
            let message =
                format!("{} has no logs of block {first_block} any more: use an endpoint that keeps all logs", endpoint.name);
            return Err(StakeError::refused(RefusalCode::EndpointLimits, message));
        }
        // The file holds a hash in place of the URL, which may contain an API key.
        let found =
            target.scan(endpoint, keccak256(format!("{url} {chain_id} {registry} {} {first_block}", target.provider))).await?;
        if let Some(odd) = agreed.get_or_insert_with(|| found.clone()).symmetric_difference(&found).next() {
            let names = format!("{} and {}", endpoints[0].name, endpoint.name);
            let message = format!(
                "{names} disagree on {} in block {}: replace the wrong one, and delete {PROGRESS_FILE}",
                odd.attester, odd.block
            );
            return Err(StakeError::refused(RefusalCode::EndpointsDisagree, message));
        }
    }
    let none = || {
        StakeError::refused(
            RefusalCode::NoDelegation,
            format!("L1 shows no delegation to provider {}: check that number", target.provider),
        )
    };
    Ok(FoundDelegations { all: agreed.filter(|all| !all.is_empty()).ok_or_else(none)?, block: last_block, settled_block })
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

impl ScanTarget {
    /// Reads all blocks that the earlier scan with this `key` has not covered.
    async fn scan(&self, endpoint: &ExecutionEndpoint, key: B256) -> Result<BTreeSet<Delegation>, StakeError> {
        let mut progress = self.settled_part(&read_progress().remove(&key).unwrap_or_default());
        progress.next_block = progress.next_block.max(self.first_block);
        let first = progress.next_block;
        let started = Instant::now();
        let mut reported = started;
        let mut width = MAX_BLOCKS_PER_REQUEST;
        let mut successes = 0;
        while progress.next_block <= self.last_block {
            let to = progress.next_block.saturating_add(width - 1).min(self.last_block);
            match endpoint.delegations(self.registry, self.provider, progress.next_block..=to).await {
                Ok(found) => {
                    progress.found.extend(found);
                    progress.next_block = to.saturating_add(1);
                    successes += 1;
                    if successes % WIDEN_AFTER_REQUESTS == 0 {
                        width = (width * 2).min(MAX_BLOCKS_PER_REQUEST);
                    }
                }
                Err(error) if width == 1 => return Err(error.into()),
                // A limit on the rate of requests is waited out. Fewer blocks would only need more requests.
                Err(error) if is_rate_limit(&error.to_string()) => tokio::time::sleep(4 * RETRY_BACKOFF).await,
                Err(_) => {
                    width /= 2;
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
            if reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                self.save(key, &progress);
                let left = self.last_block.saturating_sub(progress.next_block);
                errln!("{}: at block {}, with {left} to go", endpoint.name, progress.next_block);
                if is_hopeless(started.elapsed(), progress.next_block - first, left) {
                    let message = format!(
                        "{} allows so few blocks or requests that it would need over two hours: use another",
                        endpoint.name
                    );
                    return Err(StakeError::refused(RefusalCode::EndpointLimits, message));
                }
            }
        }
        self.save(key, &progress);
        Ok(progress.found)
    }

    fn settled_part(&self, progress: &ScanProgress) -> ScanProgress {
        let found = progress.found.iter().filter(|delegation| delegation.block <= self.settled_block).copied().collect();
        ScanProgress { next_block: progress.next_block.min(self.settled_block.saturating_add(1)), found }
    }

    fn save(&self, key: B256, progress: &ScanProgress) {
        let mut all = read_progress();
        all.insert(key, self.settled_part(progress));
        if let Err(error) = std::fs::write(PROGRESS_FILE, serde_json::json!(all).to_string()) {
            errln!("warning: {PROGRESS_FILE} cannot be written ({error}), so the next scan starts anew");
        }
    }
}

/// Reads the progress of earlier scans. A missing or damaged file only costs the time to scan again.
fn read_progress() -> BTreeMap<B256, ScanProgress> {
    ollin_text::read(PROGRESS_FILE.as_ref()).ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// Recognises a limit on the rate by the provider's words, because providers share no error code for it.
fn is_rate_limit(message: &str) -> bool {
    ["http 429", "error 429", "rate limit", "too many requests"].iter().any(|words| message.to_lowercase().contains(words))
}

fn is_hopeless(elapsed: Duration, blocks_read: u64, blocks_left: u64) -> bool {
    elapsed >= TRIAL_TIME && elapsed.as_millis() * u128::from(blocks_left) > MAX_SCAN_TIME.as_millis() * u128::from(blocks_read)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_requests_a_second_are_hopeless_with_ten_blocks_each_and_enough_with_a_hundred() {
        assert_eq!([10, 100].map(|width| is_hopeless(TRIAL_TIME, 200 * width, 3_000_000)), [true, false]);
        assert!(!is_hopeless(TRIAL_TIME / 2, 0, 3_000_000), "the limit is still being sought");
    }
}
