//! Tests of membership changes on real replicas while claims continue.

use std::assert_matches;
use std::sync::atomic::{AtomicBool, Ordering};

use ollin_link::{Lane, MAX_ENVELOPE_BYTES, Service};

use super::cluster::new_attestations;
use super::*;
use crate::LinkError;
use crate::log_error::MemberError;
use crate::membership::{MemberKind, MemberRefusal, MemberRequest};
use crate::primitives::checksummed;
use crate::primitives::incarnation::RaftId;
use crate::transport::admission::CertificateReport;
use crate::transport::{FrameRefusal, FrameRequest, TransportCallError};
use ollin_link::{Encoded, ServiceId};

const WAIT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

fn name(number: u64) -> ReplicaId {
    ReplicaId::new(number)
}

impl Cluster {
    /// Creates a replica's certificate, adds the replica as a learner and starts it.
    pub(super) async fn add(&mut self, id: u64, kind: MemberKind) -> SigningLog {
        let order = self.add_request(id, kind);
        // A busy machine can cause an election meanwhile. The request is safe to repeat.
        let (asked, changed) = cluster::eventually("a new learner", async || {
            // Prefer to send the request to a follower that is not a witness, so that forwarding to the leader is tested too.
            let leader = self.leader().await;
            let other = self.logs().into_iter().find(|log| log.replica() != leader.replica() && !is_witness(log));
            let asked = other.unwrap_or(leader);
            match asked.change_members(order.clone()).await {
                Err(MemberError::NotLeader { .. } | MemberError::Unknown { .. }) => None,
                changed => Some((asked, changed.unwrap())),
            }
        })
        .await;
        assert!(asked.view().applied.is_some_and(|applied| applied.get() >= changed.index), "whoever asked here sees it");
        let started = self.start(name(id)).await.unwrap();
        cluster::until(|| started.view().phase == SetupPhase::Open).await;
        started
    }

    pub(super) fn add_request(&mut self, id: u64, kind: MemberKind) -> MemberRequest {
        let new = self.prepare_replica(id, kind);
        let file = ClusterFile::load(&self.config(id).cluster_directory.join("cluster.json")).unwrap();
        let mut fingerprint = [0; 32];
        hex::decode_to_slice(&file.replica(name(id)).unwrap().fingerprint, &mut fingerprint).unwrap();
        MemberRequest::Add { replica: name(id), address: new.address, fingerprint, kind }
    }

    pub(super) async fn change(&self, order: MemberRequest) -> MemberChanged {
        cluster::eventually(&format!("{order:?}"), async || {
            match self.leader().await.change_members(order.clone()).await {
                Ok(changed) => Some(changed),
                // These refusals are temporary, so retry.
                Err(
                    MemberError::Refused(
                        MemberRefusal::Lags { .. }
                        | MemberRefusal::Recent { .. }
                        | MemberRefusal::UnderWay
                        // Under load, a follower may lag or answer the leader's probe too late.
                        | MemberRefusal::QuorumLost { .. },
                    )
                    // An election can happen on a slow machine, and the request is safe to repeat.
                    | MemberError::NotLeader { .. }
                    | MemberError::Unknown { .. },
                ) => None,
                Err(error) => panic!("{order:?}: {error}"),
            }
        })
        .await
    }

    /// Makes replica `id` the leader. Retries, because an election can interfere on a slow machine.
    async fn hand_to(&self, id: u64) {
        cluster::eventually(&format!("replica {id} leads"), async || {
            let leads = || self.log(id).role().borrow().active_term().map(|_| ());
            if leads().is_none() {
                let _not_taken = self.leader().await.leadership().hand_over(name(id)).await;
            }
            leads()
        })
        .await;
    }
}

fn is_witness(log: &SigningLog) -> bool {
    log.view().members.iter().any(|member| member.id == log.replica() && member.kind == MemberKind::Witness)
}

