//! Tests syncing a chain that an official node and an official wallet have built. Our replicas follow that chain while one of
//! them is killed repeatedly, and then build on top of it.

use std::time::Duration;

use alloy::primitives::B256;
use anyhow::{Context, Result};
use serde_json::json;

use crate::official::OfficialNodeProcess;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::wallet::OfficialWallet;
use crate::world::World;
use crate::{agreement, explorer, traffic};

const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// Runs the scenario. The official node builds until `blocks` blocks contain transactions. A replica is then killed `kills` times
/// while it syncs them.
pub(super) async fn run_scenario(world: &mut World, blocks: usize, kills: usize) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("official-history", &["kill", "state at block"]);
    let directory = world.directory().to_owned();
    // Keep replica 1 down while the chain is built, so that it still has blocks to sync at every later kill.
    world.kill(1)?;
    let sequencer = OfficialNodeProcess::sequencer(world.l1_info(), &directory.join("sequencer")).await?;
    world.l1().send_inbox_message(B256::with_last_byte(7), B256::with_last_byte(1), B256::with_last_byte(2)).await?;
    tokio::try_join!(use_wallet(world, &sequencer), fill(world, &sequencer, blocks))?;
    for kill in 1..=kills {
        outcome.table.row([kill.to_string(), kill_while_syncing(world).await?.to_string()]);
    }
    world.replica_mut(1).start()?;
    let compared = agreement::compare_chain(world, &sequencer, sequencer.height().await?, &mut outcome).await?;
    outcome.check(
        format!("{} blocks hold transactions, and some publish contracts", compared.non_empty_blocks),
        compared.non_empty_blocks >= blocks && compared.contracts > 0,
    );
    outcome.optional_check(
        format!("{} blocks are not the first of their checkpoints", compared.later_blocks),
        compared.later_blocks > 0,
    );
    let log = std::fs::read_to_string(world.replica(1).log_path())?;
    outcome.check("no kill left a store that had to be begun anew", !log.contains("begun anew"));
    drop(sequencer);

    world.create_cluster().await?;
    let sent = traffic::send_round_robin(world, 6).await?;
    let follower = OfficialNodeProcess::follower(world.l1_info(), &directory.join("follower")).await?;
    traffic::check_exactly_once(world, &sent, &mut outcome).await?;
    agreement::compare_chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    explorer::compare_block_queries(world, &follower, 0, &mut outcome).await?;
    Ok(outcome)
}

async fn use_wallet(world: &World, sequencer: &OfficialNodeProcess) -> Result<()> {
    let wallet = OfficialWallet::start(&[&sequencer.rpc()], &world.directory().join("wallet")).await?;
    // A transaction that the wallet has begun on the genesis state fails if the official node builds its first block meanwhile.
    until("the first checkpoint", WAIT_TIMEOUT, || async { sequencer.height().await.ok().filter(|height| *height > 0) }).await?;
    wallet.call("deployAccounts").await?;
    wallet.call("usePublicToken").await.map(drop)
}

/// Sends test transactions one at a time, each after the previous one is in a block, until they are spread over `blocks`
/// checkpointed blocks.
async fn fill(world: &World, sequencer: &OfficialNodeProcess, blocks: usize) -> Result<()> {
    let node = sequencer.rpc();
    let receipt = async |hash| node.call::<serde_json::Value>("node_getTxReceipt", json!([hash])).await;
    let mut sent = Vec::new();
    for _ in 0..10 * blocks {
        let hash = traffic::send(&node, &traffic::build_tx(world, |_| ())).await?;
        until("a block of the official node", WAIT_TIMEOUT, || async { receipt(hash).await.ok()?["blockNumber"].as_u64() })
            .await?;
        sent.push(hash);
        let mut landed = std::collections::BTreeSet::new();
        for hash in &sent {
            let receipt = receipt(*hash).await?;
            landed.extend(receipt["blockNumber"].as_u64().filter(|_| receipt["status"] == "checkpointed"));
        }
        if landed.len() >= blocks {
            return Ok(());
        }
    }
    anyhow::bail!("the official node's blocks do not reach L1: {}", sequencer.log().display())
}

/// Starts replica 1, and kills it as soon as its block height has increased. Returns the height that it reached.
async fn kill_while_syncing(world: &mut World) -> Result<u64> {
    world.replica_mut(1).start()?;
    let first = until("replica 1", WAIT_TIMEOUT, || async { agreement::height(world).await.ok() })
        .await
        .with_context(|| world.log_tails(6))?;
    let moved =
        until("a further block", WAIT_TIMEOUT, || async { agreement::height(world).await.ok().filter(|now| *now > first) })
            .await?;
    world.kill(1)?;
    Ok(moved)
}
