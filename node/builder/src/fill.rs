//! Fills a block by count, by gas and by measured time.
//!
//! Transactions are tried in the order of their priority fees. That order alone would let a few expensive ones keep all others out: data
//! gas is free, time is not priced at all, and a transaction that fails pays nothing. So the last quarter of a block, the *reserve*, goes
//! first to transactions that cost about as much as a transfer. [`Round`] lists the steps.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_execution::{Block, Left, MAX_TRANSACTIONS, Room};
use ollin_mempool::Candidate;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_world_state::ReadError;
use rustix::time::{ClockId, clock_gettime};

use crate::budget::Budget;
use crate::suspects::Suspects;

/// The estimated time of a Poseidon2 permutation, with the reads around it, on a slow core.
const HASH: Duration = Duration::from_micros(30);
/// The reserve's part of a block's time, gas and number of transactions.
const RESERVE_PERCENT: u8 = 25;
/// The part of a block's time that may be wasted before [`Round::ByPriority`] takes no more public calls.
const WASTED_BY_PRIORITY_PERCENT: u8 = 25;
/// The same for [`Round::Oldest`]. It includes the waste of the first round.
const WASTED_IN_ALL_PERCENT: u8 = 75;
/// The part of a block's time after which a transaction that is taken back counts as overlong. It then opens a later block, where it has
/// no limit, so that it pays or fails and cannot waste one block after the other.
const OVERLONG_PERCENT: u8 = 25;
/// The part of a block's time that a transaction with public calls gets in the reserve. A payer that wastes three quarters as much is
/// remembered.
const QUICK_PERCENT: u8 = 2;
/// The blob fields that such a transaction may take, its public effects included.
const QUICK_FIELDS: usize = 192;

/// Reads the body of a transaction, if it is still there.
type Bodies<'a> = &'a dyn Fn(TxHash) -> Option<Tx>;

/// One walk over the transactions that are still waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    /// Up to the reserve, all but the public calls of payers that have failed unpaid.
    ByPriority,
    /// In the reserve, small transactions without public calls. They cannot fail, and their cost is known.
    Plain,
    /// In the reserve, small transactions with public calls, each for a short time, unless their payer has wasted time. Those that were
    /// taken back before come last, and take turns.
    Quick,
    /// The same for the payers that have wasted time. Many users can share a payer, and one of them must not shut out the others.
    QuickOfSuspects,
    /// In whatever is left, all of them, the oldest first. So no stream of newer transactions that fail holds one back for ever.
    Oldest,
}

/// The end of one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    /// The transaction is in the block, or cannot enter it.
    Decided,
    /// The transaction lacked time or room, and a later round may try it again.
    StillWaits,
}

/// The time that one attempt has taken.
#[derive(Clone, Copy, Debug)]
struct Took {
    /// By the clock, which is what the block has lost.
    elapsed: Duration,
    /// On the processor. Payers are judged by this, because a busy host is not their fault.
    processor: Duration,
}

/// The result of filling a block.
#[derive(Debug, Default)]
pub(crate) struct Filled {
    pub(crate) included: Vec<Tx>,
    /// They fit no block, for these reasons.
    pub(crate) failed: Vec<(TxHash, String)>,
    /// One was left out for want of room or time.
    is_full: bool,
}

/// One block while it is being filled.
pub(crate) struct Filler<'a> {
    block: &'a mut Block,
    budget: &'a Budget,
    suspects: &'a mut Suspects,
    started: Instant,
    filled: Filled,
    /// Whether any transaction was offered. One always is, however little time there is.
    has_offered: bool,
    /// Time spent outside the reserve on transactions that have not entered the block.
    wasted: Duration,
    /// Processor time spent in all rounds on each payer's public calls that have not entered the block.
    wasted_by_payer: BTreeMap<Fr, Duration>,
}

/// The most that the block may have taken at the end of a round.
#[derive(Clone, Copy, Debug)]
struct Allowance {
    time: Duration,
    room: Room,
    transactions: usize,
}

impl Filled {
    /// Whether the block is worth making.
    pub(crate) const fn is_enough(&self, budget: &Budget) -> bool {
        self.included.len() >= budget.least || self.is_full && !self.included.is_empty()
    }
}

