//! Executes the leader's drafts before they are claimed (rule R17), with the same code that a successor uses for claimed blocks
//! (rule R16). This module also makes claimed blocks visible to wallets.

use std::time::Duration;

use alloy_primitives::Address;
use ollin_builder::claims::SlotClaims;
use ollin_builder::{Author, DraftResult, ExecutedClaims, ExecutionError, Executor, L1Inputs, L1View, TransientError};
use ollin_clock::slot_to_build;
use ollin_consensus::{Duty, DutyKind, SigningLog};
use ollin_l1::L1;
use ollin_link::ServiceRequest;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{BlockIndex, Slot};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::draft_sender::{Draft, DraftInbox, NotReady};
use crate::outcome::Interrupt;

/// The time that a follower may spend catching up with the leader's view of L1 before it executes a draft.
const L1_SYNC_TIMEOUT: Duration = Duration::from_millis(250);
/// The time allowed for a follower to execute a checkpoint without transactions.
const EMPTY_EXECUTION_TIME: Duration = Duration::from_millis(200);
/// The interval between polls of L1 while this replica is behind the leader.
const L1_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The upper limit on the leader's wait for a follower to confirm a draft, however slow the network is. A draft with transactions
/// gets additional time for executing them.
const MAX_DRAFT_TIMEOUT: Duration = Duration::from_millis(600);

/// Returns how long a leader waits for another replica to confirm a draft. The wait never exceeds half an L1 slot, which matters
/// on chains with fast blocks.
pub(crate) fn draft_timeout(schedule: &Schedule, round_trip: Duration) -> Duration {
    let half_l1_slot = Duration::from_millis(schedule.ethereum_slot_duration.saturating_mul(500));
    (L1_SYNC_TIMEOUT + EMPTY_EXECUTION_TIME).saturating_add(round_trip.saturating_mul(2)).min(MAX_DRAFT_TIMEOUT).min(half_l1_slot)
}

/// A task that executes the leader's drafts with this replica's own view of L1. It claims and signs nothing.
pub struct DraftExecutor {
    drafts: DraftInbox,
    log: SigningLog,
    view: L1View,
    executor: Executor,
}

impl DraftExecutor {
    /// Creates the task from the queue of drafts that [`crate::DraftSender::open`] returns. [`Self::run`] executes them.
    pub fn new(drafts: DraftInbox, log: SigningLog, l1: L1, executor: Executor) -> Self {
        Self { drafts, log, view: L1View { l1, archiver: executor.archiver().clone() }, executor }
    }

    /// Executes drafts and follows claimed blocks until `shutdown` is cancelled.
    pub async fn run(self, shutdown: CancellationToken) {
        let Self { drafts, log, view, executor } = self;
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = answer_drafts(drafts, &view, &executor) => {}
            () = follow_claims(&log, &view, &executor) => {}
        }
    }
}

async fn answer_drafts(DraftInbox(mut drafts): DraftInbox, view: &L1View, executor: &Executor) {
    loop {
        let ServiceRequest { message, reply, .. } = drafts.next().await;
        if let Some(draft) = Draft::checked(message) {
            reply.send_result_of(rehearse(view, executor, draft)).await;
        }
    }
}

/// Makes blocks visible to wallets as their claims are applied on this replica.
///
/// A block that this replica did not rehearse is executed first. The leader waits for only one follower, but any follower may
/// succeed it and would need the results, if only to publish the blobs.
///
/// Blocks without transactions are not made visible. A wallet would gain nothing by basing a transaction on such a block, and
/// would lose that transaction if the slot were missed.
async fn follow_claims(log: &SigningLog, view: &L1View, executor: &Executor) {
    let (mut applied, mut seen, mut done) = (log.applied(), view.archiver.view(), SlotClaims::default());
    loop {
        let (landed, shown) = {
            let seen = seen.borrow_and_update();
            (seen.tip.slot, seen.tips.proposed.block)
        };
        let slot = slot_to_build(&view.l1.schedule()).filter(|slot| Some(*slot) > landed);
        if let Some(draft) = slot.and_then(|slot| claimed(log, slot)).filter(|draft| draft.claims.transactions() > 0) {
            if draft.claims != done
                && !is_executed(executor, &draft.claims)
                && rehearse(view, executor, draft.clone()).await.is_err()
            {
                tokio::time::sleep(L1_SYNC_TIMEOUT).await;
                continue;
            }
            done = draft.claims;
            if done.blocks.last().is_some_and(|last| last.header.global_variables.block_number != shown)
                && let Err(error) = executor.expose_as_proposed(&done.blocks).await
            {
                tracing::debug!(%error, "cannot make claimed blocks visible to wallets");
            }
        }
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return },
            changed = seen.changed() => if changed.is_err() { return },
        }
    }
}

