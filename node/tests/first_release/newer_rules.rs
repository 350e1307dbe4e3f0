//! Tests that the stores of release 0.9.0 keep what rules versions 7 and 8 have added. Replica 2 has it in a snapshot, and the other
//! two replicas have it in log entries.

use std::assert_matches;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256, address, keccak256};
use ollin_consensus::{
    AttemptContent, AttemptGrant, AttemptRefusal, AttemptRequest, Duty, DutyKind, Fees, ForeignAttestation, ForeignSignature,
    HoldRefusal, HoldRequest, Holder, LogError, RecoveryStatus, SendRefusal, Sighting,
};
use ollin_protocol::units::{L1BlockNumber, SigningRoot, Slot};

use crate::cluster::{HORIZON, LoopbackCluster, deadline};
use crate::drop_in::text;
use crate::fixture::UnpackedFixture;
use crate::{ATTESTER, PUBLISHER};

const ROLLUP: Address = address!("4ed7c70f96b99c776995fb64377f0d4ab3b0e1c1");
const STOPPED_ATTESTER: Address = address!("018ff3723ce86a9325ecabcb5eeaeef6620696f8");
/// An attester whose stop an operator has lifted.
const RESUMED_ATTESTER: Address = address!("0353a0cad5497ce55a182701c55cafac6a2c17ea");

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_key_of_a_past_release_attests_but_does_not_propose_and_a_lifted_stop_stays_lifted() {
    let kept = UnpackedFixture::unpack_from("drop-in-0.9.0.tar.gz");
    let cluster = restart(&kept).await;
    for log in &cluster.logs {
        assert_eq!(log.unsettled_stops(), [foreign_attestation(STOPPED_ATTESTER)]);
        assert!(log.is_stop_lifted(&foreign_attestation(RESUMED_ATTESTER)));
    }

    let drop_in = cluster.logs[0].first_rollup().drop_in();
    let hold = async |attester, kind| {
        let duty = Duty { attester, slot: Slot::new(990), kind };
        let holder = Holder { node: text("node-1"), token: text("a new token"), since_ms: 0, login: None };
        let hash = keccak256(duty.to_string());
        drop_in.hold(HoldRequest { duty, hash, holder: Some(holder), replaces: None }, deadline()).await
    };
    assert_matches!(
        hold(STOPPED_ATTESTER, DutyKind::FIRST_BLOCK).await,
        Err(LogError::Refused(HoldRefusal::ProposalsStopped { attester: STOPPED_ATTESTER }))
    );
    assert_matches!(hold(STOPPED_ATTESTER, DutyKind::Attestation).await, Ok(_));
    assert_matches!(hold(RESUMED_ATTESTER, DutyKind::FIRST_BLOCK).await, Ok(_));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_cancellation_of_a_past_release_stays_open_and_is_granted_again_without_a_blob() {
    let slot = Slot::new(723);
    let attempt = |content, gas_limit, tip_wei| {
        let fees = Fees { max_priority_fee_per_gas: tip_wei, max_fee_per_gas: 3 * tip_wei, max_fee_per_blob_gas: 2 * tip_wei };
        AttemptRequest { slot, publisher: PUBLISHER, nonce: 11, content, gas_limit, fees }
    };
    let duty = Duty { attester: ATTESTER, slot, kind: DutyKind::AttestationsAndSigners };
    let bundle = attempt(AttemptContent::Bundle { duty }, 1_000_000, 1_000);
    let cancellation = attempt(AttemptContent::PlainCancellation, 21_000, 2_000);

    let kept = UnpackedFixture::unpack_from("plain-cancellation-0.9.0.tar.gz");
    let cluster = restart(&kept).await;
    for log in &cluster.logs {
        let state = log.publisher_state(PUBLISHER);
        let open = Vec::from_iter(state.at_next_nonce().iter().map(|attempt| (attempt.request, attempt.holds_blobs)));
        assert_eq!(open, [(bundle, true), (cancellation, false)]);
    }

    let again = *record_at_leader(&cluster, cancellation).await.unwrap().attempt();
    assert_eq!((again.number, again.holds_blobs), (1, false));
    let underpaid = record_at_leader(&cluster, attempt(AttemptContent::Cancellation, 21_000, 3_999)).await;
    assert_matches!(underpaid, Err(SendRefusal::Ledger(AttemptRefusal::FeeTooLow { least: 4_000, .. })));
    cluster.shutdown().await;
}

/// Starts the replicas, and waits until each has applied its whole log.
async fn restart(kept: &UnpackedFixture) -> LoopbackCluster {
    kept.adapt_to_this_host();
    let cluster = LoopbackCluster::open(kept).await;
    cluster.allow_elections();
    for log in &cluster.logs {
        log.first_rollup().drop_in().catch_up(deadline()).await.unwrap();
        log.set_slot_horizon(HORIZON);
        assert_eq!(*log.recovery_status().borrow(), RecoveryStatus::Whole);
    }
    cluster
}

/// Returns the attestation by which another signer has stopped the proposals of `attester`.
fn foreign_attestation(attester: Address) -> ForeignAttestation {
    let duty = Duty { attester, slot: Slot::new(985), kind: DutyKind::Attestation };
    let seen = Sighting::L1 { block: L1BlockNumber::new(77), transaction: B256::repeat_byte(0x77) };
    ForeignAttestation {
        rollup: ROLLUP,
        evidence: ForeignSignature { duty, root: SigningRoot::new(B256::repeat_byte(0xee)), seen },
    }
}

/// Asks each replica in turn to record `request`, until the leader answers.
async fn record_at_leader(cluster: &LoopbackCluster, request: AttemptRequest) -> Result<AttemptGrant, SendRefusal> {
    let deadline = deadline();
    loop {
        for log in &cluster.logs {
            match log.record_attempt(request, deadline).await {
                Ok(grant) => return Ok(grant),
                Err(LogError::Refused(refusal)) => return Err(refusal),
                Err(error) => assert!(Instant::now() < deadline, "no leader records the attempt: {error}"),
            }
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
