//! The background task that keeps this replica's pool in sync with the other replicas' pools and with the chain.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use ollin_consensus::SigningLog;
use ollin_link::{Encoded, Inbox, ServiceRequest, Versioned};
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::ReplicaId;
use ollin_verifier::ProofSource;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::catch_up::CATCH_UP_SLOTS;
use crate::error::PoolError;
use crate::index::{MAX_PENDING, TxSource};
use crate::mempool::{Mempool, read_body};
use crate::message::{BodiesResponse, POOL, PoolRequest, PoolVersion, SentRequest};
use crate::pool::Pool;
use crate::proof::VerifiedTx;

/// The interval between two comparisons with the other replicas' pools.
const COMPARE_INTERVAL: Duration = Duration::from_secs(1);
/// The number of comparisons with other replicas' pools after which transactions that this pool refused are fetched and tried
/// again. By then the pool may have space, or a missing anchor block may have arrived. A new block also triggers a retry.
const COMPARISONS_UNTIL_RETRY: usize = 10;
/// The maximum number of requests from other replicas that are handled concurrently.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// The maximum number of characters kept from the failure reason that another replica reports for a transaction.
const MAX_REASON_CHARS: usize = 200;

/// The background task of a [`Mempool`]. It serves the other replicas' requests, compares pools with them, and follows the chain.
pub struct PoolSync {
    mempool: Mempool,
    questions: Inbox<SentRequest, Encoded>,
    failures: mpsc::Receiver<Vec<(TxHash, String)>>,
}

impl PoolSync {
    /// Connects a pool to the other replicas' pools, and returns its handle and background task. The task must run for the pools
    /// to stay in sync.
    pub fn connect(pool: Pool, log: &SigningLog) -> (Mempool, Self) {
        let ((link, questions), (failed, failures)) = (log.link(POOL), mpsc::channel(4));
        let mempool = Mempool::new(pool, link, log.role(), failed);
        (mempool.clone(), Self { mempool, questions, failures })
    }

    /// Runs the background work until `shutdown` is cancelled.
    pub async fn run(self, shutdown: CancellationToken) {
        let Self { mempool, questions, failures } = self;
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = serve(&mempool, questions) => {}
            () = compare(&mempool) => {}
            () = follow(&mempool) => {}
            () = drop_failed(&mempool, failures) => {}
        }
    }
}

async fn serve(mempool: &Mempool, questions: Inbox<SentRequest, Encoded>) {
    let serve_one = |ServiceRequest { from, message, reply }: ServiceRequest<SentRequest, Encoded>| async move {
        let (version, request) = match message {
            Versioned::V1(request) => (PoolVersion::Plain, request),
            Versioned::V2(request) if mempool.versions().contains(&PoolVersion::Verifying) => (PoolVersion::Verifying, request),
            Versioned::V2(_) => return,
        };
        match answer(mempool, from, version, request).await {
            Ok(answer) => reply.send(&answer),
            Err(error) => tracing::debug!(%from, %error, "cannot serve a pool request from another replica"),
        }
    };
    questions.handle(MAX_CONCURRENT_REQUESTS, serve_one).await;
}

async fn answer(mempool: &Mempool, from: ReplicaId, version: PoolVersion, request: PoolRequest) -> Result<Encoded, PoolError> {
    match request {
        PoolRequest::Offer(bytes) => {
            let Some(tx) = mempool.blocking(move |pool| Ok(read_body(pool, from, &bytes))).await? else {
                return Ok(Encoded::new(version as u8, &false));
            };
            mempool.await_anchor(&tx).await;
            let hash = tx.hash;
            let Some(tx) = mempool.verify_from_replica(tx, version, ProofSource::Query).await else {
                return Ok(Encoded::new(version as u8, &mempool.pool().is_pending(hash)));
            };
            Ok(Encoded::new(version as u8, &add_from_replica(mempool, tx).await?))
        }
        // A replica that is behind L1 reports no transactions, because its pending transactions may have been mined long ago.
        PoolRequest::Pending if !mempool.pool().is_current() => Ok(Encoded::new(version as u8, &Vec::<TxHash>::new())),
        PoolRequest::Pending => mempool.blocking(move |pool| Ok(Encoded::new(version as u8, &pool.pending()))).await,
        PoolRequest::Bodies(hashes) => {
            let read = move |pool: &Pool| {
                let bodies: BodiesResponse = std::array::from_fn(|index| Some(pool.bytes(*hashes.get(index)?)?.into()));
                Ok(Encoded::new(version as u8, &bodies))
            };
            mempool.blocking(read).await
        }
        PoolRequest::Failed(failed) => {
            let failed =
                failed.into_iter().map(|(hash, reason)| (hash, reason.chars().take(MAX_REASON_CHARS).collect())).collect();
            mempool.blocking(|pool| pool.drop_failed(failed)).await.map(|()| Encoded::new(version as u8, &()))
        }
    }
}

