//! Records every duty that our attesters missed, with the reason as seen from this replica. This module never decides what may be
//! signed.
//!
//! A slot is evaluated once L1 has been read past its end. L1 provides the proposer and committee, the signing log shows what was
//! signed, and the archiver shows what reached L1. The reason comes from this process's own observations: who led during the
//! slot, whether L1 responded, and what the sequencer and publisher reported. A replica that was not the leader records which
//! replica was.
//!
//! After downtime, the skipped slots are evaluated an epoch at a time, with two L1 calls and one record per reason. Duties of
//! drop-in attesters are evaluated without an archiver, and only as far back as the log has records.

mod drop_in;
mod evaluation;
mod file;
mod monitor;
mod observation;
mod official;
mod review;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_archiver::{ArchiverView, SlotLookup};
use ollin_clock::{current_slot, slot_to_build};
use ollin_consensus::{Duty, DutyKind, RollupLog, SetupPhase, SigningLog};
use ollin_drop_in::PortActivity;
use ollin_l1::{EpochCommittee, L1, L1Block, L1Error, RetryBackoff};
use ollin_leader_policy::ChainHandles;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{Epoch, Slot};
use ollin_publisher::PublishReport;
use ollin_schema::view::{FitnessClass, LeadershipSection, MissReason, MissedDuties, MissedDuty};
use ollin_sequencer::SlotReport;
use ollin_validator::UnattestedSlot;
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;

use crate::streak::{ReviewSender, SecondOpinion, SlotAttesters, SlotReview, SlotTally};
pub(crate) use evaluation::json_name;
use evaluation::{FinishedSlot, missed_native_duties};
pub use file::read_missed;
use file::{MissedDutyFile, merge_by_reason};
use monitor::RecorderOutputs;
pub use monitor::{DutyFeeds, DutyMonitor, MissedFeed, directory_of_later_rollup};
use observation::{ClusterObservation, ObservationLog};
use review::{EmptySlotRules, review};

/// The interval at which the recorder of missed duties samples the replica's state and looks for finished slots.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The capacity of each channel on which the sequencer, the validator or the publisher reports its problems.
const REPORT_QUEUE_CAPACITY: usize = 64;
/// The number of recent slots that are checked for missed duties one by one. Older slots are checked an epoch at a time, because
/// the log may have dropped their records and its floor may have moved since.
const RECENT_SLOTS: u64 = 32;
/// The number of L1 slots to wait after a slot ends before checking it for missed duties. This leaves time for the slot's last L1
/// block and the publisher's final report.
const SETTLING_L1_SLOTS: u64 = 2;
/// The maximum age of the L1 head, in L1 slots. With an older head, L1 counts as not responding.
const STALE_L1_SLOTS: u64 = 4;
/// The time after its last request for which an official node counts as running. A node without duties still sends a cleanup
/// statement every 144 s by default, and this allows for one that is lost.
const OFFICIAL_NODE_TIMEOUT: Duration = Duration::from_secs(300);

/// The channels on which the sequencer, the validator and the publisher report problems to the recorder of missed duties.
pub struct MissReporters {
    pub sequencer: mpsc::Sender<SlotReport>,
    pub validator: mpsc::Sender<UnattestedSlot>,
    pub publisher: mpsc::Sender<PublishReport>,
}

/// The data sources that the recorder of missed duties reads.
#[derive(Clone)]
pub struct RecorderSources {
    pub log: SigningLog,
    /// The handles for reading each slot's proposer and committee, the checkpoints on L1, and this replica's keys.
    pub chain: ChainHandles,
    /// The leadership status, which includes this replica's fitness to lead.
    pub leadership: watch::Receiver<LeadershipSection>,
    /// The recent requests of official nodes, or `None` if this replica has no port for them.
    pub official_nodes: Option<PortActivity>,
    /// True if the settings make the sequencer, or the official nodes, propose a checkpoint even without transactions.
    pub builds_if_empty: bool,
}

