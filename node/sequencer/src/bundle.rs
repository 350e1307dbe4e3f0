//! The bundle for L1: attestations of the committee, packed in its order, with the arguments of `propose`.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_builder::proposal::Proposal;
use ollin_keystore::{SignError, Signed};
use ollin_planted::{Fault, planted};
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry, required_signatures};
use ollin_protocol::payload::BundlePayload;
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;

/// Why no bundle is made. A bad bundle once claimed is final, so everything is checked before the claim (rule R16).
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum BundleError {
    /// Not enough attestations.
    #[error("{have} of {needed} attestations of a committee of {committee}")]
    Insufficient {
        /// Valid ones of committee members.
        have: usize,
        /// floor(2n/3) + 1.
        needed: usize,
        /// n.
        committee: usize,
    },
    /// The proposer's own attestation is missing: L1 refuses the checkpoint without it.
    #[error("the proposer {proposer} has no attestation among those collected")]
    ProposerMissing {
        /// The slot's proposer.
        proposer: Address,
    },
    /// A signature does not recover to the attester it is filed under.
    #[error("the attestation of {attester} recovers to {recovered:?}")]
    WrongSigner {
        /// Whose it should be.
        attester: Address,
        /// Whose it is, `None` if it recovers to nobody.
        recovered: Option<Address>,
    },
}

/// What there is of a batch of attestations. A signer that fails costs its own signature and no other's, as long as the proposer's is there
/// and `needed` are left.
///
/// # Errors
/// Otherwise why a signature is missing: one that may still come decides whether to ask again.
pub(crate) fn gather(
    batch: Vec<Result<Signed, SignError>>,
    proposer: Address,
    needed: usize,
) -> Result<BTreeMap<Address, Signature>, SignError> {
    let (mut signatures, mut failed) = (BTreeMap::new(), None);
    for one in batch {
        match one {
            Ok(signed) => drop(signatures.insert(signed.duty.attester, signed.signature)),
            Err(error) => failed = failed.filter(SignError::may_pass).or(Some(error)),
        }
    }
    let are_enough = signatures.contains_key(&proposer) && signatures.len() >= needed;
    failed.filter(|_| !are_enough).map_or(Ok(signatures), Err)
}

/// Packs the attestations of a checkpoint, trimmed to exactly the required number: the proposer's first, then committee order.
///
/// # Errors
/// [`BundleError`]; nothing is packed then.
///
/// Source: npm @aztec/sequencer-client 4.1.2, `src/sequencer/checkpoint_proposal_job.ts`.
pub fn assemble(
    proposal: &Proposal,
    root: &SigningRoot,
    committee: &[Address],
    proposer: Address,
    attestations: &BTreeMap<Address, Signature>,
) -> Result<BundlePayload, BundleError> {
    for (attester, signature) in attestations {
        let recovered = recover(root, signature).ok();
        if recovered != Some(*attester) && !planted(Fault::BundleUnchecked) {
            return Err(BundleError::WrongSigner { attester: *attester, recovered });
        }
    }
    if !attestations.contains_key(&proposer) || !committee.contains(&proposer) {
        return Err(BundleError::ProposerMissing { proposer });
    }
    let needed = required_signatures(committee.len());
    let others = committee.iter().filter(|member| **member != proposer && attestations.contains_key(*member));
    let chosen: Vec<Address> = std::iter::once(&proposer).chain(others).take(needed).copied().collect();
    if chosen.len() < needed {
        return Err(BundleError::Insufficient { have: chosen.len(), needed, committee: committee.len() });
    }
    let entries: Vec<CommitteeEntry> = committee
        .iter()
        .map(|member| match attestations.get(member) {
            Some(signature) if chosen.contains(member) => CommitteeEntry::Signed(*signature),
            Some(_) | None => CommitteeEntry::Unsigned(*member),
        })
        .collect();
    Ok(BundlePayload {
        attestations: CommitteeAttestations::pack(&entries),
        signers: committee.iter().filter(|member| chosen.contains(member)).copied().collect(),
        propose: proposal.checkpoint.propose_args(),
        blob_input: proposal.blob_input.clone(),
        checkpoint: proposal.checkpoint.checkpoint,
        invalidation: proposal.invalidation.clone(),
    })
}

#[cfg(test)]
mod tests {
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
        let (signature, recovery) = key.sign_prehash_recoverable(ROOT.get().as_slice()).unwrap();
        let (r, s) = signature.split_bytes();
        Signature::new(B256::from_slice(&r), B256::from_slice(&s), recovery.to_byte() + 27).unwrap()
    }

    fn committee() -> Vec<Address> {
        [1, 2, 3, 4].map(address).to_vec()
    }

    fn of(attestations: &[(Address, Signature)]) -> Result<BundlePayload, BundleError> {
        let attestations = attestations.iter().copied().collect();
        let proposal = Proposal { checkpoint: claimed(), blob_input: Vec::new(), blob_fields: Vec::new(), invalidation: None };
        assemble(&proposal, &ROOT, &committee(), address(3), &attestations)
    }

    #[test]
    fn a_bundle_holds_the_proposers_and_the_first_others_of_the_committee() {
        let all: Vec<_> = [1, 2, 3, 4].map(|number| (address(number), sign(number))).to_vec();
        assert_eq!(of(&all).unwrap().signers, [1, 2, 3].map(address), "two thirds and one, in the committee's order");
        assert_eq!(of(&all[1..]).unwrap().signers, [2, 3, 4].map(address));
    }

    #[test]
    fn a_bundle_that_l1_would_refuse_is_not_made() {
        let [first, second, proposer, fourth] = [1, 2, 3, 4].map(|number| (address(number), sign(number)));
        assert_eq!(of(&[first, second, fourth]), Err(BundleError::ProposerMissing { proposer: address(3) }));
        assert_eq!(of(&[first, proposer]), Err(BundleError::Insufficient { have: 2, needed: 3, committee: 4 }));
        let wrong = BundleError::WrongSigner { attester: address(2), recovered: Some(address(1)) };
        assert_eq!(of(&[first, (address(2), sign(1)), proposer]), Err(wrong), "a bad bundle once claimed is final");
    }

    fn signed(number: u8) -> Result<Signed, SignError> {
        let payload = Arc::new(DutyPayload::Checkpoint(claimed()));
        let duty = Duty { attester: address(number), slot: payload.slot(), kind: DutyKind::Attestation };
        Ok(Signed { duty, root: ROOT, signature: sign(number), payload })
    }

    #[test]
    fn a_signer_that_fails_costs_its_own_attestation_and_no_other() {
        let silent = |number| Err(SignError::NoAnswer { address: address(number), reason: "timeout".to_owned() });
        let broken = |number| Err(SignError::Signer { address: address(number), reason: "another key".to_owned() });
        let of = |batch| gather(batch, address(3), 3);
        for failed in [silent(1), broken(1)] {
            let left = of(vec![failed, signed(2), signed(3), signed(4)]).unwrap();
            assert_eq!(left, BTreeMap::from([2, 3, 4].map(|number| (address(number), sign(number)))), "three of four are enough");
        }
        let too_few = of(vec![broken(1), silent(2), signed(3), signed(4)]);
        assert!(matches!(too_few, Err(error) if error.may_pass()), "the one that may still answer is asked again");
        let without_proposer = of(vec![signed(1), signed(2), broken(3), signed(4)]);
        assert!(matches!(without_proposer, Err(SignError::Signer { .. })), "L1 refuses a bundle without the proposer's");
        assert_eq!(of(vec![signed(3)]).unwrap().len(), 1, "nothing failed: others may be the committee's");
    }
}
