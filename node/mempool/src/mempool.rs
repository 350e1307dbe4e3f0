//! The pool as part of a cluster.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::B256;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt, stream};
use ollin_consensus::{Link, Role};
use ollin_execution::{MAX_TRANSACTIONS, Reasons};
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::{ReplicaId, Slot};
use serde::de::DeserializeOwned;
use tokio::sync::{Mutex, Semaphore, broadcast, mpsc, watch};
use tokio::time::timeout;

use crate::error::{PoolError, Refusal};
use crate::form::CheckedTx;
use crate::message::{BODIES_AT_ONCE, Bodies, POOL, Request};
use crate::pool::{Pool, Taken};

/// How long a wallet's answer waits for further replicas once one has the transaction. Who takes longer fetches it by itself.
const STRAGGLERS: Duration = Duration::from_millis(100);
/// How long another replica may take for an answer.
const ANSWER: Duration = Duration::from_secs(5);
/// How long a transaction waits for its anchor: the node that the wallet reads from may have seen L1 a moment sooner.
const ANCHOR: Duration = Duration::from_secs(2);
/// Hashes of wallets' transactions that may wait to be gossiped.
const ANNOUNCEMENTS: usize = 4096;

/// Takes transactions for the whole cluster. Clones are the same one.
#[derive(Clone)]
pub struct Mempool {
    pool: Arc<Pool>,
    pub(crate) link: Link,
    role: watch::Receiver<Role>,
    failed: mpsc::Sender<Vec<(TxHash, String)>>,
    /// Prices of gas, by the L1 block and the time that they were read for. Held while L1 is asked, so that many wallets cost one request.
    fees: Arc<Mutex<BTreeMap<(B256, u64), GasFees>>>,
    /// Wallets are judged one at a time: a flood leaves the other cores to the slot.
    wallets: Arc<Semaphore>,
    announcements: broadcast::Sender<TxHash>,
}

impl Mempool {
    pub(crate) fn new(pool: Pool, link: Link, role: watch::Receiver<Role>, failed: mpsc::Sender<Vec<(TxHash, String)>>) -> Self {
        let (wallets, announcements) = (Arc::new(Semaphore::new(1)), broadcast::Sender::new(ANNOUNCEMENTS));
        Self { pool: Arc::new(pool), link, role, failed, fees: Arc::default(), wallets, announcements }
    }

    /// Returns the hashes of the new transactions that wallets send to this replica from now on. Other replicas' are not among them.
    pub fn announcements(&self) -> broadcast::Receiver<TxHash> {
        self.announcements.subscribe()
    }

    /// This replica's own.
    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Takes a wallet's transaction, whose hash was computed here, and hands it to the other replicas: whichever of them the wallet asks
    /// next knows it. The same one twice is no error.
    ///
    /// # Errors
    /// [`PoolError`] if it could not be judged.
    pub async fn send(&self, tx: Tx) -> Result<Result<(), Refusal>, PoolError> {
        let hash = tx.hash;
        let submit = |pool: &Pool, tx: &Tx, fees| {
            let is_mined = pool.archiver.block_of(tx.hash)?.is_some();
            Ok(pool
                .submit(tx, fees)?
                .map(|taken| (taken, (!is_mined).then(|| POOL.encode(&Request::Offer(tx.to_bytes().into()))))))
        };
        let taken = self.judge(tx, submit).await?;
        metrics::counter!("ollin_pool_sent_total", "result" => if taken.is_ok() { "accepted" } else { "refused" }).increment(1);
        let Ok((newness, Some(offer))) = &taken else { return Ok(taken.map(drop)) };
        let is_handed_over = self.hand_over(offer).await;
        if *newness == Taken::New {
            // It fails only where p2p is off.
            drop(self.announcements.send(hash));
        }
        // A leader may be the last full replica, and needs nobody to land it.
        if is_handed_over || self.role.borrow().active_term().is_some() { Ok(Ok(())) } else { Err(PoolError::NotHandedOver) }
    }

