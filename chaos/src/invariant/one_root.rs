//! Checks invariant S1: across all replicas, at most one signing root is ever signed for each duty.

use std::collections::BTreeMap;

use crate::{DutyKey, Emitted, EmittedSignature, LineOrigin, OutletHistory, SignerKind, Violation};

/// Checks that all signatures for a duty have the same root, across all replicas and restarts.
///
/// The same root may be signed any number of times. If the signer is deterministic, the signature bytes must then be equal too.
/// Signatures that left a keystore and signatures that were gossiped are both checked. A reported violation is real even if
/// `history` holds the outlet records of only some replicas.
pub fn one_root(history: &OutletHistory, signer: SignerKind) -> Vec<Violation> {
    let mut first_seen: BTreeMap<DutyKey, (&LineOrigin, &EmittedSignature)> = BTreeMap::new();
    let mut violations = Vec::new();
    let gossiped = history.gossip.iter().map(|line| (&line.origin, &line.signature));
    for (origin, signature) in history.signatures().chain(gossiped) {
        let (first_origin, first) = *first_seen.entry(signature.key).or_insert((origin, signature));
        if first.root != signature.root {
            violations.push(Violation::TwoRoots {
                key: signature.key,
                first: first.root,
                first_origin: first_origin.clone(),
                second: signature.root,
                second_origin: origin.clone(),
            });
        } else if signer == SignerKind::Deterministic && first.bytes != signature.bytes {
            violations.push(Violation::TwoSignatures {
                key: signature.key,
                first_origin: first_origin.clone(),
                second_origin: origin.clone(),
            });
        }
    }
    violations
}

impl OutletHistory {
    /// Lists the signatures that left a keystore.
    pub(crate) fn signatures(&self) -> impl Iterator<Item = (&LineOrigin, &EmittedSignature)> {
        self.emissions.iter().filter_map(|emission| match &emission.emitted {
            Emitted::Signature(signature) => Some((&emission.origin, signature)),
            Emitted::Transaction(_) => None,
        })
    }
}
