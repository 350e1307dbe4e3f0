//! A simulated L1 with blocks, a transaction pool that enforces replacement fees, and a possibly faulty view of both for each
//! machine.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256, keccak256};
use ollin_consensus::simulation::SimulatedWorld;
use ollin_consensus::{AttemptContent, RecordedAttempt};
use ollin_model::ledger::pays_twice;
use ollin_protocol::units::{L1BlockNumber, Slot};
use parking_lot::Mutex;

use super::host::{TrueTime, slot_at};
use super::trace::HostId;

/// The address of the simulated cluster's only publisher.
pub(super) const PUBLISHER: Address = Address::repeat_byte(0xb2);
/// The number of later blocks after which a block is final.
const FINALITY_DEPTH_BLOCKS: u64 = 6;
/// The probability, in percent, that the next block includes a pooled transaction. It rises to 100 once the faults are repaired.
const INCLUSION_PERCENT: u64 = 80;
/// The maximum time that a transaction takes to reach L1's pool. It is shortened once the faults are repaired.
const MAX_SUBMISSION_DELAY: Duration = Duration::from_millis(400);

/// The true state of the simulated L1. Clones share the same state.
#[derive(Clone)]
pub(super) struct SimulatedL1 {
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    calendar: TrueTime,
    /// The blocks of the chain, indexed by block number.
    blocks: Vec<SimulatedL1Block>,
    /// The pending transactions by nonce. The pool keeps at most one transaction per nonce.
    pool: BTreeMap<u64, SimulatedL1Transaction>,
    /// True while a transaction without blobs that is no attempt waits at the publisher's next nonce, or waits to get there.
    has_plain_transaction: bool,
    /// The active problem with each machine's L1 connection, if it has one.
    trouble: BTreeMap<HostId, L1EndpointFault>,
    /// The number of blocks ever produced, including reorged blocks. Block hashes are derived from it, so that each is unique.
    made: u64,
    /// The percentage of transactions that are lost on the way to the pool or in it.
    dropped_percent: u64,
    /// The probability, in percent, that the next block includes a pooled transaction.
    taken_percent: u64,
    /// The maximum time that a transaction takes to reach the pool.
    way: Duration,
}

#[derive(Clone)]
struct SimulatedL1Block {
    at: Duration,
    hash: B256,
    mined: Vec<SimulatedL1Transaction>,
}

/// A transaction on the simulated L1, with the attempt that it was built from.
#[derive(Clone, Copy)]
struct SimulatedL1Transaction {
    attempt: RecordedAttempt,
    hash: B256,
}

/// A problem with a simulated machine's L1 endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum L1EndpointFault {
    /// The endpoint lags this many blocks behind the chain.
    Lags(u64),
    /// The endpoint falsely reports every block as final.
    AllFinal,
    /// The endpoint falsely reports that the nonce of the publisher's pending transaction has been spent.
    AllSpent,
    /// The endpoint does not respond.
    Gone,
}

/// The number and timestamp of a simulated L1 block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SimulatedL1Head {
    pub(super) number: u64,
    pub(super) at: Duration,
}

/// The receipt of a transaction that the simulated L1 has mined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SimulatedReceipt {
    pub(super) block: L1BlockNumber,
    pub(super) block_hash: B256,
    /// True if the rollup accepted the transaction's checkpoint.
    pub(super) accepted: bool,
}

impl SimulatedL1 {
    /// Creates a chain that has only its genesis block.
    pub(super) fn new(calendar: TrueTime) -> Self {
        let genesis = SimulatedL1Block { at: Duration::ZERO, hash: B256::ZERO, mined: Vec::new() };
        let (pool, trouble) = (BTreeMap::new(), BTreeMap::new());
        let (blocks, taken_percent, way) = (vec![genesis], INCLUSION_PERCENT, MAX_SUBMISSION_DELAY);
        let inner = Inner {
            calendar,
            blocks,
            pool,
            has_plain_transaction: false,
            trouble,
            made: 0,
            dropped_percent: 0,
            taken_percent,
            way,
        };
        Self { inner: Arc::new(Mutex::new(inner)) }
    }

    /// Mines the next block from the pooled transactions, in nonce order. Returns the attempts that it included.
    pub(super) fn make_block(&self, world: &SimulatedWorld) -> Vec<RecordedAttempt> {
        let mut inner = self.inner.lock();
        let mut mined = Vec::new();
        let mut next = inner.spent();
        while let Some(transaction) = inner.pool.get(&next).copied() {
            if world.below(100) >= inner.taken_percent {
                break;
            }
            inner.pool.remove(&next);
            mined.push(transaction);
            next += 1;
        }
        inner.made += 1;
        let hash = keccak256(inner.made.to_be_bytes());
        let attempts = mined.iter().map(|transaction| transaction.attempt).collect();
        let at = inner.calendar.now(world);
        inner.blocks.push(SimulatedL1Block { at, hash, mined });
        attempts
    }

