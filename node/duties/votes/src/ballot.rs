//! Computes the slash level for each committee seat of a slashing vote. It is pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use alloy_primitives::{Address, U256};
use ollin_protocol::vote::SlashLevel;

/// The inputs of one slashing vote.
pub(crate) struct Ballot<'a> {
    /// The committee of each epoch that the vote is about. An epoch without a committee has an empty list.
    pub(crate) committees: &'a [Vec<Address>],
    pub(crate) committee_size: usize,
    /// The offences, each as the position of its epoch in `committees` and the offender.
    pub(crate) offences: &'a [(usize, Address)],
    /// The penalty for one offence.
    pub(crate) penalty: U256,
    /// The contract's small, medium and large penalty.
    pub(crate) amounts: [U256; 3],
    /// The validators that get the large penalty without an offence.
    pub(crate) always: &'a BTreeSet<Address>,
    /// The validators that are not slashed, even if `always` lists them.
    pub(crate) never: &'a BTreeSet<Address>,
    /// The maximum number of seats that are slashed.
    pub(crate) max_slashes: usize,
}

impl Ballot<'_> {
    /// Returns the level of every seat, by epoch and then by position in the committee. If too many seats would be slashed, those
    /// with the highest levels are kept, and among equals the earliest.
    ///
    /// Source: npm @aztec/stdlib 4.1.2, `src/slashing/tally.ts`.
    pub(crate) fn levels(&self) -> Vec<SlashLevel> {
        let mut levels = Vec::new();
        for (epoch, committee) in self.committees.iter().enumerate() {
            let seats = (0..self.committee_size).map(|seat| committee.get(seat));
            levels.extend(seats.map(|member| member.map_or(SlashLevel::None, |member| self.level(epoch, *member))));
        }
        let mut by_severity: Vec<&mut SlashLevel> = levels.iter_mut().collect();
        by_severity.sort_by_key(|level| Reverse(**level));
        by_severity.into_iter().skip(self.max_slashes).for_each(|level| *level = SlashLevel::None);
        levels
    }

    /// Returns the highest level whose amount the validator's penalties in one epoch reach together.
    fn level(&self, epoch: usize, validator: Address) -> SlashLevel {
        if self.never.contains(&validator) {
            return SlashLevel::None;
        }
        if self.always.contains(&validator) {
            return SlashLevel::Large;
        }
        let offences = self.offences.iter().filter(|offence| **offence == (epoch, validator)).count();
        let total = self.penalty.saturating_mul(U256::from(offences));
        let levels = [SlashLevel::Small, SlashLevel::Medium, SlashLevel::Large].into_iter().zip(self.amounts);
        levels
            .filter(|(_, amount)| !total.is_zero() && total >= *amount)
            .map(|(level, _)| level)
            .max()
            .unwrap_or(SlashLevel::None)
    }
}

#[cfg(test)]
mod tests {
    use ollin_protocol::vote::SlashLevel::{Large, Medium, None as Spared, Small};

    use super::*;

    const A: Address = Address::repeat_byte(1);
    const B: Address = Address::repeat_byte(2);
    static NOBODY: BTreeSet<Address> = BTreeSet::new();

    fn ballot<'a>(committees: &'a [Vec<Address>], offences: &'a [(usize, Address)]) -> Ballot<'a> {
        let (penalty, amounts) = (U256::from(10), [10, 20, 50].map(U256::from));
        Ballot { committees, committee_size: 2, offences, penalty, amounts, always: &NOBODY, never: &NOBODY, max_slashes: 50 }
    }

    #[test]
    fn slashing_penalties_add_up_per_validator_and_epoch() {
        let committees = [vec![A, B], Vec::new(), vec![B, A]];
        let offences = [(0, B), (2, B), (2, B), (1, A)];
        assert_eq!(ballot(&committees, &offences).levels(), [Spared, Small, Spared, Spared, Medium, Spared]);
        let mild = Ballot { penalty: U256::from(9), ..ballot(&committees, &offences) };
        assert_eq!(mild.levels(), [Spared, Spared, Spared, Spared, Small, Spared], "9 is below the small amount");
        let without_amounts = Ballot { amounts: [U256::ZERO; 3], ..ballot(&committees, &[]) };
        assert_eq!(without_amounts.levels(), [Spared; 6], "nobody is slashed without an offence");
    }

    #[test]
    fn the_never_slash_list_overrides_the_always_slash_list_and_offences() {
        let (committees, both, spared) = ([vec![A, B], vec![B, A]], BTreeSet::from([A, B]), BTreeSet::from([A]));
        let listed = Ballot { always: &both, never: &spared, ..ballot(&committees, &[(0, A)]) };
        assert_eq!(listed.levels(), [Spared, Large, Large, Spared]);
    }

    #[test]
    fn a_ballot_over_the_slash_limit_keeps_the_largest_slashes() {
        let committees = [vec![A, B], vec![A, B]];
        let limited = Ballot { max_slashes: 2, ..ballot(&committees, &[(0, A), (0, B), (1, A), (1, B), (1, B)]) };
        assert_eq!(limited.levels(), [Small, Spared, Spared, Medium]);
    }
}
