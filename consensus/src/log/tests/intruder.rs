//! Tests that the transport refuses wrong certificates, other clusters, false sender ids and duplicate processes.

use std::assert_matches;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use ollin_link::{Lane, TlsIdentity, TlsWire, server_name};
use rustls::pki_types::ServerName;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::cluster::Cluster;
use super::*;
use crate::certificates;
use crate::membership::{Member, MemberKind, MemberRequest};
use crate::primitives::chain::{ChainIndex, EntryHash, Position};
use crate::primitives::halt::HaltSwitch;
use crate::primitives::incarnation::RaftId;
use crate::primitives::incarnation::tests::incarnation;
use crate::raft::VoteRecord;
use crate::recovery::{DurableState, Recovery, SenderReport};
use crate::state::entry::{EntryBody, LogEntry};
use crate::store::RetiredMark;
use crate::transport::{AppendRequestBody, FrameRefusal, FrameRequest, LocalProcess, TransportCallError};

/// Creates a transport client that claims to be `replica` of `cluster`, and presents the certificate from the directory `files`.
/// Tests use it to send requests under a false identity.
pub(super) fn intruder(
    cluster: [u8; 16],
    replica: u64,
    files: PathBuf,
    members: BTreeMap<RaftId, Member>,
) -> (TransportClient, TransportState) {
    let me = LocalProcess { cluster, name: ReplicaId::new(replica), raft_id: RaftId::new(replica), boot: 77 };
    let recovery = Recovery::whole(far_ahead());
    let shared = TransportState::new(me, members, Arc::default(), recovery, HaltSwitch::new(), crate::RaftTimers::SHARED_HOSTS);
    let wire = TlsWire::new(([127, 0, 0, 1], 0).into(), TlsIdentity::load(&files).unwrap()).unwrap();
    (TransportClient::new(shared.clone(), Arc::new(wire), RetiredMark::default()), shared)
}

/// Returns a vote with a term far above any replica's term. A test client reports it as its durable state, so that the replicas
/// never refuse the client for having a rolled-back store.
fn far_ahead() -> DurableState {
    DurableState { vote: Some(VoteRecord { term: 1 << 20, voted_for: RaftId::new(0), committed: false }), last: None }
}

