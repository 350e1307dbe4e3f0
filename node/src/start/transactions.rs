//! Opens the transaction pool, the executor and the proof verifier of a replica that builds blocks.

use anyhow::Context;
use ollin_archiver::ArchiverHandle;
use ollin_builder::Executor;
use ollin_config::NodeConfig;
use ollin_consensus::SigningLog;
use ollin_l1::L1;
use ollin_mempool::{Mempool, Pool, PoolSync};
use ollin_rpc::ChainApi;
use ollin_status::TransactionsView;
use ollin_verifier::Verifier;

/// The transaction pool, the block executor, and the JSON-RPC API on top of the pool and the archive.
#[derive(Clone)]
pub(super) struct Transactions {
    archiver: ArchiverHandle,
    pub(super) mempool: Mempool,
    pub(super) executor: Executor,
    pub(super) api: ChainApi,
}

impl Transactions {
    pub(super) fn open(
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

    pub(super) fn view(&self) -> TransactionsView {
        TransactionsView { archiver: self.archiver.clone(), mempool: self.mempool.clone(), executor: self.executor.clone() }
    }
}

/// Starts the proof verifier, if the settings ask for one.
pub(super) async fn start_verifier(config: &NodeConfig) -> anyhow::Result<Option<Verifier>> {
    let Some(proofs) = &config.proofs else { return Ok(None) };
    let verifier = Verifier::start(proofs.verifier.clone(), &config.data_directory.join("bb")).await;
    verifier.map(Some).context("proofs cannot be verified: set BB_BINARY_PATH to a bb 4.1.2 that runs here (see docs/install.md)")
}