fn voters(log: &SigningLog) -> Vec<u64> {
    log.view().members.iter().filter(|member| member.voter).map(|member| member.raft_id.get()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn members_are_added_promoted_demoted_removed_and_replaced_under_load() {
    let mut cluster = Cluster::created().await;
    let stop = std::sync::Arc::new(AtomicBool::new(false));
    let load = tokio::spawn(new_attestations(cluster.logs(), std::sync::Arc::clone(&stop)));

    let fourth = cluster.add(4, MemberKind::Full).await;
    let id = fourth.view().raft_id;
    assert!(id > RaftId::new(3) && fourth.replica() == name(4), "{id}");
    assert_eq!(voters(&cluster.leader().await), [1, 2, 3]);
    cluster.change(MemberRequest::Promote { replica: name(4) }).await;
    assert_eq!(voters(&cluster.leader().await), [1, 2, 3, id.get()]);
    let again = cluster.change(MemberRequest::Promote { replica: name(4) }).await;
    assert!(again.already && again.raft_id == id, "{again:?}");
    cluster.change(MemberRequest::Demote { replica: name(4) }).await;
    assert_eq!(voters(&cluster.leader().await), [1, 2, 3]);
    cluster.change(MemberRequest::Remove { replica: name(4) }).await;
    let again = cluster.change(MemberRequest::Remove { replica: name(4) }).await;
    assert!(again.already && again.raft_id == id && again.voters.len() == 3, "{again:?}");
    // The removed replica learns of its removal from the members that it contacts, and halts permanently.
    cluster::until(|| fourth.view().halted.is_some_and(|reason| reason.contains("replica 4 was removed"))).await;
    let term = cluster.leader().await.view().term;
    drop(fourth);
    cluster.stop(name(4)).await;
    let again = cluster.start(name(4)).await.unwrap();
    cluster::until(|| again.view().halted.is_some_and(|reason| reason.contains("replica 4 was removed"))).await;
    drop(again);
    cluster.stop(name(4)).await;

    let leader = cluster.leader().await.replica();
    let old = cluster.ids().into_iter().find(|id| *id != leader && *id != name(4)).unwrap();
    let fifth = cluster.add(5, MemberKind::Full).await;
    assert!(fifth.view().raft_id > id, "ids only rise");
    let changed = cluster.change(MemberRequest::Replace { old, new: name(5) }).await;
    assert!(changed.voters.contains(&name(5)) && !changed.voters.contains(&old) && changed.voters.len() == 3);
    let retired = cluster.log(old.get());
    cluster::until(|| retired.view().halted.is_some()).await;
    assert_eq!(cluster.leader().await.view().term, term, "nobody campaigned through all that");

    stop.store(true, Ordering::Release);
    let granted = load.await.unwrap();
    println!("{granted} claims were granted meanwhile");
    assert!(granted > 0);
    drop((fifth, retired));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_change_of_the_members_is_no_longer_under_way_once_it_has_returned() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    for id in 4..24 {
        for order in [cluster.add_request(id, MemberKind::Full), MemberRequest::Remove { replica: name(id) }] {
            let changed = leader.change_members(order).await.unwrap();
            let (context, set_by) = leader.membership_context();
            assert_eq!((context.committed, set_by.map(|entry| entry.index)), (true, Some(changed.index)));
        }
    }
    drop(leader);
    cluster.kill_all().await;
}

/// Checks that the leader refuses to remove a voter right after another voter has died, although the dead voter's last message is
/// still recent. Without the dead voter, the change could be neither committed nor undone.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn removing_or_demoting_a_voter_is_refused_right_after_another_voter_dies() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let mut others = cluster.ids().into_iter().filter(|id| *id != leader.replica());
    let (dead, other) = (others.next().unwrap(), others.next().unwrap());
    cluster.kill(dead).await;
    for order in [MemberRequest::Demote { replica: other }, MemberRequest::Remove { replica: other }] {
        let refused = leader.change_members(order).await;
        assert_matches!(refused, Err(MemberError::Refused(MemberRefusal::QuorumLost { needed: 2, .. })));
        let said = refused.unwrap_err().to_string();
        assert!(said.contains(&format!("must be up to date, but only replica {} is:", leader.replica())), "{said}");
    }
    cluster::claim_one(&leader, &cluster::attestation(10, 1)).await.unwrap();
    drop(leader);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_catches_up_from_a_leader_that_its_own_log_does_not_list_yet() {
    let mut cluster = Cluster::created().await;
    let fourth = cluster.add(4, MemberKind::Full).await;
    cluster.change(MemberRequest::Promote { replica: name(4) }).await;
    cluster.hand_to(4).await;
    // The log still starts with the membership of 1, 2 and 3, so replica 5 must accept it from leader 4, which that membership
    // does not list. Replica 3 is down while 5 joins, and must then accept 5 as leader.
    let down = name(3);
    cluster.stop(down).await;
    let fifth = cluster.add(5, MemberKind::Full).await;
    cluster.change(MemberRequest::Promote { replica: name(5) }).await;
    cluster.hand_to(5).await;
    let ours = attestation(10, 1);
    cluster::claim_one(&cluster.leader().await, &ours).await.unwrap();
    let back = cluster.start(down).await.unwrap();
    cluster::until(|| back.bound(&duty_of(&ours)).is_some()).await;
    drop((fourth, fifth, back));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_wiped_replica_rejoins_under_a_new_raft_id_and_its_old_id_is_retired() {
    let mut cluster = Cluster::created().await;
    let (ours, other) = (attestation(10, 1), attestation(10, 2));
    let leader = cluster.leader().await;
    cluster::claim_one(&leader, &ours).await.unwrap();
    let victim = cluster.ids().into_iter().find(|id| *id != leader.replica()).unwrap();
    let renew = MemberRequest::Renew { replica: victim };
    let refused = leader.change_members(renew.clone()).await;
    assert_matches!(refused, Err(MemberError::Refused(MemberRefusal::Alive { .. })));
    cluster.stop(victim).await;
    cluster.wipe(victim);
    let emptied = cluster.start(victim).await.unwrap();
    assert!(emptied.view().halted.unwrap().contains(&format!("ollin cluster heal {victim}")));
    let changed = cluster.change(renew).await;
    // The wiped replica detects by itself that a new Raft id was reserved for it.
    let mut admitted = emptied.admitted();
    tokio::time::timeout(WAIT_TIMEOUT, admitted.wait_for(|admitted| *admitted)).await.unwrap().unwrap();
    assert!(emptied.role().has_changed().is_ok(), "whoever watches a halted replica waits on");
    drop((emptied, admitted));
    cluster.stop(victim).await;
    let healed = cluster.start(victim).await.unwrap();
    assert_eq!((healed.view().raft_id, healed.replica()), (changed.raft_id, victim));
    cluster.change(MemberRequest::Promote { replica: victim }).await;
    cluster::until(|| voters(&leader).contains(&changed.raft_id.get()) && !voters(&leader).contains(&victim.get())).await;
    cluster::until(|| healed.bound(&duty_of(&ours)).is_some()).await;
    assert_matches!(cluster::claim_one(&leader, &other).await, Err(Refusal::Conflict { .. }));

    // The certificate now maps to the replica's new Raft id, and its old id is retired.
    let certificate_report = CertificateReport::of(
        leader.inner.shared.me.cluster,
        &leader.inner.state.read(),
        true,
        &healed.inner.shared.members()[&changed.raft_id].fingerprint,
    );
    assert_eq!(
        certificate_report.certificate_status,
        crate::transport::admission::CertificateStatus::Member { id: changed.raft_id, open: false }
    );
    assert_eq!(leader.inner.state.read().roster().retirement(RaftId::new(victim.get())).unwrap().replica, victim);
    // If the store is wiped a second time, it must not take the same Raft id again.
    drop(healed);
    cluster.stop(victim).await;
    cluster.wipe(victim);
    let emptied = cluster.start(victim).await.unwrap();
    let halted = emptied.view().halted.unwrap();
    assert!(halted.contains(&changed.raft_id.to_string()), "{halted}");
    drop((emptied, leader));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_wiped_replica_that_starts_first_halts_when_the_other_replicas_start() {
    let mut cluster = Cluster::created_with(QUICK_TIMERS).await;
    let leader = cluster.leader().await.replica();
    let victim = cluster.ids().into_iter().find(|id| *id != leader).unwrap();
    let ids = cluster.ids();
    for id in &ids {
        cluster.stop(*id).await;
    }
    cluster.wipe(victim);
    let emptied = cluster.start(victim).await.unwrap();
    assert_eq!(emptied.view().halted, None, "nobody is there to tell it that there is a cluster");
    for id in ids.into_iter().filter(|id| *id != victim) {
        cluster.start(id).await.unwrap();
    }
    cluster::until(|| emptied.view().halted.is_some_and(|reason| reason.contains("is empty"))).await;
    assert_eq!(emptied.view().last_log, None, "it acknowledged nothing in between");
    let claim =
        async || cluster.leader().await.claim(vec![request(&attestation(10, 1))], Instant::now() + WAIT_TIMEOUT).await.ok();
    cluster::eventually("a claim", claim).await.remove(0).unwrap();
    drop(emptied);
    cluster.kill_all().await;
}

/// Checks that a witness can win an election and pass on its log (safety rule R11). One full voter and the witness commit entries
/// while a second full voter lags, and then the first dies. Only the witness has the whole log, so it becomes leader, sends its
/// snapshot to the lagging voter and hands over.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_witness_brings_the_last_full_voter_up_to_date_and_hands_over_to_it() {
    let mut cluster = Cluster::created().await;
    cluster.add(4, MemberKind::Witness).await;
    let first = cluster.leader().await.replica();
    let mut others = cluster.ids().into_iter().filter(|id| ![first, name(4)].contains(id));
    let (old, lagging) = (others.next().unwrap(), others.next().unwrap());
    cluster.change(MemberRequest::Replace { old, new: name(4) }).await;
    cluster.stop(old).await;
    cluster.kill(lagging).await;
    let held = cluster.log(first.get()).view().last_log;
    // Write more entries than the snapshot interval, so that the lagging replica needs a snapshot.
    for slot in 100..160 {
        cluster::claim_one(&cluster.leader().await, &attestation(slot, 1)).await.unwrap();
    }
    assert!(cluster.log(first.get()).view().last_log > held, "the lagging one lacks what was claimed since");
    cluster.kill(first).await;
    let lagging = cluster.start(lagging).await.unwrap();
    let successor = cluster.leader().await;
    assert_eq!(successor.replica(), lagging.replica());
    let refused = cluster::claim_one(&successor, &attestation(159, 2)).await;
    assert_matches!(refused, Err(Refusal::Conflict { .. }));
    drop((lagging, successor));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_link_service_for_full_members_refuses_witnesses_and_oversized_requests() {
    let mut cluster = Cluster::created().await;
    let witness = cluster.add(4, MemberKind::Witness).await;
    let leader = cluster.leader().await;
    let full = cluster.logs().into_iter().find(|log| ![leader.replica(), name(4)].contains(&log.replica())).unwrap();
    let service = Service::<Encoded, Encoded>::new(ServiceId::Pool);
    let ask = async |from: &SigningLog, bytes: &[u8]| {
        let request = Encoded(bytes.to_vec().into());
        from.link(service).0.ask(leader.replica(), &request, SECOND * 30).await.ok()
    };
    assert_eq!(ask(&full, b"body").await, None, "nobody serves it yet");
    let (link, inbox) = leader.link(service);
    tokio::spawn(inbox.serve(|_, request| Some(request)));
    assert_eq!(ask(&full, b"body").await, Some(Encoded("body".into())));
    assert_eq!(ask(&full, &vec![0; MAX_ENVELOPE_BYTES]).await, None);
    assert_eq!(ask(&witness, b"body").await, None);
    assert!(!link.replicas().contains(&name(4)));
    drop((witness, leader, full, link));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_services_2_to_4_are_asked_in_envelopes_and_still_answer_the_frames_of_release_0_9_0() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let follower = cluster.logs().into_iter().find(|log| log.replica() != leader.replica()).unwrap();
    // Each service's number, and the first byte of its request and its response inside a frame.
    for (id, request, response) in
        [(ServiceId::HealthReports, 7, 7), (ServiceId::LeaderChanges, 8, 8), (ServiceId::Drafts, 16, 15)]
    {
        let service = Service::<Encoded, Encoded>::new(id);
        let (link, _) = follower.link(service);
        let message = Encoded(vec![1, 200].into());
        assert_matches!(link.ask(leader.replica(), &message, WAIT_TIMEOUT).await, Err(LinkError::NotServing));
        // A frame could not carry a response of version 2.
        let answer = |_, request: Encoded| Some(if request.0 == [1, 0, 200][..] { request } else { Encoded(vec![2].into()) });
        tokio::spawn(leader.link(service).1.serve(answer));
        assert_eq!(link.ask(leader.replica(), &message, WAIT_TIMEOUT).await.unwrap().0, [2][..]);

        let inline = checksummed::from_bytes(&[request, 0, 200]).unwrap();
        let answer = follower.inner.client.call(RaftId::new(leader.replica().get()), Lane::Heartbeat, inline, WAIT_TIMEOUT).await;
        assert_eq!(checksummed::to_bytes(&answer.unwrap()), [response, 0, 200]);
    }
    drop((leader, follower));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_witness_counts_towards_the_quorum_but_never_grants_a_claim() {
    let mut cluster = Cluster::created().await;
    let witness = cluster.add(4, MemberKind::Witness).await;
    let leader = cluster.leader().await;
    let old = cluster.ids().into_iter().find(|id| *id != leader.replica() && *id != name(4)).unwrap();
    cluster.change(MemberRequest::Replace { old, new: name(4) }).await;
    cluster.stop(old).await;
    let (ours, other) = (attestation(10, 1), attestation(10, 2));
    cluster::claim_one(&leader, &ours).await.unwrap();
    // One of the two full voters dies. The other full voter must become the active leader, even if the witness is elected first.
    let role = witness.role();
    let dead = leader.replica();
    drop(leader);
    cluster.kill(dead).await;
    let successor = cluster.leader().await;
    assert!(![dead, old, name(4)].contains(&successor.replica()));
    assert_matches!(cluster::claim_one(&successor, &other).await, Err(Refusal::Conflict { .. }));
    cluster::claim_one(&successor, &ours).await.unwrap();
    let refused = successor.leadership().hand_over(name(4)).await;
    assert_matches!(refused, Err(crate::HandOverError::Refused(crate::HandOverRefusal::Witness { .. })));
    // If the witness is forced to become leader, it hands over and grants nothing.
    for round in 0..3 {
        let term = successor.view().term.get();
        successor.inner.raft.trigger().transfer_leader(witness.view().raft_id).await.unwrap();
        cluster::until(|| witness.view().term.get() > term).await;
        let refused = witness.claim(vec![request(&attestation(20, round))], Instant::now() + SECOND).await;
        let is_refused =
            matches!(refused, Err(ClaimError::NotLeader { .. } | ClaimError::Refused(ClaimRejection::TooEarly { .. })));
        assert!(is_refused, "the witness acted: {refused:?}");
        cluster::until(|| successor.role().borrow().active_term().is_some_and(|active| active.get() >= term + 2)).await;
    }
    assert_eq!(*role.borrow(), Role::Standby);
    assert!(!role.has_changed().unwrap_or(false), "the witness acted for a moment");
    // The leader refuses requests that a witness forwards (safety rule R24).
    let to = successor.inner.shared.me.raft_id;
    let refused = witness.inner.client.call(to, Lane::Heartbeat, FrameRequest::Upgrade, SECOND * 5).await;
    assert_matches!(refused, Err(TransportCallError::Refused { refused: FrameRefusal::NotPermitted { .. }, .. }));
    // A second witness is refused, because two witnesses would be a majority of the three voters.
    let third = cluster.add(6, MemberKind::Witness).await;
    let refused = cluster.leader().await.change_members(MemberRequest::Replace { old: dead, new: name(6) }).await;
    assert_matches!(refused, Err(MemberError::Refused(MemberRefusal::Witnesses { .. } | MemberRefusal::Lags { .. })));
    drop((witness, successor, third));
    cluster.kill_all().await;
}
