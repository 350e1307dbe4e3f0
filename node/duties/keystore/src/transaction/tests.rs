use std::assert_matches;

use alloy::consensus::transaction::SignerRecoverable;
use alloy::consensus::{BlobTransactionSidecar, EthereumTxEnvelope, TxEip4844Variant};
use alloy::eips::eip2718::Decodable2718;
use alloy::eips::eip4844::{Blob, Bytes48};
use alloy::eips::eip7594::BlobTransactionSidecarEip7594;
use ollin_consensus::{AttemptRequest, BoundVotes, DutyKind, Fees, ProposerCalls};
use ollin_protocol::attestations::CommitteeAttestations;
use ollin_protocol::blob::{BLOB_BYTES, encode_blob_input};
use ollin_protocol::multicall::decode_aggregate3;
use ollin_protocol::propose::{ProposeArgs, ProposeCall};
use ollin_protocol::units::CheckpointNumber;
use ollin_protocol::vote::{GovernanceSignal, RoundExecution, SlashingVote};

use super::*;
use crate::key::Key;

const CHAIN: u64 = 31337;
const SLOT: Slot = Slot::new(12);
const ROLLUP: Address = Address::repeat_byte(0x40);
const BOUND: TargetRollup = TargetRollup { chain_id: CHAIN, rollup: ROLLUP };

type TxEnvelope = EthereumTxEnvelope<TxEip4844Variant<BlobTransactionSidecarVariant>>;

fn key(byte: u8) -> Key {
    Key::from_bytes(&[byte; 32]).unwrap()
}

fn attester() -> Key {
    key(1)
}

fn publisher() -> Key {
    key(2)
}

fn commitment() -> BlobCommitment {
    BlobCommitment::new([0x81; 48])
}

fn sidecar() -> BlobTransactionSidecar {
    let commitments = vec![Bytes48::from(*commitment().as_bytes())];
    BlobTransactionSidecar { blobs: vec![Blob::repeat_byte(1)], commitments, proofs: vec![Bytes48::repeat_byte(2)] }
}

fn bundle() -> Arc<BundlePayload> {
    let mut propose = ProposeArgs::default();
    propose.header.slot = SLOT;
    Arc::new(BundlePayload {
        attestations: CommitteeAttestations::default(),
        signers: vec![attester().address()],
        propose,
        blob_input: encode_blob_input(&[commitment()]).unwrap(),
        checkpoint: CheckpointNumber::new(3),
        invalidation: None,
    })
}

fn root() -> SigningRoot {
    DutyPayload::Bundle(bundle().as_ref().clone()).signing_root()
}

fn parts() -> TransactionParts {
    TransactionParts {
        chain_id: CHAIN,
        multicall: MULTICALL3,
        rollup: ROLLUP,
        attestations_and_signers_signature: attester().sign(&root()).unwrap(),
    }
}

fn attempt() -> RecordedAttempt {
    let duty = Duty { attester: attester().address(), slot: SLOT, kind: DutyKind::AttestationsAndSigners };
    let fees = Fees { max_priority_fee_per_gas: 3, max_fee_per_gas: 500, max_fee_per_blob_gas: 7 };
    let request = AttemptRequest {
        slot: SLOT,
        publisher: publisher().address(),
        nonce: 9,
        content: AttemptContent::Bundle { duty },
        gas_limit: 900_000,
        fees,
    };
    RecordedAttempt { number: 0, request, holds_blobs: true, root: Some(root()) }
}

fn cancellation(holds_blobs: bool) -> RecordedAttempt {
    let mut attempt = attempt();
    attempt.request.content = AttemptContent::Cancellation;
    attempt.request.gas_limit = 21_000;
    RecordedAttempt { root: None, holds_blobs, ..attempt }
}

fn sign(unsigned: UnsignedTransaction, attempt: &RecordedAttempt) -> SignedTransaction {
    let signature = publisher().sign(&unsigned.root()).unwrap();
    unsigned.signed(&signature, attempt)
}

/// Encodes a signed transaction and decodes it with alloy, asserting that the hash and the signer are preserved.
fn decode(signed: &SignedTransaction, blobs: Option<BlobTransactionSidecarVariant>) -> TxEnvelope {
    let envelope = TxEnvelope::decode_2718_exact(&signed.raw(blobs).unwrap()).unwrap();
    assert_eq!(*envelope.tx_hash(), signed.hash);
    assert_eq!(envelope.recover_signer().unwrap(), publisher().address());
    envelope
}

