//! Limits the duties that official nodes may bind in one slot, so that no client can fill the signing log.
//!
//! The leader checks these limits before it proposes a claim, so they need no rules version. Claims that are in flight at the
//! same time are not counted against each other, and may exceed a limit by the capacity of the leader's queue.

use ollin_guard::limit::{KEEP_SLOTS, MAX_LIVE_DUTIES};
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::chain::MAX_BLOCKS_PER_CHECKPOINT;

use super::ReplicatedState;
use super::holder::HoldRequest;
use super::relayed::RELAY_QUEUE_CAPACITY;

/// The maximum number of duties that one login may hold in a slot. A node that signs for a whole committee needs about 125.
const MAX_DUTIES_PER_LOGIN: usize = 2048;
/// The maximum number of duties in a slot, from all logins together.
const MAX_DUTIES_PER_SLOT: usize = 4 * MAX_DUTIES_PER_LOGIN;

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
}

impl ReplicatedState {
    /// Returns the reason why the claim's slot has no room for it, if there is one. A duty that is already bound takes no more
    /// room. Holders without a recorded login share one quota.
    pub(crate) fn quota_refusal(&self, hold: &HoldRequest) -> Option<QuotaRefusal> {
        let Duty { slot, kind, .. } = hold.duty;
        let claimant = hold.holder.as_ref().filter(|_| self.guard.bound(&hold.duty).is_none())?;
        if let DutyKind::BlockProposal { index } = kind
            && index.get() >= MAX_BLOCKS_PER_CHECKPOINT as u64
        {
            return Some(QuotaRefusal::BlockIndex { index: index.get() });
        }
        match self.guard.bound_in_slot(slot).count() {
            ..MAX_DUTIES_PER_LOGIN => None,
            MAX_DUTIES_PER_SLOT.. => Some(QuotaRefusal::Slot),
            _ => {
                let held = self.guard.bound_in_slot(slot).filter_map(|(duty, _)| self.holders.of(duty));
                let own = held.filter(|record| record.holder.admits_login(claimant.login.as_ref()));
                (own.count() >= MAX_DUTIES_PER_LOGIN).then_some(QuotaRefusal::Login)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256, U256};
    use ollin_guard::{GuardCommand, Usage};
    use ollin_protocol::official::Family;
    use ollin_protocol::units::{BlockIndex, Slot};

    use super::*;
    use crate::state::command::Command;
    use crate::state::drop_in::tests::{execute, hold, open, word};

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
            state.quota_refusal(&claim)
        };
        assert_eq!(refusal(71), None);
        for index in [72, (1 << 31) - 1, u64::MAX] {
            assert_eq!(refusal(index), Some(QuotaRefusal::BlockIndex { index }));
        }
    }

    #[test]
    fn a_login_that_has_used_its_quota_does_not_stop_another_login_or_a_later_slot() {
        let (mut state, mut next) = (open(Family::V4), 0);
        for login in ["first", "second", "third", "fourth"] {
            assert_eq!(state.quota_refusal(&block(next, login)), None);
            for claim in (next..next + MAX_DUTIES_PER_LOGIN).map(|number| block(number, login)) {
                let add = GuardCommand::AddAttester { attester: claim.duty.attester, usage: Usage::DropIn, floor: Slot::new(10) };
                execute(&mut state, Command::Guard(add));
                state.hold(&claim, 0).unwrap();
            }
            next += MAX_DUTIES_PER_LOGIN;
            let expected = if next < MAX_DUTIES_PER_SLOT { QuotaRefusal::Login } else { QuotaRefusal::Slot };
            assert_eq!(state.quota_refusal(&block(next, login)), Some(expected));
            assert_eq!(state.quota_refusal(&block(0, login)), None, "a bound duty takes no more room");
        }
        assert_eq!(state.quota_refusal(&block(next, "fifth")), Some(QuotaRefusal::Slot));
        assert_eq!(state.quota_refusal(&hold(SLOT + 1, 1, "token").with_login(word("first"))), None);
    }
}
