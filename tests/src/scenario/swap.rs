//! The scenario in which the official wallet software uses our replicas to deploy tokens and an exchange, and then to mint,
//! transfer and swap tokens.

use anyhow::Result;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::Tx;

use super::strike::{Strike, between_slots, strike_filled};
use crate::failpoint::Point;
use crate::official::Official;
use crate::replica::Replica;
use crate::report::Outcome;
use crate::wallet::Wallet;
use crate::workload::made::{Call, call};
use crate::world::World;
use crate::{agreement, explorer, traffic};

pub(super) async fn play(world: &mut World) -> Result<Outcome> {
    let mut outcome = Outcome::new("swap", &Strike::HEADS);
    let directory = world.directory().join("swap");
    let start = agreement::height(world).await?;
    let wallet = Wallet::start(&world.replicas().iter().map(Replica::public).collect::<Vec<_>>(), &directory).await?;
    for order in ["deployAccounts", "deployExchange", "mint", "addLiquidity"] {
        wallet.order(order).await?;
    }
    let send = async |world: &World| {
        wallet.order("awaitTransfers").await?;
        wallet.order("prepareSwap").await?;
        between_slots(world).await?;
        wallet.order("sendTransfers").await.map(drop)
    };
    strike_filled(world, Point::ClaimCommitted, send).await?.report(&mut outcome);
    wallet.order("awaitTransfers").await?;
    traffic::exactly_once(world, &wallet.order("checkExchange").await?, &mut outcome).await?;
    wallet.order("simulate").await?;
    wallet.order("restore").await?;
    // Start the official node for comparison only now, which proves that the wallet worked with our replicas alone.
    let place = directory.join("follower");
    let (follower, ()) = tokio::try_join!(Official::follower(world.facts(), &place), bad_ends(world, &mut outcome))?;
    agreement::chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    agreement::recorded(world, &follower, &wallet.recorded().await?, &mut outcome).await?;
    explorer::blocks(world, &follower, start, &mut outcome).await?;
    Ok(outcome)
}

/// Checks two failing transactions that a wallet would never send, because it simulates first. A call to a missing contract must
/// land as reverted, and a transaction whose setup call reverts must be dropped.
async fn bad_ends(world: &World, outcome: &mut Outcome) -> Result<()> {
    let receipt = async |tx: Tx, status| {
        traffic::everywhere(world, traffic::send(world.replicas()[0].public(), &tx).await?, &[status]).await
    };
    let reverted = receipt(traffic::made_public(world, &[], &[call(Fr::from_u64(99), &[])]), "checkpointed").await?;
    outcome.check("a call of nobody lands as reverted", reverted["executionResult"] == "app_logic_reverted");
    let static_write = Call { is_static: true, ..traffic::authorization() };
    let dropped = receipt(traffic::made_public(world, &[static_write], &[]), "dropped").await?;
    outcome.check(
        "a setup that reverts is dropped everywhere, with the reason",
        dropped["error"].to_string().contains("setup call"),
    );
    Ok(())
}