/// A task that detects and records the duties missed on one rollup.
struct MissedDutyRecorder {
    sources: RecorderSources,
    /// The part of the signing log that belongs to the rollup of `sources.chain`.
    rollup: RollupLog,
    file: MissedDutyFile,
    seen: ObservationLog,
    sequencer: mpsc::Receiver<SlotReport>,
    validator: mpsc::Receiver<UnattestedSlot>,
    publisher: mpsc::Receiver<PublishReport>,
    feed: watch::Sender<BTreeMap<Address, Arc<MissedDuties>>>,
    /// Our recent slots whose checkpoint is on L1, each with the record to write if a reorg removes the checkpoint.
    landed: BTreeMap<Slot, MissedDuty>,
    /// The hash of the newest checkpoint on L1 at the last check for reorgs. The check is skipped while this hash stays the same.
    compared: Option<ollin_protocol::field::Fr>,
    /// The next slot to check for missed duties, or `None` until the cluster is open.
    next: Option<Slot>,
    /// The slot that was being built when this process started. Only later slots count as missed in a row, so that a restart ends
    /// the warning.
    started_in: Option<Slot>,
    reviews: ReviewSender,
    /// The committee of the last slot that was checked for the duties of official nodes.
    committee: Option<EpochCommittee>,
    /// The last epoch whose escape hatch was read, and whether it was open.
    escape_hatch: Option<(Epoch, bool)>,
    backoff: RetryBackoff,
}

impl MissedDutyRecorder {
    /// Opens the file of missed duties in `directory`. Returns the recorder, and the channels for reporting to it.
    fn open(
        sources: RecorderSources,
        rollup: RollupLog,
        directory: &Path,
        RecorderOutputs { feed, reviews }: RecorderOutputs,
    ) -> anyhow::Result<(Self, MissReporters)> {
        let book = MissedDutyFile::open(directory)?;
        let next = book.until().and_then(Slot::next);
        let (to_sequencer, sequencer) = mpsc::channel(REPORT_QUEUE_CAPACITY);
        let (to_validator, validator) = mpsc::channel(REPORT_QUEUE_CAPACITY);
        let (to_publisher, publisher) = mpsc::channel(REPORT_QUEUE_CAPACITY);
        let started_in = slot_to_build(&sources.chain.rollup.schedule());
        let recorder = Self {
            backoff: RetryBackoff::new(&sources.chain.rollup.schedule()),
            sources,
            rollup,
            file: book,
            seen: ObservationLog::default(),
            sequencer,
            validator,
            publisher,
            feed,
            landed: BTreeMap::new(),
            compared: None,
            next,
            started_in,
            reviews,
            committee: None,
            escape_hatch: None,
        };
        let reporters = MissReporters { sequencer: to_sequencer, validator: to_validator, publisher: to_publisher };
        recorder.publish();
        Ok((recorder, reporters))
    }

