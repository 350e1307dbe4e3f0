//! The [`Gossip`] handle that the rest of the node uses, and the background tasks that serve it.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::Address;
use ollin_archiver::ArchiverHandle;
use ollin_consensus::{ServiceLink, SigningLog};
use ollin_keystore::Keystore;
use ollin_l1::L1;
use ollin_link::Inbox;
use ollin_mempool::Mempool;
use ollin_p2p::{Inbound, NetworkHandle, NetworkView};
use ollin_protocol::gossip::SigningDomain;
use ollin_protocol::request::StatusMessage;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::board::Board;
use crate::committees::{NearbyCommittees, SlotCommittee};
use crate::gate::{Gate, SignedPart};
use crate::mirror::{MIRROR, Mirror, MirrorBatch, MirrorStatus};
use crate::outlet::{Outlet, Release};
use crate::{evidence, serve, transactions};

/// The capacity of the queue of this cluster's signatures waiting to be published. It covers several slots of the largest
/// committee.
const RELEASE_QUEUE_CAPACITY: usize = 4096;
/// The capacity of the queue of foreign signatures that wait to be reported to the signing log. It can be small, because one
/// signature is enough to freeze its attester.
const EVIDENCE_QUEUE_CAPACITY: usize = 64;
/// The capacity of the queue of transactions that this replica gossips on behalf of replicas that have no peers.
const DELEGATED_QUEUE_CAPACITY: usize = 256;

/// The components of a replica that gossip depends on.
#[derive(Clone)]
pub struct GossipParts {
    pub network: NetworkHandle,
    /// The signing log, which supplies the payloads of the cluster's own messages.
    pub log: SigningLog,
    /// The keystore, which signs peers' authentication challenges and writes the outlet record.
    pub keystore: Arc<Keystore>,
    /// The L1 client, from which committees are read.
    pub l1: L1,
    /// The archiver, which provides the chain's blocks and tips.
    pub archiver: ArchiverHandle,
    pub mempool: Mempool,
}

/// A handle to a replica's gossip service. Clones share the same state.
#[derive(Clone)]
pub struct Gossip(pub(crate) Arc<GossipState>);

/// The background tasks that serve a [`Gossip`] handle.
pub struct GossipTasks {
    gossip: Gossip,
    inbound: Inbound,
    releases: mpsc::Receiver<Release>,
    foreign: mpsc::Receiver<SignedPart>,
    delegated: mpsc::Receiver<TxHash>,
    questions: Inbox<MirrorBatch, MirrorStatus>,
}

pub(crate) struct GossipState {
    pub(crate) parts: GossipParts,
    pub(crate) schedule: Schedule,
    pub(crate) domain: SigningDomain,
    pub(crate) board: watch::Sender<Board>,
    pub(crate) committees: NearbyCommittees,
    pub(crate) outlet: Outlet,
    pub(crate) mirror: Mirror,
    pub(crate) link: ServiceLink<MirrorBatch, MirrorStatus>,
    pub(crate) foreign: mpsc::Sender<SignedPart>,
    pub(crate) delegated: mpsc::Sender<TxHash>,
    /// The slot and signing root of the latest gossiped attestation by each key in the keystore. The gate writes them, and the
    /// admin port reads them to detect a key that is in use elsewhere.
    pub(crate) observed_attestations: Mutex<BTreeMap<Address, (Slot, SigningRoot)>>,
}

