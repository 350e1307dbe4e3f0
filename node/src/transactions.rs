//! Opens the transaction pool and the executor of a replica that builds blocks, and reports their state in the status.

use std::time::Duration;

use anyhow::Context;
use ollin_archiver::ArchiverHandle;
use ollin_builder::Executor;
use ollin_config::NodeConfig;
use ollin_consensus::SigningLog;
use ollin_l1::L1;
use ollin_mempool::{Mempool, Pool, PoolSync};
use ollin_rpc::ChainApi;
use ollin_schema::view::{LastBlock, LastExecuted, PoolSection, ProofsSection, StateSection, TransactionsSection};
use ollin_verifier::{Verifier, VerifierStatus};

/// The transaction pool, the block executor, and the JSON-RPC API on top of the pool and the archive.
#[derive(Clone)]
pub(crate) struct Transactions {
    archiver: ArchiverHandle,
    pub(crate) mempool: Mempool,
    pub(crate) executor: Executor,
    pub(crate) api: ChainApi,
}

impl Transactions {
    pub(crate) fn open(
        l1: &L1,
        archiver: &ArchiverHandle,
        log: &SigningLog,
        config: &NodeConfig,
        verifier: Option<Verifier>,
    ) -> anyhow::Result<(Self, PoolSync)> {
        let archiver = archiver.clone();
        let pool = Pool::open(&config.data_directory.join("pool"), l1.clone(), archiver.clone(), config.pool.clone(), verifier)
            .context("the pool")?;
        let (mempool, exchange) = PoolSync::connect(pool, log);
        let executor = Executor::new(archiver.clone(), mempool.clone());
        let api = ChainApi::new(archiver.clone(), mempool.clone(), l1.clone());
        Ok((Self { archiver, mempool, executor, api }, exchange))
    }

    /// Returns the transactions section of the status, and updates the metrics of the pool and the world state.
    pub(crate) fn section(&self, now_ms: u64) -> TransactionsSection {
        let (pool, state) = (self.mempool.pool().summary(), self.state());
        let oldest_ms = pool.oldest_received_ms.map(|received| now_ms.saturating_sub(received));
        gauge("ollin_pool_pending", pool.pending);
        gauge("ollin_pool_bytes", pool.bytes);
        gauge("ollin_pool_oldest_seconds", oldest_ms.unwrap_or(0) / 1000);
        gauge("ollin_world_state_block", state.map_or(0, |state| state.block.get()));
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

/// Starts the proof verifier, if the settings ask for one.
pub(crate) async fn start_verifier(config: &NodeConfig) -> anyhow::Result<Option<Verifier>> {
    let Some(proofs) = &config.proofs else { return Ok(None) };
    let verifier = Verifier::start(proofs.verifier.clone(), &config.data_directory.join("bb")).await;
    verifier.map(Some).context("proofs cannot be verified: set BB_BINARY_PATH to a bb 4.1.2 that runs here (see docs/install.md)")
}

pub(crate) fn gauge(name: &'static str, value: impl TryInto<u32>) {
    metrics::gauge!(name).set(value.try_into().unwrap_or(u32::MAX));
}