fn decode_blob(signed: &SignedTransaction, blobs: impl Into<BlobTransactionSidecarVariant>) -> TxEip4844 {
    assert!(signed.holds_blobs(), "not a blob transaction");
    let blobs = blobs.into();
    let TxEnvelope::Eip4844(inner) = decode(signed, Some(blobs.clone())) else { panic!("another type") };
    match inner.tx() {
        TxEip4844Variant::TxEip4844WithSidecar(with) => {
            assert_eq!(with.sidecar, blobs);
            with.tx.clone()
        }
        TxEip4844Variant::TxEip4844(_) => panic!("no sidecar"),
    }
}

#[test]
fn a_bundle_transaction_calls_propose_via_multicall_with_the_recorded_nonce_and_fees() {
    let attempt = attempt();
    let tx = decode_blob(&sign(build_bundle(BOUND, &attempt, Some(&bundle()), parts()).unwrap(), &attempt), sidecar());
    assert_eq!((tx.chain_id, tx.nonce, tx.gas_limit, tx.to, tx.value), (CHAIN, 9, 900_000, MULTICALL3, U256::ZERO));
    assert_eq!((tx.max_priority_fee_per_gas, tx.max_fee_per_gas, tx.max_fee_per_blob_gas), (3, 500, 7));
    assert_eq!(tx.blob_versioned_hashes, [commitment().versioned_hash()]);

    let calls = decode_aggregate3(&tx.input).unwrap();
    assert_eq!((calls.len(), calls[0].target, calls[0].allow_failure), (1, ROLLUP, true));
    let call = ProposeCall::decode(&calls[0].calldata).unwrap();
    assert_eq!((call.args, call.blob_input), (bundle().propose, bundle().blob_input.clone()));
    assert_eq!(call.signature, parts().attestations_and_signers_signature.into());
}

#[test]
fn signing_the_same_attempt_twice_gives_the_same_transaction() {
    let attempt = attempt();
    let once = || sign(build_bundle(BOUND, &attempt, Some(&bundle()), parts()).unwrap(), &attempt);
    assert_eq!(once(), once());
    let bumped = RecordedAttempt { number: 1, request: AttemptRequest { gas_limit: 900_001, ..attempt.request }, ..attempt };
    assert_ne!(sign(build_bundle(BOUND, &bumped, Some(&bundle()), parts()).unwrap(), &bumped).hash, once().hash);
}

#[test]
fn bundle_transaction_parts_that_differ_from_the_signing_log_are_rejected() {
    let refused =
        |attempt: RecordedAttempt, parts: TransactionParts| build_bundle(BOUND, &attempt, Some(&bundle()), parts).unwrap_err();
    let stray = Address::repeat_byte(9);
    assert_matches!(refused(attempt(), TransactionParts { chain_id: 1, ..parts() }), TransactionError::Chain { found: 1, .. });
    for (parts, name) in [
        (TransactionParts { rollup: stray, ..parts() }, "rollup"),
        (TransactionParts { multicall: stray, ..parts() }, "multicall"),
    ] {
        assert_matches!(refused(attempt(), parts), TransactionError::Target { contract, .. } if contract == name);
    }

    let foreign = key(3).sign(&root()).unwrap();
    let signed = TransactionParts { attestations_and_signers_signature: foreign, ..parts() };
    assert_matches!(refused(attempt(), signed), TransactionError::Signer { expected, .. } if expected == attester().address());

    let rebound = RecordedAttempt { root: Some(SigningRoot::new(B256::ZERO)), ..attempt() };
    assert_matches!(refused(rebound, parts()), TransactionError::Root { .. });
    let mut late = attempt();
    late.request.slot = Slot::new(13);
    assert_matches!(refused(late, parts()), TransactionError::Slot { .. });
}

