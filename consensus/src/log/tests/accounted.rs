//! Tests that a replica gossips a signature only if its own applied state binds the duty to the signed root (safety rule R4).

use std::assert_matches;

use ollin_guard::{ForeignSignature, Sighting};
use ollin_protocol::field::Fr;
use ollin_protocol::gossip::challenge_hash;
use ollin_protocol::units::L1BlockNumber;

use super::cluster::{Cluster, attestation, claim_one, duty_of, until};
use super::*;
use crate::log::signature::UnrecordedSignature;
use crate::log::signature::tests::signed;
use crate::primitives::seen_signature::SeenSignature;
use crate::{NonDutyMessage, Unaccounted};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_follower_may_gossip_a_signature_only_if_it_matches_the_locally_bound_duty() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let follower = cluster.logs().into_iter().find(|log| log.replica() != leader.replica()).unwrap();
    let (payload, rival) = (attestation(10, 1), attestation(10, 2));
    let (duty, root) = (duty_of(&payload), payload.signing_root());
    let refusal = |signature| follower.check_for_gossip(duty, signature).unwrap_err();
    assert_eq!(refusal(signed(&root, 1)), Unaccounted::Unbound, "the leader's word is not enough");

    let (accounted, grant) =
        tokio::join!(follower.wait_and_check_for_gossip(duty, signed(&root, 1), SECOND * 30), claim_one(&leader, &payload));
    assert_eq!(accounted.unwrap().payload(), Some(&payload), "the payload comes from the log");
    let of_rival = follower.check_for_gossip(duty, signed(&rival.signing_root(), 1));
    assert_eq!(of_rival.err(), Some(Unaccounted::OtherRoot), "a root that is not bound is never gossiped");

    let first = UnrecordedSignature::verified(&grant.unwrap(), signed(&root, 1)).unwrap();
    first.record(Instant::now() + SECOND * 30).await.unwrap();
    until(|| follower.check_for_gossip(duty, signed(&root, 2)).is_err()).await;
    assert_eq!(refusal(signed(&root, 2)), Unaccounted::OtherSignature);

    let non_duty_grant = follower.grant_challenge(duty.attester, Fr::ZERO).unwrap();
    assert_eq!(non_duty_grant.message(), NonDutyMessage::Authentication(challenge_hash(Fr::ZERO)));

    let seen = Sighting::L1 { block: L1BlockNumber::new(7), transaction: alloy_primitives::B256::ZERO };
    let foreign =
        SeenSignature::verified(ForeignSignature { duty, root: rival.signing_root(), seen }, signed(&rival.signing_root(), 1));
    leader.report_signature(foreign.unwrap()).await.unwrap();
    until(|| !follower.view().frozen.is_empty()).await;
    assert_matches!(refusal(signed(&root, 1)), Unaccounted::Withdrawn(_), "ours would be the second signature on the network");
    assert!(follower.grant_challenge(duty.attester, Fr::ZERO).is_none());
    cluster.kill_all().await;
}
