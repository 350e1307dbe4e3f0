use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::FutureExt;
use futures::future::BoxFuture;
use ollin_link::{Fingerprint, Handler, ServeFuture, Wire, WireError, WireRequest, WireResponse};
use ollin_protocol::units::ReplicaId;
use ollin_tcp::{NameCache, RememberedAddress};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::fuzz::member;
use crate::primitives::halt::HaltSwitch;
use crate::primitives::incarnation::RaftId;
use crate::recovery::{DurableState, Recovery};
use crate::simulation::MemoryDisk;
use crate::state::entry::EntryBody;
use crate::store::{Database, RetiredMark};
use crate::transport::frame::ReplicaFrame;
use crate::transport::peers::LocalProcess;

const LEADS: VoteRecord = VoteRecord { term: 1, voted_for: RaftId::new(1), committed: true };

fn shared(replica: u64) -> TransportState {
    let me = LocalProcess { cluster: [0; 16], name: ReplicaId::new(replica), raft_id: RaftId::new(replica), boot: replica };
    let members = [1, 2].map(|id| (RaftId::new(id), member(id))).into();
    let timers = crate::RaftTimers { election_timeout_max: Duration::from_secs(10), ..crate::RaftTimers::SHARED_HOSTS };
    TransportState::new(me, members, Arc::default(), Recovery::whole(DurableState::default()), HaltSwitch::new(), timers)
}

/// A mock follower (replica 2) for testing pipelined appends. It answers an append only after the next append has arrived, and
/// rejects that next append.
struct Late {
    shared: TransportState,
    second: Notify,
}

impl Wire for Late {
    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::default()
    }

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        Box::pin(async move {
            let FrameRequest::Append(AppendRequestBody { follows, .. }) =
                ReplicaFrame::<FrameRequest>::decode(&outgoing.frame).unwrap().body
            else {
                panic!()
            };
            let appended = if follows {
                self.second.notify_one();
                Appended::Conflict
            } else {
                self.second.notified().await;
                Appended::Success
            };
            Ok(self.shared.frame(RaftId::new(1), FrameResponse::Append(appended)).encode())
        })
    }

    fn listen(&self, _server: Arc<dyn Handler>, _stop: CancellationToken) -> BoxFuture<'_, std::io::Result<ServeFuture>> {
        Box::pin(async { Err(std::io::ErrorKind::Unsupported.into()) })
    }
}

/// A mock follower (replica 2) that stores the leader's entries, but learns before it responds that another process has taken
/// over its Raft id.
struct SupersededPeer {
    shared: TransportState,
}

impl Wire for SupersededPeer {
    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::default()
    }

    fn carry(&self, _parcel: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        self.shared.recovery.distrust().unwrap();
        let answer = self.shared.frame(RaftId::new(1), FrameResponse::Append(Appended::Success)).encode();
        Box::pin(async { Ok(answer) })
    }

    fn listen(&self, _server: Arc<dyn Handler>, _stop: CancellationToken) -> BoxFuture<'_, std::io::Result<ServeFuture>> {
        Box::pin(async { Err(std::io::ErrorKind::Unsupported.into()) })
    }
}

/// A mock follower (replica 2) that restarts at once, and whose next process is heard by `leader` before the response arrives.
struct RestartingPeer {
    shared: TransportState,
    leader: TransportState,
}

impl Wire for RestartingPeer {
    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::default()
    }

    fn carry(&self, _parcel: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let answer = self.shared.frame(RaftId::new(1), FrameResponse::Hello);
        let successor = ReplicaFrame { boot: 99, ..self.shared.frame(RaftId::new(1), ()) };
        self.leader.record_sender(&successor.sender_report()).unwrap();
        Box::pin(async move { Ok(answer.encode()) })
    }

    fn listen(&self, _server: Arc<dyn Handler>, _stop: CancellationToken) -> BoxFuture<'_, std::io::Result<ServeFuture>> {
        Box::pin(async { Err(std::io::ErrorKind::Unsupported.into()) })
    }
}

/// A mock peer (replica 2) that falsely responds that the replica under test has been elected leader of `term`.
struct FalseElectionPeer {
    shared: TransportState,
    term: u64,
}

impl Wire for FalseElectionPeer {
    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::default()
    }

    fn carry(&self, _parcel: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let later = VoteRecord { term: self.term, ..LEADS };
        let answer = self.shared.frame(RaftId::new(1), FrameResponse::Append(Appended::HigherVote(later))).encode();
        Box::pin(async { Ok(answer) })
    }

    fn listen(&self, _server: Arc<dyn Handler>, _stop: CancellationToken) -> BoxFuture<'_, std::io::Result<ServeFuture>> {
        Box::pin(async { Err(std::io::ErrorKind::Unsupported.into()) })
    }
}

