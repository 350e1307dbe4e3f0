//! The transitions of the L1 publishing model. They run the production publisher's logic, optionally with rules dropped, against
//! the modelled L1.

use std::mem::take;

use alloy_primitives::{Address, B256};
use ollin_consensus::state::attempt::AttemptLedger;
use ollin_consensus::{AttemptContent, AttemptRequest, Fees, NonceOutcome, ProposerCalls, PublisherState, RecordedAttempt};
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::units::{L1BlockNumber, SigningRoot};
use ollin_publisher::decide::{self, PublishFacts, decide};
use ollin_publisher::fees::{FeeCaps, L1GasPrices, next_fees};

use super::action::{LedgerAction, LedgerReplica};
use super::rule::LedgerRule;
use super::state::{LedgerState, PUBLISHER};
use super::world::LedgerConfig;
use crate::counterexample::{ImpossibleStep, replay};
use crate::log::ModelPayload;

const MARKET: L1GasPrices = L1GasPrices { base_fee_wei: 100, blob_base_fee_wei: 3, priority_fee_wei: 10 };
/// The length of a slot, in seconds. The slot's L1 block comes one second after its start.
const SLOT_SECONDS: u64 = 2;

/// The content that the leader wants to send for the current slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wanted {
    Bundle,
    VotesAlone,
}

/// The transition function of the L1 publishing model, for one configuration and one set of dropped rules.
#[derive(Clone, Debug)]
pub struct LedgerProtocol {
    world: LedgerConfig,
    without: Vec<LedgerRule>,
}

impl LedgerProtocol {
    /// Creates the model for the configuration `world`, with the rules in `without` dropped.
    pub fn new(world: LedgerConfig, without: &[LedgerRule]) -> Self {
        Self { world, without: without.to_vec() }
    }

    fn keeps(&self, rule: LedgerRule) -> bool {
        !self.without.contains(&rule)
    }

    /// Returns the state after `action`, or `None` if the action is not possible in `state`.
    pub fn step(&self, state: &LedgerState, action: LedgerAction) -> Option<LedgerState> {
        if action.replica().is_some_and(|replica| replica as usize >= self.world.replicas) {
            return None;
        }
        match action {
            LedgerAction::Lead(replica) => (state.leader != replica).then(|| LedgerState { leader: replica, ..state.clone() }),
            LedgerAction::Publish(replica) => self.publish(state, replica, Wanted::Bundle),
            LedgerAction::Vote(replica) => self.may_vote(state).then(|| self.publish(state, replica, Wanted::VotesAlone))?,
            LedgerAction::Hurry(replica) => self.prepare_unrecorded(state, replica),
            LedgerAction::Send(replica) => self.send(state, replica),
            LedgerAction::Crash(replica) => state.prepared[replica as usize].map(|_| with_prepared(state.clone(), replica, None)),
            LedgerAction::Learn => self.record_l1_outcome(state),
            LedgerAction::Believe => self.trust_single_endpoint(state),
            LedgerAction::Mine => on_l1(state, |next| next.l1.mine(next.now)),
            LedgerAction::Drop => on_l1(state, |next| (!take(&mut next.l1.pool).is_empty()).then_some(())),
            LedgerAction::Reorg => on_l1(state, |next| next.l1.reorg(self.world.reorgs)),
            LedgerAction::Finalize => on_l1(state, finalize),
            LedgerAction::Tick => {
                let now = state.now.next().filter(|slot| slot.get() <= self.world.slots)?;
                Some(LedgerState { now, ..state.clone() })
            }
        }
    }

    /// Replays `steps` and checks whether the final state violates S4.
    pub(super) fn breaks(&self, steps: &[LedgerAction]) -> Result<bool, ImpossibleStep<LedgerAction>> {
        let end = replay(LedgerState::initial(), steps, |state, action| self.step(state, action))?;
        Ok(!end.has_one_live_attempt())
    }

    /// Checks whether votes may be sent alone. As in the production publisher, a slot gets at most one such mined transaction.
    /// The limit of two nonces a slot keeps the model finite.
    fn may_vote(&self, state: &LedgerState) -> bool {
        let mined = state.ledger.publisher(PUBLISHER).mined;
        let is_own = |attempt: &RecordedAttempt| attempt.request.slot == state.now && attempt.root.is_none();
        let has_room = state.l1.transaction_count() < 2 * state.now.get();
        self.world.has_votes && has_room && !mined.iter().flat_map(|mined| &mined.attempts).any(is_own)
    }

