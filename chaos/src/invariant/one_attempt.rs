//! Checks invariant S4: only recorded attempts are sent at a publisher's nonce, each as one transaction, and only the claimed
//! checkpoint of a slot reaches L1.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256};
use ollin_guard::DutyKind;
use ollin_protocol::units::Slot;

use crate::{AttemptKey, ChainFact, Emitted, EmittedSignature, EmittedTransaction, LineOrigin, OutletHistory, Violation};

/// Checks that attempts and transactions correspond one to one across all replicas. Also checks that a later attempt at a nonce
/// is never for an earlier slot.
pub fn one_attempt(history: &OutletHistory) -> Vec<Violation> {
    let mut by_attempt: BTreeMap<AttemptKey, (&LineOrigin, &EmittedTransaction)> = BTreeMap::new();
    let mut by_hash: BTreeMap<B256, (&LineOrigin, &EmittedTransaction)> = BTreeMap::new();
    let mut violations = Vec::new();
    for (origin, transaction) in history.transactions() {
        let same_attempt = *by_attempt.entry(transaction.attempt).or_insert((origin, transaction));
        let same_hash = *by_hash.entry(transaction.content).or_insert((origin, transaction));
        violations.extend(find_contradiction(same_attempt, (origin, transaction)));
        violations.extend(find_shared_transaction(same_hash, (origin, transaction)));
    }
    violations.extend(find_slot_regressions(&by_attempt));
    violations
}

/// Checks that each of our checkpoints on L1 is accounted for in the outlet records.
///
/// The records must contain the checkpoint's attestation, its bundle signature and its L1 transaction. The checkpoint must also
/// be the only one in its slot.
pub fn claimed_checkpoints(history: &OutletHistory, facts: &[ChainFact]) -> Vec<Violation> {
    let mut of_slot: BTreeMap<(u64, Address, Slot), B256> = BTreeMap::new();
    let mut violations = Vec::new();
    for fact in facts {
        let slot = fact.slot;
        if !history.signatures().any(|(_, signature)| signature.is_attestation_of(fact)) {
            violations.push(Violation::UnrecordedCheckpoint { slot, root: fact.attestation_root() });
        }
        if !history.signatures().any(|(_, signature)| {
            signature.is_bundle_of(fact.chain_id, fact.rollup, slot) && signature.root == fact.bundle_root()
        }) {
            violations.push(Violation::UnrecordedBundle { slot, root: fact.bundle_root() });
        }
        if !history.transactions().any(|(_, transaction)| transaction.published(fact)) {
            violations.push(Violation::UnrecordedTransaction { slot, hash: fact.transaction });
        }
        let first = *of_slot.entry((fact.chain_id, fact.rollup, slot)).or_insert(fact.transaction);
        if first != fact.transaction {
            violations.push(Violation::TwoCheckpoints { slot, first, second: fact.transaction });
        }
    }
    violations
}

/// Returns a violation if two outlet record lines for the same attempt differ in anything but a hardware module's signature.
fn find_contradiction(
    first: (&LineOrigin, &EmittedTransaction),
    second: (&LineOrigin, &EmittedTransaction),
) -> Option<Violation> {
    let attempt = first.1.attempt;
    let (first_origin, second_origin) = (first.0.clone(), second.0.clone());
    if first.1.content != second.1.content {
        let (first, second) = (first.1.hash, second.1.hash);
        return Some(Violation::TwoTransactions { attempt, first, first_origin, second, second_origin });
    }
    (*first.1 != EmittedTransaction { hash: first.1.hash, ..*second.1 }).then_some(Violation::TwoDescriptions {
        attempt,
        first_origin,
        second_origin,
    })
}

/// Returns a violation if two outlet record lines with the same transaction hash name different attempts.
fn find_shared_transaction(
    first: (&LineOrigin, &EmittedTransaction),
    second: (&LineOrigin, &EmittedTransaction),
) -> Option<Violation> {
    (first.1.attempt != second.1.attempt).then(|| Violation::TwoAttempts {
        hash: first.1.hash,
        first: first.1.attempt,
        first_origin: first.0.clone(),
        second: second.1.attempt,
        second_origin: second.0.clone(),
    })
}

/// Returns a violation for each pair of consecutive attempts at one nonce in which the later attempt is for an earlier slot.
fn find_slot_regressions(attempts: &BTreeMap<AttemptKey, (&LineOrigin, &EmittedTransaction)>) -> impl Iterator<Item = Violation> {
    let later = attempts.iter().skip(1);
    attempts.iter().zip(later).filter_map(|((earlier, (_, first)), (later, (_, second)))| {
        let same_nonce = AttemptKey { number: later.number, ..*earlier } == *later;
        (same_nonce && second.slot < first.slot).then_some(Violation::SlotFell {
            earlier: earlier.number,
            earlier_slot: first.slot,
            later: *later,
            later_slot: second.slot,
        })
    })
}

impl OutletHistory {
    pub(crate) fn transactions(&self) -> impl Iterator<Item = (&LineOrigin, &EmittedTransaction)> {
        self.emissions.iter().filter_map(|emission| match &emission.emitted {
            Emitted::Transaction(transaction) => Some((&emission.origin, transaction)),
            Emitted::Signature(_) => None,
        })
    }
}

impl EmittedSignature {
    /// Checks whether this is the proposer's signature over the attestations and signers (the bundle) of the given slot.
    pub(crate) fn is_bundle_of(&self, chain_id: u64, rollup: Address, slot: Slot) -> bool {
        self.is_of(DutyKind::AttestationsAndSigners, chain_id, rollup, slot)
    }

    fn is_attestation_of(&self, fact: &ChainFact) -> bool {
        self.is_of(DutyKind::Attestation, fact.chain_id, fact.rollup, fact.slot) && self.root == fact.attestation_root()
    }

    fn is_of(&self, kind: DutyKind, chain_id: u64, rollup: Address, slot: Slot) -> bool {
        let key = &self.key;
        (key.duty.kind, key.chain_id, key.rollup, key.duty.slot) == (kind, chain_id, rollup, slot)
    }
}

impl EmittedTransaction {
    fn published(&self, fact: &ChainFact) -> bool {
        let place = (self.attempt.chain_id, self.rollup, self.slot);
        self.hash == fact.transaction && place == (fact.chain_id, fact.rollup, fact.slot) && self.root == Some(fact.bundle_root())
    }
}
