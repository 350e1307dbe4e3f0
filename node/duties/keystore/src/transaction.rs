//! Construction of the L1 transaction for a recorded attempt. The transaction is built only from data in the signing log, never
//! from bytes that a caller chose (safety rules R20, R27).

mod calls;
pub(crate) mod official;

use std::sync::Arc;

use alloy::consensus::transaction::RlpEcdsaEncodableTx;
use alloy::consensus::{SignableTransaction, Signed, TxEip1559, TxEip4844, TxEip4844WithSidecar};
use alloy::eips::eip7594::{BlobTransactionSidecarVariant, CELLS_PER_EXT_BLOB};
use alloy_primitives::{Address, B256, Bytes, Signature as AlloySignature, TxKind, U256};
use ollin_consensus::{AttemptContent, Duty, RecordedAttempt};
use ollin_planted::{Fault, planted};
use ollin_protocol::blob::{BlobCodecError, BlobCommitment, decode_blob_input};
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::payload::{BundlePayload, DutyPayload, encode_bundle_calldata};
use ollin_protocol::signature::{Signature, SignatureError, recover};
use ollin_protocol::units::{SigningRoot, Slot};
use ollin_text::counted;

pub use self::calls::CallParts;
pub(crate) use self::calls::build_calls;

/// The values that the publisher supplies to turn a recorded bundle into a transaction. Each is validated against the log or the
/// keystore's own settings before signing.
#[derive(Clone, Debug)]
pub struct TransactionParts {
    pub chain_id: u64,
    pub multicall: Address,
    pub rollup: Address,
    /// The proposer's signature over the attestations and their signers. It is a separate duty, signed earlier with
    /// [`crate::Keystore::sign`].
    pub attestations_and_signers_signature: Signature,
}

/// A signed L1 transaction. It holds only the hashes of its blobs, and the blobs are attached when it is encoded for sending.
/// Signing the same attempt again gives the same bytes, except that a hardware module gives each process another signature.
#[derive(Clone, PartialEq, Eq)]
pub struct SignedTransaction {
    envelope: SignedEnvelope,
    /// The transaction hash. It covers the blob commitments but not their proofs.
    pub hash: B256,
    /// The account that signed the transaction and pays for it.
    pub publisher: Address,
    pub nonce: u64,
}

#[derive(Clone, PartialEq, Eq)]
enum SignedEnvelope {
    Blob(Signed<TxEip4844>),
    Plain(Signed<TxEip1559>),
}

impl SignedTransaction {
    pub fn holds_blobs(&self) -> bool {
        matches!(self.envelope, SignedEnvelope::Blob(_))
    }

    /// Encodes the transaction for `eth_sendRawTransaction`. `blobs` must hold the blobs that the transaction commits to, with
    /// their proofs.
    ///
    /// # Errors
    /// [`TransactionError::Sidecar`] if the commitments or the number of blobs or proofs do not match. The content of each blob
    /// is not verified here, as the L1 transaction pool does that.
    pub fn raw(&self, blobs: Option<BlobTransactionSidecarVariant>) -> Result<Vec<u8>, TransactionError> {
        match (&self.envelope, blobs) {
            (SignedEnvelope::Plain(signed), None) => Ok(encode(signed)),
            (SignedEnvelope::Plain(_), Some(sidecar)) => {
                Err(TransactionError::Sidecar { found: sidecar.blobs().len(), expected: 0 })
            }
            (SignedEnvelope::Blob(signed), sidecar) => {
                let (tx, sidecar) = (signed.tx().clone(), sidecar.unwrap_or_default());
                let expected = tx.blob_versioned_hashes.len();
                if !is_complete(&sidecar) || !sidecar.versioned_hashes().eq(tx.blob_versioned_hashes.iter().copied()) {
                    return Err(TransactionError::Sidecar { found: sidecar.blobs().len(), expected });
                }
                let whole = TxEip4844WithSidecar { tx, sidecar };
                Ok(encode(&Signed::new_unchecked(whole, *signed.signature(), self.hash)))
            }
        }
    }
}

/// Checks whether the sidecar has one blob and the right number of proofs for each commitment.
fn is_complete(sidecar: &BlobTransactionSidecarVariant) -> bool {
    let (blobs, commitments) = (sidecar.blobs().len(), sidecar.commitments().len());
    let (proofs, expected) = match sidecar {
        BlobTransactionSidecarVariant::Eip4844(sidecar) => (sidecar.proofs.len(), blobs),
        BlobTransactionSidecarVariant::Eip7594(sidecar) => (sidecar.cell_proofs.len(), blobs.saturating_mul(CELLS_PER_EXT_BLOB)),
    };
    blobs == commitments && proofs == expected
}

