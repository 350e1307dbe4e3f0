//! Assembles the bundle for L1. It holds the committee's attestations, packed in committee order, and the other arguments of the
//! rollup's `propose` call.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_builder::proposal::ClosedCheckpoint;
use ollin_keystore::{SignError, SignedDuty};
use ollin_planted::{Fault, planted};
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry, required_signatures};
use ollin_protocol::payload::BundlePayload;
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;

/// The maximum number of missing attesters that an error message lists.
const MAX_LISTED_ATTESTERS: usize = 8;

/// An error from assembling a bundle. A claimed bundle cannot be replaced, so everything is checked before the claim (rule R16).
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum BundleError {
    /// Too few committee members have attested.
    #[error("{have} of {needed} attestations of a committee of {committee}; not heard: {}", name_some(unheard))]
    Insufficient {
        /// The number of valid attestations from committee members.
        have: usize,
        /// The required number of attestations, which is floor(2n/3) + 1 for a committee of n.
        needed: usize,
        committee: usize,
        /// The committee members without a valid attestation.
        unheard: Vec<Address>,
    },
    /// The proposer's own attestation is missing. L1 rejects a checkpoint without it.
    #[error("the proposer {proposer} has no attestation among those collected")]
    ProposerMissing { proposer: Address },
}

/// The attestations of our own attesters to our checkpoint.
#[derive(Debug)]
pub(crate) struct OwnAttestations {
    pub(crate) proposer: Address,
    /// The signing root that all of these attestations sign.
    pub(crate) root: SigningRoot,
    pub(crate) signatures: BTreeMap<Address, Signature>,
    /// The signing error of one of our attesters whose attestation is missing. If several failed, a temporary error is preferred,
    /// because it means that signing should be retried.
    pub(crate) failure: Option<SignError>,
}

impl OwnAttestations {
    /// Collects the successful signatures from a batch. A failing signer loses only its own attestation.
    ///
    /// # Errors
    /// The signing error, if the proposer's own signature is missing.
    pub(crate) fn gather(
        batch: Vec<Result<SignedDuty, SignError>>,
        root: SigningRoot,
        proposer: Address,
    ) -> Result<Self, SignError> {
        let (mut signatures, mut failure) = (BTreeMap::new(), None);
        for one in batch {
            match one {
                Ok(signed) => drop(signatures.insert(signed.duty.attester, signed.signature)),
                Err(error) => failure = failure.filter(SignError::is_transient).or(Some(error)),
            }
        }
        match failure {
            Some(failure) if !signatures.contains_key(&proposer) => Err(failure),
            failure => Ok(Self { proposer, root, signatures, failure }),
        }
    }
}

/// Packs exactly the required number of attestations into a bundle. It takes the proposer's first, then those of our other
/// attesters, then the gossiped attestations in `heard` in committee order.
///
/// A signature that does not recover to its attester is left out.
///
/// # Errors
/// [`BundleError`] if the proposer's attestation is missing or there are too few attestations.
///
/// Source: npm @aztec/sequencer-client 4.1.2, `src/sequencer/checkpoint_proposal_job.ts`.
pub(crate) fn assemble(
    proposal: &ClosedCheckpoint,
    committee: &[Address],
    own: &OwnAttestations,
    heard: &BTreeMap<Address, Signature>,
) -> Result<BundlePayload, BundleError> {
    let (proposer, needed) = (own.proposer, required_signatures(committee.len()));
    let mut preferred: Vec<Address> = committee.to_vec();
    preferred.sort_by_key(|member| (*member != proposer, !own.signatures.contains_key(member)));
    let valid = preferred.into_iter().filter_map(|member| {
        let signature = *own.signatures.get(&member).or_else(|| heard.get(&member))?;
        (recover(&own.root, &signature) == Ok(member) || planted(Fault::BundleUnchecked)).then_some((member, signature))
    });
    let chosen: BTreeMap<Address, Signature> = valid.take(needed).collect();
    if !chosen.contains_key(&proposer) {
        return Err(BundleError::ProposerMissing { proposer });
    }
    if chosen.len() < needed {
        let unheard = committee.iter().filter(|member| !chosen.contains_key(*member)).copied().collect();
        return Err(BundleError::Insufficient { have: chosen.len(), needed, committee: committee.len(), unheard });
    }
    let entries: Vec<CommitteeEntry> = committee
        .iter()
        .map(|member| {
            chosen.get(member).map_or(CommitteeEntry::Unsigned(*member), |signature| CommitteeEntry::Signed(*signature))
        })
        .collect();
    Ok(BundlePayload {
        attestations: CommitteeAttestations::pack(&entries),
        signers: committee.iter().filter(|member| chosen.contains_key(*member)).copied().collect(),
        propose: proposal.checkpoint.propose_args(),
        blob_input: proposal.blob_input.clone(),
        checkpoint: proposal.checkpoint.checkpoint,
        invalidation: proposal.invalidation.clone(),
    })
}