impl<'a> Filler<'a> {
    pub(crate) fn new(block: &'a mut Block, budget: &'a Budget, suspects: &'a mut Suspects) -> Self {
        let (filled, wasted_by_payer) = (Filled::default(), BTreeMap::new());
        Self {
            block,
            budget,
            suspects,
            started: Instant::now(),
            filled,
            has_offered: false,
            wasted: Duration::ZERO,
            wasted_by_payer,
        }
    }

    /// Offers the `waiting` transactions, which come the best first, to the block.
    pub(crate) fn fill(mut self, mut waiting: Vec<Candidate>, bodies: Bodies<'_>) -> Result<Filled, ReadError> {
        let (time, room, most) =
            (self.budget.time, self.budget.share.min(self.block.room()), self.budget.most.min(MAX_TRANSACTIONS));
        let reserved_places = (most * usize::from(RESERVE_PERCENT)).div_ceil(100).min(most.saturating_sub(1));
        let before_reserve = Allowance {
            time: percent_of(time, 100 - RESERVE_PERCENT),
            room: room.percent(100 - RESERVE_PERCENT),
            transactions: most - reserved_places,
        };
        waiting.sort_by_cached_key(|candidate| !self.suspects.overlong.contains(candidate.hash));
        waiting = self.walk(Round::ByPriority, waiting, before_reserve, bodies)?;

        // The first transaction may have overrun the whole block, and the reserve comes on top of it then.
        let mut with_reserve = Allowance {
            time: time.max(self.spent() + percent_of(time, RESERVE_PERCENT)),
            room: room.max(self.block.taken().plus(room.percent(RESERVE_PERCENT))),
            transactions: most,
        };
        waiting = self.walk(Round::Plain, waiting, with_reserve, bodies)?;
        // Public calls get no more than the reserve's time, so that they cannot waste what is left for the oldest.
        with_reserve.time = with_reserve.time.min(self.spent() + percent_of(time, RESERVE_PERCENT));
        for round in [Round::Quick, Round::QuickOfSuspects] {
            waiting.sort_by_cached_key(|candidate| self.suspects.taken_back.noted_in(candidate.hash));
            waiting = self.walk(round, waiting, with_reserve, bodies)?;
        }

        waiting.sort_by_key(|candidate| candidate.received_ms);
        waiting = self.walk(Round::Oldest, waiting, Allowance { time, room, transactions: most }, bodies)?;
        Ok(Filled { is_full: !waiting.is_empty(), ..self.filled })
    }

    /// Tries the transactions that belong to a round, and returns those that still wait afterwards.
    fn walk(
        &mut self,
        round: Round,
        waiting: Vec<Candidate>,
        allowance: Allowance,
        bodies: Bodies<'_>,
    ) -> Result<Vec<Candidate>, ReadError> {
        let (mut untried, mut still_waiting) = (waiting.into_iter(), Vec::new());
        while self.filled.included.len() < allowance.transactions
            && (self.spent() < allowance.time || !self.has_offered)
            && let Some(candidate) = untried.next()
        {
            if !self.belongs(&candidate, round) || self.attempt(&candidate, round, allowance, bodies)? == Attempt::StillWaits {
                still_waiting.push(candidate);
            }
        }
        still_waiting.extend(untried);
        Ok(still_waiting)
    }

    fn belongs(&self, &Candidate { hash, payer, cost, .. }: &Candidate, round: Round) -> bool {
        if !cost.has_public_calls {
            return match round {
                Round::ByPriority | Round::Oldest => true,
                Round::Plain => cost.is_small,
                Round::Quick | Round::QuickOfSuspects => false,
            };
        }
        if self.suspects.overlong.contains(hash) && !self.filled.included.is_empty() {
            return false;
        }
        let may_waste = |percent| self.wasted <= percent_of(self.budget.time, percent);
        match round {
            Round::ByPriority => may_waste(WASTED_BY_PRIORITY_PERCENT) && !self.suspects.failed_payers.contains(payer),
            Round::Plain => false,
            Round::Quick => cost.is_small && !self.suspects.wasteful_payers.contains(payer),
            Round::QuickOfSuspects => cost.is_small && self.suspects.wasteful_payers.contains(payer),
            Round::Oldest => may_waste(WASTED_IN_ALL_PERCENT),
        }
    }

