//! The cluster-wide interface to the pool. It accepts wallets' transactions, replicates them, and fetches missing bodies from
//! other replicas.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::B256;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt, stream};
use ollin_consensus::{Role, ServiceLink};
use ollin_execution::{InvalidReasons, MAX_TRANSACTIONS};
use ollin_link::Encoded;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_verifier::ProofSource;
use serde::de::DeserializeOwned;
use tokio::sync::{Mutex, Semaphore, broadcast, mpsc, watch};
use tokio::time::timeout;

use crate::catch_up::PoolCatchUp;
use crate::error::{PoolError, PoolRefusal};
use crate::message::{BodiesResponse, MAX_BODIES_PER_RESPONSE, PoolRequest, PoolVersion, SentRequest};
use crate::pool::{AddOutcome, Pool};
use crate::proof::{VerificationLocks, VerifiedTx};
use crate::stateless::CheckedTx;

/// The time for which a wallet's submission waits for the remaining replicas, once one other replica has accepted the
/// transaction. Slower replicas fetch the transaction later.
const SLOW_REPLICA_TIMEOUT: Duration = Duration::from_millis(100);
/// The timeout for a request to another replica, and for reading gas prices from L1.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest wait for a transaction's anchor block (the block whose state it read) to arrive. The node that the wallet reads
/// from may have seen the block slightly earlier.
const ANCHOR_TIMEOUT: Duration = Duration::from_secs(2);
/// The capacity of the channel that passes the hashes of wallets' new transactions to gossip.
const ANNOUNCEMENT_QUEUE_CAPACITY: usize = 4096;

/// A handle to the replicated transaction pool, which accepts transactions for the whole cluster. Clones share the same pool.
#[derive(Clone)]
pub struct Mempool {
    pool: Arc<Pool>,
    pub(crate) link: ServiceLink<SentRequest, Encoded>,
    role: watch::Receiver<Role>,
    failed: mpsc::Sender<Vec<(TxHash, String)>>,
    /// A cache of gas prices, keyed by L1 block hash and target timestamp. The lock is held during the L1 request, so that
    /// concurrent wallets share one request.
    fees: Arc<Mutex<BTreeMap<(B256, u64), GasFees>>>,
    /// A single permit, so that wallets' transactions are validated one at a time. A flood then leaves the other cores free for
    /// block production.
    wallets: Arc<Semaphore>,
    announcements: broadcast::Sender<TxHash>,
    pub(crate) verification_locks: Arc<VerificationLocks>,
    pub(crate) catch_up: Arc<PoolCatchUp>,
}

impl Mempool {
    pub(crate) fn new(
        pool: Pool,
        link: ServiceLink<SentRequest, Encoded>,
        role: watch::Receiver<Role>,
        failed: mpsc::Sender<Vec<(TxHash, String)>>,
    ) -> Self {
        let (wallets, announcements) = (Arc::new(Semaphore::new(1)), broadcast::Sender::new(ANNOUNCEMENT_QUEUE_CAPACITY));
        Self {
            pool: Arc::new(pool),
            link,
            role,
            failed,
            fees: Arc::default(),
            wallets,
            announcements,
            verification_locks: Arc::default(),
            catch_up: Arc::new(PoolCatchUp::new()),
        }
    }