impl Gossip {
    /// Creates the handle and its background tasks. Nothing is received or sent until the tasks run.
    pub fn new(parts: GossipParts, inbound: Inbound) -> (Self, GossipTasks) {
        let (link, questions) = parts.log.link(MIRROR);
        let (to_outlet, releases) = mpsc::channel(RELEASE_QUEUE_CAPACITY);
        let (to_evidence, foreign) = mpsc::channel(EVIDENCE_QUEUE_CAPACITY);
        let (to_publish, delegated) = mpsc::channel(DELEGATED_QUEUE_CAPACITY);
        let gossip = Self(Arc::new(GossipState {
            schedule: parts.l1.schedule(),
            domain: SigningDomain::v4(parts.l1.constants().chain_id, parts.l1.contracts().rollup),
            parts,
            board: watch::Sender::default(),
            committees: NearbyCommittees::default(),
            outlet: Outlet::new(to_outlet),
            mirror: Mirror::new(),
            link,
            foreign: to_evidence,
            delegated: to_publish,
            observed_attestations: Mutex::default(),
        }));
        (gossip.clone(), GossipTasks { gossip, inbound, releases, foreign, delegated, questions })
    }

    /// Subscribes to the board of accepted proposals and attestations, which includes this cluster's own messages.
    pub fn board(&self) -> watch::Receiver<Board> {
        self.0.board.subscribe()
    }

    /// Subscribes to this replica's view of its p2p connections.
    pub fn network(&self) -> watch::Receiver<Arc<NetworkView>> {
        self.0.parts.network.view()
    }

    /// Returns the signing domain, from which the signing roots of messages are computed.
    pub fn domain(&self) -> SigningDomain {
        self.0.domain
    }

    /// Waits until the committee of `slot` has been fetched from L1, and returns it. Only slots near the current slot are
    /// fetched, so the caller must apply a timeout.
    pub async fn wait_for_committee(&self, slot: Slot) -> SlotCommittee {
        self.0.committees.wait_for(&self.0.schedule, slot).await
    }

    /// Returns the committee and the proposer of `slot`, or `None` if they have not been fetched from L1.
    pub fn cached_committee(&self, slot: Slot) -> Option<SlotCommittee> {
        self.0.committees.known(&self.0.schedule, slot)
    }

    /// Queues one of this cluster's signatures to be gossiped by every replica. Returns immediately.
    pub fn release(&self, release: Release) {
        self.0.outlet.release(release);
    }

    /// Returns the slot and signing root of the latest gossiped attestation by each key in the keystore.
    pub fn observed_attestations(&self) -> BTreeMap<Address, (Slot, SigningRoot)> {
        self.0.observed_attestations.lock().clone()
    }

    /// Returns the other replicas that have the same peer key as this one.
    pub fn replicas_with_our_peer_key(&self) -> Vec<ReplicaId> {
        self.0.mirror.replicas_with(self.network().borrow().record.peer_id())
    }
}

impl GossipTasks {
    /// Runs all gossip tasks until `shutdown` is cancelled.
    pub async fn run(self, shutdown: CancellationToken) {
        let Self { gossip, inbound, releases, foreign, delegated, questions } = self;
        let (shared, gate) = (&*gossip.0, Gate::new(gossip.clone()));
        let work = async {
            tokio::join!(
                shared.committees.keep_updated(&shared.parts),
                gate.validate_all(inbound.proposals),
                gate.validate_all(inbound.attestations),
                shared.outlet.run(&gossip, releases),
                shared.mirror.run(shared, &gate, questions),
                evidence::report(shared, foreign),
                transactions::run(shared, inbound.transactions, delegated),
                serve::run(&gossip, inbound.requests),
                announce_tips(&shared.parts),
            )
        };
        shutdown.run_until_cancelled(work).await;
    }
}

/// Updates the chain tips that this replica reports in p2p status handshakes, whenever the archiver's tips change.
async fn announce_tips(GossipParts { network, archiver, .. }: &GossipParts) {
    let mut view = archiver.view();
    loop {
        let tips = view.borrow_and_update().tips;
        network.set_status(StatusMessage {
            latest_block: tips.proposed.block,
            latest_block_hash: tips.proposed.block_hash.to_word().to_string(),
            finalized_block: tips.finalized.block,
            ..network.status()
        });
        if view.changed().await.is_err() {
            return;
        }
    }
}