fn claimed(log: &SigningLog, slot: Slot) -> Option<Draft> {
    let first = DutyKind::BlockProposal { index: BlockIndex::new(0) };
    let duty = log.duties_in_slot(slot).into_iter().find(|duty| duty.kind == first)?;
    Some(Draft { proposer: duty.attester, claims: SlotClaims::from_log(|kind| log.bound(&Duty { kind, ..duty }))? })
}

fn is_executed(executor: &Executor, claims: &SlotClaims) -> bool {
    let has_blobs = |header| matches!(executor.archiver().executed(header), Ok(Some(_)));
    executor.cached_block_count(&claims.blocks) == claims.blocks.len()
        && claims.checkpoint.as_ref().is_none_or(|closed| has_blobs(&closed.header))
}

/// Re-executes a draft exactly as this replica would after taking over as leader, and returns the response for the leader.
async fn rehearse(view: &L1View, executor: &Executor, Draft { proposer, claims }: Draft) -> Result<DraftResult, NotReady> {
    let slot = claims.blocks.first().map(|first| first.header.global_variables.slot).unwrap_or_default();
    let repeated = async { executor.reexecute(claims, inputs(view, slot, proposer).await?, Author::Ours).await };
    draft_response(repeated.await)
        .inspect_err(|refusal| tracing::debug!(%slot, %refusal, "not ready to finish the leader's slot"))
}

/// Reads L1's inputs for a draft, retrying briefly. The leader may have seen an L1 block that this replica has not, so each retry
/// makes the archiver poll L1 immediately.
async fn inputs(view: &L1View, slot: Slot, proposer: Address) -> Result<L1Inputs, TransientError> {
    let deadline = Instant::now() + L1_SYNC_TIMEOUT;
    let mut seen = view.archiver.view();
    seen.mark_unchanged();
    loop {
        let read = if view.is_synced(slot) { view.inputs(slot, proposer).await } else { Err(TransientError::NotSynced) };
        if read.is_ok() || Instant::now() >= deadline {
            return read;
        }
        view.archiver.poll_now();
        // A timeout is not an error here. The next iteration checks the archiver again either way.
        let _ = timeout(L1_POLL_INTERVAL, seen.changed()).await;
    }
}

fn draft_response(repeated: Result<ExecutedClaims, ExecutionError>) -> Result<DraftResult, NotReady> {
    match repeated.map_err(Interrupt::from) {
        Ok(executed) => Ok(executed.draft_result()),
        Err(Interrupt::Again(retry)) => Err(NotReady::Unable { reason: retry.to_string() }),
        Err(Interrupt::Concluded(outcome)) => Err(NotReady::GivesUp { reason: outcome.to_string() }),
    }
}

#[cfg(test)]
mod tests {
    use ollin_builder::sample::{drafted, inputs, reexecute};

    use super::*;

    fn rehearse(claims: &SlotClaims, inputs: &L1Inputs) -> Result<DraftResult, NotReady> {
        let executed = |proposal| ExecutedClaims { claims: claims.clone(), proposal: Some(proposal) };
        draft_response(reexecute(claims.clone(), inputs).map(executed).map_err(ExecutionError::Abandoned))
    }

    #[test]
    fn a_follower_is_ready_for_a_draft_only_if_its_own_l1_inputs_reproduce_it() {
        let drafted = ExecutedClaims { claims: SlotClaims::single(drafted(1).checkpoint), proposal: Some(drafted(1)) };
        let elsewhere = L1Inputs { fee_per_l2_gas: 11, ..inputs() };
        let refused = rehearse(&drafted.claims, &elsewhere);
        let says_why = matches!(&refused, Err(NotReady::GivesUp { reason }) if reason.contains("now 11"));
        assert!(says_why, "on another view of L1 it would give the slot up: {refused:?}");
        assert_eq!(drafted.draft_result().blob_hashes.len(), 1);
        assert_eq!(rehearse(&drafted.claims, &inputs()), Ok(drafted.draft_result()));
    }

    #[test]
    fn the_draft_timeout_grows_with_latency_but_is_capped_below_one_l1_slot() {
        let chain =
            |ethereum_slot_duration| Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration };
        let milliseconds = Duration::from_millis;
        assert_eq!(draft_timeout(&chain(12), milliseconds(10)), milliseconds(470));
        assert_eq!(draft_timeout(&chain(12), milliseconds(160)), MAX_DRAFT_TIMEOUT);
        assert_eq!(draft_timeout(&chain(1), milliseconds(160)), milliseconds(500));
    }
}
