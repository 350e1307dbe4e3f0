//! Reads from L1 which slots have a checkpoint, and which L1 block and transaction published each one.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use alloy::primitives::{Address, B256, Bytes, keccak256};
use alloy::rpc::types::Log;
use alloy::sol;
use alloy::sol_types::SolEvent;
use anyhow::{Context, Result, ensure};
use ollin_chaos::ChainFact;
use ollin_dev_l1::DevL1Info;
use ollin_protocol::attestations::attestations_and_signers_message;
use ollin_protocol::multicall::decode_aggregate3;
use ollin_protocol::propose::ProposeCall;
use ollin_protocol::signature::{eip191, recover};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber, Slot};
use serde_json::{Value, json};

use crate::clock::SlotClock;
use crate::rpc::{Rpc, quantity};

sol! {
    /// The rollup contract's event for a newly published checkpoint.
    ///
    /// Source: npm @aztec/l1-artifacts 4.1.2, `IRollup`.
    event CheckpointProposed(
        uint256 indexed checkpointNumber,
        bytes32 indexed archive,
        bytes32[] versionedBlobHashes,
        bytes32 payloadDigest,
        bytes32 attestationsHash
    );

    /// The rollup contract's event for a prune of unproven checkpoints.
    ///
    /// Source: npm @aztec/l1-artifacts 4.1.2, `IRollup`.
    event PrunedPending(uint256 provenCheckpointNumber, uint256 pendingCheckpointNumber);
}

/// The L1 account from which scenarios publish invalid checkpoints that no node can sync. [`L1RollupReader::landed`] leaves them
/// out.
pub const HOSTILE_PUBLISHER: Address = Address::repeat_byte(0xba);

/// A prune on L1, in which the rollup contract dropped the checkpoints that were not proven in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prune {
    pub l1_block: u64,
    /// The number of the last proven checkpoint, which is the tip after the prune.
    pub proven: u64,
    /// The number of the newest checkpoint before the prune.
    pub pending: u64,
}

/// A checkpoint that has been published on L1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LandedCheckpoint {
    /// The details of the checkpoint, such as its slot and L1 block, in the form in which the test oracles read them.
    pub fact: ChainFact,
    /// The number of committee members that signed the checkpoint. A member that the `propose` call names as a signer counts only
    /// if one of the call's signatures is really by that member.
    pub signatures: usize,
    /// The account that sent and paid for the L1 transaction.
    pub publisher: Address,
    /// The account that receives the checkpoint's rewards.
    pub coinbase: Address,
    /// The timestamp of the L1 block, in seconds since the Unix epoch.
    pub timestamp: u64,
}

impl LandedCheckpoint {
    pub const fn slot(&self) -> u64 {
        self.fact.slot.get()
    }

    pub const fn checkpoint(&self) -> u64 {
        self.fact.checkpoint.get()
    }

    pub const fn l1_block(&self) -> u64 {
        self.fact.l1_block.get()
    }
}

/// A client that reads one rollup's checkpoints and prunes from L1.
#[derive(Clone, Debug)]
pub struct L1RollupReader {
    rpc: Rpc,
    chain_id: u64,
    rollup: Address,
    clock: SlotClock,
    /// The checkpoints that were read before. Reading all of them at every poll would take seconds on a long chain. A log names
    /// its block by hash, so a checkpoint that a reorg has moved is read again.
    known: Arc<Mutex<HashMap<Log, LandedCheckpoint>>>,
}

impl L1RollupReader {
    /// Creates a client for the rollup that `l1` describes.
    ///
    /// # Errors
    /// When no HTTP client can be made.
    pub fn new(l1: &DevL1Info, clock: SlotClock) -> Result<Self> {
        Ok(Self { rpc: Rpc::new(l1.rpc_url.as_str())?, chain_id: l1.chain_id, rollup: l1.rollup, clock, known: Arc::default() })
    }

    /// Returns all checkpoints in L1's current event logs, keyed by slot.
    ///
    /// # Errors
    /// When L1 does not respond, or two checkpoints have the same slot.
    pub async fn landed(&self) -> Result<BTreeMap<u64, LandedCheckpoint>> {
        self.landed_since(0).await
    }

