//! Construction of the L1 transaction for a recorded attempt that carries votes or executes a slashing round.

use alloy_primitives::Address;
use ollin_consensus::{BoundVotes, RecordedAttempt};
use ollin_planted::{Fault, planted};
use ollin_protocol::blob::BlobCommitment;
use ollin_protocol::multicall::{MULTICALL3, encode_aggregate3};
use ollin_protocol::payload::{BundlePayload, bundle_calls};
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;
use ollin_protocol::vote::RoundExecution;

use super::{TargetRollup, TransactionError, UnsignedTransaction, blob_transaction, check_bundle, describe};

/// The values that the publisher supplies to turn a proposer's recorded calls into a transaction. Each is validated against the
/// log before signing, and is ignored if the attempt does not record its call.
#[derive(Clone, Debug, Default)]
pub struct CallParts {
    /// The proposer's signature over the bundle's attestations and their signers.
    pub bundle_signature: Option<Signature>,
    pub signal_signature: Option<Signature>,
    pub slashing_vote_signature: Option<Signature>,
    pub execution: Option<RoundExecution>,
}

/// Builds the blob transaction that makes a proposer's calls through Multicall3. The bundle comes first, so that no other call
/// can change the state that `propose` sees. The votes' targets and arguments come from the log alone.
///
/// Source for the order: npm @aztec/sequencer-client 4.1.2, `src/publisher/sequencer-publisher.ts`.
pub(crate) fn build_calls(
    bound: TargetRollup,
    attempt: &RecordedAttempt,
    (bundle, votes): (Option<&BundlePayload>, &BoundVotes),
    parts: &CallParts,
) -> Result<UnsignedTransaction, TransactionError> {
    let request = &attempt.request;
    let recorded =
        request.calls().ok_or(TransactionError::Content { found: describe(request.content), expected: "a proposer's calls" })?;
    let (mut calls, mut commitments) = (Vec::new(), vec![BlobCommitment::ZERO_BLOB]);
    if let Some(duty) = request.bundle_duty() {
        let (bundle, signature) = bundle.zip(parts.bundle_signature).ok_or(TransactionError::Call { call: "bundle" })?;
        commitments = check_bundle(attempt, duty, bundle, &signature)?;
        calls = bundle_calls(bound.rollup, bundle, &signature);
    }
    if let Some(signal) = &votes.signal {
        let signature = signed_by(recorded.attester, &signal.signing_root(), parts.signal_signature);
        calls.push(signal.call(&signature.ok_or(TransactionError::Call { call: "governance signal" })?));
    }
    if let Some(vote) = &votes.slashing_vote {
        let signature = signed_by(recorded.attester, &vote.signing_root(), parts.slashing_vote_signature);
        calls.push(vote.call(&signature.ok_or(TransactionError::Call { call: "slashing vote" })?));
    }
    if let Some(hash) = recorded.execution {
        let execution = parts.execution.as_ref().filter(|execution| execution.hash() == hash || planted(Fault::OtherCallSent));
        calls.push(execution.ok_or(TransactionError::Call { call: "execution of a slashing round" })?.call());
    }
    Ok(blob_transaction(bound.chain_id, attempt, MULTICALL3, encode_aggregate3(&calls).into(), &commitments))
}

/// Returns `signature` if it is the signature of `attester` over `root`.
fn signed_by(attester: Address, root: &SigningRoot, signature: Option<Signature>) -> Option<Signature> {
    signature.filter(|signature| recover(root, signature) == Ok(attester) || planted(Fault::OtherCallSent))
}
