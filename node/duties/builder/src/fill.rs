//! Fills a block with transactions, within limits on count, gas and measured time.
//!
//! Transactions are tried in order of priority fee. That order alone would let a few expensive transactions keep all others out,
//! because data gas is free, time is not priced, and a failed transaction pays nothing. The last quarter of a block, called the
//! *reserve*, is therefore offered first to transactions that cost about as much as a transfer. [`FillRound`] lists the steps.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_execution::{BlockCapacity, BlockExecution, MAX_TRANSACTIONS, SkipReason};
use ollin_mempool::TxCandidate;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_world_state::StateReadError;
use rustix::time::{ClockId, clock_gettime};

use crate::budget::BlockBudget;
use crate::suspects::Suspects;

/// The estimated time of one Poseidon2 permutation on a slow core, including the database reads that it needs. It is used to
/// budget for hashing a block's changes into the trees.
const HASH_TIME_ESTIMATE: Duration = Duration::from_micros(30);
/// The percentage of a block's time, gas and transaction count that is reserved for small transactions.
const RESERVE_PERCENT: u8 = 25;
/// The percentage of a block's time that may be wasted on transactions that end up not included. Once more is wasted, the first
/// pass over the pool, [`FillRound::ByPriority`], skips transactions with public calls.
const WASTED_BY_PRIORITY_PERCENT: u8 = 25;
/// The percentage of a block's time that may be wasted on transactions that end up not included, summed over the first and the
/// last pass over the pool. Once more is wasted, the last pass, [`FillRound::Oldest`], skips transactions with public calls.
const WASTED_IN_ALL_PERCENT: u8 = 75;
/// The percentage of a block's time for which a transaction must have run, before being rolled back for lack of time or capacity,
/// to be marked as overlong.
///
/// An overlong transaction is only tried as the first of a later block, where it has no time limit. It then either pays or fails,
/// and cannot waste time in block after block.
const OVERLONG_PERCENT: u8 = 25;
/// The percentage of a block's time that one transaction with public calls may use in the block's reserve for small transactions.
/// A fee payer is marked as wasteful once its transactions that were not included have used three quarters of this limit.
const QUICK_TIME_PERCENT: u8 = 2;
/// The maximum number of blob fields, public effects included, for a transaction with public calls in the block's reserve for
/// small transactions.
const QUICK_MAX_BLOB_FIELDS: usize = 192;

/// A callback that returns a transaction's body, or `None` if it has left the pool.
type BodyLookup<'a, Body> = &'a dyn Fn(TxHash) -> Option<Body>;

/// One of the passes over the waiting transactions with which a block is filled. The passes run in the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FillRound {
    /// This pass fills the first three quarters of the block in order of priority fee. It skips transactions with public calls
    /// whose payer recently had a transaction fail without paying.
    ByPriority,
    /// This pass fills the block's reserve with small transactions that have no public calls. They cannot fail, and their cost is
    /// known in advance.
    Plain,
    /// This pass fills the block's reserve with small transactions that have public calls, giving each a short time limit. It
    /// skips payers whose transactions recently used up time without being included. Transactions that were rolled back before
    /// come last, the least recently tried first.
    Quick,
    /// This pass offers the block's reserve to small transactions with public calls whose payer recently wasted block-building
    /// time. They still get a chance because many users can share a payer, and one user must not lock out the rest.
    QuickOfSuspects,
    /// This pass offers the remaining capacity to all transactions, oldest first. A stream of newer, failing transactions
    /// therefore cannot starve an old transaction.
    Oldest,
}

/// The outcome of trying to add one transaction to the block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OfferOutcome {
    /// The transaction is in the block, or cannot enter it.
    Decided,
    /// The transaction ran out of time or block capacity. A later pass over the waiting transactions may try it again.
    StillWaits,
}

/// The time spent trying to add one transaction to the block.
#[derive(Clone, Copy, Debug)]
struct TimeSpent {
    /// The wall-clock time, which counts against the block's time budget.
    elapsed: Duration,
    /// The thread's CPU time. Payers are rated by CPU time, because a busy host is not their fault.
    processor: Duration,
}

#[derive(Debug)]
pub(crate) struct Filled<Body> {
    pub(crate) included: Vec<Body>,
    /// The transactions that can never be included in a block, each with the reason.
    pub(crate) failed: Vec<(TxHash, String)>,
    /// True if a transaction was left out for lack of capacity or time.
    is_full: bool,
}

/// The state of filling one block with transactions from the pool, including the time used and wasted so far.
///
/// `Body` is the type in which the caller supplies transactions and gets the included ones back.
pub(crate) struct Filler<'a, Body> {
    block: &'a mut BlockExecution,
    budget: &'a BlockBudget,
    suspects: &'a mut Suspects,
    started: Instant,
    filled: Filled<Body>,
    /// True once a transaction has been offered to the block. At least one is always tried, even if no time is left.
    has_offered: bool,
    /// The time spent on transactions that were tried but not included. The passes that fill the block's reserve for small
    /// transactions do not count.
    wasted: Duration,
    /// The CPU time that each fee payer has wasted in this block, on transactions with public calls that were tried but not
    /// included.
    wasted_by_payer: BTreeMap<Fr, Duration>,
}