fn name_some(attesters: &[Address]) -> String {
    let named = attesters.iter().take(MAX_LISTED_ATTESTERS).map(Address::to_string).collect::<Vec<_>>().join(", ");
    match attesters.len().saturating_sub(MAX_LISTED_ATTESTERS) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::Arc;

    use alloy_primitives::B256;
    use k256::ecdsa::SigningKey;
    use ollin_builder::sample::claimed;
    use ollin_guard::{Duty, DutyKind};
    use ollin_protocol::payload::DutyPayload;

    use super::*;

    const ROOT: SigningRoot = SigningRoot::new(B256::repeat_byte(7));

    fn address(number: u8) -> Address {
        recover(&ROOT, &sign(number)).unwrap()
    }

    fn sign(number: u8) -> Signature {
        let key = SigningKey::from_slice(&[number; 32]).unwrap();
        let (signature, recovery) = key.sign_prehash_recoverable(ROOT.get().as_slice());
        let (r, s) = signature.split_bytes();
        Signature::new(B256::from_slice(&r), B256::from_slice(&s), recovery.to_byte() + 27).unwrap()
    }

    fn committee() -> Vec<Address> {
        [1, 2, 3, 4].map(address).to_vec()
    }

    fn of(attestations: &[(Address, Signature)]) -> Result<BundlePayload, BundleError> {
        with_heard(attestations, &[])
    }

    fn with_heard(own: &[(Address, Signature)], heard: &[(Address, Signature)]) -> Result<BundlePayload, BundleError> {
        let own = OwnAttestations { proposer: address(3), root: ROOT, signatures: own.iter().copied().collect(), failure: None };
        let proposal =
            ClosedCheckpoint { checkpoint: claimed(), blob_input: Vec::new(), blob_fields: Vec::new(), invalidation: None };
        assemble(&proposal, &committee(), &own, &heard.iter().copied().collect())
    }

    #[test]
    fn a_bundle_takes_a_quorum_of_attestations_preferring_the_proposers_and_our_own() {
        let all: Vec<_> = [1, 2, 3, 4].map(|number| (address(number), sign(number))).to_vec();
        assert_eq!(of(&all).unwrap().signers, [1, 2, 3].map(address), "two thirds and one, in the committee's order");
        assert_eq!(of(&all[1..]).unwrap().signers, [2, 3, 4].map(address));
        assert_eq!(with_heard(&all[2..], &all[..2]).unwrap().signers, [1, 3, 4].map(address), "ours come before those of others");
    }

    #[test]
    fn a_bundle_requires_the_proposers_attestation_and_a_quorum_of_valid_signatures() {
        let [first, second, proposer, fourth] = [1, 2, 3, 4].map(|number| (address(number), sign(number)));
        assert_eq!(of(&[first, second, fourth]), Err(BundleError::ProposerMissing { proposer: address(3) }));
        let too_few = Err(BundleError::Insufficient { have: 2, needed: 3, committee: 4, unheard: vec![address(2), address(4)] });
        assert_eq!(of(&[first, proposer]), too_few);
        let (wrong, stranger) = ((address(2), sign(1)), (address(9), sign(9)));
        assert_eq!(with_heard(&[proposer], &[first, wrong, stranger]), too_few, "a bad bundle once claimed is final");
        assert_eq!(
            with_heard(&[proposer], &[first, wrong, fourth]).unwrap().signers,
            [1, 3, 4].map(address),
            "a bad one is left out"
        );
    }

    fn signed(number: u8) -> Result<SignedDuty, SignError> {
        let payload = Arc::new(DutyPayload::Checkpoint(claimed()));
        let duty = Duty { attester: address(number), slot: payload.slot(), kind: DutyKind::Attestation };
        Ok(SignedDuty { duty, root: ROOT, signature: sign(number), payload })
    }

    #[test]
    fn a_failed_signer_loses_only_its_own_attestation_unless_it_is_the_proposer() {
        let silent = |number| Err(SignError::NoAnswer { address: address(number), reason: "timeout".to_owned() });
        let broken = |number| Err(SignError::Signer { address: address(number), reason: "another key".to_owned() });
        let of = |batch| OwnAttestations::gather(batch, ROOT, address(3));
        for failed in [silent(1), broken(1)] {
            let left = of(vec![failed, signed(2), signed(3), signed(4)]).unwrap().signatures;
            assert_eq!(left, BTreeMap::from([2, 3, 4].map(|number| (address(number), sign(number)))), "three of four are enough");
        }
        let too_few = of(vec![broken(1), silent(2), signed(3), signed(4)]).unwrap();
        assert!(too_few.failure.is_some_and(|error| error.is_transient()), "the one that may still answer is asked again");
        let without_proposer = of(vec![signed(1), signed(2), broken(3), signed(4)]);
        assert_matches!(without_proposer, Err(SignError::Signer { .. }), "L1 refuses a bundle without the proposer's");
        assert_eq!(of(vec![signed(3)]).unwrap().signatures.len(), 1, "nothing failed: others may be the committee's");
    }
}
