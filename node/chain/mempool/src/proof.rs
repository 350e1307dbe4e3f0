//! Keeps transactions with unverified proofs out of the pool.
//!
//! A transaction's hash does not cover its proof, so anybody can make a copy of a transaction with another proof. A refusal is
//! therefore never remembered, and a stored body is never replaced by an unverified one.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Weak};

use futures::future::join_all;
use ollin_execution::{InvalidReason, InvalidReasons};
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::Slot;
use ollin_verifier::{ProofSource, ProofVerdict};
use tokio::sync::Mutex;

use crate::error::PoolError;
use crate::mempool::Mempool;
use crate::pool::Pool;
use crate::stateless::CheckedTx;

/// A transaction whose proof is valid, or needs no verification on this network. Every method that adds a transaction to the
/// [`Pool`] requires this type, and only this module creates it.
///
/// A transaction from a peer or another replica was a [`CheckedTx`] before. The form of a wallet's transaction is checked when it
/// is submitted, so that the wallet learns all reasons for a refusal at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedTx(Tx);

/// The locks of the transactions that are being verified for a block. Several peers are asked for the same transaction, and one
/// valid copy is enough.
#[derive(Debug, Default)]
pub(crate) struct VerificationLocks(parking_lot::Mutex<BTreeMap<TxHash, Weak<Mutex<()>>>>);

impl VerifiedTx {
    /// Wraps a transaction from another replica that verifies proofs. Replicas trust each other's verdicts as they trust each other's
    /// log entries. Otherwise a new leader would spend its slot on verifying.
    pub(crate) fn by_other_replica(tx: CheckedTx) -> Self {
        Self(tx.into_inner())
    }
}

impl Deref for VerifiedTx {
    type Target = Tx;

    fn deref(&self) -> &Tx {
        &self.0
    }
}

impl Borrow<Tx> for VerifiedTx {
    fn borrow(&self) -> &Tx {
        &self.0
    }
}

impl VerificationLocks {
    fn of(&self, hash: TxHash) -> Arc<Mutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(&hash).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(hash, Arc::downgrade(&lock));
        lock
    }
}

impl Pool {
    /// Reads a stored transaction like [`Self::body`], for a caller that may add it to the pool again. Its proof needs no second
    /// check, because a store that was filled without verifying proofs is emptied when verification begins.
    pub fn verified_body(&self, hash: TxHash) -> Option<VerifiedTx> {
        self.body(hash).map(VerifiedTx)
    }

    /// Returns the transaction as verified if proofs are not verified on this network, and `None` otherwise.
    pub fn without_verification(&self, tx: CheckedTx) -> Option<VerifiedTx> {
        self.verifier().is_none().then(|| VerifiedTx(tx.into_inner()))
    }
}

impl Mempool {
    /// Verifies the proof of a transaction from a peer or another replica. Returns `None` if the proof is invalid.
    ///
    /// # Errors
    /// [`PoolError::Verifier`], for which the sender is not to blame.
    pub async fn verify(&self, tx: CheckedTx, source: ProofSource) -> Result<Option<VerifiedTx>, PoolError> {
        Ok(self.check_proof(&tx, source).await?.is_empty().then(|| VerifiedTx(tx.into_inner())))
    }

    /// Verifies transactions that a peer sent for a block of `slot`, and stores the valid ones. Returns false if a proof was invalid.
    ///
    /// # Errors
    /// [`PoolError`] if a transaction got no verdict or could not be stored, and none was invalid.
    pub async fn verify_and_hold(&self, slot: Slot, transactions: Vec<CheckedTx>) -> Result<bool, PoolError> {
        let verify_and_hold = |tx: CheckedTx| async move {
            let lock = self.verification_locks.of(tx.hash);
            let _only_copy = lock.lock().await;
            if self.pool().holds(tx.hash) {
                return Ok(true);
            }
            let Some(tx) = self.verify(tx, ProofSource::Block).await? else { return Ok(false) };
            self.blocking(move |pool| pool.hold(slot, &[tx])).await.map(|()| true)
        };
        let results = join_all(transactions.into_iter().map(verify_and_hold)).await;
        if results.iter().any(|result| matches!(result, Ok(false))) {
            return Ok(false);
        }
        results.into_iter().try_fold(true, |_, result| result)
    }

    /// Returns `Invalid proof` as the only reason if the verifier refuses the proof, and no reason otherwise.
    pub(crate) async fn check_proof(&self, tx: &Tx, source: ProofSource) -> Result<InvalidReasons, PoolError> {
        let Some(verifier) = self.pool().verifier() else { return Ok(InvalidReasons::default()) };
        Ok(match verifier.verify(tx, source).await? {
            ProofVerdict::Valid => InvalidReasons::default(),
            ProofVerdict::Invalid => InvalidReason::Proof.into(),
        })
    }

    /// Returns the copy of a wallet's transaction that may be stored and replicated, or the reasons why there is none. If the pool
    /// already has the transaction, that is the stored copy, whose proof needs no second check.
    pub(crate) async fn verified_copy(&self, tx: Tx) -> Result<Result<VerifiedTx, InvalidReasons>, PoolError> {
        if self.pool().verifier().is_none() {
            return Ok(Ok(VerifiedTx(tx)));
        }
        let hash = tx.hash;
        if let Some(stored) = self.blocking(move |pool| Ok(pool.verified_body(hash))).await? {
            return Ok(Ok(stored));
        }
        // The cheap checks go first, so that only a transaction that could be included costs a `bb` process.
        let mut reasons = self.check_without_proof(tx.clone()).await?;
        if reasons.is_empty() {
            reasons = self.check_proof(&tx, ProofSource::Wallet).await?;
        }
        Ok(if reasons.is_empty() { Ok(VerifiedTx(tx)) } else { Err(reasons) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pool::IndexWriter;

    /// Fails to compile if one of these methods accepts a plain [`Tx`] instead.
    #[test]
    fn every_method_that_stores_a_transaction_requires_a_verified_one() {
        let _: fn(&Pool, &VerifiedTx, _) -> _ = Pool::submit;
        let _: fn(&Pool, &VerifiedTx, _) -> _ = Pool::add;
        let _: fn(&Pool, &VerifiedTx) -> _ = Pool::admit;
        let _: fn(&Pool, Slot, &[VerifiedTx]) -> _ = Pool::hold;
        let _: fn(&Pool, Slot, &[VerifiedTx]) -> _ = Pool::protect;
        let _: fn(&Pool, &mut IndexWriter<'_>, _, &[&VerifiedTx]) -> _ = Pool::apply_changes;
    }
}
