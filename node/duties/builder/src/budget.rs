//! Computes the minimum and maximum number of transactions for a block, and its gas and time budget.
//!
//! Source: npm @aztec/sequencer-client 4.1.2, `src/client/sequencer-client.ts`, `src/sequencer/checkpoint_proposal_job.ts`.

use std::time::Duration;

use ollin_execution::{BlockCapacity, ValidatorLimits};

use crate::claims::SlotClaims;
use crate::pace::SubSlot;

/// The settings that control how a proposer fills blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockPolicy {
    /// The minimum number of transactions in a block. A sub-slot with fewer gets no block.
    pub min_transactions: usize,
    /// True if the last sub-slot builds a block, even an empty one, when the slot has no block yet.
    pub builds_if_empty: bool,
    /// The maximum number of transactions in a block. If `None`, each block gets a share of the checkpoint's limit, if there is
    /// one.
    pub max_per_block: Option<usize>,
    pub max_per_checkpoint: Option<usize>,
    /// The maximum number of transactions in a block that this replica's validator would attest. It only lowers the limit that
    /// the policy's other settings give, so that we never build a block that we would reject.
    pub max_attested_per_block: Option<usize>,
    /// The maximum L2 gas of a block. If `None`, each block gets a share of the checkpoint's limit.
    pub max_l2_gas_per_block: Option<u64>,
    /// The maximum DA gas of a block. If `None`, each block gets a share of the checkpoint's limit.
    pub max_da_gas_per_block: Option<u64>,
    /// The part of a checkpoint's limits that one block may use, in percent of an even split between the sub-slots.
    pub allocation_percent: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockBudget {
    /// The minimum number of transactions. A block with fewer is built only if it is full.
    pub min_transactions: usize,
    pub max_transactions: usize,
    /// The block's share of the checkpoint's gas.
    pub share: BlockCapacity,
    /// The operator's limit on the block's gas. Unlike the share, it also holds for the block's first transaction.
    pub limit: BlockCapacity,
    /// The time allowed for executing and hashing the block.
    pub time: Duration,
}

impl BlockPolicy {
    /// Returns the policy with a limit of 32 transactions per block, unless a limit per block or per checkpoint is already set.
    /// Official proposers include no more than 32.
    ///
    /// The limit is meant for a network with official validators. They need 12 to 38 ms per transaction just to update their
    /// trees, so they might not attest a larger block in time.
    #[must_use]
    pub fn with_official_default(self) -> Self {
        const OFFICIAL_MAX_PER_BLOCK: usize = 32;
        let is_unbounded = self.max_per_block.is_none() && self.max_per_checkpoint.is_none();
        if is_unbounded { Self { max_per_block: Some(OFFICIAL_MAX_PER_BLOCK), ..self } } else { self }
    }

    /// Returns the policy capped by the operator's validation limits, so that we never build a block that we would not attest.
    #[must_use]
    pub fn capped_by(self, limits: ValidatorLimits) -> Self {
        let lower = |one: Option<usize>, other: Option<usize>| one.into_iter().chain(other).min();
        Self {
            max_attested_per_block: limits.txs_per_block,
            max_per_checkpoint: lower(self.max_per_checkpoint, limits.txs_per_checkpoint),
            ..self
        }
    }

