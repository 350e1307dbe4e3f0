//! Searches transaction traces for calls that contracts made internally.
//!
//! The transaction's sender controls how large, deep and slow a trace is. A response is therefore scanned as it streams in and is
//! never held in memory whole. For the same reason, a failed request does not count against the endpoint's health.

use std::time::Duration;

use alloy::primitives::{B256, hex};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_http::{redact, redact_message};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use url::Url;

use crate::blob_source::SourceFailure;
use crate::client::L1;
use crate::exchange::count_request;
use crate::http::{HttpError, status_error, with_timeout};

/// The maximum length of a call's data, in hex digits. A contract would need 130 million gas for the memory of a longer call.
const MAX_CALL_HEX_DIGITS: usize = 16 << 20;
/// The number of bytes kept from the start of a response, in case the response is a JSON-RPC error.
const MAX_ERROR_BYTES: usize = 16 << 10;
/// The timeout for one trace request. It is long because the endpoint executes the transaction's block again.
const TRACE_TIMEOUT: Duration = Duration::from_secs(30);

/// A scanner that extracts the calldata of calls to one function from a streamed trace. It does not verify the calls.
struct CallScanner {
    /// The function's selector in hex with `0x`, which is how a matching JSON string begins.
    start: Vec<u8>,
    /// The JSON text scanned since the last quotation mark, which may turn out to be the calldata of a matching call. It is
    /// `None` once the text can no longer match.
    candidate: Option<Vec<u8>>,
}

impl CallScanner {
    fn new(selector: [u8; 4]) -> Self {
        Self { start: hex::encode_prefixed(selector).into_bytes(), candidate: None }
    }

    /// Scans the next chunk of the response, and returns the hex calldata of each matching call that ends in this chunk.
    fn scan(&mut self, piece: &[u8]) -> Vec<Vec<u8>> {
        let mut calls = Vec::new();
        for (index, text) in piece.split(|byte| *byte == b'"').enumerate() {
            if index > 0 {
                calls.extend(self.candidate.replace(Vec::new()).filter(|call| call.len() >= self.start.len()));
            }
            let Some(candidate) = &mut self.candidate else { continue };
            let agrees = candidate.iter().chain(text).zip(&self.start).all(|(found, wanted)| found.eq_ignore_ascii_case(wanted));
            if agrees && candidate.len() + text.len() <= MAX_CALL_HEX_DIGITS {
                candidate.extend_from_slice(text);
            } else {
                self.candidate = None;
            }
        }
        calls
    }
}

fn error_message(answer: &[u8]) -> Option<String> {
    let answer: Value = serde_json::from_slice(answer).ok()?;
    Some(answer["error"]["message"].as_str()?.to_owned())
}

