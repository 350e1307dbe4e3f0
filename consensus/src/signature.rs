//! Signatures of signers that may sign one root differently each time: recorded before they leave, and the first one wins (safety rule
//! R18).
//!
//! Whoever is granted the duty later, in whatever process, releases the recorded signature and does not have the root signed again.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_guard::{Duty, Guard};
use ollin_planted::{Fault, planted};
use ollin_protocol::signature::{Signature, SignatureError, recover};
use ollin_protocol::units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::grant::Grant;

/// Why what a signer answered is not the granted signature.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignerError {
    /// No key has signed.
    #[error(transparent)]
    Unrecoverable(#[from] SignatureError),
    /// Another key than the attester's has signed, or another root.
    #[error("the signature recovers to {recovered}, not to {expected}")]
    Other {
        /// The duty's attester.
        expected: Address,
        /// Whose signature of the granted root it would be.
        recovered: Address,
    },
}

/// The attester's signature over a granted root that must not leave yet. Nothing reads it but [`crate::SigningLog::record_signature`]:
///
/// ```
/// # use ollin_consensus::UnrecordedSignature;
/// fn pass_on(unrecorded: UnrecordedSignature) -> UnrecordedSignature { unrecorded }
/// ```
/// ```compile_fail,E0616
/// # use ollin_consensus::UnrecordedSignature;
/// fn leak(unrecorded: UnrecordedSignature) { let _ = unrecorded.signature; }
/// ```
pub struct UnrecordedSignature {
    pub(crate) duty: Duty,
    pub(crate) root: SigningRoot,
    pub(crate) signature: Signature,
}

impl UnrecordedSignature {
    /// Takes what a signer answered, after recovering who has signed: what is recorded is never replaced, and a wrong one would cost
    /// the duty.
    ///
    /// # Errors
    /// [`SignerError`]: it is not the signature of the duty's attester over the granted root.
    pub fn verified(grant: &Grant, signature: Signature) -> Result<Self, SignerError> {
        let (duty, root) = (*grant.duty(), *grant.root());
        let recovered = recover(&root, &signature)?;
        if recovered != duty.attester && !planted(Fault::OtherSignerRecorded) {
            return Err(SignerError::Other { expected: duty.attester, recovered });
        }
        Ok(Self { duty, root, signature })
    }
}

/// The signature that this process's own applied state holds for a granted duty: the only one that may leave for it.
#[derive(Debug, PartialEq, Eq)]
pub struct RecordedSignature(pub(crate) Signature);

impl RecordedSignature {
    /// The signature.
    pub const fn get(&self) -> &Signature {
        &self.0
    }
}

/// The recorded signatures, each as long as its duty is bound: there are never more of them than live duties.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SignatureRegister {
    first: BTreeMap<Duty, Signature>,
}

impl SignatureRegister {
    /// Records a signature of a duty that is bound to `root`, unless one is recorded already.
    pub(crate) fn record(&mut self, guard: &Guard, duty: &Duty, root: &SigningRoot, signature: &Signature) {
        if guard.bound(duty).is_none_or(|bound| bound.root != *root) {
            return;
        }
        if planted(Fault::LaterSignatureWins) {
            self.first.remove(duty);
        }
        self.first.entry(*duty).or_insert(*signature);
    }

    pub(crate) fn of(&self, duty: &Duty) -> Option<&Signature> {
        self.first.get(duty)
    }

    /// Forgets what the guard has forgotten: everything at or below its watermark.
    pub(crate) fn forget(&mut self, watermark: Option<Slot>) {
        while let Some(first) = self.first.first_entry().filter(|first| Some(first.key().slot) <= watermark) {
            first.remove();
        }
    }

    pub(crate) fn is_consistent(&self, guard: &Guard) -> bool {
        self.first.keys().all(|duty| guard.bound(duty).is_some())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;

    use alloy_primitives::{B256, address};
    use ollin_guard::DutyKind;
    use ollin_protocol::payload::DutyPayload;
    use secp256k1::{Message, SECP256K1, SecretKey};

    use super::*;
    use crate::readiness::tests::draft;

    /// The second account of anvil's well-known phrase.
    pub(crate) const ATTESTER: Address = address!("70997970C51812dc3A010C7d01b50e0d17dc79C8");
    const SECRET: &str = "59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d";

    /// The attester's signature of a root: another one with each nonce.
    pub(crate) fn signed(root: &SigningRoot, nonce: u8) -> Signature {
        let (digest, secret) = (Message::from_digest(root.get().0), SECRET.parse::<SecretKey>().unwrap());
        let (id, halves) = SECP256K1.sign_ecdsa_recoverable_with_noncedata(&digest, &secret, &[nonce; 32]).serialize_compact();
        let v = 27 + u8::try_from(i32::from(id)).unwrap();
        Signature::new(B256::from_slice(&halves[..32]), B256::from_slice(&halves[32..]), v).unwrap()
    }

    #[test]
    fn only_the_attesters_own_signature_of_the_granted_root_is_taken() {
        let payload = Arc::new(DutyPayload::Checkpoint(draft(ATTESTER, 7).0.checkpoint));
        let root = payload.signing_root();
        let taken = |attester, signature| {
            let duty = Duty { attester, slot: Slot::new(7), kind: DutyKind::CheckpointProposal };
            let grant = Grant::new(duty, root, Arc::clone(&payload));
            UnrecordedSignature::verified(&grant, signature).map(|unrecorded| unrecorded.signature)
        };
        assert_eq!(taken(ATTESTER, signed(&root, 1)), Ok(signed(&root, 1)));
        let expected = Address::repeat_byte(7);
        let refused = Err(SignerError::Other { expected, recovered: ATTESTER });
        assert_eq!(taken(expected, signed(&root, 1)), refused, "what is recorded is never replaced");
        let of_another_root = taken(ATTESTER, signed(&SigningRoot::new(B256::repeat_byte(1)), 1));
        assert!(matches!(of_another_root, Err(SignerError::Other { expected: ATTESTER, .. })), "{of_another_root:?}");
    }
}