    /// Records missed duties until the file cannot be written.
    async fn run(mut self) -> anyhow::Result<()> {
        let mut tick = tokio::time::interval(POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                Some(report) = self.sequencer.recv() => self.seen.sequencer(report),
                Some(report) = self.validator.recv() => self.seen.validator(report),
                Some(report) = self.publisher.recv() => self.seen.publisher(report),
                _ = tick.tick() => {
                    let archiver = self.sources.chain.archiver.as_ref().map(|archiver| archiver.view().borrow().clone());
                    self.observe(archiver.as_deref());
                    self.record_reorged()?;
                    if self.backoff.is_over() && let Err(error) = self.evaluate_next(archiver.as_deref()).await? {
                        self.backoff.record_failure();
                        tracing::debug!(%error, "cannot check a slot for missed duties yet, will retry");
                    }
                }
            }
        }
    }

    fn observe(&mut self, archiver: Option<&ArchiverView>) {
        let (schedule, now) = (self.sources.chain.rollup.schedule(), ollin_clock::now().as_secs());
        let view = self.sources.log.view();
        let stale = |timestamp: u64| now > timestamp.saturating_add(STALE_L1_SLOTS * schedule.ethereum_slot_duration);
        // Count this replica as the leader only while a quorum responds to it.
        let acts = self.sources.log.role().borrow().active_term().is_some();
        let look = ClusterObservation {
            leader: view.leader.filter(|leader| *leader != view.replica || acts),
            unfit: self.unfit(),
            halted: view.halted,
            exceeded_ceiling: self.sources.official_nodes.as_ref().and_then(PortActivity::ceiling_that_stops_all_nodes),
            open: view.phase == SetupPhase::Open,
            l1_answers: archiver.is_none_or(|archiver| archiver.fault.is_none())
                && self.sources.chain.head.latest().is_some_and(|head| !stale(head.timestamp)),
        };
        // Work on a slot starts one L1 slot early, so an observation can apply to two slots.
        let slots = [current_slot(&schedule), slot_to_build(&schedule)];
        let slots: BTreeSet<Slot> = slots.into_iter().flatten().collect();
        if self.next.is_none() && look.open {
            // Skip the slots that began before the cluster was open, and those up to the floor that it was created with. The
            // cluster was not responsible for them.
            let floor = self.rollup.view().and_then(|rollup| rollup.floor);
            self.next = slots.last().and_then(|slot| floor.map_or(*slot, |floor| floor.max(*slot)).next());
        }
        for slot in slots {
            self.seen.observe(slot, &look);
        }
    }

    /// Returns the reasons why this replica is unable to lead, or `None` if it is not rated as unable.
    fn unfit(&self) -> Option<String> {
        let section = self.sources.leadership.borrow();
        let own = section.replicas.iter().find(|replica| replica.id == self.sources.log.replica())?;
        (own.class == Some(FitnessClass::Unable)).then(|| own.reasons.join("; "))
    }

    /// Evaluates the next slot, once it is over and L1 has been read past its end. A slot far in the past is evaluated together
    /// with the rest of its epoch.
    async fn evaluate_next(&mut self, archiver: Option<&ArchiverView>) -> anyhow::Result<Result<(), L1Error>> {
        let (Some(next), schedule) = (self.next, self.sources.chain.rollup.schedule()) else { return Ok(Ok(())) };
        let Some(head) = self.sources.chain.head.latest() else { return Ok(Ok(())) };
        let Some(current) = current_slot(&schedule) else { return Ok(Ok(())) };
        let alone_from = current.saturating_sub(RECENT_SLOTS);
        let last = stretch_end(&schedule, next, alone_from);
        let settled = schedule.slot_end(last).saturating_add(SETTLING_L1_SLOTS * schedule.ethereum_slot_duration);
        let read_to = match archiver {
            Some(archiver) => archiver.synced_at.filter(|_| archiver.fault.is_none()).map(|head| head.timestamp),
            None => Some(head.timestamp),
        };
        if ollin_clock::now().as_secs() < settled || read_to < Some(schedule.slot_end(last)) || !self.knows_official_duties() {
            return Ok(Ok(()));
        }
        let missed = match self.evaluate_range(next..=last, alone_from, head).await {
            Ok(missed) => missed,
            Err(error) => return Ok(Err(error)),
        };
        self.backoff.reset();
        self.record(next..=last, missed)?;
        // Nodes of versions 5 and 6 have built the next slot during the last one.
        self.seen.forget(last.saturating_sub(1));
        self.next = last.next();
        Ok(Ok(()))
    }

    /// Checks whether this replica is up to date enough to evaluate the duties of official nodes. Their requests are known only
    /// from the log, so a replica that is cut off or catching up must wait.
    fn knows_official_duties(&self) -> bool {
        let view = self.sources.log.view();
        view.family.is_none()
            || (self.sources.log.drop_in().time_since_leader_contact().is_some() && view.applied >= view.committed)
    }

    /// Returns the duties missed in `slots`. `alone_from` is the first slot that is recent enough to be checked on its own, so
    /// `slots` is either one such slot or a range of older slots.
    async fn evaluate_range(
        &mut self,
        slots: RangeInclusive<Slot>,
        alone_from: Slot,
        head: L1Block,
    ) -> Result<Vec<MissedDuty>, L1Error> {
        let (first, family, chain) = (*slots.start(), self.sources.log.drop_in().family(), self.sources.chain.clone());
        let watermark = self.rollup.view().and_then(|rollup| rollup.watermark);
        let (mut official, mut last_facts) = (Vec::new(), None);
        for slot in (first.get()..=slots.end().get()).map(Slot::new).filter(|slot| family.is_some() && watermark < Some(*slot)) {
            let (facts, missed) = self.evaluate_drop_in(slot, head).await?;
            official.extend(missed);
            last_facts = Some(facts);
        }
        let native = match chain.l1.get().cloned().filter(|_| chain.archiver.is_some()) {
            Some(l1) if first >= alone_from => {
                let facts = self.read_native_slot(&l1, first).await?;
                let missed = missed_native_duties(&facts);
                last_facts = Some(facts);
                missed
            }
            Some(l1) => self.evaluate_old_slots(&l1, slots).await?,
            None => Vec::new(),
        };
        let missed = [native, merge_by_reason(official)].concat();
        if let Some(facts) = last_facts.filter(|_| first >= alone_from) {
            self.review_slot(&facts, &missed).await;
        }
        Ok(missed)
    }

    /// Submits a recent slot to the count of duties missed in a row.
    async fn review_slot(&mut self, facts: &FinishedSlot, missed: &[MissedDuty]) {
        let nodes = self.sources.official_nodes.as_ref().map(|activity| activity.snapshot().nodes).unwrap_or_default();
        let hears_official_node = nodes.iter().any(|node| node.ago < OFFICIAL_NODE_TIMEOUT);
        let mut review =
            review(facts, missed, EmptySlotRules { builds_if_empty: self.sources.builds_if_empty, hears_official_node });
        if review.tally.reason().is_some() && self.is_hatch_open(facts.slot).await {
            (review.tally, review.second_opinion) = (SlotTally::default(), SecondOpinion::Nobody);
        }
        if review.tally == SlotTally::default() && self.is_retired(facts) {
            self.reviews.end_streak();
        }
        self.count(review);
    }

    /// Checks whether the cluster serves a newer rollup, and none of its attesters is on this rollup's committee. No later success
    /// may ever end a streak of missed duties on such a rollup.
    fn is_retired(&self, facts: &FinishedSlot) -> bool {
        let ChainHandles { rollup, rollups, .. } = &self.sources.chain;
        rollups.all().iter().any(|other| other.schedule().genesis_time > rollup.schedule().genesis_time)
            && !facts.committee.iter().any(|member| facts.attester_states.contains_key(member))
    }

    fn count(&self, review: SlotReview) {
        if Some(review.slot) > self.started_in {
            self.reviews.send(review, self.sources.chain.rollup.schedule().epoch_duration);
        }
    }

    /// Checks whether the rollup's escape hatch is open in `slot`, in which case the committee owes nothing. The hatch counts as
    /// closed if L1 cannot tell.
    async fn is_hatch_open(&mut self, slot: Slot) -> bool {
        let ChainHandles { rollup, head, .. } = &self.sources.chain;
        let Some(head) = head.latest() else { return false };
        let epoch = rollup.schedule().epoch_of(slot);
        if self.escape_hatch.is_none_or(|(known, _)| known != epoch) {
            self.escape_hatch = rollup.escape_hatch_open(head.hash, epoch).await.ok().map(|is_open| (epoch, is_open));
        }
        self.escape_hatch == Some((epoch, true))
    }

    /// Collects the facts of a recent slot. If its checkpoint is ours and on L1, the slot is watched for reorgs from now on.
    async fn read_native_slot(&mut self, l1: &L1, slot: Slot) -> Result<FinishedSlot, L1Error> {
        let facts = self.facts(slot, l1.proposer(slot).await?, l1.committee(slot).await?);
        if facts.signers.is_some()
            && let Some(duty) = facts.lost_to_reorg()
        {
            self.landed.insert(slot, duty);
        }
        Ok(facts)
    }

    /// Returns the duties missed in a range of old slots within one epoch.
    async fn evaluate_old_slots(&self, l1: &L1, slots: RangeInclusive<Slot>) -> Result<Vec<MissedDuty>, L1Error> {
        let epoch = match l1.past_epoch(l1.schedule().epoch_of(*slots.start())).await {
            // A retry would revert in the same way, so skip these slots.
            Err(error) if error.revert().is_some() => {
                tracing::warn!(from = %slots.start(), to = %slots.end(), %error, "cannot read the proposers and committee of these slots from L1");
                return Ok(Vec::new());
            }
            epoch => epoch?,
        };
        let slots = (slots.start().get()..=slots.end().get()).map(Slot::new);
        Ok(merge_by_reason(slots.flat_map(|slot| {
            let facts = self.facts(slot, epoch.proposer(slot), epoch.committee.clone());
            // Ignore the current floor and closed slot, which may have moved since. Only observations from that time can explain
            // the miss.
            missed_native_duties(&FinishedSlot { floor: None, closed: None, ..facts })
        })))
    }

    fn facts(&self, slot: Slot, proposer: Option<Address>, committee: Vec<Address>) -> FinishedSlot {
        let RecorderSources { log, chain: ChainHandles { keystore, archiver, peers, .. }, .. } = &self.sources;
        let view = self.rollup.view();
        let in_slot = archiver.as_ref().and_then(|archiver| archiver.checkpoint_in(slot).ok()).unwrap_or(SlotLookup::Nothing);
        let seen = self.seen.of(slot);
        // An earlier leader's failure proves nothing, because its successor may have signed the attestation.
        let members = committee.iter().filter(|_| seen.leaders.last() == Some(&log.replica()));
        let failure = |attester| keystore.signing_failure(&Duty { slot, kind: DutyKind::Attestation, attester });
        let unsigned = members.filter_map(|member| Some((*member, failure(*member)?))).collect();
        FinishedSlot {
            slot,
            replica: log.replica(),
            proposer,
            committee,
            keys: keystore.attesters().map(|entry| entry.address).collect(),
            attester_states: self.rollup.attesters().into_iter().collect(),
            floor: view.and_then(|view| view.floor),
            closed: view.and_then(|view| view.closed),
            bound: self.rollup.duties_in_slot(slot).into_iter().collect(),
            unsigned,
            is_pruned: in_slot == SlotLookup::Pruned,
            is_forgotten: view.is_some_and(|view| view.watermark >= Some(slot)),
            signers: signers(in_slot),
            has_p2p: peers.is_some(),
            seen,
        }
    }

    /// Records a missed duty for each of our checkpoints that a reorg has removed from L1.
    fn record_reorged(&mut self) -> anyhow::Result<()> {
        let Some(archiver) = &self.sources.chain.archiver else { return Ok(()) };
        let tip = Some(archiver.view().borrow().tips.checkpointed.checkpoint_hash);
        if self.compared == tip {
            return Ok(());
        }
        self.compared = tip;
        let is_gone = |slot: &Slot| archiver.checkpoint_in(*slot).is_ok_and(|in_slot| in_slot == SlotLookup::Nothing);
        let gone: Vec<Slot> = self.landed.keys().copied().filter(is_gone).collect();
        let latest = gone.last().copied();
        for slot in gone {
            if let Some(duty) = self.landed.remove(&slot) {
                // One reorg counts as one miss, however many checkpoints it has removed.
                if Some(slot) == latest {
                    let tally = SlotTally::missed_proposal(duty.reason);
                    let attesters = SlotAttesters { proposer: duty.attesters.first().copied(), ..SlotAttesters::default() };
                    self.count(SlotReview { slot, tally, attesters, second_opinion: SecondOpinion::Nobody });
                }
                self.record(slot..=slot, vec![duty])?;
            }
        }
        let keep = usize::try_from(RECENT_SLOTS).unwrap_or(usize::MAX);
        while self.landed.len() > keep {
            self.landed.pop_first();
        }
        Ok(())
    }

    fn record(&mut self, slots: RangeInclusive<Slot>, missed: Vec<MissedDuty>) -> anyhow::Result<()> {
        let rollup = self.sources.chain.rollup.rollup().address;
        for duty in &missed {
            let MissedDuty { slot, kind, attesters, count, reason, detail, .. } = duty;
            if [MissReason::LedElsewhere, MissReason::NothingToBuild].contains(reason) {
                tracing::debug!(%slot, kind = json_name(kind), reason = json_name(reason), detail, "duty missed");
            } else {
                tracing::warn!(%slot, kind = json_name(kind), attesters = attesters.len(), reason = json_name(reason), detail, %rollup, "duty missed");
            }
            metrics::counter!("ollin_duties_missed_total", "reason" => json_name(*reason)).increment(*count);
        }
        self.file.record(slots, missed)?;
        self.publish();
        Ok(())
    }

    fn publish(&self) {
        let missed = Arc::new(self.file.view(self.sources.log.replica()));
        self.feed.send_modify(|all| drop(all.insert(self.sources.chain.rollup.rollup().address, missed)));
    }
}

