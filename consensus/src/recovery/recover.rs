//! The recovery state of this process, including its durable vote and log position, its anchor, and whether it may vote and
//! campaign.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::{ReplicaId, Slot};
use openraft::raft::VoteRequest;
use openraft::storage::RaftStateMachine;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::member_boot_history::{KnownProcess, MemberBootHistories, SenderCheck};
use super::{
    Anchor, AnchorRecord, BootRecord, CloseDemands, DurableState, RecentLimits, RecoveryStatus, RollCallResponse, write_or_remove,
};
use crate::primitives::chain::TermIndex;
use crate::primitives::incarnation::{Incarnation, RaftId};
use crate::raft::{Raft, Vote, log_id, vote_despite_lease};
use crate::runtime;
use crate::state::entry::StoredMembership;
use crate::store::StateMachine;

/// The longest time that a vote or acknowledgement sent before a restart is assumed to stay in flight. It matters for voters that
/// did not answer the restarted replica's roll call, because they may still receive such a message. A receiver extends it by
/// its pace, so the restarted replica extends it by the slowest one.
pub(crate) const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time for which this replica keeps campaigning, even if the leader policy holds it back, after a candidate with a shorter
/// log requested its vote. Such a candidate repeats its request within this time.
const SHORTER_CANDIDATE_TIMEOUT: Duration = Duration::from_secs(2);
/// A Raft id that no replica has, since real ids start at 1. A restarted replica votes for it in order to raise its term without
/// supporting any candidate.
const NOBODY: RaftId = RaftId::new(0);

/// A handle to this process's recovery state, shared by the store, the transport, the role loop and status reporting. Each lock
/// is held for one lookup or one write to memory, never across an await.
#[derive(Clone, Debug)]
pub(crate) struct Recovery {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    memory: watch::Sender<RecoveryStatus>,
    /// This replica's durable vote and last log entry.
    own: watch::Sender<DurableState>,
    anchor: Mutex<Option<Anchored>>,
    /// The log position that this replica must reach after a roll call. Until then it neither campaigns nor votes for a candidate
    /// whose log ends earlier.
    target: Mutex<Option<TermIndex>>,
    missing: Mutex<BTreeSet<RaftId>>,
    /// The replica numbers of the members that the roll call revealed. The local log may not list them all, because some may have
    /// joined after its last entry.
    names: Mutex<BTreeMap<RaftId, ReplicaId>>,
    excused: watch::Sender<BTreeSet<RaftId>>,
    campaigns: Mutex<CampaignConditions>,
    demands: CloseDemands,
    /// The recent closings and floors. Subscribers are notified when one is added.
    limits: watch::Sender<RecentLimits>,
    /// The signs of a restore. Whoever needs both locks takes this one before that of `anchor`.
    boot_record: Mutex<BootRecord>,
    /// The current process under each Raft id, with its predecessors and the durable state that it last reported.
    heard: Mutex<BTreeMap<RaftId, KnownProcess>>,
}

/// The anchor that this process writes, with the Raft id and boot nonce to write into it.
#[derive(Debug)]
struct Anchored {
    anchor: Box<dyn Anchor>,
    raft_id: RaftId,
    boot: u64,
}

/// The recovery information that a frame carries about its sender.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SenderReport<'a> {
    pub(crate) raft_id: RaftId,
    pub(crate) boot: u64,
    /// True if the sender takes part in Raft, or announces that it is about to. If false, the sender is only making a query, and
    /// nothing about it is recorded.
    pub(crate) takes_part: bool,
    pub(crate) demands: &'a [Incarnation],
    pub(crate) begun: Slot,
    pub(crate) durable_state: &'a DurableState,
}

/// The conditions under which this replica campaigns. Recovery must permit it, and the leader policy must want it.
#[derive(Clone, Copy, Debug)]
struct CampaignConditions {
    may: bool,
    /// The leader policy's choice on whether to campaign, or `None` if it has not decided yet.
    wanted: Option<bool>,
    /// The time of the last vote request from a candidate with a shorter log than this replica's.
    outranked: Option<Instant>,
    /// True while this replica waits for a successor to take over its leadership.
    is_handing_over: bool,
}

