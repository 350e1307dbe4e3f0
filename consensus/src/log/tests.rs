//! Tests that run whole clusters in one process, with real TLS on the loopback interface and real stores in temporary
//! directories.

mod accounted;
pub(crate) mod cluster;
mod drop_in;
mod evidence;
mod intruder;
mod latency;
mod leadership;
mod members;
mod offline;
mod publishing;
mod recovery;
mod rollups;
mod signature;
mod slow_disk;
mod survivor;
mod upgrade;
mod votes;

use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Instant;

use ollin_guard::{Refusal, SetupPhase};
use ollin_protocol::units::Slot;

use super::*;
use crate::membership::MemberChanged;
use crate::store::directory::DirectoryError;
use cluster::{Cluster, FLOOR, QUICK_TIMERS, SECOND, attestation, bundle, duty_of, last_index, request};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_bound_duty_is_granted_again_for_the_same_root_and_refused_for_another() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let (ours, other) = (attestation(10, 1), attestation(10, 2));
    for _ in 0..2 {
        let grant = cluster::claim_one(&leader, &ours).await.unwrap();
        assert_eq!((grant.duty(), grant.root()), (&duty_of(&ours), &ours.signing_root()));
        assert_eq!(**grant.payload(), ours);
    }
    let conflict = Refusal::Conflict {
        duty: duty_of(&ours),
        bound: ours.signing_root(),
        requested: other.signing_root(),
        payload: Some(ours.encode()),
    };
    assert_eq!(cluster::claim_one(&leader, &other).await, Err(conflict));
    let below = attestation(FLOOR, 1);
    assert_matches!(cluster::claim_one(&leader, &below).await, Err(Refusal::BelowFloor { .. }));

    for replica in cluster.logs() {
        cluster::until(|| replica.bound(&duty_of(&ours)).is_some_and(|bound| bound.root == ours.signing_root())).await;
        assert_eq!(replica.duties_in_slot(Slot::new(10)).len(), 1);
        let view = replica.view();
        assert_eq!((view.phase, view.floor, view.members.len()), (SetupPhase::Open, Some(Slot::new(FLOOR)), 3));
        if replica.replica() != leader.replica() {
            let refused = replica.claim(vec![request(&ours)], Instant::now() + SECOND).await;
            assert_matches!(refused, Err(ClaimError::NotLeader { .. }));
        }
    }
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn many_duties_and_payloads_are_claimed_in_one_entry() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let before = last_index(&leader);
    let batch = ClaimRequest { duties: cluster::duties_of_all(&attestation(10, 1)), payload: attestation(10, 1) };
    let answers = leader.claim(vec![batch, request(&bundle(10))], Instant::now() + SECOND * 5).await.unwrap();
    assert_eq!(answers.len(), 3);
    assert!(answers.iter().all(Result::is_ok));
    assert_eq!(last_index(&leader), before + 1);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_cluster_refuses_new_claims_up_to_the_last_slot_of_an_imported_history() {
    let old = Cluster::created().await;
    let leader = old.leader().await;
    let signed = attestation(10, 1);
    cluster::claim_one(&leader, &signed).await.unwrap();
    let deadline = || Instant::now() + SECOND * 5;
    let attesters = cluster::binding().attesters;
    let attester = duty_of(&signed).attester;
    for attester in attesters.keys() {
        let early = leader.release_attester(*attester, Slot::new(9), deadline()).await;
        assert_eq!(early.is_err(), *attester == duty_of(&signed).attester, "a duty is bound above");
        leader.release_attester(*attester, Slot::new(20), deadline()).await.ok();
    }
    let last = attestation(20, 1);
    cluster::claim_one(&leader, &last).await.unwrap();
    assert_matches!(cluster::claim_one(&leader, &attestation(21, 1)).await, Err(Refusal::Released { .. }));
    let file = Interchange::parse(leader.export(None).unwrap().to_json().as_bytes()).unwrap();
    assert_eq!(file.stop_line(), Slot::new(20));

    let new = Cluster::started().await;
    let first = new.log(1);
    first.import_duties(cluster::binding(), &file, &BTreeSet::new()).await.unwrap();
    first.set_slot_horizon(Slot::new(1000));
    let sealed = cluster::claim_one(&new.leader().await, &attestation(30, 1)).await;
    assert_eq!(sealed, Err(Refusal::Sealed), "an import opens nothing");
    let again = first.import_duties(cluster::binding(), &file, &BTreeSet::new()).await;
    assert_matches!(again, Err(CreateError::Command(CommandError::Refused(_))), "an import is taken once");
    first.create_cluster(cluster::binding(), Slot::new(FLOOR)).await.unwrap();
    let leader = new.leader().await;
    assert_eq!(leader.view().floor, Some(Slot::new(20)), "the opening cannot lower the stop line");
    for slot in 1..=20 {
        let refused = cluster::claim_one(&leader, &attestation(slot, 7)).await;
        assert_matches!(refused, Err(Refusal::BelowFloor { .. } | Refusal::Conflict { .. }), "slot {slot}");
    }
    cluster::claim_one(&leader, &attestation(21, 7)).await.unwrap();
    let late = leader.import_duties(cluster::binding(), &file, &BTreeSet::new()).await;
    assert_matches!(late, Err(CreateError::Exists { .. }), "and never into an open log");
    // An attester that is added later has its own floor, and one that is bound already keeps its own.
    while upgrade::upgrade(&new).await.unwrap().version < crate::RulesVersion::ASSUMED {}
    let newcomer = alloy_primitives::Address::repeat_byte(0xa9);
    let added = leader.add_attesters(&[newcomer, attester].into(), Usage::Native, Slot::new(40), deadline()).await;
    assert_eq!(added.unwrap(), [newcomer].into());
    for (slot, granted) in [(40, false), (41, true)] {
        let payload = attestation(slot, 1);
        let duties = vec![Duty { attester: newcomer, ..duty_of(&payload) }];
        let answers = leader.claim(vec![ClaimRequest { duties, payload }], deadline()).await.unwrap();
        assert_eq!(answers[0].is_ok(), granted, "slot {slot}: {answers:?}");
    }
    // All replicas reach the same audit head.
    for log in new.logs() {
        cluster::until(|| log.audit_head() == leader.audit_head()).await;
    }
    old.kill_all().await;
    new.kill_all().await;
}