/// Checks that a transaction can also be encoded with EIP-7594 cell proofs. Mainnet and Sepolia accept only that form since
/// Fusaka.
#[test]
fn a_blob_transaction_is_the_same_with_blob_proofs_or_cell_proofs() {
    let attempt = attempt();
    let signed = sign(build_bundle(BOUND, &attempt, Some(&bundle()), parts()).unwrap(), &attempt);
    let BlobTransactionSidecar { blobs, commitments, .. } = sidecar();
    let of_cells = BlobTransactionSidecarEip7594::new(blobs, commitments, vec![Bytes48::repeat_byte(2); CELLS_PER_EXT_BLOB]);
    assert_eq!(decode_blob(&signed, of_cells), decode_blob(&signed, sidecar()));
}

#[test]
fn a_sidecar_that_does_not_match_the_bundles_blobs_is_rejected() {
    let mut other = sidecar();
    other.commitments[0] = Bytes48::repeat_byte(0x82);
    let mut more = sidecar();
    more.blobs.push(Blob::ZERO);
    more.commitments.push(Bytes48::ZERO);
    more.proofs.push(Bytes48::ZERO);
    let mut unproven = sidecar();
    unproven.proofs.clear();
    let BlobTransactionSidecar { blobs, commitments, proofs } = sidecar();
    let short = BlobTransactionSidecarEip7594::new(blobs, commitments, proofs);
    let signed = sign(build_bundle(BOUND, &attempt(), Some(&bundle()), parts()).unwrap(), &attempt());
    let wrong = [other, more, unproven, BlobTransactionSidecar::default()].map(BlobTransactionSidecarVariant::from);
    for blobs in wrong.into_iter().map(Some).chain([Some(short.into()), None]) {
        assert_matches!(signed.raw(blobs), Err(TransactionError::Sidecar { expected: 1, .. }));
    }
}

#[test]
fn a_cancellation_is_a_zero_value_transfer_to_the_publisher() {
    let attempt = cancellation(false);
    let signed = sign(build_cancellation(BOUND, &attempt).unwrap(), &attempt);
    assert_matches!(signed.raw(Some(sidecar().into())), Err(TransactionError::Sidecar { expected: 0, .. }));
    let TxEnvelope::Eip1559(inner) = decode(&signed, None) else { panic!("type") };
    let tx = inner.tx();
    assert_eq!((tx.to, tx.value, tx.gas_limit, tx.nonce), (TxKind::Call(publisher().address()), U256::ZERO, 21_000, 9));
    assert!(tx.input.is_empty());
}

#[test]
fn cancelling_a_blob_transaction_uses_a_zero_blob_with_a_valid_commitment() {
    let attempt = cancellation(true);
    let point = Bytes48::from(*BlobCommitment::ZERO_BLOB.as_bytes());
    let zero = BlobTransactionSidecar { blobs: vec![Blob::ZERO], commitments: vec![point], proofs: vec![point] };
    let tx = decode_blob(&sign(build_cancellation(BOUND, &attempt).unwrap(), &attempt), zero);
    assert_eq!((tx.to, tx.value, tx.gas_limit), (publisher().address(), U256::ZERO, 21_000));
    // Compute the real KZG commitment to a blob of zeros, to confirm that it equals the constant (the point at infinity).
    let zeros = ollin_protocol::blob::Blob::from_bytes(&[0; BLOB_BYTES]).unwrap();
    assert_eq!(zeros.commitment().unwrap(), BlobCommitment::ZERO_BLOB);
    assert_eq!(tx.blob_versioned_hashes, [zeros.versioned_hash().unwrap()]);
}

#[test]
fn transaction_builders_reject_an_attempt_with_the_wrong_content() {
    assert_matches!(build_cancellation(BOUND, &attempt()), Err(TransactionError::Content { .. }));
    assert_matches!(build_bundle(BOUND, &cancellation(true), None, parts()), Err(TransactionError::Content { .. }));
    assert_matches!(build_bundle(BOUND, &attempt(), None, parts()), Err(TransactionError::Content { .. }));
}

const GOVERNANCE: Address = Address::repeat_byte(0x41);
const SLASHING: Address = Address::repeat_byte(0x42);

fn signal() -> GovernanceSignal {
    let payload = Address::repeat_byte(0x43);
    GovernanceSignal { chain_id: CHAIN, verifying_contract: GOVERNANCE, payload, slot: SLOT, instance: ROLLUP }
}