    /// Removes up to `depth` blocks that are not yet final. Each of their transactions returns to the pool with a probability of
    /// one half.
    pub(super) fn reorg(&self, world: &SimulatedWorld, depth: u64) {
        let mut inner = self.inner.lock();
        let final_height = inner.height().saturating_sub(FINALITY_DEPTH_BLOCKS);
        for _ in 0..depth.min(inner.height() - final_height) {
            for transaction in inner.blocks.pop().map(|block| block.mined).unwrap_or_default() {
                if world.below(2) == 0 {
                    inner.pool.entry(transaction.attempt.request.nonce).or_insert(transaction);
                }
            }
        }
    }

    pub(super) fn set_trouble(&self, host: HostId, trouble: Option<L1EndpointFault>) {
        let mut inner = self.inner.lock();
        inner.trouble.remove(&host);
        inner.trouble.extend(trouble.map(|trouble| (host, trouble)));
    }

    pub(super) fn set_dropped(&self, percent: u64) {
        self.inner.lock().dropped_percent = percent;
    }

    pub(super) fn add_plain_transaction(&self) {
        self.inner.lock().has_plain_transaction = true;
    }

    /// Checks whether the pool would refuse `attempt`, because it holds a transaction of the other kind.
    pub(super) fn holds_other_kind(&self, attempt: &RecordedAttempt) -> bool {
        self.inner.lock().holds_other_kind(attempt)
    }

    /// Repairs all L1 faults, except that a plain transaction stays. Every machine then sees the true chain, and each transaction
    /// that the pool takes is mined in the next block.
    pub(super) fn heal(&self) {
        let mut inner = self.inner.lock();
        inner.trouble.clear();
        (inner.dropped_percent, inner.taken_percent, inner.way) = (0, 100, MAX_SUBMISSION_DELAY / 20);
    }

    /// Returns the maximum time that a transaction takes to reach the pool.
    pub(super) fn max_submission_delay(&self) -> Duration {
        self.inner.lock().way
    }

    /// Adds a transaction to the pool, unless it is dropped or the pool holds the other kind. It replaces a transaction with the
    /// same nonce only if all three of its fees are at least doubled.
    pub(super) fn arrive(&self, world: &SimulatedWorld, attempt: RecordedAttempt) {
        let mut inner = self.inner.lock();
        let is_dropped = world.below(100) < inner.dropped_percent;
        let nonce = attempt.request.nonce;
        let replaces = inner.pool.get(&nonce).is_none_or(|held| pays_twice(&attempt, &held.attempt));
        if !is_dropped && replaces && nonce >= inner.spent() && !inner.holds_other_kind(&attempt) {
            inner.has_plain_transaction &= attempt.holds_blobs;
            inner.pool.insert(nonce, SimulatedL1Transaction { attempt, hash: transaction_hash(&attempt) });
        }
    }

    /// Returns the newest block that `host` sees, or `None` if its endpoint does not respond.
    pub(super) fn head(&self, host: HostId) -> Option<SimulatedL1Head> {
        let inner = self.inner.lock();
        let number = inner.seen_by(host)?;
        Some(SimulatedL1Head { number, at: inner.block(number)?.at })
    }

    /// Returns the number of blocks that the L1 endpoint of `host` lacks, or `None` if the endpoint does not respond.
    pub(super) fn blocks_behind(&self, host: HostId) -> Option<u64> {
        let inner = self.inner.lock();
        Some(inner.height() - inner.seen_by(host)?)
    }

    /// Returns the publisher's transaction count as the L1 endpoint of `host` reports it, or `None` if the endpoint does not
    /// respond.
    ///
    /// A faulty endpoint reports a wrong count only after the publisher's first transaction was mined. This stands in for the
    /// production rule that all endpoints must agree on the first nonce, as a simulated host has only one endpoint.
    pub(super) fn transaction_count(&self, host: HostId) -> Option<u64> {
        let inner = self.inner.lock();
        let height = inner.seen_by(host)?;
        let lies = inner.trouble.get(&host) == Some(&L1EndpointFault::AllSpent) && inner.spent() > 0;
        let told = if lies { inner.spent() + 1 } else { 0 };
        Some(inner.spent_at(height).max(told))
    }