/// A pause in this replica's campaigns during a hand-over. Dropping it ends the pause.
pub(crate) struct CampaignPause<'a> {
    recovery: &'a Recovery,
    raft: &'a RaftWithMachine<StateMachine>,
}

impl Drop for CampaignPause<'_> {
    fn drop(&mut self) {
        self.recovery.update_campaigns(self.raft, |campaigns| campaigns.is_handing_over = false);
    }
}

impl CampaignConditions {
    /// Returns true if this replica should start elections, which needs the consent of both recovery and the leader policy.
    ///
    /// A replica that the leader policy holds back normally leaves elections to fitter replicas. It still campaigns if a
    /// candidate with a shorter log recently requested its vote. That candidate gets neither this vote nor the vote of a
    /// recovering replica that waits for the same entries (safety rule R6), so it cannot win among three voters.
    fn enabled(&self) -> bool {
        let is_needed = || self.outranked.is_some_and(|at| runtime::elapsed(at) < SHORTER_CANDIDATE_TIMEOUT);
        self.may && !self.is_handing_over && self.wanted.is_some_and(|wanted| wanted || is_needed())
    }
}

/// The Raft handle. It is generic over the state machine because naming the store's state machine here would create a dependency
/// cycle between this module and the store.
type RaftWithMachine<Machine> = openraft::Raft<Raft, Machine>;

