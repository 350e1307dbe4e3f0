//! The simulated network of the disk fault tests. It delivers frames reliably unless a replica has been disconnected.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_consensus::simulation::{FrameAssertions, ProcessId, SimulatedWorld};
use ollin_consensus::state::ReplicatedState;
use ollin_consensus::{ClusterFile, MemberKind, ReplicaAddress};
use ollin_link::{Fingerprint, Handler, ServeFuture, Wire, WireError, WireRequest, WireRoute};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::run_event::{RunEvent, SentVote};
use super::scripted_run::{Bit, SUBJECT, record_event};

const ONE_WAY_DELAY: Duration = Duration::from_millis(1);

/// The simulated network between the three replicas. Clones share the same state.
#[derive(Clone, Default)]
pub(super) struct ReliableNetwork {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Default)]
struct Inner {
    listening: BTreeMap<String, ReliableListener>,
    cut_off: BTreeSet<ReplicaId>,
    /// The bit to flip in the next snapshot that is sent to the replica under test.
    sent: Option<Bit>,
    /// The log index up to which the replica under test last reported its log as durable.
    acknowledged: Option<u64>,
}

#[derive(Clone)]
struct ReliableListener {
    replica: ReplicaId,
    process: ProcessId,
    server: Arc<dyn Handler>,
}

/// One process's connection to the simulated network.
pub(super) struct ReliableWire {
    pub(super) network: ReliableNetwork,
    pub(super) replica: ReplicaId,
    pub(super) process: ProcessId,
}

impl ReliableNetwork {
    pub(super) fn new(sent: Option<Bit>) -> Self {
        Self { inner: Arc::new(Mutex::new(Inner { sent, ..Inner::default() })) }
    }

    pub(super) fn cut_off(&self, replica: ReplicaId) {
        self.inner.lock().cut_off.insert(replica);
    }

    pub(super) fn reconnect(&self, replica: ReplicaId) {
        self.inner.lock().cut_off.remove(&replica);
    }

    /// Disconnects `process` from the simulated network, so that its address becomes unreachable.
    pub(super) fn unplug(&self, process: ProcessId) {
        self.inner.lock().listening.retain(|_, listener| listener.process != process);
    }

    pub(super) fn acknowledged(&self) -> Option<u64> {
        self.inner.lock().acknowledged
    }

    /// Records the vote and the durable log index in a frame that the replica under test is about to send.
    fn record_outgoing(&self, FrameAssertions { vote, last }: FrameAssertions) {
        self.inner.lock().acknowledged = last;
        if let Some((term, candidate)) = vote {
            record_event(&RunEvent::Voted(SentVote { term, candidate }));
        }
    }

    fn connects(&self, one: ReplicaId, other: ReplicaId) -> bool {
        let cut_off = &self.inner.lock().cut_off;
        one == other || !cut_off.contains(&one) && !cut_off.contains(&other)
    }

    /// Records in the event file that the snapshot at the end of `frame` is being sent. Returns the frame, with one bit of the
    /// snapshot flipped if the test injects that fault.
    fn pass_snapshot(&self, frame: &Bytes) -> Bytes {
        let start = (0..frame.len()).find(|at| ReplicatedState::decode(&frame[*at..]).is_ok());
        let mut frame = frame.to_vec();
        let snapshot = &mut frame[start.expect("a frame with a snapshot ends with a state")..];
        record_event(&RunEvent::Sent { bytes: snapshot.len() });
        if let Some(bit) = self.inner.lock().sent.take() {
            assert!(bit.flip(snapshot), "the snapshot has no bit {bit}");
        }
        frame.into()
    }

    async fn deliver(self, from: ReplicaId, to: ReliableListener, frame: Bytes) -> Option<Bytes> {
        pause().await;
        if !self.connects(from, to.replica) {
            return None;
        }
        let (server, sender) = (to.server, fingerprint(from));
        let answering = world()
            .spawn_in(to.process, async move { if server.admits(&sender) { server.answer(sender, &frame).await } else { None } });
        let answer = answering.await??;
        if to.replica == SUBJECT
            && let Some(word) = FrameAssertions::from_response(&answer)
        {
            self.record_outgoing(word);
        }
        pause().await;
        self.connects(from, to.replica).then_some(answer)
    }
}

impl Wire for ReliableWire {
    fn fingerprint(&self) -> Fingerprint {
        fingerprint(self.replica)
    }

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let listener = self.network.inner.lock().listening.get(&outgoing.address).cloned();
        let Some(listener) = listener.filter(|listener| fingerprint(listener.replica) == outgoing.fingerprint) else {
            return Box::pin(async {
                pause().await;
                Err(WireError::Unreachable { reason: "nobody listens there".to_owned() })
            });
        };
        if self.replica == SUBJECT
            && let Some(word) = FrameAssertions::from_request(&outgoing.frame)
        {
            self.network.record_outgoing(word);
        }
        let (answer, answered) = oneshot::channel();
        let is_sent = outgoing.route == WireRoute::Snapshot
            && listener.replica == SUBJECT
            && self.network.connects(self.replica, listener.replica);
        let frame = if is_sent { self.network.pass_snapshot(&outgoing.frame) } else { outgoing.frame };
        let delivery = self.network.clone().deliver(self.replica, listener, frame);
        // Deliver the frame in a task outside the sender's process, so that it still arrives if the sender is killed.
        drop(world().spawn_in(ProcessId::default(), async move {
            if let Some(bytes) = delivery.await {
                drop(answer.send(bytes));
            }
        }));
        Box::pin(async move {
            match answered.await {
                Ok(bytes) => Ok(bytes),
                // A lost frame produces no error, so the sender waits until its own timeout.
                Err(_) => std::future::pending().await,
            }
        })
    }

    fn listen(&self, server: Arc<dyn Handler>, stop: CancellationToken) -> BoxFuture<'_, io::Result<ServeFuture>> {
        let listener = ReliableListener { replica: self.replica, process: self.process, server };
        self.network.inner.lock().listening.insert(address(self.replica), listener);
        let serving: ServeFuture = Box::pin(async move { stop.cancelled().await });
        Box::pin(async move { Ok(serving) })
    }
}

/// Returns the simulated runtime that is running on this thread.
pub(super) fn world() -> SimulatedWorld {
    SimulatedWorld::current().expect("a life goes on only while its world runs")
}

async fn pause() {
    let pause = world().sleep(ONE_WAY_DELAY);
    pause.await;
}

/// Derives a certificate fingerprint from the replica's id, because certificates are not simulated.
fn fingerprint(replica: ReplicaId) -> Fingerprint {
    let mut fingerprint = [0xf0; 32];
    fingerprint[24..].copy_from_slice(&replica.get().to_be_bytes());
    fingerprint
}

fn address(replica: ReplicaId) -> String {
    format!("replica-{replica}:9000")
}

/// Returns the cluster file that lists the three test replicas.
pub(super) fn cluster_file() -> ClusterFile {
    let replica =
        |id| ReplicaAddress { id, address: address(id), fingerprint: hex::encode(fingerprint(id)), kind: MemberKind::Full };
    let replicas = super::scripted_run::REPLICAS.into_iter().map(replica).collect();
    ClusterFile { cluster_id: "00112233445566778899aabbccddeeff".to_owned(), replicas }
}
