//! Executing what another replica is about to claim (rule R17), by the very code that executes it once it is claimed (rule R16), and
//! showing what is claimed.

use std::time::Duration;

use alloy_primitives::Address;
use ollin_builder::claims::Claims;
use ollin_builder::{Author, Executed, ExecutionError, Executor, L1Inputs, L1View, Ready, Unavailable};
use ollin_clock::slot_to_build;
use ollin_consensus::{Duty, DutyKind, SigningLog};
use ollin_l1::L1;
use ollin_link::Question;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{BlockIndex, Slot};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::outcome::Pass;
use crate::readiness::{DRAFTS, Draft, NotReady};
use crate::release::has_earlier_release;

/// How long a replica may take to read L1 as far as the leader has.
const READ: Duration = Duration::from_millis(250);
/// And to execute a checkpoint without transactions.
const EXECUTE: Duration = Duration::from_millis(200);
/// Pause between looks at an L1 that is behind.
const LOOK: Duration = Duration::from_millis(50);
/// The most that a leader waits, however far away the others are.
const PATIENCE: Duration = Duration::from_millis(600);

/// How long a leader waits for another replica to be ready. Where L1 blocks come fast, at most for half of one.
pub(crate) fn patience(schedule: &Schedule, round_trip: Duration) -> Duration {
    let half_l1_slot = Duration::from_millis(schedule.ethereum_slot_duration.saturating_mul(500));
    (READ + EXECUTE).saturating_add(round_trip.saturating_mul(2)).min(PATIENCE).min(half_l1_slot)
}

/// Executes the leader's drafts on this replica's own view of L1. Nothing is claimed or signed.
pub struct Rehearsal {
    drafts: mpsc::Receiver<Question>,
    log: SigningLog,
    view: L1View,
    executor: Executor,
}

impl Rehearsal {
    /// Takes the drafts of [`crate::Readiness::open`]; [`Self::run`] executes them.
    pub fn new(drafts: mpsc::Receiver<Question>, log: SigningLog, l1: L1, executor: Executor) -> Self {
        Self { drafts, log, view: L1View { l1, archiver: executor.archiver().clone() }, executor }
    }

    /// Works until `shutdown`.
    pub async fn run(self, shutdown: CancellationToken) {
        let Self { drafts, log, view, executor } = self;
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = answer_drafts(drafts, &view, &executor) => {}
            () = follow_claims(&log, &view, &executor) => {}
        }
    }
}

async fn answer_drafts(mut drafts: mpsc::Receiver<Question>, view: &L1View, executor: &Executor) {
    while let Some(Question { bytes, mut reply, .. }) = drafts.recv().await {
        let Some(draft) = Draft::decode(&bytes) else { continue };
        tokio::select! {
            // The leader has gone on without this replica.
            () = reply.closed() => {}
            answer = rehearse(view, executor, draft) => drop(reply.send(DRAFTS.encode(&answer))),
        }
    }
}

/// Shows every block whose claim is applied here, and first executes one that was claimed without this replica: the leader waits for one
/// follower, and either may succeed it, also when nothing is left to do but to publish the blobs.
///
/// Blocks without transactions are not shown. A wallet would anchor in them, gain nothing, and lose its transaction with their slot.
async fn follow_claims(log: &SigningLog, view: &L1View, executor: &Executor) {
    let (mut applied, mut seen, mut done) = (log.applied(), view.archiver.view(), Claims::default());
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
                tokio::time::sleep(READ).await;
                continue;
            }
            done = draft.claims;
            if done.blocks.last().is_some_and(|last| last.header.global_variables.block_number != shown)
                && !has_earlier_release(log)
                && let Err(error) = executor.show(&done.blocks).await
            {
                tracing::debug!(%error, "claimed blocks are not shown");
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
    Some(Draft { proposer: duty.attester, claims: Claims::bound(|kind| log.bound(&Duty { kind, ..duty }))? })
}

fn is_executed(executor: &Executor, claims: &Claims) -> bool {
    let has_blobs = |header| matches!(executor.archiver().executed(header), Ok(Some(_)));
    executor.held(&claims.blocks) == claims.blocks.len()
        && claims.checkpoint.as_ref().is_none_or(|closed| has_blobs(&closed.header))
}

/// What this replica would do as successor.
async fn rehearse(view: &L1View, executor: &Executor, Draft { proposer, claims }: Draft) -> Result<Ready, NotReady> {
    let slot = claims.blocks.first().map(|first| first.header.global_variables.slot).unwrap_or_default();
    let repeated = async { executor.repeat(claims, inputs(view, slot, proposer).await?, Author::Ours).await };
    readiness(repeated.await).inspect_err(|refusal| tracing::debug!(%slot, %refusal, "not ready to finish the leader's slot"))
}

/// The leader has seen the L1 block that this replica may still wait for: it looks at once.
async fn inputs(view: &L1View, slot: Slot, proposer: Address) -> Result<L1Inputs, Unavailable> {
    let deadline = Instant::now() + READ;
    let mut seen = view.archiver.view();
    seen.mark_unchanged();
    loop {
        let read = if view.is_synced(slot) { view.inputs(slot, proposer).await } else { Err(Unavailable::NotSynced) };
        if read.is_ok() || Instant::now() >= deadline {
            return read;
        }
        view.archiver.look_now();
        // Whether something new was read or not: the next look tells.
        let _ = timeout(LOOK, seen.changed()).await;
    }
}

fn readiness(repeated: Result<Executed, ExecutionError>) -> Result<Ready, NotReady> {
    match repeated.map_err(Pass::from) {
        Ok(executed) => Ok(executed.ready()),
        Err(Pass::Again(retry)) => Err(NotReady::Unable { reason: retry.to_string() }),
        Err(Pass::Concluded(outcome)) => Err(NotReady::GivesUp { reason: outcome.to_string() }),
    }
}

#[cfg(test)]
mod tests {
    use ollin_builder::sample::{drafted, inputs, reexecute};

    use super::*;

    fn rehearse(claims: &Claims, inputs: &L1Inputs) -> Result<Ready, NotReady> {
        let executed = |proposal| Executed { claims: claims.clone(), proposal: Some(proposal) };
        readiness(reexecute(claims.clone(), inputs).map(executed).map_err(ExecutionError::Abandoned))
    }

    #[test]
    fn a_replica_is_ready_for_what_it_would_finish_and_for_nothing_else() {
        let drafted = Executed { claims: Claims::single(drafted(1).checkpoint), proposal: Some(drafted(1)) };
        let elsewhere = L1Inputs { fee_per_l2_gas: 11, ..inputs() };
        let refused = rehearse(&drafted.claims, &elsewhere);
        let says_why = matches!(&refused, Err(NotReady::GivesUp { reason }) if reason.contains("now 11"));
        assert!(says_why, "on another view of L1 it would give the slot up: {refused:?}");
        assert_eq!(drafted.ready().blob_hashes.len(), 1);
        assert_eq!(rehearse(&drafted.claims, &inputs()), Ok(drafted.ready()));
    }

    #[test]
    fn a_leader_waits_for_a_few_hundred_milliseconds_and_never_for_a_whole_l1_block() {
        let chain =
            |ethereum_slot_duration| Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration };
        let milliseconds = Duration::from_millis;
        assert_eq!(patience(&chain(12), milliseconds(10)), milliseconds(470));
        assert_eq!(patience(&chain(12), milliseconds(160)), PATIENCE);
        assert_eq!(patience(&chain(1), milliseconds(160)), milliseconds(500));
    }
}
