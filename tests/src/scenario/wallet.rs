//! The scenario in which the official wallet software uses our replicas to deploy accounts and a private token, and then
//! transfers tokens while leaders are killed.

use anyhow::Result;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::leader_kill::{LeaderKillReport, kill_leader_with_transactions, wait_between_slots};
use crate::failpoint::Failpoint;
use crate::official::OfficialNodeProcess;
use crate::replica::ReplicaProcess;
use crate::report::ScenarioOutcome;
use crate::wallet::OfficialWallet;
use crate::world::World;
use crate::{agreement, traffic};

/// Kills the leader at `points` randomly chosen failpoints, each time while three token transfers are pending (one sent through
/// each replica). Then checks the token balances, and compares the replicas' JSON-RPC responses with an official node's.
pub(super) async fn run_scenario(world: &mut World, seed: u64, points: usize) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("wallet", &LeaderKillReport::HEADINGS);
    let directory = world.directory().join("wallet");
    let wallet =
        OfficialWallet::start(&world.replicas().iter().map(ReplicaProcess::public).collect::<Vec<_>>(), &directory).await?;
    wallet.call("deployAccounts").await?;
    let before = wallet.call("deployPrivateToken").await?.len();
    for point in Failpoint::SLOT_POINTS.sample(&mut StdRng::seed_from_u64(seed), points) {
        let send = async |world: &World| {
            wallet.call("awaitTransfers").await?;
            wallet.call("prepareTransfers").await?;
            wait_between_slots(world).await?;
            wallet.call("sendTransfers").await.map(drop)
        };
        kill_leader_with_transactions(world, *point, send).await?.report(&mut outcome);
    }
    wallet.call("awaitTransfers").await?;
    let accepted = wallet.call("checkBalances").await?;
    outcome.figure("transfers, after which every balance is right", (accepted.len() - before).to_string());
    traffic::check_exactly_once(world, &accepted, &mut outcome).await?;
    // Start the official node for comparison only now, which proves that the wallet worked with our replicas alone.
    let follower = OfficialNodeProcess::follower(world.l1_info(), &directory.join("follower")).await?;
    agreement::compare_chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    let recorded = wallet.recorded_requests().await?;
    agreement::compare_recorded(world, &follower, &recorded, &mut outcome).await?;
    if points == Failpoint::SLOT_POINTS.len() {
        outcome.check("at least 500 different requests were compared", recorded.len() >= 500);
    }
    Ok(outcome)
}
