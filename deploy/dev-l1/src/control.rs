//! Lets a test manipulate the running L1: set fees, pause mining, withhold transactions, cause reorgs and send inbox messages.
//!
//! All of that uses anvil's own methods, so it fails on any other client.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy::eips::BlockNumberOrTag;
use alloy::network::TransactionBuilder;
use alloy::primitives::{Address, B256, Bytes, U256, hex};
use alloy::rpc::types::TransactionRequest;
use alloy::sol_types::SolCall;
use serde::Deserialize;

use crate::account::DevAccount;
use crate::clock;
use crate::contracts::{IInbox, SentInboxMessage};
use crate::dev_l1::DevL1;
use crate::error::DevL1Error;
use crate::parameters::ETHEREUM_SLOT_DURATION_S;
use crate::profile::RollupProfile;

/// The state of automatic block production.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mining {
    /// anvil mines a block every second.
    Running,
    /// anvil mines no blocks, and transactions wait in its pool.
    Paused,
}

/// The choice between keeping and discarding pooled transactions when an empty block is mined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PooledTransactions {
    Kept,
    Forgotten,
}

/// The response to `txpool_content`. Transactions are keyed by sender and then by nonce.
#[derive(Clone, Debug, Deserialize)]
struct PoolContent {
    pending: BTreeMap<Address, BTreeMap<String, PoolEntry>>,
    queued: BTreeMap<Address, BTreeMap<String, PoolEntry>>,
}

/// A transaction in anvil's pool, reduced to its hash.
#[derive(Clone, Debug, Deserialize)]
struct PoolEntry {
    hash: B256,
}