/// A mock follower (replica 2) that refuses requests as halted until the test sets its `started` flag.
struct Stopped {
    shared: TransportState,
    started: Arc<AtomicBool>,
    heard: Arc<Mutex<Vec<FrameRequest>>>,
}

impl Wire for Stopped {
    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::default()
    }

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let asked = ReplicaFrame::<FrameRequest>::decode(&outgoing.frame).unwrap().body;
        let answer = match (self.started.load(Ordering::Relaxed), &asked) {
            (false, _) => FrameResponse::Refused(FrameRefusal::Halted { reason: "its disk failed".to_owned(), has_id: true }),
            (true, FrameRequest::Hello) => FrameResponse::Hello,
            (true, FrameRequest::Snapshot { .. }) => FrameResponse::Snapshot { vote: LEADS },
            (true, _) => FrameResponse::Append(Appended::Success),
        };
        self.heard.lock().push(asked);
        let answer = self.shared.frame(RaftId::new(1), answer).encode();
        Box::pin(async { Ok(answer) })
    }

    fn listen(&self, _server: Arc<dyn Handler>, _stop: CancellationToken) -> BoxFuture<'_, std::io::Result<ServeFuture>> {
        Box::pin(async { Err(std::io::ErrorKind::Unsupported.into()) })
    }
}

/// Returns the leader's replication client for replica 2, over the given mock network.
fn replication_client(wire: impl Wire) -> RaftClient {
    let (database, _) = Database::open(Box::new(MemoryDisk::new("leader"))).unwrap();
    let shared = shared(1);
    let client = TransportClient::new(shared.clone(), Arc::new(wire), RetiredMark::new(&Arc::new(database)));
    RaftClientFactory::new(client, shared).peer(RaftId::new(2), Lane::Replication)
}

fn append(index: u64) -> AppendEntriesRequest<Raft> {
    AppendEntriesRequest {
        vote: LEADS.into_raft(),
        prev_log_id: Some(log_id(1, index - 1)),
        entries: vec![LogEntry { term: 1, index, body: EntryBody::Blank }.into_raft().unwrap()],
        leader_commit: None,
    }
}

#[tokio::test]
async fn an_append_response_from_a_superseded_process_is_treated_as_a_network_error() {
    let peer = replication_client(SupersededPeer { shared: shared(2) });
    let answer = peer.append(append(1), false).await;
    assert_matches!(answer, Err(RPCError::Network(_)), "the answer counts");
}

#[tokio::test]
async fn a_late_response_of_an_ended_process_does_not_replace_its_successor() {
    let leader = shared(1);
    let wire = RestartingPeer { shared: shared(2), leader: leader.clone() };
    let client = TransportClient::new(leader.clone(), Arc::new(wire), RetiredMark::default());
    assert!(client.hello(RaftId::new(2), Duration::from_secs(5)).await.is_err());
    assert!(leader.recovery.has_heard(RaftId::new(2), 99));
}

#[tokio::test]
async fn a_halted_follower_gets_only_hello_requests_until_it_serves_again() {
    let (started, heard) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
    let peer = replication_client(Stopped { shared: shared(2), started: Arc::clone(&started), heard: Arc::clone(&heard) });
    for _ in 0..3 {
        assert!(peer.append(append(1), false).await.is_err());
    }
    let sent = |heard: &[FrameRequest]| heard.iter().map(|asked| matches!(asked, FrameRequest::Append(_))).collect::<Vec<_>>();
    assert_eq!(sent(&heard.lock()), [true, false, false], "the entries went once");
    started.store(true, Ordering::Relaxed);
    for _ in 0..2 {
        assert_matches!(peer.append(append(1), false).await, Ok(Ok(_)));
    }
    assert_eq!(sent(&heard.lock()[3..]), [false, true, true]);
}

#[tokio::test]
async fn a_snapshot_send_to_a_halted_follower_polls_until_it_responds_and_is_then_retried() {
    let (started, heard) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
    let mut peer = replication_client(Stopped { shared: shared(2), started: Arc::clone(&started), heard: Arc::clone(&heard) });
    peer.shared.recovery.synced(DurableState { vote: Some(LEADS), last: None }).unwrap();
    let snapshot = || RaftSnapshot { meta: crate::raft::SnapshotMeta::default(), snapshot: Bytes::from_static(b"state") };
    let mut send = async || {
        let option = RPCOption::new(Duration::from_secs(5));
        peer.full_snapshot(LEADS.into_raft(), snapshot(), std::future::pending(), option).await
    };
    let starts = async {
        while heard.lock().len() < 4 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        started.store(true, Ordering::Relaxed);
    };
    let both = async { tokio::join!(send(), starts) };
    let (first, ()) =
        tokio::time::timeout(Duration::from_secs(30), both).await.expect("it is greeted again, and the snapshot's turn ends");
    assert_matches!(first, Err(StreamingError::Network(_)));
    assert!(heard.lock().iter().all(|asked| matches!(asked, FrameRequest::Hello)), "{heard:?}");
    assert!(send().await.is_ok());
    assert_matches!(heard.lock().last(), Some(FrameRequest::Snapshot { .. }));
}

