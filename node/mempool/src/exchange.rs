//! The task that keeps this pool like those of the other replicas, and in line with the chain.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt, stream};
use ollin_consensus::SigningLog;
use ollin_link::Question;
use ollin_protocol::tx::TxHash;
use ollin_protocol::units::ReplicaId;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::error::PoolError;
use crate::form::CheckedTx;
use crate::index::{MAX_PENDING, Source};
use crate::mempool::{Mempool, read_body};
use crate::message::{Bodies, POOL, Request};
use crate::pool::Pool;

/// Pause between two comparisons with the other pools.
const COMPARE_EVERY: Duration = Duration::from_secs(1);
/// After so many of them, and after each block, what was refused here gets another try: there may be room, or its anchor may have come.
const COMPARISONS_UNTIL_RETRY: usize = 10;
/// Questions that are answered at once.
const ANSWERING: usize = 16;
/// Characters of another replica's reason that are kept.
const REASON_CHARS: usize = 200;

/// The background work of a [`Mempool`].
pub struct Exchange {
    mempool: Mempool,
    questions: mpsc::Receiver<Question>,
    failures: mpsc::Receiver<Vec<(TxHash, String)>>,
}

impl Exchange {
    /// Connects a pool to those of the other replicas. Nothing moves between them unless the exchange runs.
    pub fn connect(pool: Pool, log: &SigningLog) -> (Mempool, Self) {
        let ((link, questions), (failed, failures)) = (log.link(POOL), mpsc::channel(4));
        let mempool = Mempool::new(pool, link, log.role(), failed);
        (mempool.clone(), Self { mempool, questions, failures })
    }

    /// Works until `shutdown`.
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

async fn serve(mempool: &Mempool, mut questions: mpsc::Receiver<Question>) {
    let serve_one = |Question { from, bytes, reply }| async move {
        let Some(request) = POOL.decode(&bytes) else { return tracing::debug!(%from, "another pool is not understood") };
        match answer(mempool, from, request).await {
            Ok(answer) => drop(reply.send(answer)),
            Err(error) => tracing::debug!(%from, %error, "another pool gets no answer"),
        }
    };
    stream::poll_fn(|context| questions.poll_recv(context)).for_each_concurrent(ANSWERING, serve_one).await;
}

async fn answer(mempool: &Mempool, from: ReplicaId, request: Request) -> Result<Bytes, PoolError> {
    match request {
        Request::Offer(bytes) => {
            let Some(tx) = mempool.blocking(move |pool| Ok(read_body(pool, from, &bytes))).await? else {
                return Ok(POOL.encode(&false));
            };
            mempool.await_anchor(&tx).await;
            Ok(POOL.encode(&take(mempool, tx).await?))
        }
        // A replica that has lost L1 still counts as pending what the others have long mined.
        Request::Pending if !mempool.pool().is_current() => Ok(POOL.encode(&Vec::<TxHash>::new())),
        Request::Pending => mempool.blocking(|pool| Ok(POOL.encode(&pool.pending()))).await,
        Request::Bodies(hashes) => {
            let read = move |pool: &Pool| {
                let bodies: Bodies = std::array::from_fn(|index| Some(pool.bytes(*hashes.get(index)?)?.into()));
                Ok(POOL.encode(&bodies))
            };
            mempool.blocking(read).await
        }
        Request::Failed(failed) => {
            let failed = failed.into_iter().map(|(hash, reason)| (hash, reason.chars().take(REASON_CHARS).collect())).collect();
            mempool.blocking(|pool| pool.fail(failed)).await.map(|()| POOL.encode(&()))
        }
    }
}

async fn take(mempool: &Mempool, tx: CheckedTx) -> Result<bool, PoolError> {
    let hash = tx.hash;
    let added = mempool.blocking(move |pool| pool.add(&tx, Source::Replica)).await?;
    Ok(added.inspect_err(|refusal| tracing::debug!(%hash, %refusal, "another replica's transaction is not taken")).is_ok())
}

/// Fetches what waits elsewhere and not here. A replica that was away would else never hear of it, and the next kill would lose it.
async fn compare(mempool: &Mempool) {
    drop(mempool.pool().archiver.view().wait_for(|view| view.synced_at.is_some()).await);
    let tip = || mempool.pool().archiver.view().borrow().tips.proposed;
    loop {
        let (mut tried, at) = (BTreeSet::new(), tip());
        for _ in 0..COMPARISONS_UNTIL_RETRY {
            if tip() != at {
                break;
            }
            for replica in mempool.link.replicas() {
                if let Err(error) = compare_with(mempool, replica, &mut tried).await {
                    tracing::debug!(%replica, %error, "the pools are not compared");
                }
            }
            tokio::time::sleep(COMPARE_EVERY).await;
        }
    }
}

async fn compare_with(mempool: &Mempool, replica: ReplicaId, tried: &mut BTreeSet<TxHash>) -> Result<(), PoolError> {
    let mut lacking: Vec<TxHash> = mempool.ask(replica, &Request::Pending).await.unwrap_or_default();
    lacking.truncate(MAX_PENDING);
    lacking.retain(|hash| !tried.contains(hash) && !mempool.pool().index.read().has_admitted(*hash));
    // A replica of an earlier release, or one that is a block behind, lists mined transactions too.
    let split = move |pool: &Pool| {
        let (mut mined, mut unknown) = (Vec::new(), Vec::new());
        for hash in lacking {
            if pool.archiver.block_of(hash)?.is_some() { mined.push(hash) } else { unknown.push(hash) }
        }
        Ok((mined, unknown))
    };
    let (mined, unknown) = mempool.blocking(split).await?;
    tried.extend(mined);
    let mut fetched = pin!(mempool.fetch(replica, unknown));
    while let Some(tx) = fetched.next().await {
        tried.insert(tx.hash);
        take(mempool, tx).await?;
    }
    Ok(())
}

async fn follow(mempool: &Mempool) {
    let (mut view, mut was_failing) = (mempool.pool().archiver.view(), false);
    while view.changed().await.is_ok() {
        let failure = mempool.blocking(Pool::follow).await.err().filter(|error| !matches!(error, PoolError::NotSynced));
        if let Some(error) = failure.as_ref().filter(|_| !was_failing) {
            tracing::warn!(%error, "the pool does not follow the chain");
        }
        was_failing = failure.is_some();
    }
}

async fn drop_failed(mempool: &Mempool, mut failures: mpsc::Receiver<Vec<(TxHash, String)>>) {
    while let Some(failed) = failures.recv().await {
        // The others first: what they still had would come back with the next comparison.
        let request = Request::Failed(failed.clone());
        join_all(mempool.link.replicas().into_iter().map(|replica| mempool.ask::<()>(replica, &request))).await;
        if let Err(error) = mempool.blocking(|pool| pool.fail(failed)).await {
            tracing::warn!(%error, "transactions that failed are not dropped");
        }
    }
}
