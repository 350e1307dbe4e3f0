//! The JSON-RPC methods that query contract logs by tag or by filter. Both kinds use an index, so the cost of a query depends on
//! the size of its result and not on the length of the chain.
//!
//! Source: npm @aztec/archiver 4.1.2, `src/store/log_store.ts`.

use ollin_archiver::{LogTopic, MinedTx, TxLog, TxPosition};
use ollin_protocol::field::Fr;
use ollin_world_state::Tree;
use serde_json::{Value, json};

use super::{ChainApi, MAX_QUERY_ITEMS, json};
use crate::call::{MethodError, MethodResult, Params, list, object, page, result};
use crate::log_filter::ContractLogFilter;

/// The number of logs per page for one tag. A wallet requests further pages until a page has fewer logs.
const TAG_PAGE_LOGS: usize = 10;
/// The highest page number served for a tag. It is limited because reaching a page requires scanning all earlier pages.
const LAST_TAG_PAGE: usize = 1_000;
/// The maximum number of logs in the response to a filter query.
const MAX_FILTER_LOGS: usize = 1_000;

impl ChainApi {
    pub(super) fn get_private_logs_by_tags(&self, params: &Params) -> MethodResult {
        self.by_tags(params, 0, |tag| LogTopic::Private { tag })
    }

    pub(super) fn get_public_logs_by_tags_from_contract(&self, params: &Params) -> MethodResult {
        let contract = Some(params.get(0)?);
        self.by_tags(params, 1, |tag| LogTopic::Public { contract, tag: Some(tag) })
    }

    pub(super) fn get_public_logs(&self, params: &Params) -> MethodResult {
        let filter: ContractLogFilter = params.get(0)?;
        self.by_filter(&filter, LogTopic::Public { contract: filter.contract_address, tag: filter.tag })
    }

    pub(super) fn get_contract_class_logs(&self, params: &Params) -> MethodResult {
        let filter: ContractLogFilter = params.get(0)?;
        self.by_filter(&filter, LogTopic::Class { contract: filter.contract_address })
    }

    /// Returns one page of logs for each tag. The parameters, starting at position `first`, are the tags, the page number, and
    /// the hash of a block that must be in the chain.
    fn by_tags(&self, params: &Params, first: usize, topic: impl Fn(Fr) -> LogTopic) -> MethodResult {
        let (tags, page) = (params.items(first, MAX_QUERY_ITEMS)?, params.get::<Option<usize>>(first + 1)?.unwrap_or(0));
        if page > LAST_TAG_PAGE {
            return Err(MethodError::Param { position: first + 1, message: format!("Page must be at most {LAST_TAG_PAGE}") });
        }
        // Check the block both before and after reading. A wallet relies on getting all logs up to that block, and the block may
        // be added or removed during the read.
        let anchor = params.get(first + 2)?;
        self.require_block(anchor)?;
        let logs = list(tags.into_iter().map(|tag| self.of_tag(topic(tag), page * TAG_PAGE_LOGS)));
        self.require_block(anchor).and(logs)
    }

    fn require_block(&self, hash: Option<Fr>) -> Result<(), MethodError> {
        let Some(hash) = hash else { return Ok(()) };
        let gone =
            || MethodError::Refused(format!("Block {hash} not found in the node. This might indicate a reorg has occurred."));
        self.archiver.latest()?.state.find(Tree::Archive, hash)?.map(drop).ok_or_else(gone)
    }

    fn of_tag(&self, topic: LogTopic, mut skipped: usize) -> MethodResult {
        let (mut logs, mut places) = (Vec::new(), self.archiver.positions_of(topic, TxPosition::default()));
        while logs.len() < TAG_PAGE_LOGS
            && let Some((place, count)) = places.next().transpose()?
        {
            if skipped < count
                && let Some(mined) = self.archiver.transaction_at(place)?
            {
                let wanted = topic.logs_in(&mined.effect).skip(skipped).take(TAG_PAGE_LOGS - logs.len());
                logs.extend(wanted.map(|log| tagged(&mined, log)));
            }
            skipped = skipped.saturating_sub(count);
        }
        result(logs)
    }

    fn by_filter(&self, filter: &ContractLogFilter, topic: LogTopic) -> MethodResult {
        let (start, transactions) = match filter.tx_hash.map(|hash| self.archiver.transaction(hash)).transpose()? {
            None => (filter.start(), usize::MAX),
            Some(Some(only)) => (TxPosition { block: only.block.number(), index: only.index }, 1),
            Some(None) => (filter.start(), 0),
        };
        let places = self.archiver.positions_of(topic, start).take(transactions);
        let covered = places.take_while(|found| !matches!(found, Ok((place, _)) if !filter.covers(*place)));
        let mut logs = covered.flat_map(|found| {
            let wanted = found.map_err(MethodError::from).and_then(|(place, _)| self.wanted_at(place, filter, topic));
            wanted.unwrap_or_else(|error| vec![Err(error)])
        });
        let page = page(logs.by_ref().take(MAX_FILTER_LOGS))?;
        let is_full = page.len() == MAX_FILTER_LOGS || logs.next().is_some();
        object([("logs", result(page)), ("maxLogsHit", result(is_full))])
    }

    fn wanted_at(
        &self,
        place: TxPosition,
        filter: &ContractLogFilter,
        topic: LogTopic,
    ) -> Result<Vec<MethodResult>, MethodError> {
        let is_wanted = |mined: &MinedTx| filter.tx_hash.is_none_or(|hash| hash.get() == mined.effect.tx_hash);
        let Some(mined) = self.archiver.transaction_at(place)?.filter(is_wanted) else { return Ok(Vec::new()) };
        let logs = topic.logs_in(&mined.effect).filter(|log| filter.is_after_cursor(place, log.index));
        Ok(logs.map(|log| result(with_id(&mined, topic, log))).collect())
    }
}

/// Converts a tagged log to JSON, with the transaction data that a wallet needs to find the note that the log refers to.
fn tagged(MinedTx { block, effect, .. }: &MinedTx, log: TxLog<'_>) -> Value {
    json!({
        "txHash": effect.tx_hash,
        "blockNumber": block.number(),
        "blockTimestamp": block.header.global_variables.timestamp.to_string(),
        "logData": log.fields,
        "noteHashes": effect.note_hashes,
        "firstNullifier": effect.nullifiers.first().copied().unwrap_or_default(),
    })
}

fn with_id(MinedTx { block, index, effect }: &MinedTx, topic: LogTopic, log: TxLog<'_>) -> Value {
    let write = if matches!(topic, LogTopic::Class { .. }) { json::class_log } else { json::public_log };
    json!({
        "id": {
            "blockNumber": block.number(),
            "blockHash": block.hash,
            "txHash": effect.tx_hash,
            "txIndex": index,
            "logIndex": log.index,
        },
        "log": write(log.contract.unwrap_or_default(), log.fields),
    })
}
