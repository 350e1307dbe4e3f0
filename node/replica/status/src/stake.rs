//! Finds the attesters whose stake has fallen or that have stopped validating. A task of its own reads the stakes once an epoch.

use std::collections::BTreeMap;

use alloy_primitives::{Address, U256};
use ollin_consensus::SigningLog;
use ollin_l1::{L1Error, RollupStake};
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{StakeSection, StatusWarning, WarningCode};
use ollin_text::counted_as;
use tokio::sync::watch;

/// The result of the last reading.
#[derive(Clone, Default)]
pub(crate) struct Stakes {
    pub(crate) section: Option<StakeSection>,
    pub(crate) by_attester: BTreeMap<Address, RollupStake>,
    /// The newest rollup on which each attester validates.
    pub(crate) rollups: BTreeMap<Address, Address>,
}

/// The stakes at one L1 block.
struct StakeReading {
    canonical: Address,
    /// Each attester's best stake on any served rollup, with the amount at which attesters start on that rollup.
    stakes: BTreeMap<Address, (RollupStake, Option<U256>)>,
}

/// The attesters that this process has seen with a stake.
#[derive(Default)]
struct StakeHistory(BTreeMap<Address, SeenStake>);

struct SeenStake {
    highest: U256,
    /// The canonical rollup at the last reading in which the attester had a stake.
    canonical: Address,
}

/// Reads the stakes once an epoch and after each change of the attesters, forever. Does nothing on a replica that does not read L1.
pub(crate) async fn watch(chain: Option<ChainHandles>, log: SigningLog, stakes: watch::Sender<Stakes>) {
    let Some(chain) = chain else { return std::future::pending().await };
    let epoch_slots = chain.rollup.schedule().epoch_duration;
    let mut ticker = chain.rollup.slot_ticker();
    let mut history = StakeHistory::default();
    let mut retry_slots = 1;
    loop {
        let attesters = crate::unreleased_attesters(&log);
        let mut pause_slots = epoch_slots;
        match read(&chain, &attesters).await {
            Ok((reading, rollups)) => {
                let new = history.judge(&reading);
                // A replica without the log must not report a loss of 0, because an old loss would then seem to be new.
                let section = (!attesters.is_empty()).then(|| new.clone());
                let by_attester = reading.stakes.iter().map(|(attester, (stake, _))| (*attester, *stake)).collect();
                log_changes(&stakes.send_replace(Stakes { section, by_attester, rollups }).section.unwrap_or_default(), &new);
                retry_slots = 1;
            }
            Err(error) => {
                tracing::warn!(%error, "cannot read the attesters' stakes, retrying");
                if retry_slots >= epoch_slots {
                    stakes.send_replace(Stakes::default());
                }
                pause_slots = retry_slots.min(epoch_slots);
                retry_slots = retry_slots.saturating_mul(2);
            }
        }
        for _ in 0..pause_slots {
            ticker.next_slot().await;
            if crate::unreleased_attesters(&log) != attesters {
                break;
            }
        }
    }
}

/// Returns the advice. It names no attester, because advice is public.
pub(crate) fn advice(section: &StakeSection) -> impl Iterator<Item = StatusWarning> {
    let kinds = [
        (WarningCode::StakeFallen, section.reduced.len(), "lost stake"),
        (WarningCode::NotValidating, section.stopped.len(), "stopped validating"),
    ];
    kinds.into_iter().filter(|(_, count, _)| *count > 0).map(|(code, count, what)| StatusWarning {
        code,
        message: format!("{} {what}: see `ollin attester list --attention`", counted_as(count, "attester has", "attesters have")),
    })
}

