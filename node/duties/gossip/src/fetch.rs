//! Fetches the transactions of a block that this replica lacks, from the other replicas and from peers.

mod rotation;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_mempool::{CheckedTx, Mempool, Pool, PoolError};
use ollin_p2p::{PeerId, PeerResponse, Penalty};
use ollin_protocol::field::Fr;
use ollin_protocol::request::{BlockTxsRequest, BlockTxsResponse};
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::Slot;
use parking_lot::Mutex;
use rotation::PeerRotation;
use tokio::time::sleep;

use crate::gossip::{Gossip, GossipState};
use crate::serve::MAX_BODIES_PER_RESPONSE;

/// The delay between a peer's response and the next request. It keeps the requests to one peer below eight per second.
const PEER_REQUEST_INTERVAL: Duration = Duration::from_millis(130);
/// The delay before the next request after a peer responds with a rate limit error.
const RATE_LIMIT_BACKOFF: Duration = Duration::from_secs(1);
/// The delay before the next request after the proof verifier gave no verdict.
const VERIFIER_BACKOFF: Duration = Duration::from_secs(1);
/// The delay between two requests to the other replicas for missing transactions.
const REPLICA_REQUEST_INTERVAL: Duration = Duration::from_millis(250);
/// The interval at which the pool is checked for the missing transactions, which may also arrive by gossip.
const POOL_POLL_INTERVAL: Duration = Duration::from_millis(5);

struct Fetch<'a> {
    shared: &'a GossipState,
    slot: Slot,
    archive: Fr,
    hashes: Vec<TxHash>,
    /// The choice of peers, which the concurrent requests share. The lock is held for a single update.
    rotation: Mutex<PeerRotation>,
}

impl Gossip {
    /// Fetches a block's missing transactions, and returns once the pool has all of them. The pool keeps them for the block's
    /// slot. The function never gives up, so the caller must apply a timeout.
    ///
    /// `archive` is the archive root after the block. `delivered_by` is the peer that is most likely to have the transactions.
    pub async fn fetch_bodies(&self, slot: Slot, archive: Fr, tx_hashes: &[Fr], delivered_by: Option<PeerId>) {
        let hashes: Vec<TxHash> = tx_hashes.iter().copied().map(TxHash::new).collect();
        let rotation = Mutex::new(PeerRotation::new(delivered_by, rand::random()));
        let fetch = Fetch { shared: &self.0, slot, archive, hashes, rotation };
        if fetch.hashes.is_empty() {
            return;
        }
        let listed = fetch.hashes.clone();
        let reserved = self.0.parts.mempool.blocking(move |pool| {
            pool.reserve(slot, &listed);
            Ok(())
        });
        drop(reserved.await);
        let complete = async {
            while !fetch.missing().is_empty() {
                sleep(POOL_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = complete => {}
            never = fetch.ask_replicas() => match never {},
            never = fetch.ask_peers() => match never {},
        }
    }
}

impl Fetch<'_> {
    fn missing(&self) -> Vec<TxHash> {
        let pool = self.shared.parts.mempool.pool();
        self.hashes.iter().copied().filter(|hash| !pool.holds(*hash)).collect()
    }

    async fn ask_replicas(&self) -> ! {
        loop {
            self.shared.parts.mempool.hold_from_replicas(self.slot, self.missing()).await;
            sleep(REPLICA_REQUEST_INTERVAL).await;
        }
    }

    /// Requests the missing transactions from one peer after another. Concurrent requests ask for different transactions if more are
    /// missing than fit into one response.
    async fn ask_peers(&self) -> ! {
        let (mut requests, mut positions) = (FuturesUnordered::new(), BTreeMap::new());
        loop {
            let (lacking, view) = (self.missing(), self.shared.parts.network.view().borrow().clone());
            let chunks: Vec<&[TxHash]> = lacking.chunks(MAX_BODIES_PER_RESPONSE).collect();
            let chosen = if chunks.is_empty() { Vec::new() } else { self.rotation.lock().choose(&view.peers, Instant::now()) };
            for peer in chosen {
                // Each peer starts at another chunk and then moves on, because it may have only some of the transactions.
                let first = positions.len();
                let position = *positions.entry(peer).and_modify(|position| *position += 1).or_insert(first);
                let wanted = chunks[position % chunks.len()].iter().copied().collect();
                requests.push(async move {
                    sleep(self.ask(peer, wanted).await).await;
                    self.rotation.lock().finish(peer);
                });
            }
            tokio::select! {
                Some(()) = requests.next() => {}
                () = sleep(PEER_REQUEST_INTERVAL) => {}
            }
        }
    }

    /// Requests the `wanted` transactions from a peer and stores those that arrive. Returns the delay before the next request.
    async fn ask(&self, peer: PeerId, wanted: BTreeSet<TxHash>) -> Duration {
        let (parts, slot) = (&self.shared.parts, self.slot);
        let request = BlockTxsRequest {
            archive: self.archive,
            tx_hashes: wanted.iter().map(|hash| hash.get()).collect(),
            wanted: self.hashes.iter().map(|hash| wanted.contains(hash)).collect(),
        };
        let bytes = match parts.network.request_block_txs(peer, request.encode()).await {
            Ok(PeerResponse::Success(bytes)) => bytes,
            Ok(PeerResponse::RateLimited) => return RATE_LIMIT_BACKOFF,
            Ok(PeerResponse::BadRequest | PeerResponse::NotFound | PeerResponse::Failed) | Err(_) => {
                return PEER_REQUEST_INTERVAL;
            }
        };
        self.rotation.lock().mark_answered(peer);
        match store_response(&parts.mempool, slot, wanted, bytes).await {
            Ok(None) => {}
            Ok(Some(penalty)) => {
                metrics::counter!("ollin_p2p_refusals_total", "reason" => "bad_answer").increment(1);
                parts.network.penalize(peer, penalty).await;
            }
            // The verifier logs its own faults.
            Err(PoolError::Verifier(_)) => return VERIFIER_BACKOFF,
            Err(error) => tracing::warn!(%slot, %error, "cannot store fetched transactions"),
        }
        PEER_REQUEST_INTERVAL
    }
}

/// Stores the wanted transactions from a peer's response in the pool. Returns a penalty for the peer if the response is invalid.
async fn store_response(
    mempool: &Mempool,
    slot: Slot,
    wanted: BTreeSet<TxHash>,
    bytes: Vec<u8>,
) -> Result<Option<Penalty>, PoolError> {
    let Some(bodies) = mempool.blocking(move |pool| Ok(read_response(pool, &wanted, &bytes))).await? else {
        return Ok(Some(Penalty::Severe));
    };
    metrics::counter!("ollin_p2p_fetched_transactions_total").increment(bodies.len() as u64);
    Ok((!mempool.verify_and_hold(slot, bodies).await?).then_some(Penalty::Severe))
}

/// Returns the wanted transactions in a peer's response that the pool lacks, or `None` if the response or one of them is malformed.
fn read_response(pool: &Pool, wanted: &BTreeSet<TxHash>, bytes: &[u8]) -> Option<Vec<CheckedTx>> {
    let response = BlockTxsResponse::decode(bytes).ok()?;
    // An unrequested transaction is skipped without a penalty, because the peer may know a different block with the same archive
    // root.
    let new =
        response.txs.into_iter().filter(|tx| wanted.contains(&tx.hash) && !pool.holds(tx.hash)).take(MAX_BODIES_PER_RESPONSE);
    new.map(|tx| pool.check_body(tx).ok()).collect()
}
