//! Updates the pool when the chain changes. It marks transactions as mined, restores those whose block was removed, and drops
//! those that can no longer be mined.
//!
//! Normally only the transactions affected by added or removed blocks are checked again. After startup, an L1 reorg or a long
//! gap, all transactions are checked.

use std::collections::{BTreeMap, BTreeSet};

use ollin_archiver::ProposedBlocks;
use ollin_execution::{InvalidReason, check_provable};
use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::{BlockNumber, Slot};
use ollin_world_state::{StateReadError, StateView, Tree};

use crate::entry::TxMetadata;
use crate::error::PoolError;
use crate::index::{Index, PoolChange};
use crate::pool::{NextBlockContext, Pool};

/// The maximum number of new blocks whose effects are read in one update. After a longer gap, checking every transaction is
/// cheaper.
const MAX_NEW_BLOCKS: u64 = 64;

/// The chain position at which the pool was last updated.
#[derive(Debug)]
pub(crate) struct FollowedChain {
    tip: BlockId,
    /// The newest block that was on L1 when the pool was last updated.
    base: BlockId,
    /// The blocks that were proposed but not yet on L1 when the pool was last updated.
    proposed: ProposedBlocks,
    slot: Slot,
    /// The transactions that became pending without being validated against the chain tip of the last update. The next update
    /// checks them again.
    unvalidated: BTreeSet<TxHash>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BlockId {
    number: BlockNumber,
    hash: Fr,
}

/// The transactions and balances that must be checked again after the chain has changed.
#[derive(Debug, Default)]
struct RecheckSet {
    transactions: BTreeSet<TxHash>,
    /// The storage slots that may have changed in the public data tree. Some of them hold fee payers' balances.
    slots: BTreeSet<Fr>,
    /// The last block that is known to be unchanged since the pool's previous update.
    common: BlockNumber,
}

impl FollowedChain {
    fn of(present: &NextBlockContext) -> Result<Self, StateReadError> {
        let tip = present.state.block();
        let base = present.proposed.blocks().next().map_or(tip, |first| first.record.number().saturating_sub(1));
        let (tip, base) = (BlockId::of(&present.state, tip)?, BlockId::of(&present.state, base)?);
        Ok(Self { tip, base, proposed: present.proposed.clone(), slot: present.slot, unvalidated: BTreeSet::new() })
    }

    /// Records that a transaction became pending. Unless it was validated against the current tip, the next update checks it
    /// again. `judged_on` is the state that it was validated against, if any.
    pub(crate) fn note_pending(&mut self, hash: TxHash, judged_on: Option<&StateView>) {
        if judged_on.is_none_or(|state| BlockId::of(state, state.block()).ok() != Some(self.tip)) {
            self.unvalidated.insert(hash);
        }
    }
}

impl BlockId {
    fn of(state: &StateView, number: BlockNumber) -> Result<Self, StateReadError> {
        Ok(Self { number, hash: state.leaf_node(Tree::Archive, number.get())? })
    }

    fn is_in(self, state: &StateView) -> Result<bool, StateReadError> {
        Ok(Self::of(state, self.number)? == self)
    }
}

impl RecheckSet {
    fn everything(index: &Index) -> Self {
        let (transactions, slots) = (index.pending().all().map(|entry| entry.hash), index.pending().balance_slots().keys());
        Self { transactions: transactions.collect(), slots: slots.copied().collect(), common: BlockNumber::new(0) }
    }

    fn add(&mut self, effects: &[TxEffect], index: &Index) {
        for effect in effects {
            let rivals = effect.nullifiers.iter().flat_map(|nullifier| index.pending().spending(*nullifier));
            self.transactions.extend(rivals.map(|entry| entry.hash).chain([TxHash::new(effect.tx_hash)]));
            self.slots.extend(effect.public_data_writes.iter().map(|write| write.leaf_slot));
        }
    }
}

impl Pool {
    /// Updates the pool to match the current chain.
    ///
    /// # Errors
    /// [`PoolError`]. The next call completes the remaining work.
    pub fn follow(&self) -> Result<(), PoolError> {
        let slot = self.follow_admitted()?;
        self.follow_held(slot)
    }

    /// Updates the pending and mined transactions to match the chain. Returns the slot for which the next block would be built,
    /// by L1's time.
    fn follow_admitted(&self) -> Result<Slot, PoolError> {
        let (mut index, mut followed) = (self.index.upgradable_read(), self.followed.lock());
        let present = self.next_block_context(GasFees::default())?;
        let now = FollowedChain::of(&present)?;
        if followed.as_ref().is_some_and(|before| (before.tip, before.slot) == (now.tip, now.slot)) {
            return Ok(present.slot);
        }
        let last_on_l1 = followed.as_ref().map_or(self.opened_at, |before| before.base.number);
        // The previous position is taken out of `followed`, so that after an error the next call checks every transaction.
        let touched = followed.take().map(|before| self.touched_since(before, &index, &present)).transpose()?.flatten();
        let RecheckSet { transactions, mut slots, common } = touched.unwrap_or_else(|| RecheckSet::everything(&index));

        let mut changes = Vec::new();
        for entry in transactions.into_iter().filter_map(|hash| index.pending().get(hash)) {
            changes.extend(self.change_from_chain(entry, &present)?);
        }
        for (block, entry) in index.mined_after(common) {
            let unmined = || {
                // A transaction that cannot be proven makes L1 prune its epoch, and would spoil the next epoch too. Source: npm
                // @aztec/p2p 4.1.2, `src/client/p2p_client.ts`.
                if self.config.drops_after_reorg && *block <= last_on_l1 {
                    PoolChange::Dropped(entry.hash, "L1 removed the checkpoint that contained the transaction".to_owned())
                } else {
                    self.restore_unmined(entry)
                }
            };
            changes.push(self.change_from_chain(entry, &present)?.unwrap_or_else(unmined));
        }
        self.apply_changes(&mut index, changes, &[])?;
        index.with_upgraded(|index| index.begin_slot(present.slot));

        slots.extend(index.with_upgraded(Index::take_payers_to_check).into_iter().map(fee_juice_balance_slot));
        let finalized = self.archiver.view().borrow().tips.finalized.block;
        let changes = [unpayable(&index, &slots, &present.state)?, index.settled(finalized)].concat();
        self.apply_changes(&mut index, changes, &[])?;
        *followed = Some(now);
        Ok(present.slot)
    }

