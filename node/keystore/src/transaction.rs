//! The L1 transactions that a recorded attempt stands for, built from the log and nothing else (safety R20, R27).

use std::sync::Arc;

use alloy::consensus::transaction::RlpEcdsaEncodableTx;
use alloy::consensus::{SignableTransaction, Signed, TxEip1559, TxEip4844, TxEip4844WithSidecar};
use alloy::eips::eip7594::{BlobTransactionSidecarVariant, CELLS_PER_EXT_BLOB};
use alloy_primitives::{Address, B256, Bytes, Signature as AlloySignature, TxKind, U256};
use ollin_consensus::{AttemptContent, RecordedAttempt};
use ollin_planted::{Fault, planted};
use ollin_protocol::blob::{BlobCommitment, BlobError, decode_blob_input};
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::payload::{BundlePayload, DutyPayload, encode_bundle_calldata};
use ollin_protocol::signature::{Signature, SignatureError, recover};
use ollin_protocol::units::{SigningRoot, Slot};

/// What the publisher adds to a recorded bundle. Everything in it is checked against the log.
#[derive(Clone, Debug)]
pub struct TransactionParts {
    /// Chain id of L1.
    pub chain_id: u64,
    /// The Multicall3 contract.
    pub multicall: Address,
    /// The rollup contract.
    pub rollup: Address,
    /// The proposer's signature over attestations and signers, as [`crate::Keystore::sign`] made it under its own grant.
    pub attestations_and_signers_signature: Signature,
}

/// A transaction that may be sent, with the blobs that it commits to. The same attempt always gives the same bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct SignedTransaction {
    envelope: Envelope,
    /// The transaction's hash. It covers the blobs' commitments, not their proofs.
    pub hash: B256,
    /// Who signed and pays.
    pub publisher: Address,
    /// Its nonce.
    pub nonce: u64,
}

#[derive(Clone, PartialEq, Eq)]
enum Envelope {
    Blob(Signed<TxEip4844>),
    Plain(Signed<TxEip1559>),
}

impl SignedTransaction {
    /// Whether it commits to blobs.
    pub fn holds_blobs(&self) -> bool {
        matches!(self.envelope, Envelope::Blob(_))
    }

    /// The bytes for `eth_sendRawTransaction`; `blobs` are those that the transaction commits to, with their proofs.
    ///
    /// # Errors
    /// [`TransactionError::Sidecar`] if they are not. Whether each blob is what its commitment says is checked by the pool that takes
    /// the transaction.
    pub fn raw(&self, blobs: Option<BlobTransactionSidecarVariant>) -> Result<Vec<u8>, TransactionError> {
        match (&self.envelope, blobs) {
            (Envelope::Plain(signed), None) => Ok(encode(signed)),
            (Envelope::Plain(_), Some(sidecar)) => Err(TransactionError::Sidecar { found: sidecar.blobs().len(), expected: 0 }),
            (Envelope::Blob(signed), sidecar) => {
                let (tx, sidecar) = (signed.tx().clone(), sidecar.unwrap_or_default());
                let expected = tx.blob_versioned_hashes.len();
                if !is_whole(&sidecar) || !sidecar.versioned_hashes().eq(tx.blob_versioned_hashes.iter().copied()) {
                    return Err(TransactionError::Sidecar { found: sidecar.blobs().len(), expected });
                }
                let whole = TxEip4844WithSidecar { tx, sidecar };
                Ok(encode(&Signed::new_unchecked(whole, *signed.signature(), self.hash)))
            }
        }
    }
}

