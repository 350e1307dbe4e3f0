//! Every duty of ours that was missed, with its reason, as this replica saw it.
//!
//! A slot is judged once L1 is read past its end: whose turn it was comes from L1, what was signed from the log, what landed from the
//! archiver, and what stood in the way from this process: who led in the slot, how L1 answered, what sequencer and publisher said.
//! A replica that did not lead says who did. Nothing here decides what may be signed.
//!
//! After an absence every slot of it is judged all the same, an epoch at a time: two calls of L1, and one record for each reason.
//! The duties of drop-in attesters are judged without an archiver, and only as far back as the log remembers them.

mod book;
mod judge;
mod official;
mod seen;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_archiver::{ArchiverView, InSlot};
use ollin_clock::{current_slot, slot_to_build};
use ollin_consensus::{DutyKind, Phase, SigningLog};
use ollin_l1::{L1, L1Error};
use ollin_lead::Chain;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_publisher::PublishReport;
use ollin_rpc::view::{FitnessWord, LeadershipSection, MissReason, MissedDuties, MissedDuty};
use ollin_sequencer::SlotReport;
use ollin_validator::Unattested;
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

pub use book::read_missed;
use book::{Book, folded};
use judge::{SlotFacts, judge};
use seen::{Look, Seen};

/// How often this replica looks.
const EVERY: Duration = Duration::from_millis(250);
/// Reports that may wait.
const REPORTS: usize = 64;
/// Slots further back than this are judged by the epoch: the log may have forgotten them, and its lines have moved on since.
const JUDGED_ALONE: u64 = 32;
/// L1 slots after a slot's end before it is judged: its last block and the publisher's own verdict.
const SETTLING_L1_SLOTS: u64 = 2;
/// A head that is older than so many L1 slots counts as no answer.
const STALE_L1_SLOTS: u64 = 4;

/// What is recorded so far.
pub type MissedFeed = watch::Receiver<Arc<MissedDuties>>;

/// The record of a replica that has no duties.
pub fn nothing(replica: ReplicaId) -> MissedFeed {
    watch::channel(Arc::new(MissedDuties { replica, since: None, until: None, missed: Vec::new() })).1
}

/// Where the sequencer, the validator and the publisher tell what stood in their way.
pub struct Reports {
    /// For the sequencer.
    pub sequencer: mpsc::Sender<SlotReport>,
    /// For the validator.
    pub validator: mpsc::Sender<Unattested>,
    /// For the publisher.
    pub publisher: mpsc::Sender<PublishReport>,
}

/// What is read.
pub struct Sources {
    /// What was bound.
    pub log: SigningLog,
    /// Whose turn a slot was, what has landed, and which keys are here.
    pub chain: Chain,
    /// How fit the leader was.
    pub leadership: watch::Receiver<LeadershipSection>,
}

/// The recorder of one replica.
pub struct Recorder {
    sources: Sources,
    book: Book,
    seen: Seen,
    sequencer: mpsc::Receiver<SlotReport>,
    validator: mpsc::Receiver<Unattested>,
    publisher: mpsc::Receiver<PublishReport>,
    feed: watch::Sender<Arc<MissedDuties>>,
    /// Slots of ours that have landed, as long as a reorg may take them back.
    landed: BTreeMap<Slot, MissedDuty>,
    /// The tip that `landed` was last compared with.
    compared: Option<ollin_protocol::field::Fr>,
    /// The next slot to judge; none before the cluster is open.
    next: Option<Slot>,
}

impl Recorder {
    /// Opens the record in `data_directory`.
    ///
    /// # Errors
    /// If it cannot be read or written.
    pub fn open(sources: Sources, data_directory: &Path) -> anyhow::Result<(Self, Reports, MissedFeed)> {
        let book = Book::open(data_directory)?;
        let next = book.until().and_then(Slot::next);
        let (to_sequencer, sequencer) = mpsc::channel(REPORTS);
        let (to_validator, validator) = mpsc::channel(REPORTS);
        let (to_publisher, publisher) = mpsc::channel(REPORTS);
        let (feed, view) = watch::channel(Arc::new(book.view(sources.log.replica())));
        let recorder = Self {
            sources,
            book,
            seen: Seen::default(),
            sequencer,
            validator,
            publisher,
            feed,
            landed: BTreeMap::new(),
            compared: None,
            next,
        };
        Ok((recorder, Reports { sequencer: to_sequencer, validator: to_validator, publisher: to_publisher }, view))
    }

