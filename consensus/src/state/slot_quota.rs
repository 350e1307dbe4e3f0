//! Limits the duties that official nodes may bind in one slot, so that no client can fill the signing log, and the state always
//! fits into a snapshot.
//!
//! The leader checks these limits before it proposes a claim, so they need no rules version. Claims that are in flight at the
//! same time are not counted against each other, and may exceed a limit by the capacity of the leader's queue.

use ollin_guard::limit::{KEEP_SLOTS, MAX_LIVE_DUTIES};
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::chain::MAX_BLOCKS_PER_CHECKPOINT;

use super::ReplicatedState;
use super::add_rollup::MAX_ROLLUPS;
use super::holder::HoldRequest;
use super::relayed::RELAY_QUEUE_CAPACITY;
use super::rollup_state::{RollupKey, RollupState};
use super::size_budget::MAX_STORED_DUTIES;

/// The maximum number of duties that one login may hold in a slot. A node that signs for a whole committee needs about 125.
const MAX_DUTIES_PER_LOGIN: usize = 2048;
/// The maximum number of duties in a slot, from all logins together.
const MAX_DUTIES_PER_SLOT: usize = 4 * MAX_DUTIES_PER_LOGIN;
/// The number of stored duties from which a cluster with several rollups lowers the quota. One login can reach it on one rollup,
/// and would otherwise add as many duties again on each other rollup, until the log is full.
const CROWDED_DUTIES: usize = 64 * MAX_DUTIES_PER_LOGIN;
/// The lowered quota of a login in a slot. It still suffices for a node that signs for a whole committee.
const MAX_DUTIES_PER_LOGIN_IF_CROWDED: usize = 128;
/// The number of stored duties, on all rollups together, from which no duty is bound.
const FULL_DUTIES: usize = MAX_STORED_DUTIES - RELAY_QUEUE_CAPACITY;
/// The number of stored duties from which only the first duty of a rollup's new highest slot is bound. A watermark follows the
/// highest bound slot, so these duties let a full log delete old ones again.
const NEARLY_FULL_DUTIES: usize = FULL_DUTIES - 16_384;

// The room above `NEARLY_FULL_DUTIES` lets the watermark of every rollup pass all earlier duties.
const _: () = assert!(MAX_ROLLUPS as u64 * (KEEP_SLOTS + 2) < (FULL_DUTIES - NEARLY_FULL_DUTIES - RELAY_QUEUE_CAPACITY) as u64);
// A snapshot has room for everything that the rules allow on one rollup.
const _: () = assert!(MAX_LIVE_DUTIES < NEARLY_FULL_DUTIES);

// The watermark stays `KEEP_SLOTS` below the newest bound slot. If those slots could fill the log, no later slot could be bound,
// and the watermark could never free any room again.
const _: () = assert!((KEEP_SLOTS + 2) * ((MAX_DUTIES_PER_SLOT + RELAY_QUEUE_CAPACITY) as u64) < MAX_LIVE_DUTIES as u64);

/// The reason why a slot has no room for an official node's new duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaRefusal {
    #[error("the block index is {index}, and a checkpoint has at most {MAX_BLOCKS_PER_CHECKPOINT} blocks")]
    BlockIndex { index: u64 },
    #[error("this login has claimed {MAX_DUTIES_PER_LOGIN} duties in this slot, far more than a node needs: replace its secret")]
    Login,
    #[error("{MAX_DUTIES_PER_SLOT} duties are claimed in this slot, far more than the nodes need: replace their secrets")]
    Slot,
    #[error(
        "the log holds at least {CROWDED_DUTIES} duties, and this login has claimed {MAX_DUTIES_PER_LOGIN_IF_CROWDED} in this slot, \
         more than a node needs: replace its secret"
    )]
    Crowded,
    #[error(
        "the log holds {stored} duties on all rollups, and is full: check that L1 finalizes blocks, and replace the secret of \
         any login that claims more than a node needs"
    )]
    Full { stored: usize },
}

