//! The coming duties. A task of its own reads the committees from L1, and each status derives the duties from them.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_consensus::SigningLog;
use ollin_l1::{CommitteeForecast, EpochCommittee, RollupBasics};
use ollin_leader_policy::ChainHandles;
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{Epoch, Slot};
use ollin_schema::view::{ComingDuty, EpochDuties, NextDuties, RollupDuties};
use tokio::sync::watch;

/// The latest result for each rollup, by the rollup's address.
pub(crate) type Forecasts = BTreeMap<Address, Forecast>;

#[derive(Default)]
pub(crate) struct Forecast {
    committees: Vec<EpochCommittee>,
    error: Option<String>,
}

/// The facts from which one rollup's duties are derived.
struct RollupCalendar<'a> {
    rollup: Address,
    schedule: Schedule,
    /// The number of slots by which the work on a slot begins early.
    slots_ahead: u64,
    current_slot: Slot,
    forecast: &'a Forecast,
    /// The cluster's attesters on the known committees, each with its last slot if it has been released.
    ours: BTreeMap<Address, Option<Slot>>,
}

/// Reads the committees of every served rollup, forever. Does nothing on a replica that does not read L1.
pub(crate) async fn watch(chain: Option<ChainHandles>, forecasts: watch::Sender<Forecasts>) {
    let Some(chain) = chain else { return std::future::pending().await };
    match chain.rollups.for_each(|l1| watch_rollup(l1, &chain, &forecasts)).await {}
}

/// Returns the coming duties as of now.
pub(crate) fn section(chain: &ChainHandles, log: &SigningLog, forecasts: &Forecasts) -> NextDuties {
    let now = crate::clock::best_time(chain);
    let unread = Forecast::default();
    // A replica that has not received the log yet would find none of the cluster's attesters on any committee.
    let knows_attesters = log.drop_in().ready().is_ok();
    let calendars = chain.rollups.all().into_iter().map(|served| {
        let forecast = forecasts.get(&served.address()).filter(|_| knows_attesters).unwrap_or(&unread);
        let in_log = log.on_rollup(served.address());
        let members = forecast.committees.iter().flat_map(|epoch| &epoch.committee);
        RollupCalendar {
            rollup: served.address(),
            schedule: served.schedule(),
            slots_ahead: log.drop_in().family().map_or(0, Family::slots_ahead),
            current_slot: served.schedule().slot_at(now).unwrap_or_default(),
            forecast,
            ours: members.filter_map(|member| Some((*member, in_log.as_ref()?.attester(member)?.released))).collect(),
        }
    });
    combine(&Vec::from_iter(calendars), now)
}

async fn watch_rollup(l1: RollupBasics, chain: &ChainHandles, forecasts: &watch::Sender<Forecasts>) {
    let address = l1.rollup().address;
    let mut ticker = l1.slot_ticker();
    let mut forecast = CommitteeForecast::new(l1.clone());
    loop {
        let update = async {
            let head = l1.recent_head(crate::clock::best_time(chain)).await?;
            forecast.update(head, chain.signers.last_checkpoint_slot(address, head)).await
        };
        let updated = update.await;
        let found = Forecast { committees: forecast.committees(), error: updated.as_ref().err().map(ToString::to_string) };
        forecasts.send_modify(|all| drop(all.insert(address, found)));
        ticker.after(&updated).await;
    }
}

