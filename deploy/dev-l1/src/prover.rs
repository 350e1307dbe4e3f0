//! Simulates a prover by advancing the rollup's proven tip without proofs.
//!
//! Like the official tests, it overwrites the storage slot of the tips while mining is paused. Source: npm @aztec/ethereum 4.1.2,
//! `src/test/rollup_cheat_codes.ts` (`markAsProven`).

use std::sync::Arc;
use std::time::Duration;

use alloy::primitives::{Address, U256};
use tokio::sync::Mutex;

use crate::contracts::IRollup::{self, IRollupInstance};
use crate::contracts::{tips_slot, tips_word};
use crate::control::Mining;
use crate::error::DevL1Error;
use crate::parameters::ETHEREUM_SLOT_DURATION_S;
use crate::rpc::ClientRpc;

/// The interval at which the L1 head is polled. It is a fifth of the L1 block time.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The task that marks the checkpoints of finished epochs as proven, shortly after each new L1 block.
#[derive(Clone, Debug)]
pub(crate) struct ProvingTask {
    pub(crate) rpc: ClientRpc,
    pub(crate) rollup: Address,
    pub(crate) mining: Arc<Mutex<Mining>>,
    /// True if `ethereum_pace` mines the blocks. Holding the lock on `mining` is then enough to pause mining.
    pub(crate) is_paced: bool,
}

impl ProvingTask {
    /// Polls for new L1 blocks and advances the proven tip until the task is aborted. Returns only on an error.
    pub(crate) async fn run(self) -> DevL1Error {
        let mut looks = tokio::time::interval(POLL_INTERVAL);
        let mut seen = None;
        loop {
            looks.tick().await;
            let step = async {
                let head = self.rpc.head().await?.number;
                if seen.replace(head).is_some_and(|seen| seen != head) { self.prove_after_new_block().await } else { Ok(()) }
            };
            if let Err(error) = step.await {
                return error;
            }
        }
    }

    /// Pauses mining and advances the proven tip, if it can advance. This runs right after a new block, when the next block is
    /// most of a second away, so no proposal can be mined between reading and writing the tips.
    async fn prove_after_new_block(&self) -> Result<(), DevL1Error> {
        let mining = self.mining.lock().await;
        if *mining == Mining::Paused || self.provable().await?.is_none() {
            return Ok(());
        }
        if self.is_paced {
            return self.prove().await;
        }
        self.rpc.request::<_, ()>("evm_setIntervalMining", (0,)).await?;
        let proved = self.prove().await;
        self.rpc.request::<_, ()>("evm_setIntervalMining", (ETHEREUM_SLOT_DURATION_S,)).await?;
        proved
    }

    async fn prove(&self) -> Result<(), DevL1Error> {
        if let Some((pending, proven)) = self.provable().await? {
            let word = tips_word(pending, proven);
            self.rpc.request::<_, bool>("anvil_setStorageAt", (self.rollup, tips_slot(), word)).await?;
            tracing::info!(%proven, %pending, "moved the proven tip");
        }
        Ok(())
    }

    /// Returns the rollup's pending checkpoint number, and the number of the newest checkpoint in a finished epoch, which can be
    /// marked as proven. Returns `None` if there is nothing new to prove.
    async fn provable(&self) -> Result<Option<(U256, U256)>, DevL1Error> {
        let rollup = self.rollup();
        let error = |call| move |source| DevL1Error::Contract { call, source: Box::new(source) };
        let tips = rollup.getTips().call().await.map_err(error("getTips"))?;
        let epoch = rollup.getCurrentEpoch().call().await.map_err(error("getCurrentEpoch"))?;
        let mut number = tips.pending;
        while number > tips.proven {
            let own = rollup.getEpochForCheckpoint(number).call().await.map_err(error("getEpochForCheckpoint"))?;
            if own < epoch {
                return Ok(Some((tips.pending, number)));
            }
            number -= U256::from(1);
        }
        Ok(None)
    }

    fn rollup(&self) -> IRollupInstance<&alloy::providers::RootProvider> {
        IRollup::new(self.rollup, self.rpc.provider())
    }
}
