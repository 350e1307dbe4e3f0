//! A simulated network that drops, delays, duplicates and reorders frames.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use ollin_consensus::simulation::{ProcessId, SimulatedSleep, SimulatedWorld};
use ollin_link::{Fingerprint, Handler, Lane, ServeFuture, Wire, WireError, WireRequest, WireRoute};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::fault::{FrameKind, Outage};
use super::host::{address, fingerprint};
use super::process::pause;
use super::slow_link::SlowLink;
use super::trace::{HostId, TraceRecorder};

/// The percentage of frames that are delivered twice.
const DUPLICATED_PERCENT: u64 = 1;
/// The round trips that TCP and TLS need before a new connection carries its first request.
const HANDSHAKE_ROUND_TRIPS: usize = 2;
/// The machine of the official nodes, which runs no replica.
pub(super) const CLIENT_HOST: HostId = HostId(0);

/// The simulated network between all machines. Clones share the same state.
#[derive(Clone)]
pub(crate) struct SimulatedNetwork {
    inner: Arc<Mutex<Inner>>,
    recorder: TraceRecorder,
}

struct Inner {
    /// The processes that listen at each address. If a clone shares an address with the original, the one that started listening
    /// last receives the frames.
    listening: BTreeMap<String, Vec<SimulatedListener>>,
    /// The addresses of machines that are switched off. A frame sent there is lost silently instead of being refused.
    dark: BTreeSet<String>,
    /// The active network partitions, keyed by a unique number.
    outages: BTreeMap<u64, Outage>,
    /// The active slow links, keyed by the same numbers.
    slow_links: BTreeMap<u64, SlowLink>,
    /// The time at which a slow link delivers the last frame of each connection to each of its ends. Later frames queue behind it.
    queued_until: BTreeMap<(PooledConnection, HostId), Duration>,
    /// The pooled connections that have been opened.
    connections: BTreeSet<PooledConnection>,
    /// The maximum one-way delay of a frame.
    way: Duration,
    /// The percentage of frames that are lost.
    lost_percent: u64,
    observer: Arc<dyn Fn(FrameEvent<'_>) + Send + Sync>,
}

/// A connection that stays open, identified by the process that has opened it, the listening process and the lane.
type PooledConnection = (ProcessId, ProcessId, Lane);

/// A step in the delivery of a frame, as an observer of the network sees it.
pub(crate) enum FrameEvent<'a> {
    /// The host sends this request.
    Request(HostId, &'a Bytes),
    /// The host sends this response.
    Response(HostId, &'a Bytes),
    /// This frame with a snapshot reaches the host. The observer may damage it.
    Snapshot(HostId, &'a mut Bytes),
}

#[derive(Clone)]
struct SimulatedListener {
    host: HostId,
    process: ProcessId,
    fingerprint: Fingerprint,
    server: Arc<dyn Handler>,
}

/// One process's connection to the simulated network.
pub(crate) struct SimulatedWire {
    socket: WeakNetwork,
    host: HostId,
    process: ProcessId,
    address: String,
    fingerprint: Fingerprint,
}

/// A weak reference to the network, held by each `SimulatedWire`. A strong reference would form a cycle, because the network owns
/// the listening servers and each server owns its `SimulatedWire`.
struct WeakNetwork {
    inner: Weak<Mutex<Inner>>,
    recorder: TraceRecorder,
}

impl WeakNetwork {
    fn network(&self) -> SimulatedNetwork {
        let inner = self.inner.upgrade().expect("the network is there as long as its world runs");
        SimulatedNetwork { inner, recorder: self.recorder.clone() }
    }
}

impl SimulatedNetwork {
    pub(super) fn new(way: Duration, recorder: TraceRecorder) -> Self {
        let inner = Inner {
            listening: BTreeMap::new(),
            dark: BTreeSet::new(),
            outages: BTreeMap::new(),
            slow_links: BTreeMap::new(),
            queued_until: BTreeMap::new(),
            connections: BTreeSet::new(),
            way,
            lost_percent: 0,
            observer: Arc::new(|_| {}),
        };
        Self { inner: Arc::new(Mutex::new(inner)), recorder }
    }

    /// Creates a network that shows its frames to `observer`.
    pub(crate) fn observed(way: Duration, observer: impl Fn(FrameEvent<'_>) + Send + Sync + 'static) -> Self {
        let network = Self::new(way, TraceRecorder::default());
        network.inner.lock().observer = Arc::new(observer);
        network
    }

    /// Returns the connection of a process that runs `replica` on `host`.
    pub(crate) fn wire(&self, host: HostId, replica: ReplicaId, process: ProcessId) -> SimulatedWire {
        let socket = WeakNetwork { inner: Arc::downgrade(&self.inner), recorder: self.recorder.clone() };
        SimulatedWire { socket, host, process, address: address(replica), fingerprint: fingerprint(replica) }
    }

    pub(crate) fn cut(&self, number: u64, outage: Outage) {
        self.inner.lock().outages.insert(number, outage);
    }

    pub(super) fn slow_down(&self, number: u64, link: SlowLink) {
        self.inner.lock().slow_links.insert(number, link);
    }

    pub(crate) fn end_outage(&self, number: u64) {
        self.inner.lock().outages.remove(&number);
        self.inner.lock().slow_links.remove(&number);
    }

    pub(super) fn end_all_outages(&self) {
        self.inner.lock().outages.clear();
        self.inner.lock().slow_links.clear();
    }

    pub(super) fn set_conditions(&self, way: Duration, lost_percent: u64) {
        let mut inner = self.inner.lock();
        (inner.way, inner.lost_percent) = (way, lost_percent);
    }

    /// Disconnects a killed process as its kernel would. Peers see their connections close, and new connections are refused.
    pub(super) fn unplug(&self, world: &SimulatedWorld, process: ProcessId) {
        let gone = self.take_away(process);
        for gone in gone {
            let others: Vec<SimulatedListener> = self.inner.lock().listening.values().flatten().cloned().collect();
            for other in others.into_iter().filter(|other| other.host != gone.host) {
                let (network, from, fingerprint) = (self.clone(), gone.host, gone.fingerprint);
                drop(world.spawn_in(other.process, async move {
                    let travel = network.random_delay(&self::world());
                    travel.await;
                    if network.arrives(&self::world(), from, other.host, FrameKind::default()) {
                        other.server.connection_ended(&fingerprint);
                    }
                }));
            }
        }
    }

    /// Disconnects the process of a machine that lost power. Peers get neither responses nor errors from its address.
    pub(super) fn power_off(&self, process: ProcessId, address: &str) {
        self.take_away(process);
        self.inner.lock().dark.insert(address.to_owned());
    }

    /// Marks the machine at `address` as switched on again.
    pub(super) fn power_on(&self, address: &str) {
        self.inner.lock().dark.remove(address);
    }

    /// Stops listening for `process`, without telling its peers. New connections are refused.
    pub(crate) fn close(&self, process: ProcessId) {
        self.take_away(process);
    }

    fn observe(&self, event: FrameEvent<'_>) {
        (self.inner.lock().observer)(event);
    }

    fn take_away(&self, process: ProcessId) -> Vec<SimulatedListener> {
        let mut gone = Vec::new();
        for listeners in self.inner.lock().listening.values_mut() {
            gone.extend(listeners.extract_if(.., |listener| listener.process == process));
        }
        gone
    }

    /// Waits until a frame between an official node's machine and a replica has arrived, or forever if it is lost.
    ///
    /// Only a host's own filter or slow link affects it. A partition separates the replicas alone, so that the nodes also reach a
    /// replica whose state is outdated.
    pub(super) async fn carry_for_client(&self, from: HostId, to: HostId, frame: FrameKind) {
        self.travel(from, to, None).await;
        let is_filter = |outage: &&Outage| matches!(outage, Outage::Filter { .. });
        if self.inner.lock().outages.values().filter(is_filter).any(|outage| outage.cuts(from, to, frame)) {
            std::future::pending::<()>().await;
        }
    }

    /// Decides whether a frame in transit arrives, given the active partitions and the random loss rate.
    fn arrives(&self, world: &SimulatedWorld, from: HostId, to: HostId, frame: FrameKind) -> bool {
        let inner = self.inner.lock();
        let cut = inner.outages.values().any(|outage| outage.cuts(from, to, frame));
        !cut && world.below(100) >= inner.lost_percent
    }

    /// Returns a random delay for one frame. It is usually short but sometimes up to the maximum, so that later frames overtake
    /// earlier frames.
    fn random_delay(&self, world: &SimulatedWorld) -> SimulatedSleep {
        let way = u64::try_from(self.inner.lock().way.as_micros()).unwrap_or(u64::MAX);
        let span = if world.below(10) == 0 { way } else { way / 4 };
        world.sleep(Duration::from_micros(50 + world.below(span)))
    }

    /// Waits until a frame has crossed the network.
    async fn travel(&self, from: HostId, to: HostId, connection: Option<PooledConnection>) {
        let usual = self.random_delay(&world());
        usual.await;
        let extra = self.slow_link_delay(from, to, connection);
        if !extra.is_zero() {
            pause(extra).await;
        }
    }

    /// Waits for as long as slow links hold up the handshakes of a new connection.
    async fn shake_hands(&self, from: HostId, to: HostId) {
        let round_trip = |_| self.slow_link_delay(from, to, None) + self.slow_link_delay(to, from, None);
        let extra: Duration = (0..HANDSHAKE_ROUND_TRIPS).map(round_trip).sum();
        if !extra.is_zero() {
            pause(extra).await;
        }
    }

    fn slow_link_delay(&self, from: HostId, to: HostId, connection: Option<PooledConnection>) -> Duration {
        let world = world();
        let mut inner = self.inner.lock();
        let own_delay: Duration = inner.slow_links.values().map(|link| link.draw_delay(&world, from, to)).sum();
        let Some(connection) = connection.filter(|_| !inner.slow_links.is_empty()) else { return own_delay };
        let queued_until = inner.queued_until.entry((connection, to)).or_default();
        *queued_until = (world.elapsed() + own_delay).max(*queued_until);
        *queued_until - world.elapsed()
    }

    /// Delivers one copy of a frame and returns the response. Returns `None` if the frame or the response is lost.
    async fn deliver(
        self,
        from: (HostId, Fingerprint),
        to: SimulatedListener,
        connection: Option<PooledConnection>,
        mut outgoing: (WireRoute, Bytes),
    ) -> Option<Result<Bytes, WireError>> {
        let opens_connection = connection.is_none_or(|connection| !self.inner.lock().connections.contains(&connection));
        if opens_connection {
            self.shake_hands(from.0, to.host).await;
        }
        self.travel(from.0, to.host, connection).await;
        let answering = {
            let world = world();
            if !self.arrives(&world, from.0, to.host, FrameKind { is_request: true, opens_connection, bytes: outgoing.1.len() }) {
                return None;
            }
            self.inner.lock().connections.extend(connection);
            if outgoing.0 == WireRoute::Snapshot {
                self.observe(FrameEvent::Snapshot(to.host, &mut outgoing.1));
            }
            self.recorder.frame(world.elapsed(), from.0, to.host, &outgoing.1);
            world.spawn_in(to.process, answer(to.server, from.1, outgoing))
        };
        let answer = answering.await?.inspect(|frame| self.observe(FrameEvent::Response(to.host, frame)));
        self.travel(to.host, from.0, connection).await;
        let world = world();
        if !self.arrives(
            &world,
            to.host,
            from.0,
            FrameKind { bytes: answer.as_ref().map_or(0, Bytes::len), ..FrameKind::default() },
        ) {
            return None;
        }
        let answer = answer.ok_or(WireError::Broken { reason: "refused".to_owned() });
        self.recorder.frame(world.elapsed(), to.host, from.0, answer.as_deref().unwrap_or_default());
        Some(answer)
    }
}

/// Passes a frame to the receiving process's handler for its kind of message, as the production listener does, and returns the
/// response.
async fn answer(server: Arc<dyn Handler>, sender: Fingerprint, (route, frame): (WireRoute, Bytes)) -> Option<Bytes> {
    match route {
        WireRoute::Admission => Some(server.testify(&sender)),
        WireRoute::Envelope => server.deliver(&sender, frame).await,
        WireRoute::Frame | WireRoute::Snapshot if server.admits(&sender) => server.answer(sender, &frame).await,
        WireRoute::Frame | WireRoute::Snapshot => server.turn_away(&sender),
    }
}

impl Wire for SimulatedWire {
    fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    fn carry(&self, outgoing: WireRequest) -> BoxFuture<'_, Result<Bytes, WireError>> {
        let (world, network) = (world(), self.socket.network());
        let (listener, is_dark) = {
            let inner = network.inner.lock();
            let listener = inner.listening.get(&outgoing.address).and_then(|held| held.last().cloned());
            (listener, inner.dark.contains(&outgoing.address))
        };
        // A switched-off machine never responds, but a clone of it may be listening at the same address.
        if is_dark && listener.is_none() {
            return Box::pin(std::future::pending());
        }
        let Some(listener) = listener.filter(|listener| listener.fingerprint == outgoing.fingerprint) else {
            let refused = network.random_delay(&world);
            return Box::pin(async move {
                refused.await;
                Err(WireError::Unreachable { reason: "nobody listens there".to_owned() })
            });
        };
        network.observe(FrameEvent::Request(self.host, &outgoing.frame));
        let (answer, answered) = oneshot::channel();
        let copies = if world.below(100) < DUPLICATED_PERCENT { 2 } else { 1 };
        let mut answer = Some(answer);
        let connection = outgoing.lane.map(|lane| (self.process, listener.process, lane));
        for _ in 0..copies {
            let content = (outgoing.route, outgoing.frame.clone());
            let delivery = network.clone().deliver((self.host, self.fingerprint), listener.clone(), connection, content);
            let answer = answer.take();
            // Deliver the frame in a task outside the sender's process, so that it still arrives if the sender is killed.
            drop(world.spawn_in(ProcessId::default(), async move {
                if let (Some(answered), Some(answer)) = (delivery.await, answer) {
                    drop(answer.send(answered));
                }
            }));
        }
        Box::pin(async move {
            match answered.await {
                Ok(answered) => answered,
                // A lost frame produces no error, so the sender waits until its own timeout.
                Err(_) => std::future::pending().await,
            }
        })
    }

    fn listen(&self, server: Arc<dyn Handler>, stop: CancellationToken) -> BoxFuture<'_, io::Result<ServeFuture>> {
        let Self { host, process, fingerprint, .. } = *self;
        let listener = SimulatedListener { host, process, fingerprint, server };
        self.socket.network().inner.lock().listening.entry(self.address.clone()).or_default().push(listener);
        let serving: ServeFuture = Box::pin(async move { stop.cancelled().await });
        Box::pin(async move { Ok(serving) })
    }
}

pub(crate) fn world() -> SimulatedWorld {
    SimulatedWorld::current().expect("frames travel only while the world runs")
}
