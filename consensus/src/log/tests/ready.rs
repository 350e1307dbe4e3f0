//! Another replica could finish a slot before its checkpoint is claimed (safety rule R17).

use tokio::sync::mpsc::Receiver;

use super::cluster::{Cluster, claim_one};
use super::*;
use crate::readiness::tests::draft;
use crate::readiness::{DraftAsked, NotReady, Protection, Ready};
use crate::runtime::JoinHandle;

/// Far longer than any answer here takes.
const WAIT: Duration = Duration::from_secs(60);

/// The leader, and what its followers are sent.
async fn leader_and_drafts(cluster: &Cluster) -> (SigningLog, [Receiver<DraftAsked>; 2]) {
    let leader = cluster.leader().await;
    let followers = cluster.logs().into_iter().filter(|log| log.replica() != leader.replica());
    let drafts: Vec<_> = followers.map(|follower| follower.drafts().unwrap()).collect();
    (leader, drafts.try_into().unwrap())
}

/// Begins `slot` at the leader, up to its claim.
fn begin(leader: &SigningLog, slot: u64) -> JoinHandle<()> {
    let (leader, (draft, own)) = (leader.clone(), drafted(slot));
    runtime::spawn(async move {
        leader.make_ready(draft, &own, WAIT).await;
    })
}

fn drafted(slot: u64) -> (crate::Draft, Ready) {
    draft(duty_of(&attestation(slot, 1)).attester, slot)
}

/// The next draft, which must come before `begun` ends.
async fn asked(drafts: &mut Receiver<DraftAsked>, begun: &mut JoinHandle<()>) -> DraftAsked {
    tokio::select! {
        biased;
        asked = drafts.recv() => asked.unwrap(),
        _ = begun => panic!("the checkpoint would be claimed before anybody was ready"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_checkpoint_is_not_claimed_before_another_replica_has_executed_it() {
    let cluster = Cluster::created().await;
    let (leader, [mut first, mut second]) = leader_and_drafts(&cluster).await;
    let (draft, own) = drafted(10);
    let mut begun = begin(&leader, 10);
    let (one, other) = (asked(&mut first, &mut begun).await, asked(&mut second, &mut begun).await);
    assert_eq!((&one.draft, &other.draft), (&draft, &draft));
    one.reply.send(Err(NotReady::Unable { reason: "L1 is not read".to_owned() })).unwrap();
    assert_eq!(leader.protection(own.slot), None, "it waits for the other one");
    other.reply.send(Ok(own.clone())).unwrap();
    begun.await.unwrap();
    assert_eq!(leader.protection(own.slot), Some(Protection::Ready));

    // Not a second time for one slot; and a successor that finds a checkpoint bound loses no time.
    leader.make_ready(draft, &own, WAIT).await;
    let (bound, own) = drafted(11);
    claim_one(&leader, &DutyPayload::Checkpoint(bound.checkpoint.clone())).await.unwrap();
    tokio::select! {
        biased;
        _ = first.recv() => panic!("a bound checkpoint needs nobody"),
        _ = leader.make_ready(bound, &own, WAIT) => {}
    }
    assert_eq!(leader.protection(own.slot), None);
    drop(leader);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_slot_that_no_other_replica_could_finish_is_begun_and_counts_as_unprotected() {
    let cluster = Cluster::created().await;
    let (leader, [mut first, mut second]) = leader_and_drafts(&cluster).await;
    let (_, own) = drafted(10);
    let started = Instant::now();
    let mut begun = begin(&leader, 10);
    let (one, other) = (asked(&mut first, &mut begun).await, asked(&mut second, &mut begun).await);
    one.reply.send(Ok(Ready { blob_hashes: Vec::new(), ..own.clone() })).unwrap();
    other.reply.send(Err(NotReady::GivesUp { reason: "the parent changed".to_owned() })).unwrap();
    begun.await.unwrap();
    assert_eq!(leader.protection(own.slot), Some(Protection::Unprotected), "another outcome protects nothing");

    drop((first, second));
    begin(&leader, 11).await.unwrap();
    assert_eq!(leader.protection(Slot::new(11)), Some(Protection::Unprotected));
    assert!(started.elapsed() < WAIT, "who has refused is not waited for");
    drop(leader);
    cluster.shutdown().await;
}