    /// Runs one iteration of the leader's publisher for the current slot. Returns the state in which `replica` holds an attempt
    /// ready to send, or `None` if it is not the leader or has nothing to send.
    fn publish(&self, state: &LedgerState, replica: LedgerReplica, wanted: Wanted) -> Option<LedgerState> {
        if state.leader != replica || wanted == Wanted::Bundle && state.l1.has_landed(state.now) {
            return None;
        }
        let known = state.ledger.publisher(PUBLISHER);
        let newest = known.at_next_nonce().last().map(|newest| self.as_sent(*newest));
        let is_sent = newest.is_some() && state.prepared[replica as usize] == newest;
        match (self.decide(state, &known, is_sent, wanted), newest) {
            (decide::PublishAction::Record, _) => {
                let mut next = state.clone();
                let attempt = self.record(&mut next.ledger, state, replica, wanted)?;
                Some(with_prepared(next, replica, Some(attempt)))
            }
            (decide::PublishAction::Send, Some(_)) if !is_sent => Some(with_prepared(state.clone(), replica, newest)),
            // The separate `Learn` step models the log catching up with L1.
            (decide::PublishAction::Resolve | decide::PublishAction::CloseGap, _) => None,
            (decide::PublishAction::CancelPlain, _) => unreachable!("the model's pool holds no transaction of another sender"),
            (decide::PublishAction::Send | decide::PublishAction::Wait | decide::PublishAction::SlotOver, _) => None,
        }
    }

    /// Asks the production publisher's `decide` function what to do next in the modelled state.
    ///
    /// A sent attempt always counts as old enough to be replaced, because the model represents waiting by taking other steps
    /// first.
    ///
    /// `decide` also notices when the log treats a nonce as spent although L1 does not. That check is disabled if `NoSingleWord`
    /// or `MinedIsNotFinal` is dropped, because it would hide the violation that the dropped rule prevents.
    fn decide(&self, state: &LedgerState, known: &PublisherState, is_sent: bool, wanted: Wanted) -> decide::PublishAction {
        let slot_start = state.now.get() * SLOT_SECONDS;
        let looks_again = self.keeps(LedgerRule::NoSingleWord) && self.keeps(LedgerRule::MinedIsNotFinal);
        decide(&PublishFacts {
            slot: state.now,
            has_bundle: wanted == Wanted::Bundle,
            open: known.at_next_nonce(),
            spent: known.has_spent_open_nonce(state.l1.transaction_count()),
            behind_gap: looks_again && known.has_nonce_gap(state.l1.transaction_count()),
            sent_at: is_sent.then_some(slot_start),
            outpriced: false,
            is_other_kind_pending: false,
            head_time: slot_start,
            slot_start,
            slot_end: slot_start + SLOT_SECONDS,
            now: slot_start,
            l1_slot_duration: 1,
            stall: 0,
            max_attempts: self.world.attempts,
        })
    }

    /// Records the next attempt in `ledger`, with the nonce and fees that the production publisher would choose.
    fn record(
        &self,
        ledger: &mut AttemptLedger,
        state: &LedgerState,
        replica: LedgerReplica,
        wanted: Wanted,
    ) -> Option<RecordedAttempt> {
        let known = ledger.publisher(PUBLISHER);
        let nonce = known.next_nonce.unwrap_or(state.l1.transaction_count());
        let earlier: Vec<Fees> = known.at_next_nonce().iter().map(|attempt| attempt.request.fees).collect();
        let duty = Duty { slot: state.now, kind: DutyKind::AttestationsAndSigners, attester: Address::ZERO };
        let votes = ProposerCalls {
            attester: duty.attester,
            has_bundle: false,
            has_signal: true,
            has_slashing_vote: false,
            execution: None,
        };
        let request = AttemptRequest {
            slot: state.now,
            publisher: PUBLISHER,
            nonce,
            content: if wanted == Wanted::Bundle { AttemptContent::Bundle { duty } } else { AttemptContent::Calls(votes) },
            gas_limit: 1,
            fees: next_fees(&MARKET, &earlier, &FeeCaps::default()).ok()?,
        };
        // The log binds payload X. With the rule dropped, a replica other than A ignores the log and sends its own payload Y.
        let own =
            if replica == LedgerReplica::A || self.keeps(LedgerRule::OneCheckpoint) { ModelPayload::X } else { ModelPayload::Y };
        let number = ledger.record(&request, Some(root(own))).ok()?;
        ledger.open_attempt(PUBLISHER, nonce, number).map(|attempt| self.as_sent(*attempt))
    }

    /// Returns `attempt` as it is sent to L1. It is unchanged unless the rule `FeesDouble` is dropped, in which case it gets the
    /// fees of a first attempt.
    ///
    /// The fees are lowered here, and not when the attempt is recorded, because the real ledger refuses an attempt that does not
    /// double them.
    fn as_sent(&self, mut attempt: RecordedAttempt) -> RecordedAttempt {
        if !self.keeps(LedgerRule::FeesDouble)
            && let Ok(fees) = next_fees(&MARKET, &[], &FeeCaps::default())
        {
            attempt.request.fees = fees;
        }
        attempt
    }