fn combine(calendars: &[RollupCalendar<'_>], now: u64) -> NextDuties {
    let rollups: Vec<_> = calendars.iter().map(RollupCalendar::duties).collect();
    let epochs = rollups.iter().flat_map(|rollup| [&rollup.current, &rollup.next]);
    NextDuties {
        attestation: calendars.iter().filter_map(RollupCalendar::next_attestation).min_by_key(|duty| duty.work_starts_at),
        proposal: epochs.flat_map(|epoch| epoch.proposals.iter().flatten()).copied().min_by_key(|duty| duty.work_starts_at),
        no_duty_until: calendars.iter().map(RollupCalendar::no_duty_until).min().filter(|until| *until > now),
        rollups,
    }
}

impl RollupCalendar<'_> {
    fn duties(&self) -> RollupDuties {
        let [current, next] = self.epochs().map(|epoch| EpochDuties {
            epoch: epoch.get(),
            work_starts_at: self.work_start(self.schedule.epoch_start(epoch)),
            ends_at: self.schedule.slot_start(self.schedule.epoch_start(epoch.saturating_add(1))),
            attesters: self.attesters(epoch),
            proposals: self.committee(epoch).map(|committee| self.proposals(committee)),
        });
        RollupDuties { rollup: self.rollup, current, next, error: self.forecast.error.clone() }
    }

    fn next_attestation(&self) -> Option<ComingDuty> {
        self.epochs().into_iter().find_map(|epoch| Some(self.duty(self.first_open_slot(epoch), *self.attesters(epoch)?.first()?)))
    }

    /// Returns the start of the work on the first epoch that has a duty or is unknown.
    fn no_duty_until(&self) -> u64 {
        let [current, next] = self.epochs();
        let may_have_duty = |epoch: &Epoch| self.attesters(*epoch).is_none_or(|attesters| !attesters.is_empty());
        let epoch = [current, next].into_iter().find(may_have_duty).unwrap_or(next.saturating_add(1));
        self.work_start(self.schedule.epoch_start(epoch))
    }

    fn epochs(&self) -> [Epoch; 2] {
        [0, 1].map(|offset| self.schedule.epoch_of(self.current_slot).saturating_add(offset))
    }

    fn committee(&self, epoch: Epoch) -> Option<&EpochCommittee> {
        self.forecast.committees.iter().find(|committee| committee.epoch == epoch)
    }

    fn attesters(&self, epoch: Epoch) -> Option<Vec<Address>> {
        let members = self.committee(epoch)?.committee.iter().copied();
        Some(members.filter(|member| self.is_ours(member, self.first_open_slot(epoch))).collect())
    }

    fn proposals(&self, committee: &EpochCommittee) -> Vec<ComingDuty> {
        if self.ours.is_empty() {
            return Vec::new();
        }
        let end = self.schedule.epoch_start(committee.epoch.saturating_add(1));
        let slots = (self.first_open_slot(committee.epoch).get()..end.get()).map(Slot::new);
        let proposal =
            |slot| committee.proposer(slot).filter(|proposer| self.is_ours(proposer, slot)).map(|ours| self.duty(slot, ours));
        slots.filter_map(proposal).collect()
    }

    fn is_ours(&self, attester: &Address, slot: Slot) -> bool {
        self.ours.get(attester).is_some_and(|released| released.is_none_or(|last| slot <= last))
    }

    /// Returns the epoch's first slot that has not ended.
    fn first_open_slot(&self, epoch: Epoch) -> Slot {
        self.schedule.epoch_start(epoch).max(self.current_slot)
    }

    fn duty(&self, slot: Slot, attester: Address) -> ComingDuty {
        ComingDuty {
            rollup: self.rollup,
            slot,
            attester,
            work_starts_at: self.work_start(slot),
            slot_starts_at: self.schedule.slot_start(slot),
        }
    }

    fn work_start(&self, slot: Slot) -> u64 {
        self.schedule.build_start(slot.saturating_sub(self.slots_ahead))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEDULE: Schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
    const OURS: Address = Address::repeat_byte(1);
    const STRANGER: Address = Address::repeat_byte(2);

    /// Returns the duties of nodes of version 5 in slot 330 of epoch 10. For each rollup, `members` has the only member of each known
    /// committee from that epoch on.
    fn duties(members: &[&[Address]], released: Option<Slot>) -> NextDuties {
        let committee = |(epoch, member): (u64, &Address)| {
            let mut committee = EpochCommittee::empty(Epoch::new(epoch));
            committee.committee.push(*member);
            committee
        };
        let forecasts = Vec::from_iter(
            members.iter().map(|known| Forecast { committees: (10..).zip(*known).map(committee).collect(), error: None }),
        );
        let calendar = |forecast| RollupCalendar {
            rollup: Address::ZERO,
            schedule: SCHEDULE,
            slots_ahead: 1,
            current_slot: Slot::new(330),
            forecast,
            ours: [(OURS, released)].into(),
        };
        combine(&Vec::from_iter(forecasts.iter().map(calendar)), 330 * 72)
    }

    #[test]
    fn the_time_without_duties_ends_a_slot_before_the_first_epoch_that_has_one_or_is_unknown_on_any_rollup() {
        let before_epoch = |epoch: u64| Some((epoch * 32 - 1) * 72 - 12);
        assert_eq!(duties(&[&[STRANGER, STRANGER]], None).no_duty_until, before_epoch(12));
        assert_eq!(duties(&[&[STRANGER, OURS]], None).no_duty_until, before_epoch(11));
        assert_eq!(duties(&[&[STRANGER, STRANGER], &[STRANGER]], None).no_duty_until, before_epoch(11));
        assert_eq!(duties(&[&[STRANGER, STRANGER], &[]], None).no_duty_until, None);
        assert_eq!(duties(&[&[OURS, STRANGER]], None).no_duty_until, None);
        assert_eq!(duties(&[&[STRANGER]], None).rollups[0].next.attesters, None);
    }

    #[test]
    fn the_duties_run_from_the_current_slot_to_the_last_slot_of_a_released_attester() {
        let next = duties(&[&[STRANGER, OURS], &[OURS, OURS]], Some(Slot::new(332)));
        let slots = Vec::from_iter(next.rollups[1].current.proposals.iter().flatten().map(|duty| duty.slot.get()));
        assert_eq!((slots, next.rollups[1].next.attesters.clone()), (vec![330, 331, 332], Some(Vec::new())));
        assert_eq!([next.attestation, next.proposal].map(|duty| duty.unwrap().work_starts_at), [329 * 72 - 12; 2]);
    }
}
