//! The state of the L1 publishing model, and the check of invariant S4 on that state.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_consensus::RecordedAttempt;
use ollin_consensus::state::attempt::AttemptLedger;
use ollin_protocol::units::Slot;

use super::action::LedgerReplica;
use super::l1::ModelL1;
use crate::cluster::SignedPayloads;

pub(super) const PUBLISHER: Address = Address::repeat_byte(0xb2);

/// One state of the L1 publishing model: the ledger in the log, the attempts that replicas have prepared, and L1.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LedgerState {
    /// The slot of the next L1 block.
    pub now: Slot,
    /// The attempts that are recorded in the signing log.
    pub ledger: AttemptLedger,
    /// The current leader, which is the only replica that can record attempts.
    pub leader: LedgerReplica,
    /// The attempt that each replica has prepared and may still send.
    pub prepared: [Option<RecordedAttempt>; 3],
    /// The publisher's pending and mined transactions on L1.
    pub l1: ModelL1,
    /// The checkpoint payloads that have been sent to L1, by slot.
    pub released: BTreeMap<Slot, SignedPayloads>,
    /// True if the newest recorded attempt at a nonce lost to another transaction in L1's pool, which violates S4.
    pub newest_attempt_lost: bool,
}

impl LedgerState {
    /// Returns the initial state: slot 1, an empty ledger, and A as leader.
    pub fn initial() -> Self {
        Self {
            now: Slot::new(1),
            ledger: AttemptLedger::default(),
            leader: LedgerReplica::A,
            prepared: [None; 3],
            l1: ModelL1::default(),
            released: BTreeMap::new(),
            newest_attempt_lost: false,
        }
    }

    /// Checks invariant S4. The newest recorded attempt at a nonce must win in L1's pool, at most one checkpoint may be sent per
    /// slot, and an attempt that missed its slot must not block later attempts.
    ///
    /// Sending an unrecorded attempt is detected through its effect, which is that it can beat a recorded attempt in the pool.
    pub fn has_one_live_attempt(&self) -> bool {
        let one_checkpoint = self.released.values().all(|released| !(released.x && released.y));
        !self.newest_attempt_lost && one_checkpoint && !self.is_blocked()
    }

    /// Checks whether all pooled transactions are stuck behind a nonce that the log wrongly treats as spent.
    ///
    /// Nothing can then be mined until every L1 endpoint has reported that nonce as unspent.
    fn is_blocked(&self) -> bool {
        let next = self.l1.transaction_count();
        self.l1.pool.keys().next().is_some_and(|lowest| *lowest > next) && self.newest_at(next).is_none()
    }

    /// Returns the newest attempt recorded at `nonce`, whether or not it was mined.
    pub(super) fn newest_at(&self, nonce: u64) -> Option<RecordedAttempt> {
        let known = self.ledger.publisher(PUBLISHER);
        let mined = known.mined.iter().filter(|mined| mined.nonce == nonce).flat_map(|mined| &mined.attempts);
        known.open.iter().filter(|attempt| attempt.request.nonce == nonce).chain(mined).last().copied()
    }
}
