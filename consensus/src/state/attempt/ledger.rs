//! The state of the attempt ledger. It does no IO, and changes only when an attempt or an outcome is recorded.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_guard::DutyKind;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use super::{AttemptContent, AttemptRefusal, AttemptRequest, Fees, MinedAt, MinedNonce, PublisherState, RecordedAttempt};

/// The maximum number of publishers in one cluster.
pub const MAX_PUBLISHERS: usize = 256;

/// The maximum number of mined but not yet final nonces that the ledger keeps per publisher, enough for ten hours of mainnet
/// slots. Beyond the limit, the oldest nonces are treated as final, so that publishing continues even if L1 stops finalizing. The
/// same limit applies separately to unspent nonces that have attempts.
pub const MAX_NONCES: usize = 512;

/// The number of a publisher's most recent nonces that the ledger keeps even after they are reported as final, in case the L1
/// endpoints were wrong and a reorg follows. At one nonce per slot, this lasts more than two L1 epochs.
pub const REMEMBERED_NONCES: u64 = 32;

/// The maximum number of attempts at one nonce. Fees double with each attempt, so no account can afford 64 of them.
pub const MAX_ATTEMPTS: usize = 64;

/// The ledger of the L1 transactions that the cluster may have sent, by publisher and nonce. Each transaction is recorded here
/// before it is sent, and is removed some time after its nonce is final.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AttemptLedger {
    publishers: BTreeMap<Address, PublisherRecord>,
}

/// The ledger's record of one publisher's nonces and attempts. It is kept even when it holds no attempts any more, because it
/// still determines the publisher's next nonce.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct PublisherRecord {
    /// The first nonce that was never used.
    unused: u64,
    /// The newest slot for which this publisher has an attempt. Attempts for earlier slots are refused.
    newest_slot: Slot,
    nonces: BTreeMap<u64, NonceRecord>,
}

/// The attempts recorded at one nonce, and the nonce's status on L1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct NonceRecord {
    attempts: Vec<RecordedAttempt>,
    fate: SpendStatus,
}

/// The status of a publisher's nonce on L1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum SpendStatus {
    /// The nonce is not known to be spent.
    #[default]
    Open,
    /// One of our attempts has spent the nonce, in a block that is not final yet.
    Mined(MinedAt),
    /// The nonce is permanently spent, by our transaction or a foreign one. It reopens only if a reorg removes a block that L1
    /// had reported as final.
    Closed,
}

impl AttemptLedger {
    /// Records an attempt and returns its number. `bundle_root` is the root that the bundle's duty is bound to, if any.
    ///
    /// Repeating the request of the newest attempt returns the same number, so a leader that missed the response can retry.
    ///
    /// # Errors
    /// [`AttemptRefusal`] names the rule that the request breaks. The ledger is then unchanged.
    pub fn record(&mut self, request: &AttemptRequest, bundle_root: Option<SigningRoot>) -> Result<u32, AttemptRefusal> {
        let root = check_content(request, bundle_root)?;
        check_transaction(request)?;
        let known = self.publishers.get(&request.publisher);
        let mut earlier: &[RecordedAttempt] = &[];
        if let Some(publisher) = known {
            publisher.check_nonce(request)?;
            if request.slot < publisher.newest_slot && !planted(Fault::PastSlotAttempt) {
                return Err(AttemptRefusal::PastSlot { requested: request.slot, newest: publisher.newest_slot });
            }
            earlier = publisher.nonces.get(&request.nonce).map_or(&[], |nonce| nonce.attempts.as_slice());
            if let Some(newest) = earlier.last()
                && newest.request == *request
            {
                return Ok(newest.number);
            }
            publisher.check_capacity(request.nonce)?;
        } else if self.publishers.len() >= MAX_PUBLISHERS {
            return Err(full("publishers", self.publishers.len(), MAX_PUBLISHERS));
        }
        let unsent = usize::from(planted(Fault::AttemptBelowUnsent));
        check_fees(&request.fees, &earlier[..earlier.len().saturating_sub(unsent)])?;
        let unused = request.nonce.checked_add(1).ok_or(full("nonces", MAX_NONCES, MAX_NONCES))?;
        let number = u32::try_from(earlier.len()).map_err(|_| full("attempts", earlier.len(), MAX_ATTEMPTS))?;
        let holds_blobs = holds_blobs(request, root, if planted(Fault::BlobsDropped) { &[] } else { earlier });

        let publisher = self.publishers.entry(request.publisher).or_insert(PublisherRecord {
            unused,
            newest_slot: request.slot,
            nonces: BTreeMap::new(),
        });
        publisher.unused = publisher.unused.max(unused);
        publisher.newest_slot = request.slot;
        let nonce = publisher.nonces.entry(request.nonce).or_default();
        nonce.attempts.push(RecordedAttempt { number, request: *request, holds_blobs, root });
        publisher.prune_final_nonces();
        Ok(number)
    }

