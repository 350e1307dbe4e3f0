//! Tests of leadership changes by hand-over, after a detected crash of the leader, and when the leader's disk stalls.

use std::assert_matches;
use std::time::{Duration, Instant};

use openraft::RaftMetrics;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, VoteRequest};

use super::cluster::{self, Cluster, SECOND, attestation, request};
use crate::leadership::{HandOverError, HandOverRefusal, LeaderExitDetector};
use crate::log::ClaimError;
use crate::raft::{Vote, log_id, vote_despite_lease};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leadership_transfer_elects_the_chosen_replica_in_the_next_term() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let to = cluster.ids().into_iter().find(|id| *id != leader.replica()).unwrap();
    let term = leader.view().term;
    let handed = leader.leadership().hand_over_by_fitness(to).await.unwrap();
    println!("handed over in {} ms", handed.took.as_millis());
    assert_eq!(handed.to, to);
    let successor = cluster.leader().await;
    assert_eq!((successor.replica(), successor.view().term.get()), (to, term.get() + 1));
    assert_eq!(leader.leadership().condition().hand_overs.len(), 1, "the others hear of it: no ping-pong");
    let again = leader.leadership().hand_over(to).await;
    assert_eq!(leader.leadership().condition().hand_overs.len(), 1, "an order does not count");
    assert_matches!(again, Err(HandOverError::NotLeader { leader: Some(known) }) if known == to);
    let itself = successor.leadership().hand_over(to).await;
    assert_matches!(itself, Err(HandOverError::Refused(HandOverRefusal::NotAVoter { .. })));
    cluster.kill_all().await;
}

