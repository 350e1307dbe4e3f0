//! Traces of transactions, which show the calls that contracts have made.
//!
//! The sender decides how large, how deep and how slow a trace is. So an answer is searched as text and never parsed into a tree, and a
//! request that fails does not count against the endpoint's health.

use alloy::primitives::{B256, hex};
use serde_json::{Value, json};
use url::Url;

use crate::blob_source::SourceFailure;
use crate::client::L1;
use crate::http::{HttpError, read_body, refusal, within};
use crate::redaction::{clean, redact};

/// Largest answer that is read.
const ANSWER_LIMIT: usize = 32 << 20;
/// Largest answer that is read as a JSON-RPC error.
const ERROR_LIMIT: usize = 16 << 10;

/// An endpoint's answer to a request for a trace. Nothing in it is verified.
#[derive(Debug)]
pub struct Trace(pub(crate) Vec<u8>);

impl Trace {
    /// Returns every byte string in the trace that begins with `selector`, in the order of the text.
    pub fn calls(&self, selector: [u8; 4]) -> impl Iterator<Item = Vec<u8>> {
        let start = hex::encode_prefixed(selector);
        let is_call =
            move |text: &&[u8]| text.get(..start.len()).is_some_and(|first| first.eq_ignore_ascii_case(start.as_bytes()));
        self.0.split(|byte| *byte == b'"').filter(is_call).filter_map(|text| hex::decode(text).ok())
    }

    fn error_message(&self) -> Option<String> {
        let answer: Value = serde_json::from_slice(Some(&self.0).filter(|text| text.len() <= ERROR_LIMIT)?).ok()?;
        Some(answer["error"]["message"].as_str()?.to_owned())
    }
}

/// Returns the two methods by which clients give a trace, each with its parameters.
pub(crate) fn trace_requests(transaction: B256) -> [(&'static str, Value); 2] {
    [("trace_transaction", json!([transaction])), ("debug_traceTransaction", json!([transaction, {"tracer": "callTracer"}]))]
}

impl L1 {
    /// Asks one endpoint after the other for the trace of a transaction, until `search` finds something in one.
    ///
    /// # Errors
    /// The reason of each request that was in vain.
    pub async fn search_traces<T: Send + 'static>(
        &self,
        transaction: B256,
        search: impl Fn(&Trace) -> Option<T> + Clone + Send + 'static,
    ) -> Result<T, Vec<SourceFailure>> {
        let (config, mut failures) = (&self.inner.config, Vec::new());
        for url in config.trace_urls.iter().chain(&config.rpc_urls) {
            for (method, parameters) in trace_requests(transaction) {
                let reason = match within(config.request_timeout, self.trace(url, method, parameters)).await {
                    Ok(trace) => {
                        let (search, message) = (search.clone(), trace.error_message());
                        // Megabytes are not searched on the runtime's threads, which the log's heartbeats share.
                        if let Ok(Some(found)) = tokio::task::spawn_blocking(move || search(&trace)).await {
                            return Ok(found);
                        }
                        message.map_or_else(|| "the answer does not hold the call".to_owned(), |said| clean(&said, url, []))
                    }
                    Err(error) => error.to_string(),
                };
                failures.push(SourceFailure { source: redact(url), reason: format!("{method}: {reason}") });
            }
        }
        Err(failures)
    }

    async fn trace(&self, url: &Url, method: &str, parameters: Value) -> Result<Trace, HttpError> {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters});
        let response = self.inner.http.post(url.clone()).json(&request).send().await?;
        if !response.status().is_success() {
            return Err(refusal(response, url, &Default::default()).await);
        }
        read_body(response, ANSWER_LIMIT).await.map(Trace)
    }
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    const SELECTOR: [u8; 4] = [0xab, 0xcd, 0, 1];

    #[test]
    fn calls_are_found_in_both_formats_and_at_any_depth() {
        let flat = r#"{"result":[{"action":{"input":"0x12"}},{"action":{"input":"0xABCD000107"}}]}"#.to_owned();
        let nested = format!(r#"{{"result":{}{{"input":"0xabcd000107"}}{}}}"#, r#"{"calls":["#.repeat(1024), "]}".repeat(1024));
        for text in [flat, nested] {
            assert_eq!(Trace(text.into_bytes()).calls(SELECTOR).collect::<Vec<_>>(), [[0xab, 0xcd, 0, 1, 7]]);
        }
    }

    #[test]
    fn any_answer_gives_only_calls_with_the_selector() {
        let seeds = [&br#"{"result":[{"action":{"input":"0xabcd000107"}}]}"#[..], br#"{"error":{"message":"no such method"}}"#];
        Fuzz::new("trace").seeds(seeds.map(<[u8]>::to_vec)).longest(4096).free_bytes(512 << 10).run(|bytes| {
            let trace = Trace(bytes.to_vec());
            assert!(trace.calls(SELECTOR).all(|call| call.starts_with(&SELECTOR)));
            assert!(trace.error_message().is_none_or(|message| message.len() < bytes.len()));
        });
    }
}