    /// Returns the nonces and attempts that are recorded for `publisher`.
    pub fn publisher(&self, publisher: Address) -> PublisherState {
        let Some(publisher) = self.publishers.get(&publisher) else {
            return PublisherState::default();
        };
        let open = publisher.open().flat_map(|(_, nonce)| nonce.attempts.iter().copied()).collect();
        let mined = publisher.nonces.iter().filter_map(|(nonce, entry)| {
            let SpendStatus::Mined(at) = entry.fate else { return None };
            Some(MinedNonce { nonce: *nonce, at, attempts: entry.attempts.clone() })
        });
        PublisherState { next_nonce: Some(publisher.next()), open, mined: mined.collect() }
    }

    /// Returns attempt `number` at the publisher's `nonce`. Returns `None` if there is no such attempt or the nonce is known to
    /// be spent.
    pub fn open_attempt(&self, publisher: Address, nonce: u64, number: u32) -> Option<&RecordedAttempt> {
        let entry = self.publishers.get(&publisher)?.nonces.get(&nonce)?;
        if entry.fate != SpendStatus::Open {
            return None;
        }
        entry.attempts.get(usize::try_from(number).ok()?)
    }

    pub fn publishers(&self) -> impl Iterator<Item = Address> {
        self.publishers.keys().copied()
    }

    pub(super) fn mark_mined(&mut self, publisher: Address, nonce: u64, at: MinedAt) -> Result<(), AttemptRefusal> {
        let unknown = AttemptRefusal::Unknown { publisher, nonce };
        let known = self.publishers.get_mut(&publisher).ok_or(unknown.clone())?;
        let entry = known.nonces.get_mut(&nonce).filter(|entry| !entry.attempts.is_empty()).ok_or(unknown)?;
        if entry.fate != SpendStatus::Closed {
            entry.fate = SpendStatus::Mined(at);
        }
        if planted(Fault::OutcomeTakenAsFinal) {
            known.nonces.remove(&nonce);
        }
        known.prune_final_nonces();
        Ok(())
    }

    pub(super) fn settle(&mut self, publisher: Address, nonce: u64) -> Result<(), AttemptRefusal> {
        let unknown = AttemptRefusal::Unknown { publisher, nonce };
        let known = self.publishers.get_mut(&publisher).filter(|known| nonce < known.unused).ok_or(unknown)?;
        if let Some(entry) = known.nonces.get_mut(&nonce) {
            if entry.fate == SpendStatus::Open {
                return Err(AttemptRefusal::NotMined { publisher, nonce });
            }
            entry.fate = SpendStatus::Closed;
        }
        known.prune_final_nonces();
        Ok(())
    }

    pub(super) fn reopen(&mut self, publisher: Address, nonce: u64) -> Result<(), AttemptRefusal> {
        let unknown = AttemptRefusal::Unknown { publisher, nonce };
        let known = self.publishers.get_mut(&publisher).ok_or(unknown.clone())?;
        if !known.nonces.contains_key(&nonce) {
            if !known.is_remembered(nonce) {
                return Err(unknown);
            }
            known.check_capacity(nonce)?;
        }
        // A nonce that only a foreign transaction has used has no entry yet, so one is created.
        known.nonces.entry(nonce).or_default().fate = SpendStatus::Open;
        Ok(())
    }

