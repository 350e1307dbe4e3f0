//! The simulated publisher task, which uses the production decision logic. It sends a claimed bundle to L1 only through recorded
//! attempts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_consensus::simulation::{ProcessId, SimulatedWorld};
use ollin_consensus::{
    AttemptContent, AttemptError, AttemptGrant, AttemptRefusal, AttemptRequest, CommandError, LogError, NonceOutcome,
    PublisherState, RecordedAttempt, SigningLog,
};
use ollin_guard::{Duty, DutyKind};
use ollin_leader_policy::LandingReports;
use ollin_protocol::units::{L1BlockNumber, Slot};
use ollin_publisher::SentAttempt;
use ollin_publisher::decide::{PublishAction, PublishFacts, decide};
use ollin_publisher::fees::{AboveCap, FeeCaps, L1GasPrices, next_fees};
use ollin_publisher::finality::{NonceObservation, NonceStatus, follow};

use super::host::{L1_SLOT, schedule, slot_at, timestamp};
use super::l1::{PUBLISHER, SimulatedL1Head, transaction_hash};
use super::network::world;
use super::process::{ProcessContext, pause};
use super::trace::SimulationEvent;

/// The interval between iterations of the publisher's loop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The number of iterations of the publisher's loop between calls to `settle`, which tracks mined attempts and advances the
/// watermark.
const POLLS_PER_SETTLE: u64 = 5;
/// The timeout of a log command, after which its outcome is unknown.
const COMMAND_TIMEOUT: Duration = Duration::from_millis(400);
/// The time, measured by L1's block timestamps, after which an attempt that has not been mined is replaced with higher fees.
const STALL_TIMEOUT: Duration = Duration::from_millis(400);
/// The maximum number of attempts for one slot at one nonce.
const MAX_ATTEMPTS: usize = 4;
/// The number of polls after which a spent nonce is recorded as spent by someone else, if none of our attempts at that nonce has
/// a receipt.
const FOREIGN_SPEND_AFTER_POLLS: u32 = 30;
const MARKET: L1GasPrices = L1GasPrices { base_fee_wei: 100, blob_base_fee_wei: 3, priority_fee_wei: 10 };

/// The simulated publisher of one process. It keeps no state that a new leader could not rebuild from the log.
pub(super) struct SimulatedPublisher {
    site: Arc<ProcessContext>,
    log: SigningLog,
    /// The L1 time at which this process last sent each attempt, keyed by nonce and attempt number.
    sent_at: BTreeMap<(u64, u32), u64>,
    /// The attempt that this process has sent last, if the pool refused it for its kind.
    refused: Option<RecordedAttempt>,
    landings: LandingReports,
    /// The attempt whose hash this process has learnt last.
    known: Option<RecordedAttempt>,
    unresolved: u32,
    polls: u64,
    /// The slot up to which the signing log has dropped its payloads at this process's last request.
    dropped: Option<Slot>,
    /// The slot to which the signing log has raised its watermark at this process's last request.
    raised: Option<Slot>,
}