    /// Subscribes to the hashes of new transactions that wallets submit to this replica. Transactions submitted to other replicas
    /// are not included.
    pub fn announcements(&self) -> broadcast::Receiver<TxHash> {
        self.announcements.subscribe()
    }

    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Adds a wallet's transaction to the pool and replicates it, so that the wallet's next request finds it on any replica. The
    /// transaction's hash must have been computed by this replica. Sending the same transaction twice is not an error.
    ///
    /// # Errors
    /// [`PoolError`] if the transaction could not be validated, or if this replica is not the leader and no other replica
    /// accepted it.
    pub async fn send(&self, tx: Tx) -> Result<Result<(), PoolRefusal>, PoolError> {
        let hash = tx.hash;
        let submit = |pool: &Pool, tx: &VerifiedTx, fees| {
            let is_mined = pool.archiver.block_of(tx.hash)?.is_some();
            Ok(pool.submit(tx, fees)?.map(|taken| (taken, (!is_mined).then(|| PoolRequest::Offer(tx.to_bytes().into())))))
        };
        let taken = match self.verified_copy(tx).await? {
            Ok(tx) => self.run_validation(tx, submit).await?,
            // A wallet that missed the response sends its transaction again, and by then it may be mined.
            Err(_) if self.blocking(move |pool| Ok(pool.archiver.block_of(hash)?.is_some())).await? => {
                Ok((AddOutcome::Known, None))
            }
            Err(reasons) => Err(PoolRefusal::Invalid(reasons)),
        };
        metrics::counter!("ollin_pool_sent_total", "result" => if taken.is_ok() { "accepted" } else { "refused" }).increment(1);
        let Ok((newness, Some(offer))) = &taken else { return Ok(taken.map(drop)) };
        let is_handed_over = self.replicate(offer).await;
        if *newness == AddOutcome::New {
            // Sending fails only if p2p is disabled, in which case nothing needs to be gossiped.
            drop(self.announcements.send(hash));
        }
        // The leader succeeds even without replication, because it may be the only full replica left and can include the
        // transaction itself.
        if is_handed_over || self.is_active_leader() { Ok(Ok(())) } else { Err(PoolError::NotHandedOver) }
    }

    pub(crate) fn is_active_leader(&self) -> bool {
        self.role.borrow().active_term().is_some()
    }

    /// Checks whether this replica currently has no contact with any other full replica.
    pub fn is_alone(&self) -> bool {
        self.link.replicas().is_empty()
    }

    /// Validates a wallet's transaction as an official node does, without adding it to the pool. Returns all reasons why it is
    /// invalid.
    ///
    /// # Errors
    /// [`PoolError`] if the transaction could not be validated.
    pub async fn check(&self, tx: Tx) -> Result<InvalidReasons, PoolError> {
        Ok(self.check_without_proof(tx.clone()).await?.and(self.check_proof(&tx, ProofSource::Query).await?))
    }

    /// Validates a transaction like [`Self::check`], but leaves out its proof. A simulated transaction has none.
    ///
    /// # Errors
    /// [`PoolError`] if the transaction could not be validated.
    pub async fn check_without_proof(&self, tx: Tx) -> Result<InvalidReasons, PoolError> {
        self.run_validation(tx, Pool::check).await
    }

    /// Returns the minimum gas prices for the next checkpoint.
    ///
    /// # Errors
    /// [`PoolError`] if the prices cannot be read from L1.
    ///
    /// Source: npm @aztec/sequencer-client 4.1.2, `src/global_variable_builder/global_builder.ts`.
    pub async fn min_fees(&self) -> Result<GasFees, PoolError> {
        let (view, schedule) = (self.pool.archiver.view().borrow().clone(), self.pool.l1.schedule());
        let next_block = view.synced_at.ok_or(PoolError::NotSynced)?.timestamp.saturating_add(schedule.ethereum_slot_duration);
        self.fees_at(schedule.slot_end(view.tip.slot.unwrap_or_default()).max(next_block)).await
    }

