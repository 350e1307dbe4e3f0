//! Tests continuing from one surviving replica after the others are lost (safety rule R12).

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_link::{Fingerprint, Handler, ServeFuture, Wire, WireError, WireRequest};

use super::cluster::{Cluster, attestation, claim_one, duty_of, until};
use super::*;
use crate::membership::{Member, MemberKind, MemberRequest};
use crate::offline::survivor::{OperatorConfirmation, RecoverError, RecoveredCluster, recover_from_survivor, recover_with};
use crate::primitives::incarnation::RaftId;
use crate::recovery::{RecoveryStatus, StartRefusal};
use crate::store::directory::DirectoryError;
use crate::transport::{FrameRefusal, FrameRequest, TransportCallError};

fn name(number: u64) -> ReplicaId {
    ReplicaId::new(number)
}

fn confirmed(lost: &[u64]) -> OperatorConfirmation {
    OperatorConfirmation { lost: lost.iter().copied().map(ReplicaId::new).collect(), audit_ahead: false }
}

async fn recover(cluster: &Cluster, survivor: u64, lost: &[u64]) -> Result<RecoveredCluster, RecoverError> {
    recover_from_survivor(&cluster.config(survivor), &confirmed(lost), None).await
}

/// Creates a cluster of three, claims one attestation, and stops all replicas. Returns the cluster and the claimed payload.
async fn stopped() -> (Cluster, DutyPayload) {
    let mut cluster = Cluster::created().await;
    let ours = attestation(10, 1);
    claim_one(&cluster.leader().await, &ours).await.unwrap();
    for log in cluster.logs() {
        until(|| log.bound(&duty_of(&ours)).is_some()).await;
    }
    for replica in cluster.ids() {
        cluster.kill(replica).await;
    }
    (cluster, ours)
}

