//! Tests of a complete companion against mock replicas. Each test supplies the responses by hand, in an order that real replicas
//! cannot be forced to follow.

mod signer;

use std::net::Ipv4Addr;
use std::time::Duration;

use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::frame::{ErrorFrame, PgFrame, RequestScan, find_request};
use super::ranking::PROBES_TO_RECOVER;
use super::replica::{ReplicaClient, ReplicaEndpoint};
use super::*;
use crate::database::{MAX_FRAME_BYTES, PgConnection};
use crate::secrets::Login;

const SECRET: &str = "0123456789abcdef0123456789abcdef";
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn frame(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &u32::try_from(body.len() + 4).unwrap().to_be_bytes(), body].concat()
}

pub(super) fn ready() -> Vec<u8> {
    frame(b'Z', b"I")
}

pub(super) fn error(severity: &str, code: &str) -> Vec<u8> {
    frame(b'E', format!("S{severity}\0C{code}\0Mthe replica's words\0\0").as_bytes())
}

fn done(tag: &str) -> Vec<u8> {
    [frame(b'C', format!("{tag}\0").as_bytes()), ready()].concat()
}

fn query(text: &str) -> Vec<u8> {
    frame(b'Q', format!("{text}\0").as_bytes())
}

fn endpoint(port: u16) -> ReplicaEndpoint {
    ReplicaEndpoint {
        host: "127.0.0.1".parse().unwrap(),
        database_port: port,
        signer_port: None,
        database_name: "db".into(),
        tls: None,
    }
}

/// A request that a mock replica has received, with the channel for its response.
struct Received {
    replica: usize,
    request: Vec<u8>,
    answer: oneshot::Sender<Vec<u8>>,
}

/// A test setup with a real companion, the mock replicas that it forwards to, and a logged-in client that acts as the official
/// node. The companion's health probes do not run.
struct CompanionFixture {
    shared: Arc<CompanionState>,
    node: DatabaseConnection,
    received: mpsc::Receiver<Received>,
    _secrets: NamedTempFile,
    _tasks: JoinSet<()>,
}

impl CompanionFixture {
    async fn new(replicas: usize) -> Self {
        let (mut tasks, mut endpoints, (sender, received)) = (JoinSet::new(), Vec::new(), mpsc::channel(64));
        for replica in 0..replicas {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            endpoints.push(endpoint(listener.local_addr().unwrap().port()));
            tasks.spawn(accept_as_replica(listener, replica, sender.clone()));
        }
        let secrets = NamedTempFile::new().unwrap();
        std::fs::write(secrets.path(), format!("node-1 {SECRET}")).unwrap();
        let shared = Arc::new(CompanionState {
            check_turn: tokio::sync::Semaphore::new(1),
            access: Arc::new(AccessControl {
                tls: None,
                secrets: Some(Secrets::open(secrets.path(), 1).unwrap()),
                login_keys: None,
            }),
            database_name: "db".into(),
            forwarder: Forwarder::new(endpoints.into_iter().map(ReplicaClient::new).collect()),
            activity: PortActivity::default(),
            last_use: LastUse::default(),
            signed_nonces: SignedNonces::default(),
            render_metrics: Box::new(String::new),
            stop: CancellationToken::new(),
        });
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let (companion, served) = (endpoint(listener.local_addr().unwrap().port()), Arc::clone(&shared));
        tasks.spawn(async move { database_port::serve(PortListener::of(listener).accept().await, served).await });
        let node = DatabaseConnection::open_as("node", &companion, &Login::new("node-1", SECRET)).await.unwrap();
        Self { shared, node, received, _secrets: secrets, _tasks: tasks }
    }

    async fn send(&mut self, bytes: &[u8]) {
        self.node.wire.write(bytes).await.unwrap();
    }