pub(super) async fn refused(client: &TransportClient, to: u64, request: FrameRequest) -> TransportCallError {
    client.call(RaftId::new(to), Lane::Heartbeat, request, SECOND * 5).await.unwrap_err()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_refuses_a_wrong_certificate_a_wrong_cluster_id_and_a_duplicate_process() {
    let mut cluster = Cluster::created().await;
    let (members, id) = {
        let first = cluster.log(1);
        (first.inner.shared.members(), first.inner.shared.me.cluster)
    };
    let files = |replica: u64| cluster.config(replica).cluster_directory;

    let (client, _) = intruder(id, 3, files(2), members.clone());
    let error = refused(&client, 1, FrameRequest::Hello).await;
    assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Sender, .. }, "2's certificate for 3: {error}");

    let (client, _) = intruder([0xee; 16], 2, files(2), members.clone());
    let error = refused(&client, 1, FrameRequest::Hello).await;
    assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Cluster, .. }, "another cluster: {error}");

    // A client that trusts the cluster's CA but has no member's certificate is refused. A certificate from a second set stands in
    // for that of a removed member.
    let elsewhere = tempfile::tempdir().unwrap();
    let replicas = [certificates::NewReplica::full(ReplicaId::new(2), "127.0.0.1:1".to_owned())];
    certificates::create(elsewhere.path(), &replicas).unwrap();
    let foreign = elsewhere.path().join("replica-2");
    std::fs::copy(files(2).join("ca.pem"), foreign.join("ca.pem")).unwrap();
    let (client, _) = intruder(id, 2, foreign, members.clone());
    let error = refused(&client, 1, FrameRequest::Hello).await;
    assert_matches!(error, TransportCallError::Broken { .. } | TransportCallError::Unreachable { .. }, "another CA: {error}");

    // A client also refuses a server whose certificate differs from the certificate in the membership.
    let mut wrong = members.clone();
    wrong.get_mut(&RaftId::new(1)).unwrap().fingerprint = [0; 32];
    let (client, _) = intruder(id, 2, files(2), wrong);
    let error = refused(&client, 1, FrameRequest::Hello).await;
    assert_matches!(error, TransportCallError::Unreachable { .. }, "a server with another certificate: {error}");

    // A second process with a member's real certificate is refused while the first process is alive, and accepted once the first
    // is gone.
    let (client, _) = intruder(id, 2, files(2), members);
    let error = refused(&client, 1, FrameRequest::Hello).await;
    assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Duplicate { raft_id, .. }, .. } if raft_id.get() == 2);
    cluster.kill(ReplicaId::new(2)).await;
    let answer = client.hello(RaftId::new(1), SECOND * 5).await.unwrap();
    assert!(answer.has_log);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_late_request_of_an_ended_process_does_not_replace_the_process_that_answers_at_its_address() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await.replica().get();
    let (receiver, restarted) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let shared = cluster.log(receiver).inner.shared.clone();
    let (ended, _) = intruder(shared.me.cluster, restarted, cluster.config(restarted).cluster_directory, shared.members());
    // Repeat if the live process is heard before the request arrives, because the request is then refused as a duplicate.
    cluster::eventually("the request is refused as late", async || {
        // The receiver last heard a third process, which ran before both of these.
        shared.confirm_process(incarnation(restarted, 76));
        let error = refused(&ended, receiver, FrameRequest::Hello).await;
        matches!(error, TransportCallError::Refused { refused: FrameRefusal::NotServing { .. }, .. }).then_some(())
    })
    .await;
    assert!(!shared.recovery.has_heard(RaftId::new(restarted), 77));
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_late_request_of_an_ended_process_does_not_replace_a_successor_that_has_only_refused_requests() {
    let mut cluster = Cluster::created().await;
    let (shared, raft_id) = (cluster.log(1).inner.shared.clone(), RaftId::new(2));
    let (ended, _) = intruder(shared.me.cluster, 2, cluster.config(2).cluster_directory, shared.members());
    cluster.kill(ReplicaId::new(2)).await;
    // Nothing answers at the member's address, so the receiver's dial-back lasts until its timeout.
    let _silent = TcpListener::bind(cluster.config(2).listen).await.unwrap();
    shared.confirm_process(incarnation(2, 76));
    // The test cannot see when the dial-back begins, so it reports one successor after another, as their refusals would.
    let mut boot = 100;
    let successors = cluster::until(|| {
        boot += 1;
        let (begun, durable_state) = (Slot::default(), &far_ahead());
        shared
            .recovery
            .record_sender(&SenderReport { raft_id, boot, takes_part: true, demands: &[], begun, durable_state })
            .unwrap();
        false
    });
    let error = tokio::select! {
        error = refused(&ended, 1, FrameRequest::Hello) => error,
        () = successors => unreachable!("the condition is never true"),
    };
    assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::NotServing { .. }, .. });
    assert!(!shared.recovery.has_heard(raft_id, 77));
    cluster.kill_all().await;
}

/// Checks that idle connections without a certificate cannot lock members out by using up a replica's connection limit, although
/// each stays open for five seconds before its handshake times out.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn idle_unauthenticated_connections_do_not_block_a_members_tls_handshake() {
    let cluster = Cluster::created().await;
    let member = cluster.log(1).inner.shared.members().remove(&RaftId::new(1)).unwrap();
    let mut silent = Vec::new();
    for _ in 0..160 {
        silent.push(TcpStream::connect(&member.address).await.unwrap());
    }
    let tls = TlsIdentity::load(&cluster.config(2).cluster_directory).unwrap().client(member.fingerprint).unwrap();
    let stream = TcpStream::connect(&member.address).await.unwrap();
    let shaken =
        TlsConnector::from(Arc::new(tls)).connect(ServerName::try_from(server_name(ReplicaId::new(1))).unwrap(), stream).await;
    assert!(shaken.is_ok(), "{shaken:?}");
    drop(silent);
    cluster.kill_all().await;
}