impl Recovery {
    /// Creates the state of a newly started process, which begins as recovering. `own` is the vote and last entry found on its
    /// disk.
    pub(crate) fn new(own: DurableState) -> Self {
        let inner = Inner {
            memory: watch::Sender::new(if planted(Fault::NoRollCall) {
                RecoveryStatus::Whole
            } else {
                RecoveryStatus::Recovering
            }),
            own: watch::Sender::new(own),
            anchor: Mutex::default(),
            target: Mutex::default(),
            missing: Mutex::default(),
            names: Mutex::default(),
            excused: watch::Sender::default(),
            campaigns: Mutex::new(CampaignConditions { may: false, wanted: Some(true), outranked: None, is_handing_over: false }),
            demands: CloseDemands::default(),
            limits: watch::Sender::default(),
            boot_record: Mutex::new(BootRecord::at_first_start(own.place())),
            heard: Mutex::default(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Starts maintaining `anchor` for this Raft id. `boot` is this process's boot nonce, which identifies it as the store's
    /// user. The recent limits and the boot record of the previous process are taken over.
    pub(crate) fn attach_anchor(&self, anchor: Box<dyn Anchor>, raft_id: RaftId, boot: u64) {
        if let Some(limits) = anchor.read_limits().filter(|_| !planted(Fault::LimitsLostAtRestart)) {
            self.inner.limits.send_replace(limits);
        }
        match anchor.read_boot_record().filter(|_| !planted(Fault::BootRecordLostAtRestart)) {
            Some(record) => *self.inner.boot_record.lock() = record,
            None => write_boot_record(anchor.as_ref(), &self.inner.boot_record.lock()),
        }
        *self.inner.anchor.lock() = Some(Anchored { anchor, raft_id, boot });
    }

    /// Marks the store as intact because the anchor proved it. Takes over `known`, the members' boot histories that the previous
    /// process left in the anchor.
    pub(crate) fn mark_proven(&self, known: &MemberBootHistories) {
        if !planted(Fault::SuccessionForgotten) {
            self.learn(known);
        }
        self.inner.memory.send_replace(RecoveryStatus::Whole);
    }

    /// Creates a state that has already finished recovery, for tests.
    #[cfg(test)]
    pub(crate) fn whole(own: DurableState) -> Self {
        let recovery = Self::new(own);
        recovery.inner.memory.send_replace(RecoveryStatus::Whole);
        recovery
    }

    /// Returns this process's recovery status. A process with an intact store still reports `Doubtful` while it knows of any open
    /// demand to close slots.
    pub(crate) fn status(&self) -> RecoveryStatus {
        let own = *self.inner.memory.borrow();
        if own == RecoveryStatus::Whole && !self.inner.demands.is_empty() && !planted(Fault::DoubtHidden) {
            RecoveryStatus::Doubtful
        } else {
            own
        }
    }

    pub(crate) fn watch_status(&self) -> watch::Receiver<RecoveryStatus> {
        self.inner.memory.subscribe()
    }

    /// Returns this replica's durable vote and last log entry. They change only after the anchor has been updated, so they may be
    /// acknowledged (safety rule R6).
    pub(crate) fn durable_state(&self) -> DurableState {
        *self.inner.own.borrow()
    }

    pub(crate) fn demands(&self) -> &CloseDemands {
        &self.inner.demands
    }

    pub(crate) fn limits(&self) -> &watch::Sender<RecentLimits> {
        &self.inner.limits
    }

    /// Changes the recent limits, and writes them beside the anchor for the next process. `change` gets the uptime at the moment
    /// `aged_at`, and returns whether it has changed anything.
    pub(crate) fn update_limits(&self, aged_at: Instant, change: impl FnOnce(&mut RecentLimits, Duration) -> bool) {
        // The uptime is read first, so that a pause between the two readings makes a limit older. One that seemed younger by a
        // long pause would cause a needless closing.
        let uptime = runtime::uptime().saturating_sub(runtime::elapsed(aged_at));
        if !self.inner.limits.send_if_modified(|known| change(known, uptime)) {
            return;
        }
        if let Some(Anchored { anchor, .. }) = self.inner.anchor.lock().as_ref()
            && let Err(error) = anchor.write_limits(&self.inner.limits.borrow())
        {
            tracing::warn!(%error, "the time of a closing or floor cannot be written to OLLIN_ANCHOR_DIRECTORY: check its free space");
        }
    }

    /// Changes the boot record, writes it beside the anchor for the next process if it differs, and returns it.
    pub(crate) fn update_boot_record(&self, change: impl FnOnce(&mut BootRecord)) -> BootRecord {
        let mut record = self.inner.boot_record.lock();
        let before = *record;
        change(&mut record);
        if *record != before
            && let Some(Anchored { anchor, .. }) = self.inner.anchor.lock().as_ref()
        {
            write_boot_record(anchor.as_ref(), &record);
        }
        *record
    }

    /// Adds the last closing that this process has applied to the boot record, and returns that record.
    pub(crate) fn record_closing(&self, last_closing: Option<TermIndex>) -> BootRecord {
        self.update_boot_record(|record| last_closing.into_iter().for_each(|entry| record.record_closing(entry)))
    }

    /// Returns the replicas that recovery is waiting for, by Raft id.
    pub(crate) fn missing(&self) -> BTreeMap<RaftId, ReplicaId> {
        let (missing, mut names) = (self.inner.missing.lock().clone(), self.inner.names.lock().clone());
        names.retain(|id, _| missing.contains(id));
        names
    }

    pub(crate) fn set_missing(&self, missing: BTreeSet<RaftId>) {
        *self.inner.missing.lock() = missing;
    }

    pub(crate) fn learn_names(&self, names: &BTreeMap<RaftId, ReplicaId>) {
        self.inner.names.lock().extend(names);
    }

    /// Sets the log position that a candidate must have reached to get this replica's vote. `None` lifts the restriction.
    pub(crate) fn set_target(&self, target: Option<TermIndex>) {
        *self.inner.target.lock() = target;
    }

    pub(crate) fn watch_durable_state(&self) -> watch::Receiver<DurableState> {
        self.inner.own.subscribe()
    }

    /// Returns the set of replicas that an operator has declared to be down.
    pub(crate) fn excused(&self) -> &watch::Sender<BTreeSet<RaftId>> {
        &self.inner.excused
    }

    /// Marks this process as doubtful. It becomes active in Raft, but demands that the slots that have begun be closed, because
    /// it may have lost entries.
    pub(crate) fn doubt(&self, own: Incarnation) {
        self.inner.demands.adopt(&[own]);
        self.inner.memory.send_replace(RecoveryStatus::Doubtful);
    }

    /// Records an operator's declaration that `raft_id` is down. Recovery stops waiting for that replica and demands that the
    /// slots that have begun be closed.
    pub(crate) fn excuse(&self, raft_id: RaftId) {
        self.inner.excused.send_if_modified(|excused| excused.insert(raft_id));
    }

    /// Records the sender's boot nonce, durable state and demands from an incoming frame. Must be called before Raft sees the
    /// frame.
    ///
    /// # Errors
    /// If the anchor cannot be removed. Removing it forces a roll call at the next start, so that a restart does not lose an
    /// adopted demand.
    pub(crate) fn record_sender(&self, said: &SenderReport<'_>) -> io::Result<SenderCheck> {
        if !said.takes_part {
            return Ok(SenderCheck::Accepted);
        }
        // Check and update under one lock. Otherwise a concurrent frame could change which process is current for this Raft id in
        // between.
        let (noted, is_another) = {
            let mut heard = self.inner.heard.lock();
            let before = heard.get(&said.raft_id).map(KnownProcess::boot);
            let noted = heard.entry(said.raft_id).or_insert_with(|| KnownProcess::first(said)).record(said);
            (noted, before != Some(said.boot))
        };
        if noted == SenderCheck::Superseded {
            return Ok(noted);
        }
        // Record the slot before adopting the demands, so that a task that sees a new demand also sees the slot that must be
        // closed.
        self.inner.demands.record_begun_slot(said.begun);
        let doubts = !planted(Fault::DoubtNotAdopted) && self.inner.demands.adopt(said.demands);
        if is_another || doubts {
            self.update_anchor()?;
        }
        Ok(noted)
    }

    /// Adds a demand to close the slots that have begun, and updates the anchor if the demand is new. It is called when another
    /// replica's log has diverged from this replica's log, and when a limit proves too low.
    ///
    /// # Errors
    /// If the anchor cannot be removed. Removing it forces a roll call at the next start, so that a restart does not lose the
    /// demand.
    pub(crate) fn demand(&self, demand: Incarnation) -> io::Result<()> {
        if self.inner.demands.adopt(&[demand]) { self.update_anchor() } else { Ok(()) }
    }

    /// Merges the members' boot histories, as another process has seen them, into this process's own.
    fn learn(&self, seen: &MemberBootHistories) {
        let mut heard = self.inner.heard.lock();
        for (id, boot_history) in seen {
            heard.entry(*id).or_insert_with(|| KnownProcess::of(boot_history)).learn(boot_history);
        }
    }

    /// Returns the current and earlier processes under each Raft id, as far as this process knows.
    fn boot_histories(&self) -> MemberBootHistories {
        self.inner.heard.lock().iter().map(|(id, heard)| (*id, heard.boot_history().clone())).collect()
    }

    /// Merges the boot histories from the roll call responses, then drops each response whose sender has been replaced. Such a
    /// process was suspended while another process took over its Raft id, so its response does not represent its replica.
    pub(crate) fn merge_responses(&self, answers: &mut BTreeMap<RaftId, RollCallResponse>) {
        if planted(Fault::SuccessionNotTold) {
            return;
        }
        for answer in answers.values() {
            self.learn(&answer.boot_histories);
        }
        let heard = self.inner.heard.lock();
        answers.retain(|id, answer| !heard.get(id).is_some_and(|heard| heard.is_gone(answer.boot)));
    }

    /// Removes the demands that an applied `Close` entry has settled, and updates the anchor.
    ///
    /// # Errors
    /// If the anchor can neither be written nor removed.
    pub(crate) fn settle(&self, settled: &VecDeque<Incarnation>) -> io::Result<()> {
        if self.inner.demands.settle(settled) { self.update_anchor() } else { Ok(()) }
    }

    /// Returns the last durable state that `raft_id` has reported since this process started.
    pub(crate) fn reported_state(&self, raft_id: RaftId) -> Option<DurableState> {
        self.inner.heard.lock().get(&raft_id).and_then(KnownProcess::durable_state)
    }

    /// Returns the boot nonce of the latest process that has taken part under `raft_id`.
    pub(crate) fn current_boot(&self, raft_id: RaftId) -> Option<u64> {
        self.inner.heard.lock().get(&raft_id).map(KnownProcess::boot)
    }

    /// Checks whether `boot` is the boot nonce of the latest process seen under `raft_id`.
    #[cfg(test)]
    pub(crate) fn has_heard(&self, raft_id: RaftId, boot: u64) -> bool {
        self.current_boot(raft_id) == Some(boot)
    }

    /// Returns true if recovery has progressed far enough for this replica to campaign.
    pub(crate) fn may_campaign(&self) -> bool {
        self.inner.campaigns.lock().may
    }

    /// Returns true if both recovery and the leader policy let this replica start elections.
    pub(crate) fn campaigns(&self) -> bool {
        self.inner.campaigns.lock().enabled()
    }

    /// Returns true if this replica is ready to lead, even if it prefers not to. Recovery must permit campaigning, and the leader
    /// policy must have decided either way, which shows that the components that a leader needs besides the signing log are
    /// running.
    pub(crate) fn could_lead(&self) -> bool {
        let campaigns = self.inner.campaigns.lock();
        campaigns.may && campaigns.wanted.is_some()
    }

    /// Keeps this replica from campaigning until [`Self::set_campaigns`] is called.
    pub(crate) fn defer_campaigns(&self) {
        self.inner.campaigns.lock().wanted = None;
    }

    /// Sets whether the leader policy wants this replica to campaign. It campaigns only once recovery also permits it.
    pub(crate) fn set_campaigns(&self, raft: &RaftWithMachine<impl RaftStateMachine<Raft>>, wanted: bool) {
        self.update_campaigns(raft, |campaigns| campaigns.wanted = Some(wanted));
    }

    /// Stops this replica's campaigns until the result is dropped. It would otherwise give a successor only one election timeout,
    /// and then campaign against it.
    pub(crate) fn pause_campaigns<'a>(&'a self, raft: &'a RaftWithMachine<StateMachine>) -> CampaignPause<'a> {
        self.update_campaigns(raft, |campaigns| campaigns.is_handing_over = true);
        CampaignPause { recovery: self, raft }
    }

    fn update_campaigns(
        &self,
        raft: &RaftWithMachine<impl RaftStateMachine<Raft>>,
        update: impl FnOnce(&mut CampaignConditions),
    ) {
        let mut campaigns = self.inner.campaigns.lock();
        update(&mut campaigns);
        raft.runtime_config().elect(campaigns.enabled());
    }

    /// Handles a vote request from a candidate whose log ends at `last`. If that log is shorter than this replica's, campaigning
    /// is enabled even if the leader policy has turned it off.
    pub(crate) fn on_vote_request(&self, raft: &RaftWithMachine<impl RaftStateMachine<Raft>>, last: Option<TermIndex>) {
        if last < self.durable_state().place() {
            let mut campaigns = self.inner.campaigns.lock();
            campaigns.outranked = Some(runtime::now());
            raft.runtime_config().elect(campaigns.enabled());
        }
    }

    pub(crate) fn permit_campaigns(&self, raft: &RaftWithMachine<impl RaftStateMachine<Raft>>) -> io::Result<()> {
        {
            let mut campaigns = self.inner.campaigns.lock();
            campaigns.may = true;
            raft.runtime_config().elect(campaigns.enabled());
        }
        self.update_anchor()
    }

    /// Writes the current durable state to the anchor. Removes the anchor instead if recovery is unfinished or a demand to close
    /// slots is open, so that the next start performs a roll call.
    fn update_anchor(&self) -> io::Result<()> {
        let anchor = self.inner.anchor.lock();
        self.write(anchor.as_ref(), &self.durable_state())
    }

    /// Checks whether recovery allows a vote for a candidate whose log ends at `last`.
    pub(crate) fn may_vote_for(&self, last: Option<TermIndex>) -> bool {
        self.inner.target.lock().is_none_or(|target| last >= Some(target) || planted(Fault::ShortLogVotedFor))
    }

    /// Updates the anchor, and then makes `durable_state` the current one. Must be called after a sync, before anything that
    /// depends on it is acknowledged. A truncation calls it beforehand, to lower the state.
    ///
    /// # Errors
    /// If the anchor can be neither written nor removed. A stale anchor could make a rolled-back store look intact.
    pub(crate) fn synced(&self, durable_state: DurableState) -> io::Result<()> {
        let anchor = self.inner.anchor.lock();
        self.write(anchor.as_ref(), &durable_state)?;
        // Keep the lock until here, or `update_anchor` could write the previous state back.
        self.inner.own.send_replace(durable_state);
        Ok(())
    }

    fn write(&self, anchored: Option<&Anchored>, durable_state: &DurableState) -> io::Result<()> {
        let Some(Anchored { anchor, raft_id, boot }) = anchored else { return Ok(()) };
        // A restart must not skip catching up after a roll call, nor lose an open demand. Removing the anchor makes the next
        // process repeat the roll call.
        if (self.status() != RecoveryStatus::Whole || !self.may_campaign()) && !planted(Fault::AnchorWhileOwed) {
            return anchor.remove();
        }
        let word = AnchorRecord { durable_state: *durable_state, left_by: vec![*boot], boot_histories: self.boot_histories() };
        write_or_remove(anchor.as_ref(), *raft_id, &word)
    }

    /// Puts this process back into recovery, because its store lacks something that was acknowledged under its Raft id. The
    /// anchor is removed, so the next start performs a roll call.
    ///
    /// # Errors
    /// If the anchor cannot be removed.
    pub(crate) fn distrust(&self) -> io::Result<()> {
        self.inner.memory.send_replace(RecoveryStatus::Recovering);
        self.update_anchor()
    }

    /// Raises this replica's term to `term` by durably voting for a Raft id that nobody has. This prevents a second vote in a
    /// term in which the previous process may already have voted.
    pub(crate) async fn raise_vote(&self, raft: &RaftWithMachine<impl RaftStateMachine<Raft>>, term: u64) -> Result<(), String> {
        let durable_state = self.durable_state();
        if durable_state.term() >= term || planted(Fault::TermNotRaised) {
            return Ok(());
        }
        let last = durable_state.place().map(|(term, index)| log_id(term, index));
        // After a restart, openraft grants the previous leader a new lease.
        let answer = vote_despite_lease(raft, VoteRequest::new(Vote::new(term, NOBODY), last)).await;
        let answer = answer.map_err(|error| error.to_string())?;
        let mut own = self.inner.own.subscribe();
        let durable = own.wait_for(|durable_state| durable_state.term() >= term);
        match runtime::timeout(IN_FLIGHT_TIMEOUT, durable).await {
            Ok(_) => Ok(()),
            Err(_) => Err(format!("the term cannot be raised to {term}: raft responded with {answer}")),
        }
    }

    pub(crate) fn become_whole(&self) -> io::Result<()> {
        self.inner.memory.send_replace(RecoveryStatus::Whole);
        self.update_anchor()
    }
}

fn write_boot_record(anchor: &dyn Anchor, record: &BootRecord) {
    if let Err(error) = anchor.write_boot_record(record) {
        tracing::warn!(%error, "the signs of a restore cannot be written to OLLIN_ANCHOR_DIRECTORY: check its free space");
    }
}

pub(crate) fn roll_call_response(recovery: &Recovery, boot: u64, to: RaftId, membership: StoredMembership) -> RollCallResponse {
    RollCallResponse {
        boot,
        memory: recovery.status(),
        durable_state: recovery.durable_state(),
        heard_of_you: recovery.reported_state(to),
        boot_histories: recovery.boot_histories(),
        membership,
    }
}