/// The limits on time, capacity and transaction count for one pass over the waiting transactions. They apply to the whole block,
/// including what earlier passes have used.
#[derive(Clone, Copy, Debug)]
struct Allowance {
    time: Duration,
    room: BlockCapacity,
    transactions: usize,
}

impl<Body> Filled<Body> {
    /// Checks whether the block is worth building. It must have the minimum number of transactions, or be full and not empty.
    pub(crate) const fn is_enough(&self, budget: &BlockBudget) -> bool {
        self.included.len() >= budget.min_transactions || self.is_full && !self.included.is_empty()
    }
}

impl<'a, Body: Borrow<Tx>> Filler<'a, Body> {
    pub(crate) fn new(block: &'a mut BlockExecution, budget: &'a BlockBudget, suspects: &'a mut Suspects) -> Self {
        Self {
            block,
            budget,
            suspects,
            started: Instant::now(),
            filled: Filled { included: Vec::new(), failed: Vec::new(), is_full: false },
            has_offered: false,
            wasted: Duration::ZERO,
            wasted_by_payer: BTreeMap::new(),
        }
    }

    /// Fills the block from the `waiting` transactions, which must be sorted by priority, highest first.
    pub(crate) fn fill(
        mut self,
        mut waiting: Vec<TxCandidate>,
        bodies: BodyLookup<'_, Body>,
    ) -> Result<Filled<Body>, StateReadError> {
        self.block.limit_capacity(self.budget.limit);
        let (time, room, most) =
            (self.budget.time, self.budget.share.min(self.block.capacity()), self.budget.max_transactions.min(MAX_TRANSACTIONS));
        let reserved_places = (most * usize::from(RESERVE_PERCENT)).div_ceil(100).min(most.saturating_sub(1));
        let before_reserve = Allowance {
            time: percent_of(time, 100 - RESERVE_PERCENT),
            room: room.percent(100 - RESERVE_PERCENT),
            transactions: most - reserved_places,
        };
        waiting.sort_by_cached_key(|candidate| !self.suspects.overlong.contains(candidate.hash));
        waiting = self.run_round(FillRound::ByPriority, waiting, before_reserve, bodies)?;

        // The first transaction may have exceeded the whole budget. In that case the reserve is added on top of what it used.
        let mut with_reserve = Allowance {
            time: time.max(self.spent() + percent_of(time, RESERVE_PERCENT)),
            room: room.max(self.block.used().plus(room.percent(RESERVE_PERCENT))),
            transactions: most,
        };
        waiting = self.run_round(FillRound::Plain, waiting, with_reserve, bodies)?;
        // Cap transactions with public calls at the reserve's time, so that they cannot waste the time left for the oldest
        // transactions.
        with_reserve.time = with_reserve.time.min(self.spent() + percent_of(time, RESERVE_PERCENT));
        for round in [FillRound::Quick, FillRound::QuickOfSuspects] {
            waiting.sort_by_cached_key(|candidate| self.suspects.rolled_back.noted_in(candidate.hash));
            waiting = self.run_round(round, waiting, with_reserve, bodies)?;
        }

        waiting.sort_by_key(|candidate| candidate.received_ms);
        waiting = self.run_round(FillRound::Oldest, waiting, Allowance { time, room, transactions: most }, bodies)?;
        Ok(Filled { is_full: !waiting.is_empty(), ..self.filled })
    }

    /// Tries the transactions that are eligible for `round`, and returns all transactions that are still waiting afterwards.
    fn run_round(
        &mut self,
        round: FillRound,
        waiting: Vec<TxCandidate>,
        allowance: Allowance,
        bodies: BodyLookup<'_, Body>,
    ) -> Result<Vec<TxCandidate>, StateReadError> {
        let (mut untried, mut still_waiting) = (waiting.into_iter(), Vec::new());
        while self.filled.included.len() < allowance.transactions
            && (self.spent() < allowance.time || !self.has_offered)
            && let Some(candidate) = untried.next()
        {
            if !self.is_eligible(&candidate, round)
                || self.attempt(&candidate, round, allowance, bodies)? == OfferOutcome::StillWaits
            {
                still_waiting.push(candidate);
            }
        }
        still_waiting.extend(untried);
        Ok(still_waiting)
    }