    /// Returns the checkpoints published in L1 block `first` or later, keyed by slot.
    ///
    /// # Errors
    /// When L1 does not respond, or two checkpoints have the same slot.
    pub async fn landed_since(&self, first: u64) -> Result<BTreeMap<u64, LandedCheckpoint>> {
        let logs = self.logs(first, CheckpointProposed::SIGNATURE_HASH).await?;
        let mut landed = BTreeMap::new();
        for log in logs {
            let Some(one) = self.read_once(log).await? else { continue };
            let slot = one.slot();
            ensure!(landed.insert(slot, one).is_none(), "two checkpoints on L1 for slot {slot}");
        }
        Ok(landed)
    }

    /// Returns the timestamp of the newest L1 block, in seconds.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn head_timestamp(&self) -> Result<u64> {
        self.timestamp("latest".into()).await
    }

    /// Returns the number of the newest L1 block.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn head_number(&self) -> Result<u64> {
        let number: Value = self.rpc.call("eth_blockNumber", json!([])).await?;
        parse_quantity(&number)
    }

    /// Returns the base fee of the newest L1 block, in wei.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn base_fee_wei(&self) -> Result<u64> {
        let block: Value = self.rpc.call("eth_getBlockByNumber", json!(["latest", false])).await?;
        parse_quantity(block.get("baseFeePerGas").context("an L1 block without a base fee")?)
    }

    /// Returns the pending or mined L1 transaction with this hash, or `None` if L1 does not know it.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn transaction(&self, hash: B256) -> Result<Option<Value>> {
        let transaction: Value = self.rpc.call("eth_getTransactionByHash", json!([hash])).await?;
        Ok(Some(transaction).filter(|transaction| !transaction.is_null()))
    }

    /// Removes the newest checkpoint from the rollup's pending chain, as an invalidation would. It does so by overwriting the
    /// tips in the contract's storage.
    ///
    /// Source: npm @aztec/ethereum 4.1.2, `src/contracts/rollup.ts` (`stfStorageSlot`): `pending << 128 | proven`.
    ///
    /// # Errors
    /// When L1 does not answer, or there is no unproven checkpoint.
    pub async fn drop_newest_checkpoint(&self) -> Result<()> {
        let slot = keccak256("aztec.stf.storage");
        let word: B256 = self.rpc.call("eth_getStorageAt", json!([self.rollup, slot, "latest"])).await?;
        let (pending, proven) = word.split_at(16);
        let pending = u128::from_be_bytes(pending.try_into()?);
        ensure!(pending > u128::from_be_bytes(proven.try_into()?), "there is no unproven checkpoint");
        let fewer = [&(pending - 1).to_be_bytes(), proven].concat();
        let set: bool = self.rpc.call("anvil_setStorageAt", json!([self.rollup, slot, B256::from_slice(&fewer)])).await?;
        ensure!(set, "anvil did not write the tips");
        Ok(())
    }

    /// Returns all prunes of the rollup, oldest first.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn prunes(&self) -> Result<Vec<Prune>> {
        let logs = self.logs(0, PrunedPending::SIGNATURE_HASH).await?;
        logs.iter().map(read_prune).collect()
    }

    async fn logs(&self, first: u64, topic: B256) -> Result<Vec<Log>> {
        let filter = json!([{"fromBlock": quantity(first), "toBlock": "latest", "address": self.rollup, "topics": [topic]}]);
        self.rpc.call("eth_getLogs", filter).await
    }

    async fn read_once(&self, log: Log) -> Result<Option<LandedCheckpoint>> {
        if let Some(known) = self.known.lock().unwrap_or_else(PoisonError::into_inner).get(&log) {
            return Ok(Some(known.clone()));
        }
        let Some(landed) = self.read(&log).await? else { return Ok(None) };
        self.known.lock().unwrap_or_else(PoisonError::into_inner).insert(log, landed.clone());
        Ok(Some(landed))
    }

    async fn read(&self, log: &Log) -> Result<Option<LandedCheckpoint>> {
        let event = CheckpointProposed::decode_log(&log.inner).context("CheckpointProposed log")?;
        let l1_block = log.block_number.context("a log without a block")?;
        let hash = log.transaction_hash.context("a log without a transaction")?;
        let timestamp = match log.block_timestamp {
            Some(timestamp) => timestamp,
            None => self.timestamp(quantity(l1_block)).await?,
        };
        let transaction = self.transaction(hash).await?.context("a log whose transaction is unknown")?;
        let publisher = serde_json::from_value(transaction.get("from").cloned().unwrap_or_default()).context("sender")?;
        if publisher == HOSTILE_PUBLISHER {
            return Ok(None);
        }
        let input: Bytes = serde_json::from_value(transaction.get("input").cloned().unwrap_or_default()).context("calldata")?;
        let call = propose_call(&input, self.rollup, event.payloadDigest)?;
        // Derive the slot from the L1 block's timestamp, then check that the header has the same slot, as the contract requires.
        let slot = Slot::new(self.clock.slot_at(timestamp).context("a checkpoint before genesis")?);
        ensure!(call.args.header.slot == slot, "a header of slot {} in a block of slot {slot}", call.args.header.slot);
        let bundle_digest = keccak256(attestations_and_signers_message(&call.attestations, &call.signers));
        Ok(Some(LandedCheckpoint {
            fact: ChainFact {
                chain_id: self.chain_id,
                rollup: self.rollup,
                slot,
                checkpoint: CheckpointNumber::new(u64::try_from(event.checkpointNumber).context("checkpoint number")?),
                archive: event.archive,
                payload_digest: event.payloadDigest,
                bundle_digest,
                transaction: hash,
                l1_block: L1BlockNumber::new(l1_block),
            },
            signatures: signers(&call, event.payloadDigest).len(),
            publisher,
            coinbase: call.args.header.coinbase,
            timestamp,
        }))
    }

    async fn timestamp(&self, block: Value) -> Result<u64> {
        let block: Value = self.rpc.call("eth_getBlockByNumber", json!([block, false])).await?;
        parse_quantity(block.get("timestamp").context("an L1 block without a timestamp")?)
    }
}

