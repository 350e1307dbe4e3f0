//! Blocks, and the state and the contracts that they have left.

use ollin_archiver::StoredBlock;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::public_data_slot;
use ollin_protocol::units::BlockNumber;
use ollin_world_state::Tree;
use serde_json::{Value, json};

use super::{ChainApi, MAX_ITEMS, json};
use crate::call::{CallError, Outcome, Params, list, optional, result};

impl ChainApi {
    pub(super) fn get_block(&self, params: &Params) -> Outcome {
        self.number(params)?.map_or(Ok(None), |number| self.whole(number))
    }

    pub(super) fn get_blocks(&self, params: &Params) -> Outcome {
        let (from, limit) = (params.get::<std::num::NonZeroU32>(0)?, params.limit(1, MAX_ITEMS)?);
        list((u64::from(from.get())..).take(limit).map(|number| self.whole(BlockNumber::new(number))))
    }

    pub(super) fn get_block_header(&self, params: &Params) -> Outcome {
        let Some(number) = self.number(params)? else { return Ok(None) };
        optional(self.block(number)?.map(|block| json::header(&block.header)))
    }

    pub(super) fn get_public_storage_at(&self, params: &Params) -> Outcome {
        let unknown =
            || CallError::Refused("Block hash not found when querying world state: possibly a reorg has occurred".to_owned());
        let state = self.archiver.state().at(self.number(params)?.ok_or_else(unknown)?)?;
        result(state.public_data(public_data_slot(params.get(1)?, params.get(2)?))?)
    }

    pub(super) fn get_world_state_sync_status(&self, _: &Params) -> Outcome {
        let (tip, finalized) = (self.archiver.state().tip()?, self.archiver.view().borrow().tips.finalized.block);
        result(json!({
            "latestBlockNumber": tip.block(),
            "latestBlockHash": tip.leaf_node(Tree::Archive, tip.block().get())?,
            "finalizedBlockNumber": finalized,
            "oldestHistoricBlockNumber": self.archiver.state().oldest()?,
            // All five are written in one batch.
            "treesAreSynched": true,
        }))
    }

    pub(super) fn get_contract(&self, params: &Params) -> Outcome {
        let Some(instance) = self.archiver.contract_instance(params.get(0)?)? else { return Ok(None) };
        let now = self.block(self.archiver.state().tip()?.block())?.map_or(0, |tip| tip.header.global_variables.timestamp);
        let upgraded = self.archiver.contract_update(instance.address)?.and_then(|update| update.class_at(now));
        result(json::instance(&instance, upgraded.unwrap_or(instance.original_class_id)))
    }

    pub(super) fn get_contract_class(&self, params: &Params) -> Outcome {
        optional(self.archiver.contract_class(params.get(0)?)?.as_ref().map(json::class))
    }

    /// The block that the first parameter names: by number, by hash, or the latest. `None` for a hash that is not in the chain.
    fn number(&self, params: &Params) -> Result<Option<BlockNumber>, CallError> {
        let tip = self.archiver.state().tip()?;
        let number = match params.0.first() {
            None | Some(Value::Null) => return Ok(Some(tip.block())),
            Some(Value::String(word)) if word == "latest" => return Ok(Some(tip.block())),
            Some(Value::String(hash)) if hash.starts_with("0x") => tip.find(Tree::Archive, params.get::<Fr>(0)?)?,
            Some(Value::String(digits)) => Some(digits.parse().or_else(|_| params.get(0))?),
            Some(_) => Some(params.get(0)?),
        };
        Ok(number.map(|number| BlockNumber::new(number.into())))
    }

    fn block(&self, number: BlockNumber) -> Result<Option<StoredBlock>, CallError> {
        if number == BlockNumber::new(0) {
            // As official nodes show it: nothing but the header.
            return Ok(Some(StoredBlock { header: self.archiver.genesis().header(), ..StoredBlock::default() }));
        }
        Ok(self.archiver.block(number)?)
    }

    fn whole(&self, number: BlockNumber) -> Outcome {
        let Some(block) = self.block(number)? else { return Ok(None) };
        self.archiver.effects(&block)?.map_or(Ok(None), |effects| json::block(&block, &effects))
    }
}