impl ReplicatedState {
    /// Returns the reason why the claim's slot has no room for it, if there is one. A duty that is already bound takes no more
    /// room. Holders without a recorded login share one quota.
    pub(crate) fn quota_refusal(&self, key: RollupKey, hold: &HoldRequest) -> Option<QuotaRefusal> {
        let Duty { slot, kind, .. } = hold.duty;
        let RollupState { guard, holders, .. } = self.rollup(key);
        let claimant = hold.holder.as_ref().filter(|_| guard.bound(&hold.duty).is_none())?;
        if let DutyKind::BlockProposal { index } = kind
            && index.get() >= MAX_BLOCKS_PER_CHECKPOINT as u64
        {
            return Some(QuotaRefusal::BlockIndex { index: index.get() });
        }
        let stored = self.live_duties();
        if stored >= if guard.highest_slot() < Some(slot) { FULL_DUTIES } else { NEARLY_FULL_DUTIES } {
            return Some(QuotaRefusal::Full { stored });
        }
        let is_crowded = !self.later.is_empty() && stored >= CROWDED_DUTIES;
        let (quota, refusal) = if is_crowded {
            (MAX_DUTIES_PER_LOGIN_IF_CROWDED, QuotaRefusal::Crowded)
        } else {
            (MAX_DUTIES_PER_LOGIN, QuotaRefusal::Login)
        };
        match guard.count_in_slot(slot) {
            count if count < quota => None,
            MAX_DUTIES_PER_SLOT.. => Some(QuotaRefusal::Slot),
            _ => {
                let held = guard.bound_in_slot(slot).filter_map(|(duty, _)| holders.of(duty));
                let own = held.filter(|record| record.holder.admits_login(claimant.login.as_ref()));
                (own.count() >= quota).then_some(refusal)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256, U256};
    use ollin_guard::{Claim, GuardCommand, Usage};
    use ollin_protocol::official::Family;
    use ollin_protocol::units::{BlockIndex, Slot};

    use super::*;
    use crate::state::all_rollups::tests::{LATER, two_rollups};
    use crate::state::command::Command;
    use crate::state::drop_in::tests::{duty, execute, hold, open, root, word};
    use crate::state::rollup_state::RollupKey::First;

    const SLOT: u64 = 20;
    const BLOCKS_PER_ATTESTER: usize = 64;

    /// Returns the claim of a different block of `SLOT` for each `number`.
    fn block(number: usize, login: &str) -> HoldRequest {
        let attester = Address::from_word(U256::from(number / BLOCKS_PER_ATTESTER + 1).into());
        let kind = DutyKind::BlockProposal { index: BlockIndex::new((number % BLOCKS_PER_ATTESTER) as u64) };
        let (duty, hash) = (Duty { slot: Slot::new(SLOT), kind, attester }, B256::from(U256::from(number)));
        HoldRequest { duty, hash, ..hold(SLOT, 0, "token") }.with_login(word(login))
    }

    #[test]
    fn a_claim_for_a_block_index_beyond_the_checkpoint_limit_is_refused() {
        let state = open(Family::V5);
        let refusal = |index| {
            let mut claim = hold(SLOT, 1, "token");
            claim.duty.kind = DutyKind::BlockProposal { index: BlockIndex::new(index) };
            state.quota_refusal(First, &claim)
        };
        assert_eq!(refusal(71), None);
        for index in [72, (1 << 31) - 1, u64::MAX] {
            assert_eq!(refusal(index), Some(QuotaRefusal::BlockIndex { index }));
        }
    }

    #[test]
    fn many_duties_on_one_rollup_lower_the_quota_on_the_other_rollups() {
        let (mut state, quota) = (two_rollups(), MAX_DUTIES_PER_LOGIN_IF_CROWDED);
        let attesters = (0..quota).map(|number| block(number, "first").duty.attester).collect();
        execute(&mut state, Command::Guard(GuardCommand::AddAttesters { attesters, usage: Usage::DropIn, floor: Slot::new(3) }));
        (0..quota).for_each(|number| state.hold(LATER, &block(number, "first"), 0).unwrap());
        assert_eq!(state.quota_refusal(LATER, &block(quota, "first")), None);
        for slot in (SLOT..).take(CROWDED_DUTIES) {
            let claim = Claim { usage: Usage::DropIn, duties: vec![duty(slot)], root: root(1), payload: vec![1] };
            state.first.guard.apply(&GuardCommand::Claim(vec![claim]));
        }
        let refusals = ["first", "second"].map(|login| state.quota_refusal(LATER, &block(quota, login)));
        assert_eq!(refusals, [Some(QuotaRefusal::Crowded), None]);
    }

    #[test]
    fn all_rollups_together_store_only_what_fits_into_a_snapshot_and_a_nearly_full_log_still_reaches_new_slots() {
        let mut state = two_rollups();
        state.hold(LATER, &hold(SLOT, 1, "token"), 0).unwrap();
        let mut next_slot = SLOT;
        let mut fill_to = |state: &mut ReplicatedState, stored: usize| {
            while state.live_duties() < stored {
                // Copying a rollup is much faster than claiming its duties.
                let size = state.first.guard.live_duties();
                if size >= MAX_STORED_DUTIES / 32 && state.live_duties() + size <= stored {
                    state.later.push(state.first.clone());
                    continue;
                }
                let claim = Claim { usage: Usage::DropIn, duties: vec![duty(next_slot)], root: root(1), payload: vec![1] };
                state.first.guard.apply(&GuardCommand::Claim(vec![claim]));
                next_slot += 1;
            }
        };
        let is_refused = |state: &ReplicatedState| {
            [hold(SLOT, 1, "token"), hold(SLOT - 1, 2, "token"), hold(SLOT + 1, 2, "token")]
                .map(|claim| matches!(state.quota_refusal(LATER, &claim), Some(QuotaRefusal::Full { .. })))
        };
        fill_to(&mut state, NEARLY_FULL_DUTIES - 1);
        assert_eq!(is_refused(&state), [false, false, false]);
        fill_to(&mut state, NEARLY_FULL_DUTIES);
        assert_eq!(is_refused(&state), [false, true, false]);
        fill_to(&mut state, FULL_DUTIES);
        assert_eq!(is_refused(&state), [false, true, true]);
    }

    #[test]
    fn a_login_that_has_used_its_quota_does_not_stop_another_login_or_a_later_slot() {
        let (mut state, mut next) = (open(Family::V4), 0);
        for login in ["first", "second", "third", "fourth"] {
            assert_eq!(state.quota_refusal(First, &block(next, login)), None);
            for claim in (next..next + MAX_DUTIES_PER_LOGIN).map(|number| block(number, login)) {
                let add = GuardCommand::AddAttester { attester: claim.duty.attester, usage: Usage::DropIn, floor: Slot::new(10) };
                execute(&mut state, Command::Guard(add));
                state.hold(First, &claim, 0).unwrap();
            }
            next += MAX_DUTIES_PER_LOGIN;
            let expected = if next < MAX_DUTIES_PER_SLOT { QuotaRefusal::Login } else { QuotaRefusal::Slot };
            assert_eq!(state.quota_refusal(First, &block(next, login)), Some(expected));
            assert_eq!(state.quota_refusal(First, &block(0, login)), None, "a bound duty takes no more room");
        }
        assert_eq!(state.quota_refusal(First, &block(next, "fifth")), Some(QuotaRefusal::Slot));
        assert_eq!(state.quota_refusal(First, &hold(SLOT + 1, 1, "token").with_login(word("first"))), None);
    }
}
