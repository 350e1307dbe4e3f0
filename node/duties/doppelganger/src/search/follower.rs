//! The task that fills one rollup's record of recent signers, and then follows L1 with it.
//!
//! Each update reads the rollup's tip at L1's newest block, and the events since a block at which the tip is known. It reads the
//! signers of each proposal that the record lacks. Only if the events explain the tip does the record cover the new blocks.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ollin_l1::{CheckpointProposed, FoundEvents, L1, L1Block, L1Error, LogCheck, PendingTip, TipChange};
use ollin_protocol::units::Slot;
use ollin_schema::view::SearchProgress;
use tokio::time::{Instant, sleep};

use super::connect::connect;
use super::{SearchedRollup, SignerSearch, UpdateRequests};
use crate::checkpoint::Checkpoint;
use crate::completeness::explains_tip;
use crate::recent_use::Uncertainty;
use crate::record::{CheckpointSigners, RECENT_SLOTS, first_slot, lag};

/// The interval between checks whether a rollup whose release could not be searched can be searched now.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(60);
/// The shortest and the longest pause between the reading of two checkpoints, each of which takes up to two requests.
const READ_PAUSE_MIN: Duration = Duration::from_millis(100);
const READ_PAUSE_MAX: Duration = Duration::from_millis(800);
/// The time from which the reading of a checkpoint counts as slow. A request that has met a rate limit takes at least this long.
const SLOW_READ: Duration = Duration::from_secs(1);
/// The number of slots whose events are read again with each update. Missing events that cancel each other, such as a proposal
/// and its invalidation, are then found if they arrive late.
const REREAD_SLOTS: u64 = 2;
/// The number of L1 blocks before the head whose state every endpoint is expected to have. Full nodes keep 128.
const RECENT_STATE_BLOCKS: u64 = 8;
/// The number of slots that the record keeps beyond those that are asked for, because the verified time may trail L1's.
const SPARE_SLOTS: u64 = 2;
/// The number of updates in a row whose events do not explain the tip, after which a request gets that as its answer. An endpoint
/// may have a new block a moment before the block's logs.
const UNEXPLAINED_UPDATES: u32 = 3;
/// The time for which the record keeps more than [`RECENT_SLOTS`] after a request for them, so that a command can be repeated.
const LONGER_SPAN_LIFETIME: Duration = Duration::from_secs(600);

pub(super) struct RecordFollower {
    rollup: Arc<SearchedRollup>,
    search: SignerSearch,
    l1: Option<L1>,
    /// The L1 blocks of the latest complete updates, oldest first, each with the rollup's tip at that block.
    known_tips: VecDeque<(L1Block, PendingTip)>,
    /// The block and the tip of the latest complete update. If the tip has advanced without an event, they are those from
    /// before that. Unlike `known_tips`, they stay when the record is filled again.
    last_tip: Option<(L1Block, PendingTip)>,
    /// The number of updates in a row whose events have not explained the tip.
    unexplained: u32,
    /// True if the latest update was complete and recent.
    is_current: bool,
    /// True if L1 has failed in the latest update.
    is_failing: bool,
    read_pause: Duration,
}

/// The outcome of an update in which L1 has answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpdateOutcome {
    Complete,
    /// The update is complete, but took so long that its newest block is no longer recent.
    Outdated,
    Incomplete(Uncertainty),
    Unsearchable,
}