/// Returns the end of the range of slots, starting at `next`, that is checked for missed duties in one step. Slots from
/// `alone_from` on are recent and are checked singly. Older slots are checked up to the end of their epoch, but never together
/// with a recent slot.
fn stretch_end(schedule: &Schedule, next: Slot, alone_from: Slot) -> Slot {
    let epoch_end = schedule.epoch_start(schedule.epoch_of(next).saturating_add(1)).saturating_sub(1);
    next.max(epoch_end.min(alone_from.saturating_sub(1)))
}

/// Returns the signers of the slot's checkpoint, or `None` if the slot has no checkpoint.
fn signers(in_slot: SlotLookup) -> Option<Vec<Address>> {
    match in_slot {
        SlotLookup::Checkpoint(checkpoint) => Some(checkpoint.signers),
        SlotLookup::Nothing | SlotLookup::Pruned => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slot_is_evaluated_once_and_old_slots_are_batched_by_epoch() {
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let (current, alone_from) = (Slot::new(10_000), Slot::new(10_000 - RECENT_SLOTS));
        let (mut next, mut steps, mut alone) = (Slot::new(1_007), 0, 0);
        while next <= current {
            let last = stretch_end(&schedule, next, alone_from);
            assert!(last >= next && schedule.epoch_of(last) == schedule.epoch_of(next));
            steps += 1;
            alone += u64::from(next >= alone_from);
            assert!(next < alone_from || last == next);
            next = last.saturating_add(1);
        }
        assert_eq!(next, Slot::new(10_001), "none is left out");
        assert!(steps < 9_000 / 32 + 40, "{steps} looks at L1");
        assert_eq!(alone, RECENT_SLOTS + 1, "the present one too");
    }
}
