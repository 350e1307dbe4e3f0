//! Fetches logs while working around the limits of real endpoints. Some accept only a few blocks per request, and some return an
//! empty list for logs that they have pruned.

use std::sync::Arc;

use alloy::eips::BlockId;
use alloy::primitives::{Address, B256, Bloom, Bytes, LogData, U64};
use alloy::providers::Provider;
use alloy::rpc::types::{Filter, Log};
use ollin_protocol::units::L1BlockNumber;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use tokio::time::Instant;

use crate::client::L1;
use crate::endpoint::PoolEndpoint;
use crate::endpoint_health::EndpointState;
use crate::error::L1Error;
use crate::log_scan::LogScan;
use crate::pool::PoolExhausted;

/// The number of consecutive L1 blocks without any log after which the check for pruned logs treats the chain as idle. No public
/// chain has that many such blocks in a row.
const QUIET_BLOCKS: u64 = 16;
/// The number of blocks at the end of a range that are left out of the check for pruned logs. An endpoint may have a new block's
/// header before it has the logs.
const UNSETTLED_BLOCKS: u64 = 2;
/// The number of consecutive blocks in which the check for pruned logs expects a log, if their headers have no bloom filter.
const BLOCKS_WITHOUT_BLOOM: u64 = 3;
/// The number of transactions from which a block is expected to have a log, so that a bloom filter of zeros is not believed.
const BUSY_BLOCK_TRANSACTIONS: usize = 16;

/// The level of checking applied to an endpoint's response to a log query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogCheck {
    /// The response is accepted unchecked. This suits a caller that can detect missing logs by itself.
    Trust,
    /// The response is accepted only if the endpoint still has logs for the oldest blocks of the range. Otherwise the next
    /// endpoint is tried.
    DetectPruning,
    /// The endpoint must also have logs for the newest blocks of the range. A load balancer may send log queries to a node that is
    /// behind, which answers with the logs that it has.
    DetectPruningAndLag,
}

/// The events found in a range of L1 blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundEvents<T> {
    pub events: Vec<T>,
    /// True if `events` may be incomplete, because no endpoint passed the checks ([`LogCheck`]). `events` is then the longest
    /// list that any endpoint returned.
    pub is_partial: bool,
}

/// The fields of a log that Ollin reads.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LogFields {
    address: Address,
    topics: Vec<B256>,
    data: Bytes,
    block_number: Option<U64>,
    block_hash: Option<B256>,
    transaction_hash: Option<B256>,
    removed: Option<bool>,
}

impl LogFields {
    pub(crate) fn to_log(&self) -> Log {
        let data = LogData::new_unchecked(self.topics.clone(), self.data.clone());
        Log {
            inner: alloy::primitives::Log { address: self.address, data },
            block_number: self.block_number.map(|number| number.to()),
            block_hash: self.block_hash,
            transaction_hash: self.transaction_hash,
            removed: self.removed == Some(true),
            ..Log::default()
        }
    }
}

/// The fields of a block that show whether it has logs.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct BloomFields {
    logs_bloom: Option<Box<RawValue>>,
    transactions: Option<Vec<IgnoredAny>>,
}

impl BloomFields {
    /// Returns the bloom filter, unless a fork has removed it, emptied it or filled it with zeros (EIP-7668).
    fn bloom(&self) -> Option<Bloom> {
        let bloom: Bloom = serde_json::from_str(self.logs_bloom.as_ref()?.get()).ok()?;
        let is_busy = self.transactions.as_ref().is_some_and(|all| all.len() >= BUSY_BLOCK_TRANSACTIONS);
        (!is_busy || !bloom.is_zero()).then_some(bloom)
    }
}

#[derive(Debug, Deserialize)]
struct ReceiptLogs {
    #[serde(default)]
    logs: Vec<IgnoredAny>,
}

impl FoundEvents<Log> {
    pub(crate) fn read<T>(self, read: fn(&Log) -> Result<T, L1Error>) -> Result<FoundEvents<T>, L1Error> {
        Ok(FoundEvents { events: self.events.iter().map(read).collect::<Result<_, _>>()?, is_partial: self.is_partial })
    }
}

impl L1 {
    /// Fetches the logs of L1 blocks `from..=to`. The whole range is read from a single endpoint.
    pub(crate) async fn logs(
        &self,
        filter: Filter,
        from: L1BlockNumber,
        to: L1BlockNumber,
        scrutiny: LogCheck,
    ) -> Result<FoundEvents<Log>, L1Error> {
        self.accepted_logs(filter, (from, to), scrutiny, &|_| true).await
    }