/// An error from one iteration of the publisher's loop. The next iteration retries.
#[derive(Debug, thiserror::Error)]
enum SimulatedPublishError {
    #[error(transparent)]
    Attempt(#[from] AttemptError),
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error(transparent)]
    Outcome(#[from] LogError<AttemptRefusal>),
    #[error(transparent)]
    Fees(#[from] AboveCap),
    #[error("L1 does not answer")]
    L1Gone,
}

impl SimulatedPublisher {
    pub(super) fn new(site: Arc<ProcessContext>, log: SigningLog) -> Self {
        Self {
            site,
            log,
            sent_at: BTreeMap::new(),
            refused: None,
            landings: LandingReports::default(),
            known: None,
            unresolved: 0,
            polls: 0,
            dropped: None,
            raised: None,
        }
    }

    pub(super) async fn run(mut self) {
        let (landings, log) = (self.landings.clone(), self.log.clone());
        drop(world().spawn(async move { landings.exchange(&log).await }));
        loop {
            pause(POLL_INTERVAL).await;
            self.record_known_hash();
            if self.log.role().borrow().active_term().is_none() {
                continue;
            }
            // Errors are ignored, because the next iteration retries.
            drop(self.publish().await);
            self.polls += 1;
            if self.polls.is_multiple_of(POLLS_PER_SETTLE) {
                drop(self.settle().await);
            }
        }
    }

    /// Records that the replicas' reports have told this one the hash of the newest attempt, which the status would show.
    fn record_known_hash(&mut self) {
        let Some(attempt) = self.log.publisher_state(PUBLISHER).open.last().copied() else { return };
        if self.landings.transaction_hash(&attempt) == Some(transaction_hash(&attempt))
            && self.known.replace(attempt) != Some(attempt)
        {
            self.site.record(SimulationEvent::KnowsTransaction { host: self.site.host, attempt });
        }
    }

    /// Takes the next publishing action, if any, for the slot of the next L1 block.
    async fn publish(&mut self) -> Result<(), SimulatedPublishError> {
        let head = self.site.l1.head(self.site.host).ok_or(SimulatedPublishError::L1Gone)?;
        let now = self.site.clock.now(&world());
        let slot = slot_at((head.at + L1_SLOT).max(now));
        let Some(duty) = self.bundle(slot) else { return Ok(()) };
        if self.site.l1.tip(self.site.host).is_some_and(|tip| tip >= slot) {
            return Ok(());
        }
        let state = self.log.publisher_state(PUBLISHER);
        let count = self.site.l1.transaction_count(self.site.host).ok_or(SimulatedPublishError::L1Gone)?;
        let open = state.at_next_nonce();
        let newest = open.last();
        let schedule = schedule();
        let facts = PublishFacts {
            has_bundle: true,
            slot,
            open,
            spent: state.has_spent_open_nonce(count),
            behind_gap: state.has_nonce_gap(count),
            sent_at: newest.and_then(|attempt| self.sent_at.get(&(attempt.request.nonce, attempt.number))).copied(),
            outpriced: false,
            is_other_kind_pending: self.refused.is_some_and(|refused| Some(&refused) == newest),
            head_time: timestamp(head.at),
            slot_start: schedule.slot_start(slot),
            slot_end: schedule.slot_end(slot),
            now: timestamp(now),
            l1_slot_duration: schedule.ethereum_slot_duration,
            stall: u64::try_from(STALL_TIMEOUT.as_millis()).unwrap_or(u64::MAX),
            max_attempts: MAX_ATTEMPTS,
        };
        match (decide(&facts), newest) {
            (PublishAction::Wait | PublishAction::SlotOver, _) | (PublishAction::Send, None) => Ok(()),
            (PublishAction::Resolve, _) => self.resolve(&state).await,
            (PublishAction::CloseGap, _) => self.close_gap(&state, count).await,
            (action @ (PublishAction::Record | PublishAction::CancelPlain), _) => {
                let content = if action == PublishAction::Record {
                    AttemptContent::Bundle { duty }
                } else {
                    AttemptContent::PlainCancellation
                };
                let grant = self.record(slot, content, state.next_nonce.unwrap_or(count), &state).await?;
                self.send(head, slot, grant);
                Ok(())
            }
            (PublishAction::Send, Some(newest)) => {
                let grant = self.log.reissue_attempt(PUBLISHER, newest.request.nonce, newest.number).await?;
                self.send(head, slot, grant);
                Ok(())
            }
        }
    }

    fn bundle(&self, slot: Slot) -> Option<Duty> {
        self.log.duties_in_slot(slot).into_iter().find(|duty| duty.kind == DutyKind::AttestationsAndSigners)
    }

    async fn record(
        &self,
        slot: Slot,
        content: AttemptContent,
        nonce: u64,
        state: &PublisherState,
    ) -> Result<AttemptGrant, SimulatedPublishError> {
        let earlier: Vec<_> = state.at_next_nonce().iter().map(|attempt| attempt.request.fees).collect();
        let request = AttemptRequest {
            slot,
            publisher: PUBLISHER,
            nonce,
            content,
            gas_limit: 1,
            fees: next_fees(&MARKET, &earlier, &FeeCaps::default())?,
        };
        Ok(self.log.record_attempt(request, deadline()).await?)
    }

    /// Sends a recorded attempt to L1. It arrives after a random delay, so attempts may arrive in any order.
    fn send(&mut self, head: SimulatedL1Head, slot: Slot, grant: AttemptGrant) {
        let attempt = *grant.attempt();
        let world = world();
        // The process may have been paused since it decided to send. A cancellation may be of an earlier slot than the bundle.
        if timestamp(self.site.clock.now(&world)) >= schedule().slot_end(slot) {
            return;
        }
        self.sent_at.insert((attempt.request.nonce, attempt.number), timestamp(head.at));
        self.refused = self.site.l1.holds_other_kind(&attempt).then_some(attempt);
        let sent = SentAttempt { nonce: attempt.request.nonce, number: attempt.number, hash: transaction_hash(&attempt) };
        self.landings.record().send_modify(|record| record.accounts.entry(PUBLISHER).or_default().last_sent = Some(sent));
        self.site.record(SimulationEvent::Sent { host: self.site.host, attempt });
        let l1 = self.site.l1.clone();
        let way = Duration::from_micros(world.below(u64::try_from(l1.max_submission_delay().as_micros()).unwrap_or(u64::MAX)));
        drop(world.spawn_in(ProcessId::default(), async move {
            pause(way).await;
            if let Some(world) = SimulatedWorld::current() {
                l1.arrive(&world, attempt);
            }
        }));
    }

    /// Records in the signing log that `nonce` is unspent again, if the log treats it as spent but all L1 endpoints report it as
    /// unspent. Otherwise the publisher would skip that nonce, and L1 could mine no later transaction.
    async fn close_gap(&self, state: &PublisherState, nonce: u64) -> Result<(), SimulatedPublishError> {
        let is_followed = state.mined.iter().any(|mined| mined.nonce == nonce);
        if !is_followed && self.site.l1.is_unspent_for_all(nonce) {
            self.log.record_outcome(NonceOutcome::Reorged { publisher: PUBLISHER, nonce }, deadline()).await?;
        }
        Ok(())
    }

    /// Finds out which attempt was mined at a spent nonce, and records it.
    async fn resolve(&mut self, state: &PublisherState) -> Result<(), SimulatedPublishError> {
        let Some((nonce, open)) = state.lowest_open() else { return Ok(()) };
        for attempt in open.iter().rev() {
            let tx_hash = transaction_hash(attempt);
            let Some(receipt) = self.site.l1.receipt(self.site.host, tx_hash) else { continue };
            self.unresolved = 0;
            let (l1_block, l1_block_hash) = (receipt.block, receipt.block_hash);
            let mined = NonceOutcome::Mined { publisher: PUBLISHER, nonce, tx_hash, l1_block, l1_block_hash };
            return Ok(self.log.record_outcome(mined, deadline()).await?);
        }
        self.unresolved += 1;
        if self.unresolved >= FOREIGN_SPEND_AFTER_POLLS {
            self.unresolved = 0;
            self.log.record_outcome(NonceOutcome::ForeignSpend { publisher: PUBLISHER, nonce }, deadline()).await?;
        }
        Ok(())
    }

    /// Updates the attempt ledger from L1, by recording which attempts were mined and which of those are final. Then drops the
    /// payloads of finalized slots and raises the watermark.
    async fn settle(&mut self) -> Result<(), SimulatedPublishError> {
        let (l1, host) = (self.site.l1.clone(), self.site.host);
        let count = l1.transaction_count(host).ok_or(SimulatedPublishError::L1Gone)?;
        let finalized = l1.finalized(host).ok_or(SimulatedPublishError::L1Gone)?;
        let state = self.log.publisher_state(PUBLISHER);
        if state.lowest_open().is_some_and(|(nonce, _)| count > nonce) {
            self.resolve(&state).await?;
        }
        for mined in &state.mined {
            let nonce = mined.nonce;
            let block = l1.receipt(host, mined.at.tx_hash).map(|receipt| receipt.block);
            let outcome = match follow(mined, &NonceObservation { block, count, finalized: L1BlockNumber::new(finalized.number) })
            {
                NonceStatus::Spent => continue,
                NonceStatus::Final => NonceOutcome::Settled { publisher: PUBLISHER, nonce },
                NonceStatus::Gone => NonceOutcome::Reorged { publisher: PUBLISHER, nonce },
            };
            self.log.record_outcome(outcome, deadline()).await?;
        }
        // Keep the payloads of attempts that are open or not yet final, because they may have to be sent again.
        let unsettled = state.mined.iter().flat_map(|mined| &mined.attempts);
        let needed = state.open.iter().chain(unsettled).map(|attempt| attempt.request.slot).min();
        let passed = slot_at(finalized.at).previous();
        let line = passed.map(|line| needed.and_then(Slot::previous).map_or(line, |needed| needed.min(line)));
        if line > self.dropped {
            self.log.drop_payloads(line.unwrap_or_default(), deadline()).await?;
            self.dropped = line;
        }
        if passed > self.raised {
            self.log.raise_watermark(passed.unwrap_or_default(), deadline()).await?;
            self.raised = passed;
        }
        Ok(())
    }
}

fn deadline() -> Instant {
    ollin_consensus::runtime::now() + COMMAND_TIMEOUT
}
