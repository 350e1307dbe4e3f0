//! Tests that L1 transaction attempts recorded by one leader are resumed by the next leader.

use alloy_primitives::Address;
use std::assert_matches;
use std::time::Instant;

use super::cluster::{self, Cluster, SECOND, bundle, duty_of};
use super::*;
use crate::state::attempt::{AttemptContent, AttemptRefusal, AttemptRequest, Fees, NonceOutcome};

const PUBLISHER: Address = Address::repeat_byte(0xbb);

fn attempt(slot: u64, nonce: u64, wei: u128) -> AttemptRequest {
    AttemptRequest {
        slot: Slot::new(slot),
        publisher: PUBLISHER,
        nonce,
        content: AttemptContent::Bundle { duty: duty_of(&bundle(slot)) },
        gas_limit: 1_000_000,
        fees: Fees { max_priority_fee_per_gas: wei, max_fee_per_gas: wei, max_fee_per_blob_gas: wei },
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_l1_attempt_needs_a_bound_bundle_and_is_resumed_by_the_next_leader() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let deadline = || Instant::now() + SECOND * 10;
    let unbound = leader.record_attempt(attempt(10, 4, 1), deadline()).await;
    assert_matches!(unbound, Err(AttemptError::Refused(SendRefusal::Ledger(AttemptRefusal::NoBundle { .. }))));

    cluster::claim_one(&leader, &bundle(10)).await.unwrap();
    let grant = leader.record_attempt(attempt(10, 4, 1), deadline()).await.unwrap();
    assert_eq!((grant.attempt().number, grant.attempt().root), (0, Some(bundle(10).signing_root())));
    assert_eq!(grant.bundle().map(|bundle| DutyPayload::Bundle((**bundle).clone())), Some(bundle(10)));
    for follower in cluster.logs().into_iter().filter(|log| log.replica() != leader.replica()) {
        cluster::until(|| !follower.publisher_state(PUBLISHER).open.is_empty()).await;
        let refused = follower.reissue_attempt(PUBLISHER, 4, 0).await;
        assert_matches!(refused, Err(AttemptError::NotLeader { .. }), "only who acts sends");
    }
    let cheap = leader.record_attempt(AttemptRequest { gas_limit: 2, ..attempt(10, 4, 1) }, deadline()).await;
    assert_matches!(cheap, Err(AttemptError::Refused(SendRefusal::Ledger(AttemptRefusal::FeeTooLow { least: 2, .. }))));

    cluster.kill(leader.replica()).await;
    let successor = cluster.leader().await;
    let state = successor.publisher_state(PUBLISHER);
    assert_eq!((state.next_nonce, state.open.as_slice()), (Some(4), &[*grant.attempt()][..]));
    let again = successor.reissue_attempt(PUBLISHER, 4, 0).await.unwrap();
    assert_eq!(again, grant);
    let bumped = successor.record_attempt(attempt(10, 4, 2), deadline()).await.unwrap();
    assert_eq!(bumped.attempt().number, 1);
    let old = leader.reissue_attempt(PUBLISHER, 4, 0).await;
    assert_matches!(old, Err(AttemptError::Halted { .. }));

    let mined = NonceOutcome::Mined {
        publisher: PUBLISHER,
        nonce: 4,
        tx_hash: Default::default(),
        l1_block: ollin_protocol::units::L1BlockNumber::new(9),
        l1_block_hash: Default::default(),
    };
    successor.record_outcome(mined, deadline()).await.unwrap();
    let spent = successor.reissue_attempt(PUBLISHER, 4, 1).await;
    assert_matches!(spent, Err(AttemptError::Refused(SendRefusal::NotOpen { nonce: 4, number: 1 })));
    assert_eq!(successor.publisher_state(PUBLISHER).next_nonce, Some(5));
    cluster.kill_all().await;
}