impl std::fmt::Debug for SignedTransaction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SignedTransaction({} of {} at nonce {})", self.hash, self.publisher, self.nonce)
    }
}

/// An error from building or encoding the L1 transaction of a recorded attempt.
#[derive(Debug, thiserror::Error)]
pub enum TransactionError {
    /// The attempt was passed to the function for another kind of content.
    #[error("the attempt carries {found}, expected {expected}")]
    Content {
        /// The kind of attempt that was passed.
        found: &'static str,
        /// The kind of attempt that the function handles.
        expected: &'static str,
    },
    /// The chain id in `TransactionParts` differs from the chain id that the keystore is bound to.
    #[error("chain id {found}, expected {expected}")]
    Chain { found: u64, expected: u64 },
    /// The rollup or Multicall3 address in `TransactionParts` is not the expected address.
    #[error("{contract} is {found}, expected {expected}")]
    Target {
        /// The name of the contract, `rollup` or `multicall`.
        contract: &'static str,
        found: Address,
        expected: Address,
    },
    /// The bundle's slot differs from the slot of the attempt or of its duty.
    #[error("the bundle is for slot {bundle}, but the attempt is for slot {attempt}")]
    Slot { bundle: Slot, attempt: Slot },
    /// The root computed from the bundle differs from the root recorded with the attempt.
    #[error("the bundle's root is {computed}, but the recorded root is {}", recorded.map_or_else(|| "missing".to_owned(), |root| root.to_string()))]
    Root { computed: SigningRoot, recorded: Option<SigningRoot> },
    /// The signature over the attestations and their signers was not made by the proposer.
    #[error("the signature over attestations and signers is by {found}, expected {expected}")]
    Signer {
        /// The address recovered from the signature.
        found: Address,
        /// The proposer's address, taken from the duty.
        expected: Address,
    },
    /// No address can be recovered from the signature over the attestations and their signers.
    #[error("the signature over attestations and signers is invalid")]
    Signature(#[from] SignatureError),
    /// The bundle's `blob_input`, which holds the blob commitments, cannot be decoded.
    #[error("the bundle's blob input cannot be decoded")]
    BlobInput(#[from] BlobCodecError),
    /// A call that the attempt records is missing from `CallParts`, or the part does not belong to the recorded call.
    #[error("the {call} that was supplied is missing or differs from the recorded one")]
    Call {
        /// The name of the call, such as `governance signal`.
        call: &'static str,
    },
    /// The blob sidecar does not match the blobs that the transaction commits to.
    #[error(
        "the sidecar holds {}, expected the {expected} that the transaction commits to, with their proofs",
        counted(found, "blob")
    )]
    Sidecar { found: usize, expected: usize },
}

#[derive(Debug)]
pub(crate) enum UnsignedTransaction {
    Blob(TxEip4844),
    Plain(TxEip1559),
}

impl UnsignedTransaction {
    /// Returns the hash that the publisher's key must sign.
    pub(crate) fn root(&self) -> SigningRoot {
        SigningRoot::new(match self {
            Self::Blob(transaction) => transaction.signature_hash(),
            Self::Plain(transaction) => transaction.signature_hash(),
        })
    }

    pub(crate) fn signed(self, signature: &Signature, attempt: &RecordedAttempt) -> SignedTransaction {
        let envelope = self.into_envelope(signature);
        let hash = match &envelope {
            SignedEnvelope::Blob(signed) => *signed.hash(),
            SignedEnvelope::Plain(signed) => *signed.hash(),
        };
        SignedTransaction { envelope, hash, publisher: attempt.request.publisher, nonce: attempt.request.nonce }
    }

    fn into_envelope(self, signature: &Signature) -> SignedEnvelope {
        let [r, s] = [signature.r(), signature.s()].map(|half| U256::from_be_bytes(half.0));
        let signature = AlloySignature::new(r, s, signature.v() == 28);
        match self {
            Self::Blob(transaction) => SignedEnvelope::Blob(transaction.into_signed(signature)),
            Self::Plain(transaction) => SignedEnvelope::Plain(transaction.into_signed(signature)),
        }
    }
}

fn encode<T: RlpEcdsaEncodableTx>(signed: &Signed<T>) -> Vec<u8> {
    let mut raw = Vec::with_capacity(signed.eip2718_encoded_length());
    signed.eip2718_encode(&mut raw);
    raw
}

/// The L1 chain and rollup that the keystore is bound to and builds transactions for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetRollup {
    pub(crate) chain_id: u64,
    pub(crate) rollup: Address,
}

