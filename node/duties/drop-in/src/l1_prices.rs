//! Compares L1's prices with the official nodes' fee ceilings. A node of 6.2 builds nothing while a price is above its ceiling, and
//! an older one offers too little. Neither tells the replicas why.
//!
//! A companion states its node's ceilings with a `SET` statement. Any other node is taken to have those that a folder would give it.

use std::collections::BTreeMap;
use std::time::Duration;

use ollin_consensus::LoginName;
use ollin_keystore::{FeeCeiling, FeeCeilings};
use ollin_protocol::amount::as_gwei;

use crate::NodeLiveness;
use crate::signing_service::SigningService;

const STATEMENT_START: &str = "SET ollin.node_ceilings = '";
/// The time for which stated ceilings count. A companion repeats them every ten seconds.
const STATEMENT_LIFETIME: Duration = Duration::from_secs(60);
/// The interval at which a replica without a live node looks for one. It does not read L1 meanwhile.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// L1's last known prices, and the ceilings that companions have stated to this replica.
#[derive(Default)]
pub(crate) struct L1Prices {
    /// The prices in the order of [`FeeCeiling::ALL`]. One that could not be read is `None`.
    prices_wei: [Option<u128>; 2],
    /// Each login's ceilings, with the time since the Unix epoch at which they were stated.
    stated: BTreeMap<LoginName, (Duration, FeeCeilings)>,
}

/// A price on L1 that keeps a node from publishing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "L1's {} is {} gwei, above the ceiling {}={}",
    match ceiling { FeeCeiling::Gas => "gas price", FeeCeiling::BlobGas => "blob fee" },
    as_gwei(*price_wei), ceiling.variable(), as_gwei(*ceiling_wei)
)]
pub struct ExceededCeiling {
    pub ceiling: FeeCeiling,
    pub price_wei: u128,
    pub ceiling_wei: u128,
}

impl L1Prices {
    pub(crate) fn record_ceilings(&mut self, login: LoginName, ceilings: FeeCeilings, now: Duration) {
        self.stated.insert(login, (now, ceilings));
    }

    /// Notes at each node the ceiling that a price exceeds. A node without stated ceilings has the `assumed` ones.
    pub(crate) fn describe(&mut self, nodes: &mut [NodeLiveness], assumed: FeeCeilings, now: Duration) {
        self.stated.retain(|_, (at, _)| now.abs_diff(*at) < STATEMENT_LIFETIME);
        for node in nodes {
            let ceilings = node.login.as_ref().and_then(|login| self.stated.get(login)).map_or(assumed, |(_, stated)| *stated);
            node.exceeded_ceiling = FeeCeiling::ALL.into_iter().zip(self.prices_wei).find_map(|(ceiling, price_wei)| {
                let ceiling_wei = ceilings.wei(ceiling);
                Some(ExceededCeiling { ceiling, price_wei: price_wei.filter(|wei| *wei > ceiling_wei)?, ceiling_wei })
            });
        }
    }
}

pub(crate) fn to_statement(ceilings: FeeCeilings) -> String {
    format!("{STATEMENT_START}{}'", serde_json::to_string(&ceilings).expect("two numbers have a JSON form"))
}

pub(crate) fn from_statement(text: &str) -> Option<FeeCeilings> {
    serde_json::from_str(text.strip_prefix(STATEMENT_START)?.strip_suffix('\'')?).ok()
}

/// Reads L1's prices once a slot, while some node is alive.
pub(crate) async fn read_forever(service: &SigningService) -> ! {
    let slot = Duration::from_secs(service.claims.context.schedule.slot_duration);
    loop {
        if service.activity.has_live_node() {
            let (gas, blob_gas) = tokio::join!(service.parts.l1.gas_price_wei(), service.parts.l1.blob_fee_wei());
            let prices_wei =
                [gas, blob_gas].map(|read| read.inspect_err(|error| tracing::debug!(%error, "cannot read L1's prices")).ok());
            service.activity.prices.lock().prices_wei = prices_wei;
            tokio::time::sleep(slot).await;
        } else {
            tokio::time::sleep(IDLE_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GWEI: u128 = 1_000_000_000;

    #[test]
    fn a_price_is_compared_with_the_ceilings_that_a_companion_has_lately_stated_or_else_with_the_assumed_ones() {
        let exceeded = |prices: &mut L1Prices, second| {
            let mut nodes = crate::liveness::tests::live_nodes();
            prices.describe(&mut nodes, FeeCeilings::from_fn(|_| 100 * GWEI), Duration::from_secs(second));
            nodes[0].exceeded_ceiling.map(|exceeded| exceeded.to_string()).unwrap_or_default()
        };
        let mut prices = L1Prices { prices_wei: [None, Some(100 * GWEI)], ..L1Prices::default() };
        assert_eq!(exceeded(&mut prices, 0), "");
        let stated = from_statement(&to_statement(FeeCeilings::from_fn(|_| GWEI / 2))).unwrap();
        prices.record_ceilings("login".to_owned().try_into().unwrap(), stated, Duration::ZERO);
        assert_eq!(exceeded(&mut prices, 59), "L1's blob fee is 100 gwei, above the ceiling L1_BLOB_FEE_PER_GAS_MAX=0.5");
        assert_eq!(exceeded(&mut prices, 60), "");
        prices.prices_wei[0] = Some(101 * GWEI);
        assert_eq!(exceeded(&mut prices, 60), "L1's gas price is 101 gwei, above the ceiling L1_GAS_PRICE_MAX=100");
    }

    #[test]
    fn a_node_without_any_ceiling_can_state_that() {
        let unbounded = FeeCeilings::from_fn(|_| u128::MAX);
        assert_eq!(from_statement(&to_statement(unbounded)), Some(unbounded));
    }
}
