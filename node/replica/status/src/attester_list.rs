//! Combines what a replica knows of each attester into one row. This module does no IO.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_duty_monitor::streak::AttesterCounts;
use ollin_guard::{AttesterState, Usage};
use ollin_l1::RollupStake;
use ollin_schema::view::{
    AttesterList, AttesterRow, AttesterStake, AttesterStateName, ClusterStatus, CommitteeSeat, DutyTotals, KeyRole, RollupDuties,
};

use crate::key_comparison::{KeyComparison, name_replicas};
use crate::slashing::is_endangered;
use crate::stake::Stakes;

/// A copy of everything from which the rows are made.
#[derive(Default)]
pub(crate) struct AttesterFacts {
    pub(crate) status: ClusterStatus,
    pub(crate) states: BTreeMap<Address, AttesterState>,
    pub(crate) counts: BTreeMap<Address, AttesterCounts>,
    pub(crate) stakes: Stakes,
    pub(crate) keys: KeyComparison,
    pub(crate) with_other_signer: BTreeSet<Address>,
    /// The attesters whose keys the replicas have held, so that they are not known to be on the official nodes.
    pub(crate) needs_replica: BTreeSet<Address>,
}

impl AttesterFacts {
    pub(crate) fn list(&self) -> AttesterList {
        let addresses = BTreeSet::from_iter(self.states.keys().copied().chain(self.keys.attesters()));
        let mut attesters = Vec::from_iter(addresses.into_iter().map(|address| self.row(address)));
        for (problem, affected) in self.attesters_by_problem() {
            let rows =
                attesters.iter_mut().filter(|row| row.state != AttesterStateName::Released && affected.contains(&row.address));
            rows.for_each(|row| row.problems.push(problem.to_owned()));
        }
        attesters.sort_by_key(|row| row.problems.is_empty());
        let compared = self.status.keys.as_ref().and_then(|keys| keys.compared.as_deref()).unwrap_or_default();
        let full_members = self.status.members.iter().filter(|member| !member.witness).map(|member| member.id);
        AttesterList {
            replica: self.status.replica.id,
            counted_since: self.status.replica.started_ms / 1000,
            duties_known_until: self.rollups().map(known_until).min().flatten(),
            keys_unknown_at: full_members.filter(|id| !compared.contains(id)).collect(),
            attesters,
        }
    }

    fn row(&self, address: Address) -> AttesterRow {
        let counts = self.counts.get(&address).copied().unwrap_or_default();
        let (state, problem) = self.state_and_problem(address);
        let epochs = || self.rollups().flat_map(|duties| [&duties.current, &duties.next].map(|epoch| (duties.rollup, epoch)));
        let seats = epochs().filter(|(_, epoch)| epoch.attesters.as_ref().is_some_and(|members| members.contains(&address)));
        let seats =
            seats.map(|(rollup, epoch)| CommitteeSeat { rollup, epoch: epoch.epoch, work_starts_at: epoch.work_starts_at });
        let proposals = epochs().flat_map(|(_, epoch)| epoch.proposals.iter().flatten()).filter(|duty| duty.attester == address);
        let reward = self.status.wrong_coinbases.iter().find(|reward| reward.attester == address);
        let reward = reward.map(|reward| format!("slot {} paid {} instead of {}", reward.slot, reward.paid, reward.expected));
        AttesterRow {
            address,
            state,
            stake: self.stakes.by_attester.get(&address).map(|stake| match stake {
                RollupStake::Validating(amount) => AttesterStake::Validating { amount: amount.saturating_to() },
                RollupStake::Leaving => AttesterStake::Leaving,
                RollupStake::Absent => AttesterStake::Absent,
            }),
            held_by: self.keys.held_by(&(KeyRole::Attester, address)),
            attestations: DutyTotals { done: counts.attestations_done, missed: counts.attestations_missed },
            proposals: DutyTotals { done: counts.proposals_done, missed: counts.proposals_missed },
            next_committee: seats.min_by_key(|seat| seat.work_starts_at),
            next_proposal: proposals.min_by_key(|duty| duty.work_starts_at).copied(),
            problems: problem.into_iter().chain(reward).collect(),
        }
    }

    /// Returns an attester's state in the signing log, and the reason why some replica would not sign for it.
    fn state_and_problem(&self, address: Address) -> (AttesterStateName, Option<String>) {
        use AttesterStateName::{Active, Frozen, NotAdded, Released};
        let key = (KeyRole::Attester, address);
        let missing_at = self.keys.missing_at(&key);
        match self.states.get(&address) {
            None => (NotAdded, Some("it needs `ollin attester add`".to_owned())),
            Some(AttesterState { released: Some(_), .. }) => (Released, None),
            Some(AttesterState { frozen: Some(_), .. }) => (Frozen, Some("its key has signed elsewhere".to_owned())),
            Some(_) if !missing_at.is_empty() => (Active, Some(format!("{} cannot sign for it", name_replicas(&missing_at)))),
            Some(state)
                if self.keys.held_by(&key).is_empty()
                    && (state.usage == Usage::Native || self.needs_replica.contains(&address)) =>
            {
                (Active, Some("no replica is known to sign for it".to_owned()))
            }
            Some(_) => (Active, None),
        }
    }