/// Checks that a survivor keeps all bound duties and grants nothing in the slots that had begun (safety rule R12). The lost
/// replicas may have signed in those slots.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_cluster_recovered_from_one_survivor_keeps_bound_duties_and_closes_begun_slots() {
    let (mut cluster, ours) = stopped().await;
    let before = ClusterFile::load(&cluster.config(3).cluster_directory.join("cluster.json")).unwrap();
    let recovered = recover(&cluster, 3, &[1, 2]).await.unwrap();
    assert_eq!((recovered.replica, &recovered.retired, recovered.already), (name(3), &before.cluster_id, false));
    assert_eq!(recovered.lost, [name(1), name(2)]);
    let file = ClusterFile::load(&cluster.config(3).cluster_directory.join("cluster.json")).unwrap();
    assert_eq!((&file.cluster_id, &file.replicas), (&recovered.cluster_id, &before.replicas), "only the id is new");
    assert_ne!(file.cluster_id, before.cluster_id);

    let survivor = cluster.start(name(3)).await.unwrap();
    let leads = || survivor.view().leader == Some(name(3));
    until(leads).await;
    let view = survivor.view();
    assert_eq!((view.members.len(), view.raft_id), (1, recovered.raft_id), "alone, under a Raft id that was never used");
    assert!(view.raft_id > RaftId::new(3) && view.halted.is_none(), "{view:?}");
    assert_eq!(survivor.audit_head(), recovered.audit, "the audit goes on");
    assert_eq!(*survivor.recovery_status().borrow(), RecoveryStatus::Doubtful, "its first start demands a closing");
    survivor.set_slot_horizon(Slot::new(1000));
    until(|| survivor.role().borrow().active_term().is_some()).await;
    assert_eq!(survivor.view().closed, Some(Slot::new(1001)));
    for payload in [attestation(10, 2), attestation(1000, 1), ours.clone()] {
        let refused = claim_one(&survivor, &payload).await;
        assert_matches!(refused, Err(Refusal::Closed { .. }), "it may be signed with another root already");
    }
    assert_eq!(survivor.bound(&duty_of(&ours)).map(|bound| bound.root), Some(ours.signing_root()), "nothing is forgotten");
    survivor.set_slot_horizon(Slot::new(1002));
    assert!(cluster::claim_one_unlimited(&survivor, &attestation(1002, 1)).await.is_ok());
    drop(survivor);
    cluster.kill(name(3)).await;
    let again = cluster.start(name(3)).await.unwrap();
    assert_eq!(again.view().raft_id, recovered.raft_id);
    drop(again);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_of_a_retired_cluster_halts_and_stays_halted_after_a_restart() {
    let (mut cluster, _) = stopped().await;
    let recovered = recover(&cluster, 3, &[1, 2]).await.unwrap();
    let survivor = cluster.start(name(3)).await.unwrap();
    // A lost replica comes back with its old store and its old cluster.json.
    let old = cluster.start(name(1)).await.unwrap();
    until(|| old.view().halted.is_some()).await;
    let reason = old.view().halted.unwrap();
    let retired = format!("cluster {} was retired", recovered.retired);
    assert!(reason.contains(&retired) && reason.contains(&recovered.cluster_id), "{reason}");
    assert!(reason.contains("ollin cluster discard") && reason.contains("ollin cluster add"), "{reason}");
    assert_eq!(survivor.view().halted, None);
    drop(old);
    cluster.kill(name(1)).await;
    // Stop the survivor, so that after a restart the old replica can know of the retirement only from its own store.
    drop(survivor);
    cluster.kill(name(3)).await;
    let old = cluster.start(name(1)).await.unwrap();
    assert_eq!(old.view().halted, Some(reason), "a restart does not forget it");
    drop(old);
    cluster.kill(name(1)).await;
    let refused = recover(&cluster, 1, &[2, 3]).await.unwrap_err();
    assert_matches!(refused, RecoverError::Retired { .. });
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_halts_as_retired_only_if_the_real_survivor_reports_its_cluster_retired() {
    let (mut cluster, _) = stopped().await;
    let old_cluster = ClusterFile::load(&cluster.config(2).cluster_directory.join("cluster.json")).unwrap();
    let recovered = recover(&cluster, 3, &[1, 2]).await.unwrap();
    let survivor = cluster.start(name(3)).await.unwrap();
    until(|| survivor.view().leader.is_some()).await;
    let files = || cluster.config(2).cluster_directory;
    let (id, members) = (old_cluster.cluster_id_bytes().unwrap(), crate::membership::founders(&old_cluster).unwrap());
    let mut elsewhere = members.clone();
    elsewhere.entry(RaftId::new(3)).and_modify(|member: &mut Member| member.fingerprint = [0; 32]);
    let (client, shared) = intruder::intruder(id, 2, files(), elsewhere);
    let error = intruder::refused(&client, 3, FrameRequest::Hello).await;
    assert_matches!(error, TransportCallError::Unreachable { .. }, "another certificate at its address: {error}");
    assert!(!shared.halt.is_halted());
    // A replica of an unrelated cluster is refused but not halted, because that cluster was never retired.
    let (client, shared) = intruder::intruder([0xee; 16], 3, cluster.config(3).cluster_directory, members.clone());
    intruder::refused(&client, 3, FrameRequest::Hello).await;
    assert!(!shared.halt.is_halted(), "{:?}", shared.halt.reason());
    // A member of the retired cluster that reaches the real survivor is refused and halts.
    let (client, shared) = intruder::intruder(id, 2, files(), members);
    let error = intruder::refused(&client, 3, FrameRequest::Hello).await;
    let by = |refused: &FrameRefusal| matches!(refused, FrameRefusal::RetiredCluster { by } if hex::encode(by) == recovered.cluster_id);
    assert_matches!(&error, TransportCallError::Refused { refused, .. } if by(refused));
    assert!(shared.halt.is_halted());
    drop(survivor);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_lost_replica_rejoins_a_recovered_cluster_with_the_new_cluster_file() {
    let (mut cluster, ours) = stopped().await;
    recover(&cluster, 3, &[1, 2]).await.unwrap();
    let survivor = cluster.start(name(3)).await.unwrap();
    survivor.set_slot_horizon(Slot::new(1000));
    until(|| survivor.role().borrow().active_term().is_some()).await;
    cluster.wipe(name(1));
    let listed = ClusterFile::load(&cluster.config(1).cluster_directory.join("cluster.json")).unwrap();
    let own = listed.replica(name(1)).unwrap();
    let mut fingerprint = [0; 32];
    hex::decode_to_slice(&own.fingerprint, &mut fingerprint).unwrap();
    let order = MemberRequest::Add { replica: name(1), address: own.address.clone(), fingerprint, kind: MemberKind::Full };
    survivor.change_members(order).await.unwrap();
    // With the old cluster.json the replica halts, and the reason explains how to get the new file.
    let old_file = cluster.start(name(1)).await.unwrap();
    until(|| old_file.view().halted.is_some()).await;
    let reason = old_file.view().halted.unwrap();
    assert!(reason.contains("copy cluster.json from one of them"), "{reason}");
    drop(old_file);
    cluster.kill(name(1)).await;
    let file = |id: u64| cluster.config(id).cluster_directory.join("cluster.json");
    std::fs::copy(file(3), file(1)).unwrap();
    let joined = cluster.start(name(1)).await.unwrap();
    until(|| joined.bound(&duty_of(&ours)).is_some()).await;
    assert!(joined.view().raft_id > survivor.view().raft_id);
    // Replica 1's store records that the old cluster was retired. That must not keep it from being the survivor of its current
    // cluster.
    cluster.change(MemberRequest::Promote { replica: name(1) }).await;
    until(|| joined.view().members.iter().filter(|member| member.voter).count() == 2).await;
    drop((joined, survivor));
    for id in [3, 1] {
        cluster.kill(name(id)).await;
    }
    let again = recover(&cluster, 1, &[3]).await.unwrap();
    assert_eq!(again.replica, name(1));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn survivor_recovery_refuses_a_live_quorum_unconfirmed_losses_and_unusable_stores() {
    let (mut cluster, _) = stopped().await;
    cluster.start(name(3)).await.unwrap();
    let refused = recover(&cluster, 3, &[1, 2]).await.unwrap_err();
    assert_matches!(refused, RecoverError::Open(OpenError::Directory(DirectoryError::InUse { .. })));
    cluster.kill(name(3)).await;

    cluster.start(name(2)).await.unwrap();
    let refused = recover(&cluster, 3, &[1, 2]).await.unwrap_err();
    assert_matches!(refused, RecoverError::QuorumReachable { .. });
    cluster.kill(name(2)).await;

    for lost in [&[][..], &[1], &[1, 2, 3]] {
        let refused = recover(&cluster, 3, lost).await.unwrap_err();
        assert_matches!(refused, RecoverError::Unconfirmed { .. });
        assert!(refused.to_string().contains("with keys") && refused.to_string().contains("--confirm-lost 1,2"), "{refused}");
    }
    cluster.wipe(name(2));
    let refused = recover(&cluster, 2, &[1, 3]).await.unwrap_err();
    assert_matches!(refused, RecoverError::Empty { .. });
    assert!(!cluster.config(2).data_directory.exists(), "nothing is made");

    cluster.save(name(3));
    let mut copy = cluster.config(3);
    copy.data_directory = cluster.saved(name(3));
    let refused = recover_from_survivor(&copy, &confirmed(&[1, 2]), None).await.unwrap_err();
    assert_matches!(refused, RecoverError::Start(StartRefusal::Copied { .. }));
    // An older copy of the store is refused too, even when it is restored into the original directory.
    cluster.start(name(1)).await.unwrap();
    cluster.start(name(3)).await.unwrap();
    claim_one(&cluster.leader().await, &attestation(11, 1)).await.unwrap();
    let log = cluster.log(3);
    cluster::durably_bound(&log, &attestation(11, 1)).await;
    drop(log);
    cluster.kill(name(1)).await;
    cluster.kill(name(3)).await;
    cluster.restore(name(3));
    let refused = recover(&cluster, 3, &[1, 2]).await.unwrap_err();
    assert_matches!(refused, RecoverError::Start(StartRefusal::RolledBack { .. } | StartRefusal::Exchanged { .. }));
    cluster.kill_all().await;
}

/// Checks that a second replica cannot be made a survivor while the first survivor already runs a new cluster. The second replica
/// must detect this itself, because the new cluster no longer lists it and never connects to it.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn survivor_recovery_is_refused_if_another_survivor_already_runs_a_new_cluster() {
    let (mut cluster, _) = stopped().await;
    let first = recover(&cluster, 1, &[2, 3]).await.unwrap();
    let running = cluster.start(name(1)).await.unwrap();
    until(|| running.view().leader.is_some()).await;
    let refused = recover(&cluster, 3, &[1, 2]).await.unwrap_err();
    assert_matches!(&refused, RecoverError::WentOn { cluster, .. } if *cluster == first.cluster_id);
    drop(running);
    cluster.kill_all().await;
}

/// Checks that recovery from a survivor is refused if a voter that the operator confirmed as lost still responds. In the test,
/// two of five voters are in contact, and the other three could still form a quorum elsewhere and keep signing.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn survivor_recovery_is_refused_if_a_voter_declared_lost_still_responds() {
    let mut cluster = Cluster::created().await;
    for id in [4, 5] {
        cluster.add(id, MemberKind::Full).await;
        cluster.change(MemberRequest::Promote { replica: name(id) }).await;
    }
    let (log, last) = (cluster.log(3), last_index(&cluster.leader().await));
    until(|| *log.applied().borrow() >= last).await;
    cluster::durable(&log).await;
    drop(log);
    for id in [1, 2, 4, 5, 3] {
        cluster.kill(name(id)).await;
    }
    let running = cluster.start(name(1)).await.unwrap();
    let refused = recover(&cluster, 3, &[1, 2, 4, 5]).await.unwrap_err();
    assert_matches!(&refused, RecoverError::LostAnswer { answering } if *answering == [name(1)]);
    drop(running);
    cluster.kill_all().await;
}

/// A mock transport on which replica 1 sends unintelligible responses and all other replicas are unreachable.
struct GarbledWire(fn() -> Result<Bytes, WireError>);

impl Wire for GarbledWire {
    fn fingerprint(&self) -> Fingerprint {
        [0; 32]
    }

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let silent = || Err(WireError::Unreachable { reason: "no route".to_owned() });
        let answer = if outgoing.name == name(1) { (self.0)() } else { silent() };
        Box::pin(async move { answer })
    }

    fn listen(&self, _server: Arc<dyn Handler>, _stop: CancellationToken) -> BoxFuture<'_, std::io::Result<ServeFuture>> {
        Box::pin(async { Err(std::io::Error::other("nobody is served")) })
    }
}