/// Whether there is a blob and all of its proofs for each commitment.
fn is_whole(sidecar: &BlobTransactionSidecarVariant) -> bool {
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

/// Why an attempt and the parts given for it are no transaction.
#[derive(Debug, thiserror::Error)]
pub enum TransactionError {
    /// A bundle's attempt was given to the function for cancellations, or the other way round.
    #[error("the attempt carries {found}, expected {expected}")]
    Content {
        /// What it carries.
        found: &'static str,
        /// What this function is for.
        expected: &'static str,
    },
    /// The parts name another chain than the one this keystore is bound to.
    #[error("chain id {found}, expected {expected}")]
    Chain {
        /// In the parts.
        found: u64,
        /// Bound.
        expected: u64,
    },
    /// The parts name another contract.
    #[error("{contract} is {found}, expected {expected}")]
    Target {
        /// Which one.
        contract: &'static str,
        /// In the parts.
        found: Address,
        /// Bound.
        expected: Address,
    },
    /// The bundle is of another slot than the attempt.
    #[error("the bundle is of slot {bundle}, the attempt of slot {attempt}")]
    Slot {
        /// The bundle's.
        bundle: Slot,
        /// The attempt's.
        attempt: Slot,
    },
    /// The bundle's root is not the one that was recorded.
    #[error("the bundle's root is {computed}, recorded is {recorded:?}")]
    Root {
        /// Computed from the bundle.
        computed: SigningRoot,
        /// In the log.
        recorded: Option<SigningRoot>,
    },
    /// The signature over attestations and signers is not the proposer's.
    #[error("the signature over attestations and signers is by {found}, expected {expected}")]
    Signer {
        /// Recovered.
        found: Address,
        /// The duty's attester.
        expected: Address,
    },
    /// That signature has no signer at all.
    #[error("the signature over attestations and signers")]
    Signature(#[from] SignatureError),
    /// The bundle's blob input cannot be read.
    #[error("the bundle's blob input")]
    BlobInput(#[from] BlobError),
    /// The sidecar is not that of the transaction's blobs.
    #[error("the sidecar holds {found} blob(s), expected the {expected} that the transaction commits to, with their proofs")]
    Sidecar {
        /// Blobs in the sidecar.
        found: usize,
        /// Commitments in the transaction.
        expected: usize,
    },
}

/// A transaction that waits for its signature.
#[derive(Debug)]
pub(crate) enum Unsigned {
    Blob(TxEip4844),
    Plain(TxEip1559),
}

impl Unsigned {
    /// The hash that is signed.
    pub(crate) fn root(&self) -> SigningRoot {
        SigningRoot::new(match self {
            Self::Blob(transaction) => transaction.signature_hash(),
            Self::Plain(transaction) => transaction.signature_hash(),
        })
    }

    /// The transaction with its signature.
    pub(crate) fn signed(self, signature: &Signature, attempt: &RecordedAttempt) -> SignedTransaction {
        let [r, s] = [signature.r(), signature.s()].map(|half| U256::from_be_bytes(half.0));
        let signature = AlloySignature::new(r, s, signature.v() == 28);
        let (hash, envelope) = match self {
            Self::Blob(transaction) => {
                let signed = transaction.into_signed(signature);
                (*signed.hash(), Envelope::Blob(signed))
            }
            Self::Plain(transaction) => {
                let signed = transaction.into_signed(signature);
                (*signed.hash(), Envelope::Plain(signed))
            }
        };
        SignedTransaction { envelope, hash, publisher: attempt.request.publisher, nonce: attempt.request.nonce }
    }
}

fn encode<T: RlpEcdsaEncodableTx>(signed: &Signed<T>) -> Vec<u8> {
    let mut raw = Vec::with_capacity(signed.eip2718_encoded_length());
    signed.eip2718_encode(&mut raw);
    raw
}

/// The chain and rollup that transactions are for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bound {
    pub(crate) chain_id: u64,
    pub(crate) rollup: Address,
}

/// `aggregate3([propose])`, committing to the checkpoint's blobs.
pub(crate) fn of_bundle(
    bound: Bound,
    attempt: &RecordedAttempt,
    bundle: Option<&Arc<BundlePayload>>,
    parts: TransactionParts,
) -> Result<Unsigned, TransactionError> {
    let (AttemptContent::Bundle { duty }, Some(bundle)) = (attempt.request.content, bundle) else {
        return Err(TransactionError::Content { found: "a cancellation", expected: "a bundle" });
    };
    check_targets(bound, &parts)?;
    let slot = bundle.propose.header.slot;
    if slot != attempt.request.slot || slot != duty.slot {
        return Err(TransactionError::Slot { bundle: slot, attempt: attempt.request.slot });
    }
    let computed = DutyPayload::Bundle(bundle.as_ref().clone()).signing_root();
    if attempt.root != Some(computed) && !planted(Fault::OtherBundleSent) {
        return Err(TransactionError::Root { computed, recorded: attempt.root });
    }
    let signature = parts.attestations_and_signers_signature;
    let found = recover(&computed, &signature)?;
    if found != duty.attester {
        return Err(TransactionError::Signer { found, expected: duty.attester });
    }
    let commitments = decode_blob_input(&bundle.blob_input)?;
    let input = encode_bundle_calldata(parts.rollup, bundle, &signature);
    Ok(blob_transaction(bound.chain_id, attempt, parts.multicall, input.into(), &commitments))
}

/// Nothing sent to oneself; with a blob of zeros where the nonce held blobs, since pools replace a blob transaction only by one.
pub(crate) fn of_cancellation(bound: Bound, attempt: &RecordedAttempt) -> Result<Unsigned, TransactionError> {
    if !matches!(attempt.request.content, AttemptContent::Cancellation) {
        return Err(TransactionError::Content { found: "a bundle", expected: "a cancellation" });
    }
    let (request, fees) = (&attempt.request, &attempt.request.fees);
    if attempt.holds_blobs && !planted(Fault::CancellationWithoutBlob) {
        return Ok(blob_transaction(bound.chain_id, attempt, request.publisher, Bytes::new(), &[BlobCommitment::OF_ZEROS]));
    }
    Ok(Unsigned::Plain(TxEip1559 {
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
) -> Unsigned {
    let (request, fees) = (&attempt.request, &attempt.request.fees);
    Unsigned::Blob(TxEip4844 {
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

fn check_targets(bound: Bound, parts: &TransactionParts) -> Result<(), TransactionError> {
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
