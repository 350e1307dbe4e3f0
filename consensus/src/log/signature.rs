//! The recording of signatures from signers that may return a different signature for the same root each time (safety rule R18).
//!
//! Such a signature is recorded in the log before it is released, and the first record wins. Any process that is granted the duty
//! later releases the recorded signature instead of signing again.

use std::sync::Weak;
use std::time::Instant;

use alloy_primitives::Address;
use ollin_guard::Duty;
use ollin_planted::{Fault, planted};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::signature::{Signature, SignatureError, recover};
use ollin_protocol::units::SigningRoot;

use crate::log::grant::Grant;
use crate::log::writer::CommandWriter;
use crate::log_error::{CommandError, LogError};
use crate::runtime;
use crate::state::relayed::RollupRequest;
use crate::state::rollup_command::RollupCommand;
use crate::state::submission;

/// An error for a signature that is not the attester's signature over the granted root.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignerError {
    /// No address can be recovered from the signature.
    #[error(transparent)]
    Unrecoverable(#[from] SignatureError),
    /// The signature was made with another key or over another root.
    #[error("the signature recovers to {recovered}, not to {expected}")]
    Other {
        expected: Address,
        /// The address recovered from the signature and the granted root, which is not the attester's address.
        recovered: Address,
    },
}

/// An attester's signature over a granted root, which must be recorded in the log before it may leave the process. The only way
/// to read the signature is [`Self::record`]:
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
    rollup: Address,
    duty: Duty,
    root: SigningRoot,
    signature: Signature,
    source: SignatureSource,
    writer: Weak<CommandWriter>,
}

enum SignatureSource {
    /// The signature was requested by Ollin's own sequencer or validator. It is recorded only if this replica is still the
    /// leader.
    Native,
    SignerPort,
    DatabasePort,
}

impl UnrecordedSignature {
    /// Verifies that a signer's response is the attester's signature over the granted root. A recorded signature is never
    /// replaced, so recording a wrong signature would lose the duty.
    ///
    /// # Errors
    /// [`SignerError`] if the signature was made with another key or over another root.
    pub fn verified(grant: &Grant, signature: Signature) -> Result<Self, SignerError> {
        let (rollup, duty, root) = (grant.rollup(), *grant.duty(), *grant.root());
        let source = if matches!(**grant.payload(), DutyPayload::Opaque(_)) {
            SignatureSource::SignerPort
        } else {
            SignatureSource::Native
        };
        Self { rollup, duty, root, signature, source, writer: grant.writer() }.checked(Fault::OtherSignerRecorded)
    }

    /// Verifies that a signature reported by an official node is the attester's signature over `root`.
    pub(crate) fn from_official_node(
        (rollup, duty): (Address, Duty),
        root: SigningRoot,
        signature: Signature,
        writer: Weak<CommandWriter>,
    ) -> Result<Self, SignerError> {
        Self { rollup, duty, root, signature, source: SignatureSource::DatabasePort, writer }.checked(Fault::UpdateUnchecked)
    }

    fn checked(self, unless: Fault) -> Result<Self, SignerError> {
        let (expected, recovered) = (self.duty.attester, recover(&self.root, &self.signature)?);
        if recovered == expected || planted(unless) { Ok(self) } else { Err(SignerError::Other { expected, recovered }) }
    }

    /// Records the signature in the log that issued the grant, and returns the signature that may be released. That is the first
    /// signature recorded for the duty, which may differ from this signature.
    ///
    /// # Errors
    /// [`CommandError`]. After [`LogError::Unknown`] the signature may still be recorded. Release nothing, and claim the duty
    /// again.
    pub async fn record(self, deadline: Instant) -> Result<Signature, CommandError> {
        let (started, Self { rollup, duty, root, signature, source, writer }) = (runtime::now(), self);
        let writer = writer.upgrade().ok_or_else(|| LogError::Halted { reason: "the log is closed".to_owned() })?;
        let key = writer.state.read().key_of(rollup).ok_or_else(|| LogError::unknown(started))?;
        let outcome = match source {
            SignatureSource::Native => {
                writer.submit(submission::record(key, RollupCommand::RecordSignature { duty, root, signature }), deadline).await
            }
            SignatureSource::DatabasePort => {
                writer.relay(&RollupRequest::Update { duty, root, signature }.on(key), deadline).await.map(drop)
            }
            SignatureSource::SignerPort => {
                writer.relay(&RollupRequest::Signature { duty, root, signature }.on(key), deadline).await.map(drop)
            }
        };
        if planted(Fault::SignatureUnrecorded) {
            return Ok(signature);
        }
        outcome?;
        writer.recorded(rollup, &duty, &root).ok_or_else(|| LogError::unknown(started))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::assert_matches;
    use std::sync::Arc;

    use alloy_primitives::{B256, address};
    use ollin_guard::DutyKind;
    use ollin_protocol::units::Slot;
    use secp256k1::ecdsa::RecoverableSignature;
    use secp256k1::{Message, SecretKey};

    use super::*;
    use crate::log::tests::cluster::attestation;

    /// The test attester, which is the second account of anvil's default mnemonic.
    pub(crate) const ATTESTER: Address = address!("70997970C51812dc3A010C7d01b50e0d17dc79C8");
    const SECRET: &str = "59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d";

    /// Signs `root` with the test attester's key. Each `nonce` gives a different valid signature.
    pub(crate) fn signed(root: &SigningRoot, nonce: u8) -> Signature {
        let (digest, secret) = (Message::from_digest(root.get().0), SECRET.parse::<SecretKey>().unwrap());
        let (id, halves) =
            RecoverableSignature::sign_ecdsa_recoverable_with_noncedata(digest, &secret, &[nonce; 32]).serialize_compact();
        let v = 27 + id.to_u8();
        Signature::new(B256::from_slice(&halves[..32]), B256::from_slice(&halves[32..]), v).unwrap()
    }

    #[test]
    fn a_signature_verifies_only_for_the_granted_attester_and_signing_root() {
        let payload = Arc::new(attestation(7, 1));
        let root = payload.signing_root();
        let taken = |attester, signature| {
            let duty = Duty { attester, slot: Slot::new(7), kind: DutyKind::Attestation };
            let grant = Grant::new((Address::ZERO, duty), root, Arc::clone(&payload), None);
            UnrecordedSignature::verified(&grant, signature).map(|unrecorded| unrecorded.signature)
        };
        assert_eq!(taken(ATTESTER, signed(&root, 1)), Ok(signed(&root, 1)));
        let expected = Address::repeat_byte(7);
        let refused = Err(SignerError::Other { expected, recovered: ATTESTER });
        assert_eq!(taken(expected, signed(&root, 1)), refused, "what is recorded is never replaced");
        let of_another_root = taken(ATTESTER, signed(&SigningRoot::new(B256::repeat_byte(1)), 1));
        assert_matches!(of_another_root, Err(SignerError::Other { expected: ATTESTER, .. }));
    }
}
