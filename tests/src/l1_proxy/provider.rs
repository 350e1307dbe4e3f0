//! The limits and the unreliability of an L1 endpoint that a provider sells.
//!
//! Providers word the same refusal differently, so each kind of refusal takes its known forms in turn.

use std::time::{Duration, Instant};

use axum::http::StatusCode;
use ollin_dev_l1::DevL1Info;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::chain::parse_quantity;

/// The number of slots whose blocks and logs a restricted provider keeps.
const HISTORY_SLOTS: u64 = 250;

/// The terms of a provider. The default has no limit at all.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProviderTerms {
    /// The time by which each request is delayed.
    pub delay: Duration,
    pub requests_per_second: Option<u32>,
    /// The percentage of requests that fail at random.
    pub failure_percent: u32,
    /// The maximum number of blocks in one query for logs.
    pub log_range: Option<u64>,
    /// The number of blocks for which the provider has headers and logs.
    pub history_blocks: Option<u64>,
    /// The number of blocks for which the provider has the state.
    pub state_blocks: Option<u64>,
}

/// A provider's record of its client's requests.
#[derive(Debug)]
pub(super) struct Provider {
    pub(super) terms: ProviderTerms,
    random: StdRng,
    /// The start of the current second, and the number of requests in it.
    window: (Instant, u32),
    refusals: usize,
}

/// The HTTP status and the body with which a provider refuses a request.
pub(super) type Refusal = (StatusCode, String);

impl ProviderTerms {
    /// Returns the terms of a cheap plan: limited, pruned and unreliable. The rate is for three replicas on a chain whose blocks
    /// come twelve times as fast as mainnet's.
    pub const fn restricted(l1: &DevL1Info) -> Self {
        Self {
            delay: Duration::ZERO,
            requests_per_second: Some(100),
            failure_percent: 2,
            log_range: Some(10),
            history_blocks: Some(HISTORY_SLOTS * l1.slot_duration / l1.ethereum_slot_duration),
            state_blocks: Some(128),
        }
    }
}

impl Provider {
    pub(super) fn new(terms: ProviderTerms) -> Self {
        Self { terms, random: StdRng::seed_from_u64(0), window: (Instant::now(), 0), refusals: 0 }
    }

    /// Returns the refusal of `request`, if the terms call for one. `head` is the number of L1's newest block.
    pub(super) fn refusal(&mut self, request: &Value, head: u64, now: Instant) -> Option<Refusal> {
        let mut forms = self.forms_of_refusal(request, head, now)?;
        self.refusals += 1;
        Some(forms.swap_remove(self.refusals % forms.len()))
    }

    fn forms_of_refusal(&mut self, request: &Value, head: u64, now: Instant) -> Option<Vec<Refusal>> {
        let error = |code: i32, message: &str| json!({"jsonrpc": "2.0", "id": request["id"], "error": {"code": code, "message": message}});
        let in_http_200 = |body: Value| (StatusCode::OK, body.to_string());
        if self.exceeds_rate(now) {
            return Some(vec![
                (StatusCode::TOO_MANY_REQUESTS, "Too Many Requests".into()),
                in_http_200(error(-32005, "rate limit exceeded")),
            ]);
        }
        if self.random.random_ratio(self.terms.failure_percent, 100) {
            return Some(vec![(StatusCode::BAD_GATEWAY, "Bad Gateway".into()), in_http_200(error(-32603, "internal error"))]);
        }
        let params = &request["params"];
        let number = |tag: &Value| parse_quantity(tag).ok();
        let is_older = |tag: &Value, kept: Option<u64>| number(tag).zip(kept).is_some_and(|(block, kept)| block + kept < head);
        let pruned = || in_http_200(error(4444, "pruned history unavailable"));
        match request["method"].as_str()? {
            "eth_getLogs" if is_older(&params[0]["fromBlock"], self.terms.history_blocks) => Some(vec![pruned()]),
            "eth_getLogs" => {
                let (from, to) = (number(&params[0]["fromBlock"])?, number(&params[0]["toBlock"]).unwrap_or(head));
                let most = self.terms.log_range.filter(|most| to.saturating_sub(from) >= *most)?;
                let too_wide = error(-32600, &format!("eth_getLogs is limited to a range of {most} blocks"));
                let too_large = (StatusCode::PAYLOAD_TOO_LARGE, "Request Entity Too Large".into());
                Some(vec![(StatusCode::FORBIDDEN, too_wide.to_string()), too_large, in_http_200(json!([too_wide]))])
            }
            "eth_getBlockByNumber" if is_older(&params[0], self.terms.history_blocks) => {
                Some(vec![pruned(), in_http_200(json!({"jsonrpc": "2.0", "id": request["id"], "result": null}))])
            }
            "eth_call" if is_older(&params[1], self.terms.state_blocks) => {
                Some(vec![in_http_200(error(-32000, "missing trie node"))])
            }
            _ => None,
        }
    }

    fn exceeds_rate(&mut self, now: Instant) -> bool {
        let (start, count) = self.window;
        self.window = if now < start + Duration::from_secs(1) { (start, count + 1) } else { (now, 1) };
        self.terms.requests_per_second.is_some_and(|most| self.window.1 > most)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the HTTP status of each refusal of `times` equal requests at one moment, when the head is block 1,000.
    fn refusals(terms: ProviderTerms, times: usize, method: &str, params: Value) -> Vec<u16> {
        let (mut provider, request) = (Provider::new(terms), json!({"id": 1, "method": method, "params": params}));
        let now = Instant::now();
        (0..times).filter_map(|_| provider.refusal(&request, 1_000, now)).map(|(status, _)| status.as_u16()).collect()
    }

    #[test]
    fn each_limit_refuses_only_the_requests_beyond_it_and_uses_all_of_its_forms() {
        let none = ProviderTerms::default();
        assert_eq!(refusals(ProviderTerms { requests_per_second: Some(3), ..none }, 5, "eth_chainId", json!([])), [200, 429]);
        let logs = |to: &str| {
            refusals(
                ProviderTerms { log_range: Some(10), ..none },
                3,
                "eth_getLogs",
                json!([{"fromBlock": "0x1", "toBlock": to}]),
            )
        };
        assert_eq!([logs("0xa"), logs("0xb")], [vec![], vec![413, 200, 403]]);
        let block = |tag: &str| {
            refusals(ProviderTerms { history_blocks: Some(100), ..none }, 1, "eth_getBlockByNumber", json!([tag])).len()
        };
        assert_eq!(["latest", "0x384", "0x383"].map(block), [0, 0, 1]);
        let failures = refusals(ProviderTerms { failure_percent: 2, ..none }, 1_000, "eth_chainId", json!([])).len();
        assert!((10..=30).contains(&failures), "{failures}");
    }
}