impl RecordFollower {
    /// Updates the record once a slot and on each request, forever.
    pub(super) async fn run(rollup: Arc<SearchedRollup>, search: SignerSearch) -> ! {
        let mut ticker = rollup.l1.slot_ticker();
        let mut requests = rollup.requests.subscribe();
        let mut follower = Self {
            rollup,
            search,
            l1: None,
            known_tips: VecDeque::new(),
            last_tip: None,
            unexplained: 0,
            is_current: false,
            is_failing: false,
            read_pause: READ_PAUSE_MIN,
        };
        loop {
            let requested = *requests.borrow_and_update();
            let outcome = follower.update(requested).await;
            follower.publish(&outcome, requested.count);
            follower.is_current = matches!(outcome, Ok(UpdateOutcome::Complete));
            follower.is_failing = outcome.is_err();
            let pause = async {
                match outcome {
                    Ok(UpdateOutcome::Complete) => ticker.next_slot().await,
                    Ok(UpdateOutcome::Outdated) => {}
                    Ok(UpdateOutcome::Unsearchable) => sleep(RECONNECT_INTERVAL).await,
                    Ok(UpdateOutcome::Incomplete(_)) | Err(_) => ticker.retry().await,
                }
            };
            tokio::select! {
                () = pause => {}
                _ = requests.changed() => {}
            }
        }
    }

    /// Returns the block up to which an update reads. A request or a retry gets L1's very newest block.
    async fn head(&self, requested: UpdateRequests) -> Result<L1Block, L1Error> {
        let is_routine = self.is_current && requested.count <= self.rollup.state.borrow().answered;
        if is_routine { self.rollup.l1.follower().head().await } else { self.rollup.l1.head().await }
    }

    /// Tells the record's readers the outcome of an update that began after `requests` requests.
    fn publish(&self, outcome: &Result<UpdateOutcome, L1Error>, requests: u64) {
        let rollup = self.rollup.l1.rollup().address;
        let (obstacle, is_answer) = match outcome {
            Ok(UpdateOutcome::Complete | UpdateOutcome::Unsearchable) => (None, true),
            Ok(UpdateOutcome::Outdated) => (None, false),
            Ok(UpdateOutcome::Incomplete(reason)) => {
                (Some(*reason), *reason != Uncertainty::MissingLogs || self.unexplained >= UNEXPLAINED_UPDATES)
            }
            Err(error) => {
                if !self.is_failing {
                    tracing::warn!(%rollup, %error, "cannot search L1 for other signers of our keys, retrying");
                }
                (Some(Uncertainty::L1Fails), false)
            }
        };
        self.rollup.state.send_modify(|state| {
            obstacle.into_iter().for_each(|obstacle| state.record.fail(obstacle));
            state.progress = None;
            if let Ok(outcome) = outcome {
                let was_searchable = std::mem::replace(&mut state.is_searchable, *outcome != UpdateOutcome::Unsearchable);
                if was_searchable && !state.is_searchable {
                    tracing::warn!(%rollup, "this rollup's release cannot be searched for other signers of our keys");
                }
            }
            if is_answer {
                state.answered = requests;
            }
        });
    }

    async fn update(&mut self, requested: UpdateRequests) -> Result<UpdateOutcome, L1Error> {
        if self.l1.is_none() {
            self.l1 = connect(&self.rollup.l1).await?;
        }
        let Some(l1) = self.l1.clone() else { return Ok(UpdateOutcome::Unsearchable) };
        let (schedule, head) = (l1.schedule(), self.head(requested).await?);
        let now = self.search.now();
        if let Some(reason) = now.and_then(|now| lag(&schedule, head.timestamp, now)) {
            return Ok(UpdateOutcome::Incomplete(reason));
        }
        let longer_span = requested.longer_span.filter(|(_, at)| at.elapsed() < LONGER_SPAN_LIFETIME);
        let slots = longer_span.map_or(RECENT_SLOTS, |(slots, _)| slots).saturating_add(SPARE_SLOTS);
        // An endpoint whose blocks lie in the future must not make the record forget the present.
        let since = schedule.slot_start(first_slot(&schedule, slots, head.timestamp.min(now.unwrap_or(u64::MAX))));
        // If L1's head steps back into the previous slot, the spare slots save the record from being filled again.
        let covered_since = self.rollup.state.borrow().record.covered().start;
        let since = if covered_since == since.saturating_add(schedule.slot_duration) { covered_since } else { since };
        self.rollup.state.send_modify(|state| state.record.forget_before(since));

        let (tip, proven) = l1.pending_and_proven_tips(head.hash).await?;
        let changes = self.read_changes(&l1, since, (head, tip)).await?;
        let in_chain = proposals_after_last_removal(&changes.events);
        self.read_signers(&l1, self.unread(changes.events, requested.count)).await?;
        if changes.is_partial {
            self.unexplained = self.unexplained.saturating_add(1);
            return Ok(UpdateOutcome::Incomplete(Uncertainty::MissingLogs));
        }
        self.unexplained = 0;
        self.remember((head, tip));
        self.rollup.state.send_modify(|state| {
            state.record.cover(since..head.timestamp.max(since.saturating_add(1)));
            state.in_chain = in_chain;
            state.pending = tip.checkpoint;
            state.proven = proven;
            state.committee_size = l1.constants().target_committee_size;
            state.proof_submission_epochs = l1.constants().proof_submission_epochs;
        });
        let is_outdated = self.search.now().is_some_and(|now| lag(&schedule, head.timestamp, now).is_some());
        Ok(if is_outdated { UpdateOutcome::Outdated } else { UpdateOutcome::Complete })
    }