    /// Checks whether every L1 endpoint reports `nonce` as unspent. A simulated machine has only one endpoint, so the endpoints
    /// of all machines are consulted.
    pub(super) fn is_unspent_for_all(&self, nonce: u64) -> bool {
        let inner = self.inner.lock();
        let is_lied_about = inner.trouble.values().any(|trouble| *trouble == L1EndpointFault::AllSpent);
        inner.spent() <= nonce && !is_lied_about
    }

    /// Returns the newest block that the endpoint of `host` reports as final.
    pub(super) fn finalized(&self, host: HostId) -> Option<SimulatedL1Head> {
        let inner = self.inner.lock();
        let height = inner.seen_by(host)?;
        let lies = inner.trouble.get(&host) == Some(&L1EndpointFault::AllFinal);
        let number = if lies { height } else { height.saturating_sub(FINALITY_DEPTH_BLOCKS) };
        Some(SimulatedL1Head { number, at: inner.block(number)?.at })
    }

    /// Returns the receipt of the transaction `hash`, if `host` sees the block that contains it.
    pub(super) fn receipt(&self, host: HostId, hash: B256) -> Option<SimulatedReceipt> {
        let inner = self.inner.lock();
        let height = inner.seen_by(host)?;
        let blocks = (0..=height).rev().filter_map(|number| Some((number, inner.block(number)?)));
        blocks.into_iter().find_map(|(number, block)| {
            let SimulatedL1Transaction { attempt, .. } = block.mined.iter().find(|mined| mined.hash == hash)?;
            Some(SimulatedReceipt {
                block: L1BlockNumber::new(number),
                block_hash: block.hash,
                accepted: is_accepted(attempt, block),
            })
        })
    }

    /// Returns the latest slot whose checkpoint `host` sees on L1.
    pub(super) fn tip(&self, host: HostId) -> Option<Slot> {
        let inner = self.inner.lock();
        let height = inner.seen_by(host)?;
        inner.landed_at(height).max()
    }

    /// Returns the slots whose checkpoints the rollup has accepted.
    pub(super) fn landed(&self) -> Vec<Slot> {
        let inner = self.inner.lock();
        inner.landed_at(inner.height()).collect()
    }
}

impl Inner {
    fn holds_other_kind(&self, attempt: &RecordedAttempt) -> bool {
        let held_blobs = self.pool.values().next().map(|held| held.attempt.holds_blobs);
        held_blobs.or(self.has_plain_transaction.then_some(false)).is_some_and(|held_blobs| held_blobs != attempt.holds_blobs)
    }

    fn height(&self) -> u64 {
        (self.blocks.len() as u64).saturating_sub(1)
    }

    fn block(&self, number: u64) -> Option<&SimulatedL1Block> {
        self.blocks.get(usize::try_from(number).ok()?)
    }

    fn seen_by(&self, host: HostId) -> Option<u64> {
        match self.trouble.get(&host) {
            Some(L1EndpointFault::Gone) => None,
            Some(L1EndpointFault::Lags(blocks)) => Some(self.height().saturating_sub(*blocks)),
            Some(L1EndpointFault::AllFinal | L1EndpointFault::AllSpent) | None => Some(self.height()),
        }
    }

    fn mined(&self, height: u64) -> impl Iterator<Item = (&SimulatedL1Block, &RecordedAttempt)> {
        let blocks = (0..=height).filter_map(|number| self.block(number));
        blocks.flat_map(|block| block.mined.iter().map(move |mined| (block, &mined.attempt)))
    }

    fn spent_at(&self, height: u64) -> u64 {
        self.mined(height).map(|(_, attempt)| attempt.request.nonce + 1).max().unwrap_or(0)
    }

    fn spent(&self) -> u64 {
        self.spent_at(self.height())
    }

    fn landed_at(&self, height: u64) -> impl Iterator<Item = Slot> {
        let taken = self.mined(height).filter(|(block, attempt)| is_accepted(attempt, block));
        taken.map(|(_, attempt)| attempt.request.slot)
    }
}

/// Checks whether the rollup accepts a checkpoint from `attempt` in `block`.
fn is_accepted(attempt: &RecordedAttempt, block: &SimulatedL1Block) -> bool {
    attempt.request.content != AttemptContent::PlainCancellation && attempt.request.slot == slot_at(block.at)
}

/// Returns the simulated hash of the transaction for `attempt`. It depends only on the attempt, because every replica builds the
/// same transaction from the same attempt.
pub(super) fn transaction_hash(attempt: &RecordedAttempt) -> B256 {
    keccak256(format!("{attempt:?}"))
}

#[cfg(test)]
mod tests {
    use ollin_consensus::{AttemptContent, AttemptRequest, Fees};