impl DevL1 {
    /// Sets the base fee of the next L1 block. Later blocks derive their base fee from it according to EIP-1559.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn set_next_base_fee(&self, wei: u128) -> Result<(), DevL1Error> {
        self.rpc().request("anvil_setNextBlockBaseFeePerGas", (U256::from(wei),)).await
    }

    /// Returns the base fee of the latest block.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn base_fee_wei(&self) -> Result<u128, DevL1Error> {
        Ok(self.rpc().head().await?.base_fee_wei)
    }

    /// Pauses mining. The L1 head stops advancing, and transactions wait in the pool.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn pause_mining(&self) -> Result<(), DevL1Error> {
        let mut mining = self.mining().lock().await;
        *mining = Mining::Paused;
        self.rpc().request("evm_setIntervalMining", (0,)).await
    }

    /// Resumes mining, and waits until the head's timestamp matches the wall clock. The next block's timestamp skips the paused
    /// time.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`], [`DevL1Error::Timeout`].
    pub async fn resume_mining(&self) -> Result<(), DevL1Error> {
        {
            let mut mining = self.mining().lock().await;
            self.restart_timer().await?;
            *mining = Mining::Running;
        }
        self.wait_until_aligned().await
    }

    /// Mines `blocks` empty blocks, one per L1 slot. Pooled and newly arriving transactions stay in the pool.
    ///
    /// Await the future to completion. Dropping it early leaves mining paused.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn withhold_inclusion(&self, blocks: u64) -> Result<(), DevL1Error> {
        self.mine_empty(blocks, PooledTransactions::Kept).await
    }

    /// Mines `blocks` empty blocks, one per L1 slot, and discards every transaction that is in the pool or arrives meanwhile.
    ///
    /// Await the future to completion, as with [`Self::withhold_inclusion`]. Dropping it early leaves mining paused.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn forget_transactions(&self, blocks: u64) -> Result<(), DevL1Error> {
        self.mine_empty(blocks, PooledTransactions::Forgotten).await
    }

    async fn mine_empty(&self, blocks: u64, pool: PooledTransactions) -> Result<(), DevL1Error> {
        let _mining = self.mining().lock().await;
        self.rpc().request::<_, ()>("evm_setIntervalMining", (0,)).await?;
        let mut ticks = tokio::time::interval(Duration::from_secs(self.info().ethereum_slot_duration));
        let mut withheld = Ok(());
        for _ in 0..blocks {
            ticks.tick().await;
            withheld = self.mine_without_transactions(pool).await;
            if withheld.is_err() {
                break;
            }
        }
        self.restart_timer().await?;
        withheld
    }

    /// Mines one empty block by removing all transactions from the pool first. Resubmits them afterwards if they are to be kept.
    /// The official tests do the same (npm @aztec/ethereum 4.1.2, `src/test/eth_cheat_codes.ts`, `mineEmptyBlock`).
    async fn mine_without_transactions(&self, what_is_in_it: PooledTransactions) -> Result<(), DevL1Error> {
        let pool: PoolContent = self.rpc().request("txpool_content", ()).await?;
        let mut kept: Vec<Bytes> = Vec::new();
        for PoolEntry { hash } in pool.pending.into_values().chain(pool.queued.into_values()).flat_map(BTreeMap::into_values) {
            kept.extend(self.rpc().request::<_, Option<Bytes>>("debug_getRawTransaction", (hash,)).await?);
            self.rpc().request::<_, Option<B256>>("anvil_dropTransaction", (hash,)).await?;
        }
        self.rpc().request::<_, serde_json::Value>("evm_mine", ()).await?;
        if what_is_in_it == PooledTransactions::Forgotten {
            return Ok(());
        }
        for transaction in kept {
            // Resubmitting fails only if the sender has replaced the transaction in the meantime, and then the replacement should
            // stay.
            let _ = self.rpc().request::<_, B256>("eth_sendRawTransaction", (transaction,)).await;
        }
        Ok(())
    }

    /// Replaces the last `depth` blocks with empty blocks that have the same numbers and timestamps but different hashes. The
    /// transactions of the replaced blocks are lost.
    ///
    /// `anvil_reorg` is not used, because it permanently sets the chain's clock back by `depth` seconds.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`], or [`DevL1Error::Timeout`] if the head's timestamp does not catch up with the wall clock.
    pub async fn reorg(&self, depth: u64) -> Result<(), DevL1Error> {
        let mining = self.mining().lock().await;
        self.rpc().request::<_, ()>("evm_setIntervalMining", (0,)).await?;
        let replaced = self.replace_blocks(depth).await;
        if *mining == Mining::Running {
            self.restart_timer().await?;
        }
        replaced?;
        match *mining {
            Mining::Running => self.wait_until_aligned().await,
            Mining::Paused => Ok(()),
        }
    }

    async fn replace_blocks(&self, depth: u64) -> Result<(), DevL1Error> {
        let head = self.rpc().head().await?.number;
        let mut timestamps = Vec::new();
        for number in head.saturating_sub(depth).saturating_add(1)..=head {
            timestamps.push(self.rpc().block(BlockNumberOrTag::Number(number)).await?.timestamp);
        }
        self.rpc().request::<_, ()>("anvil_rollback", (depth,)).await?;
        for timestamp in timestamps {
            self.rpc().request::<_, ()>("evm_setNextBlockTimestamp", (timestamp,)).await?;
            self.rpc().request::<_, serde_json::Value>("evm_mine", ()).await?;
        }
        Ok(())
    }

    /// Sends a message to an L2 contract through the inbox, and waits until the transaction is mined on L1.
    ///
    /// # Errors
    /// [`DevL1Error::Transaction`] if it failed, [`DevL1Error::Timeout`] while mining is paused.
    pub async fn send_inbox_message(
        &self,
        recipient: B256,
        content: B256,
        secret_hash: B256,
    ) -> Result<SentInboxMessage, DevL1Error> {
        let call = "sendL2Message";
        let recipient = IInbox::L2Actor { actor: recipient, version: U256::from(self.info().rollup_version) };
        let input = IInbox::sendL2MessageCall { recipient, content, secretHash: secret_hash }.abi_encode();
        let from = DevAccount::at(DevAccount::DEPLOYER)?.address;
        let request = TransactionRequest::default().with_from(from).with_to(self.info().inbox).with_input(input);
        // anvil signs the transaction itself, because the sender is one of its built-in accounts.
        let hash: B256 = self.rpc().request("eth_sendTransaction", (request,)).await?;
        let receipt = self.rpc().receipt(hash).await?;
        let failed = |outcome: &str| DevL1Error::Transaction { call, outcome: outcome.to_owned() };
        if !receipt.status() {
            return Err(failed("was reverted"));
        }
        let sent = receipt.decoded_log::<IInbox::MessageSent>().ok_or_else(|| failed("left no MessageSent log"))?;
        Ok(SentInboxMessage {
            checkpoint: sent.checkpointNumber.try_into().map_err(|_| failed("names no checkpoint number"))?,
            index: sent.index,
            leaf: sent.hash,
            l1_block: receipt.block_number.ok_or_else(|| failed("is in no block"))?,
        })
    }

    /// Installs a proxy contract that inverts every bit of its calldata and calls the rollup with the result, and returns the
    /// proxy's address. Tests use it to publish a checkpoint that is not visible in the transaction's calldata, and can be read
    /// only from a call trace.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn install_inverter(&self) -> Result<Address, DevL1Error> {
        // for (i = 0; i < calldatasize; i += 32) mstore(i, not(calldataload(i))); call(gas, rollup, 0, 0, calldatasize, 0, 0)
        let (before, after) = (hex!("5f5b80351981526020018036116001575f5f365f5f73"), hex!("5af100"));
        let (address, code) =
            (Address::repeat_byte(0x1f), Bytes::from([&before[..], self.info().rollup.as_slice(), &after].concat()));
        self.rpc().request::<_, ()>("anvil_setCode", (address, code)).await.map(|()| address)
    }

    /// Restarts anvil's own timer for mining, unless `ethereum_pace` mines the blocks.
    async fn restart_timer(&self) -> Result<(), DevL1Error> {
        if self.info().profile == RollupProfile::Real { Ok(()) } else { clock::start(self.rpc(), ETHEREUM_SLOT_DURATION_S).await }
    }

    /// Waits until the head's timestamp matches the wall clock. With `ethereum_pace`, the next block does so by itself.
    async fn wait_until_aligned(&self) -> Result<(), DevL1Error> {
        if self.info().profile == RollupProfile::Real { Ok(()) } else { clock::wait_until_aligned(self.rpc()).await }
    }
}