async fn add_from_replica(mempool: &Mempool, tx: VerifiedTx) -> Result<bool, PoolError> {
    let hash = tx.hash;
    let added = mempool.blocking(move |pool| pool.add(&tx, TxSource::Replica)).await?;
    Ok(added.inspect_err(|refusal| tracing::debug!(%hash, %refusal, "refused a transaction from another replica")).is_ok())
}

/// Periodically fetches the transactions that are pending on other replicas but missing here. Otherwise a replica that was down
/// would never get them, and another crash could lose them.
async fn compare(mempool: &Mempool) {
    drop(mempool.pool().archiver.view().wait_for(|view| view.synced_at.is_some()).await);
    let synced_at = Instant::now();
    let catch_up_time = Duration::from_secs(mempool.pool().l1.schedule().slot_duration.saturating_mul(CATCH_UP_SLOTS));
    let tip = || mempool.pool().archiver.view().borrow().tips.proposed;
    loop {
        let (mut tried, at) = (BTreeSet::new(), tip());
        for _ in 0..COMPARISONS_UNTIL_RETRY {
            if tip() != at {
                break;
            }
            for replica in mempool.link.replicas() {
                if let Err(error) = compare_with(mempool, replica, &mut tried).await {
                    tracing::debug!(%replica, %error, "cannot compare pools with another replica");
                }
            }
            if synced_at.elapsed() >= catch_up_time {
                mempool.catch_up.end();
            }
            tokio::time::sleep(COMPARE_INTERVAL).await;
        }
    }
}

async fn compare_with(mempool: &Mempool, replica: ReplicaId, tried: &mut BTreeSet<TxHash>) -> Result<(), PoolError> {
    let mut lacking: Vec<TxHash> = mempool.ask(replica, &PoolRequest::Pending).await.unwrap_or_default();
    lacking.truncate(MAX_PENDING);
    lacking.retain(|hash| !tried.contains(hash) && !mempool.pool().index.read().has_admitted(*hash));
    // Mined transactions are filtered out, because a replica that is a block behind lists them too.
    let split = move |pool: &Pool| {
        let (mut mined, mut unknown) = (Vec::new(), Vec::new());
        for hash in lacking {
            if pool.archiver.block_of(hash)?.is_some() { mined.push(hash) } else { unknown.push(hash) }
        }
        Ok((mined, unknown))
    };
    let (mined, unknown) = mempool.blocking(split).await?;
    tried.extend(mined);
    let mut fetched = pin!(mempool.fetch(replica, unknown, ProofSource::Peer));
    while let Some((hash, verified)) = fetched.next().await {
        tried.insert(hash);
        if let Some(tx) = verified {
            add_from_replica(mempool, tx).await?;
        }
    }
    Ok(())
}

async fn follow(mempool: &Mempool) {
    let (mut view, mut was_failing) = (mempool.pool().archiver.view(), false);
    while view.changed().await.is_ok() {
        let failure = mempool.blocking(Pool::follow).await.err().filter(|error| !matches!(error, PoolError::NotSynced));
        if let Some(error) = failure.as_ref().filter(|_| !was_failing) {
            tracing::warn!(%error, "cannot update the pool to match the chain");
        }
        was_failing = failure.is_some();
    }
}

async fn drop_failed(mempool: &Mempool, mut failures: mpsc::Receiver<Vec<(TxHash, String)>>) {
    while let Some(failed) = failures.recv().await {
        // The other replicas drop the transactions first. Otherwise the next pool comparison would fetch them back.
        let request = PoolRequest::Failed(failed.clone());
        join_all(mempool.link.replicas().into_iter().map(|replica| mempool.ask::<()>(replica, &request))).await;
        if let Err(error) = mempool.blocking(|pool| pool.drop_failed(failed)).await {
            tracing::warn!(%error, "cannot drop failed transactions from the pool");
        }
    }
}
