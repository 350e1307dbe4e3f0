//! Tests of foreign signatures (safety rule R10). Any replica can report one, all replicas then freeze the attester, and an
//! operator unfreezes it.

use std::assert_matches;

use ollin_guard::{CommandRejection, ForeignSignature, Sighting};
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::L1BlockNumber;

use super::cluster::{attestation, claim_one, duty_of, until};
use super::upgrade::under_todays_rules;
use super::*;
use crate::primitives::seen_signature::SeenSignature;
use crate::state::audit::AuditEvent;

const SEEN: Sighting = Sighting::L1 { block: L1BlockNumber::new(7), transaction: alloy_primitives::B256::ZERO };

/// Fabricates a signature over the payload's root without using a key. Returns it as a foreign signature, together with the duty
/// of whichever address it recovers to.
fn signed(payload: &DutyPayload) -> (SeenSignature, Duty) {
    let root = payload.signing_root();
    let some = |byte| Signature::new(alloy_primitives::B256::with_last_byte(byte), alloy_primitives::B256::with_last_byte(9), 27);
    let mut made = (1..=u8::MAX).filter_map(|byte| some(byte).ok());
    let (signature, attester) = made.find_map(|one| Some((one, recover(&root, &one).ok()?))).unwrap();
    let duty = Duty { attester, ..duty_of(payload) };
    let evidence = ForeignSignature { duty, root, seen: SEEN };
    assert_eq!(
        SeenSignature::verified(ForeignSignature { root: attestation(99, 9).signing_root(), ..evidence }, signature),
        None
    );
    (SeenSignature::verified(evidence, signature).unwrap(), duty)
}

async fn claim_for(log: &SigningLog, attester: Address, slot: u64) -> Result<crate::Grant, Refusal> {
    log.set_slot_horizon(Slot::new(1000));
    let payload = attestation(slot, 1);
    let duties = vec![Duty { attester, ..duty_of(&payload) }];
    log.claim(vec![ClaimRequest { duties, payload }], Instant::now() + SECOND * 30).await.unwrap().remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_foreign_signature_freezes_its_attester_on_all_replicas_until_it_is_unfrozen() {
    let cluster = under_todays_rules().await;
    let leader = cluster.leader().await;
    let (seen, Duty { attester, .. }) = signed(&attestation(20, 2));
    leader.add_attesters(&[attester].into(), Usage::Native, Slot::new(FLOOR), Instant::now() + SECOND * 5).await.unwrap();
    claim_for(&leader, attester, 10).await.unwrap();
    let follower = cluster.logs().into_iter().find(|log| log.replica() != leader.replica()).unwrap();
    until(|| follower.attesters().iter().any(|(known, _)| *known == attester)).await;
    follower.report_signature(seen).await.unwrap();
    for log in cluster.logs() {
        until(|| log.view().frozen == [*seen.evidence()]).await;
    }
    for slot in [10, 21] {
        assert_eq!(claim_for(&leader, attester, slot).await, Err(Refusal::Frozen { attester }));
    }
    claim_one(&leader, &attestation(21, 1)).await.unwrap();
    assert!(leader.leadership().condition().can_grant, "the others sign on");

    let (last_seen, reason) = (Slot::new(20), "the copy is gone".to_owned());
    leader.unfreeze(attester, Slot::new(15), last_seen, reason, Instant::now() + SECOND * 5).await.unwrap();
    assert_eq!(leader.view().frozen, []);
    let thawed = Slot::new(20);
    for slot in [10, 20] {
        let duty = Duty { attester, ..duty_of(&attestation(slot, 1)) };
        assert_eq!(claim_for(&leader, attester, slot).await, Err(Refusal::Thawed { duty, thawed }));
    }
    claim_for(&leader, attester, 21).await.unwrap();
    let answered = |event: &AuditEvent| matches!(event, AuditEvent::Unfrozen { floor, reason, .. } if *floor == thawed && reason == "the copy is gone");
    assert!(leader.audit_page(0).records.iter().any(|record| answered(&record.event)));
    let again = follower.report_signature(seen).await;
    assert_matches!(again, Err(CommandError::Refused(CommandRejection::NoEvidence { .. })));
    drop((leader, follower));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_leader_rejects_a_foreign_signature_report_for_a_root_the_cluster_bound() {
    let cluster = under_todays_rules().await;
    let leader = cluster.leader().await;
    let (seen, duty) = signed(&attestation(20, 1));
    leader.add_attesters(&[duty.attester].into(), Usage::Native, Slot::new(FLOOR), Instant::now() + SECOND * 5).await.unwrap();
    claim_for(&leader, duty.attester, 20).await.unwrap();
    let follower = cluster.logs().into_iter().find(|log| log.replica() != leader.replica()).unwrap();
    let before = last_index(&leader);
    // Send the report directly to the leader, as a follower would if it had not applied the claim yet.
    let told = follower.inner.client.call(
        leader.inner.shared.me.raft_id,
        ollin_link::Lane::Heartbeat,
        crate::transport::FrameRequest::Evidence(seen),
        SECOND * 5,
    );
    let answer = told.await.unwrap();
    let expected = CommandRejection::NotForeign { duty };
    assert_matches!(&answer, crate::transport::FrameResponse::Evidence(Err(found)) if *found == expected);
    assert_eq!(last_index(&leader), before, "nothing came into the log");
    assert_eq!(leader.view().frozen, []);
    drop((leader, follower));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_leader_reports_that_it_cannot_grant_when_all_attesters_are_frozen_or_released() {
    let cluster = under_todays_rules().await;
    let leader = cluster.leader().await;
    let (seen, Duty { attester, .. }) = signed(&attestation(20, 2));
    let deadline = Instant::now() + SECOND * 10;
    leader.add_attesters(&[attester].into(), Usage::Native, Slot::new(FLOOR), deadline).await.unwrap();
    for other in cluster::binding().attesters.into_keys() {
        leader.release_attester(other, Slot::new(FLOOR), deadline).await.unwrap();
    }
    assert!(leader.leadership().condition().can_grant);
    leader.report_signature(seen).await.unwrap_or_else(|error| panic!("{error}"));
    assert!(!leader.leadership().condition().can_grant);
    drop(leader);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_gossiped_foreign_signature_freezes_its_attester() {
    let payload = attestation(20, 2);
    let (duty, root) = (duty_of(&payload), payload.signing_root());
    let signature = crate::log::signature::tests::signed(&root, 1);
    let evidence = ForeignSignature { duty, root, seen: Sighting::Gossip };
    let cluster = under_todays_rules().await;
    let leader = cluster.leader().await;
    leader.report_signature(SeenSignature::verified(evidence, signature).unwrap()).await.unwrap();
    for log in cluster.logs() {
        until(|| log.view().frozen == [evidence]).await;
    }
    cluster.kill_all().await;
}
