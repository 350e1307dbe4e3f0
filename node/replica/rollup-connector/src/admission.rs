//! Checks a further rollup against every L1 endpoint, and adds it to the signing log with a floor.
//!
//! The log converts every closing and release with the recorded schedule, and never replaces that schedule (safety rule R31). A
//! single endpoint that disagrees therefore keeps the rollup out.

mod error;

use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{RollupParameters, SigningLog, Usage};
use ollin_doppelganger::{RECENT_SLOTS, RecentUse, last_closed_slot};
use ollin_l1::{L1Block, L1Error, RollupBasics, ServedRollup};
use ollin_leader_policy::ChainHandles;
use ollin_protocol::schedule::Schedule;

use crate::stored::parameters;
pub use error::RollupAdmissionError;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
/// The age of an endpoint's newest block, in slots of the first rollup, beyond which the endpoint counts as not answering. A
/// stalled endpoint does not know a new rollup, and would otherwise contradict the others for hours.
const MAX_HEAD_AGE_SLOTS: u64 = 2;
/// The limit on a slot's length, and on the time until slot 0. Every later release of an attester waits for the end of a slot on
/// each rollup, and a rollup cannot be removed.
const MAX_WAIT_S: u64 = 3600;

/// The steps by which a rollup joins a cluster, on an operator's command or automatically.
pub struct RollupAdmission<'a> {
    pub log: &'a SigningLog,
    pub chain: &'a ChainHandles,
}

/// A rollup on whose schedule and circuits all answering endpoints have agreed.
#[derive(Debug)]
pub struct CheckedRollup {
    l1: RollupBasics,
    parameters: RollupParameters,
}

impl RollupAdmission<'_> {
    /// Reads the rollup at `address` from every endpoint, and checks that the cluster can serve it. Writes nothing.
    ///
    /// # Errors
    /// [`RollupAdmissionError`] with the first obstacle found.
    pub async fn check(&self, address: Address) -> Result<CheckedRollup, RollupAdmissionError> {
        let found =
            self.agreed("the rollup's schedule or circuits", |l1, _| async move { l1.read_rollup(address).await }).await?;
        let (schedule, circuits) = found.ok_or(RollupAdmissionError::NotARollup { address })?;
        check_schedule(&schedule, ollin_clock::now().as_secs())?;
        let l1 = self.chain.rollup.for_rollup(address, schedule, circuits);
        // The vote contracts are read again later, so a failure here need not keep the rollup out.
        let votes = l1.vote_contracts().await.unwrap_or_default();
        let parameters = parameters(&l1, votes).ok_or(RollupAdmissionError::NotARollup { address })?;
        self.log.check_new_rollup(address, &parameters).map_err(|refusal| RollupAdmissionError::Log(refusal.into()))?;
        self.check_first_schedule().await?;
        Ok(CheckedRollup { l1, parameters })
    }

    /// Checks that the log, this process and the endpoints have the same schedule for the first rollup. It came from one endpoint,
    /// and cannot be corrected once the cluster has a second rollup.
    async fn check_first_schedule(&self) -> Result<(), RollupAdmissionError> {
        let (first, own) = (self.chain.rollup.rollup().address, self.chain.rollup.schedule());
        let on_l1 = self.agreed("the first rollup's schedule", |l1, _| async move { l1.read_rollup(first).await }).await?;
        let recorded = self.log.rollup_parameters().map(|recorded| recorded.schedule(own.ethereum_slot_duration));
        let is_same = [on_l1.map(|(schedule, _)| schedule), recorded] == [Some(own); 2];
        if is_same { Ok(()) } else { Err(RollupAdmissionError::FirstSchedule) }
    }

    /// Searches `rollup` for recent attestations by the cluster's unreleased attesters. Returns `None` if its release cannot be
    /// searched.
    pub(crate) async fn recent_use(&self, rollup: &CheckedRollup) -> Option<RecentUse> {
        let keys = self.log.attesters().into_iter().filter(|(_, state)| state.released.is_none()).map(|(key, _)| key).collect();
        let found = self.chain.signers.recent_use(&rollup.l1, &keys, RECENT_SLOTS).await?;
        Some(found.doubting_closed_slots(last_closed_slot(self.log, &self.chain.rollup.schedule(), &rollup.l1.schedule())))
    }

    /// Adds `rollup` to the log, with a floor past every slot that may have begun (safety rule R7). Only the leader can.
    ///
    /// # Errors
    /// [`RollupAdmissionError::Clock`], or the log's error.
    pub async fn admit(&self, rollup: CheckedRollup) -> Result<(), RollupAdmissionError> {
        // A floor from a leader that was paused and replaced would make the other replicas close slots.
        self.log
            .confirm_leadership(Instant::now() + self.log.pace().stretch(COMMAND_TIMEOUT))
            .await
            .map_err(RollupAdmissionError::Log)?;
        let floor = self.chain.horizon.slot_limit(Usage::DropIn).map_err(RollupAdmissionError::Clock)?;
        let address = rollup.l1.rollup().address;
        self.log.add_rollup(address, rollup.parameters, floor, Instant::now() + self.log.pace().stretch(COMMAND_TIMEOUT)).await?;
        tracing::warn!(rollup = %address, "rollup added");
        Ok(())
    }

    /// Returns the canonical rollup, or `None` if the registry lists no rollup that the cluster serves.
    pub(crate) async fn canonical_successor(&self) -> Result<Option<Address>, RollupAdmissionError> {
        let served: &Vec<_> = &self.chain.rollups.all().iter().map(ServedRollup::address).collect();
        self.agreed("the canonical rollup", |l1, head| async move { l1.canonical_after(served, head.hash).await }).await
    }

    /// Asks every endpoint that is up to date about `subject`, and returns their common answer.
    async fn agreed<T: PartialEq, F: Future<Output = Result<T, L1Error>>>(
        &self,
        subject: &'static str,
        question: impl Fn(RollupBasics, L1Block) -> F,
    ) -> Result<T, RollupAdmissionError> {
        let (first, question) = (&self.chain.rollup, &question);
        let max_age_s = first.schedule().slot_duration.saturating_mul(MAX_HEAD_AGE_SLOTS);
        let oldest = ollin_clock::now().as_secs().saturating_sub(max_age_s);
        let responses = first.query_each_endpoint_with_retries(|l1| async move {
            let head = l1.head().await?;
            if head.timestamp < oldest { Ok(None) } else { question(l1, head).await.map(Some) }
        });
        unanimous(subject, responses.await.into_iter().map(|response| response.answer.flatten()))
    }
}

