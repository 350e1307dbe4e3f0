//! The recovery of a replica after it starts. It runs the roll call, joins Raft, and catches up with the entries that the other
//! replicas reported.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_link::Lane;
use ollin_planted::{Fault, planted};
use ollin_text::comma_separated;
use tokio_util::sync::CancellationToken;

use crate::pace::Pace;
use crate::primitives::error_chain::format_error_chain;
use crate::primitives::incarnation::RaftId;
use crate::raft::Raft;
use crate::recovery::{
    IN_FLIGHT_TIMEOUT, Recovery, RecoveryStatus, RejoinConditions, RollCall, RollCallOutcome, RollCallResponse, StartRefusal,
    StoreBootHistory,
};
use crate::runtime;
use crate::state::entry::StoredMembership;
use crate::store::{ApplyProgress, Database, SharedState, StateMachine, SyncQueue};
use crate::transport::admission::Enlistment;
use crate::transport::{FrameRequest, FrameResponse, TransportClient, TransportState};

/// The timeout for one replica's response to the roll call. It grows with that replica's distance.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
/// The pause between two rounds of the roll call while responses are missing.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The interval between log messages that list the replicas that recovery is waiting for.
const WAITING_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The task that takes a newly started process through recovery. It runs the roll call, joins Raft and catches up with the other
/// replicas' logs.
pub(super) struct RecoveryTask {
    pub(super) recovery: Recovery,
    pub(super) raft: openraft::Raft<Raft, StateMachine>,
    pub(super) client: TransportClient,
    pub(super) shared: TransportState,
    pub(super) state: SharedState,
    pub(super) progress: ApplyProgress,
    /// The latest membership in this replica's own store. The roll call queries these members, and any others that their
    /// responses list.
    pub(super) membership: StoredMembership,
    /// The boot nonces of the processes that have used this store.
    pub(super) store_boots: StoreBootHistory,
    pub(super) enlistment: Enlistment,
    /// The store, and the queue used to wait for its next sync to disk.
    pub(super) store: (Arc<Database>, SyncQueue),
    pub(super) stop: CancellationToken,
}

