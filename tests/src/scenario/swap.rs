//! The scenario in which the official wallet software uses our replicas to deploy tokens and an exchange, and then to mint,
//! transfer and swap tokens.

use anyhow::Result;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::Tx;
use ollin_workload::builders::{Call, call};

use super::leader_kill::{LeaderKillReport, kill_leader_with_transactions, wait_between_slots};
use crate::failpoint::Failpoint;
use crate::official::OfficialNodeProcess;
use crate::replica::ReplicaProcess;
use crate::report::ScenarioOutcome;
use crate::wallet::OfficialWallet;
use crate::world::World;
use crate::{agreement, explorer, traffic};

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("swap", &LeaderKillReport::HEADINGS);
    let directory = world.directory().join("swap");
    let start = agreement::height(world).await?;
    let wallet =
        OfficialWallet::start(&world.replicas().iter().map(ReplicaProcess::public).collect::<Vec<_>>(), &directory).await?;
    for order in ["deployAccounts", "deployExchange", "mint", "addLiquidity"] {
        wallet.call(order).await?;
    }
    let send = async |world: &World| {
        wallet.call("awaitTransfers").await?;
        wallet.call("prepareSwap").await?;
        wait_between_slots(world).await?;
        wallet.call("sendTransfers").await.map(drop)
    };
    kill_leader_with_transactions(world, Failpoint::ClaimCommitted, send).await?.report(&mut outcome);
    wallet.call("awaitTransfers").await?;
    traffic::check_exactly_once(world, &wallet.call("checkExchange").await?, &mut outcome).await?;
    wallet.call("simulate").await?;
    wallet.call("restore").await?;
    // Start the official node for comparison only now, which proves that the wallet worked with our replicas alone.
    let place = directory.join("follower");
    let (follower, ()) = tokio::try_join!(
        OfficialNodeProcess::follower(world.l1_info(), &place),
        check_failing_transactions(world, &mut outcome)
    )?;
    agreement::compare_chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    agreement::compare_recorded(world, &follower, &wallet.recorded_requests().await?, &mut outcome).await?;
    explorer::compare_block_queries(world, &follower, start, &mut outcome).await?;
    Ok(outcome)
}

/// Checks two failing transactions that a wallet would never send, because it simulates first. A call to a missing contract must
/// land as reverted, and a transaction whose setup call reverts must be dropped.
async fn check_failing_transactions(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let receipt = async |tx: Tx, status| {
        traffic::wait_for_receipts(world, traffic::send(world.replicas()[0].public(), &tx).await?, &[status]).await
    };
    let reverted = receipt(traffic::build_public_tx(world, &[], &[call(Fr::from_u64(99), &[])]), "checkpointed").await?;
    outcome.check("a call of nobody lands as reverted", reverted["executionResult"] == "app_logic_reverted");
    let static_write = Call { is_static: true, ..traffic::authorization() };
    let dropped = receipt(traffic::build_public_tx(world, &[static_write], &[]), "dropped").await?;
    outcome.check(
        "a setup that reverts is dropped everywhere, with the reason",
        dropped["error"].to_string().contains("setup call"),
    );
    Ok(())
}
