//! Checks that each L1 execution endpoint responds, serves the expected chain and is up to date.

use futures::future::{join_all, try_join_all};
use ollin_l1::checkup::Execution;
use ollin_l1::{L1Config, L1Error};
use reqwest::Url;

use crate::ailment::Ailment;
use crate::clock::{self, LATE_S, Pulse};
use crate::report::Line;

/// The number of concurrent requests used to detect rate limiting. A starting replica sends about this many at once.
const BURST: usize = 16;

/// An execution endpoint that responds, serves the expected chain, and is neither syncing nor stalled.
pub(crate) struct Endpoint {
    pub(crate) url: Url,
    pub(crate) client: Execution,
    pub(crate) pulse: Pulse,
}

/// Checks every execution endpoint, and returns the endpoints that are up to date. Also checks this host's clock against their
/// block timestamps.
pub(crate) async fn examine(config: &L1Config, lines: &mut Vec<Line>) -> Vec<Endpoint> {
    let reached = join_all(config.rpc_urls.iter().map(|url| reach(url, config))).await;
    let best = reached.iter().flatten().map(|endpoint| endpoint.pulse.delay_s).min();
    lines.extend(best.map(clock::judge));
    let mut in_step = Vec::new();
    for endpoint in reached {
        let Ok(endpoint) = endpoint.map_err(|line| lines.push(line)) else { continue };
        let (name, Pulse { head, delay_s, .. }) = (&endpoint.client.name, endpoint.pulse);
        if let Some(lag_s) = best.map(|best| delay_s.saturating_sub(best)).filter(|lag_s| delay_s.min(*lag_s) > LATE_S) {
            lines.push(Ailment::L1Behind.found(format!("{name} is {lag_s} s behind another endpoint")));
            continue;
        }
        lines.push(match try_join_all((0..BURST).map(|_| endpoint.client.chain_id())).await {
            Ok(_) => Line::ok("L1", format!("{name} is synced, at block {head}")),
            Err(error) => Ailment::L1Throttled.found(format!("{name} fails at {BURST} requests at once: {}", reason(&error))),
        });
        in_step.push(endpoint);
    }
    in_step
}

async fn reach(url: &Url, config: &L1Config) -> Result<Endpoint, Line> {
    let client = Execution::new(url, config.request_timeout).map_err(|error| Ailment::L1Unreachable.found(error))?;
    let name = &client.name;
    let silent = |error| Ailment::L1Unreachable.found(format!("{name} does not answer: {}", reason(&error)));
    let chain_id = client.chain_id().await.map_err(silent)?;
    if let Some(expected) = config.expected_chain_id.filter(|expected| *expected != chain_id) {
        return Err(Ailment::L1WrongChain.found(format!("{name} serves chain {chain_id}, expected {expected}")));
    }
    if client.is_syncing().await {
        return Err(Ailment::L1Syncing.found(format!("{name} is still syncing")));
    }
    let pulse = Pulse::take(&client, config.ethereum_slot_duration).await.map_err(silent)?;
    if pulse.is_stalled {
        return Err(
            Ailment::L1Stalled.found(format!("{name} is stuck at block {}, which is {} s old", pulse.head, pulse.delay_s))
        );
    }
    Ok(Endpoint { url: url.clone(), client, pulse })
}

/// Returns the message for an error from a single endpoint. It omits the wrapper text that describes a failure of several
/// endpoints.
pub(crate) fn reason(error: &L1Error) -> String {
    if let L1Error::Unreachable(all) = error
        && let [only] = all.failures.as_slice()
    {
        return only.reason.clone();
    }
    error.to_string()
}
