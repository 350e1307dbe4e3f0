//! Leaves a transaction without blobs in the pool, from the cluster's publisher. A real pool then takes no blob from that account.

use alloy::consensus::{SignableTransaction, TxEip1559};
use alloy::eips::eip2718::Encodable2718;
use alloy::primitives::{Address, B256, Bytes, TxKind, U64};
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use anyhow::Result;
use ollin_dev_l1::DevAccount;
use serde_json::{Value, json};

use crate::report::ScenarioOutcome;
use crate::scenario::leader_kill::wait_between_slots;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::{until, until_ok};
use crate::world::World;

/// The gas limit of the plain transaction, and of those that keep it out of the blocks. It is close to the limit of EIP-7825.
const LARGE_GAS: u64 = 16_000_000;
const GWEI: u128 = 1_000_000_000;
/// The number of the other account's transactions that are kept in the pool. Clients hold 16 of each account.
const RIVALS: u64 = 12;
/// The code of a contract's creation that uses up all its gas at once.
const INVALID_OPCODE: u8 = 0xfe;

pub(super) async fn run(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    // Each wait keeps the blocks full, so that the plain transaction stays pending for as long as nothing replaces it.
    tokio::select! {
        result = at_the_nonce(world, outcome) => result?,
        result = fill_blocks(world) => result?,
    }
    behind_a_gap(world, outcome).await
}

async fn at_the_nonce(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    world.wait_for_next_checkpoint(2).await?;
    let (slot, plain) = send_plain(world, 0).await?;
    let is_pending = world.chain().transaction(plain).await?.is_some_and(|transaction| transaction["blockNumber"].is_null());
    outcome.check("a plain transaction is pending at the publisher's nonce", is_pending);
    outcome.check(format!("slot {slot} lands in spite of it"), world.wait_for_slot_result(slot).await?.is_some());
    let receipt: Value = world.site.rpc()?.call("eth_getTransactionReceipt", json!([plain])).await?;
    outcome.check("the plain transaction was replaced, and not mined", receipt.is_null());
    Ok(())
}

/// Sends a plain transaction that no block can take before the publisher has used one more nonce. Then it spends the next one.
async fn behind_a_gap(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (slot, _) = send_plain(world, 1).await?;
    for slot in slot..=slot + 1 {
        let is_landed = world.wait_for_slot_result(slot).await?.is_some();
        outcome.check(format!("slot {slot} lands after a plain transaction behind a gap"), is_landed);
    }
    Ok(())
}

/// Sends a transaction with a low tip between two slots, `gap` nonces above the publisher's next one. Returns the coming slot and the
/// transaction's hash.
async fn send_plain(world: &World, gap: u64) -> Result<(u64, B256)> {
    let publisher = &world.l1_info().publisher_keys[0];
    let tip_wei = GWEI / 100;
    // A pool refuses the transaction until it has noticed that the last checkpoint is mined.
    until_ok("a plain transaction in the pool", async || {
        wait_between_slots(world).await?;
        let slot = world.clock().slot_now() + 1;
        let transaction = TxEip1559 {
            nonce: transaction_count(world, publisher.address).await? + gap,
            max_fee_per_gas: 2 * u128::from(world.chain().base_fee_wei().await?) + tip_wei,
            max_priority_fee_per_gas: tip_wei,
            to: publisher.address.into(),
            ..TxEip1559::default()
        };
        Ok((slot, send(world, publisher, transaction).await?))
    })
    .await
}

/// Keeps transactions of another account in the pool, which outbid the plain one and leave too little gas for it in each block. A
/// checkpoint still fits. Returns only on an error.
async fn fill_blocks(world: &World) -> Result<()> {
    let rival = &world.l1_info().publisher_keys[1];
    let mut nonce = transaction_count(world, rival.address).await?;
    loop {
        let has_room = || async { transaction_count(world, rival.address).await.ok().filter(|mined| nonce < mined + RIVALS) };
        until("a block with the other account's transaction", STEP_TIMEOUT, has_room).await?;
        let transaction = TxEip1559 {
            nonce,
            max_fee_per_gas: 10 * GWEI,
            max_priority_fee_per_gas: GWEI,
            to: TxKind::Create,
            input: Bytes::from_static(&[INVALID_OPCODE]),
            ..TxEip1559::default()
        };
        send(world, rival, transaction).await?;
        nonce += 1;
    }
}

async fn transaction_count(world: &World, account: Address) -> Result<u64> {
    Ok(world.site.rpc()?.call::<U64>("eth_getTransactionCount", json!([account, "latest"])).await?.to())
}

/// Signs and sends `transaction` with the gas limit `LARGE_GAS`.
async fn send(world: &World, from: &DevAccount, transaction: TxEip1559) -> Result<B256> {
    let transaction = TxEip1559 { chain_id: world.l1_info().chain_id, gas_limit: LARGE_GAS, ..transaction };
    let signature = PrivateKeySigner::from_bytes(&from.private_key)?.sign_hash_sync(&transaction.signature_hash())?;
    let raw = Bytes::from(transaction.into_signed(signature).encoded_2718());
    world.site.rpc()?.call("eth_sendRawTransaction", json!([raw])).await
}