    use super::*;

    const HOST: HostId = HostId(1);

    fn attempt(nonce: u64, number: u32, fee: u128) -> RecordedAttempt {
        let fees = Fees { max_priority_fee_per_gas: fee, max_fee_per_gas: fee, max_fee_per_blob_gas: fee };
        let slot = slot_at(Duration::ZERO);
        let content = AttemptContent::Cancellation;
        let request = AttemptRequest { slot, publisher: PUBLISHER, nonce, content, gas_limit: 1, fees };
        RecordedAttempt { number, request, holds_blobs: false, root: None }
    }

    fn mined(l1: &SimulatedL1, world: &SimulatedWorld) -> Vec<u32> {
        // Mine 20 blocks, because any one block may leave a transaction in the pool.
        (0..20).flat_map(|_| l1.make_block(world)).map(|attempt| attempt.number).collect()
    }

    #[test]
    fn the_simulated_l1_mines_the_tx_with_double_the_fee_regardless_of_arrival_order() {
        for order in [[0, 1], [1, 0]] {
            let (world, l1) = (SimulatedWorld::new(1), SimulatedL1::new(TrueTime::default()));
            for number in order {
                l1.arrive(&world, attempt(0, number, 1 << number));
            }
            assert_eq!(mined(&l1, &world), [1], "{order:?}");
            assert_eq!(l1.transaction_count(HOST), Some(1));
        }
        let (world, l1) = (SimulatedWorld::new(1), SimulatedL1::new(TrueTime::default()));
        l1.arrive(&world, attempt(0, 0, 10));
        l1.arrive(&world, attempt(0, 1, 19));
        assert_eq!(mined(&l1, &world), [0], "not twice as much: the pool refuses it");
    }

    #[test]
    fn the_simulated_l1_mines_in_nonce_order_and_ignores_a_used_nonce() {
        let (world, l1) = (SimulatedWorld::new(1), SimulatedL1::new(TrueTime::default()));
        l1.arrive(&world, attempt(1, 0, 1));
        assert_eq!(mined(&l1, &world), [0_u32; 0]);
        l1.arrive(&world, attempt(0, 7, 1));
        assert_eq!(mined(&l1, &world), [7, 0]);
        l1.arrive(&world, attempt(0, 8, 9));
        assert_eq!(mined(&l1, &world), [0_u32; 0]);
    }

    #[test]
    fn a_simulated_reorg_reverts_the_receipt_nonce_and_checkpoint_of_a_transaction() {
        let (world, l1) = (SimulatedWorld::new(1), SimulatedL1::new(TrueTime::default()));
        let one = attempt(0, 0, 1);
        while l1.receipt(HOST, transaction_hash(&one)).is_none() {
            l1.arrive(&world, one);
            l1.make_block(&world);
        }
        assert_eq!(l1.receipt(HOST, transaction_hash(&one)).map(|receipt| receipt.accepted), Some(true));
        assert_eq!(l1.tip(HOST), Some(one.request.slot));
        l1.reorg(&world, 1);
        assert_eq!((l1.receipt(HOST, transaction_hash(&one)), l1.transaction_count(HOST), l1.tip(HOST)), (None, Some(0), None));
    }

    #[test]
    fn a_simulated_l1_endpoint_fault_affects_only_the_targeted_host() {
        let (world, l1) = (SimulatedWorld::new(1), SimulatedL1::new(TrueTime::default()));
        l1.arrive(&world, attempt(0, 0, 1));
        (0..10).for_each(|_| drop(l1.make_block(&world)));
        let seen = |trouble| {
            l1.set_trouble(HOST, trouble);
            (l1.head(HOST).map(|head| head.number), l1.finalized(HOST).map(|head| head.number), l1.transaction_count(HOST))
        };
        let honest = (Some(10), Some(10 - FINALITY_DEPTH_BLOCKS), Some(1));
        assert_eq!(seen(None), honest);
        assert_eq!(seen(Some(L1EndpointFault::Lags(3))), (Some(7), Some(7 - FINALITY_DEPTH_BLOCKS), Some(1)));
        assert_eq!(seen(Some(L1EndpointFault::AllFinal)), (Some(10), Some(10), Some(1)));
        assert_eq!(seen(Some(L1EndpointFault::AllSpent)), (Some(10), Some(10 - FINALITY_DEPTH_BLOCKS), Some(2)));
        assert_eq!(seen(Some(L1EndpointFault::Gone)), (None, None, None));
        assert_eq!(l1.head(HostId(2)).map(|head| head.number), Some(10));
        l1.heal();
        assert_eq!(seen(None), honest);
    }
}