fn signers(call: &ProposeCall, payload_digest: B256) -> BTreeSet<Address> {
    let root = eip191(payload_digest);
    let signatures = call.attestations.signatures();
    let recovered = signatures.iter().filter_map(|raw| recover(&root, &raw.parse().ok()?).ok());
    recovered.filter(|signer| call.signers.contains(signer)).collect()
}

/// Finds the `propose` call with this payload digest in the calldata of a Multicall3 transaction.
fn propose_call(input: &[u8], rollup: Address, payload_digest: B256) -> Result<ProposeCall> {
    let calls = decode_aggregate3(input).context("a checkpoint that did not come through Multicall3")?;
    let proposals = calls.iter().filter(|call| call.target == rollup).filter_map(|call| ProposeCall::decode(&call.calldata).ok());
    let mut matching = proposals.filter(|call| call.args.payload_digest() == payload_digest);
    matching.next().context("a transaction without the propose that its log shows")
}

fn read_prune(log: &Log) -> Result<Prune> {
    let event = PrunedPending::decode_log(&log.inner).context("PrunedPending log")?;
    Ok(Prune {
        l1_block: log.block_number.context("a log without a block")?,
        proven: u64::try_from(event.provenCheckpointNumber).context("checkpoint number")?,
        pending: u64::try_from(event.pendingCheckpointNumber).context("checkpoint number")?,
    })
}

/// Parses an Ethereum JSON-RPC quantity, which is a hexadecimal string with a `0x` prefix.
///
/// # Errors
/// When the value is not such a string, or exceeds `u64::MAX`.
pub fn parse_quantity(value: &Value) -> Result<u64> {
    let text = value.as_str().context("a quantity is a string")?;
    let digits = text.strip_prefix("0x").with_context(|| format!("'{text}' is no quantity"))?;
    u64::from_str_radix(digits, 16).with_context(|| format!("'{text}' is no quantity"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy::primitives::b256;

    #[test]
    fn the_checkpoint_proposed_event_topic_matches_the_rollup_contract() {
        let topic = b256!("6ff492bf2b4ca1b93a175167d14b3e46085b935cab3f39ca94013000799b93a0");
        assert_eq!(CheckpointProposed::SIGNATURE_HASH, topic);
    }

    #[test]
    fn a_json_rpc_quantity_must_be_a_hex_string_that_fits_in_u64() {
        assert_eq!(parse_quantity(&json!("0x1f")).unwrap(), 31);
        assert!(parse_quantity(&json!("31")).is_err());
        assert!(parse_quantity(&json!(31)).is_err());
        assert!(parse_quantity(&json!("0x10000000000000000")).is_err());
    }
}