/// Returns the answer that all answering endpoints have given. `answers` is in the order of `ETHEREUM_HOSTS`.
fn unanimous<T: PartialEq>(
    subject: &'static str,
    answers: impl IntoIterator<Item = Option<T>>,
) -> Result<T, RollupAdmissionError> {
    let mut answers = (1..).zip(answers).filter_map(|(position, answer)| Some((position, answer?)));
    let (one, expected) = answers.next().ok_or(RollupAdmissionError::NoAnswer)?;
    match answers.find(|(_, answer)| *answer != expected) {
        Some((other, _)) => Err(RollupAdmissionError::Disagreement { subject, one, other }),
        None => Ok(expected),
    }
}

fn check_schedule(schedule: &Schedule, now: u64) -> Result<(), RollupAdmissionError> {
    let Schedule { genesis_time, slot_duration: slot_s, ethereum_slot_duration: l1_slot_s, .. } = *schedule;
    if slot_s > MAX_WAIT_S || !slot_s.is_multiple_of(l1_slot_s) {
        return Err(RollupAdmissionError::SlotDuration { slot_s, l1_slot_s });
    }
    match genesis_time.saturating_sub(now) {
        0..=MAX_WAIT_S => Ok(()),
        wait_s => Err(RollupAdmissionError::NotBegun { wait_s }),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn one_dissenting_endpoint_prevents_agreement_and_a_silent_one_does_not() {
        let agreed = |answers: [Option<u8>; 3]| unanimous("it", answers);
        assert_matches!(agreed([None, Some(7), Some(7)]), Ok(7));
        assert_matches!(agreed([None; 3]), Err(RollupAdmissionError::NoAnswer));
        assert_matches!(agreed([Some(7), Some(7), Some(8)]), Err(RollupAdmissionError::Disagreement { one: 1, other: 3, .. }));
        assert_matches!(agreed([None, Some(8), Some(7)]), Err(RollupAdmissionError::Disagreement { one: 2, other: 3, .. }));
    }

    #[test]
    fn a_schedule_is_refused_if_it_does_not_fit_l1_or_would_delay_every_release() {
        let passes = |(genesis_time, slot_duration)| {
            check_schedule(&Schedule { genesis_time, slot_duration, epoch_duration: 32, ethereum_slot_duration: 12 }, 1000)
                .is_ok()
        };
        assert_eq!([(0, 72), (1000, 12), (4600, 3600)].map(passes), [true; 3]);
        assert_eq!([(0, 70), (0, 3612), (4601, 72), (u64::MAX, 72), (0, u64::MAX)].map(passes), [false; 5]);
    }
}
