//! Follows the registry's canonical rollup. If the operator allows it, the leader admits the next rollup by itself.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_consensus::{SetupPhase, SigningLog};
use ollin_doppelganger::{RECENT_SLOTS, RecentUse, Uncertainty};
use ollin_l1::SlotTicker;
use ollin_leader_policy::ChainHandles;
use ollin_protocol::official::Family;
use tokio::sync::watch;

use crate::admission::{RollupAdmission, RollupAdmissionError};

/// The number of polls for which automatic admission may fail before an obstacle is reported. The endpoints and the leader learn
/// of a new rollup at slightly different times.
const QUIET_POLLS: u32 = 2;

/// The task that reads the registry once per slot, on every replica.
pub struct RegistryFollower {
    pub log: SigningLog,
    pub chain: ChainHandles,
    /// The value of `OLLIN_AUTO_ADMIT`. Without it, another cluster may already serve the new rollup with the same keys.
    pub auto_admit: bool,
    /// The channel for the latest result, which stays while L1 fails.
    pub canonical: watch::Sender<Option<CanonicalRollup>>,
}

/// The network's current rollup, as this replica has last read it.
#[derive(Debug)]
pub struct CanonicalRollup {
    pub address: Address,
    /// The reason why the cluster does not serve the rollup. `None` if it does, or is about to.
    pub obstacle: Option<NotServed>,
}

/// The reason why a cluster does not serve the canonical rollup.
#[derive(Debug, thiserror::Error)]
pub enum NotServed {
    #[error(
        "The cluster is not created yet. To create it for the canonical rollup, start the replicas again without \
         ROLLUP_CONTRACT_ADDRESS and ROLLUP_VERSION, and before any import"
    )]
    NotCreated,
    #[error("Only a cluster for official nodes of 5/6 can serve several rollups: serve that rollup with another cluster")]
    SingleRollup,
    #[error(
        "This cluster was made for a rollup that the registry does not list yet. Keep the present signer running until the \
         network has moved"
    )]
    MadeForComingRollup,
    #[error(
        "OLLIN_AUTO_ADMIT is off. If no other cluster or database serves that rollup with these keys, run `ollin rollup add \
         {0} --accept unheard`"
    )]
    SettingOff(Address),
    #[error(
        "Attester {attester} already signs there through another cluster or database. If you stop that signer, run `ollin rollup \
         add {rollup} --accept unheard`"
    )]
    AtWork { rollup: Address, attester: Address },
    #[error(
        "Attester {attester} has recently attested there, and {reason}. The rollup is added once the last such slot is {RECENT_SLOTS} \
         slots old. If no other cluster or database serves it with these keys, run `ollin rollup add {rollup} --accept unheard` now"
    )]
    PossiblyForgotten { rollup: Address, attester: Address, reason: Uncertainty },
    #[error("The keys may already sign there, because {0}")]
    Inconclusive(Uncertainty),
    #[error(
        "The keys may already sign there, because {reason}. If the endpoints are healthy, the rollup's release has probably changed \
         its events or functions. In that case, make sure that no other cluster or database serves it with these keys, and run `ollin \
         rollup add {rollup} --accept unheard`"
    )]
    Unreadable { rollup: Address, reason: Uncertainty },
    #[error("The leader has not added it: see the leader's status, and check that every replica has OLLIN_AUTO_ADMIT")]
    LeftToLeader,
    #[error("It cannot be added, because {0}")]
    Refused(#[from] RollupAdmissionError),
}

impl RegistryFollower {
    /// Polls the registry forever, and at once when this replica becomes the leader.
    pub async fn run(self) -> ! {
        let (mut role, mut failed_polls, mut at_work) = (self.log.role(), 0_u32, BTreeMap::new());
        loop {
            let term = role.borrow().active_term();
            let mut ticker = self.ticker_of_shortest_slot();
            // The warning `l1_endpoint` reports a failure of L1.
            if let Some(reported) = self.reported_canonical().await {
                let (address, obstacle) = match self.follow(reported, &mut at_work).await {
                    Ok(served) => (served, None),
                    Err(obstacle) => (reported, Some(obstacle)),
                };
                failed_polls = if obstacle.is_some() { failed_polls.saturating_add(1) } else { 0 };
                let obstacle = obstacle.filter(|_| !self.auto_admit || failed_polls > QUIET_POLLS);
                self.canonical.send_replace(Some(CanonicalRollup { address, obstacle }));
            }
            tokio::select! {
                () = ticker.next_slot() => {}
                Ok(_) = role.wait_for(|role| role.active_term() > term) => {}
            }
        }
    }

