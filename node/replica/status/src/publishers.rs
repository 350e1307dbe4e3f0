//! Describes a native publisher's nonce, pending transaction and last refusal, from the log and the replicas' reports.

use alloy_primitives::Address;
use ollin_consensus::{AttemptContent, RecordedAttempt, SigningLog};
use ollin_leader_policy::LandingReports;
use ollin_schema::view::{NativePublisher, PendingContent, PendingTransaction, PublisherRefusal};

/// Describes the account `address`. `l1_count` is its transaction count on L1, which is its nonce until the log has one.
pub(crate) fn describe(log: &SigningLog, reports: &LandingReports, address: Address, l1_count: Option<u64>) -> NativePublisher {
    let state = log.publisher_state(address);
    let last_refusal = reports.last_refusal(log.replica(), address).map(|(replica, refusal)| PublisherRefusal {
        replica,
        slot: refusal.slot,
        nonce: refusal.nonce,
        at_ms: refusal.at_ms,
        message: Some(refusal.message),
    });
    let pending = state.at_next_nonce().last().map(|attempt| pending(attempt, reports));
    NativePublisher { address, nonce: state.next_nonce.or(l1_count), pending, last_refusal }
}

fn pending(attempt: &RecordedAttempt, reports: &LandingReports) -> PendingTransaction {
    let request = attempt.request;
    PendingTransaction {
        slot: request.slot,
        attempt: attempt.number,
        content: match request.content {
            AttemptContent::Calls(calls) if !calls.has_bundle => PendingContent::Votes,
            AttemptContent::Bundle { .. } | AttemptContent::Calls(_) => PendingContent::Checkpoint,
            AttemptContent::Cancellation | AttemptContent::PlainCancellation => PendingContent::Cancellation,
        },
        hash: reports.transaction_hash(attempt),
        max_fee_per_gas_wei: request.fees.max_fee_per_gas,
        max_fee_per_blob_gas_wei: request.fees.max_fee_per_blob_gas,
    }
}