/// Reads everything at one block, so that stake which moves to the next rollup meanwhile is seen on one of the two. Also
/// returns the rollup on which each attester validates.
async fn read(chain: &ChainHandles, attesters: &[Address]) -> Result<(StakeReading, BTreeMap<Address, Address>), L1Error> {
    let block = chain.rollup.recent_head(crate::clock::best_time(chain)).await?.hash;
    let mut reading = StakeReading { canonical: chain.rollup.canonical_rollup_at(block).await?, stakes: BTreeMap::new() };
    let mut rollups = BTreeMap::new();
    let mut remaining = attesters.to_vec();
    // Most attesters validate on the newest rollup, so the older ones are asked about few.
    for rollup in chain.rollups.all().iter().rev() {
        if remaining.is_empty() {
            break;
        }
        let stakes = rollup.l1.stakes(&remaining, block).await?;
        let initial = rollup.l1.initial_stake().await?;
        for (attester, stake) in remaining.iter().zip(stakes) {
            rollups.extend(matches!(stake, RollupStake::Validating(_)).then(|| (*attester, rollup.l1.rollup().address)));
            let best = reading.stakes.entry(*attester).or_insert((stake, initial));
            *best = (stake, initial).max(*best);
        }
        remaining.retain(|attester| !matches!(reading.stakes.get(attester), Some((RollupStake::Validating(_), _))));
    }
    Ok((reading, rollups))
}

fn log_changes(before: &StakeSection, now: &StakeSection) {
    for attester in now.reduced.iter().filter(|attester| !before.reduced.contains(attester)) {
        tracing::warn!(%attester, "an attester has less stake than it began with");
    }
    for attester in now.stopped.iter().filter(|attester| !before.stopped.contains(attester)) {
        tracing::warn!(%attester, "an attester has stopped validating");
    }
}

impl StakeHistory {
    fn judge(&mut self, StakeReading { canonical, stakes }: &StakeReading) -> StakeSection {
        self.0.retain(|attester, _| stakes.contains_key(attester));
        let mut section = StakeSection::default();
        for (attester, (stake, initial)) in stakes {
            let seen = self.0.get(attester);
            let mut highest = seen.map_or(U256::ZERO, |seen| seen.highest);
            match stake {
                RollupStake::Validating(amount) => {
                    highest = highest.max(*amount);
                    let lost = initial.unwrap_or_default().max(highest) - amount;
                    section.validating += 1;
                    section.lost = section.lost.saturating_add(lost.saturating_to());
                    section.reduced.extend((!lost.is_zero()).then_some(attester));
                }
                RollupStake::Leaving => section.stopped.push(*attester),
                RollupStake::Absent if seen.is_some_and(|seen| seen.canonical == *canonical) => section.stopped.push(*attester),
                // The key is not staked yet, or its stake has moved to a rollup that the cluster does not serve.
                RollupStake::Absent => continue,
            }
            self.0.insert(*attester, SeenStake { highest, canonical: *canonical });
        }
        section
    }
}

#[cfg(test)]
mod tests {
    use RollupStake::{Absent, Leaving, Validating};

    use super::*;

    /// Judges one attester's stakes, each with the number of the canonical rollup. Returns the last loss, and whether it has stopped.
    fn judge(readings: &[(RollupStake, u8)]) -> (u128, bool) {
        let mut history = StakeHistory::default();
        let mut section = StakeSection::default();
        for &(stake, canonical) in readings {
            let stakes = [(Address::ZERO, (stake, Some(U256::from(100))))].into();
            section = history.judge(&StakeReading { canonical: Address::repeat_byte(canonical), stakes });
        }
        (section.lost, !section.stopped.is_empty())
    }

    #[test]
    fn a_loss_and_an_exit_are_reported_even_after_a_restart_and_a_new_or_moved_stake_is_not() {
        let whole = Validating(U256::from(100));
        assert_eq!(judge(&[(Validating(U256::from(90)), 1)]), (10, false));
        assert_eq!(judge(&[(Leaving, 1)]), (0, true));
        assert_eq!(judge(&[(whole, 1), (Absent, 1), (Absent, 1)]), (0, true), "all of the stake was slashed");
        assert_eq!(judge(&[(Absent, 1), (Absent, 1)]), (0, false));
        assert_eq!(judge(&[(whole, 1), (Absent, 2), (Absent, 2)]), (0, false));
        assert_eq!(judge(&[(whole, 1), (whole, 2)]), (0, false));
    }
}