/// Checks that recovery from a survivor treats a replica as alive even if its response cannot be decoded. That replica may run a
/// newer release and still be signing.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn survivor_recovery_is_refused_if_a_peer_sends_an_unreadable_response() {
    let (cluster, _) = stopped().await;
    let config = cluster.config(3);
    let answers: [fn() -> Result<Bytes, WireError>; 3] = [
        || Ok(Bytes::new()),
        || Ok(Bytes::from_static(b"\x7fnext year's format")),
        || Err(WireError::Broken { reason: "HTTP 500".to_owned() }),
    ];
    for answer in answers {
        let parts = SigningLogParts { wire: Arc::new(GarbledWire(answer)), ..SigningLogParts::of(&config).unwrap() };
        let refused = recover_with(&config, parts, &confirmed(&[1, 2]), None).await.unwrap_err();
        assert_matches!(refused, RecoverError::Unreadable { replica, .. } if replica == name(1));
    }
    cluster.kill_all().await;
}

/// A mock transport on which no request arrives in time unless a name was looked up before. Replica 1 then responds.
#[derive(Default)]
struct SlowNamesWire {
    is_looked_up: AtomicBool,
}

impl Wire for SlowNamesWire {
    fn fingerprint(&self) -> Fingerprint {
        [0; 32]
    }

