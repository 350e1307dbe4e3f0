//! Filling a block by count, by gas and by measured time.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use ollin_execution::{Block, Left};
use ollin_protocol::tx::{Tx, TxHash};
use ollin_world_state::ReadError;

use crate::budget::Budget;

/// What a permutation is taken to cost, with the reads around it, on a slow core.
const HASH: Duration = Duration::from_micros(30);

/// What became of the transactions that were tried.
#[derive(Debug, Default)]
pub(crate) struct Filled {
    pub(crate) included: Vec<Tx>,
    /// They fit no block, for these reasons.
    pub(crate) failed: Vec<(TxHash, String)>,
    /// One was left out for want of room or time.
    is_full: bool,
}

impl Filled {
    /// Whether the block is worth making.
    pub(crate) const fn is_enough(&self, budget: &Budget) -> bool {
        self.included.len() >= budget.least || self.is_full && !self.included.is_empty()
    }
}

/// Offers `best` to the block in their order.
pub(crate) fn fill(
    block: &mut Block,
    best: Vec<TxHash>,
    body: impl Fn(TxHash) -> Option<Tx>,
    budget: &Budget,
) -> Result<Filled, ReadError> {
    let (started, mut filled) = (Instant::now(), Filled::default());
    let (first_round, mut queue, mut suspect) = (best.len(), VecDeque::from(best), BTreeSet::new());
    for turn in 0.. {
        let Some(hash) = queue.pop_front() else { break };
        let ahead = HASH.saturating_mul(u32::try_from(block.hashes_ahead()).unwrap_or(u32::MAX));
        let deadline = started + budget.time.saturating_sub(ahead);
        if turn > 0 && Instant::now() >= deadline || filled.included.len() >= budget.most {
            filled.is_full = true;
            break;
        }
        let Some(tx) = body(hash) else { continue };
        // What fails takes time and pays nothing for it: its payer's other transactions wait behind everybody else's.
        if turn < first_round && suspect.contains(&tx.data.fee_payer) {
            queue.push_back(hash);
            continue;
        }
        // Only the checkpoint's gas bounds the first: one that is larger or slower than a whole block would else wait for ever.
        match block.offer(&tx, (!filled.included.is_empty()).then_some(deadline)) {
            Ok(()) => {
                filled.included.push(tx);
                block.confine(budget.share);
            }
            Err(Left::Invalid(reasons)) if !reasons.is_skipped() => filled.failed.push((hash, reasons.to_string())),
            Err(Left::Invalid(_)) => {}
            Err(Left::Failed(failure)) => {
                suspect.insert(tx.data.fee_payer);
                filled.failed.push((hash, failure.to_string()));
            }
            Err(Left::NoRoom | Left::NoTime) => filled.is_full = true,
            Err(Left::State(error)) => return Err(error),
        }
    }
    Ok(filled)
}

#[cfg(test)]
mod tests;