    /// Offers one transaction to the block.
    fn attempt(
        &mut self,
        candidate: &Candidate,
        round: Round,
        allowance: Allowance,
        bodies: Bodies<'_>,
    ) -> Result<Attempt, ReadError> {
        let (room, time) = self.limits(round, allowance);
        if !self.block.may_fit(candidate.cost, room) {
            return Ok(Attempt::StillWaits);
        }
        let Some(tx) = bodies(candidate.hash) else { return Ok(Attempt::Decided) };
        let (begun, processor_before) = (Instant::now(), processor_time());
        let offered = self.block.offer(&tx, room, time.map(|time| begun + time));
        let took = Took { elapsed: begun.elapsed(), processor: processor_time().saturating_sub(processor_before) };
        self.note_attempt(candidate, round, offered.as_ref().err(), took);
        match offered {
            Ok(()) => self.filled.included.push(tx),
            Err(Left::Invalid(reasons)) if reasons.is_skipped() => {}
            Err(left @ (Left::Invalid(_) | Left::Failed(_))) => self.filled.failed.push((candidate.hash, left.to_string())),
            Err(Left::NoRoom | Left::NoTime) => return Ok(Attempt::StillWaits),
            Err(Left::State(error)) => return Err(error),
        }
        Ok(Attempt::Decided)
    }

    /// Returns the room that the block must keep to with the next transaction, and the time that this transaction has.
    fn limits(&self, round: Round, allowance: Allowance) -> (Room, Option<Duration>) {
        let time_left = allowance.time.saturating_sub(self.spent());
        match round {
            Round::Quick | Round::QuickOfSuspects => {
                (allowance.room.min(self.block.taken().plus(Room::of_fields(QUICK_FIELDS))), Some(self.quick_time()))
            }
            // Only the checkpoint's gas bounds the first: one that is larger or slower than a whole block would else wait for ever.
            Round::ByPriority | Round::Oldest if self.filled.included.is_empty() => (Room::UNLIMITED, None),
            Round::ByPriority | Round::Plain | Round::Oldest => (allowance.room, Some(time_left)),
        }
    }

    /// Remembers what an attempt has cost. `left` is the reason why the transaction has not entered the block.
    fn note_attempt(&mut self, &Candidate { hash, payer, cost, .. }: &Candidate, round: Round, left: Option<&Left>, took: Took) {
        self.has_offered = true;
        let Some(left) = left else { return };
        if matches!(round, Round::ByPriority | Round::Oldest) {
            self.wasted += took.elapsed;
        }
        if !cost.has_public_calls {
            return;
        }
        *self.wasted_by_payer.entry(payer).or_default() += took.processor;
        let is_wasteful = self.wasted_by_payer[&payer] >= percent_of(self.quick_time(), 75);
        if is_wasteful {
            self.suspects.wasteful_payers.note(payer);
        }
        match left {
            Left::Invalid(_) | Left::Failed(_) if is_wasteful => self.suspects.failed_payers.note(payer),
            Left::NoRoom | Left::NoTime => {
                self.suspects.taken_back.note(hash);
                if took.elapsed >= percent_of(self.budget.time, OVERLONG_PERCENT) {
                    self.suspects.overlong.note(hash);
                }
            }
            Left::Invalid(_) | Left::Failed(_) | Left::State(_) => {}
        }
    }

    fn quick_time(&self) -> Duration {
        percent_of(self.budget.time, QUICK_PERCENT)
    }

    /// Returns the time that the block has taken so far, with an estimate for hashing it.
    fn spent(&self) -> Duration {
        self.started.elapsed() + HASH.saturating_mul(u32::try_from(self.block.hashes_ahead()).unwrap_or(u32::MAX))
    }
}

/// Returns the processor time that this thread has used.
fn processor_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

fn percent_of(time: Duration, percent: u8) -> Duration {
    time.saturating_mul(percent.into()) / 100
}

#[cfg(test)]
mod tests;