    /// Fetches logs like [`Self::logs`], and treats a list that `accepts` rejects as partial.
    pub(crate) async fn accepted_logs(
        &self,
        filter: Filter,
        (from, to): (L1BlockNumber, L1BlockNumber),
        scrutiny: LogCheck,
        accepts: &(dyn Fn(&[Log]) -> bool + Sync),
    ) -> Result<FoundEvents<Log>, L1Error> {
        let mut endpoints = self.inner.reader.pool.order();
        let in_step = self.inner.reader.pool.healthy_count().min(endpoints.len());
        endpoints[..in_step].sort_by_cached_key(|endpoint| endpoint.logs.lock().lacks_logs());
        let (mut partial, mut refusal, mut failures) = (Vec::new(), None, Vec::new());
        for endpoint in endpoints {
            // Do not wait for an endpoint that is down if another endpoint has already responded.
            if (refusal.is_some() || !partial.is_empty()) && endpoint.health.lock().state() > EndpointState::BrieflyPaused {
                continue;
            }
            match self.logs_at(endpoint, &filter, from.get(), to.get(), scrutiny).await {
                Ok(shown) if shown.is_partial || !accepts(&shown.events) => {
                    endpoint.logs.lock().lacked_logs = Some(Instant::now());
                    partial.push(FoundEvents { is_partial: true, ..shown });
                }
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
        endpoint: &Arc<PoolEndpoint>,
        filter: &Filter,
        from: u64,
        to: u64,
        scrutiny: LogCheck,
    ) -> Result<FoundEvents<Log>, L1Error> {
        let one = self.with_only_endpoint(endpoint);
        let events = LogScan::new(&one.inner.reader, endpoint).read_all(filter, from, to).await?;
        // Endpoints prune logs by age, so everything after the first returned log is complete. Only the blocks before it need
        // checking.
        let settled_end = to.saturating_add(1).saturating_sub(UNSETTLED_BLOCKS);
        let oldest = from..events.first().and_then(|log| log.block_number).unwrap_or(settled_end);
        let after_last_log = events.last().and_then(|log| log.block_number).map_or(from, |block| block.saturating_add(1));
        let newest = after_last_log.max(settled_end.saturating_sub(1))..settled_end;
        let is_partial = match scrutiny {
            LogCheck::Trust => false,
            LogCheck::DetectPruning => !one.keeps_logs(oldest).await?,
            LogCheck::DetectPruningAndLag => !one.keeps_logs(oldest).await? || !one.keeps_logs(newest).await?,
        };
        Ok(FoundEvents { events, is_partial })
    }

    /// Checks whether the endpoint still has logs for `blocks`. It finds the first block whose bloom filter shows logs of any
    /// contract, and requests that block's logs.
    async fn keeps_logs(&self, blocks: std::ops::Range<u64>) -> Result<bool, L1Error> {
        for number in blocks.clone() {
            let Some(block) = self.inner.reader.block_fields::<BloomFields>(BlockId::number(number)).await? else {
                return Ok(false);
            };
            let Some(bloom) = block.bloom() else {
                return self.has_logs_up_to(number).await;
            };
            if !bloom.is_zero() {
                return self.has_logs_in_block(number).await;
            }
            // A chain this idle may have had no logs for days. Test the rollup's deployment block instead, which is older and is
            // known to have logs.
            if number - blocks.start == QUIET_BLOCKS && self.has_logs_in_block(self.constants().l1_start_block.get()).await? {
                break;
            }
        }
        Ok(true)
    }

    /// Checks whether the endpoint has a log of `block` or of a block just before it. Without a bloom filter, nothing tells an
    /// empty block from a pruned one, so only a log counts as proof.
    async fn has_logs_up_to(&self, block: u64) -> Result<bool, L1Error> {
        for back in 0..BLOCKS_WITHOUT_BLOOM {
            if self.has_logs_in_block(block.saturating_sub(back)).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn has_logs_in_block(&self, block: u64) -> Result<bool, L1Error> {
        match self.inner.reader.logs_in_one_request(&Filter::new(), block, block).await {
            // Some providers reject a filter without an address, so fall back to the block's receipts.
            Err(L1Error::Rpc { .. }) => {
                let receipts: Result<Vec<ReceiptLogs>, _> =
                    self.provider().client().request("eth_getBlockReceipts", (U64::from(block),)).await;
                Ok(receipts.into_iter().flatten().any(|receipt| !receipt.logs.is_empty()))
            }
            logs => Ok(!logs?.is_empty()),
        }
    }
}
