//! Logs from endpoints as people have them: some take a few blocks at a time, and some answer "none" for what they have pruned.

use std::sync::Arc;

use alloy::eips::BlockId;
use alloy::providers::Provider;
use alloy::rpc::types::{Filter, Log};
use ollin_protocol::units::L1BlockNumber;
use tokio::time::Instant;

use crate::client::L1;
use crate::endpoint::{Endpoint, LAST_RESORT_REST};
use crate::error::L1Error;
use crate::pool::PoolExhausted;
use crate::reader::answer;

const CALL: &str = "eth_getLogs";
/// After so many pieces of one range a limit that was remembered is doubted.
const WIDER_AFTER: u64 = 4;
/// Blocks without any log, one after the other, that no public chain has.
const QUIET_BLOCKS: u64 = 16;
/// The last blocks of a range prove nothing: an endpoint may have a header before it has the logs.
const UNSETTLED_BLOCKS: u64 = 2;

/// When an endpoint's list of logs is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scrutiny {
    /// As it comes: for a caller who notices what is missing.
    Believe,
    /// When the endpoint shows that it keeps the logs of the range's oldest blocks; else the next one is asked.
    Check,
}

/// The events of a range of blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown<T> {
    /// What was shown.
    pub events: Vec<T>,
    /// No endpoint passed [`Scrutiny::Check`]: these are the most that one of them showed, and there may be more.
    pub is_partial: bool,
}

impl Shown<Log> {
    pub(crate) fn read<T>(self, read: fn(&Log) -> Result<T, L1Error>) -> Result<Shown<T>, L1Error> {
        Ok(Shown { events: self.events.iter().map(read).collect::<Result<_, _>>()?, is_partial: self.is_partial })
    }
}

impl L1 {
    /// Logs of L1 blocks `from..=to`, all from one endpoint.
    pub(crate) async fn logs(
        &self,
        filter: Filter,
        from: L1BlockNumber,
        to: L1BlockNumber,
        scrutiny: Scrutiny,
    ) -> Result<Shown<Log>, L1Error> {
        let mut endpoints = self.inner.reader.pool.order();
        let in_step = self.inner.reader.pool.in_step().min(endpoints.len());
        endpoints[..in_step].sort_by_cached_key(|endpoint| endpoint.logs.lock().lacks_logs());
        let (mut partial, mut refusal, mut failures) = (Vec::new(), None, Vec::new());
        for endpoint in endpoints {
            // Who is down is not waited for where there is an answer.
            if (refusal.is_some() || !partial.is_empty()) && endpoint.health.lock().is_down() {
                break;
            }
            match self.logs_at(endpoint, &filter, from.get(), to.get(), scrutiny).await {
                Ok(shown) if shown.is_partial => partial.push(shown),
                Ok(shown) => return Ok(shown),
                Err(L1Error::Unreachable(exhausted)) => failures.extend(exhausted.failures),
                Err(error) => refusal = refusal.or(Some(error)),
            }
        }
        let most = partial.into_iter().max_by_key(|shown| shown.events.len());
        most.ok_or_else(|| refusal.unwrap_or_else(|| PoolExhausted { failures }.into()))
    }

    async fn logs_at(
        &self,
        endpoint: &Arc<Endpoint>,
        filter: &Filter,
        from: u64,
        to: u64,
        scrutiny: Scrutiny,
    ) -> Result<Shown<Log>, L1Error> {
        let one = self.through(endpoint);
        let events = one.divided(endpoint, filter, from, to).await?;
        // Logs are pruned by age: from the first one that was shown, all are there.
        let unproven = from..events
            .first()
            .and_then(|log| log.block_number)
            .unwrap_or(to.saturating_add(1).saturating_sub(UNSETTLED_BLOCKS));
        let is_partial = scrutiny == Scrutiny::Check && !one.keeps_logs(unproven).await?;
        if is_partial {
            endpoint.logs.lock().lacked_logs = Some(Instant::now());
        }
        Ok(Shown { events, is_partial })
    }

    /// Halves the range at every refusal, whatever its code: providers differ in theirs, and change them.
    async fn divided(&self, endpoint: &Endpoint, filter: &Filter, mut from: u64, to: u64) -> Result<Vec<Log>, L1Error> {
        let (mut logs, mut span) = (Vec::new(), endpoint.logs.lock().span());
        let (mut in_a_row, mut was_refused) = (0, false);
        while from <= to {
            let (end, asked) = (from.saturating_add(span - 1).min(to), Instant::now());
            let half = (end - from) / 2 + 1;
            match self.undivided(filter, from, end).await {
                Ok(more) => {
                    logs.extend(more);
                    if end == to {
                        break;
                    }
                    endpoint.logs.lock().learn(span);
                    (from, in_a_row) = (end + 1, in_a_row + 1);
                    if in_a_row >= WIDER_AFTER && !was_refused {
                        span = span.saturating_mul(2);
                    }
                }
                Err(L1Error::Rpc { .. }) if from < end => (span, was_refused) = (half, true),
                // A time-out is not waited for twice: the next endpoint is asked now, and this one for less next time.
                Err(error) if asked.elapsed() >= self.inner.config.request_timeout => {
                    endpoint.logs.lock().learn(half);
                    return Err(error);
                }
                // Plans with small ranges also count requests a second: begun anew, the range would fail at the same place.
                Err(L1Error::Unreachable(_)) if in_a_row > 0 => {
                    in_a_row = 0;
                    tokio::time::sleep(LAST_RESORT_REST).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(logs)
    }

    /// An answer with logs of other blocks or addresses is refused.
    async fn undivided(&self, filter: &Filter, from: u64, to: u64) -> Result<Vec<Log>, L1Error> {
        let logs = answer(CALL, self.provider().get_logs(&filter.clone().from_block(from).to_block(to)).await)?;
        let asked = |log: &Log| {
            log.block_number.is_some_and(|block| (from..=to).contains(&block)) && filter.address.matches(&log.address())
        };
        if !logs.iter().all(asked) {
            return Err(L1Error::Malformed { call: CALL, reason: "logs that were not asked for".to_owned() });
        }
        Ok(logs)
    }

    /// Whether logs are shown for the first of these blocks whose header says that it has some, of whatever contract.
    async fn keeps_logs(&self, blocks: std::ops::Range<u64>) -> Result<bool, L1Error> {
        for number in blocks.clone() {
            let Some(block) = self.block(BlockId::number(number)).await? else { return Ok(false) };
            if !block.header.logs_bloom.is_zero() {
                return self.shows_logs(number).await;
            }
            // A chain so quiet may be so for days: the rollup's deployment is older, and has logs.
            if number - blocks.start == QUIET_BLOCKS && self.shows_logs(self.constants().l1_start_block.get()).await? {
                break;
            }
        }
        Ok(true)
    }

    async fn shows_logs(&self, block: u64) -> Result<bool, L1Error> {
        match self.undivided(&Filter::new(), block, block).await {
            // Some providers want an address in every filter.
            Err(L1Error::Rpc { .. }) => {
                let receipts = self.provider().get_block_receipts(BlockId::number(block)).await;
                Ok(receipts.into_iter().flatten().flatten().any(|receipt| !receipt.logs().is_empty()))
            }
            logs => Ok(!logs?.is_empty()),
        }
    }
}