fn slashing_vote() -> SlashingVote {
    SlashingVote { chain_id: CHAIN, verifying_contract: SLASHING, votes: vec![4], slot: SLOT }
}

fn execution() -> RoundExecution {
    RoundExecution { contract: SLASHING, round: 7, committees: vec![vec![Address::repeat_byte(0x44)], Vec::new()] }
}

fn call_parts() -> CallParts {
    CallParts {
        bundle_signature: Some(parts().attestations_and_signers_signature),
        signal_signature: attester().sign(&signal().signing_root()).ok(),
        slashing_vote_signature: attester().sign(&slashing_vote().signing_root()).ok(),
        execution: Some(execution()),
    }
}

/// Returns an attempt with both votes and the execution of a round, and with the bundle if `bundle_root` is given.
fn attempt_with_calls(bundle_root: Option<SigningRoot>) -> RecordedAttempt {
    let mut attempt = RecordedAttempt { root: bundle_root, ..attempt() };
    attempt.request.content = AttemptContent::Calls(ProposerCalls {
        attester: attester().address(),
        has_bundle: bundle_root.is_some(),
        has_signal: true,
        has_slashing_vote: true,
        execution: Some(execution().hash()),
    });
    attempt
}

fn build_with_votes(attempt: &RecordedAttempt, parts: &CallParts) -> Result<UnsignedTransaction, TransactionError> {
    let votes = BoundVotes { signal: Some(signal()), slashing_vote: Some(slashing_vote()) };
    build_calls(BOUND, attempt, (Some(&bundle()), &votes), parts)
}

#[test]
fn vote_calls_follow_propose_in_the_multicall_and_may_fail_independently() {
    let attempt = attempt_with_calls(Some(root()));
    let tx = decode_blob(&sign(build_with_votes(&attempt, &call_parts()).unwrap(), &attempt), sidecar());
    assert_eq!((tx.to, tx.value), (MULTICALL3, U256::ZERO));
    let calls = decode_aggregate3(&tx.input).unwrap();
    let targets: Vec<_> = calls.iter().map(|call| (call.target, call.allow_failure)).collect();
    assert_eq!(targets, [ROLLUP, GOVERNANCE, SLASHING, SLASHING].map(|target| (target, true)));
    assert_eq!(calls[1], signal().call(&call_parts().signal_signature.unwrap()));
    assert_eq!(calls[3].calldata[..4], [0x37, 0xba, 0xb5, 0xd0], "the selector of `executeRound`");
}

#[test]
fn votes_without_a_bundle_carry_a_blob_of_zeros() {
    let UnsignedTransaction::Blob(tx) = build_with_votes(&attempt_with_calls(None), &call_parts()).unwrap() else {
        panic!("not a blob transaction")
    };
    assert_eq!(tx.blob_versioned_hashes, [BlobCommitment::ZERO_BLOB.versioned_hash()]);
    assert!(decode_aggregate3(&tx.input).unwrap().iter().all(|call| call.target != ROLLUP));
}

#[test]
fn votes_and_round_executions_that_differ_from_the_signing_log_are_rejected() {
    let other_executions = [
        RoundExecution { contract: GOVERNANCE, ..execution() },
        RoundExecution { round: 8, ..execution() },
        RoundExecution { committees: Vec::new(), ..execution() },
    ];
    let others = [
        CallParts { signal_signature: key(3).sign(&signal().signing_root()).ok(), ..call_parts() },
        CallParts { slashing_vote_signature: call_parts().signal_signature, ..call_parts() },
        CallParts { signal_signature: None, ..call_parts() },
        CallParts { bundle_signature: None, ..call_parts() },
    ];
    for parts in others.into_iter().chain(other_executions.map(|other| CallParts { execution: Some(other), ..call_parts() })) {
        let refused = build_with_votes(&attempt_with_calls(Some(root())), &parts).unwrap_err();
        assert_matches!(refused, TransactionError::Call { .. }, "{parts:?}: {refused}");
    }
    let rebound = attempt_with_calls(Some(SigningRoot::new(B256::ZERO)));
    assert_matches!(build_with_votes(&rebound, &call_parts()), Err(TransactionError::Root { .. }));
    assert_matches!(build_with_votes(&attempt(), &call_parts()), Err(TransactionError::Content { .. }));
}
