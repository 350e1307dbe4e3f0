//! Finds the signatures that our attesters made in a checkpoint proposed on L1, with the duty and signing root of each.

use std::collections::BTreeSet;

use alloy_primitives::{Address, keccak256};
use ollin_consensus::{Duty, DutyKind, ForeignSignature, SeenSignature, Sighting};
use ollin_planted::{Fault, planted};
use ollin_protocol::attestations::attestations_and_signers_message;
use ollin_protocol::propose::RawProposeCall;
use ollin_protocol::signature::{RawSignature, Signature, eip191, recover};
use ollin_protocol::units::SigningRoot;

/// Returns every signature in `call` that was made by an attester in `ours`. These are attestations and the proposer's signature
/// over the bundle of attestations.
///
/// The proposer's signature covers neither the slot nor the payload, so anyone can copy an old bundle of ours into a new call. It
/// therefore counts for the call's slot only if the bundled attestations are for the call's payload, which does contain the slot.
pub(super) fn of_attesters(call: &RawProposeCall, seen: Sighting, ours: &BTreeSet<Address>) -> Vec<SeenSignature> {
    let (slot, root) = (call.slot, call.attestation_root());
    let mut found = Vec::new();
    let mut is_of_this_payload = false;
    for (signer, signature) in call.attestations.signatures().iter().filter_map(|raw| signer(&root, raw)) {
        is_of_this_payload |= call.signers.contains(&signer);
        if ours.contains(&signer) {
            let duty = Duty { slot, kind: DutyKind::Attestation, attester: signer };
            found.extend(SeenSignature::verified(ForeignSignature { duty, root, seen }, signature));
        }
    }
    let root = eip191(keccak256(attestations_and_signers_message(&call.attestations, &call.signers)));
    if let Some((signer, signature)) = signer(&root, &call.signature)
        && ours.contains(&signer)
    {
        let duty = Duty { slot, kind: DutyKind::AttestationsAndSigners, attester: signer };
        if is_of_this_payload || planted(Fault::OldBundleAsEvidence) {
            found.extend(SeenSignature::verified(ForeignSignature { duty, root, seen }, signature));
        } else {
            tracing::warn!(%duty, %root, %seen, "ignoring a bundle with our signature, because its attestations are for another payload");
        }
    }
    found
}

pub(super) fn signer(root: &SigningRoot, raw: &RawSignature) -> Option<(Address, Signature)> {
    let signature = raw.parse().ok()?;
    Some((recover(root, &signature).ok()?, signature))
}

#[cfg(test)]
pub(super) mod tests {
    use alloy_primitives::{B256, Bytes};
    use ollin_protocol::propose::ProposeCall;
    use ollin_protocol::units::L1BlockNumber;
    use serde::Deserialize;

    use super::*;

    pub(crate) const SEEN: Sighting = Sighting::L1 { block: L1BlockNumber::new(1), transaction: B256::ZERO };

    #[derive(Deserialize)]
    struct Fixture {
        proposals: Vec<Proposal>,
    }

    #[derive(Deserialize)]
    struct Proposal {
        propose_calldata: Bytes,
    }

    /// Returns the calldata of two recorded `propose` calls that the rollup contract accepted.
    pub(crate) fn calldata() -> [Bytes; 2] {
        let fixture: Fixture = serde_json::from_str(include_str!("../../../chain/archiver/fixtures/proposals.json")).unwrap();
        [0, 1].map(|at: usize| fixture.proposals[at].propose_calldata.clone())
    }

    fn calls() -> [ProposeCall; 2] {
        calldata().map(|call| ProposeCall::decode(&call).unwrap())
    }

    fn kinds(call: &ProposeCall, ours: &[Address]) -> Vec<(Address, DutyKind)> {
        let found = of_attesters(&RawProposeCall::decode(&call.encode()).unwrap(), SEEN, &ours.iter().copied().collect());
        assert!(found.iter().all(|one| one.evidence().duty.slot == call.args.header.slot));
        found.iter().map(|one| (one.evidence().duty.attester, one.evidence().duty.kind)).collect()
    }

    #[test]
    fn a_propose_call_yields_attestation_and_bundle_signatures_of_our_attesters_only() {
        for call in calls() {
            let all = kinds(&call, &call.signers);
            let attested = all.iter().filter(|(_, kind)| *kind == DutyKind::Attestation).count();
            let bundles: Vec<_> = all.iter().filter(|(_, kind)| *kind == DutyKind::AttestationsAndSigners).collect();
            assert_eq!((attested, bundles.len()), (call.signers.len(), 1));
            let proposer = bundles[0].0;
            assert!(call.signers.contains(&proposer));
            assert_eq!(kinds(&call, &[Address::ZERO]), []);
        }
    }

    /// Checks that an old bundle of ours is not taken as evidence when someone copies it into a `propose` call for another slot.
    /// The rollup would accept that call if we are that slot's proposer too, although we signed nothing in that slot.
    #[test]
    fn signatures_replayed_in_another_slots_propose_call_are_not_doppelganger_evidence() {
        let [old, new] = calls();
        assert_ne!(old.args.header.slot, new.args.header.slot);
        let replayed = ProposeCall { args: new.args, ..old.clone() };
        assert_eq!(kinds(&replayed, &old.signers), []);
    }

    #[test]
    fn a_tampered_payload_or_attestation_is_not_attributed_to_the_original_signer() {
        let [call, _] = calls();
        let mut changed = call.clone();
        changed.args.fee_asset_price_modifier += 1;
        assert_eq!(kinds(&changed, &call.signers), []);
        let mut damaged = call.clone();
        let last = damaged.attestations.signatures_or_addresses.len() - 1;
        damaged.attestations.signatures_or_addresses[last] ^= 1;
        assert!(kinds(&damaged, &call.signers).len() < kinds(&call, &call.signers).len());
    }
}