    /// Reads the events that the record needs in order to cover the blocks from the Unix time `since` up to `head`.
    async fn read_changes(
        &mut self,
        l1: &L1,
        since: u64,
        (head, tip): (L1Block, PendingTip),
    ) -> Result<FoundEvents<TipChange>, L1Error> {
        let is_covered = self.rollup.state.borrow().record.covered().start <= since;
        // If a second update has failed, a reorg may have replaced the known blocks.
        let is_usable =
            |block: &L1Block| is_covered && self.unexplained < 2 && block.timestamp >= since && block.number <= head.number;
        self.known_tips.retain(|(block, _)| is_usable(block));
        if let Some(&(block, before)) = self.known_tips.front() {
            if block.number == head.number {
                return Ok(FoundEvents { events: Vec::new(), is_partial: !explains_tip(Some(before), &[], tip) });
            }
            let blocks = (block.number.saturating_add(1), head.number);
            return l1.tip_changes(blocks, LogCheck::Trust, |changes| explains_tip(Some(before), changes, tip)).await;
        }
        let start = l1.block_before(since, head).await?;
        let blocks = (start.number.saturating_add(1), head.number);
        let mut changes =
            l1.tip_changes(blocks, LogCheck::DetectPruningAndLag, |changes| explains_tip(None, changes, tip)).await?;
        if changes.events.is_empty() && !changes.is_partial {
            changes.is_partial = self.has_gained_checkpoint(l1, start, (head, tip)).await?;
        }
        Ok(changes)
    }

    /// Checks whether L1's state shows a proposal after the block `start`, although the logs have no event there.
    async fn has_gained_checkpoint(
        &mut self,
        l1: &L1,
        start: L1Block,
        (head, tip): (L1Block, PendingTip),
    ) -> Result<bool, L1Error> {
        let has_gained = |before: PendingTip| before.checkpoint <= tip.checkpoint && !explains_tip(Some(before), &[], tip);
        if tip.checkpoint.get() == 0 || start.number <= l1.constants().l1_start_block {
            return Ok(tip.checkpoint.get() > 0);
        }
        if self.last_tip.is_some_and(|(block, before)| block.number >= start.number && has_gained(before)) {
            return Ok(true);
        }
        if let Ok(before) = l1.pending_tip(start.hash).await {
            return Ok(has_gained(before));
        }
        // Many endpoints lack old state. Their logs were checked up to the last few blocks, and every endpoint has that state.
        let recent =
            l1.block_before(head.timestamp.saturating_sub(RECENT_STATE_BLOCKS * l1.schedule().ethereum_slot_duration), head);
        let recent = recent.await?;
        let before = l1.pending_tip(recent.hash).await?;
        if has_gained(before) {
            self.last_tip = Some((recent, before));
            return Ok(true);
        }
        l1.has_log_with_archive_root(tip, (start.number.saturating_add(1), head.number)).await
    }

