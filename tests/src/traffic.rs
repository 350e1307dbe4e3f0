//! Builds and sends test transactions, and checks that they are published on L1.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_dev_l1::test_transaction;
use ollin_protocol::blob::{Blob, decode_checkpoint, fields_from_blobs};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{KernelEnd, SideEffects, Tx, TxHash};
use ollin_workload::builders::{Call, call, transaction};
use serde_json::{Value, json};

use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::wait::{until, until_every};
use crate::world::World;

/// Builds a new transaction from the test account, applies `change` to it and recomputes its hash.
pub fn build_tx(world: &World, change: impl FnOnce(&mut Tx)) -> Tx {
    let mut tx = test_transaction(world.l1_info().rollup_version, rand::random());
    change(&mut tx);
    Tx { hash: tx.data.tx_hash(), ..tx }
}

/// Builds a new transaction with these public calls in its setup and application phases.
pub fn build_public_tx(world: &World, setup: &[Call], application: &[Call]) -> Tx {
    let mut tx = transaction(rand::random(), setup, application, None);
    tx.data.constants.rollup_version = Fr::from_u64(world.l1_info().rollup_version);
    Tx { hash: tx.data.tx_hash(), ..tx }
}

/// Returns `tx` with its priority fee per unit of L2 gas replaced, and with its hash recomputed.
pub fn with_priority_fee(mut tx: Tx, fee_per_l2_gas: u128) -> Tx {
    tx.data.constants.gas_settings.max_priority_fees_per_gas.fee_per_l2_gas = fee_per_l2_gas;
    Tx { hash: tx.data.tx_hash(), ..tx }
}

/// Returns a call to `set_authorized` on the protocol's authorization registry. It writes a storage slot, and is allowed in a
/// transaction's setup phase.
pub fn authorization() -> Call {
    call(Fr::from_u64(1), &[0xb839_de91, 7, 1].map(Fr::from_u64))
}

/// Returns the transaction's non-revertible side effects, which apply even if its public calls revert.
pub fn side_effects(tx: &mut Tx) -> &mut SideEffects {
    match &mut tx.data.end {
        KernelEnd::Rollup(end) => end,
        KernelEnd::Public(part) => &mut part.non_revertible.side_effects,
    }
}

/// Sends a transaction to a node and returns its hash. If the node has just started, this waits until it has read L1.
///
/// # Errors
/// When the node rejects the transaction, or has not read L1 within 30 s.
pub async fn send(node: &Rpc, tx: &Tx) -> Result<TxHash> {
    let attempt = || async {
        match node.with_long_timeout().call("node_sendTx", json!([tx])).await {
            Err(refusal) if refusal.to_string().contains("L1 is not read up to its head yet") => None,
            answer => Some(answer.map(|()| tx.hash)),
        }
    };
    until_every(Duration::from_millis(250), "the node's first sync of L1", Duration::from_secs(30), attempt).await?
}

/// Sends `count` new transactions, rotating through the running replicas, and returns their hashes.
///
/// # Errors
/// When a replica rejects a transaction.
pub async fn send_round_robin(world: &World, count: usize) -> Result<Vec<TxHash>> {
    let mut sent = Vec::new();
    for replica in world.replicas().iter().filter(|replica| replica.child().is_some()).cycle().take(count) {
        sent.push(send(replica.public(), &test_transaction(world.l1_info().rollup_version, rand::random())).await?);
    }
    Ok(sent)
}

/// Waits until every running replica reports one of `statuses` in the transaction's receipt, and returns the last replica's
/// receipt.
///
/// # Errors
/// When a replica does not report such a status within six slots.
pub async fn wait_for_receipts(world: &World, hash: TxHash, statuses: &[&str]) -> Result<Value> {
    let mut receipt = Value::Null;
    for replica in world.replicas().iter().filter(|replica| replica.child().is_some()) {
        let ask = || replica.public().call::<Value>("node_getTxReceipt", json!([hash]));
        let look = || async { ask().await.ok().filter(|receipt| statuses.iter().any(|status| receipt["status"] == *status)) };
        match until(format!("{statuses:?} at replica {}", replica.id()), world.clock().slots(6), look).await {
            Ok(found) => receipt = found,
            Err(late) => return Err(late).context(format!("{:?}", ask().await)),
        }
    }
    Ok(receipt)
}

/// Waits until every running replica reports the transaction as published on L1, and returns the slot of its block.
///
/// # Errors
/// When a replica does not report this within six slots.
pub async fn slot_of(world: &World, hash: TxHash) -> Result<u64> {
    let receipt = wait_for_receipts(world, hash, &["checkpointed", "proven", "finalized"]).await?;
    let running = world.replicas().iter().find(|replica| replica.child().is_some()).context("no replica runs")?;
    let mut header: Value =
        running.public().with_long_timeout().call("node_getBlockHeader", json!([receipt["blockNumber"]])).await?;
    serde_json::from_value::<Fr>(header["globalVariables"]["slotNumber"].take())?.to_u64().context("a header without a slot")
}

/// Returns the hashes of the transactions in each slot from `first_slot` on. They are decoded from L1's blobs, independently of
/// the replicas.
///
/// # Errors
/// When L1 does not answer.
pub async fn transactions_on_l1(world: &World, first_slot: u64) -> Result<BTreeMap<u64, Vec<TxHash>>> {
    let (l1, mut slots) = (Rpc::new(world.l1_info().rpc_url.as_str())?.with_long_timeout(), BTreeMap::new());
    for (slot, landed) in world.chain().landed().await?.range(first_slot..) {
        let blobs: Vec<alloy::primitives::Bytes> =
            l1.call("anvil_getBlobsByTransactionHash", json!([landed.fact.transaction])).await?;
        let blobs = blobs.iter().map(|bytes| Blob::from_bytes(bytes)).collect::<Result<Vec<_>, _>>()?;
        let blocks = decode_checkpoint(&fields_from_blobs(&blobs)?)?.blocks;
        slots.insert(*slot, blocks.iter().flat_map(|block| &block.transactions).map(|tx| TxHash::new(tx.tx_hash)).collect());
    }
    Ok(slots)
}

/// Waits until all `accepted` transactions are checkpointed, and records a check that each appears on L1 exactly once.
///
/// # Errors
/// When a transaction is not checkpointed in time.
pub async fn check_exactly_once(world: &World, accepted: &[TxHash], outcome: &mut ScenarioOutcome) -> Result<()> {
    for hash in accepted {
        wait_for_receipts(world, *hash, &["checkpointed", "proven", "finalized"]).await?;
    }
    let landed: Vec<TxHash> = transactions_on_l1(world, 0).await?.into_values().flatten().collect();
    let once = accepted.iter().filter(|hash| landed.iter().filter(|one| one == hash).count() == 1).count();
    outcome.check(
        format!("{once} of {} accepted transactions are on L1 exactly once", accepted.len()),
        once == accepted.len() && once > 0,
    );
    Ok(())
}