    /// Returns the budget of the next block, given the `earlier` blocks of the same checkpoint.
    pub fn budget(&self, earlier: &SlotClaims, sub_slot: SubSlot, mana_limit: u128) -> BlockBudget {
        let part = |whole: usize| {
            let part = (whole as u128 * u128::from(self.allocation_percent)).div_ceil(u128::from(sub_slot.count.max(1)) * 100);
            usize::try_from(part).unwrap_or(usize::MAX)
        };
        let left = self.max_per_checkpoint.map(|whole| whole.saturating_sub(earlier.transactions()));
        let most = self
            .max_per_block
            .or(self.max_per_checkpoint.map(part))
            .into_iter()
            .chain(left)
            .chain(self.max_attested_per_block)
            .min()
            .unwrap_or(usize::MAX);
        let least = if !earlier.is_empty() {
            // Only the first block of a checkpoint may be empty.
            self.min_transactions.min(most).max(1)
        } else if sub_slot.is_last() && self.builds_if_empty {
            0
        } else {
            self.min_transactions.min(most)
        };
        let share = BlockCapacity::of_checkpoint(mana_limit).share(sub_slot.count, self.allocation_percent);
        let [share, limit] =
            [share, BlockCapacity::UNLIMITED].map(|room| room.with_gas(self.max_l2_gas_per_block, self.max_da_gas_per_block));
        BlockBudget { min_transactions: least, max_transactions: most, share, limit, time: sub_slot.time }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::several;

    const MAINNET: BlockPolicy = BlockPolicy {
        min_transactions: 1,
        builds_if_empty: true,
        max_per_block: None,
        max_per_checkpoint: Some(72),
        max_attested_per_block: None,
        max_l2_gas_per_block: None,
        max_da_gas_per_block: None,
        allocation_percent: 120,
    };

    /// Returns the minimum and maximum transaction count that `policy` allows for a block in sub-slot `number` of `count`. The
    /// checkpoint already has `blocks` blocks of one transaction each.
    fn bounds(policy: BlockPolicy, blocks: usize, number: u64, count: u64) -> (usize, usize) {
        let earlier = SlotClaims { blocks: several(1, 3).blocks[..blocks].to_vec(), checkpoint: None };
        let budget = policy.budget(&earlier, SubSlot { number, count, time: Duration::ZERO }, 1);
        (budget.min_transactions, budget.max_transactions)
    }

    #[test]
    fn a_blocks_transaction_limit_is_its_share_capped_by_the_remaining_checkpoint_budget() {
        assert_eq!(bounds(MAINNET, 0, 0, 4), (1, 22));
        assert_eq!(bounds(BlockPolicy { max_per_block: Some(30), ..MAINNET }, 0, 0, 4), (1, 30));
        assert_eq!(bounds(BlockPolicy { max_per_block: Some(100), ..MAINNET }, 3, 3, 4), (1, 69));
        assert_eq!(bounds(BlockPolicy { max_per_checkpoint: Some(3), ..MAINNET }, 3, 3, 4), (1, 0));
        assert_eq!(bounds(MAINNET, 0, 0, 1), (0, 72));
    }

    #[test]
    fn an_l2_gas_limit_per_block_changes_only_the_l2_gas_budget() {
        let sub_slot = SubSlot { number: 0, count: 4, time: Duration::ZERO };
        let budget = |policy: BlockPolicy| policy.budget(&SlotClaims { blocks: Vec::new(), checkpoint: None }, sub_slot, 1_000);
        let (usual, limited) = (budget(MAINNET), budget(BlockPolicy { max_l2_gas_per_block: Some(900), ..MAINNET }));
        assert_eq!((usual.share.with_gas(Some(300), None), usual.limit), (usual.share, BlockCapacity::UNLIMITED));
        assert_eq!([limited.share, limited.limit], [usual.share, usual.limit].map(|room| room.with_gas(Some(900), None)));
    }

    #[test]
    fn transactions_per_block_default_to_32_and_are_capped_by_validator_limits() {
        let unbounded = BlockPolicy { max_per_checkpoint: None, ..MAINNET };
        assert_eq!(
            [unbounded.with_official_default(), MAINNET.with_official_default()].map(|policy| bounds(policy, 0, 0, 1).1),
            [32, 72]
        );
        let limits = ValidatorLimits { txs_per_block: Some(5), txs_per_checkpoint: Some(7), ..ValidatorLimits::default() };
        assert_eq!([0, 3].map(|blocks| bounds(MAINNET.capped_by(limits), blocks, 0, 1).1), [5, 4]);
        let generous = ValidatorLimits { txs_per_block: Some(50), ..ValidatorLimits::default() };
        assert_eq!(bounds(MAINNET.capped_by(generous), 0, 0, 4), bounds(MAINNET, 0, 0, 4), "a limit never enlarges a block");
    }

    #[test]
    fn only_a_first_block_may_be_empty_and_only_in_the_last_sub_slot_unless_the_minimum_is_zero() {
        assert_eq!([2, 3].map(|number| bounds(MAINNET, 0, number, 4).0), [1, 0]);
        assert_eq!(bounds(BlockPolicy { builds_if_empty: false, ..MAINNET }, 0, 3, 4).0, 1);
        assert_eq!([0, 1].map(|blocks| bounds(BlockPolicy { min_transactions: 0, ..MAINNET }, blocks, 1, 4).0), [0, 1]);
    }
}