    /// Records that each replica has passed a probe with the given round trip, and returns the resulting order.
    fn pass_probes(&self, round_trips_ms: [u64; 3]) -> Vec<usize> {
        for (replica, ms) in self.shared.forwarder.replicas().iter().zip(round_trips_ms) {
            replica.rating.lock().record_passed_probe(Duration::from_millis(ms));
        }
        Forwarder::order(&self.shared.forwarder.replicas())
    }

    async fn next_request(&mut self) -> Received {
        timeout(TEST_TIMEOUT, self.received.recv()).await.unwrap().unwrap()
    }

    /// Returns the next response that the companion sends to the test's client. While it waits, it calls `replicas` for each
    /// request that reaches a mock replica, to get that replica's response (`None` for no response).
    async fn answer(&mut self, mut replicas: impl FnMut(&Received) -> Option<Vec<u8>>) -> Vec<u8> {
        let (wire, mut unanswered) = (&mut self.node.wire, Vec::new());
        loop {
            if let Some(end) = frame::find_response(&wire.inbox).unwrap() {
                return wire.inbox.split_to(end.bytes).to_vec();
            }
            tokio::select! {
                read = timeout(TEST_TIMEOUT, wire.read_more()) => read.unwrap().unwrap(),
                Some(received) = self.received.recv() => match replicas(&received) {
                    Some(answer) => drop(received.answer.send(answer)),
                    None => unanswered.push(received),
                },
            }
        }
    }
}

async fn accept_as_replica(listener: TcpListener, replica: usize, received: mpsc::Sender<Received>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(serve_as_replica(stream, replica, received.clone()));
    }
}

/// Serves a connection as a mock replica, which requires no password and responds to requests in order.
async fn serve_as_replica(mut stream: TcpStream, replica: usize, received: mpsc::Sender<Received>) -> Option<()> {
    let mut startup = vec![0; usize::try_from(stream.read_u32().await.ok()?).ok()? - 4];
    stream.read_exact(&mut startup).await.ok()?;
    stream.write_all(&[frame(b'R', &[0; 4]), ready()].concat()).await.ok()?;
    let mut wire = PgConnection::new(stream, &[]);
    loop {
        let RequestScan::Whole(size) = find_request(&wire.inbox).ok()? else {
            wire.read_more().await.ok()?;
            continue;
        };
        let (answer, answered) = oneshot::channel();
        received.send(Received { replica, request: wire.inbox.split_to(size).to_vec(), answer }).await.ok()?;
        let response = wire.run_until_closed(answered).await.ok()?.ok()?;
        wire.write(&response).await.ok()?;
    }
}

fn error_in(answer: &[u8]) -> Option<ErrorFrame> {
    PgFrame::at(answer, 0, usize::MAX).unwrap().filter(|frame| frame.kind == b'E').map(|frame| ErrorFrame::read(frame.body))
}

#[tokio::test]
async fn the_companion_retries_a_request_unchanged_and_then_prefers_the_replica_that_answered() {
    let mut setup = CompanionFixture::new(3).await;
    let request = [frame(b'P', b"\0update\0\0\0"), frame(b'E', &[0; 5]), frame(b'S', &[])].concat();
    setup.send(&request).await;
    let answer = setup.answer(|received| {
        assert_eq!(received.request, request);
        [Some([error("ERROR", "57P03"), ready()].concat()), None, Some(done("UPDATE 1"))][received.replica].clone()
    });
    assert_eq!(answer.await, done("UPDATE 1"));
    assert_eq!(Forwarder::order(&setup.shared.forwarder.replicas()), [2, 0, 1]);
}

#[tokio::test]
async fn the_companion_leaves_the_nearest_replica_when_it_hangs_and_returns_when_it_passes_its_probes() {
    let mut setup = CompanionFixture::new(3).await;
    assert_eq!(setup.pass_probes([20, 10, 1]), [2, 1, 0]);
    setup.send(&query("update")).await;
    setup.answer(|received| (received.replica == 1).then(|| done("UPDATE 1"))).await;
    for _ in 1..PROBES_TO_RECOVER {
        assert_eq!(setup.pass_probes([20, 10, 1]), [1, 0, 2]);
    }
    assert_eq!(setup.pass_probes([20, 10, 1]), [2, 1, 0]);
}

