//! The scenario in which the official wallet software uses our replicas to deploy accounts and a private token, and then
//! transfers tokens while leaders are killed.

use anyhow::Result;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::strike::{Strike, between_slots, strike_filled};
use crate::failpoint::Point;
use crate::official::Official;
use crate::replica::Replica;
use crate::report::Outcome;
use crate::wallet::Wallet;
use crate::world::World;
use crate::{agreement, traffic};

/// Kills the leader at `points` randomly chosen failpoints, each time with three pending transfers (one sent through each
/// replica). Then checks the balances, and compares the replicas' responses with an official node's.
pub(super) async fn play(world: &mut World, seed: u64, points: usize) -> Result<Outcome> {
    let mut outcome = Outcome::new("wallet", &Strike::HEADS);
    let directory = world.directory().join("wallet");
    let wallet = Wallet::start(&world.replicas().iter().map(Replica::public).collect::<Vec<_>>(), &directory).await?;
    wallet.order("deployAccounts").await?;
    let before = wallet.order("deployPrivateToken").await?.len();
    for point in Point::ALL.choose_multiple(&mut StdRng::seed_from_u64(seed), points) {
        let send = async |world: &World| {
            wallet.order("awaitTransfers").await?;
            wallet.order("prepareTransfers").await?;
            between_slots(world).await?;
            wallet.order("sendTransfers").await.map(drop)
        };
        strike_filled(world, *point, send).await?.report(&mut outcome);
    }
    wallet.order("awaitTransfers").await?;
    let accepted = wallet.order("checkBalances").await?;
    outcome.figure("transfers, after which every balance is right", (accepted.len() - before).to_string());
    traffic::exactly_once(world, &accepted, &mut outcome).await?;
    // Start the official node for comparison only now, which proves that the wallet worked with our replicas alone.
    let follower = Official::follower(world.facts(), &directory.join("follower")).await?;
    agreement::chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    let recorded = wallet.recorded().await?;
    agreement::recorded(world, &follower, &recorded, &mut outcome).await?;
    if points == Point::ALL.len() {
        outcome.check("at least 500 different requests were compared", recorded.len() >= 500);
    }
    Ok(outcome)
}
