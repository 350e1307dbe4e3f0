//! Checks that each L1 execution endpoint responds, serves the expected chain and is up to date.

use futures::future::{join_all, try_join_all};
use ollin_l1::diagnostics::ExecutionEndpoint;
use ollin_l1::{L1ClientConfig, L1Error};
use reqwest::Url;

use crate::check_code::CheckCode;
use crate::clock::{self, BlockArrival, MAX_BLOCK_AGE_S};
use crate::report::CheckResult;

/// The number of concurrent requests used to detect rate limiting. A starting replica sends about this many at once.
const BURST_REQUESTS: usize = 16;

/// An execution endpoint that responds, serves the expected chain, and is neither syncing nor stalled.
pub(crate) struct ProbedEndpoint {
    pub(crate) url: Url,
    pub(crate) client: ExecutionEndpoint,
    pub(crate) arrival: BlockArrival,
}

/// Checks every execution endpoint, and returns the endpoints that are up to date. Also checks this host's clock against their
/// block timestamps.
pub(crate) async fn examine(config: &L1ClientConfig, lines: &mut Vec<CheckResult>) -> Vec<ProbedEndpoint> {
    let reached = join_all(config.rpc_urls.iter().map(|url| probe(url, config))).await;
    let best = reached.iter().flatten().map(|endpoint| endpoint.arrival.delay_s).min();
    lines.extend(best.map(clock::check_offset));
    let mut in_step = Vec::new();
    for endpoint in reached {
        let Ok(endpoint) = endpoint.map_err(|line| lines.push(line)) else { continue };
        let (name, BlockArrival { head, delay_s, .. }) = (&endpoint.client.name, endpoint.arrival);
        if let Some(lag_s) = best.map(|best| delay_s.saturating_sub(best)).filter(|lag_s| delay_s.min(*lag_s) > MAX_BLOCK_AGE_S) {
            lines.push(CheckCode::L1Behind.with_message(format!("{name} is {lag_s} s behind another endpoint")));
            continue;
        }
        lines.push(match try_join_all((0..BURST_REQUESTS).map(|_| endpoint.client.chain_id())).await {
            Ok(_) => CheckResult::ok("L1", format!("{name} is synced, at block {head}")),
            Err(error) => CheckCode::L1Throttled
                .with_message(format!("{name} fails at {BURST_REQUESTS} requests at once: {}", reason(&error))),
        });
        in_step.push(endpoint);
    }
    in_step
}

async fn probe(url: &Url, config: &L1ClientConfig) -> Result<ProbedEndpoint, CheckResult> {
    let client =
        ExecutionEndpoint::new(url, config.request_timeout).map_err(|error| CheckCode::L1Unreachable.with_message(error))?;
    let name = &client.name;
    let silent = |error| CheckCode::L1Unreachable.with_message(format!("{name} does not answer: {}", reason(&error)));
    let chain_id = client.chain_id().await.map_err(silent)?;
    if let Some(expected) = config.expected_chain_id.filter(|expected| *expected != chain_id) {
        return Err(CheckCode::L1WrongChain.with_message(format!("{name} serves chain {chain_id}, expected {expected}")));
    }
    if client.is_syncing().await {
        return Err(CheckCode::L1Syncing.with_message(format!("{name} is still syncing")));
    }
    let pulse = BlockArrival::measure(&client, config.ethereum_slot_duration).await.map_err(silent)?;
    if pulse.is_stalled {
        return Err(CheckCode::L1Stalled
            .with_message(format!("{name} is stuck at block {}, which is {} s old", pulse.head, pulse.delay_s)));
    }
    Ok(ProbedEndpoint { url: url.clone(), client, arrival: pulse })
}

/// Returns the message of an error from a single L1 endpoint. The L1 client normally introduces such an error as a failure of all
/// its endpoints, and that introduction is left out.
pub(crate) fn reason(error: &L1Error) -> String {
    if let L1Error::Unreachable(all) = error
        && let [only] = all.failures.as_slice()
    {
        return only.reason.clone();
    }
    error.to_string()
}
