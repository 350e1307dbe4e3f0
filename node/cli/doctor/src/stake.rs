//! Checks that the keystore's attesters are in the rollup's validator set, and that their publishers can pay for a checkpoint.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_keystore::AttesterEntry;
use ollin_l1::staking::{StakeState, StakeStatus, StakingTerms};
use ollin_l1::{L1, L1Error};
use ollin_stake::PUBLISHER_BALANCE_MIN_WEI;
use ollin_stake::display::{date, ether, stake};

use crate::check_code::CheckCode;
use crate::report::CheckResult;

/// A lower bound on the gas needed to publish a checkpoint.
const PROPOSE_GAS_MIN: u128 = 200_000;

pub(crate) async fn examine(l1: &L1, attesters: &[AttesterEntry], lines: &mut Vec<CheckResult>) -> Result<(), L1Error> {
    let (terms, queue) = (l1.staking_terms().await?, l1.entry_queue().await?);
    for attester in attesters {
        lines.push(registration(attester.address, &l1.stake_status(&terms, attester.address).await?, &terms, &queue));
    }
    let (cost_wei, mut able) = (l1.head().await?.base_fee_wei.saturating_mul(PROPOSE_GAS_MIN), BTreeSet::<Address>::new());
    for publisher in AttesterEntry::publishers_of(attesters) {
        let balance = l1.balance(publisher).await?;
        let holds = format!("publisher {publisher} holds {}", ether(balance));
        lines.push(if balance < PUBLISHER_BALANCE_MIN_WEI {
            CheckCode::FundsLow.with_message(holds)
        } else {
            CheckResult::ok("funds", holds)
        });
        able.extend((balance.saturating_to::<u128>() > cost_wei).then_some(publisher));
    }
    for attester in attesters.iter().filter(|attester| !attester.publishers.iter().any(|publisher| able.contains(publisher))) {
        lines.push(
            CheckCode::FundsGone.with_message(format!("no publisher of attester {} can pay for a checkpoint", attester.address)),
        );
    }
    Ok(())
}

fn registration(attester: Address, stake_status: &StakeStatus, terms: &StakingTerms, queue: &[Address]) -> CheckResult {
    let balance = stake(stake_status.effective_balance, terms);
    let exit = stake_status
        .exit
        .as_ref()
        .map(|exit| format!("{} are free from {}", stake(exit.amount, terms), date(exit.finalizable_at)));
    let exit = exit.unwrap_or_default();
    match (stake_status.state, queue.iter().position(|queued| *queued == attester)) {
        (StakeState::None, None) => CheckCode::Unregistered.with_message(format!("{attester} has no stake in this rollup")),
        (StakeState::None, Some(index)) => {
            CheckCode::Queued.with_message(format!("{attester} is number {} in the entry queue", index + 1))
        }
        (StakeState::Validating, _) if stake_status.effective_balance < terms.activation_threshold => {
            let least = stake(terms.local_ejection_threshold.max(terms.ejection_threshold), terms);
            CheckCode::Slashed.with_message(format!("{attester} was slashed to {balance}, and is ejected below {least}"))
        }
        (StakeState::Validating, _) => CheckResult::ok("registration", format!("{attester} is validating with {balance}")),
        (StakeState::Zombie, _) => {
            CheckCode::Zombie.with_message(format!("{attester} is out of the set, by its own request or by slashing; {exit}"))
        }
        (StakeState::Exiting, _) => CheckCode::Exiting.with_message(format!("{attester} is exiting; {exit}")),
    }
}