    /// Whether no other full replica was heard a moment ago.
    pub fn is_alone(&self) -> bool {
        self.link.replicas().is_empty()
    }

    /// What the official validators find wrong with a wallet's transaction.
    ///
    /// # Errors
    /// [`PoolError`] if it could not be judged.
    pub async fn check(&self, tx: Tx) -> Result<Reasons, PoolError> {
        self.judge(tx, Pool::check).await
    }

    /// The least that gas costs in the next checkpoint.
    ///
    /// # Errors
    /// [`PoolError`] if L1 does not tell.
    ///
    /// Source: npm @aztec/sequencer-client 4.1.2, `src/global_variable_builder/global_builder.ts`.
    pub async fn min_fees(&self) -> Result<GasFees, PoolError> {
        let (view, schedule) = (self.pool.archiver.view().borrow().clone(), self.pool.l1.schedule());
        let next_block = view.synced_at.ok_or(PoolError::NotSynced)?.timestamp.saturating_add(schedule.ethereum_slot_duration);
        self.fees_at(schedule.slot_end(view.tip.slot.unwrap_or_default()).max(next_block)).await
    }

    /// What gas would cost at a time near L1's head.
    ///
    /// # Errors
    /// [`PoolError`] if L1 does not tell.
    pub async fn fees_at(&self, timestamp: u64) -> Result<GasFees, PoolError> {
        let read = async {
            let mut known = self.fees.lock().await;
            let view = self.pool.archiver.view().borrow().clone();
            let head = view.synced_at.ok_or(PoolError::NotSynced)?.hash;
            known.retain(|(block, _), _| *block == head);
            if let Some(fees) = known.get(&(head, timestamp)) {
                return Ok(*fees);
            }
            let fee_per_l2_gas = self.pool.l1.mana_min_fee(head, timestamp, view.invalidation()).await?;
            Ok(*known.entry((head, timestamp)).or_insert(GasFees { fee_per_da_gas: 0, fee_per_l2_gas }))
        };
        timeout(ANSWER, read).await.unwrap_or(Err(PoolError::NotSynced))
    }

    /// The bodies of a block, in its order. Those that are not here are asked of all other replicas at once: a dead one costs no time.
    ///
    /// # Errors
    /// [`PoolError::Missing`].
    pub async fn bodies(&self, hashes: &[TxHash]) -> Result<Vec<Tx>, PoolError> {
        let wanted = hashes.to_vec();
        let own = move |pool: &Pool| Ok(wanted.into_iter().filter_map(|hash| Some((hash, pool.body(hash)?))).collect());
        let mut found: BTreeMap<TxHash, Tx> = self.blocking(own).await?;
        let lacking: Vec<TxHash> = hashes.iter().copied().filter(|hash| !found.contains_key(hash)).collect();
        let mut fetched = pin!(self.fetch_from_all(&lacking));
        while found.len() < hashes.len()
            && let Some(tx) = fetched.next().await
        {
            found.insert(tx.hash, tx.into_inner());
        }
        hashes.iter().map(|hash| found.remove(hash).ok_or(PoolError::Missing(*hash))).collect()
    }

    /// Asks all other replicas once for transactions of a block of `slot`, and holds those that they have.
    pub async fn hold_from_replicas(&self, slot: Slot, hashes: Vec<TxHash>) {
        let mut fetched = pin!(self.fetch_from_all(&hashes));
        while let Some(tx) = fetched.next().await {
            if let Err(error) = self.blocking(move |pool| pool.hold(slot, &[tx])).await {
                tracing::warn!(%slot, %error, "a fetched transaction is not kept");
            }
        }
    }

    /// Has transactions that failed in a block dropped on every replica, so that a wallet hears the same from each. Returns at once.
    pub fn fail(&self, mut failed: Vec<(TxHash, String)>) {
        failed.truncate(MAX_TRANSACTIONS);
        // What finds no room fails again in the next block.
        if !failed.is_empty() {
            drop(self.failed.try_send(failed));
        }
    }

