//! The search for other signers. Each replica keeps one record of recent signers for each rollup, and the operators' commands, the
//! automatic admission and the watch for other signers all ask that record.

mod connect;
mod expected_tip;
mod follower;
#[cfg(test)]
pub(crate) mod mock_chain;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_l1::{CheckpointProposed, ExpectedTip, L1Block, RollupBasics};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{CheckpointNumber, Slot};
use ollin_schema::view::{SearchProgress, StatusWarning, WarningCode};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::recent_use::{RecentUse, Uncertainty};
use crate::record::{RECENT_SLOTS, RecordedCheckpoint, SignerRecord};
use follower::RecordFollower;

/// The longest wait for a record. It is below the admin port's timeout for a command.
const MAX_WAIT: Duration = Duration::from_secs(140);
/// The longest wait for a record to which nothing is being added.
const MAX_WAIT_WITHOUT_PROGRESS: Duration = Duration::from_secs(20);
/// The number of slots without a complete update of a record after which the status warns.
const WARNING_SLOTS: u64 = 3;

/// A handle to the records of recent signers, which is cheap to clone. A rollup's record starts when it is first needed, and from
/// then on follows L1 for as long as [`Self::run`] runs.
#[derive(Clone)]
pub struct SignerSearch {
    /// The rollups with a record, in the order in which their records were started.
    rollups: watch::Sender<Vec<Arc<SearchedRollup>>>,
    /// The function that returns the verified time since the Unix epoch, if there is one.
    verified_time: Arc<dyn Fn() -> Option<Duration> + Send + Sync>,
}

/// The record of one rollup, with the channels between its readers and the task that fills it.
struct SearchedRollup {
    l1: RollupBasics,
    /// The Unix time at which the record was started.
    started_at: u64,
    state: watch::Sender<RecordState>,
    requests: watch::Sender<UpdateRequests>,
}

struct RecordState {
    record: SignerRecord,
    /// The proposals that the latest complete update has found in the pending chain, newest first. The record also keeps
    /// removed ones.
    in_chain: Vec<CheckpointProposed>,
    /// The last checkpoint of the pending chain at the latest complete update.
    pending: CheckpointNumber,
    /// The last proven checkpoint at the latest complete update.
    proven: CheckpointNumber,
    committee_size: u64,
    /// The number of epochs after its own in which a checkpoint can still be proven.
    proof_submission_epochs: u64,
    /// False if the rollup's release lacks the functions that the search needs.
    is_searchable: bool,
    /// The number of requests for which the record was brought up to date, or for which that has proved impossible.
    answered: u64,
    /// The progress of the reading of checkpoints, or `None` if no checkpoint waits to be read.
    progress: Option<SearchProgress>,
}

/// The requests to bring a record up to date at once.
#[derive(Clone, Copy, Default)]
struct UpdateRequests {
    count: u64,
    /// The number of slots that the latest request for more than [`RECENT_SLOTS`] needs, with the time of that request.
    longer_span: Option<(u64, tokio::time::Instant)>,
}

impl SignerSearch {
    /// Creates the handle, without any record yet. `verified_time` returns the time since the Unix epoch, if it is known.
    pub fn new(verified_time: impl Fn() -> Option<Duration> + Send + Sync + 'static) -> Self {
        Self { rollups: watch::Sender::default(), verified_time: Arc::new(verified_time) }
    }

    /// Fills every record and follows L1 with it, forever.
    pub async fn run(self) -> ! {
        let (mut rollups, mut running) = (self.rollups.subscribe(), FuturesUnordered::new());
        loop {
            let new: Vec<_> = rollups.borrow_and_update().iter().skip(running.len()).cloned().collect();
            running.extend(new.into_iter().map(|rollup| RecordFollower::run(rollup, self.clone())));
            tokio::select! {
                _ = rollups.changed() => {}
                Some(never) = running.next() => match never {},
            }
        }
    }