impl RecoveryTask {
    /// Runs the roll call and then joins Raft, subject to what the responses showed, such as entries to receive first. If this
    /// replica may have lost claims, it demands that slots are closed and waits until they are. Returns early on shutdown.
    pub(super) async fn recover(mut self) {
        let stop = self.stop.clone();
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = self.run() => {}
        }
    }

    async fn run(&mut self) {
        if self.shared.halt.is_halted() {
            return;
        }
        // Drop the demands to close slots that the stored state has already satisfied. A replica that no longer applies entries
        // may have been advertising such a demand since it started.
        if let Err(error) = self.recovery.settle(self.state.read().settled()) {
            return self.shared.halt.halt_on_anchor_error(&error);
        }
        if self.recovery.status() == RecoveryStatus::Whole {
            if let Err(error) = self.recovery.permit_campaigns(&self.raft) {
                self.shared.halt.halt_on_anchor_error(&error);
            }
            return;
        }
        let taken = async {
            let terms = self.call_and_announce().await?;
            self.join_raft(&terms).await
        };
        if let Err(reason) = taken.await {
            self.shared.halt.halt(reason);
        }
    }

    /// Runs the roll call, and then announces to the replicas that responded that this process is joining. From then on, they
    /// refuse any earlier process with the same Raft id. If such a process was only paused and resumes, it cannot form a quorum
    /// without them (safety rule R8).
    async fn call_and_announce(&mut self) -> Result<RejoinConditions, String> {
        let terms = self.run_roll_call(|| FrameRequest::RollCall).await.map_err(|refusal| refusal.to_string())?;
        self.record_boot_in_store().await?;
        if planted(Fault::PartNotAnnounced) {
            return Ok(terms);
        }
        self.run_roll_call(|| FrameRequest::TakePart).await.map_err(|refusal| refusal.to_string())
    }

    /// Durably records this process's boot nonce in the store. This must happen before the process announces itself, so that a
    /// store without the nonce can later be recognized as an older copy.
    async fn record_boot_in_store(&mut self) -> Result<(), String> {
        self.store_boots.push(self.shared.me.boot);
        let (database, sync) = &self.store;
        database.write_boot_history(&self.store_boots).map_err(|error| format_error_chain(&error))?;
        sync.barrier().await.map_err(|error| error.to_string())
    }

    /// Sends `request` to the other members repeatedly until enough of them have responded for this replica to rejoin. If some
    /// are still silent, continues for `IN_FLIGHT_TIMEOUT`, because a vote or acknowledgement from this replica's previous
    /// process may still be on its way to them.
    async fn run_roll_call(&self, request: fn() -> FrameRequest) -> Result<RejoinConditions, StartRefusal> {
        let mut answers = BTreeMap::new();
        let mut excused = self.recovery.excused().subscribe();
        let mut enough_since = None;
        let mut said: Option<Instant> = None;
        loop {
            let refusals = self.query_members(request, &mut answers).await;
            if self.shared.halt.is_halted() {
                // The replica was refused and halted during the requests, so recovery must not continue.
                return std::future::pending().await;
            }
            let excuses = excused.borrow_and_update().clone();
            let (durable_state, membership) = (self.recovery.durable_state(), &self.membership);
            let (own, name, store_boots) = (self.shared.me.raft_id, self.shared.me.name, &self.store_boots);
            let call = RollCall {
                own,
                name,
                durable_state: &durable_state,
                store_boots,
                membership,
                answers: &answers,
                excused: &excuses,
            };
            match call.conclude() {
                RollCallOutcome::Refused(refusal) => return Err(refusal),
                // This store was never used, but other replicas have a log, so keep waiting. The admission task decides whether
                // the store may take a Raft id. An empty volume may have been mounted by mistake.
                RollCallOutcome::Ready(_)
                    if !self.enlistment.is_done() && answers.values().any(|answer| !answer.durable_state.is_empty()) => {}
                RollCallOutcome::Ready(terms) => {
                    self.recovery.set_missing(Default::default());
                    let since = *enough_since.get_or_insert_with(runtime::now);
                    // The pace of a silent voter is unknown.
                    let in_flight = Pace::SLOWEST.extend(IN_FLIGHT_TIMEOUT);
                    if terms.unheard.is_subset(&excuses) || runtime::elapsed(since) >= in_flight {
                        return Ok(terms);
                    }
                }
                RollCallOutcome::Waiting { missing } => {
                    self.recovery.set_missing(missing);
                    if said.is_none_or(|said| runtime::elapsed(said) >= WAITING_LOG_INTERVAL) {
                        tracing::info!(
                            missing = comma_separated(self.recovery.missing().values()),
                            refusals = comma_separated(&refusals),
                            "recovering: these replicas have not answered since this process started"
                        );
                        said = Some(runtime::now());
                    }
                }
            }
            tokio::select! {
                biased;
                _ = excused.changed() => {}
                () = runtime::sleep(RETRY_INTERVAL) => {}
            }
        }
    }

    /// Sends `request` to every other known member and adds the responses to `answers`. Returns the errors of the failed
    /// requests, so that the caller can log them. Retrying does not fix every error, for example when another process has taken
    /// over this Raft id.
    async fn query_members(
        &self,
        request: fn() -> FrameRequest,
        answers: &mut BTreeMap<RaftId, RollCallResponse>,
    ) -> Vec<String> {
        let own = self.shared.me.raft_id;
        let known = answers.values().map(|answer: &RollCallResponse| &answer.membership).chain([&self.membership]);
        let listed: BTreeMap<_, _> =
            known.flat_map(|known| &known.membership.members).map(|(id, member)| (*id, member.name)).collect();
        self.recovery.learn_names(&listed);
        let asked = listed.into_iter().filter(|(id, _)| *id != own).map(|(id, name)| async move {
            match self.client.call(id, Lane::Heartbeat, request(), self.shared.timeout_for(id, REQUEST_TIMEOUT)).await {
                Ok(FrameResponse::RollCall(answer)) => Ok((id, answer)),
                Ok(_) => Err(format!("replica {name} sent an unexpected response")),
                Err(error) => Err(error.to_string()),
            }
        });
        let mut refusals = Vec::new();
        for answer in join_all(asked).await {
            match answer {
                Ok((id, seen)) => drop(answers.insert(id, seen)),
                Err(reason) => refusals.push(reason),
            }
        }
        self.recovery.merge_responses(answers);
        refusals
    }

    async fn join_raft(&self, terms: &RejoinConditions) -> Result<(), String> {
        let RejoinConditions { term, awaited, doubtful, unheard } = terms;
        let recovery = &self.recovery;
        recovery.raise_vote(&self.raft, *term).await?;
        // Set the log position to catch up to before this replica can vote. A vote for a candidate with a shorter log could not
        // be taken back.
        recovery.set_target(terms.ahead_of(recovery.durable_state().place()).into_values().max());
        // A replica that has responded is not down, even if an operator declared it so.
        recovery.excused().send_modify(|excused| excused.retain(|id| unheard.contains(id)));
        if *doubtful {
            self.recovery.doubt(self.shared.me.incarnation());
            tracing::warn!(
                term,
                awaited = comma_separated(awaited.iter().map(|(id, (_, index))| format!("entry {index} of Raft id {id}"))),
                unheard = comma_separated(unheard.iter()),
                "this replica has rejoined, and demands that the slots that have begun are closed"
            );
        } else {
            recovery.become_whole().map_err(|error| error.to_string())?;
            tracing::info!(
                term,
                awaited = comma_separated(awaited.iter().map(|(id, (_, index))| format!("entry {index} of Raft id {id}"))),
                "this replica has rejoined: all other voters answered the roll call"
            );
        }
        let gave_up = !planted(Fault::CampaignWhileBehind) && self.catch_up(terms).await;
        recovery.set_target(None);
        recovery.permit_campaigns(&self.raft).map_err(|error| error.to_string())?;
        if *doubtful || gave_up {
            let me = self.shared.me;
            let mut applied = self.progress.applied.subscribe();
            drop(applied.wait_for(|_| self.state.read().settled().contains(&me.incarnation())).await);
            recovery.become_whole().map_err(|error| error.to_string())?;
            tracing::info!("the slots that this replica demanded to close are now closed");
        }
        Ok(())
    }

    /// Waits until this replica's log has caught up with the logs that the other replicas reported in the roll call. If an
    /// operator declares such a replica down, stops waiting for its entries and returns true. Those entries may hold claims, so
    /// it then also demands that the slots that have begun are closed.
    async fn catch_up(&self, terms: &RejoinConditions) -> bool {
        let recovery = &self.recovery;
        let (mut own, mut excused) = (recovery.watch_durable_state(), recovery.excused().subscribe());
        let mut gave_up = false;
        loop {
            let ahead = terms.ahead_of(own.borrow_and_update().place());
            let there: BTreeMap<_, _> = {
                let excused = excused.borrow_and_update();
                ahead.iter().filter(|(id, _)| !excused.contains(id)).map(|(id, end)| (*id, *end)).collect()
            };
            let target = there.values().max().copied();
            if target < ahead.into_values().max() && !gave_up {
                gave_up = true;
                self.recovery.doubt(self.shared.me.incarnation());
                tracing::warn!(
                    target = target.map(|(term, index)| format!("entry {index} of term {term}")),
                    "no longer waiting for entries from replicas declared down: the slots that have begun will be closed"
                );
            }
            recovery.set_target(target);
            recovery.set_missing(there.into_keys().collect());
            if target.is_none() {
                return gave_up;
            }
            // The results can be ignored, because both senders live as long as `self`.
            tokio::select! {
                biased;
                _ = own.changed() => {}
                _ = excused.changed() => {}
            }
        }
    }
}
