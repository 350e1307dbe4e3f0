//! The filter with which a client selects public logs or contract class logs.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/logs/log_filter.ts`.

use ollin_archiver::TxPosition;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::BlockNumber;
use serde::Deserialize;

use crate::call::IntegerParam;

/// A client's filter for contract logs. A log matches if it meets every condition that is set.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ContractLogFilter {
    pub(crate) tx_hash: Option<TxHash>,
    pub(crate) contract_address: Option<Fr>,
    pub(crate) tag: Option<Fr>,
    from_block: Option<IntegerParam>,
    /// The exclusive end of the block range.
    to_block: Option<IntegerParam>,
    after_log: Option<ContractLogId>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ContractLogId {
    block_number: BlockNumber,
    tx_index: u16,
    log_index: usize,
}

impl ContractLogFilter {
    /// Returns the position of the first transaction that can contain a matching log.
    pub(crate) fn start(&self) -> TxPosition {
        let from = TxPosition { block: BlockNumber::new(self.from_block.map_or(0, |from| from.0)), index: 0 };
        self.after_log.map_or(from, |after| after.place().max(from))
    }

    pub(crate) fn covers(&self, place: TxPosition) -> bool {
        place >= self.start() && self.to_block.is_none_or(|end| place.block.get() < end.0)
    }

    /// Checks whether a log comes after the filter's `after_log`, the last log of the client's previous page.
    ///
    /// This deliberately differs from official nodes. They apply the cursor's transaction and log indexes to every later block
    /// too, so their clients lose logs between pages.
    pub(crate) fn is_after_cursor(&self, place: TxPosition, log_index: usize) -> bool {
        self.after_log.is_none_or(|after| (place, log_index) > (after.place(), after.log_index))
    }
}

impl ContractLogId {
    const fn place(self) -> TxPosition {
        TxPosition { block: self.block_number, index: self.tx_index }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_log_filter_matches_only_logs_after_its_cursor_and_before_its_end_block() {
        let filter = json!({ "fromBlock": 2, "toBlock": "7", "afterLog": { "blockNumber": 5, "txIndex": 1, "logIndex": 3 } });
        let filter = ContractLogFilter::deserialize(filter).unwrap();
        let is_wanted = |(block, index, log)| {
            let place = TxPosition { block: BlockNumber::new(block), index };
            filter.covers(place) && filter.is_after_cursor(place, log)
        };
        assert_eq!([(5, 1, 4), (5, 2, 0), (6, 0, 0)].map(is_wanted), [true; 3]);
        assert_eq!([(4, 9, 9), (5, 0, 9), (5, 1, 3), (7, 0, 0)].map(is_wanted), [false; 4]);
    }
}