    pub(super) fn mark_foreign_spend(&mut self, publisher: Address, nonce: u64) -> Result<(), AttemptRefusal> {
        let unknown = AttemptRefusal::Unknown { publisher, nonce };
        let known = self.publishers.get_mut(&publisher).ok_or(unknown.clone())?;
        let unused = nonce.checked_add(1).ok_or(unknown)?;
        if !planted(Fault::ForeignSpendIgnored) {
            known
                .nonces
                .range_mut(..=nonce)
                .filter(|(_, entry)| entry.fate == SpendStatus::Open)
                .for_each(|(_, entry)| entry.fate = SpendStatus::Closed);
        }
        known.unused = known.unused.max(unused);
        known.prune_final_nonces();
        Ok(())
    }

    /// Checks whether some sequence of commands could have produced this ledger. It is used to validate a decoded snapshot.
    pub(crate) fn is_consistent(&self) -> bool {
        self.publishers.len() <= MAX_PUBLISHERS && self.publishers.iter().all(|(address, known)| known.is_consistent(*address))
    }
}

impl PublisherRecord {
    fn open(&self) -> impl Iterator<Item = (&u64, &NonceRecord)> {
        self.nonces.iter().filter(|(_, nonce)| nonce.fate == SpendStatus::Open)
    }

    fn oldest_remembered(&self) -> u64 {
        let remembered = if planted(Fault::FinalForgotten) { 0 } else { REMEMBERED_NONCES };
        self.unused.saturating_sub(remembered)
    }

    fn is_remembered(&self, nonce: u64) -> bool {
        (self.oldest_remembered()..self.unused).contains(&nonce)
    }

    fn prune_final_nonces(&mut self) {
        let mined = |nonce: &NonceRecord| matches!(nonce.fate, SpendStatus::Mined(_));
        let surplus = self.nonces.values().filter(|nonce| mined(nonce)).count().saturating_sub(MAX_NONCES);
        self.nonces.values_mut().filter(|nonce| mined(nonce)).take(surplus).for_each(|nonce| nonce.fate = SpendStatus::Closed);
        let oldest = self.oldest_remembered();
        self.nonces.retain(|nonce, entry| *nonce >= oldest || entry.fate != SpendStatus::Closed);
    }

    fn next(&self) -> u64 {
        self.open().next().map_or(self.unused, |(nonce, _)| *nonce)
    }

    /// Checks that the request uses the next nonce or another open nonce. Several nonces are open only after a reorg, and each of
    /// them may then get an attempt with higher fees.
    fn check_nonce(&self, request: &AttemptRequest) -> Result<(), AttemptRefusal> {
        let expected = self.next();
        if request.nonce == expected || planted(Fault::NonceFromL1) || self.open().any(|(nonce, _)| *nonce == request.nonce) {
            return Ok(());
        }
        Err(AttemptRefusal::Nonce { publisher: request.publisher, requested: request.nonce, expected })
    }

    fn check_capacity(&self, nonce: u64) -> Result<(), AttemptRefusal> {
        match self.nonces.get(&nonce) {
            Some(entry) if entry.attempts.len() >= MAX_ATTEMPTS => Err(full("attempts", entry.attempts.len(), MAX_ATTEMPTS)),
            None if self.open().count() >= MAX_NONCES => Err(full("nonces", self.open().count(), MAX_NONCES)),
            Some(_) | None => Ok(()),
        }
    }

    fn unsettled(&self) -> usize {
        self.nonces.values().filter(|entry| entry.fate != SpendStatus::Closed).count()
    }