/// Returns the two RPC methods with which execution clients trace a transaction, each with its parameters.
pub(crate) fn trace_requests(transaction: B256) -> [(&'static str, Value); 2] {
    [("trace_transaction", json!([transaction])), ("debug_traceTransaction", json!([transaction, {"tracer": "callTracer"}]))]
}

impl L1 {
    /// Requests the trace of a transaction from all endpoints, and returns the first call with `selector` that `decode` accepts.
    ///
    /// # Errors
    /// The failure of every request, if no trace contains such a call.
    pub async fn find_traced_call<T: Send + 'static>(
        &self,
        transaction: B256,
        selector: [u8; 4],
        decode: impl Fn(&[u8]) -> Option<T> + Clone + Send + Sync + 'static,
    ) -> Result<T, Vec<SourceFailure>> {
        let (config, decode) = (&self.inner.config, &decode);
        let mut searches = FuturesUnordered::new();
        for url in config.trace_urls.iter().chain(&config.rpc_urls) {
            searches.push(async move {
                let mut failures = Vec::new();
                for (method, parameters) in trace_requests(transaction) {
                    count_request(method);
                    let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters});
                    let reason = match with_timeout(url, TRACE_TIMEOUT, self.search_trace(url, request, selector, decode)).await {
                        Ok(Ok(found)) => return Ok(found),
                        Ok(Err(reason)) => reason,
                        Err(error) => error.to_string(),
                    };
                    failures.push(SourceFailure { source: redact(url), reason: format!("{method}: {reason}") });
                }
                Err(failures)
            });
        }
        let mut failures = Vec::new();
        while let Some(searched) = searches.next().await {
            match searched {
                Ok(found) => return Ok(found),
                Err(of_endpoint) => failures.extend(of_endpoint),
            }
        }
        // Sort the failures so that the error message does not depend on which endpoint responded first.
        failures.sort_by(|first, second| first.source.cmp(&second.source));
        Err(failures)
    }

    /// Requests a trace from one endpoint and searches it. The inner result is the decoded call, or the reason why none was
    /// found.
    async fn search_trace<T: Send + 'static>(
        &self,
        url: &Url,
        request: Value,
        selector: [u8; 4],
        decode: &(impl Fn(&[u8]) -> Option<T> + Clone + Send + 'static),
    ) -> Result<Result<T, String>, HttpError> {
        let mut response = self.inner.http.post(url.clone()).json(&request).send().await?;
        if !response.status().is_success() {
            return Err(status_error(response, url, &Default::default()).await);
        }
        let (mut scanner, mut beginning) = (CallScanner::new(selector), Vec::<u8>::new());
        while let Some(piece) = response.chunk().await? {
            beginning.extend(piece.iter().take(MAX_ERROR_BYTES - beginning.len()));
            let (calls, decode) = (scanner.scan(&piece), decode.clone());
            if calls.is_empty() {
                continue;
            }
            // Decode on a blocking thread. A call can be megabytes long, and must not delay Raft heartbeats on the async runtime.
            let decoding = spawn_blocking(move || calls.iter().find_map(|call| decode(&hex::decode(call).ok()?)));
            if let Ok(Some(found)) = decoding.await {
                return Ok(Ok(found));
            }
        }
        Ok(Err(error_message(&beginning)
            .map_or_else(|| "the answer does not hold the call".to_owned(), |said| redact_message(&said, url, []))))
    }
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    const SELECTOR: [u8; 4] = [0xab, 0xcd, 0, 1];

    fn calls(answer: &[u8], piece_length: usize) -> Vec<Vec<u8>> {
        let mut scanner = CallScanner::new(SELECTOR);
        answer.chunks(piece_length).flat_map(|piece| scanner.scan(piece)).map(|call| call.to_ascii_lowercase()).collect()
    }

    #[test]
    fn calls_are_found_in_flat_and_nested_traces_at_any_chunk_size() {
        let flat = r#"{"result":[{"action":{"input":"0xabcd"}},{"action":{"input":"0xABCD000107"}}]}"#.to_owned();
        let nested = format!(r#"{{"result":{}{{"input":"0xabcd000107"}}{}}}"#, r#"{"calls":["#.repeat(1024), "]}".repeat(1024));
        for (text, piece_length) in [flat, nested].iter().flat_map(|text| [1, 2, 7, 1 << 20].map(|length| (text, length))) {
            assert_eq!(calls(text.as_bytes(), piece_length), [b"0xabcd000107"]);
        }
    }

    #[test]
    fn the_trace_scanner_skips_oversized_strings_and_finds_the_next_call() {
        let (mut scanner, digits) = (CallScanner::new(SELECTOR), vec![b'0'; 1 << 20]);
        for start in [r#""0x11"#, r#"","0xabcd0001"#] {
            assert!(scanner.scan(start.as_bytes()).is_empty());
            assert!((0..=MAX_CALL_HEX_DIGITS / digits.len()).all(|_| scanner.scan(&digits).is_empty()));
            assert_eq!(scanner.candidate, None);
        }
        assert_eq!(scanner.scan(br#"","0xabcd000107""#), [b"0xabcd000107"]);
    }

    #[test]
    fn fuzzed_traces_yield_only_calls_with_the_requested_selector() {
        let seeds = [&br#"{"result":[{"action":{"input":"0xabcd000107"}}]}"#[..], br#"{"error":{"message":"no such method"}}"#];
        Fuzz::new("trace").seeds(seeds.map(<[u8]>::to_vec)).max_input_bytes(4096).base_memory_bytes(512 << 10).run(|bytes| {
            let whole = calls(bytes, 4096);
            assert!(whole.iter().all(|call| call.starts_with(b"0xabcd0001")));
            assert_eq!(calls(bytes, 5), whole);
            assert!(error_message(bytes).is_none_or(|message| message.len() < bytes.len()));
        });
    }
}