    fn look_up<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async { self.is_looked_up.store(true, Ordering::SeqCst) })
    }

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let responds = outgoing.name == name(1) && self.is_looked_up.load(Ordering::SeqCst);
        Box::pin(async move { if responds { Ok(Bytes::new()) } else { std::future::pending().await } })
    }

    fn listen(&self, _server: Arc<dyn Handler>, _stop: CancellationToken) -> BoxFuture<'_, std::io::Result<ServeFuture>> {
        Box::pin(async { Err(std::io::Error::other("nobody is served")) })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn survivor_recovery_finds_a_running_voter_behind_a_slow_name_server() {
    let (cluster, _) = stopped().await;
    let config = cluster.config(3);
    let parts = SigningLogParts { wire: Arc::new(SlowNamesWire::default()), ..SigningLogParts::of(&config).unwrap() };
    let refused = recover_with(&config, parts, &confirmed(&[1, 2]), None).await.unwrap_err();
    assert_matches!(refused, RecoverError::Unreadable { replica, .. } if replica == name(1));
    cluster.kill_all().await;
}

/// Checks that a replica cannot become the survivor if it was down while the other members were replaced, because it knows only
/// the former members.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn survivor_recovery_is_refused_on_a_replica_that_missed_a_membership_change() {
    let mut cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let away = cluster.ids().into_iter().find(|id| Some(*id) != leader.view().leader).unwrap();
    cluster.kill(away).await;
    drop(leader);
    let others: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != away).map(ReplicaId::get).collect();
    let order = cluster.add_request(4, MemberKind::Full);
    cluster.change(order).await;
    let refused = recover(&cluster, away.get(), &others).await.unwrap_err();
    assert_matches!(refused, RecoverError::Outdated { .. });
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_interrupted_survivor_recovery_completes_when_it_is_run_again() {
    let (mut cluster, _) = stopped().await;
    let file = cluster.config(3).cluster_directory.join("cluster.json");
    let old = std::fs::read(&file).unwrap();
    let first = recover(&cluster, 3, &[1, 2]).await.unwrap();
    std::fs::write(&file, old).unwrap();
    let refused = cluster.start(name(3)).await.err().unwrap();
    assert_matches!(refused, OpenError::Store(_));
    let second = recover(&cluster, 3, &[1, 2]).await.unwrap();
    assert!(second.already);
    assert_eq!((second.cluster_id, second.raft_id), (first.cluster_id, first.raft_id));
    let third = recover(&cluster, 3, &[1, 2]).await.unwrap_err();
    assert_matches!(third, RecoverError::Alone { .. });
    cluster.start(name(3)).await.unwrap();
    cluster.kill_all().await;
}
