//! Checks invariant S2 (a claim is committed before anything signed leaves) as far as outlet records show it, through the order
//! of signatures and transactions.
//!
//! A claim writes no line to an outlet record, so its commit cannot be seen here. Two orderings can be checked. A bundle is sent
//! only after it was signed. An attester signs a bundle only after it has signed the slot's checkpoint and its own attestation.

use std::collections::BTreeMap;

use ollin_guard::{Duty, DutyKind};

use crate::{DutyKey, EmittedSignature, LineOrigin, OutletHistory, Violation};

/// The duties that a proposer must sign before the bundle: its checkpoint proposal and its own attestation.
const BEFORE_BUNDLE: [DutyKind; 2] = [DutyKind::CheckpointProposal, DutyKind::Attestation];

/// Checks, across all replicas, that each bundle was signed after its checkpoint and attestation, and before it was sent to L1.
pub fn write_ahead(history: &OutletHistory) -> Vec<Violation> {
    let mut signed: BTreeMap<DutyKey, Vec<(&LineOrigin, &EmittedSignature)>> = BTreeMap::new();
    for (origin, signature) in history.signatures() {
        signed.entry(signature.key).or_default().push((origin, signature));
    }
    let mut violations = Vec::new();
    for (origin, signature) in history.signatures() {
        if signature.key.duty.kind == DutyKind::AttestationsAndSigners {
            violations.extend(BEFORE_BUNDLE.into_iter().filter_map(|kind| premature(&signed, origin, &signature.key, kind)));
        }
    }
    violations.extend(unsigned_bundles(history));
    violations
}

fn premature(
    signed: &BTreeMap<DutyKey, Vec<(&LineOrigin, &EmittedSignature)>>,
    origin: &LineOrigin,
    key: &DutyKey,
    kind: DutyKind,
) -> Option<Violation> {
    let earlier = DutyKey { duty: Duty { kind, ..key.duty }, ..*key };
    let seen = signed.get(&earlier).is_some_and(|lines| lines.iter().any(|(before, _)| before.precedes(origin)));
    (!seen).then(|| Violation::Premature { key: *key, missing: kind, origin: origin.clone() })
}

fn unsigned_bundles(history: &OutletHistory) -> impl Iterator<Item = Violation> {
    history.transactions().filter_map(|(origin, transaction)| {
        let root = transaction.root?;
        let signed = history.signatures().any(|(before, signature)| {
            signature.is_bundle_of(transaction.attempt.chain_id, transaction.rollup, transaction.slot)
                && signature.root == root
                && before.precedes(origin)
        });
        let (attempt, slot) = (transaction.attempt, transaction.slot);
        (!signed).then(|| Violation::UnsignedBundle { attempt, slot, root, origin: origin.clone() })
    })
}
