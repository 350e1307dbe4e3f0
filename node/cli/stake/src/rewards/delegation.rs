//! Decides which of a provider's delegations the rollup has accepted. This module does no IO.
//!
//! The staking registry logs a delegation when its deposit enters the rollup's queue. The rollup later takes the deposits in order.
//! It accepts a key once in its life, and refunds a deposit whose key is taken or whose proof is wrong. Its logs name only the
//! attester and the withdrawer, so the order tells which deposit they mean. The rollup's state must confirm the result.
//!
//! Source: npm @aztec/l1-artifacts 4.1.2, `StakingLib.sol` and `GSE.sol`.

use std::collections::BTreeMap;

use alloy::primitives::Address;
use ollin_l1::diagnostics::{DepositEvent, DepositStage};
use serde::Serialize;

/// The withdrawer of each accepted deposit as the rollup's state shows it, by rollup and attester.
pub(super) type Withdrawers = BTreeMap<(Address, Address), Address>;

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Delegation {
    pub(super) block: u64,
    /// The contract that divides the attester's rewards between the provider and the delegator.
    pub(super) split: Address,
    pub(super) outcome: DepositOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum DepositOutcome {
    Accepted,
    /// The deposit waits in the queue, and no other deposit competes for its key.
    Queued,
    /// The deposit was refunded, or will be because its key is taken.
    Rejected,
    /// Several deposits wait for the key, or the logs do not fit the rollup's state.
    Unclear,
}

/// The events of one attester, in log order.
#[derive(Default)]
struct KeyHistory(Vec<DepositEvent>);

/// Returns the delegations to `provider`, by attester and in log order.
pub(super) fn judge(events: &[DepositEvent], provider: u64, withdrawers: &Withdrawers) -> BTreeMap<Address, Vec<Delegation>> {
    let mut histories = BTreeMap::<Address, KeyHistory>::new();
    events.iter().for_each(|event| histories.entry(event.attester).or_default().0.push(*event));
    let judged = histories.into_iter().map(|(attester, history)| (attester, history.delegations(provider, withdrawers)));
    judged.filter(|(_, delegations)| !delegations.is_empty()).collect()
}

impl KeyHistory {
    fn delegations(&self, our_provider: u64, withdrawers: &Withdrawers) -> Vec<Delegation> {
        let logged = self.logged_outcomes();
        let delegation = |(index, event): (usize, &DepositEvent)| {
            let DepositStage::Delegated { provider, split } = event.stage else { return None };
            let owner = withdrawers.get(&(event.rollup, event.attester)).copied();
            (provider == our_provider).then(|| Delegation {
                block: event.block,
                split,
                outcome: self.outcome(index, &logged, owner),
            })
        };
        self.0.iter().enumerate().filter_map(delegation).collect()
    }

    /// Judges the delegation at `index`. `owner` is the key's withdrawer in the rollup's state.
    fn outcome(&self, index: usize, logged: &BTreeMap<usize, DepositOutcome>, owner: Option<Address>) -> DepositOutcome {
        let Some(withdrawer) = self.withdrawer_of_delegation(index) else { return DepositOutcome::Unclear };
        let is_owner = owner == Some(withdrawer);
        let has_acceptance = self.0.iter().any(|event| matches!(event.stage, DepositStage::Accepted { .. }));
        let is_alone = logged.values().filter(|outcome| **outcome != DepositOutcome::Rejected).count() == 1;
        match logged[&(index - 1)] {
            DepositOutcome::Rejected => DepositOutcome::Rejected,
            DepositOutcome::Accepted if is_owner => DepositOutcome::Accepted,
            DepositOutcome::Queued if owner.is_none() && is_alone => DepositOutcome::Queued,
            DepositOutcome::Queued if owner.is_some() && (!is_owner || has_acceptance) => DepositOutcome::Rejected,
            DepositOutcome::Accepted | DepositOutcome::Queued | DepositOutcome::Unclear => DepositOutcome::Unclear,
        }
    }

    /// Reads the withdrawer from the event before the delegation at `index`, which the rollup logs in the same transaction.
    fn withdrawer_of_delegation(&self, index: usize) -> Option<Address> {
        let [.., queued, delegated] = self.0[..=index] else { return None };
        let DepositStage::Queued { withdrawer } = queued.stage else { return None };
        (queued.block == delegated.block && queued.rollup == delegated.rollup).then_some(withdrawer)
    }

    /// Returns what the logs say of each deposit, by the index of the event that has queued it.
    fn logged_outcomes(&self) -> BTreeMap<usize, DepositOutcome> {
        let mut outcomes = BTreeMap::new();
        let mut queues = BTreeMap::<(Address, Address), Vec<usize>>::new();
        for (index, event) in self.0.iter().enumerate() {
            let (withdrawer, outcome) = match event.stage {
                DepositStage::Delegated { .. } => continue,
                DepositStage::Queued { withdrawer } => (withdrawer, DepositOutcome::Queued),
                DepositStage::Accepted { withdrawer } => (withdrawer, DepositOutcome::Accepted),
                DepositStage::Rejected { withdrawer } => (withdrawer, DepositOutcome::Rejected),
            };
            let queue = queues.entry((event.rollup, withdrawer)).or_default();
            if outcome == DepositOutcome::Queued {
                queue.push(index);
                outcomes.insert(index, outcome);
            } else if let Some(&first) = queue.iter().find(|deposit| outcomes[*deposit] == DepositOutcome::Queued) {
                outcomes.insert(first, outcome);
            } else {
                // The scan has missed a deposit, to which an earlier outcome may belong.
                outcomes.extend(queue.iter().map(|deposit| (*deposit, DepositOutcome::Unclear)));
            }
        }
        outcomes
    }
}

#[cfg(test)]
mod tests {
    use super::DepositOutcome::{Accepted, Queued, Rejected, Unclear};
    use super::*;

    /// Judges one key's history. Each step is a verb and a letter that names the withdrawer.
    fn outcomes(history: &str, owner: Option<&str>) -> Vec<DepositOutcome> {
        let address = |name: &str| Address::left_padding_from(name.as_bytes());
        let stages = history.split(", ").flat_map(|step| {
            let (verb, name) = step.split_once(' ').unwrap();
            let withdrawer = address(name);
            let delegated = DepositStage::Delegated { provider: 1, split: withdrawer };
            match verb {
                "stake" => vec![DepositStage::Queued { withdrawer }],
                "delegate" => vec![DepositStage::Queued { withdrawer }, delegated],
                "delegate-without-log" => vec![delegated],
                "accept" => vec![DepositStage::Accepted { withdrawer }],
                "reject" => vec![DepositStage::Rejected { withdrawer }],
                _ => panic!("{verb} is no step"),
            }
        });
        let [rollup, attester] = ["rollup", "key"].map(address);
        let events = Vec::from_iter(stages.map(|stage| DepositEvent { block: 1, rollup, attester, stage }));
        let withdrawers = Withdrawers::from_iter(owner.map(|name| ((rollup, attester), address(name))));
        judge(&events, 1, &withdrawers)[&attester].iter().map(|delegation| delegation.outcome).collect()
    }

    #[test]
    fn the_order_tells_apart_the_deposits_of_one_withdrawer() {
        assert_eq!(outcomes("delegate a, delegate a, accept a, reject a", Some("a")), [Accepted, Rejected]);
        assert_eq!(outcomes("delegate a, delegate a, reject a, accept a", Some("a")), [Rejected, Accepted]);
        assert_eq!(outcomes("stake a, delegate a, accept a", Some("a")), [Rejected]);
        assert_eq!(outcomes("delegate a, reject a, stake a, accept a", Some("a")), [Rejected]);
    }

    #[test]
    fn a_waiting_deposit_counts_only_if_no_other_can_take_its_key() {
        assert_eq!(outcomes("delegate a, reject a, delegate b", None), [Rejected, Queued]);
        assert_eq!(outcomes("delegate a", Some("b")), [Rejected], "the key was staked before the first block");
        assert_eq!(outcomes("stake b, delegate a", None), [Unclear]);
        assert_eq!(outcomes("delegate a, delegate b", None), [Unclear; 2], "the first proof may be wrong");
    }

    #[test]
    fn a_delegation_is_unclear_if_logs_are_missing_or_the_state_contradicts_them() {
        assert_eq!(outcomes("delegate a, accept a", Some("b")), [Unclear]);
        assert_eq!(outcomes("delegate a, accept a", None), [Unclear]);
        assert_eq!(outcomes("delegate a", Some("a")), [Unclear]);
        assert_eq!(outcomes("delegate-without-log a, accept a", Some("a")), [Unclear]);
        assert_eq!(outcomes("delegate a, accept a, reject a", Some("a")), [Unclear]);
    }
}