    fn is_eligible(&self, &TxCandidate { hash, payer, cost, .. }: &TxCandidate, round: FillRound) -> bool {
        if !cost.has_public_calls {
            return match round {
                FillRound::ByPriority | FillRound::Oldest => true,
                FillRound::Plain => cost.is_small,
                FillRound::Quick | FillRound::QuickOfSuspects => false,
            };
        }
        if self.suspects.overlong.contains(hash) && !self.filled.included.is_empty() {
            return false;
        }
        let may_waste = |percent| self.wasted <= percent_of(self.budget.time, percent);
        match round {
            FillRound::ByPriority => may_waste(WASTED_BY_PRIORITY_PERCENT) && !self.suspects.failed_payers.contains(payer),
            FillRound::Plain => false,
            FillRound::Quick => cost.is_small && !self.suspects.wasteful_payers.contains(payer),
            FillRound::QuickOfSuspects => cost.is_small && self.suspects.wasteful_payers.contains(payer),
            FillRound::Oldest => may_waste(WASTED_IN_ALL_PERCENT),
        }
    }

    /// Executes one transaction within the limits of `round`, and adds it to the block if it is valid and fits.
    fn attempt(
        &mut self,
        candidate: &TxCandidate,
        round: FillRound,
        allowance: Allowance,
        bodies: BodyLookup<'_, Body>,
    ) -> Result<OfferOutcome, StateReadError> {
        let (room, time) = self.limits(round, allowance);
        if !self.block.may_fit(candidate.cost, room) {
            return Ok(OfferOutcome::StillWaits);
        }
        let Some(tx) = bodies(candidate.hash) else { return Ok(OfferOutcome::Decided) };
        let (begun, processor_before) = (Instant::now(), processor_time());
        let offered = self.block.offer(tx.borrow(), room, time.map(|time| begun + time));
        let took = TimeSpent { elapsed: begun.elapsed(), processor: processor_time().saturating_sub(processor_before) };
        self.note_attempt(candidate, round, offered.as_ref().err(), took);
        match offered {
            Ok(()) => self.filled.included.push(tx),
            Err(SkipReason::Invalid(reasons)) if reasons.is_skipped() => {}
            Err(left @ (SkipReason::Invalid(_) | SkipReason::Failed(_))) => {
                self.filled.failed.push((candidate.hash, left.to_string()))
            }
            Err(SkipReason::NoRoom | SkipReason::NoTime) => return Ok(OfferOutcome::StillWaits),
            Err(SkipReason::State(error)) => return Err(error),
        }
        Ok(OfferOutcome::Decided)
    }

    /// Returns the limits for trying the next transaction in `round`. They are the capacity that the whole block may then use,
    /// and the time for which the transaction may run (`None` for no limit).
    fn limits(&self, round: FillRound, allowance: Allowance) -> (BlockCapacity, Option<Duration>) {
        let time_left = allowance.time.saturating_sub(self.spent());
        match round {
            FillRound::Quick | FillRound::QuickOfSuspects => (
                allowance.room.min(self.block.used().plus(BlockCapacity::of_fields(QUICK_MAX_BLOB_FIELDS))),
                Some(self.quick_time()),
            ),
            // The first transaction is limited only by the checkpoint's gas. Otherwise a transaction that is larger or slower
            // than a block's budget would never be included.
            FillRound::ByPriority | FillRound::Oldest if self.filled.included.is_empty() => (BlockCapacity::UNLIMITED, None),
            FillRound::ByPriority | FillRound::Plain | FillRound::Oldest => (allowance.room, Some(time_left)),
        }
    }

    /// Records the result of trying a transaction. `left` is the reason why it was left out of the block, or `None` if it was
    /// included. The time of a transaction that was left out counts as wasted, and may put the transaction or its payer into
    /// `Suspects`.
    fn note_attempt(
        &mut self,
        &TxCandidate { hash, payer, cost, .. }: &TxCandidate,
        round: FillRound,
        left: Option<&SkipReason>,
        took: TimeSpent,
    ) {
        self.has_offered = true;
        let Some(left) = left else { return };
        if matches!(round, FillRound::ByPriority | FillRound::Oldest) {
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
            SkipReason::Invalid(_) | SkipReason::Failed(_) if is_wasteful => self.suspects.failed_payers.note(payer),
            SkipReason::NoRoom | SkipReason::NoTime => {
                self.suspects.rolled_back.note(hash);
                if took.elapsed >= percent_of(self.budget.time, OVERLONG_PERCENT) {
                    self.suspects.overlong.note(hash);
                }
            }
            SkipReason::Invalid(_) | SkipReason::Failed(_) | SkipReason::State(_) => {}
        }
    }

    fn quick_time(&self) -> Duration {
        percent_of(self.budget.time, QUICK_TIME_PERCENT)
    }

    /// Returns the time that the block has taken so far, with an estimate for hashing it.
    fn spent(&self) -> Duration {
        self.started.elapsed() + HASH_TIME_ESTIMATE.saturating_mul(u32::try_from(self.block.pending_hashes()).unwrap_or(u32::MAX))
    }
}

fn processor_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

fn percent_of(time: Duration, percent: u8) -> Duration {
    time.saturating_mul(percent.into()) / 100
}

#[cfg(test)]
mod tests;