/// Checks that a cluster creation that was interrupted by a reboot of the machines continues only after the roll call. Without
/// the roll call, the creating replica would vote for itself in a term in which it may already have voted.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn cluster_creation_resumed_after_a_reboot_waits_for_the_other_replicas() {
    let mut cluster = Cluster::started_with(QUICK_TIMERS).await;
    let first = cluster.log(1);
    first.bind(cluster::binding(), Instant::now() + SECOND * 20).await.unwrap();
    for log in cluster.logs() {
        cluster::until(|| log.view().phase == SetupPhase::Bound).await;
    }
    drop(first);
    for replica in cluster.ids() {
        cluster.kill(replica).await;
        cluster.forget_anchor(replica);
    }
    let first = cluster.start(ReplicaId::new(1)).await.unwrap();
    // The reboot makes the cluster close slots, and the leader needs a horizon for that.
    first.set_slot_horizon(Slot::new(5));
    let before = first.inner.shared.recovery.durable_state().term();
    let creation = first.create_cluster(cluster::binding(), Slot::new(FLOOR));
    let waited = tokio::time::timeout(SECOND, creation).await;
    assert!(waited.is_err(), "two others have not answered: {waited:?}");
    assert_eq!(first.inner.shared.recovery.durable_state().term(), before, "it has voted");
    for other in [2, 3] {
        cluster.start(ReplicaId::new(other)).await.unwrap();
    }
    first.create_cluster(cluster::binding(), Slot::new(FLOOR)).await.unwrap();
    drop(first);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn cluster_creation_completes_despite_repeated_elections() {
    let old = Cluster::created().await;
    let deadline = Instant::now() + SECOND * 5;
    for attester in cluster::binding().attesters.keys() {
        old.leader().await.release_attester(*attester, Slot::new(20), deadline).await.unwrap();
    }
    let file = Interchange::parse(old.leader().await.export(None).unwrap().to_json().as_bytes()).unwrap();
    old.kill_all().await;

    let new = Cluster::started_with(QUICK_TIMERS).await;
    let (first, rival) = (new.log(1), new.log(3));
    let creation = async {
        first.import_duties(cluster::binding(), &file, &BTreeSet::new()).await.unwrap();
        first.create_cluster(cluster::binding(), Slot::new(30)).await.unwrap();
    };
    // Force an election whenever the creating replica becomes active and may have proposed a step. Wait slightly longer each
    // time, to interrupt it at different points.
    let rivalry = async {
        let mut role = first.inner.role.clone();
        cluster::until(|| role.borrow().active_term().is_some()).await;
        for wait in 0..12 {
            let acts =
                tokio::time::timeout(SECOND, role.wait_for(|role| matches!(role, crate::primitives::role::Role::Active { .. })));
            if !matches!(acts.await, Ok(Ok(_))) {
                return;
            }
            tokio::time::sleep(SECOND / 1000 * wait).await;
            rival.inner.raft.trigger().elect(false).await.unwrap();
        }
    };
    tokio::join!(creation, rivalry);
    for log in new.logs() {
        cluster::until(|| log.view().phase == SetupPhase::Open).await;
        assert_eq!(log.view().floor, Some(Slot::new(30)));
    }
    cluster::until(|| rival.view().term.get() > 1).await;
    new.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_import_of_the_maximum_number_of_duties_reaches_every_replica() {
    use ollin_guard::limit::{MAX_CLAIMS, MAX_IMPORTED_DUTIES};
    use ollin_guard::{Claim, DutyKind, Guard, GuardCommand};
    use ollin_protocol::units::{BlockIndex, SigningRoot};

    let attesters = cluster::binding().attesters;
    let mut guard = Guard::new();
    guard.apply(&GuardCommand::Bind(cluster::binding()));
    guard.apply(&GuardCommand::Open { floor: Slot::new(FLOOR) });
    let claim = |index: u64| {
        let kind = DutyKind::BlockProposal { index: BlockIndex::new(index) };
        let duties = attesters.keys().map(|attester| Duty { slot: Slot::new(10), kind, attester: *attester }).collect();
        let root = SigningRoot::new(alloy_primitives::B256::left_padding_from(&index.to_be_bytes()));
        Claim::native(duties, root, vec![1])
    };
    let indices: Vec<u64> = (0..).take(MAX_IMPORTED_DUTIES / attesters.len()).collect();
    for indices in indices.chunks(MAX_CLAIMS) {
        guard.apply(&GuardCommand::Claim(indices.iter().map(|index| claim(*index)).collect()));
    }
    let file = Interchange::of(&guard, None).unwrap();
    assert_eq!(file.duties().len(), MAX_IMPORTED_DUTIES);

    let cluster = Cluster::started().await;
    let accepted = BTreeSet::from([ollin_guard::interchange::ImportRisk::Unreleased]);
    cluster.log(1).import_duties(cluster::binding(), &file, &accepted).await.unwrap();
    for log in cluster.logs() {
        cluster::until(|| log.view().phase == SetupPhase::Imported).await;
        assert_eq!(log.duties().len(), MAX_IMPORTED_DUTIES);
    }
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn attestations_of_five_hundred_attesters_are_claimed_in_one_log_entry() {
    let cluster = Cluster::started().await;
    let attesters: std::collections::BTreeSet<_> =
        (1_u64..=500).map(|number| alloy_primitives::Address::left_padding_from(&number.to_be_bytes())).collect();
    let binding = ollin_guard::Binding::native(31337, cluster::binding().rollup, attesters.clone());
    cluster.log(1).create_cluster(binding, Slot::new(FLOOR)).await.unwrap();
    let leader = cluster.leader().await;
    let payload = attestation(10, 1);
    let duties: Vec<Duty> = attesters.iter().map(|attester| Duty { attester: *attester, ..duty_of(&payload) }).collect();
    let before = last_index(&leader);
    let batch = ClaimRequest { duties: duties.clone(), payload: payload.clone() };
    let answers = leader.claim(vec![batch], Instant::now() + SECOND * 5).await.unwrap();
    let granted: Vec<Duty> = answers.into_iter().map(|answer| *answer.unwrap().duty()).collect();
    assert_eq!(granted, duties);
    assert_eq!(last_index(&leader), before + 1);
    let bytes = leader.inner.state.read().encode().len();
    assert!(bytes < 80_000, "{bytes} bytes of state: the payload is stored once");
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn after_the_leaders_death_its_successor_grants_the_same_root_and_no_other() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let (ours, other) = (attestation(10, 1), attestation(10, 2));
    cluster::claim_one(&leader, &ours).await.unwrap();
    let died = Instant::now();
    cluster.kill(leader.replica()).await;
    let successor = cluster.leader().await;
    assert_ne!(successor.replica(), leader.replica());
    assert_matches!(cluster::claim_one(&successor, &other).await, Err(Refusal::Conflict { .. }));
    let grant = cluster::claim_one(&successor, &ours).await.unwrap();
    println!("grant {} ms after the leader's death", died.elapsed().as_millis());
    assert_eq!(grant.root(), &ours.signing_root());
    let dead = leader.claim(vec![request(&ours)], Instant::now() + SECOND).await;
    assert_matches!(dead, Err(ClaimError::Halted { .. }));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leader_transfers_leadership_when_it_shuts_down() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let (replica, term) = (leader.replica(), leader.view().term);
    drop(leader);
    cluster.stop(replica).await;
    let successor = cluster.leader().await;
    assert_eq!(successor.view().term.get(), term.get() + 1, "one election, and nobody waited for a lease");
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn shutting_down_a_signing_log_frees_its_shared_state() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    cluster::claim_one(&leader, &attestation(10, 1)).await.unwrap();
    let (replica, inner) = (leader.replica(), Arc::downgrade(&leader.inner));
    // The client, the server and Raft's store hold references to these two values, so a leak in any of them shows here.
    let (state, chain) = (Arc::downgrade(&leader.inner.state), Arc::downgrade(&leader.inner.shared.chain));
    drop(leader);
    cluster.stop(replica).await;
    cluster::until(|| inner.strong_count() + state.strong_count() + chain.strong_count() == 0).await;
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn bound_duties_survive_a_restart_of_all_replicas() {
    let mut cluster = Cluster::created().await;
    let (ours, other) = (attestation(10, 1), attestation(10, 2));
    cluster::claim_one(&cluster.leader().await, &ours).await.unwrap();
    for replica in cluster.ids() {
        cluster.stop(replica).await;
    }
    for replica in cluster.ids() {
        cluster.start(replica).await.unwrap();
    }
    let leader = cluster.leader().await;
    assert_matches!(cluster::claim_one(&leader, &other).await, Err(Refusal::Conflict { .. }));
    assert!(cluster::claim_one(&leader, &ours).await.is_ok());
    let again = leader.create_cluster(cluster::binding(), Slot::new(FLOOR)).await;
    assert_matches!(again, Err(CreateError::Exists { .. }));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_that_lags_far_behind_is_caught_up_by_a_snapshot() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let lagging = cluster.ids().into_iter().find(|id| *id != leader.replica()).unwrap();
    cluster.stop(lagging).await;
    let payloads: Vec<DutyPayload> = (10..110).map(|slot| attestation(slot, 1)).collect();
    for payload in &payloads {
        cluster::claim_one(&leader, payload).await.unwrap();
    }
    let first_kept = || leader.inner.shared.chain.read().first().map_or(0, |first| first.index);
    let missing = 20;
    cluster::until(|| first_kept() > missing).await;
    let caught_up = cluster.start(lagging).await.unwrap();
    let last = payloads.last().unwrap();
    cluster::until(|| caught_up.bound(&duty_of(last)).is_some()).await;
    assert!(
        payloads
            .iter()
            .all(|payload| { caught_up.bound(&duty_of(payload)).is_some_and(|bound| bound.root == payload.signing_root()) })
    );
    // The replica has caught up by a snapshot, and not by entries.
    cluster::until(|| *caught_up.inner.progress.installed.borrow() > 0).await;
    assert_eq!(caught_up.inner.state.read().encode().len(), leader.inner.state.read().encode().len());
    drop((leader, caught_up));

    // The state received by snapshot survives a restart, and replication continues from it.
    cluster.stop(lagging).await;
    let restarted = cluster.start(lagging).await.unwrap();
    cluster::until(|| restarted.bound(&duty_of(last)).is_some()).await;
    cluster::claim_one(&cluster.leader().await, &attestation(200, 1)).await.unwrap();
    cluster::until(|| restarted.bound(&duty_of(&attestation(200, 1))).is_some()).await;
    drop(restarted);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn without_a_quorum_a_claim_ends_at_its_deadline_and_nothing_is_granted() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    for replica in cluster.ids() {
        if replica != leader.replica() {
            cluster.kill(replica).await;
        }
    }
    let started = Instant::now();
    let answer = leader.claim(vec![request(&attestation(10, 1))], Instant::now() + SECOND / 2).await;
    assert_matches!(answer, Err(ClaimError::Unknown { .. } | ClaimError::NotLeader { .. }));
    assert!(started.elapsed() < SECOND * 10);
    let mut role = leader.role();
    role.wait_for(|role| *role == Role::Standby).await.unwrap();
    let answer = leader.claim(vec![request(&attestation(11, 1))], Instant::now() + SECOND).await;
    assert_matches!(answer, Err(ClaimError::NotLeader { .. }), "nothing is logged after the lease");
    assert_eq!(leader.bound(&duty_of(&attestation(11, 1))), None);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn invalid_or_too_early_claims_are_refused_without_a_log_entry() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let before = last_index(&leader);
    let claim = |duties, payload| leader.claim(vec![ClaimRequest { duties, payload }], Instant::now() + SECOND);
    let payload = attestation(10, 1);
    let other_slot = Duty { slot: Slot::new(11), ..duty_of(&payload) };
    let other_kind = Duty { kind: ollin_guard::DutyKind::CheckpointProposal, ..duty_of(&payload) };
    for duty in [other_slot, other_kind] {
        let refused = claim(vec![duty], payload.clone()).await;
        assert_matches!(refused, Err(ClaimError::Refused(ClaimRejection::Invalid(InvalidClaim::Mismatch { .. }))));
    }
    let nothing = claim(Vec::new(), payload.clone()).await;
    assert_matches!(nothing, Err(ClaimError::Refused(ClaimRejection::Invalid(InvalidClaim::Empty))));
    let two = cluster::duties_of_all(&bundle(10));
    let many = claim(two, bundle(10)).await;
    assert_matches!(many, Err(ClaimError::Refused(ClaimRejection::Invalid(InvalidClaim::ManyAttesters { count: 2, .. }))));

    leader.set_slot_horizon(Slot::new(20));
    let early = leader.claim(vec![request(&attestation(21, 1))], Instant::now() + SECOND).await;
    let horizon = Some(Slot::new(20));
    assert_matches!(early, Err(ClaimError::Refused(ClaimRejection::TooEarly { slot, horizon: found })) if slot == Slot::new(21) && found == horizon);
    assert_eq!(last_index(&leader), before);
    cluster::claim_one_unlimited(&leader, &attestation(20, 1)).await.unwrap();
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn claims_fail_before_cluster_creation_and_creation_needs_every_replica() {
    let mut cluster = Cluster::started().await;
    let first = cluster.log(1);
    let refused = first.claim(vec![request(&attestation(10, 1))], Instant::now() + SECOND).await;
    assert_matches!(refused, Err(ClaimError::Refused(ClaimRejection::TooEarly { horizon: None, .. })));
    first.set_slot_horizon(Slot::new(1000));
    let refused = first.claim(vec![request(&attestation(10, 1))], Instant::now() + SECOND).await;
    assert_matches!(refused, Err(ClaimError::NotLeader { leader: None }));
    cluster.stop(ReplicaId::new(3)).await;
    let refused = first.create_cluster(cluster::binding(), Slot::new(FLOOR)).await;
    assert_matches!(refused, Err(CreateError::Unreachable { replica, .. }) if replica == ReplicaId::new(3));
    assert_eq!(first.view().phase, SetupPhase::Unbound);
    drop(first);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_wiped_replica_halts_and_cannot_create_the_cluster_again() {
    let mut cluster = Cluster::created().await;
    let victim = cluster.leader().await.replica();
    cluster.kill(victim).await;
    cluster.wipe(victim);
    let emptied = cluster.start(victim).await.unwrap();
    let halted = emptied.view().halted.unwrap();
    assert!(halted.contains("is empty") && halted.contains(&format!("ollin cluster heal {victim}")), "{halted}");
    let refused = emptied.create_cluster(cluster::binding(), Slot::new(1)).await;
    assert!(refused.is_err(), "{refused:?}");
    assert_eq!(emptied.view().last_log, None, "it takes nothing from a leader either");
    drop(emptied);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_second_process_with_the_same_data_directory_or_replica_id_cannot_start() {
    let cluster = Cluster::created().await;
    let same_directory = SigningLog::open(cluster.config(1)).await.err().unwrap();
    assert_matches!(same_directory, OpenError::Directory(DirectoryError::InUse { pid: Some(_), .. }));

    let elsewhere = tempfile::tempdir().unwrap();
    let mut config = cluster.config(1);
    config.data_directory = elsewhere.path().to_owned();
    config.listen = ([127, 0, 0, 1], 0).into();
    let same_id = SigningLog::open(config).await.err().unwrap();
    let text = same_id.to_string();
    assert!(text.starts_with("another process with replica id 1 is alive at 127.0.0.1:"), "{text}");
    assert!(text.find("OLLIN_REPLICA_ID").is_some_and(|first| Some(first) < text.find("stop that one")), "{text}");
    assert!(text.contains("stop that one") && text.ends_with("`ollin cluster heal 1`"), "{text}");
    cluster::claim_one(&cluster.leader().await, &attestation(10, 1)).await.unwrap();
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_corrupt_log_entry_fails_startup_with_its_index_and_the_repair_commands() {
    let mut cluster = Cluster::created().await;
    cluster::claim_one(&cluster.leader().await, &attestation(10, 1)).await.unwrap();
    let victim = ReplicaId::new(2);
    cluster.stop(victim).await;
    {
        let path = cluster.config(2).data_directory.join("raft");
        let database = rocksdb::DB::open_cf(&rocksdb::Options::default(), path, ["log", "meta", "state"]).unwrap();
        let family = database.cf_handle("log").unwrap();
        let key = 1u64.to_be_bytes();
        let mut record = database.get_cf(family, key).unwrap().unwrap();
        *record.last_mut().unwrap() ^= 1;
        database.put_cf(family, key, record).unwrap();
    }
    let refused = cluster.start(victim).await.err().unwrap();
    let (says, entry) = (refused.to_string(), std::error::Error::source(&refused).unwrap().to_string());
    assert_eq!(entry, "entry 1 of the log is damaged");
    assert!(
        says.contains("`ollin cluster discard --data-directory DIRECTORY --confirm 2`")
            && says.contains("`ollin cluster heal 2`"),
        "{says}"
    );
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_diverged_follower_halts_and_the_others_close_begun_slots_and_keep_granting() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let follower = cluster.logs().into_iter().find(|log| log.replica() != leader.replica()).unwrap();
    // Wait until replication is idle, because an append in flight would halt the follower for a different reason.
    cluster::until(|| follower.view().phase == SetupPhase::Open && follower.view().last_log == leader.view().last_log).await;
    // Corrupt the follower's in-memory chain hash of its last entry, so that it reports a diverged log from now on.
    {
        let mut index = follower.inner.shared.chain.write();
        let last = index.last_position().unwrap();
        index.truncate_from(last.index);
        index
            .push(crate::primitives::chain::Position { chain: crate::primitives::chain::EntryHash::from_bytes([9; 32]), ..last });
    }
    let outvoted = || follower.view().halted.filter(|reason| reason.contains("the logs diverge"));
    cluster::until(|| outvoted().is_some()).await;
    let reason = outvoted().unwrap();
    assert!(reason.ends_with(&format!("`ollin cluster heal {}`", follower.replica())), "{reason}");
    let refused = follower.claim(vec![request(&attestation(10, 1))], Instant::now() + SECOND).await;
    assert_matches!(refused, Err(ClaimError::Halted { .. }));
    // The other replicas cannot know what the diverged follower signed, so they close the slots that have begun.
    let others: Vec<SigningLog> = cluster.logs().into_iter().filter(|log| log.replica() != follower.replica()).collect();
    cluster::eventually("a claim above what was closed", async || {
        let after = others.iter().filter_map(|log| log.view().closed).max().and_then(Slot::next);
        // Set the horizon as a real node does on every tick. A leader needs it before it can close slots.
        others.iter().for_each(|log| log.set_slot_horizon(after.unwrap_or(Slot::new(1000))));
        let acts = others.iter().find(|log| log.role().borrow().active_term().is_some())?;
        let answers = acts.claim(vec![request(&attestation(after?.get(), 1))], Instant::now() + SECOND).await.ok()?;
        answers[0].is_ok().then_some(())
    })
    .await;
    cluster::until(|| others.iter().all(|log| log.view().diverged == [follower.replica()])).await;
    assert!(others.iter().all(|log| log.view().halted.is_none()));
    cluster.kill_all().await;
}