    /// Finds the transactions and storage slots affected by chain changes since `before`. Returns `None` if reading a few blocks
    /// is not enough to determine them.
    fn touched_since(
        &self,
        before: FollowedChain,
        index: &Index,
        present: &NextBlockContext,
    ) -> Result<Option<RecheckSet>, PoolError> {
        let (state, mut touched) = (&present.state, RecheckSet { transactions: before.unvalidated, ..RecheckSet::default() });
        if before.tip.is_in(state)? {
            touched.common = before.tip.number;
        } else if before.base.is_in(state)? {
            touched.common = before.base.number;
            before.proposed.blocks().for_each(|lost| touched.add(&lost.effects, index));
        } else {
            return Ok(None);
        }
        if state.block() > touched.common.saturating_add(MAX_NEW_BLOCKS) {
            return Ok(None);
        }
        for number in (touched.common.get()..state.block().get()).map(|parent| BlockNumber::new(parent + 1)) {
            // The archiver may have switched to another chain since `present` was read.
            let Some(block) = self.archiver.block(number)? else { return Ok(None) };
            let is_present = BlockId { number, hash: block.hash }.is_in(state)?;
            let Some(effects) = self.archiver.effects(&block)?.filter(|_| is_present) else { return Ok(None) };
            touched.add(&effects, index);
        }
        // An anchor block can have disappeared only if it was in the previously open slot, or was proposed but not yet on L1.
        let oldest_doubtful =
            before.proposed.last().map_or(before.slot, |last| last.record.header.global_variables.slot.min(before.slot));
        let mut has_anchor = BTreeMap::new();
        for entry in index.pending().all() {
            let is_doubtful = entry.anchor_slot >= oldest_doubtful;
            if is_doubtful && !has_anchor.contains_key(&entry.anchor) {
                has_anchor.insert(entry.anchor, state.find(Tree::Archive, entry.anchor)?.is_some());
            }
            if present.conditions.has_expired(entry.expiry) || is_doubtful && has_anchor.get(&entry.anchor) == Some(&false) {
                touched.transactions.insert(entry.hash);
            }
        }
        Ok(Some(touched))
    }

    /// Determines whether the chain has mined or invalidated a transaction. Returns `None` if it can still be mined.
    fn change_from_chain(&self, entry: &TxMetadata, present: &NextBlockContext) -> Result<Option<PoolChange>, PoolError> {
        let dropped = |reason: InvalidReason| Ok(Some(PoolChange::Dropped(entry.hash, reason.to_string())));
        // The proposed blocks are taken from the `present` snapshot. The archiver may have removed a block since, and the
        // transaction would then seem to conflict with its own nullifiers.
        if let Some(place) = present.proposed.position_of(entry.hash) {
            return Ok(Some(PoolChange::Mined(entry.hash, place.block)));
        }
        if let Some(block) = self.archiver.block_of(entry.hash)? {
            // A block newer than the snapshot is left to the next call, which can check whether the block is still in the chain.
            return Ok((block <= present.state.block()).then_some(PoolChange::Mined(entry.hash, block)));
        }
        if present.conditions.has_expired(entry.expiry) {
            return dropped(InvalidReason::Expired);
        }
        // A missing anchor counts only after its slot has ended, because until then a block removed by a reorg is published
        // again.
        if present.slot > entry.anchor_slot && present.state.find(Tree::Archive, entry.anchor)?.is_none() {
            return dropped(InvalidReason::UnknownAnchor);
        }
        for nullifier in &entry.nullifiers {
            if present.state.find(Tree::Nullifier, *nullifier)?.is_some() {
                return dropped(InvalidReason::ExistingNullifier);
            }
        }
        Ok(None)
    }

    /// Decides whether a mined transaction becomes pending again or is dropped, after its block has left the chain. The
    /// transaction is checked first, because it may have come from another proposer's block and never passed the pool's admission
    /// checks.
    fn restore_unmined(&self, entry: &TxMetadata) -> PoolChange {
        let Some(tx) = self.bytes(entry.hash).and_then(|bytes| Tx::from_bytes(&bytes).ok()) else {
            return PoolChange::Pending(entry.clone());
        };
        match check_provable(&tx) {
            Ok(()) => PoolChange::Pending(TxMetadata::of(&tx, entry.received_ms)),
            Err(reason) => PoolChange::Dropped(entry.hash, reason.to_string()),
        }
    }
}

/// Returns changes that drop the transactions whose fee payers can no longer afford them. `slots` holds the storage slots that
/// may have changed, and only payers whose balance is in one of those slots are checked.
fn unpayable(index: &Index, slots: &BTreeSet<Fr>, state: &StateView) -> Result<Vec<PoolChange>, PoolError> {
    let mut changes = Vec::new();
    for (slot, payer) in slots.iter().filter_map(|slot| index.pending().balance_slots().get_key_value(slot)) {
        let uncovered = index.uncovered(*payer, state.public_data(*slot)?);
        changes.extend(uncovered.into_iter().map(|(hash, refusal)| PoolChange::Dropped(hash, refusal.to_string())));
    }
    Ok(changes)
}
