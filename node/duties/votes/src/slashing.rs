//! Finds the offences of a slashing round, decides the vote on them, and chooses a finished round to execute.
//!
//! Source: npm @aztec/slasher 4.1.2, `src/{tally_slasher_client,slash_offenses_collector}.ts`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

use alloy_primitives::{Address, U256};
use ollin_archiver::{Offence, OffenceKind};
use ollin_clock::current_slot;
use ollin_l1::SlashingRules;
use ollin_protocol::units::Slot;
use ollin_protocol::vote::{RoundExecution, SlashLevel, SlashingVote, pack_votes};
use ollin_schema::{OffenceRounds, SlashOffence};

use crate::Votes;
use crate::ballot::Ballot;
use crate::error::VoteError;
use crate::facts::SlashingContract;

/// The number of rounds before the current one whose offences the official node lists as pending.
const PENDING_ROUNDS: u64 = 4;
/// The official node's number for a checkpoint with too few attestations. Source: npm @aztec/stdlib 4.1.2, `src/slashing/types.ts`.
const PROPOSED_INSUFFICIENT_ATTESTATIONS: u8 = 5;
/// The official node's number for a checkpoint with a wrong attestation.
const PROPOSED_INCORRECT_ATTESTATIONS: u8 = 6;

impl Votes {
    /// Lists the offences that the given rounds vote on, as `nodeAdmin_getSlashOffenses` does. The list includes validators that
    /// the cluster would not vote against.
    ///
    /// # Errors
    /// [`VoteError`] if L1 or the archive cannot be read.
    pub async fn offences(&self, rounds: OffenceRounds) -> Result<Vec<SlashOffence>, VoteError> {
        let rules = self.l1.slashing_rules().await?.ok_or(VoteError::NoTally)?;
        let current = rules.round_of(current_slot(&self.l1.schedule()).unwrap_or_default());
        let slots = match rounds {
            OffenceRounds::All => {
                first_slot(&rules, current.saturating_sub(PENDING_ROUNDS.max(rules.offset)))..Slot::new(u64::MAX)
            }
            OffenceRounds::Current => target_slots(&rules, current),
            OffenceRounds::One(round) => target_slots(&rules, round),
        };
        let describe = |(offence, validator): (Offence, Address)| SlashOffence {
            validator,
            amount: self.config.penalty,
            offense_type: match offence.kind {
                OffenceKind::TooFewAttestations => PROPOSED_INSUFFICIENT_ATTESTATIONS,
                OffenceKind::WrongAttestation => PROPOSED_INCORRECT_ATTESTATIONS,
            },
            epoch_or_slot: offence.slot.get().into(),
        };
        Ok(self.offences_in(slots).await?.into_iter().map(describe).collect())
    }

    /// Returns the slashing vote for `slot`, or `None` if it would slash nobody.
    pub(crate) async fn decide_slashing_vote(&self, slot: Slot) -> Result<Option<SlashingVote>, VoteError> {
        let Some(rules) = self.slashing_rules()? else { return Ok(None) };
        let (round, policy, schedule) = (rules.round_of(slot), self.policy(), self.l1.schedule());
        let (slots, always) = (target_slots(&rules, round), policy.slash_always.unwrap_or_default());
        let offences = self.offences_in(slots.clone()).await?;
        if slots.is_empty() || offences.is_empty() && always.is_empty() {
            return Ok(None);
        }
        let first_epoch = schedule.epoch_of(slots.start).get();
        let place_in_vote = |(offence, validator): &(Offence, Address)| {
            Some((usize::try_from(schedule.epoch_of(offence.slot).get().checked_sub(first_epoch)?).ok()?, *validator))
        };
        let committees = self.l1.slash_target_committees(&rules, round).await?;
        let levels = Ballot {
            committees: &committees,
            committee_size: rules.committee_size,
            offences: &offences.iter().filter_map(place_in_vote).collect::<Vec<_>>(),
            penalty: U256::from(self.config.penalty),
            amounts: rules.amounts,
            always: &always,
            never: &policy.slash_never.into_iter().flatten().chain(self.own_attesters()).collect(),
            max_slashes: self.config.max_slashes,
        }
        .levels();
        let chain_id = self.l1.constants().chain_id;
        let vote = SlashingVote { chain_id, verifying_contract: rules.contract, votes: pack_votes(&levels), slot };
        Ok(levels.iter().any(|level| *level != SlashLevel::None).then_some(vote))
    }

