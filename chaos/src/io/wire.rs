//! The simulated network of the disk fault tests. It delivers frames reliably unless a replica has been disconnected.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_consensus::simulation::{ProcessId, Word, World};
use ollin_consensus::state::State;
use ollin_consensus::{ClusterFile, MemberKind, ReplicaAddress};
use ollin_link::{Fingerprint, Handler, Outgoing, Route, Serving, Wire, WireError};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::life::{Bit, SUBJECT, tell};
use super::told::{Told, Vote};

const WAY: Duration = Duration::from_millis(1);

/// The simulated network between the three replicas. Clones share the same state.
#[derive(Clone, Default)]
pub(super) struct Network {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Default)]
struct Inner {
    listening: BTreeMap<String, Listener>,
    cut_off: BTreeSet<ReplicaId>,
    /// The bit to flip in the next snapshot that is sent to the replica under test.
    sent: Option<Bit>,
    /// The log index up to which the replica under test last reported its log as durable.
    acknowledged: Option<u64>,
}

#[derive(Clone)]
struct Listener {
    replica: ReplicaId,
    process: ProcessId,
    server: Arc<dyn Handler>,
}

/// One process's connection to the simulated network.
pub(super) struct Plug {
    pub(super) network: Network,
    pub(super) replica: ReplicaId,
    pub(super) process: ProcessId,
}

impl Network {
    pub(super) fn new(sent: Option<Bit>) -> Self {
        Self { inner: Arc::new(Mutex::new(Inner { sent, ..Inner::default() })) }
    }

    pub(super) fn cut_off(&self, replica: ReplicaId) {
        self.inner.lock().cut_off.insert(replica);
    }

    pub(super) fn join(&self, replica: ReplicaId) {
        self.inner.lock().cut_off.remove(&replica);
    }

    /// Removes the listener of `process`, so that its address becomes unreachable.
    pub(super) fn unplug(&self, process: ProcessId) {
        self.inner.lock().listening.retain(|_, listener| listener.process != process);
    }

    pub(super) fn acknowledged(&self) -> Option<u64> {
        self.inner.lock().acknowledged
    }

    /// Records the vote and the durable log index in a frame that the replica under test is about to send.
    fn leaves(&self, Word { vote, last }: Word) {
        self.inner.lock().acknowledged = last;
        if let Some((term, candidate)) = vote {
            tell(&Told::Voted(Vote { term, candidate }));
        }
    }

    fn connects(&self, one: ReplicaId, other: ReplicaId) -> bool {
        let cut_off = &self.inner.lock().cut_off;
        one == other || !cut_off.contains(&one) && !cut_off.contains(&other)
    }

    /// Records that the snapshot at the end of `frame` is being sent. Returns the frame with the planned bit flipped, if any.
    fn pass_snapshot(&self, frame: &Bytes) -> Bytes {
        let start = (0..frame.len()).find(|at| State::decode(&frame[*at..]).is_ok());
        let mut frame = frame.to_vec();
        let snapshot = &mut frame[start.expect("a frame with a snapshot ends with a state")..];
        tell(&Told::Sent { bytes: snapshot.len() });
        if let Some(bit) = self.inner.lock().sent.take() {
            assert!(bit.flip(snapshot), "the snapshot has no bit {bit}");
        }
        frame.into()
    }

    async fn deliver(self, from: ReplicaId, to: Listener, frame: Bytes) -> Option<Bytes> {
        pause().await;
        if !self.connects(from, to.replica) {
            return None;
        }
        let (server, sender) = (to.server, fingerprint(from));
        let answering = world()
            .spawn_in(to.process, async move { if server.admits(&sender) { server.answer(sender, &frame).await } else { None } });
        let answer = answering.await??;
        if to.replica == SUBJECT
            && let Some(word) = Word::answered(&answer)
        {
            self.leaves(word);
        }
        pause().await;
        self.connects(from, to.replica).then_some(answer)
    }
}

impl Wire for Plug {
    fn fingerprint(&self) -> Fingerprint {
        fingerprint(self.replica)
    }

    fn carry(&self, outgoing: Outgoing) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let listener = self.network.inner.lock().listening.get(&outgoing.address).cloned();
        let Some(listener) = listener.filter(|listener| fingerprint(listener.replica) == outgoing.fingerprint) else {
            return Box::pin(async {
                pause().await;
                Err(WireError::Unreachable { reason: "nobody listens there".to_owned() })
            });
        };
        if self.replica == SUBJECT
            && let Some(word) = Word::asked(&outgoing.frame)
        {
            self.network.leaves(word);
        }
        let (answer, answered) = oneshot::channel();
        let is_sent = outgoing.route == Route::Snapshot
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

    fn listen(&self, server: Arc<dyn Handler>, stop: CancellationToken) -> BoxFuture<'_, io::Result<Serving>> {
        let listener = Listener { replica: self.replica, process: self.process, server };
        self.network.inner.lock().listening.insert(address(self.replica), listener);
        let serving: Serving = Box::pin(async move { stop.cancelled().await });
        Box::pin(async move { Ok(serving) })
    }
}

/// Returns the simulated runtime that is running on this thread.
pub(super) fn world() -> World {
    World::current().expect("a life goes on only while its world runs")
}

async fn pause() {
    let pause = world().sleep(WAY);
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
    let replicas = super::life::REPLICAS.into_iter().map(replica).collect();
    ClusterFile { cluster_id: "00112233445566778899aabbccddeeff".to_owned(), replicas }
}
