//! Counts the duties that each attester has done and missed, on all rollups together.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use tokio::sync::watch;

use super::SlotTally;

/// A watch channel with the duties of each attester that has had one since this process started.
pub type AttesterCountsFeed = watch::Receiver<BTreeMap<Address, AttesterCounts>>;

/// The numbers of one attester's duties.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AttesterCounts {
    pub proposals_done: u64,
    pub proposals_missed: u64,
    pub attestations_done: u64,
    pub attestations_missed: u64,
    pub missed_last_proposal: bool,
    pub missed_last_attestation: bool,
}

impl AttesterCounts {
    pub(super) const fn forget_last_misses(&mut self) {
        self.missed_last_proposal = false;
        self.missed_last_attestation = false;
    }
}

/// The attesters to whom the duties in a slot's tally belong, as this replica has seen them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SlotAttesters {
    pub(crate) proposer: Option<Address>,
    pub(crate) attested: Vec<Address>,
    pub(crate) unattested: Vec<Address>,
}

impl SlotAttesters {
    /// Adds the slot's duties to `counts`. `tally` is the slot's final tally, which may have excused a miss.
    pub(super) fn add_to(&self, counts: &mut BTreeMap<Address, AttesterCounts>, tally: &SlotTally) {
        if let Some(proposer) = self.proposer.filter(|_| tally.proposals.done > 0 || tally.proposals.missed > 0) {
            let counts = counts.entry(proposer).or_default();
            counts.proposals_done += u64::from(tally.proposals.done > 0);
            counts.proposals_missed += u64::from(tally.proposals.missed > 0);
            counts.missed_last_proposal = tally.proposals.missed > 0;
        }
        for attester in self.attested.iter().filter(|_| tally.attestations.done > 0) {
            let counts = counts.entry(*attester).or_default();
            counts.attestations_done += 1;
            counts.missed_last_attestation = false;
        }
        for attester in self.unattested.iter().filter(|_| tally.attestations.missed > 0) {
            let counts = counts.entry(*attester).or_default();
            counts.attestations_missed += 1;
            counts.missed_last_attestation = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use ollin_schema::view::MissReason;

    use super::super::DutyCount;
    use super::*;

    #[test]
    fn a_duty_counts_for_its_attester_unless_the_final_tally_excuses_it() {
        let ([one, two], mut counts) = ([1, 2].map(Address::repeat_byte), BTreeMap::new());
        let slot = SlotAttesters { proposer: Some(one), attested: vec![one], unattested: vec![two] };
        slot.add_to(&mut counts, &SlotTally::default());
        assert!(counts.is_empty());
        let attestations = DutyCount { done: 1, missed: 1, reason: Some(MissReason::NotSigned) };
        slot.add_to(&mut counts, &SlotTally { attestations, ..SlotTally::missed_proposal(MissReason::NotMined) });
        assert_eq!(
            counts[&one],
            AttesterCounts { proposals_missed: 1, missed_last_proposal: true, attestations_done: 1, ..AttesterCounts::default() }
        );
        assert_eq!(
            counts[&two],
            AttesterCounts { attestations_missed: 1, missed_last_attestation: true, ..AttesterCounts::default() }
        );
    }
}