    fn fetch_from_all(&self, hashes: &[TxHash]) -> impl Stream<Item = CheckedTx> + Send {
        let mut fetches = Vec::new();
        for replica in self.link.replicas() {
            fetches.push(self.fetch(replica, hashes.to_vec()).boxed());
        }
        stream::select_all(fetches)
    }

    /// Bodies from one replica, checked. It ends where an answer is missing.
    pub(crate) fn fetch(&self, replica: ReplicaId, hashes: Vec<TxHash>) -> impl Stream<Item = CheckedTx> + Send {
        let next = move |mut asked: Vec<TxHash>| async move {
            asked.first()?;
            let rest = asked.split_off(asked.len().min(BODIES_AT_ONCE));
            let bodies: Bodies = self.ask(replica, &Request::Bodies(asked.clone())).await?;
            let read = move |pool: &Pool| {
                let read = bodies.into_iter().flatten().filter_map(|bytes| read_body(pool, replica, &bytes));
                Ok(read.filter(|tx| asked.contains(&tx.hash)).collect::<Vec<_>>())
            };
            Some((stream::iter(self.blocking(read).await.ok()?), rest))
        };
        stream::unfold(hashes, next).flatten()
    }

    pub(crate) async fn ask<T: DeserializeOwned>(&self, replica: ReplicaId, request: &Request) -> Option<T> {
        let answer = self.link.ask(replica, &POOL.encode(request), ANSWER).await;
        POOL.decode(&answer.inspect_err(|error| tracing::debug!(%replica, %error, "another pool does not answer")).ok()?)
    }

    /// Whether another replica has taken it.
    async fn hand_over(&self, offer: &[u8]) -> bool {
        let mut answers: FuturesUnordered<_> =
            self.link.replicas().into_iter().map(|replica| self.link.ask(replica, offer, ANSWER)).collect();
        while let Some(answer) = answers.next().await {
            if answer.is_ok_and(|bytes| POOL.decode(&bytes) == Some(true)) {
                drop(timeout(STRAGGLERS, answers.count()).await);
                return true;
            }
        }
        false
    }

    /// Waits a moment if the anchor is later than the tip.
    pub(crate) async fn await_anchor(&self, tx: &Tx) {
        let (anchor, mut view) = (tx.data.constants.anchor.global_variables.block_number, self.pool.archiver.view());
        drop(timeout(ANCHOR, view.wait_for(|view| view.tips.proposed.block >= anchor)).await);
    }

    /// Runs `work` on a blocking thread. Hashes and disks stay off the runtime's threads, which the log's heartbeats share.
    ///
    /// # Errors
    /// The error of `work`, or [`PoolError::Interrupted`].
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Pool) -> Result<T, PoolError> + Send + 'static,
    ) -> Result<T, PoolError> {
        let pool = Arc::clone(&self.pool);
        tokio::task::spawn_blocking(move || work(&pool)).await?
    }

    async fn judge<T: Send + 'static>(
        &self,
        tx: Tx,
        judge: fn(&Pool, &Tx, GasFees) -> Result<T, PoolError>,
    ) -> Result<T, PoolError> {
        self.await_anchor(&tx).await;
        let fees = self.min_fees().await?;
        let turn = Arc::clone(&self.wallets).acquire_owned().await;
        self.blocking(move |pool| {
            let _turn = turn;
            judge(pool, &tx, fees)
        })
        .await
    }
}

/// A replica checks what it hands on, so that a bad body tells of a fault there.
pub(crate) fn read_body(pool: &Pool, replica: ReplicaId, bytes: &[u8]) -> Option<CheckedTx> {
    let read = pool.form.read(bytes).inspect_err(|error| {
        metrics::counter!("ollin_pool_bad_bodies_total").increment(1);
        tracing::warn!(%replica, %error, "a body from another replica is dropped");
    });
    read.ok()
}
