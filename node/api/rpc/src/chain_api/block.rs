//! The JSON-RPC methods for blocks and block headers.

use ollin_archiver::StoredBlock;
use ollin_protocol::field::Fr;
use ollin_protocol::header::BlockHeader;
use ollin_protocol::units::BlockNumber;
use ollin_world_state::Tree;
use serde_json::Value;

use super::{ChainApi, MAX_ITEMS, json};
use crate::call::{MethodError, MethodResult, Params, list, optional};

impl ChainApi {
    pub(super) fn get_block(&self, params: &Params) -> MethodResult {
        self.resolve_block_number(params)?.map_or(Ok(None), |number| self.full_block_json(number))
    }

    pub(super) fn get_blocks(&self, params: &Params) -> MethodResult {
        list(params.numbers(MAX_ITEMS)?.map(|number| self.full_block_json(BlockNumber::new(number))))
    }

    pub(super) fn get_block_header(&self, params: &Params) -> MethodResult {
        let Some(number) = self.resolve_block_number(params)? else { return Ok(None) };
        optional(self.block(number)?.map(|block| json::header(&block.header)))
    }

    pub(super) fn get_block_by_archive(&self, params: &Params) -> MethodResult {
        self.archiver.block_by_archive(params.get(0)?)?.map_or(Ok(None), |block| self.with_effects(&block))
    }

    pub(super) fn get_block_header_by_archive(&self, params: &Params) -> MethodResult {
        optional(self.archiver.block_by_archive(params.get(0)?)?.map(|block| json::header(&block.header)))
    }

    /// Finds, by binary search, the first block up to `last` whose header satisfies `holds`. Returns `last + 1` if there is none.
    ///
    /// Once `holds` is true for a block, it must be true for all later blocks.
    pub(super) fn first_block(
        &self,
        last: BlockNumber,
        holds: impl Fn(&BlockHeader) -> bool,
    ) -> Result<BlockNumber, MethodError> {
        if holds(&self.archiver.genesis().header()) {
            return Ok(BlockNumber::new(0));
        }
        let (mut low, mut high, mut follows_gap) = (1, last.get().saturating_add(1), false);
        while low < high {
            let middle = u64::midpoint(low, high);
            match self.archiver.block(BlockNumber::new(middle))? {
                Some(block) if holds(&block.header) => high = middle,
                earlier => (low, follows_gap) = (middle + 1, earlier.is_none()),
            }
        }
        // The preceding block is missing, so the result may be wrong. Either a reorg is in progress, or an earlier release
        // deleted old blocks.
        if follows_gap {
            return Err(MethodError::Refused(format!("This replica does not have block {}: ask another one", low - 1)));
        }
        Ok(BlockNumber::new(low))
    }

    /// Resolves the first parameter (a block number, a block hash or `latest`) to a block number. Returns `None` for a hash that
    /// is not in the chain.
    pub(super) fn resolve_block_number(&self, params: &Params) -> Result<Option<BlockNumber>, MethodError> {
        let tip = self.archiver.latest()?.state;
        let number = match params.0.first() {
            None | Some(Value::Null) => return Ok(Some(tip.block())),
            Some(Value::String(word)) if word == "latest" => return Ok(Some(tip.block())),
            Some(Value::String(hash)) if hash.starts_with("0x") => tip.find(Tree::Archive, params.get::<Fr>(0)?)?,
            Some(Value::String(digits)) => Some(digits.parse().or_else(|_| params.get(0))?),
            Some(_) => Some(params.get(0)?),
        };
        Ok(number.map(|number| BlockNumber::new(number.into())))
    }

    fn block(&self, number: BlockNumber) -> Result<Option<StoredBlock>, MethodError> {
        if number == BlockNumber::new(0) {
            // Like official nodes, return the genesis block with only its header filled in.
            return Ok(Some(StoredBlock { header: self.archiver.genesis().header(), ..StoredBlock::default() }));
        }
        Ok(self.archiver.block(number)?)
    }

    pub(super) fn full_block_json(&self, number: BlockNumber) -> MethodResult {
        self.block(number)?.map_or(Ok(None), |block| self.with_effects(&block))
    }

    pub(super) fn with_effects(&self, block: &StoredBlock) -> MethodResult {
        self.archiver.effects(block)?.map_or(Ok(None), |effects| json::block(block, &effects))
    }
}
