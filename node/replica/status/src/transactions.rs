//! Reports the state of the transaction pool and the executor of a replica that builds blocks.

use std::time::Duration;

use ollin_archiver::ArchiverHandle;
use ollin_builder::Executor;
use ollin_mempool::Mempool;
use ollin_schema::view::{LastBlock, LastExecuted, PoolSection, ProofsSection, StateSection, TransactionsSection};
use ollin_verifier::{Verifier, VerifierStatus};

/// A read-only view of the archive, the transaction pool and the block executor.
pub struct TransactionsView {
    pub archiver: ArchiverHandle,
    pub mempool: Mempool,
    pub executor: Executor,
}

impl TransactionsView {
    /// Returns the transactions section of the status, and updates the metrics of the pool and the world state.
    pub(crate) fn section(&self, now_ms: u64) -> TransactionsSection {
        let (pool, state) = (self.mempool.pool().summary(), self.state());
        let oldest_ms = pool.oldest_received_ms.map(|received| now_ms.saturating_sub(received));
        metrics::gauge!("ollin_pool_pending").set(pool.pending as f64);
        metrics::gauge!("ollin_pool_bytes").set(pool.bytes as f64);
        metrics::gauge!("ollin_pool_oldest_seconds").set((oldest_ms.unwrap_or(0) / 1000) as f64);
        metrics::gauge!("ollin_world_state_block").set(state.map_or(0, |state| state.block.get()) as f64);
        let last_block = state.and_then(|state| self.archiver.block(state.block).ok()?).map(|block| LastBlock {
            number: block.number(),
            slot: block.header.global_variables.slot,
            transactions: block.transactions.len(),
            mana: block.header.total_mana_used.to_u64().unwrap_or(u64::MAX),
        });
        let micros = |spent: Duration| u64::try_from(spent.as_micros()).unwrap_or(u64::MAX);
        let last_executed = self.executor.last_block().map(|block| LastExecuted {
            number: block.number,
            slot: block.slot,
            transactions: block.transactions,
            execution_us: micros(block.execution),
            hashing_us: micros(block.hashing),
            rehearsed_by: block.rehearsed_by,
        });
        let pool = PoolSection { pending: pool.pending, bytes: pool.bytes, oldest_ms };
        let proofs = self.verifier_status().map(|status| ProofsSection {
            accepted: status.accepted,
            refused: status.refused,
            unanswered: status.unanswered,
            verifier_works: status.fault.is_none(),
        });
        TransactionsSection { proofs_checked: proofs.is_some(), proofs, pool, state, last_block, last_executed }
    }

    /// Returns the status of the proof verifier, or `None` if proofs are not verified.
    pub(crate) fn verifier_status(&self) -> Option<VerifierStatus> {
        self.mempool.pool().verifier().map(Verifier::status)
    }

    fn state(&self) -> Option<StateSection> {
        let tip = self.archiver.state().tip().ok()?;
        let trees = &tip.state().state;
        Some(StateSection {
            block: tip.block(),
            archive: tip.state().archive.root.to_word(),
            note_hashes: trees.partial.note_hash.root.to_word(),
            nullifiers: trees.partial.nullifier.root.to_word(),
            public_data: trees.partial.public_data.root.to_word(),
            messages: trees.l1_to_l2_message.root.to_word(),
        })
    }
}