/// Checks that a replica with campaigning disabled still campaigns when no other replica can win. In the test, the only other
/// running replica has a shorter log, so Raft forbids electing it.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_with_campaigning_disabled_is_elected_if_the_other_candidate_lags() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let mut others = cluster.ids().into_iter().filter(|id| *id != leader.replica());
    let (behind, unfit) = (others.next().unwrap(), others.next().unwrap());
    cluster.kill(behind).await;
    let ours = attestation(10, 1);
    cluster::claim_one(&leader, &ours).await.unwrap();
    cluster::durably_bound(&cluster.log(unfit.get()), &ours).await;
    cluster.log(unfit.get()).leadership().set_campaigns(false);
    let gone = leader.replica();
    drop(leader);
    cluster.kill(gone).await;
    // Wait before starting the lagging replica. A follower that sees the leader's process exit campaigns briefly even if
    // campaigning is disabled.
    cluster::until(|| cluster.log(unfit.get()).leadership().time_since_leader_contact() > Some(SECOND)).await;
    cluster.start(behind).await.unwrap();
    assert_eq!(cluster.leader().await.replica(), unfit);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leader_resumes_granting_after_a_failed_transfer_to_a_dead_replica() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let dead = cluster.ids().into_iter().find(|id| *id != leader.replica()).unwrap();
    cluster.kill(dead).await;
    // The third replica votes but does not campaign. Only the old leader, which is blocked by its failed transfer, can start a
    // new term.
    let (mut leader, mut tries) = (leader, 0..20);
    let refused = loop {
        cluster.logs().iter().for_each(|log| log.leadership().set_campaigns(log.replica() == leader.replica()));
        match leader.leadership().hand_over(dead).await {
            // Retry if the third replica took over. It campaigns briefly, even with campaigning disabled, after a candidate with
            // a shorter log requests its vote. This happens during cluster creation.
            Ok(_) if tries.next().is_some() => leader = cluster.leader().await,
            answer => break answer,
        }
    };
    assert_matches!(refused, Err(HandOverError::Refused(HandOverRefusal::NotTaken { to, .. })) if to == dead);
    let said = refused.unwrap_err().to_string();
    assert!(said.ends_with(&format!("replica {} leads", leader.replica())) || said.ends_with("no leader is known"), "{said}");
    let next = cluster.leader().await;
    assert_eq!(next.replica(), leader.replica());
    cluster::claim_one(&next, &attestation(10, 1)).await.unwrap();
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn claims_in_flight_during_a_leadership_transfer_return_promptly_and_can_be_retried() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let to = cluster.ids().into_iter().find(|id| *id != leader.replica()).unwrap();
    let claims: Vec<_> = (10..40)
        .map(|slot| {
            let log = leader.clone();
            tokio::spawn(async move {
                let started = Instant::now();
                // The deadline is far away, so that the test shows that the change of leader ends the wait.
                let outcome = log.claim(vec![request(&attestation(slot, 1))], started + SECOND * 60).await;
                (slot, outcome.map(|mut answers| answers.remove(0).unwrap()), started.elapsed())
            })
        })
        .collect();
    leader.leadership().hand_over(to).await.unwrap();
    let successor = cluster.leader().await;
    let mut counts = [0; 3];
    for claim in claims {
        let (slot, outcome, took) = claim.await.unwrap();
        assert!(took < SECOND * 5, "slot {slot}: {took:?}");
        match outcome {
            Ok(_) => counts[0] += 1,
            Err(ClaimError::NotLeader { .. }) => counts[1] += 1,
            Err(ClaimError::Unknown { .. }) => counts[2] += 1,
            Err(other) => panic!("slot {slot}: {other}"),
        }
        cluster::claim_one(&successor, &attestation(slot, 1)).await.unwrap();
    }
    println!("{} granted before, {} moved, {} unknown", counts[0], counts[1], counts[2]);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_killed_leader_is_replaced_without_waiting_for_the_election_timeout() {
    let lease = SECOND * 20;
    let mut cluster = Cluster::created_with([Duration::from_millis(100), SECOND * 10, lease]).await;
    let leader = cluster.leader().await.replica();
    let died = Instant::now();
    cluster.kill(leader).await;
    let successor = cluster.leader().await;
    let took = died.elapsed();
    println!("{} ms from the leader's death to its successor's first act", took.as_millis());
    assert!(took < SECOND * 10, "nobody waited for a timer: {took:?}");
    cluster::claim_one(&successor, &attestation(10, 1)).await.unwrap();
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_follower_that_cannot_lead_yet_votes_for_a_killed_leaders_successor_without_waiting() {
    let mut cluster = Cluster::created_with([Duration::from_millis(100), SECOND * 20, SECOND * 21]).await;
    let leader = cluster.leader().await.replica();
    let starting = cluster.ids().into_iter().find(|id| *id != leader).unwrap();
    cluster.log(starting.get()).inner.shared.recovery.defer_campaigns();
    let died = Instant::now();
    cluster.kill(leader).await;
    assert_ne!(cluster.leader().await.replica(), starting);
    assert!(died.elapsed() < SECOND * 15, "the successor waited for the lease: {:?}", died.elapsed());
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_killed_leaders_first_append_that_arrives_late_does_not_delay_its_replacement() {
    let mut cluster = Cluster::created_with([Duration::from_millis(100), SECOND * 20, SECOND * 21]).await;
    let leader = cluster.leader().await.replica();
    let raft = cluster.log(leader.get()).inner.raft.clone();
    let RaftMetrics { id, current_term, .. } = raft.metrics().borrow_watched().clone();
    let followers: Vec<_> = cluster.logs().into_iter().filter(|log| log.replica() != leader).collect();
    // The followers notice the exit, but do not campaign before the append has arrived.
    followers.iter().for_each(|log| log.inner.shared.recovery.defer_campaigns());
    // The leader is elected once more, and dies before any follower has heard of the result.
    raft.shutdown().await.unwrap();
    drop(raft);
    for follower in &followers {
        let request = VoteRequest::new(Vote::new(current_term + 1, id), Some(log_id(current_term, 1_000)));
        assert!(vote_despite_lease(&follower.inner.raft, request).await.unwrap().vote_granted);
        cluster::until(|| follower.view().term.get() > current_term).await;
    }
    let (died, vote) = (Instant::now(), Vote::new_committed(current_term + 1, id));
    cluster.kill(leader).await;
    cluster::until(|| followers.iter().all(|log| log.inner.shared.ended_lease.borrow().is_some())).await;
    for follower in &followers {
        let append = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        follower.inner.raft.append_entries(append).await.unwrap().unwrap();
    }
    followers.iter().for_each(|log| log.leadership().set_campaigns(true));
    cluster.leader().await;
    assert!(died.elapsed() < SECOND * 15, "the followers waited for the lease: {:?}", died.elapsed());
    drop(followers);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn followers_that_cannot_lead_when_the_leader_is_killed_campaign_as_soon_as_they_can() {
    let mut cluster = Cluster::created_with([Duration::from_millis(100), SECOND * 20, SECOND * 21]).await;
    let leader = cluster.leader().await.replica();
    let followers: Vec<_> = cluster.logs().into_iter().filter(|log| log.replica() != leader).collect();
    followers.iter().for_each(|log| log.inner.shared.recovery.defer_campaigns());
    let died = Instant::now();
    cluster.kill(leader).await;
    // This outlasts the quick rounds of pre-votes and the first slow round.
    cluster::until(|| died.elapsed() > SECOND * 2).await;
    followers.iter().for_each(|log| log.leadership().set_campaigns(true));
    cluster.leader().await;
    assert!(died.elapsed() < SECOND * 15, "the followers waited for the election timeout: {:?}", died.elapsed());
    drop(followers);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_suspected_exit_of_a_live_leader_causes_no_election() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let term = leader.view().term;
    for log in cluster.logs() {
        for _ in 0..5 {
            LeaderExitDetector { leadership: log.inner.leadership.clone(), stop: log.inner.stop.clone() }
                .check_member(leader.view().raft_id)
                .await;
        }
    }
    // Keep claiming for a second, which is longer than eight rounds of pre-votes including all their staggered delays.
    let looked = Instant::now();
    for slot in 10.. {
        cluster::claim_one(&leader, &attestation(slot, 1)).await.unwrap();
        if looked.elapsed() > SECOND {
            break;
        }
    }
    assert_eq!(leader.view().term, term);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leader_with_a_stalled_disk_sync_refuses_claims_and_gives_up_leadership() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    // Simulate a disk sync that starts and never returns. Replace it with a new stalled sync periodically, before the stall would
    // end the process.
    let clock = leader.leadership().inner.sync_clock.clone();
    let mut hanging = None;
    let mut hang = || {
        if clock.age().is_none_or(|age| age > 5 * SECOND) {
            drop(hanging.replace(clock.begin()));
        }
    };
    let others = |log: &crate::SigningLog| log.replica() != leader.replica();
    let acts = |log: &crate::SigningLog| log.role().borrow().active_term().is_some();
    // Block the hand-over for now, so that the stalled disk is the only reason why the leader refuses to grant.
    let leadership = leader.leadership();
    let turn = leadership.turn.lock().await;
    cluster::until(|| {
        hang();
        *leadership.inner.stalled.borrow() && !acts(&leader)
    })
    .await;
    assert!(leader.leadership().time_since_leader_contact().is_none(), "it leads");
    hang();
    let refused = leader.claim(vec![request(&attestation(10, 1))], Instant::now() + SECOND).await;
    assert_matches!(refused, Err(ClaimError::NotLeader { .. }));
    drop(turn);
    cluster::until(|| {
        hang();
        cluster.logs().iter().any(|log| others(log) && acts(log))
    })
    .await;
    let refused = leader.claim(vec![request(&attestation(10, 1))], Instant::now() + SECOND).await;
    assert_matches!(refused, Err(ClaimError::NotLeader { .. }));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_best_successor_is_the_highest_ranked_voter_that_responds() {
    let mut cluster = Cluster::created().await;
    let [first, second, third] = cluster.ids().try_into().unwrap();
    let log = cluster.log(first.get());
    for (preferred, other) in [(second, third), (third, second)] {
        log.leadership().set_ranking(vec![[preferred].into(), [other].into()]);
        cluster::until(|| log.leadership().best_successor() == Some(preferred)).await;
    }
    cluster.kill(third).await;
    cluster::until(|| log.leadership().best_successor() == Some(second)).await;
    cluster.kill_all().await;
}