    /// Records until `shutdown`.
    ///
    /// # Errors
    /// If the record cannot be written.
    pub async fn run(mut self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let mut tick = tokio::time::interval(EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return Ok(()),
                Some(report) = self.sequencer.recv() => self.seen.sequencer(report),
                Some(report) = self.validator.recv() => self.seen.validator(report),
                Some(report) = self.publisher.recv() => self.seen.publisher(report),
                _ = tick.tick() => {
                    let archiver = self.sources.chain.archiver.as_ref().map(|archiver| archiver.view().borrow().clone());
                    self.look(archiver.as_deref());
                    self.taken_back()?;
                    if let Err(error) = self.judge_next(archiver.as_deref()).await? {
                        tracing::debug!(%error, "a slot is judged later");
                    }
                }
            }
        }
    }

    fn look(&mut self, archiver: Option<&ArchiverView>) {
        let (schedule, now) = (self.sources.chain.outline.schedule(), ollin_clock::now().as_secs());
        let view = self.sources.log.view();
        let stale = |timestamp: u64| now > timestamp.saturating_add(STALE_L1_SLOTS * schedule.ethereum_slot_duration);
        // A leader that no quorum answers leads nobody.
        let acts = self.sources.log.role().borrow().active_term().is_some();
        let look = Look {
            leader: view.leader.filter(|leader| *leader != view.replica || acts),
            unfit: self.unfit(),
            halted: view.halted,
            open: view.phase == Phase::Open,
            l1_answers: archiver.is_none_or(|archiver| archiver.fault.is_none())
                && self.sources.chain.head.latest().is_some_and(|head| !stale(head.timestamp)),
        };
        // A slot is worked from one L1 slot before it.
        let slots = [current_slot(&schedule), slot_to_build(&schedule)];
        let slots: BTreeSet<Slot> = slots.into_iter().flatten().collect();
        if self.next.is_none() && look.open {
            // Slots that had begun before the cluster was open were never its own.
            self.next = slots.last().and_then(|slot| slot.next());
        }
        for slot in slots {
            self.seen.look(slot, &look);
        }
    }

    /// What makes this replica unable to lead, if something does.
    fn unfit(&self) -> Option<String> {
        let section = self.sources.leadership.borrow();
        let own = section.replicas.iter().find(|replica| replica.id == self.sources.log.replica())?;
        (own.class == Some(FitnessWord::Unable)).then(|| own.reasons.join("; "))
    }

    /// Judges the next slot, or, far back, the rest of its epoch, if it is over and L1 read past its end.
    async fn judge_next(&mut self, archiver: Option<&ArchiverView>) -> anyhow::Result<Result<(), L1Error>> {
        let (Some(next), schedule) = (self.next, self.sources.chain.outline.schedule()) else { return Ok(Ok(())) };
        let Some(current) = current_slot(&schedule) else { return Ok(Ok(())) };
        let alone_from = current.saturating_sub(JUDGED_ALONE);
        let last = stretch_end(&schedule, next, alone_from);
        let settled = schedule.slot_end(last).saturating_add(SETTLING_L1_SLOTS * schedule.ethereum_slot_duration);
        let read_to = match archiver {
            Some(archiver) => archiver.synced_at.filter(|_| archiver.fault.is_none()).map(|head| head.timestamp),
            None => self.sources.chain.head.latest().map(|head| head.timestamp),
        };
        if ollin_clock::now().as_secs() < settled || read_to < Some(schedule.slot_end(last)) || !self.knows_official_duties() {
            return Ok(Ok(()));
        }
        let missed = match self.judge_all(next..=last, alone_from).await {
            Ok(missed) => missed,
            Err(error) => return Ok(Err(error)),
        };
        self.record(next..=last, missed)?;
        self.seen.forget(last);
        self.next = last.next();
        Ok(Ok(()))
    }

    /// What official nodes have asked for is known from the log alone, so a replica that is cut off or catching up must not judge it.
    fn knows_official_duties(&self) -> bool {
        let view = self.sources.log.view();
        view.family.is_none() || (self.sources.log.drop_in().led().is_some() && view.applied >= view.committed)
    }

    /// One slot from `alone_from` on, or a stretch of those before it.
    async fn judge_all(&mut self, slots: RangeInclusive<Slot>, alone_from: Slot) -> Result<Vec<MissedDuty>, L1Error> {
        let (first, view, chain) = (*slots.start(), self.sources.log.view(), self.sources.chain.clone());
        let mut official = Vec::new();
        for slot in
            (first.get()..=slots.end().get()).map(Slot::new).filter(|slot| view.family.is_some() && view.watermark < Some(*slot))
        {
            official.extend(self.judge_official(slot).await?);
        }
        let native = match chain.l1.filter(|_| chain.archiver.is_some()) {
            Some(l1) if first >= alone_from => self.judge_slot(&l1, first).await?,
            Some(l1) => self.judge_stretch(&l1, slots).await?,
            None => Vec::new(),
        };
        Ok([native, folded(official)].concat())
    }

    async fn judge_official(&self, slot: Slot) -> Result<Vec<MissedDuty>, L1Error> {
        let Sources { log, chain: Chain { outline, head, .. }, .. } = &self.sources;
        let (proposer, committee) = match outline.turn(slot).await {
            Err(error) if error.is_contracts_refusal() => {
                tracing::warn!(%slot, %error, "L1 does not tell whose duties the slot had");
                (None, Vec::new())
            }
            turn => turn?,
        };
        let facts = self.facts(slot, proposer, committee);
        let mut missed = official::unsigned(&facts, |duty| log.drop_in().record(duty));
        missed.extend(official::unasked(&facts, DutyKind::CheckpointProposal, facts.proposer.as_slice()));
        let unattested = official::unasked(&facts, DutyKind::Attestation, &facts.committee);
        // Without a checkpoint there may have been nothing to attest to. L1 is asked only where that matters.
        if let Some(head) = head.latest().filter(|_| !unattested.is_empty()) {
            match outline.has_grown_in(slot, &head).await {
                Ok(true) => missed.extend(unattested),
                Ok(false) => {}
                Err(error @ L1Error::Unreachable(_)) => return Err(error),
                Err(error) => tracing::warn!(%slot, %error, "L1 does not tell whether the slot had a checkpoint to attest to"),
            }
        }
        Ok(missed)
    }

    async fn judge_slot(&mut self, l1: &L1, slot: Slot) -> Result<Vec<MissedDuty>, L1Error> {
        let facts = self.facts(slot, l1.proposer(slot).await?, l1.committee(slot).await?);
        if facts.signers.is_some()
            && let Some(duty) = facts.lost_to_reorg()
        {
            self.landed.insert(slot, duty);
        }
        Ok(judge(&facts))
    }

    /// Judges slots of one epoch that are long over.
    async fn judge_stretch(&self, l1: &L1, slots: RangeInclusive<Slot>) -> Result<Vec<MissedDuty>, L1Error> {
        let epoch = match l1.past_epoch(l1.schedule().epoch_of(*slots.start())).await {
            // It will say the same the next time.
            Err(error) if error.revert().is_some() => {
                tracing::warn!(from = %slots.start(), to = %slots.end(), %error, "L1 does not tell whose duties these slots were");
                return Ok(Vec::new());
            }
            epoch => epoch?,
        };
        let slots = (slots.start().get()..=slots.end().get()).map(Slot::new);
        Ok(folded(slots.flat_map(|slot| {
            let facts = self.facts(slot, epoch.proposer(slot), epoch.committee.clone());
            // Floor and closed slots are those of now: what stood in the way then is what was seen then.
            judge(&SlotFacts { floor: None, closed: None, ..facts })
        })))
    }

    fn facts(&self, slot: Slot, proposer: Option<Address>, committee: Vec<Address>) -> SlotFacts {
        let Sources { log, chain: Chain { keystore, archiver, peers, .. }, .. } = &self.sources;
        let view = log.view();
        let in_slot = archiver.as_ref().and_then(|archiver| archiver.checkpoint_in(slot).ok()).unwrap_or(InSlot::Nothing);
        SlotFacts {
            slot,
            replica: log.replica(),
            proposer,
            committee,
            keys: keystore.attesters().map(|entry| entry.address).collect(),
            standings: log.attesters().into_iter().collect(),
            floor: view.floor,
            closed: log.closed(),
            bound: log.duties_in_slot(slot).into_iter().collect(),
            is_pruned: in_slot == InSlot::Pruned,
            is_forgotten: view.watermark >= Some(slot),
            signers: signers(in_slot),
            has_p2p: peers.is_some(),
            seen: self.seen.of(slot),
        }
    }

    /// Slots of ours that had landed and that L1 holds no more.
    fn taken_back(&mut self) -> anyhow::Result<()> {
        let Some(archiver) = &self.sources.chain.archiver else { return Ok(()) };
        let tip = Some(archiver.view().borrow().tips.checkpointed.checkpoint_hash);
        if self.compared == tip {
            return Ok(());
        }
        self.compared = tip;
        let is_gone = |slot: &Slot| archiver.checkpoint_in(*slot).is_ok_and(|in_slot| in_slot == InSlot::Nothing);
        let gone: Vec<Slot> = self.landed.keys().copied().filter(is_gone).collect();
        for slot in gone {
            if let Some(duty) = self.landed.remove(&slot) {
                self.record(slot..=slot, vec![duty])?;
            }
        }
        let keep = usize::try_from(JUDGED_ALONE).unwrap_or(usize::MAX);
        while self.landed.len() > keep {
            self.landed.pop_first();
        }
        Ok(())
    }

    fn record(&mut self, slots: RangeInclusive<Slot>, missed: Vec<MissedDuty>) -> anyhow::Result<()> {
        for duty in &missed {
            let MissedDuty { slot, kind, attesters, count, reason, detail, .. } = duty;
            if *reason == MissReason::LedElsewhere {
                tracing::debug!(%slot, ?kind, ?reason, detail, "duty missed");
            } else {
                tracing::warn!(%slot, ?kind, attesters = attesters.len(), ?reason, detail, "duty missed");
            }
            metrics::counter!("ollin_duties_missed_total", "reason" => judge::word(*reason)).increment(*count);
        }
        self.book.record(slots, missed)?;
        self.feed.send_replace(Arc::new(self.book.view(self.sources.log.replica())));
        Ok(())
    }
}

/// The last of the slots that are judged with `next`: itself, or the end of its epoch as far as that lies before `alone_from`.
fn stretch_end(schedule: &Schedule, next: Slot, alone_from: Slot) -> Slot {
    let epoch_end = schedule.epoch_start(schedule.epoch_of(next).saturating_add(1)).saturating_sub(1);
    next.max(epoch_end.min(alone_from.saturating_sub(1)))
}

/// Who signed the slot's checkpoint, if there is one.
fn signers(in_slot: InSlot) -> Option<Vec<Address>> {
    match in_slot {
        InSlot::Checkpoint(checkpoint) => Some(checkpoint.signers),
        InSlot::Nothing | InSlot::Pruned => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_slot_is_judged_once_and_a_long_absence_by_the_epoch() {
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let (current, alone_from) = (Slot::new(10_000), Slot::new(10_000 - JUDGED_ALONE));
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
        assert_eq!(alone, JUDGED_ALONE + 1, "the present one too");
    }
}