/// Checks that a replica closes the idle connections of non-members. Otherwise they could use up its limit of 128 connections and
/// lock the members out.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_idle_connection_is_closed_unless_it_belongs_to_a_current_member() {
    let mut cluster = Cluster::created().await;
    drop(cluster.add(4, MemberKind::Full).await);
    cluster.prepare_replica(5, MemberKind::Full);
    let member = cluster.log(1).inner.shared.members().remove(&RaftId::new(1)).unwrap();
    let connect = async |replica: u64| {
        let tls = TlsIdentity::load(&cluster.config(replica).cluster_directory).unwrap().client(member.fingerprint).unwrap();
        let stream = TcpStream::connect(&member.address).await.unwrap();
        let name = ServerName::try_from(server_name(ReplicaId::new(1))).unwrap();
        TlsConnector::from(Arc::new(tls)).connect(name, stream).await.unwrap()
    };
    let (mut of_member, mut of_stranger) = (connect(4).await, connect(5).await);
    // The server closes the non-member's connection. Any bytes that it sends first do not matter.
    let ended = timeout(SECOND * 20, of_stranger.read_to_end(&mut Vec::new())).await;
    assert!(ended.is_ok(), "it is still open");
    let open = timeout(SECOND, of_member.read_to_end(&mut Vec::new())).await;
    assert!(open.is_err(), "{open:?}");
    cluster.change(MemberRequest::Remove { replica: ReplicaId::new(4) }).await;
    let ended = timeout(SECOND * 20, of_member.read_to_end(&mut Vec::new())).await;
    assert!(ended.is_ok(), "it is open after the removal");
    cluster.kill_all().await;
}