    /// Returns the minimum gas prices at `timestamp`, which should be close to the time of the L1 head.
    ///
    /// # Errors
    /// [`PoolError`] if the prices cannot be read from L1.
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
        timeout(RESPONSE_TIMEOUT, read).await.unwrap_or(Err(PoolError::NotSynced))
    }

    /// Returns the transactions with these hashes, in the same order. Missing transactions are requested from all other replicas
    /// concurrently, so a dead replica causes no delay.
    ///
    /// # Errors
    /// [`PoolError::Missing`].
    pub async fn bodies(&self, hashes: &[TxHash]) -> Result<Vec<VerifiedTx>, PoolError> {
        let wanted = hashes.to_vec();
        let own = move |pool: &Pool| Ok(wanted.into_iter().filter_map(|hash| Some((hash, pool.verified_body(hash)?))).collect());
        let mut found: BTreeMap<TxHash, VerifiedTx> = self.blocking(own).await?;
        let lacking: Vec<TxHash> = hashes.iter().copied().filter(|hash| !found.contains_key(hash)).collect();
        let mut fetched = pin!(self.fetch_from_all(&lacking));
        while found.len() < hashes.len()
            && let Some(tx) = fetched.next().await
        {
            found.insert(tx.hash, tx);
        }
        hashes.iter().map(|hash| found.remove(hash).ok_or(PoolError::Missing(*hash))).collect()
    }

    /// Requests transactions from every other replica once, and stores those that arrive for the block of `slot`.
    pub async fn hold_from_replicas(&self, slot: Slot, hashes: Vec<TxHash>) {
        let mut fetched = pin!(self.fetch_from_all(&hashes));
        while let Some(tx) = fetched.next().await {
            if let Err(error) = self.blocking(move |pool| pool.hold(slot, &[tx])).await {
                tracing::warn!(%slot, %error, "cannot store a fetched transaction");
            }
        }
    }

    /// Queues transactions that failed during block building to be dropped on every replica, so that all replicas report the same
    /// status to wallets. Returns immediately.
    pub fn drop_failed(&self, mut failed: Vec<(TxHash, String)>) {
        failed.truncate(MAX_TRANSACTIONS);
        // If the queue is full, the transactions stay in the pool and are reported again when they fail in the next block.
        if !failed.is_empty() {
            drop(self.failed.try_send(failed));
        }
    }

    fn fetch_from_all(&self, hashes: &[TxHash]) -> impl Stream<Item = VerifiedTx> + Send {
        let mut fetches = Vec::new();
        for replica in self.link.replicas() {
            fetches.push(self.fetch(replica, hashes.to_vec(), ProofSource::Block).filter_map(|(_, tx)| async { tx }).boxed());
        }
        stream::select_all(fetches)
    }

    /// Fetches transactions from one replica in batches, and checks their hash and form. If that replica verifies no proofs, they are
    /// verified here, and a hash comes with `None` unless its proof is valid. The stream ends at the first request that fails.
    pub(crate) fn fetch(
        &self,
        replica: ReplicaId,
        hashes: Vec<TxHash>,
        source: ProofSource,
    ) -> impl Stream<Item = (TxHash, Option<VerifiedTx>)> + Send {
        let next = move |mut asked: Vec<TxHash>| async move {
            asked.first()?;
            let rest = asked.split_off(asked.len().min(MAX_BODIES_PER_RESPONSE));
            let (bodies, version): (BodiesResponse, _) =
                self.ask_about_bodies(replica, &PoolRequest::Bodies(asked.clone())).await?;
            let read = move |pool: &Pool| {
                let read = bodies.into_iter().flatten().filter_map(|bytes| read_body(pool, replica, &bytes));
                Ok(read.filter(|tx| asked.contains(&tx.hash)).collect::<Vec<_>>())
            };
            let verify = move |tx: CheckedTx| async move { (tx.hash, self.verify_from_replica(tx, version, source).await) };
            Some((stream::iter(self.blocking(read).await.ok()?).then(verify), rest))
        };
        stream::unfold(hashes, next).flatten()
    }

    /// Verifies the proof of another replica's transaction, unless the `version` shows that the sender has done so.
    pub(crate) async fn verify_from_replica(
        &self,
        tx: CheckedTx,
        version: PoolVersion,
        source: ProofSource,
    ) -> Option<VerifiedTx> {
        if version == PoolVersion::Verifying {
            return Some(VerifiedTx::by_other_replica(tx));
        }
        if source == ProofSource::Block || self.pool.verifier().is_none() {
            return self.verify(tx, source).await.ok()?;
        }
        let tx = self.blocking(move |pool| Ok(pool.is_worth_verifying(&tx)?.then_some(tx))).await.ok()??;
        self.verify(tx, source).await.ok()?
    }

    /// Returns the versions of the pool service that this replica speaks, the preferred one first.
    pub(crate) fn versions(&self) -> &'static [PoolVersion] {
        if self.pool.verifier().is_some() { &[PoolVersion::Verifying, PoolVersion::Plain] } else { &[PoolVersion::Plain] }
    }

    pub(crate) async fn ask<T: DeserializeOwned>(&self, replica: ReplicaId, request: &PoolRequest) -> Option<T> {
        self.ask_in(PoolVersion::Plain, replica, request).await
    }

    /// Sends a request that offers or fetches transactions, and returns the response with the version that the replica spoke.
    async fn ask_about_bodies<T: DeserializeOwned>(&self, replica: ReplicaId, request: &PoolRequest) -> Option<(T, PoolVersion)> {
        for version in self.versions() {
            if let Some(response) = self.ask_in(*version, replica, request).await {
                return Some((response, *version));
            }
        }
        None
    }

    async fn ask_in<T: DeserializeOwned>(&self, version: PoolVersion, replica: ReplicaId, request: &PoolRequest) -> Option<T> {
        let request =
            if version == PoolVersion::Plain { SentRequest::V1(request.clone()) } else { SentRequest::V2(request.clone()) };
        let answer = self.link.ask(replica, &request, RESPONSE_TIMEOUT).await;
        answer
            .inspect_err(|error| tracing::debug!(%replica, %error, "a pool request to another replica failed"))
            .ok()?
            .decode(version as u8)
    }

    /// Offers a transaction to all other replicas, and returns true if at least one replica accepted it.
    async fn replicate(&self, offer: &PoolRequest) -> bool {
        let mut answers: FuturesUnordered<_> =
            self.link.replicas().into_iter().map(|replica| self.ask_about_bodies::<bool>(replica, offer)).collect();
        while let Some(answer) = answers.next().await {
            if matches!(answer, Some((true, _))) {
                drop(timeout(SLOW_REPLICA_TIMEOUT, answers.count()).await);
                return true;
            }
        }
        false
    }

    /// Waits briefly for the transaction's anchor block, if that block is ahead of the proposed tip.
    pub(crate) async fn await_anchor(&self, tx: &Tx) {
        let (anchor, mut view) = (tx.data.constants.anchor.global_variables.block_number, self.pool.archiver.view());
        drop(timeout(ANCHOR_TIMEOUT, view.wait_for(|view| view.tips.proposed.block >= anchor)).await);
    }

    /// Runs `work` on a blocking thread. This keeps hashing and disk IO off the async runtime's threads, which also run Raft's
    /// heartbeats.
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

    async fn run_validation<Body: std::borrow::Borrow<Tx> + Send + 'static, T: Send + 'static>(
        &self,
        tx: Body,
        judge: fn(&Pool, &Body, GasFees) -> Result<T, PoolError>,
    ) -> Result<T, PoolError> {
        self.await_anchor(tx.borrow()).await;
        let fees = self.min_fees().await?;
        let turn = Arc::clone(&self.wallets).acquire_owned().await;
        self.blocking(move |pool| {
            let _turn = turn;
            judge(pool, &tx, fees)
        })
        .await
    }
}

/// Decodes and checks a transaction from another replica. A failure is logged as a warning, because replicas send only checked
/// transactions, so it indicates a fault on the sender.
pub(crate) fn read_body(pool: &Pool, replica: ReplicaId, bytes: &[u8]) -> Option<CheckedTx> {
    let read = pool.form.read(bytes).inspect_err(|error| {
        metrics::counter!("ollin_pool_bad_bodies_total").increment(1);
        tracing::warn!(%replica, %error, "dropped an invalid transaction from another replica");
    });
    read.ok()
}
