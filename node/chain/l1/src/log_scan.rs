//! Reads the logs of many blocks from one endpoint, in requests that are as wide as the endpoint allows.

use std::time::Duration;

use alloy::providers::Provider;
use alloy::rpc::types::{Filter, Log};
use tokio::time::{Instant, sleep};

use crate::endpoint::PoolEndpoint;
use crate::endpoint_health::{EndpointState, LAST_RESORT_BACKOFF};
use crate::error::L1Error;
use crate::logs::LogFields;
use crate::reader::{ContractReader, name_call_error};

const CALL: &str = "eth_getLogs";
/// The number of consecutive successful requests after which the block range per request is doubled, to test whether the
/// endpoint's limit still applies.
const WIDEN_AFTER_REQUESTS: u64 = 4;
/// The number of successful requests after which a long scan doubles a range that it has had to narrow.
const WIDEN_AGAIN_AFTER_REQUESTS: u64 = 16;
const RETRY_BACKOFF: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub(crate) struct LogScan<'a> {
    /// A reader that uses only `endpoint`.
    reader: &'a ContractReader,
    endpoint: &'a PoolEndpoint,
    /// The maximum number of blocks in the next request.
    span: u64,
    /// The number of successful requests since the last pause.
    in_a_row: u64,
    was_narrowed: bool,
}

/// The result of one step of a long scan.
#[derive(Debug)]
pub enum ScanStep<T> {
    /// The endpoint has answered for the blocks up to `last_block`.
    Read { events: Vec<T>, last_block: u64 },
    /// The request has failed, and the next step asks for fewer blocks.
    Narrowed,
    /// The endpoint limits the rate of requests, and the step has paused. Fewer blocks would only need more requests.
    Paused,
}

impl<'a> LogScan<'a> {
    pub(crate) fn new(reader: &'a ContractReader, endpoint: &'a PoolEndpoint) -> Self {
        Self { reader, endpoint, span: endpoint.logs.lock().span(), in_a_row: 0, was_narrowed: false }
    }

    /// Fetches all logs of `from..=to`. It fails at the first timeout, so that the caller can move on to another endpoint.
    pub(crate) async fn read_all(mut self, filter: &Filter, mut from: u64, to: u64) -> Result<Vec<Log>, L1Error> {
        let mut logs = Vec::new();
        while from <= to {
            let (more, end) = self.read_chunk(filter, from, to).await?;
            logs.extend(more);
            if end == to {
                break;
            }
            from = end + 1;
        }
        Ok(logs)
    }

    /// Tries to fetch the logs of the first blocks of `from..=to`, for a caller that needs this endpoint's own answer. It fails only
    /// if a request for a single block fails, so the caller must limit the time.
    pub(crate) async fn step(&mut self, filter: &Filter, from: u64, to: u64) -> Result<ScanStep<Log>, L1Error> {
        let chunk = self.read_chunk(filter, from, to).await;
        let is_paused = matches!(self.endpoint.health.lock().state(), EndpointState::BrieflyPaused | EndpointState::Paused);
        match chunk {
            Ok((events, last_block)) => {
                if self.in_a_row.is_multiple_of(WIDEN_AGAIN_AFTER_REQUESTS) {
                    self.span = self.span.saturating_mul(2);
                }
                Ok(ScanStep::Read { events, last_block })
            }
            Err(_) if is_paused => {
                sleep(LAST_RESORT_BACKOFF).await;
                Ok(ScanStep::Paused)
            }
            Err(error) if self.chunk_end(from, to) == from => Err(error),
            Err(_) => {
                self.narrow(from, to);
                sleep(RETRY_BACKOFF).await;
                Ok(ScanStep::Narrowed)
            }
        }
    }