#[tokio::test]
async fn the_path_check_reports_a_port_that_loses_large_requests() {
    let mut setup = CompanionFixture::new(1).await;
    let replica = Arc::clone(&setup.shared.forwarder.replicas()[0]);
    let login = Login::new("node-1", SECRET);
    let (error, lost) = tokio::join!(replica.check_path(&login), setup.next_request());
    assert!(lost.request.len() > 1500);
    assert!(error.unwrap().contains("to the database port fails (no answer"));
    let answer = async { setup.next_request().await.answer.send(done("SELECT 1")).unwrap() };
    assert_eq!(tokio::join!(replica.check_path(&login), answer).0, None);
}

#[tokio::test]
async fn a_late_response_reaches_the_node_and_its_connection_is_kept() {
    let mut setup = CompanionFixture::new(1).await;
    setup.send(&query("update")).await;
    let first = setup.next_request().await;
    // The second copy shows that the first one is late.
    let _second = setup.next_request().await;
    first.answer.send(done("UPDATE 1")).unwrap();
    assert_eq!(setup.answer(|_| None).await, done("UPDATE 1"));
    assert!(setup.shared.forwarder.replicas()[0].database.take(&Login::new("node-1", SECRET)).is_some());
}

#[tokio::test]
async fn late_probes_set_the_pace_of_their_replica() {
    let mut setup = CompanionFixture::new(1).await;
    let shared = Arc::clone(&setup.shared);
    let replica = Arc::clone(&shared.forwarder.replicas()[0]);
    let answering = async {
        // Each further probe shows that the one before it is late.
        let probes = [setup.next_request().await, setup.next_request().await, setup.next_request().await];
        assert_eq!(replica.rating.lock().serves(), Some(false));
        probes.into_iter().for_each(|probe| probe.answer.send(done("SELECT 1")).unwrap());
        while replica.rating.lock().pace().response_timeout() < LONGEST_WAIT {
            setup.next_request().await.answer.send(done("SELECT 1")).unwrap();
        }
    };
    tokio::select! {
        never = replica.probe_forever(shared.secrets()) => match never {},
        paced = timeout(TEST_TIMEOUT, answering) => paced.unwrap(),
    }
}

#[tokio::test]
async fn a_replica_that_passes_a_probe_gets_a_spare_connection() {
    let mut setup = CompanionFixture::new(1).await;
    let shared = Arc::clone(&setup.shared);
    let replica = Arc::clone(&shared.forwarder.replicas()[0]);
    let answering = async {
        for _ in ["the first probe", "the spare's probe"] {
            setup.next_request().await.answer.send(done("SELECT 1")).unwrap();
        }
        let _second_probe = setup.next_request().await;
        assert!(replica.database.take(&Login::new("node-1", SECRET)).is_some());
    };
    tokio::select! {
        never = replica.probe_forever(shared.secrets()) => match never {},
        () = answering => {}
    }
}

#[tokio::test]
async fn the_connections_of_a_burst_outlast_a_slot_and_are_then_closed_except_for_a_few() {
    let setup = CompanionFixture::new(1).await;
    let replica = Arc::clone(&setup.shared.forwarder.replicas()[0]);
    let login = Login::new("node-1", SECRET);
    for (unused_s, expected) in [(72, 10), (91, 4)] {
        for _ in 0..10 {
            replica.database.keep(&login, DatabaseConnection::open(&replica.endpoint, &login).await.unwrap());
        }
        replica.database.close_unused(Instant::now() + Duration::from_secs(unused_s));
        assert_eq!(std::iter::from_fn(|| replica.database.take(&login)).count(), expected);
    }
}