    /// Prepares an attempt for sending without recording it in the log, as a replica might that wrongly assumes it leads. Returns
    /// `None` unless the rule `RecordedBeforeSent` is dropped.
    fn prepare_unrecorded(&self, state: &LedgerState, replica: LedgerReplica) -> Option<LedgerState> {
        if self.keeps(LedgerRule::RecordedBeforeSent) {
            return None;
        }
        let attempt = self.record(&mut state.ledger.clone(), state, replica, Wanted::Bundle)?;
        Some(with_prepared(state.clone(), replica, Some(attempt)))
    }

    /// Delivers the replica's prepared attempt to L1's pool. Returns `None` if its nonce is already spent, because every pool
    /// would reject it.
    fn send(&self, state: &LedgerState, replica: LedgerReplica) -> Option<LedgerState> {
        let attempt = state.prepared[replica as usize]?;
        let (nonce, slot) = (attempt.request.nonce, attempt.request.slot);
        if nonce < state.l1.transaction_count() {
            return None;
        }
        let mut next = state.clone();
        if let Some(sent) = attempt.root {
            let payload = if sent == root(ModelPayload::X) { ModelPayload::X } else { ModelPayload::Y };
            next.released.entry(slot).or_default().add(payload);
        }
        next.l1.arrive(attempt);
        let newest = state.newest_at(nonce).map(|newest| self.as_sent(newest));
        let has_met = newest.is_some() && (newest == Some(attempt) || newest.as_ref() == state.l1.pool.get(&nonce));
        next.newest_attempt_lost |= has_met && next.l1.pool.get(&nonce) != newest.as_ref();
        Some(next)
    }

    /// Records in the attempt ledger the first change on L1 that the ledger does not show yet: a nonce that was mined, reorged or
    /// finalized.
    fn record_l1_outcome(&self, state: &LedgerState) -> Option<LedgerState> {
        let (publisher, count) = (PUBLISHER, state.l1.transaction_count());
        let known = state.ledger.publisher(publisher);
        let spent = known.lowest_open().map(|(nonce, _)| nonce).filter(|nonce| *nonce < count);
        let (tx_hash, l1_block, l1_block_hash) = (B256::ZERO, L1BlockNumber::new(0), B256::ZERO);
        let mined = spent.map(|nonce| NonceOutcome::Mined { publisher, nonce, tx_hash, l1_block, l1_block_hash });
        let followed = || {
            known.mined.iter().find_map(|mined| match mined.nonce {
                nonce if nonce >= count => Some(NonceOutcome::Reorged { publisher, nonce }),
                nonce if nonce < state.l1.finalized => Some(NonceOutcome::Settled { publisher, nonce }),
                _ => None,
            })
        };
        let outcome = mined.or_else(followed)?;
        let mut next = state.clone();
        next.ledger.record_outcome(&outcome).ok()?;
        if let Some(nonce) = spent.filter(|_| !self.keeps(LedgerRule::MinedIsNotFinal)) {
            next.ledger.record_outcome(&NonceOutcome::Settled { publisher, nonce }).ok()?;
        }
        Some(next)
    }

    fn trust_single_endpoint(&self, state: &LedgerState) -> Option<LedgerState> {
        if self.keeps(LedgerRule::NoSingleWord) {
            return None;
        }
        let nonce = state.ledger.publisher(PUBLISHER).open.first()?.request.nonce;
        let mut next = state.clone();
        next.ledger.record_outcome(&NonceOutcome::ForeignSpend { publisher: PUBLISHER, nonce }).ok()?;
        Some(next)
    }
}

fn with_prepared(mut state: LedgerState, replica: LedgerReplica, attempt: Option<RecordedAttempt>) -> LedgerState {
    state.prepared[replica as usize] = attempt;
    state
}

fn on_l1(state: &LedgerState, change: impl FnOnce(&mut LedgerState) -> Option<()>) -> Option<LedgerState> {
    let mut next = state.clone();
    change(&mut next)?;
    Some(next)
}

/// Finalizes the next L1 block. Prepared attempts for final nonces are discarded, because they can no longer have any effect.
fn finalize(next: &mut LedgerState) -> Option<()> {
    next.l1.finalize()?;
    let finalized = next.l1.finalized;
    for hand in &mut next.prepared {
        hand.take_if(|attempt| attempt.request.nonce < finalized);
    }
    Some(())
}

fn root(payload: ModelPayload) -> SigningRoot {
    SigningRoot::new(B256::repeat_byte(payload as u8 + 1))
}
