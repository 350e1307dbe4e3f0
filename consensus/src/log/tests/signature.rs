//! Tests for signers that sign the same root differently each time. Every later leader must release the signature that was
//! recorded first (safety rule R18).

use std::assert_matches;
use std::time::Instant;

use super::cluster::{self, Cluster, SECOND, attestation, duty_of};
use super::*;
use crate::log::grant::Grant;
use crate::log::signature::UnrecordedSignature;
use crate::log::signature::tests::signed;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_leader_returns_the_first_signature_recorded_for_a_duty() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let deadline = || Instant::now() + SECOND * 10;
    let payload = attestation(10, 1);
    let signature = |nonce| signed(&payload.signing_root(), nonce);
    let unrecorded = |grant: &Grant, nonce| UnrecordedSignature::verified(grant, signature(nonce)).unwrap();
    assert_ne!(signature(1), signature(2), "the signer varies");
    let grant = cluster::claim_one(&leader, &payload).await.unwrap();
    assert_eq!(grant.recorded(), None);
    let first = unrecorded(&grant, 1).record(deadline()).await.unwrap();
    assert_eq!(first, signature(1));

    cluster.kill(leader.replica()).await;
    let refused = unrecorded(&grant, 9).record(deadline()).await;
    assert_matches!(refused, Err(CommandError::Halted { .. }), "it is not recorded, and may not leave");
    let successor = cluster.leader().await;
    let grant = cluster::claim_one(&successor, &payload).await.unwrap();
    assert_eq!(grant.recorded().as_ref(), Some(&first), "there is no need to sign again");
    // A second signature, requested before the successor was elected, arrives late. The first signature is still the one
    // released.
    let late = unrecorded(&grant, 2).record(deadline()).await.unwrap();
    assert_eq!(late, first);
    let other = attestation(11, 1);
    let other = cluster::claim_one(&successor, &other).await.unwrap();
    assert_eq!((other.duty().attester, other.recorded()), (duty_of(&payload).attester, None));
    cluster.kill_all().await;
}
