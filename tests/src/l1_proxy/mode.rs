//! The faults that the L1 proxy can simulate, as changes to requests and responses.

use std::time::Duration;

use serde_json::{Value, json};

use crate::chain::parse_quantity;
use crate::rpc::quantity;

/// The fault that the L1 proxy currently simulates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum L1ProxyMode {
    /// The proxy forwards all requests and responses unchanged.
    #[default]
    Honest,
    /// The proxy fails every request with an HTTP error.
    Down,
    /// The proxy shows L1 as it was this many blocks ago.
    Lag(u64),
    /// The proxy has the newest block, but lacks the logs of this many blocks.
    LogsLag(u64),
    /// The proxy is a load balancer, and one of its three members is this many blocks behind.
    MemberLags(u64),
    /// The proxy is a load balancer, and one of its three members lacks the logs of this many blocks.
    MemberLogsLag(u64),
    /// The proxy shows each block only this long after its timestamp, as an endpoint of a public network does.
    LateBlocks(Duration),
    /// The proxy returns an empty list for every log query.
    NoLogs,
    /// The proxy reports every transaction and receipt as unknown.
    NoTransactions,
    /// The proxy reports every account's nonce as one too high.
    NonceAhead,
    /// The proxy reports every account's nonce as one too low.
    NonceBehind,
    /// The proxy reports the newest block as finalized.
    AllFinal,
    /// The proxy reports block timestamps two minutes too late.
    FutureTimestamps,
    /// The proxy reports that the registry names another rollup as canonical.
    RollupReplaced,
    /// The proxy reports a slot length of 60 s for every rollup.
    OtherSlotDuration,
    /// The proxy acknowledges submitted transactions but does not forward them.
    DropSends,
    /// The proxy rejects every submitted transaction for its blobs, with a message that contains [`Self::ECHOED_KEY`].
    RefuseSends,
    /// The proxy rejects every submitted transaction as an underpriced replacement.
    Underpriced,
    /// The proxy rejects every submitted transaction as "already known", without forwarding it.
    AlreadyKnown,
}

impl L1ProxyMode {
    /// An API key for the path of the proxy's URL. Providers repeat theirs in error messages.
    pub const ECHOED_KEY: &str = "0123-api-key";

    /// The modes in which the proxy returns false data about the chain.
    pub const LIES: [Self; 6] =
        [Self::NoLogs, Self::NoTransactions, Self::NonceAhead, Self::NonceBehind, Self::AllFinal, Self::FutureTimestamps];

    /// Returns the mode of the load balancer's member that answers the request with this number.
    pub(super) const fn of_member(self, request_number: u64) -> Self {
        match (self, request_number % 3) {
            (Self::MemberLags(blocks), 0) => Self::Lag(blocks),
            (Self::MemberLogsLag(blocks), 0) => Self::LogsLag(blocks),
            (Self::MemberLags(_) | Self::MemberLogsLag(_), _) => Self::Honest,
            _ => self,
        }
    }

    /// Returns the fake result or error for a request that this mode does not forward to L1.
    pub(super) fn fake_response(self, request: &Value) -> Option<Value> {
        let method = request.get("method").and_then(Value::as_str).unwrap_or_default();
        let raw = || request.pointer("/params/0").and_then(Value::as_str).unwrap_or_default().to_owned();
        let error = |message: &str| json!({"error": {"code": -32000, "message": message}});
        match (self, method) {
            (Self::NoLogs, "eth_getLogs") => Some(json!({"result": []})),
            (Self::NoTransactions, "eth_getTransactionReceipt" | "eth_getTransactionByHash") => Some(json!({"result": null})),
            (Self::RollupReplaced, "eth_call") if calls(request, "getCanonicalRollup()") => {
                Some(json!({"result": alloy::primitives::Address::repeat_byte(0x77).into_word()}))
            }
            (Self::OtherSlotDuration, "eth_call") if calls(request, "getSlotDuration()") => {
                Some(json!({"result": format!("{:#066x}", 60)}))
            }
            (Self::DropSends, "eth_sendRawTransaction") => Some(json!({"result": hash_of(&raw())})),
            (Self::RefuseSends, "eth_sendRawTransaction") => Some(error(&format!("{} may send no blobs", Self::ECHOED_KEY))),
            (Self::Underpriced, "eth_sendRawTransaction") => Some(error("replacement transaction underpriced")),
            (Self::AlreadyKnown, "eth_sendRawTransaction") => Some(error("already known")),
            _ => None,
        }
    }

    /// Rewrites the block tags in a request. In the `Lag` mode, `latest` and `pending` become a block number below `head`, which
    /// is L1's newest block. In the `AllFinal` mode, `finalized` and `safe` become `latest`.
    pub(super) fn rewrite_request(self, request: &mut Value, head: u64) {
        let (tags, shown) = if let Self::Lag(blocks) = self {
            (["latest", "pending"], quantity(head.saturating_sub(blocks)))
        } else if self == Self::AllFinal {
            (["finalized", "safe"], json!("latest"))
        } else {
            return;
        };
        let bend = |value: &mut Value| {
            if value.as_str().is_some_and(|text| tags.contains(&text)) {
                *value = shown.clone();
            }
        };
        let Some(Value::Array(params)) = request.get_mut("params") else { return };
        for param in params {
            bend(param);
            param.as_object_mut().into_iter().flat_map(|fields| fields.values_mut()).for_each(bend);
        }
    }