    /// Fetches the logs of the first blocks of `from..=to`, and returns them with the last block that was read. Any JSON-RPC error
    /// halves the request's range, because providers use different error codes for their limits and change them.
    async fn read_chunk(&mut self, filter: &Filter, from: u64, to: u64) -> Result<(Vec<Log>, u64), L1Error> {
        loop {
            let end = self.chunk_end(from, to);
            let asked = Instant::now();
            match self.reader.logs_in_one_request(filter, from, end).await {
                Ok(logs) => {
                    if end < to {
                        self.endpoint.logs.lock().learn(self.span);
                    }
                    self.in_a_row += 1;
                    if self.in_a_row >= WIDEN_AFTER_REQUESTS && !self.was_narrowed {
                        self.span = self.span.saturating_mul(2);
                    }
                    return Ok((logs, end));
                }
                Err(L1Error::Rpc { .. }) if from < end => self.narrow(from, to),
                // The next scan of this endpoint begins with a smaller range.
                Err(error) if asked.elapsed() >= self.reader.pool.request_timeout() => {
                    self.endpoint.logs.lock().learn(half_of(from, end));
                    return Err(error);
                }
                // Provider plans with small ranges also limit requests per second. Pause and continue, because restarting the
                // range would hit the limit at the same point.
                Err(L1Error::Unreachable(_)) if self.in_a_row > 0 => {
                    self.in_a_row = 0;
                    sleep(LAST_RESORT_BACKOFF).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn chunk_end(&self, from: u64, to: u64) -> u64 {
        from.saturating_add(self.span - 1).min(to)
    }

    fn narrow(&mut self, from: u64, to: u64) {
        self.span = half_of(from, self.chunk_end(from, to));
        self.was_narrowed = true;
    }
}

impl ContractReader {
    /// Fetches the logs of `from..=to` in one request. A response with logs of other blocks or addresses is rejected.
    pub(crate) async fn logs_in_one_request(&self, filter: &Filter, from: u64, to: u64) -> Result<Vec<Log>, L1Error> {
        let request = self.provider().client().request(CALL, (filter.clone().from_block(from).to_block(to),));
        let fields: Vec<LogFields> = name_call_error(CALL, request.await)?;
        let logs = Vec::from_iter(fields.iter().map(LogFields::to_log));
        let asked = |log: &Log| {
            log.block_number.is_some_and(|block| (from..=to).contains(&block)) && filter.address.matches(&log.address())
        };
        if !logs.iter().all(asked) {
            return Err(L1Error::Malformed { call: CALL, reason: "logs that were not asked for".to_owned() });
        }
        Ok(logs)
    }
}

/// Returns half the number of the blocks `from..=to`, rounded up.
const fn half_of(from: u64, to: u64) -> u64 {
    (to - from) / 2 + 1
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy::primitives::U64;
    use ollin_test_servers::json_rpc::serve;
    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;
    use crate::http::http_client;
    use crate::pool::EndpointPool;

    /// Returns a reader of an endpoint that serves the blocks up to 50, and gives `refusal` or no answer for later ones.
    async fn reader_with(refusal: Option<(u16, Value)>) -> ContractReader {
        let url = serve(move |request| {
            let is_served = U64::deserialize(&request["params"][0]["toBlock"]).unwrap() <= U64::from(50);
            let response = if is_served { Some((200, json!({ "result": [] }))) } else { refusal.clone() };
            async move {
                let Some(response) = response else { return std::future::pending().await };
                response
            }
        });
        ContractReader::new(EndpointPool::new(vec![url.await], http_client().unwrap(), Duration::from_secs(2), None))
    }

    #[tokio::test]
    async fn a_long_scan_halves_its_range_after_a_timeout_or_a_server_error() {
        for refusal in [None, Some((504, json!({})))] {
            let reader = reader_with(refusal).await;
            let mut scan = LogScan::new(&reader, &reader.pool.endpoints()[0]);
            assert_matches!(scan.step(&Filter::new(), 1, 100).await, Ok(ScanStep::Narrowed));
            assert_matches!(scan.step(&Filter::new(), 1, 100).await, Ok(ScanStep::Read { last_block: 50, .. }));
        }
    }

    #[tokio::test]
    async fn a_long_scan_keeps_its_range_under_a_rate_limit_with_any_error_code() {
        let reader = reader_with(Some((200, json!({ "error": { "code": -32000, "message": "Too Many Requests" } })))).await;
        let mut scan = LogScan::new(&reader, &reader.pool.endpoints()[0]);
        assert_matches!(scan.step(&Filter::new(), 1, 100).await, Ok(ScanStep::Paused));
        assert_eq!(scan.chunk_end(1, 100), 100);
    }
}