    /// Returns the canonical rollup according to one endpoint. With automatic admission, a rollup that is not served takes
    /// precedence, so that the preferred endpoint cannot hide a change.
    async fn reported_canonical(&self) -> Option<Address> {
        let ChainHandles { rollup: l1, rollups, .. } = &self.chain;
        if self.auto_admit {
            let responses = l1.query_each_endpoint(|l1| async move { l1.canonical_rollup().await }).await;
            // Among served rollups the latest wins, because an endpoint that lags still names its predecessor.
            let served = rollups.all();
            let rank = |named: &Address| served.iter().position(|rollup| rollup.address() == *named).unwrap_or(usize::MAX);
            if let Some(named) = responses.iter().rev().filter_map(|response| response.answer).max_by_key(rank) {
                return Some(named);
            }
        }
        l1.canonical_rollup().await.ok()
    }

    /// Admits the canonical rollup if it is not served and every condition holds, and returns its address.
    ///
    /// `at_work` holds an attester for each rollup on which another signer was found. Such a rollup stays refused, because keys that
    /// are off the committee for a few epochs look idle. Followers search too, so that the refusal outlasts a failover.
    async fn follow(&self, reported: Address, at_work: &mut BTreeMap<Address, Address>) -> Result<Address, NotServed> {
        let Self { log, chain, .. } = self;
        if chain.rollups.get(reported).is_some() {
            return Ok(reported);
        }
        if log.view().phase != SetupPhase::Open {
            return Err(NotServed::NotCreated);
        }
        if !log.drop_in().family().is_some_and(Family::allows_several_rollups) {
            return Err(NotServed::SingleRollup);
        }
        let admission = RollupAdmission { log, chain };
        let canonical = admission.canonical_successor().await?.ok_or(NotServed::MadeForComingRollup)?;
        if log.on_rollup(canonical).is_some() {
            return Ok(canonical);
        }
        let rollup = admission.check(canonical).await?;
        if !self.auto_admit {
            return Err(NotServed::SettingOff(canonical));
        }
        if chain.is_witness {
            return Err(NotServed::LeftToLeader);
        }
        let attester = match at_work.get(&canonical) {
            Some(attester) => Some(*attester),
            None => attester_at_work(canonical, admission.recent_use(&rollup).await)?,
        };
        if let Some(attester) = attester {
            at_work.insert(canonical, attester);
            return Err(NotServed::AtWork { rollup: canonical, attester });
        }
        if log.role().borrow().active_term().is_none() {
            return Err(NotServed::LeftToLeader);
        }
        admission.admit(rollup).await?;
        Ok(canonical)
    }

    fn ticker_of_shortest_slot(&self) -> SlotTicker {
        let shortest = self.chain.rollups.all().into_iter().min_by_key(|rollup| rollup.schedule().slot_duration);
        shortest.as_ref().map_or(&self.chain.rollup, |rollup| &rollup.l1).slot_ticker()
    }
}

/// Returns an attester that the search of `rollup` has `found` at work, or `None` if the search permits admission.
///
/// An incomplete search is an obstacle until a later one is complete. A release that cannot be searched at all is no obstacle,
/// because waiting would lose all its duties, and the operator has declared that there is no other signer.
fn attester_at_work(rollup: Address, found: Option<RecentUse>) -> Result<Option<Address>, NotServed> {
    let Some(found) = found else {
        tracing::warn!(%rollup, "the new rollup's release cannot be searched for another signer of our keys");
        return Ok(None);
    };
    match (found.attestations.first(), found.uncertain.first_key_value()) {
        (Some(attestation), _) => Ok(Some(attestation.attester)),
        (None, None) => Ok(None),
        (None, Some((&attester, &reason @ Uncertainty::InClosedSlot { .. }))) => {
            Err(NotServed::PossiblyForgotten { rollup, attester, reason })
        }
        (None, Some((_, &reason @ (Uncertainty::MissingLogs | Uncertainty::L1Fails)))) => {
            Err(NotServed::Unreadable { rollup, reason })
        }
        (None, Some((_, reason))) => Err(NotServed::Inconclusive(*reason)),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn an_incomplete_search_keeps_a_rollup_out_and_a_release_that_cannot_be_searched_does_not() {
        let names_command = |reason| {
            let incomplete = RecentUse { uncertain: [(Address::repeat_byte(1), reason)].into(), ..RecentUse::default() };
            attester_at_work(Address::ZERO, Some(incomplete)).unwrap_err().to_string().contains("ollin rollup add")
        };
        assert_eq!(
            [Uncertainty::MissingLogs, Uncertainty::L1Fails, Uncertainty::NotReadYet].map(names_command),
            [true, true, false]
        );
        assert_matches!(attester_at_work(Address::ZERO, Some(RecentUse::default())), Ok(None));
        assert_matches!(attester_at_work(Address::ZERO, None), Ok(None));
    }
}