    /// Brings a rollup's record up to L1's newest block, and returns the use of `keys` in the last `slots` slots. All keys are
    /// uncertain if that fails or takes too long. Returns `None` if the rollup's release cannot be searched.
    pub async fn recent_use(&self, rollup: &RollupBasics, keys: &BTreeSet<Address>, slots: u64) -> Option<RecentUse> {
        let rollup = self.started(rollup);
        let is_answered = timeout(MAX_WAIT, rollup.update(slots)).await == Ok(true);
        let (now, state) = (self.now(), rollup.state.borrow());
        let mut found = state.record.recent_use(keys, slots, now);
        if !is_answered {
            found.doubt(keys, if state.progress.is_some() { Uncertainty::NotReadYet } else { Uncertainty::L1Fails });
        }
        (state.is_searchable || !is_answered).then_some(found)
    }

    /// Returns what a rollup's record holds now about `keys`, without any request to L1.
    pub fn recorded_use(&self, rollup: &RollupBasics, keys: &BTreeSet<Address>) -> RecentUse {
        let now = self.now();
        self.started(rollup).state.borrow().record.recent_use(keys, RECENT_SLOTS, now)
    }

    /// Checks whether the chain has gained a checkpoint in a slot that has ended, without any request to L1. Returns `None` if the
    /// record does not cover the slot, or if the slot's checkpoint may have been removed again.
    pub async fn has_checkpoint_in(&self, address: Address, slot: Slot) -> Option<bool> {
        let rollup = self.find(address)?;
        let schedule = rollup.l1.schedule();
        let mut states = rollup.state.subscribe();
        // The update for the slot's end may be under way.
        let updated = states.wait_for(|state| schedule.slot_at(state.record.covered().end) != Some(slot));
        let state = timeout(Duration::from_secs(schedule.ethereum_slot_duration), updated).await.ok()?.ok()?;
        if !state.record.has_proposal_in(slot)? {
            return Some(false);
        }
        let mut proposed = state.record.checkpoints().filter(|checkpoint| checkpoint.slot == slot);
        proposed.any(|checkpoint| state.in_chain.contains(&checkpoint.event)).then_some(true)
    }

    /// Checks whether a slot's checkpoint is in the chain. Returns `None` if the record does not cover the slot, or if the checkpoint
    /// was removed again. It also returns `None` on a rollup without any checkpoint, where a missing one says nothing about its builder.
    pub fn has_landed(&self, address: Address, slot: Slot) -> Option<bool> {
        let rollup = self.find(address)?;
        let state = rollup.state.borrow();
        let is_in_chain = || state.record.chain_up_to(state.pending).any(|checkpoint| checkpoint.slot == slot);
        state
            .record
            .has_proposal_in(slot)
            .filter(|was_proposed| if *was_proposed { is_in_chain() } else { state.pending.get() > 0 })
    }

    /// Returns the address that each recent checkpoint of a rollup pays, without any request to L1.
    pub fn coinbases(&self, address: Address) -> Vec<(Slot, Address)> {
        self.find(address).map(|rollup| rollup.state.borrow().record.coinbases.clone().into_iter().collect()).unwrap_or_default()
    }

    /// Returns the slot of the newest recent checkpoint that the record has found in the chain up to the L1 block `head`.
    pub fn last_checkpoint_slot(&self, address: Address, head: L1Block) -> Option<Slot> {
        let rollup = self.find(address)?;
        let state = rollup.state.borrow();
        let event = state.in_chain.iter().find(|event| event.l1_block <= head.number)?;
        state.record.checkpoints().find(|checkpoint| checkpoint.event == *event).map(|checkpoint| checkpoint.slot)
    }

    /// Returns the checkpoint that a rollup's nodes should have at the Unix time `now`, or `None` if the record does not tell.
    pub fn expected_tip(&self, address: Address, now: u64) -> Option<ExpectedTip> {
        let rollup = self.find(address)?;
        rollup.state.borrow().expected_tip(&rollup.l1.schedule(), now)
    }

    /// Returns the checkpoints that a rollup's record has gained since its addition number `after`, in the order of their addition.
    pub(crate) fn added_after(&self, rollup: &RollupBasics, after: u64) -> Vec<RecordedCheckpoint> {
        let rollup = self.started(rollup);
        let mut added: Vec<_> = rollup.state.borrow().record.checkpoints().filter(|one| one.addition > after).cloned().collect();
        added.sort_by_key(|checkpoint| checkpoint.addition);
        added
    }