/// Checks that a response cannot declare this replica elected in a term in which it never campaigned. openraft would otherwise
/// make it lead in that term.
#[tokio::test]
async fn a_response_cannot_declare_a_replica_elected_in_a_term_it_never_campaigned_in() {
    let peer = replication_client(FalseElectionPeer { shared: shared(2), term: 9 });
    let answer = peer.append(append(1), false).await;
    assert_matches!(answer, Err(RPCError::Network(_)), "it never stood in that term");
    // The same response is valid if the replica has campaigned in that term since it sent the request.
    let stood = DurableState { vote: Some(VoteRecord { term: 9, ..LEADS }), last: None };
    peer.shared.recovery.synced(stood).unwrap();
    let answer = peer.append(append(1), false).await;
    assert_matches!(answer, Ok(Err(AppendError::HigherVote(_))));
}

#[tokio::test]
async fn a_pipelined_append_that_arrives_out_of_order_is_a_network_error_not_a_conflict() {
    let mut peer = replication_client(Late { shared: shared(2), second: Notify::new() });
    let option = RPCOption::new(Duration::from_secs(5));
    let answers = peer.stream_append(stream::iter([1, 2, 3].map(append)), option).await.unwrap();
    let answers: Vec<_> = answers.collect().await;
    // A conflict would mean that the follower lost acknowledged entries, which openraft treats as fatal for the leader.
    assert_matches!(answers.as_slice(), [Ok(Ok(Some(first))), Err(RPCError::Network(_))] if *first == log_id(1, 1), "{answers:?}");
}

#[tokio::test]
async fn the_next_append_waits_only_after_one_with_several_entries() {
    for (entries, waits) in [(1, false), (2, true)] {
        let follower = Stopped { shared: shared(2), started: Arc::new(AtomicBool::new(true)), heard: Arc::default() };
        let mut peer = replication_client(follower);
        let mut first = append(1);
        first.entries.extend((2..=entries).flat_map(|index| append(index).entries));
        let requests = stream::iter([first, append(entries + 1)]);
        let mut answers = peer.stream_append(requests, RPCOption::new(Duration::from_secs(5))).await.unwrap();
        // The follower answers at once, and no timer can fire before this task yields.
        assert!(answers.next().now_or_never().is_some());
        let at_once = answers.next().now_or_never();
        assert_eq!(at_once.is_none(), waits, "after an append with {entries} entries");
        let second = match at_once {
            Some(answer) => answer,
            None => answers.next().await,
        };
        assert_matches!(second, Some(Ok(Ok(Some(last)))) if last == log_id(1, entries + 1));
    }
}

/// A mock peer (replica 2) that is reached at an address which its name had earlier.
struct AtRememberedAddress(RememberedAddress);

impl Wire for AtRememberedAddress {
    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::default()
    }

    fn carry(&self, _outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        Box::pin(async { Ok(shared(2).frame(RaftId::new(1), FrameResponse::Append(Appended::Success)).encode()) })
    }

    fn carry_with_address(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<WireResponse, WireError>> {
        Box::pin(async { Ok(WireResponse { body: self.carry(outgoing).await?, remembered: Some(self.0.clone()) }) })
    }

    fn listen(&self, _server: Arc<dyn Handler>, _stop: CancellationToken) -> BoxFuture<'_, std::io::Result<ServeFuture>> {
        Box::pin(async { Err(std::io::ErrorKind::Unsupported.into()) })
    }
}

/// Checks safety rule R8.
#[tokio::test]
async fn a_process_at_a_remembered_address_counts_only_once_a_later_lookup_has_confirmed_it() {
    let [old, new] = [[127, 0, 0, 1], [127, 0, 0, 2]];
    let published = Arc::new(Mutex::new(Some(old)));
    let answer = Arc::clone(&published);
    let names = NameCache::new(move |_| Ok(vec![((*answer.lock()).ok_or(std::io::ErrorKind::TimedOut)?, 0).into()]));
    names.resolve("replica", 7).await.unwrap();
    *published.lock() = None;
    let peer =
        replication_client(AtRememberedAddress(names.resolve("replica", 7).await.unwrap().remembered(old.into()).unwrap()));
    for (address, counts) in [(None, false), (Some(new), false), (Some(old), true), (None, true)] {
        *published.lock() = address;
        assert_eq!(peer.append(append(1), false).await.is_ok(), counts, "the name leads to {address:?}");
    }
}