/// Checks that a paused process halts if it was replaced in the meantime. A machine is paused, a copy of it votes and
/// acknowledges entries under the same Raft id and exits, and the original resumes.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_paused_process_halts_on_resuming_if_a_copy_has_taken_over_its_raft_id() {
    let mut cluster = Cluster::created().await;
    let (members, id) = {
        let first = cluster.log(1);
        (first.inner.shared.members(), first.inner.shared.me.cluster)
    };
    let (paused, shared) = intruder(id, 2, cluster.config(2).cluster_directory, members);
    cluster.kill(ReplicaId::new(2)).await;
    paused.hello(RaftId::new(1), SECOND * 5).await.unwrap();
    // A copy joins under the same Raft id, with a durable state that is ahead of the paused process's state.
    let copy = LocalProcess { boot: 78, ..shared.me };
    let more = DurableState { last: Some(Position { term: 1 << 20, index: 9, chain: EntryHash::default() }), ..far_ahead() };
    let copied = TransportState::new(
        copy,
        shared.members(),
        Arc::default(),
        Recovery::whole(more),
        HaltSwitch::new(),
        crate::RaftTimers::SHARED_HOSTS,
    );
    let wire =
        TlsWire::new(([127, 0, 0, 1], 0).into(), TlsIdentity::load(&cluster.config(2).cluster_directory).unwrap()).unwrap();
    let copied = TransportClient::new(copied, Arc::new(wire), RetiredMark::default());
    copied.hello(RaftId::new(1), SECOND * 5).await.unwrap();
    let error = paused.hello(RaftId::new(1), SECOND * 5).await.unwrap_err();
    assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Superseded { id, boot: 77 }, .. } if id.get() == 2);
    let reason = shared.halt.reason().unwrap();
    assert!(reason.contains("this store lacks what it promised") && reason.contains("`ollin cluster heal 2`"), "{reason}");
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_refuses_diverged_peers_and_halts_once_two_of_three_voters_diverge() {
    let mut cluster = Cluster::created().await;
    let first = cluster.log(1);
    let known = first.inner.shared.chain.read().at(1).unwrap();
    let members = first.inner.shared.members();
    for replica in [2, 3] {
        assert_eq!(first.view().halted, None, "one alone may be wrong");
        let files = cluster.config(replica).cluster_directory;
        let (client, shared) = intruder(first.inner.shared.me.cluster, replica, files, members.clone());
        // Kill the real replica, so that the test client is not refused as a duplicate process.
        cluster.kill(ReplicaId::new(replica)).await;
        let mut index = ChainIndex::default();
        index.push(Position { chain: EntryHash::from_bytes([1; 32]), ..known });
        *shared.chain.write() = index;
        let error = refused(&client, 1, FrameRequest::Hello).await;
        assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Diverged { index: 1, .. }, .. });
        // The client now reports an entry beyond the end of the server's log. No hash can be compared, but the client is still
        // refused as diverged.
        shared.chain.write().push(Position { index: 1 << 40, ..known });
        let error = refused(&client, 1, FrameRequest::Hello).await;
        assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Diverged { index: 1, .. }, .. });
    }
    let reason = first.view().halted.unwrap();
    assert!(reason.contains("contradict it: 2, 3)"), "{reason}");
    drop(first);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_halts_if_a_later_leader_would_overwrite_an_applied_entry() {
    let mut cluster = Cluster::created().await;
    let first = cluster.log(1);
    let files = cluster.config(2).cluster_directory;
    let (client, _) = intruder(first.inner.shared.me.cluster, 2, files, first.inner.shared.members());
    // The test client replaces a killed replica, and poses as a leader elected by replicas that had lost their logs.
    cluster.kill(ReplicaId::new(2)).await;
    // Retry, because a late response from the killed process may make the server trust that process at the address again.
    let error = cluster::eventually("the intruder is heard", async || {
        first.inner.shared.confirm_process(incarnation(2, 77));
        let (term, body) = (1 << 40, EntryBody::Blank);
        let vote = VoteRecord { term, voted_for: RaftId::new(2), committed: true };
        let entries = vec![LogEntry { term, index: 0, body }];
        let append = AppendRequestBody { vote, prev: None, prev_chain: None, entries, commit: None, follows: false };
        let error = refused(&client, 1, FrameRequest::Append(append)).await;
        (!matches!(error, TransportCallError::Refused { refused: FrameRefusal::Unconfirmed { .. }, .. })).then_some(error)
    })
    .await;
    assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Halted { .. }, .. });
    let reason = first.view().halted.unwrap();
    assert!(reason.contains("have forgotten entry 0") && reason.ends_with("`ollin cluster heal 1`"), "{reason}");
    drop(first);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_frame_that_would_break_rafts_assertions_is_refused_before_raft_sees_it() {
    let mut cluster = Cluster::created().await;
    let first = cluster.log(1);
    let files = cluster.config(2).cluster_directory;
    let (client, _) = intruder(first.inner.shared.me.cluster, 2, files, first.inner.shared.members());
    // Kill the real replica, so that the test client is not refused as a duplicate process.
    cluster.kill(ReplicaId::new(2)).await;
    let entry = |index| LogEntry { term: 1, index, body: EntryBody::Blank };
    let append = |term, entries| {
        let vote = VoteRecord { term, voted_for: RaftId::new(2), committed: true };
        FrameRequest::Append(AppendRequestBody { vote, prev: None, prev_chain: None, entries, commit: None, follows: false })
    };
    // These helpers build appends from a sender that is not the leader, because its vote is uncommitted or names another replica.
    let vote = |voted_for, committed| VoteRecord { term: 1 << 20, voted_for, committed };
    let leads = |vote| {
        FrameRequest::Append(AppendRequestBody {
            vote,
            prev: None,
            prev_chain: None,
            entries: vec![],
            commit: None,
            follows: false,
        })
    };
    let state = first.inner.state.read().encode().into();
    let requests = [
        append(9, vec![entry(0), entry(2)]),
        append(9, vec![entry(7)]),
        append(u64::MAX, vec![]),
        leads(vote(RaftId::new(2), false)),
        leads(vote(RaftId::new(1), true)),
        FrameRequest::Snapshot { vote: vote(RaftId::new(1), true), state },
    ];
    for request in requests {
        let error = refused(&client, 1, request).await;
        assert_matches!(error, TransportCallError::Refused { refused: FrameRefusal::Request { .. }, .. });
    }
    assert_eq!(first.view().halted, None);
    drop(first);
    cluster.kill_all().await;
}
