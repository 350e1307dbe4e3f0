//! Fills a block by count, by gas and by measured time.
//!
//! Transactions are tried in the order of their priority fees. That order alone would let a few expensive ones keep all others out: data
//! gas is free, time is not priced at all, and a transaction that fails pays nothing. So the last quarter of a block, the *reserve*, goes
//! first to transactions that cost about as much as a transfer. [`Round`] lists the steps.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ollin_execution::{Block, Left, Room};
use ollin_mempool::Candidate;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_world_state::ReadError;

use crate::budget::Budget;
use crate::suspects::Suspects;

/// What a permutation is taken to cost, with the reads around it, on a slow core.
const HASH: Duration = Duration::from_micros(30);
/// The reserve's part of a block's time, gas and number of transactions.
const RESERVE_PERCENT: u8 = 25;
/// The part of a block's time that may be wasted before [`Round::ByPriority`] takes no more public calls.
const WASTED_BY_PRIORITY_PERCENT: u8 = 25;
/// The same for [`Round::Oldest`]. It includes the waste of the first round.
const WASTED_IN_ALL_PERCENT: u8 = 75;
/// The part of a block's time that a transaction with public calls gets in the reserve.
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
    /// In the reserve, small transactions with public calls, each for a short time, unless their payer has wasted time.
    Quick,
    /// The same for the payers that have wasted time. Many users can share a payer, and one of them must not shut out the others.
    QuickOfSuspects,
    /// In whatever is left, all of them, the oldest first. So no stream of newer transactions that fail holds one back for ever.
    Oldest,
}

/// What became of the transactions that were tried.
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
    /// Payers of which a transaction has run for longer than the reserve allows, in this block.
    slow_payers: BTreeSet<Fr>,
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
        let (filled, slow_payers) = (Filled::default(), BTreeSet::new());
        Self { block, budget, suspects, started: Instant::now(), filled, has_offered: false, wasted: Duration::ZERO, slow_payers }
    }

    /// Offers the `waiting` transactions, which come the best first, to the block.
    pub(crate) fn fill(mut self, mut waiting: Vec<Candidate>, bodies: Bodies<'_>) -> Result<Filled, ReadError> {
        let (time, room, most) = (self.budget.time, self.budget.share.min(self.block.room()), self.budget.most);
        let before_reserve = Allowance {
            time: percent_of(time, 100 - RESERVE_PERCENT),
            room: room.percent(100 - RESERVE_PERCENT),
            transactions: most - most.saturating_mul(RESERVE_PERCENT.into()) / 100,
        };
        waiting = self.walk(Round::ByPriority, waiting, before_reserve, bodies)?;
        // The first transaction may have overrun the whole block, and the reserve comes on top of it then.
        let with_reserve = Allowance {
            time: time.max(self.spent() + percent_of(time, RESERVE_PERCENT)),
            room: room.max(self.block.taken().plus(room.percent(RESERVE_PERCENT))),
            transactions: most,
        };
        for round in [Round::Plain, Round::Quick, Round::QuickOfSuspects] {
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
            if !self.belongs(&candidate, round) || !self.settle(&candidate, round, allowance, bodies)? {
                still_waiting.push(candidate);
            }
        }
        still_waiting.extend(untried);
        Ok(still_waiting)
    }

    fn belongs(&self, &Candidate { hash, payer, cost, .. }: &Candidate, round: Round) -> bool {
        let has_failed = || self.suspects.failed_payers.contains(payer);
        let may_be_quick = || cost.is_small && cost.has_public_calls && !self.suspects.not_quick.contains(hash);
        let may_waste = |percent| self.wasted <= percent_of(self.budget.time, percent);
        match round {
            Round::ByPriority => !cost.has_public_calls || may_waste(WASTED_BY_PRIORITY_PERCENT) && !has_failed(),
            Round::Plain => cost.is_plain(),
            Round::Quick => may_be_quick() && !has_failed() && !self.slow_payers.contains(&payer),
            Round::QuickOfSuspects => may_be_quick(),
            Round::Oldest => !cost.has_public_calls || may_waste(WASTED_IN_ALL_PERCENT),
        }
    }

    /// Offers one transaction to the block. Returns `false` if it still waits, for want of time or room.
    fn settle(
        &mut self,
        candidate: &Candidate,
        round: Round,
        allowance: Allowance,
        bodies: Bodies<'_>,
    ) -> Result<bool, ReadError> {
        let (begun, (room, time)) = (Instant::now(), self.limits(round, allowance));
        if !self.block.may_fit(candidate.cost, room) {
            return Ok(false);
        }
        let Some(tx) = bodies(candidate.hash) else { return Ok(true) };
        let offered = self.block.offer(&tx, room, time.map(|time| begun + time));
        self.note_attempt(candidate, round, offered.as_ref().err(), begun.elapsed());
        match offered {
            Ok(()) => self.filled.included.push(tx),
            Err(Left::Invalid(reasons)) if reasons.is_skipped() => {}
            Err(left @ (Left::Invalid(_) | Left::Failed(_))) => self.filled.failed.push((candidate.hash, left.to_string())),
            Err(Left::NoRoom | Left::NoTime) => return Ok(false),
            Err(Left::State(error)) => return Err(error),
        }
        Ok(true)
    }

    /// Returns the room that the block must keep to with the next transaction, and the time that this transaction has.
    fn limits(&self, round: Round, allowance: Allowance) -> (Room, Option<Duration>) {
        let time_left = allowance.time.saturating_sub(self.spent());
        match round {
            Round::Quick | Round::QuickOfSuspects => (
                allowance.room.min(self.block.taken().plus(Room::of_fields(QUICK_FIELDS))),
                Some(time_left.min(self.quick_time())),
            ),
            // Only the checkpoint's gas bounds the first: one that is larger or slower than a whole block would else wait for ever.
            Round::ByPriority | Round::Oldest if self.filled.included.is_empty() => (Room::UNLIMITED, None),
            Round::ByPriority | Round::Plain | Round::Oldest => (allowance.room, Some(time_left)),
        }
    }

    /// Remembers what an attempt has cost. `left` is the reason why the transaction has not entered the block.
    fn note_attempt(&mut self, candidate: &Candidate, round: Round, left: Option<&Left>, took: Duration) {
        let is_in_reserve = !matches!(round, Round::ByPriority | Round::Oldest);
        self.has_offered = true;
        if left.is_some() && !is_in_reserve {
            self.wasted += took;
        }
        if !candidate.cost.has_public_calls {
            return;
        }
        let is_slow = took >= self.quick_time();
        self.slow_payers.extend(is_slow.then_some(candidate.payer));
        match left {
            Some(Left::Invalid(_) | Left::Failed(_)) if is_slow => self.suspects.failed_payers.note(candidate.payer),
            Some(Left::NoRoom) if is_in_reserve => self.suspects.not_quick.note(candidate.hash),
            // One that the end of a round has cut short at once may well be quick.
            Some(Left::NoRoom | Left::NoTime) if is_slow => self.suspects.not_quick.note(candidate.hash),
            Some(_) | None => {}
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

fn percent_of(time: Duration, percent: u8) -> Duration {
    time.saturating_mul(percent.into()) / 100
}

#[cfg(test)]
mod tests;