    /// Falsifies L1's response according to this mode.
    pub(super) fn rewrite_response(self, method: &str, head: u64, answer: &mut Value) {
        let Some(result) = answer.get_mut("result") else { return };
        let add = |value: &mut Value, by: u64| {
            if let Ok(number) = parse_quantity(value) {
                *value = quantity(number.saturating_add(by));
            }
        };
        match (self, method) {
            (Self::Lag(blocks), "eth_blockNumber") => *result = quantity(head.saturating_sub(blocks)),
            (Self::Lag(blocks), "eth_getTransactionReceipt") if is_after(&result["blockNumber"], head.saturating_sub(blocks)) => {
                *result = Value::Null
            }
            (Self::Lag(blocks), "eth_getBlockByNumber") if is_after(&result["number"], head.saturating_sub(blocks)) => {
                *result = Value::Null
            }
            (Self::Lag(blocks) | Self::LogsLag(blocks), "eth_getLogs") => {
                if let Value::Array(logs) = result {
                    logs.retain(|log| !is_after(&log["blockNumber"], head.saturating_sub(blocks)));
                }
            }
            (Self::NonceAhead, "eth_getTransactionCount") => add(result, 1),
            (Self::NonceBehind, "eth_getTransactionCount") => {
                if let Ok(number) = parse_quantity(result) {
                    *result = quantity(number.saturating_sub(1));
                }
            }
            (Self::FutureTimestamps, "eth_getBlockByNumber") => {
                if let Some(timestamp) = result.get_mut("timestamp") {
                    add(timestamp, 120);
                }
            }
            _ => {}
        }
    }
}

fn is_after(block: &Value, last: u64) -> bool {
    parse_quantity(block).is_ok_and(|number| number > last)
}

/// Checks whether an `eth_call` request calls the function with this `signature`.
fn calls(request: &Value, signature: &str) -> bool {
    request["params"].to_string().contains(&alloy::hex::encode_prefixed(&alloy::primitives::keccak256(signature)[..4]))
}

/// Returns the transaction hash of a hex-encoded raw transaction.
fn hash_of(raw: &str) -> Value {
    let bytes = alloy::hex::decode(raw).unwrap_or_default();
    json!(alloy::primitives::keccak256(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(method: &str, params: Value) -> Value {
        json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params})
    }

    #[test]
    fn a_lagging_l1_proxy_rewrites_requests_and_responses_to_an_older_head() {
        let lag = L1ProxyMode::Lag(3);
        let mut request = call("eth_getLogs", json!([{"fromBlock": "0x1", "toBlock": "latest"}]));
        lag.rewrite_request(&mut request, 10);
        assert_eq!(request["params"], json!([{"fromBlock": "0x1", "toBlock": "0x7"}]));
        let mut request = call("eth_call", json!([{"to": "0xab"}, "latest"]));
        lag.rewrite_request(&mut request, 10);
        assert_eq!(request["params"], json!([{"to": "0xab"}, "0x7"]));
        let mut answer = json!({"result": "0xa"});
        lag.rewrite_response("eth_blockNumber", 10, &mut answer);
        assert_eq!(answer["result"], "0x7");
        let mut answer = json!({"result": {"blockNumber": "0x8"}});
        lag.rewrite_response("eth_getTransactionReceipt", 10, &mut answer);
        assert!(answer["result"].is_null(), "not yet mined");
    }

    #[test]
    fn one_member_of_a_load_balancer_lacks_the_newest_logs() {
        let logs_of = |request_number| {
            let mut answer = json!({"result": [{"blockNumber": "0x7"}, {"blockNumber": "0x8"}]});
            L1ProxyMode::MemberLogsLag(3).of_member(request_number).rewrite_response("eth_getLogs", 10, &mut answer);
            answer["result"].as_array().unwrap().len()
        };
        assert_eq!([0, 1, 2, 3].map(logs_of), [1, 2, 2, 1]);
    }

    #[test]
    fn each_faulty_l1_proxy_mode_falsifies_the_rpc_method_it_targets() {
        let asked = call("eth_getTransactionCount", json!(["0xab", "latest"]));
        for mode in L1ProxyMode::LIES {
            assert!(mode.fake_response(&asked).is_none(), "{mode:?}");
        }
        let mut answer = json!({"result": "0x5"});
        L1ProxyMode::NonceAhead.rewrite_response("eth_getTransactionCount", 0, &mut answer);
        assert_eq!(answer["result"], "0x6");
        L1ProxyMode::NonceBehind.rewrite_response("eth_getTransactionCount", 0, &mut answer);
        assert_eq!(answer["result"], "0x5");
        assert_eq!(L1ProxyMode::NoLogs.fake_response(&call("eth_getLogs", json!([]))).unwrap()["result"], json!([]));
        let mut final_block = call("eth_getBlockByNumber", json!(["finalized", false]));
        L1ProxyMode::AllFinal.rewrite_request(&mut final_block, 0);
        assert_eq!(final_block["params"], json!(["latest", false]));
        let mut block = json!({"result": {"timestamp": "0x10"}});
        L1ProxyMode::FutureTimestamps.rewrite_response("eth_getBlockByNumber", 0, &mut block);
        assert_eq!(block["result"]["timestamp"], "0x88");
    }

    #[test]
    fn the_l1_proxy_returns_a_hash_for_a_dropped_tx_and_an_error_for_an_underpriced_tx() {
        let send = call("eth_sendRawTransaction", json!(["0x02"]));
        let taken = L1ProxyMode::DropSends.fake_response(&send).unwrap();
        assert_eq!(taken["result"], json!(alloy::primitives::keccak256([2])));
        let refused = L1ProxyMode::Underpriced.fake_response(&send).unwrap();
        assert_eq!(refused["error"]["message"], "replacement transaction underpriced");
        assert!(L1ProxyMode::Honest.fake_response(&send).is_none());
    }
}