    fn is_consistent(&self, address: Address) -> bool {
        // Up to `MAX_NONCES` nonces may be open, and the same number may be mined but not final.
        self.unsettled() <= 2 * MAX_NONCES
            && self.nonces.iter().all(|(number, nonce)| {
                let is_known = *number < self.unused && (nonce.fate != SpendStatus::Closed || self.is_remembered(*number));
                is_known && nonce.is_consistent(address, *number)
            })
    }
}

impl NonceRecord {
    fn is_consistent(&self, publisher: Address, number: u64) -> bool {
        if self.attempts.is_empty() && matches!(self.fate, SpendStatus::Mined(_)) {
            return false;
        }
        let mut earlier: &[RecordedAttempt] = &[];
        for (position, attempt) in self.attempts.iter().enumerate() {
            let request = &attempt.request;
            let belongs = request.publisher == publisher && request.nonce == number;
            let blobs = holds_blobs(request, attempt.root, earlier);
            let counted = usize::try_from(attempt.number).is_ok_and(|counted| counted == position);
            if !belongs || !counted || attempt.holds_blobs != blobs || check_fees(&request.fees, earlier).is_err() {
                return false;
            }
            earlier = &self.attempts[..=position];
        }
        self.attempts.len() <= MAX_ATTEMPTS
    }
}

/// Validates the attempt's bundle and returns the root to record with it. A bundle's duty must be bound to a root. An attempt
/// without a bundle has no root.
fn check_content(request: &AttemptRequest, bundle_root: Option<SigningRoot>) -> Result<Option<SigningRoot>, AttemptRefusal> {
    let Some(duty) = request.bundle_duty() else { return Ok(None) };
    let is_bundle = duty.kind == DutyKind::AttestationsAndSigners && duty.slot == request.slot;
    match bundle_root {
        Some(root) if is_bundle => Ok(Some(root)),
        None if planted(Fault::UnboundBundle) => Ok(None),
        Some(_) | None => Err(AttemptRefusal::NoBundle { duty, slot: request.slot }),
    }
}

/// Checks whether the transaction of `request` must carry a blob. `root` is that of its bundle.
fn holds_blobs(request: &AttemptRequest, root: Option<SigningRoot>, earlier: &[RecordedAttempt]) -> bool {
    let replaces_blobs =
        request.content != AttemptContent::PlainCancellation && earlier.iter().any(|attempt| attempt.holds_blobs);
    root.is_some() || request.calls().is_some() || replaces_blobs
}

fn check_transaction(request: &AttemptRequest) -> Result<(), AttemptRefusal> {
    let Fees { max_priority_fee_per_gas: tip, max_fee_per_gas: fee_cap, .. } = request.fees;
    if tip > fee_cap || request.gas_limit == 0 {
        return Err(AttemptRefusal::NotATransaction { tip, fee_cap, gas_limit: request.gas_limit });
    }
    Ok(())
}

/// Checks that each fee is at least twice the same fee of every earlier attempt. A zero fee is refused, because doubling would
/// not raise it.
fn check_fees(fees: &Fees, earlier: &[RecordedAttempt]) -> Result<(), AttemptRefusal> {
    for (kind, (fee, requested)) in by_kind(fees).into_iter().enumerate() {
        let highest = earlier.iter().map(|attempt| by_kind(&attempt.request.fees)[kind].1).max().unwrap_or(0);
        let least = highest.checked_mul(2).map(|twice| twice.max(1));
        if least.is_none_or(|least| requested < least) {
            return Err(AttemptRefusal::FeeTooLow { fee: fee.to_owned(), requested, least: least.unwrap_or(u128::MAX) });
        }
    }
    Ok(())
}

fn by_kind(fees: &Fees) -> [(&'static str, u128); 3] {
    [
        ("max_priority_fee_per_gas", fees.max_priority_fee_per_gas),
        ("max_fee_per_gas", fees.max_fee_per_gas),
        ("max_fee_per_blob_gas", fees.max_fee_per_blob_gas),
    ]
}

fn full(what: &str, count: usize, limit: usize) -> AttemptRefusal {
    AttemptRefusal::Full { what: what.to_owned(), count, limit }
}