    /// Checks whether the record of the rollup at `address` is following L1 at the Unix time `now`.
    pub fn is_following(&self, address: Address, now: u64) -> bool {
        self.find(address).is_some_and(|rollup| rollup.state.borrow().is_searchable && rollup.lasting_obstacle(now).is_none())
    }

    /// Returns a warning if the record of the rollup at `address` has not been complete for a few slots at the Unix time `now`.
    pub fn warning(&self, address: Address, now: u64) -> Option<StatusWarning> {
        let reason = self.find(address)?.lasting_obstacle(now)?;
        let message =
            format!("another signer of the keys would go unnoticed on rollup {address}, because {reason}. Run `ollin doctor`");
        Some(StatusWarning { code: WarningCode::SignerSearch, message })
    }

    /// Returns the progress of each record that has checkpoints to read.
    pub fn progress(&self) -> Vec<SearchProgress> {
        self.rollups.borrow().iter().filter_map(|rollup| rollup.state.borrow().progress).collect()
    }

    fn now(&self) -> Option<u64> {
        (self.verified_time)().map(|time| time.as_secs())
    }

    fn find(&self, address: Address) -> Option<Arc<SearchedRollup>> {
        self.rollups.borrow().iter().find(|rollup| rollup.l1.rollup().address == address).cloned()
    }

    /// Returns a rollup's record, and starts it if there is none.
    fn started(&self, l1: &RollupBasics) -> Arc<SearchedRollup> {
        let mut found = None;
        self.rollups.send_if_modified(|rollups| {
            found = rollups.iter().find(|rollup| rollup.l1.rollup() == l1.rollup()).cloned();
            let is_new = found.is_none();
            if is_new {
                rollups.push(Arc::clone(found.insert(Arc::new(SearchedRollup::new(l1.clone())))));
            }
            is_new
        });
        found.expect("the closure has found or inserted the record")
    }
}

impl RecordState {
    fn new(schedule: Schedule) -> Self {
        Self {
            record: SignerRecord::new(schedule),
            in_chain: Vec::new(),
            pending: CheckpointNumber::new(0),
            proven: CheckpointNumber::new(0),
            committee_size: 0,
            proof_submission_epochs: 0,
            is_searchable: true,
            answered: 0,
            progress: None,
        }
    }
}

impl SearchedRollup {
    fn new(l1: RollupBasics) -> Self {
        let state = RecordState::new(l1.schedule());
        Self {
            l1,
            started_at: ollin_clock::now().as_secs(),
            state: watch::Sender::new(state),
            requests: watch::Sender::default(),
        }
    }

    /// Requests an update that covers `slots` slots, and waits for it. Returns false if the record has stopped making progress.
    async fn update(&self, slots: u64) -> bool {
        let (mut state, mut request) = (self.state.subscribe(), 0);
        self.requests.send_modify(|requests| {
            requests.count += 1;
            request = requests.count;
            if slots > RECENT_SLOTS {
                requests.longer_span = Some((slots, tokio::time::Instant::now()));
            }
        });
        loop {
            let additions = state.borrow().record.additions();
            let change = state.wait_for(|state| state.answered >= request || state.record.additions() > additions);
            match timeout(MAX_WAIT_WITHOUT_PROGRESS, change).await {
                Ok(Ok(state)) if state.answered >= request => return true,
                Ok(Ok(_)) => {}
                Ok(Err(_)) | Err(_) => return false,
            }
        }
    }

    /// Returns the reason why the record has not been complete for `WARNING_SLOTS`. The first reading is no such reason.
    fn lasting_obstacle(&self, now: u64) -> Option<Uncertainty> {
        let state = self.state.borrow();
        let age_s = now.saturating_sub(state.record.covered().end.max(self.started_at));
        let is_lasting = state.is_searchable && age_s > self.l1.schedule().slot_duration.saturating_mul(WARNING_SLOTS);
        state.record.uncertainty(RECENT_SLOTS, now).filter(|reason| is_lasting && *reason != Uncertainty::NotReadYet)
    }
}
