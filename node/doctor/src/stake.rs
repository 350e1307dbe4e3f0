//! Checks that the keystore's attesters are in the rollup's validator set, and that their publishers can pay for a checkpoint.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_keystore::AttesterEntry;
use ollin_l1::staking::{Standing, State, Terms};
use ollin_l1::{L1, L1Error};
use ollin_stake::PUBLISHER_BALANCE_MIN_WEI;
use ollin_stake::words::{date, ether, stake};

use crate::ailment::Ailment;
use crate::report::Line;

/// A lower bound on the gas needed to publish a checkpoint.
const PROPOSE_GAS_MIN: u128 = 200_000;

pub(crate) async fn examine(l1: &L1, attesters: &[AttesterEntry], lines: &mut Vec<Line>) -> Result<(), L1Error> {
    let (terms, queue) = (l1.staking_terms().await?, l1.entry_queue().await?);
    for attester in attesters {
        lines.push(registration(attester.address, &l1.standing(&terms, attester.address).await?, &terms, &queue));
    }
    let (cost_wei, mut able) = (l1.head().await?.base_fee_wei.saturating_mul(PROPOSE_GAS_MIN), BTreeSet::<Address>::new());
    for publisher in attesters.iter().flat_map(|attester| &attester.publishers).collect::<BTreeSet<_>>() {
        let balance = l1.balance(*publisher).await?;
        let holds = format!("publisher {publisher} holds {}", ether(balance));
        lines.push(if balance < PUBLISHER_BALANCE_MIN_WEI { Ailment::FundsLow.found(holds) } else { Line::ok("funds", holds) });
        able.extend((balance.saturating_to::<u128>() > cost_wei).then_some(publisher));
    }
    for attester in attesters.iter().filter(|attester| !attester.publishers.iter().any(|publisher| able.contains(publisher))) {
        lines.push(Ailment::FundsGone.found(format!("no publisher of attester {} can pay for a checkpoint", attester.address)));
    }
    Ok(())
}

fn registration(attester: Address, standing: &Standing, terms: &Terms, queue: &[Address]) -> Line {
    let balance = stake(standing.effective_balance, terms);
    let exit =
        standing.exit.as_ref().map(|exit| format!("{} are free from {}", stake(exit.amount, terms), date(exit.finalizable_at)));
    let exit = exit.unwrap_or_default();
    match (standing.state, queue.iter().position(|queued| *queued == attester)) {
        (State::None, None) => Ailment::Unregistered.found(format!("{attester} has no stake in this rollup")),
        (State::None, Some(index)) => Ailment::Queued.found(format!("{attester} is number {} in the entry queue", index + 1)),
        (State::Validating, _) if standing.effective_balance < terms.activation_threshold => {
            let least = stake(terms.local_ejection_threshold.max(terms.ejection_threshold), terms);
            Ailment::Slashed.found(format!("{attester} was slashed to {balance}, and is ejected below {least}"))
        }
        (State::Validating, _) => Line::ok("registration", format!("{attester} is validating with {balance}")),
        (State::Zombie, _) => {
            Ailment::Zombie.found(format!("{attester} is out of the set, by its own request or by slashing; {exit}"))
        }
        (State::Exiting, _) => Ailment::Exiting.found(format!("{attester} is exiting; {exit}")),
    }
}