#[tokio::test]
async fn the_wait_of_a_node_on_standby_does_not_move_the_companion() {
    let (mut setup, delayed) = (CompanionFixture::new(3).await, [frame(b'N', b"SNOTICE\0\0"), done("SELECT 1")].concat());
    setup.pass_probes([20, 10, 1]);
    setup.send(&query("insert")).await;
    assert_eq!(setup.answer(|received| (received.replica == 0).then(|| delayed.clone())).await, delayed);
    assert_eq!(Forwarder::order(&setup.shared.forwarder.replicas()), [2, 1, 0]);
}

#[tokio::test]
async fn the_companion_withdraws_a_waiting_request_when_its_node_goes_away() {
    let mut setup = CompanionFixture::new(3).await;
    setup.send(&query("insert")).await;
    let copies = [setup.next_request().await, setup.next_request().await];
    drop(setup.node);
    for mut copy in copies {
        timeout(TEST_TIMEOUT, copy.answer.closed()).await.unwrap();
        let replica = &setup.shared.forwarder.replicas()[copy.replica];
        assert!(replica.last_error.lock().is_none(), "the connection was closed only by its timeout");
    }
}

#[tokio::test]
async fn the_companion_relays_a_refusal_even_with_an_unknown_error_code() {
    for code in ["55000", "XX999"] {
        let (mut setup, refusal) = (CompanionFixture::new(3).await, [error("ERROR", code), ready()].concat());
        setup.send(&query("update")).await;
        assert_eq!(setup.answer(|received| (received.replica == 0).then(|| refusal.clone())).await, refusal);
    }
}

#[tokio::test]
async fn a_late_response_is_never_returned_for_the_next_request() {
    let mut setup = CompanionFixture::new(2).await;
    setup.send(&query("first")).await;
    let (one, other) = (setup.next_request().await, setup.next_request().await);
    let (slow, slow_replica) = (one.answer, one.replica);
    other.answer.send(done("first")).unwrap();
    assert_eq!(setup.answer(|_| None).await, done("first"));

    // The preferred replica rejects the second request, so the companion tries the slow replica, whose first response is still
    // outstanding.
    setup.send(&query("second")).await;
    drop(setup.next_request().await.answer.send([error("ERROR", "57P03"), ready()].concat()));
    // By the time the next copy arrives at either replica, the companion has sent the second request to the slow replica.
    let next = setup.next_request().await;
    drop(slow.send(done("first, late")));
    if next.replica == slow_replica {
        drop(next.answer.send(done("second")));
    }
    let answer = setup.answer(|received| (received.replica == slow_replica).then(|| done("second"))).await;
    assert_eq!(answer, done("second"), "the answer to another request");
}

#[tokio::test]
async fn the_companion_returns_an_error_but_keeps_the_connection_if_all_replicas_fail() {
    let mut setup = CompanionFixture::new(2).await;
    setup.send(&query("update")).await;
    let answer = setup.answer(|_| Some(error("FATAL", "28P01"))).await;
    let error = error_in(&answer).expect("an answer was made up");
    assert_eq!((error.code.as_str(), error.message.matches("127.0.0.1: 28P01 the replica's words").count()), ("08001", 2));
    setup.send(&query("update")).await;
    assert_eq!(setup.answer(|_| Some(done("UPDATE 1"))).await, done("UPDATE 1"));
}

#[tokio::test]
async fn the_companion_does_not_forward_oversized_or_malformed_requests() {
    let many_small_frames = frame(b'H', &[]).repeat(MAX_FRAME_BYTES / 5 + 1);
    for bytes in [
        frame(b'Q', &vec![0; MAX_FRAME_BYTES])[..5].to_vec(),
        many_small_frames,
        frame(b'F', &[]),
        [frame(b'H', &[]), query("after other frames")].concat(),
        b"Q\0\0\0\x03".to_vec(),
    ] {
        let mut setup = CompanionFixture::new(1).await;
        setup.send(&bytes).await;
        let answer = setup.answer(|_| panic!("it was forwarded")).await;
        assert_eq!(error_in(&answer).unwrap().code, "08P01");
    }
}