    /// Returns the proposals whose signers the record lacks. Hidden attestations are tried again only if a request is waiting.
    fn unread(&self, changes: Vec<TipChange>, requests: u64) -> Vec<CheckpointProposed> {
        let state = self.rollup.state.borrow();
        let proposals =
            changes.into_iter().filter_map(|change| if let TipChange::Proposed(event) = change { Some(event) } else { None });
        // A second attempt can only gain a trace, which is decoded for 4.1.2 alone, or a committee that could not be read.
        let can_improve = |signers: &CheckpointSigners| match signers {
            CheckpointSigners::Known(_) => false,
            CheckpointSigners::Hidden { committee } => committee.is_none() || self.rollup.l1.is_readable(),
        };
        let hidden = state.record.checkpoints().filter(|one| requests > state.answered && can_improve(&one.signers));
        hidden.map(|one| one.event.clone()).chain(proposals.filter(|event| !state.record.contains(event))).collect()
    }

    /// Adds the signers of `proposals` to the record, newest first. It slows down whenever L1 is slow or fails, so that the rate
    /// limit of a provider leaves room for the replica's other requests.
    async fn read_signers(&mut self, l1: &L1, proposals: Vec<CheckpointProposed>) -> Result<(), L1Error> {
        let (rollup, total) = (self.rollup.l1.rollup().address, proposals.len());
        for (read, event) in proposals.into_iter().rev().enumerate() {
            if read > 0 {
                self.rollup.state.send_modify(|state| state.progress = Some(SearchProgress { rollup, read, total }));
                sleep(self.read_pause).await;
            }
            let started = Instant::now();
            let outcome = self.signers_of(l1, &event).await;
            if outcome.is_err() || started.elapsed() >= SLOW_READ {
                self.read_pause = (self.read_pause * 2).min(READ_PAUSE_MAX);
            }
            match outcome {
                Ok((slot, signers)) => self.rollup.state.send_modify(|state| state.record.add(event, slot, signers)),
                // A reorg may have removed the transaction of hidden attestations, which then stay hidden.
                Err(_) if self.rollup.state.borrow().record.contains(&event) => {}
                Err(error) => return Err(error),
            }
        }
        self.read_pause = READ_PAUSE_MIN;
        Ok(())
    }

    async fn signers_of(&self, l1: &L1, event: &CheckpointProposed) -> Result<(Slot, CheckpointSigners), L1Error> {
        let mut checkpoint = Checkpoint::read(l1, event).await?;
        if self.rollup.l1.is_readable() {
            checkpoint.complete_from_trace(l1, event).await?;
        }
        let slot = checkpoint.slot;
        self.rollup
            .state
            .send_modify(|state| state.record.coinbases.extend(checkpoint.coinbase.map(|coinbase| (slot, coinbase))));
        if let Some(attestations) = checkpoint.recover_signers(event).await {
            return Ok((slot, CheckpointSigners::Known(attestations)));
        }
        let CheckpointProposed { checkpoint, transaction, .. } = event;
        tracing::warn!(%checkpoint, %transaction, "the attestations of a checkpoint are not in its calldata");
        Ok((slot, CheckpointSigners::Hidden { committee: l1.committee(slot).await.ok() }))
    }

    /// Stores the tip of a complete update, and drops those that are no longer needed to read `REREAD_SLOTS` again.
    fn remember(&mut self, (head, tip): (L1Block, PendingTip)) {
        self.last_tip = Some((head, tip));
        if self.known_tips.back().is_none_or(|(block, _)| block.number < head.number) {
            self.known_tips.push_back((head, tip));
        }
        let reread_from = head.timestamp.saturating_sub(self.rollup.l1.schedule().slot_duration.saturating_mul(REREAD_SLOTS));
        while self.known_tips.get(1).is_some_and(|(block, _)| block.timestamp <= reread_from) {
            self.known_tips.pop_front();
        }
    }
}

fn proposals_after_last_removal(changes: &[TipChange]) -> Vec<CheckpointProposed> {
    changes
        .iter()
        .rev()
        .map_while(|change| if let TipChange::Proposed(event) = change { Some(event.clone()) } else { None })
        .collect()
}