    /// Returns the execution of the oldest round that can be executed in `slot` and slashes somebody. A round that slashes one of
    /// our own attesters is left to others.
    pub(crate) async fn choose_execution(&self, slot: Slot) -> Result<Option<RoundExecution>, VoteError> {
        let Some(rules) = self.slashing_rules()? else { return Ok(None) };
        let ours = self.own_attesters();
        for round in executable_rounds(&rules, slot, self.config.look_back_rounds) {
            let Some(outcome) = self.l1.round_outcome(&rules, round).await? else { continue };
            let Some(attester) = outcome.slashed.iter().find(|slashed| ours.contains(*slashed)) else {
                return Ok(Some(outcome.execution));
            };
            tracing::error!(round, %attester, "a round has voted to slash one of our attesters, and anybody can execute it now");
        }
        Ok(None)
    }

    /// Returns the parameters of the slashing contract, or `None` if Ollin does not support its kind.
    fn slashing_rules(&self) -> Result<Option<SlashingRules>, VoteError> {
        match self.facts.borrow().slashing {
            Some(SlashingContract::Tally(rules)) => Ok(Some(rules)),
            Some(SlashingContract::Unsupported) => Ok(None),
            None => Err(VoteError::NotRead { what: "the slashing contract" }),
        }
    }

    /// Returns the offences in `slots`, each with its proposer. It leaves out offences in the grace period, and those whose L1
    /// block a reorg has removed.
    async fn offences_in(&self, slots: Range<Slot>) -> Result<Vec<(Offence, Address)>, VoteError> {
        let (mut epochs, mut found) = (BTreeMap::new(), Vec::new());
        for offence in self.archiver.offences_from(slots.start)?.into_iter().take_while(|offence| offence.slot < slots.end) {
            if offence.slot < self.end_of_grace()? {
                continue;
            }
            if self.l1.block_at(offence.l1_block).await?.is_none_or(|block| block.hash != offence.l1_block_hash) {
                continue;
            }
            let number = self.l1.schedule().epoch_of(offence.slot);
            let epoch = match epochs.entry(number) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => unknown.insert(self.l1.past_epoch(number).await?),
            };
            found.extend(epoch.proposer(offence.slot).map(|proposer| (offence, proposer)));
        }
        Ok(found)
    }

    /// Returns the first slot in which an offence counts.
    fn end_of_grace(&self) -> Result<Slot, VoteError> {
        if self.config.grace_slots == 0 {
            return Ok(Slot::new(0));
        }
        let registered = self.facts.borrow().registered.ok_or(VoteError::NotRead { what: "the start of the grace period" })?;
        Ok(registered.saturating_add(self.config.grace_slots))
    }
}

fn first_slot(rules: &SlashingRules, round: u64) -> Slot {
    Slot::new(round.saturating_mul(rules.round_size.get()))
}

/// Returns the slots whose offences are voted on in `round`. The range is empty in the first rounds, in which nobody may vote.
fn target_slots(rules: &SlashingRules, round: u64) -> Range<Slot> {
    let end = first_slot(rules, round.saturating_add(1).saturating_sub(rules.offset));
    end.saturating_sub(rules.round_size.get())..end
}

/// Returns the rounds that the contract lets anybody execute in `slot`, as far as `look_back` rounds before the newest.
fn executable_rounds(rules: &SlashingRules, slot: Slot, look_back: u64) -> Range<u64> {
    let current = rules.round_of(slot);
    let end = current.saturating_sub(rules.execution_delay);
    let by_look_back = end.saturating_sub(look_back.saturating_add(1));
    by_look_back.max(current.saturating_sub(rules.lifetime)).max(rules.offset)..end
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use super::*;

    /// Returns the parameters of mainnet's slashing contract.
    fn rules() -> SlashingRules {
        SlashingRules {
            contract: Address::ZERO,
            slasher: Address::ZERO,
            round_size: NonZeroU64::new(128).unwrap(),
            epochs_per_round: 4,
            committee_size: 48,
            quorum: 65,
            offset: 2,
            execution_delay: 28,
            lifetime: 34,
            amounts: [U256::ZERO; 3],
        }
    }

    #[test]
    fn a_slashing_round_votes_on_the_slots_of_an_earlier_round() {
        let slots = |round| target_slots(&rules(), round);
        assert!(slots(0).is_empty() && slots(1).is_empty() && slots(u64::MAX).start > Slot::new(1 << 60));
        assert_eq!([slots(2), slots(5)], [Slot::new(0)..Slot::new(128), Slot::new(384)..Slot::new(512)]);
    }

    #[test]
    fn a_slashing_round_is_executable_after_its_delay_and_within_its_lifetime() {
        let rounds = |current: u64, look_back| executable_rounds(&rules(), Slot::new(current * 128), look_back);
        assert_eq!([rounds(100, 0), rounds(100, 4), rounds(100, 99)], [71..72, 67..72, 66..72]);
        assert!(rounds(0, 4).is_empty() && rounds(30, 4).is_empty(), "the first two rounds have no votes");
    }
}
