//! Fills a block by count, by gas and by measured time.
//!
//! Transactions are tried in the order of their priority fees. That order alone would let a few expensive ones keep all others out: data
//! gas is free, time is not priced at all, and a transaction that fails pays nothing. So the last quarter of a block's time and gas goes
//! first to transactions that cost about as much as a transfer. [`Round`] lists the steps.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ollin_execution::{Block, Left, Room};
use ollin_mempool::Candidate;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_world_state::ReadError;

use crate::budget::Budget;

/// What a permutation is taken to cost, with the reads around it, on a slow core.
const HASH: Duration = Duration::from_micros(30);
/// The part of a block's time and gas that goes first to small transactions.
const RESERVE_PERCENT: u8 = 25;
/// The part of a block's time after which failures end [`Round::ByPriority`], and [`Round::Rest`] too.
const FAILURE_PERCENT: u8 = 50;
/// The part of a block's time that the public calls of one transaction get in [`Round::Quick`].
const QUICK_PERCENT: u8 = 2;

/// One walk over the transactions that are still waiting, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    /// All but the public calls of payers that have failed unpaid, up to the reserve.
    ByPriority,
    /// Small transactions without public calls. They cannot fail, and their cost is known.
    Small,
    /// Small transactions with public calls, each for a short time, unless they or their payer have wasted time before.
    Quick,
    /// The same for the payers that have wasted time. Many users can share a payer, and one of them must not shut out the others.
    QuickOfSuspects,
    /// All that are left, in whatever time and gas is left.
    Rest,
}

/// What became of the transactions that were tried.
#[derive(Debug, Default)]
pub(crate) struct Filled {
    pub(crate) included: Vec<Tx>,
    /// They fit no block, for these reasons.
    pub(crate) failed: Vec<(TxHash, String)>,
    /// Their public calls were run, and then there was no time or room for them.
    pub(crate) taken_back: Vec<TxHash>,
    /// One was left out for want of room or time.
    is_full: bool,
}

struct Filler<'a, F> {
    block: &'a mut Block,
    body: F,
    budget: &'a Budget,
    started: Instant,
    filled: Filled,
    /// Time spent on transactions that have failed.
    failing: Duration,
    /// Payers of the transactions that have failed in this block.
    failed_payers: BTreeSet<Fr>,
    /// Payers whose public calls have taken more than the time of [`Round::Quick`] in this block.
    slow_payers: BTreeSet<Fr>,
}

/// The time and the gas that the block may have taken at the end of a round.
#[derive(Clone, Copy, Debug)]
struct Allowance {
    time: Duration,
    room: Room,
}

impl Filled {
    /// Whether the block is worth making.
    pub(crate) const fn is_enough(&self, budget: &Budget) -> bool {
        self.included.len() >= budget.least || self.is_full && !self.included.is_empty()
    }
}

/// Offers the `waiting` transactions, which come the best first, to the block.
pub(crate) fn fill(
    block: &mut Block,
    mut waiting: Vec<Candidate>,
    body: impl Fn(TxHash) -> Option<Tx>,
    budget: &Budget,
) -> Result<Filled, ReadError> {
    let mut filler = Filler {
        block,
        body,
        budget,
        started: Instant::now(),
        filled: Filled::default(),
        failing: Duration::ZERO,
        failed_payers: BTreeSet::new(),
        slow_payers: BTreeSet::new(),
    };
    let whole = Allowance { time: budget.time, room: budget.share.min(filler.block.room()) };
    waiting = filler.walk(Round::ByPriority, waiting, whole.percent(100 - RESERVE_PERCENT))?;
    // The first transaction may have overrun the whole block, and the reserve comes on top of it then.
    let reserve = whole.percent(RESERVE_PERCENT);
    let with_reserve = Allowance {
        time: whole.time.max(filler.spent() + reserve.time),
        room: whole.room.max(filler.block.taken().plus(reserve.room)),
    };
    for round in [Round::Small, Round::Quick, Round::QuickOfSuspects] {
        waiting = filler.walk(round, waiting, with_reserve)?;
    }
    waiting = filler.walk(Round::Rest, waiting, whole)?;
    Ok(Filled { is_full: !waiting.is_empty(), ..filler.filled })
}

impl Allowance {
    fn percent(self, percent: u8) -> Self {
        Self { time: percent_of(self.time, percent), room: self.room.percent(percent) }
    }
}