/// Builds the blob transaction that publishes a bundle by calling `aggregate3([propose])` on Multicall3. It first validates
/// `bundle` and `parts` against the recorded attempt.
pub(crate) fn build_bundle(
    bound: TargetRollup,
    attempt: &RecordedAttempt,
    bundle: Option<&Arc<BundlePayload>>,
    parts: TransactionParts,
) -> Result<UnsignedTransaction, TransactionError> {
    let (AttemptContent::Bundle { duty }, Some(bundle)) = (attempt.request.content, bundle) else {
        return Err(TransactionError::Content { found: describe(attempt.request.content), expected: "a bundle" });
    };
    check_targets(bound, &parts)?;
    let signature = parts.attestations_and_signers_signature;
    let commitments = check_bundle(attempt, duty, bundle, &signature)?;
    let input = encode_bundle_calldata(parts.rollup, bundle, &signature);
    Ok(blob_transaction(bound.chain_id, attempt, parts.multicall, input.into(), &commitments))
}

/// Checks that `bundle` is the bundle that the attempt records, and that `signature` is the proposer's signature over it. Returns
/// the commitments to the bundle's blobs.
fn check_bundle(
    attempt: &RecordedAttempt,
    duty: Duty,
    bundle: &BundlePayload,
    signature: &Signature,
) -> Result<Vec<BlobCommitment>, TransactionError> {
    let slot = bundle.propose.header.slot;
    if slot != attempt.request.slot || slot != duty.slot {
        return Err(TransactionError::Slot { bundle: slot, attempt: attempt.request.slot });
    }
    let computed = DutyPayload::Bundle(bundle.clone()).signing_root();
    if attempt.root != Some(computed) && !planted(Fault::OtherBundleSent) {
        return Err(TransactionError::Root { computed, recorded: attempt.root });
    }
    let found = recover(&computed, signature)?;
    if found != duty.attester {
        return Err(TransactionError::Signer { found, expected: duty.attester });
    }
    Ok(decode_blob_input(&bundle.blob_input)?)
}

const fn describe(content: AttemptContent) -> &'static str {
    match content {
        AttemptContent::Bundle { .. } => "a bundle",
        AttemptContent::Cancellation | AttemptContent::PlainCancellation => "a cancellation",
        AttemptContent::Calls(_) => "a proposer's calls",
    }
}

/// Builds a cancellation, which is a zero-value transfer from the publisher to itself. It carries a blob of zeros if the
/// transaction that it replaces had blobs, because L1 pools replace a blob transaction only with another blob transaction.
pub(crate) fn build_cancellation(
    bound: TargetRollup,
    attempt: &RecordedAttempt,
) -> Result<UnsignedTransaction, TransactionError> {
    if !attempt.request.content.is_cancellation() {
        return Err(TransactionError::Content { found: describe(attempt.request.content), expected: "a cancellation" });
    }
    let (request, fees) = (&attempt.request, &attempt.request.fees);
    if attempt.holds_blobs && !planted(Fault::CancellationWithoutBlob) {
        return Ok(blob_transaction(bound.chain_id, attempt, request.publisher, Bytes::new(), &[BlobCommitment::ZERO_BLOB]));
    }
    Ok(UnsignedTransaction::Plain(TxEip1559 {
        chain_id: bound.chain_id,
        nonce: request.nonce,
        gas_limit: request.gas_limit,
        max_fee_per_gas: fees.max_fee_per_gas,
        max_priority_fee_per_gas: fees.max_priority_fee_per_gas,
        to: TxKind::Call(request.publisher),
        value: U256::ZERO,
        access_list: Default::default(),
        input: Bytes::new(),
    }))
}

fn blob_transaction(
    chain_id: u64,
    attempt: &RecordedAttempt,
    to: Address,
    input: Bytes,
    commitments: &[BlobCommitment],
) -> UnsignedTransaction {
    let (request, fees) = (&attempt.request, &attempt.request.fees);
    UnsignedTransaction::Blob(TxEip4844 {
        chain_id,
        nonce: request.nonce,
        gas_limit: request.gas_limit,
        max_fee_per_gas: fees.max_fee_per_gas,
        max_priority_fee_per_gas: fees.max_priority_fee_per_gas,
        to,
        value: U256::ZERO,
        access_list: Default::default(),
        blob_versioned_hashes: commitments.iter().map(BlobCommitment::versioned_hash).collect(),
        max_fee_per_blob_gas: fees.max_fee_per_blob_gas,
        input,
    })
}

fn check_targets(bound: TargetRollup, parts: &TransactionParts) -> Result<(), TransactionError> {
    if parts.chain_id != bound.chain_id {
        return Err(TransactionError::Chain { found: parts.chain_id, expected: bound.chain_id });
    }
    for (contract, found, expected) in [("rollup", parts.rollup, bound.rollup), ("multicall", parts.multicall, MULTICALL3)] {
        if found != expected && !planted(Fault::AnyTarget) {
            return Err(TransactionError::Target { contract, found, expected });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