    /// Returns each further problem with the attesters that have it.
    fn attesters_by_problem(&self) -> [(&'static str, BTreeSet<Address>); 7] {
        let stake = self.stakes.section.clone().unwrap_or_default();
        let without_node = self.status.official_nodes.iter().flat_map(|section| &section.without_node);
        let seats = self.status.slashing.iter().flat_map(|section| &section.targets).filter(|seat| is_endangered(seat));
        let with_counts = |filter: fn(&AttesterCounts) -> bool| {
            self.counts.iter().filter(|(_, counts)| filter(counts)).map(|(address, _)| *address).collect()
        };
        [
            ("another signer uses its key", self.with_other_signer.clone()),
            ("votes ask to slash it", seats.filter_map(|seat| seat.attester).collect()),
            ("it has stopped validating", stake.stopped.into_iter().collect()),
            ("it has lost stake", stake.reduced.into_iter().collect()),
            ("it has no live node that can work", without_node.flat_map(|without| &without.attesters).copied().collect()),
            ("it missed its last attestation", with_counts(|counts| counts.missed_last_attestation)),
            ("it missed its last proposal", with_counts(|counts| counts.missed_last_proposal)),
        ]
    }

    fn rollups(&self) -> impl Iterator<Item = &RollupDuties> {
        self.status.next_duties.iter().flat_map(|next| &next.rollups)
    }
}

/// Returns the time at which the work on a rollup's first unknown epoch begins, or `None` if the current epoch is unknown.
fn known_until(RollupDuties { current, next, .. }: &RollupDuties) -> Option<u64> {
    current.attesters.as_ref()?;
    let epoch_length = next.ends_at.saturating_sub(current.ends_at);
    Some(next.work_starts_at.saturating_add(if next.attesters.is_some() { epoch_length } else { 0 }))
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::Slot;
    use ollin_schema::view::{EpochDuties, NextDuties};

    use super::*;

    #[test]
    fn attesters_with_problems_come_first_and_a_released_one_or_a_key_on_the_nodes_has_none() {
        let [on_nodes, released, native, idle, faulty] = [1, 2, 3, 4, 5].map(Address::repeat_byte);
        let drop_in = AttesterState { usage: Usage::DropIn, ..AttesterState::default() };
        let mut facts = AttesterFacts { needs_replica: [faulty].into(), ..AttesterFacts::default() };
        facts.states.extend([on_nodes, idle, faulty].map(|address| (address, drop_in)));
        facts.states.insert(released, AttesterState { released: Some(Slot::new(9)), ..drop_in });
        facts.states.insert(native, AttesterState { usage: Usage::Native, ..drop_in });
        let missed = AttesterCounts { missed_last_attestation: true, ..AttesterCounts::default() };
        facts.counts.extend([(released, missed), (idle, missed)]);
        let (order, problems): (Vec<_>, Vec<_>) =
            facts.list().attesters.iter().map(|row| (row.address, row.problems.concat())).unzip();
        assert_eq!(order, [native, idle, faulty, on_nodes, released]);
        assert_eq!(
            problems,
            [
                "no replica is known to sign for it",
                "it missed its last attestation",
                "no replica is known to sign for it",
                "",
                ""
            ]
        );
    }

    #[test]
    fn an_unknown_committee_never_counts_as_a_time_without_duties() {
        let outlook = |current: Option<Vec<Address>>, next| {
            let epoch = |epoch, attesters| EpochDuties {
                epoch,
                work_starts_at: epoch * 100 - 12,
                ends_at: epoch * 100 + 100,
                attesters,
                proposals: None,
            };
            let rollups =
                vec![RollupDuties { rollup: Address::ZERO, current: epoch(1, current), next: epoch(2, next), error: None }];
            let mut facts = AttesterFacts::default();
            facts.status.next_duties = Some(NextDuties { rollups, ..NextDuties::default() });
            (facts.row(Address::ZERO).next_committee.map(|seat| seat.epoch), facts.list().duties_known_until)
        };
        assert_eq!(outlook(None, None), (None, None));
        assert_eq!(outlook(Some(Vec::new()), None), (None, Some(188)));
        assert_eq!(outlook(Some(Vec::new()), Some(vec![Address::ZERO])), (Some(2), Some(288)));
    }
}