impl<F: Fn(TxHash) -> Option<Tx>> Filler<'_, F> {
    /// Tries the transactions that belong to a round, and returns those that still wait afterwards.
    fn walk(&mut self, round: Round, waiting: Vec<Candidate>, allowance: Allowance) -> Result<Vec<Candidate>, ReadError> {
        let (mut untried, mut still_waiting) = (waiting.into_iter(), Vec::new());
        while self.goes_on(round, allowance)
            && let Some(mut candidate) = untried.next()
        {
            if !self.belongs(&candidate, round) || !self.settle(&mut candidate, round, allowance)? {
                still_waiting.push(candidate);
            }
        }
        still_waiting.extend(untried);
        Ok(still_waiting)
    }

    fn goes_on(&self, round: Round, allowance: Allowance) -> bool {
        let is_reserve = !matches!(round, Round::ByPriority | Round::Rest);
        let is_untouched = self.filled.included.is_empty() && self.filled.failed.is_empty() && self.filled.taken_back.is_empty();
        let has_time =
            self.spent() < allowance.time && (is_reserve || self.failing <= percent_of(self.budget.time, FAILURE_PERCENT));
        self.filled.included.len() < self.budget.most && (has_time || is_untouched)
    }

    fn belongs(&self, candidate: &Candidate, round: Round) -> bool {
        let Candidate { payer, cost, .. } = *candidate;
        let has_failed = || candidate.has_failed_payer || cost.has_public_calls && self.failed_payers.contains(&payer);
        let may_be_quick = cost.is_small && cost.has_public_calls && !candidate.was_taken_back;
        match round {
            Round::ByPriority => !has_failed(),
            Round::Small => cost.is_small && !cost.has_public_calls,
            Round::Quick => may_be_quick && !has_failed() && !self.slow_payers.contains(&payer),
            Round::QuickOfSuspects => may_be_quick,
            Round::Rest => true,
        }
    }

    /// Offers one transaction to the block. Returns `false` if it still waits, for want of time or room.
    fn settle(&mut self, candidate: &mut Candidate, round: Round, allowance: Allowance) -> Result<bool, ReadError> {
        let (begun, quick_time) = (Instant::now(), percent_of(self.budget.time, QUICK_PERCENT));
        let time_left = allowance.time.saturating_sub(self.spent());
        let (room, time) = match round {
            Round::Quick | Round::QuickOfSuspects => (allowance.room, Some(time_left.min(quick_time))),
            // Only the checkpoint's gas bounds the first: one that is larger or slower than a whole block would else wait for ever.
            Round::ByPriority | Round::Rest if self.filled.included.is_empty() => (Room::UNLIMITED, None),
            Round::ByPriority | Round::Small | Round::Rest => (allowance.room, Some(time_left)),
        };
        if !self.block.may_fit(candidate.cost, room) {
            return Ok(false);
        }
        let Some(tx) = (self.body)(candidate.hash) else { return Ok(true) };
        let offered = self.block.offer(&tx, room, time.map(|time| begun + time));
        if candidate.cost.has_public_calls && begun.elapsed() >= quick_time {
            self.slow_payers.insert(candidate.payer);
        }
        match offered {
            Ok(()) => self.filled.included.push(tx),
            Err(Left::Invalid(reasons)) if reasons.is_skipped() => {}
            Err(left @ (Left::Invalid(_) | Left::Failed(_))) => {
                self.failing += begun.elapsed();
                self.failed_payers.extend(candidate.cost.has_public_calls.then_some(candidate.payer));
                self.filled.failed.push((candidate.hash, left.to_string()));
            }
            Err(Left::NoRoom | Left::NoTime) => {
                // One that was only cut short by the end of a round may well be quick.
                if candidate.cost.has_public_calls && begun.elapsed() >= quick_time {
                    candidate.was_taken_back = true;
                    self.filled.taken_back.push(candidate.hash);
                }
                return Ok(false);
            }
            Err(Left::State(error)) => return Err(error),
        }
        Ok(true)
    }

    /// Returns the time that the block has taken so far, with an estimate for hashing it.
    fn spent(&self) -> Duration {
        self.started.elapsed() + HASH.saturating_mul(u32::try_from(self.block.hashes_ahead()).unwrap_or(u32::MAX))
    }
}

fn percent_of(time: Duration, percent: u8) -> Duration {
    time.saturating_mul(percent.into()) / 100
}

#[cfg(test)]
mod tests;
