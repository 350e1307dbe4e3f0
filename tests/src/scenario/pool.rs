//! The scenario that tests the mempools of three replicas. It covers fee replacement, a replica that was down, followers without
//! L1, an L1 reorg, killing all replicas, and a failover under load.

use anyhow::{Context, Result};
use ollin_protocol::tx::{Tx, TxHash};
use serde_json::json;

use super::strike::{Meanwhile, Strike, between_slots, bring_to, strike};
use crate::failpoint::Point;
use crate::port;
use crate::report::Outcome;
use crate::traffic::{self, everywhere};
use crate::wait::until;
use crate::world::World;

/// The number of transactions sent for the failover under load. It equals one checkpoint's worth on a public network.
const LOAD: usize = 72;

pub(super) async fn play(world: &mut World) -> Result<Outcome> {
    let mut outcome = Outcome::new("pool", &Strike::HEADS);
    let mut accepted = vec![rivals(world, &mut outcome).await?];
    accepted.extend(away(world, &mut outcome).await?);
    accepted.push(unrehearsed(world, &mut outcome).await?);
    accepted.extend(loaded(world, &mut outcome).await?);
    traffic::exactly_once(world, &accepted, &mut outcome).await?;
    reorg(world, &mut outcome).await?;
    Ok(outcome)
}

/// Blocks the leader at the failpoint before a slot's first claim, and returns its id. Transactions stay pending until the
/// failpoint is released.
async fn hold(world: &mut World) -> Result<u64> {
    let leader = world.settled(super::SETTLED).await?;
    bring_to(world, leader, Point::BeforeFirstClaim).await?;
    Ok(leader)
}

/// Checks that a conflicting transaction replaces a pending one only if it pays a 10 % higher priority fee. Then kills all
/// replicas while the replacement is pending, and checks that it still lands. Returns the replacement's hash.
async fn rivals(world: &mut World, outcome: &mut Outcome) -> Result<TxHash> {
    hold(world).await?;
    let base = traffic::made(world, |_| ());
    let [first, cheap, better] = [100, 109, 110].map(|tip| {
        traffic::made(world, |tx| {
            tx.data = base.data.clone();
            tx.data.constants.gas_settings.max_priority_fees_per_gas.fee_per_l2_gas = tip;
        })
    });
    let [one, two, three] = [0, 1, 2].map(|index| world.replicas()[index].public().clone());
    everywhere(world, traffic::send(&one, &first).await?, &["pending"]).await?;
    outcome.check("the same transaction twice is a success", traffic::send(&two, &first).await.is_ok());
    let refusal = traffic::send(&two, &cheap).await.err().context("a rival was taken for 9 % more")?.to_string();
    outcome.check("a rival hears what it must pay", refusal.contains("Minimum required fee: 110, got: 109"));
    traffic::send(&three, &better).await?;
    let receipt = everywhere(world, first.hash, &["dropped"]).await?;
    outcome.check("the receipt names the replacement", receipt["error"].to_string().contains(&better.hash.to_string()));
    let pending: Vec<Tx> = one.patient().call("node_getPendingTxs", json!([])).await?;
    outcome.check("another replica lists it, byte for byte", pending == [better.clone()]);

    let ids: Vec<u64> = world.replicas().iter().map(|replica| replica.id()).collect();
    ids.iter().try_for_each(|id| world.kill(*id).map(drop))?;
    world.recover().await?;
    everywhere(world, better.hash, &["checkpointed"]).await.context("after all replicas were killed")?;
    outcome.check(
        "it lands after the death of all, and sending it again is still a success",
        traffic::send(&one, &better).await.is_ok(),
    );
    Ok(better.hash)
}

/// Checks that a follower catches up after it was down while transactions were sent and a block was drafted. Returns the hashes
/// of those transactions.
async fn away(world: &mut World, outcome: &mut Outcome) -> Result<Vec<TxHash>> {
    let leader = world.settled(super::SETTLED).await?;
    let absent = world.replicas().iter().map(|replica| replica.id()).find(|id| *id != leader).context("a follower")?;
    world.kill(absent)?;
    between_slots(world).await?;
    let mut sent = traffic::send_around(world, 2).await?;
    let slot = bring_to(world, leader, Point::BundleClaimed).await?;
    let later = traffic::send_around(world, 1).await?[0];
    world.restart(absent).await?;
    everywhere(world, later, &["pending", "checkpointed"]).await.context("at a replica that was away")?;
    let executed =
        async |id| world.replica(id).ok()?.status().await?.transactions?.last_executed.filter(|block| block.slot.get() == slot);
    outcome.goal(
        "a follower had executed the block before its claim",
        executed(leader).await.is_some_and(|block| block.rehearsed_by.is_some()),
    );
    let caught_up = until("the claimed block", world.clock().slots(1), || executed(absent)).await;
    outcome
        .goal("a replica that starts after the claim fetches the bodies and executes the block in its slot", caught_up.is_ok());
    world.replica(leader)?.failpoints().release(Point::BundleClaimed)?;
    everywhere(world, later, &["checkpointed"]).await?;
    sent.push(later);
    Ok(sent)
}

/// Cuts the followers off from L1, so that they still vote in Raft but cannot execute drafts. Checks that the leader postpones a
/// transaction for one slot and then includes it anyway. Returns the transaction's hash.
async fn unrehearsed(world: &mut World, outcome: &mut Outcome) -> Result<TxHash> {
    let (leader, l1) = (world.settled(super::SETTLED).await?, world.facts().rpc_url.to_string());
    restart_followers(world, leader, &format!("http://127.0.0.1:{}", port::free(1)?[0])).await?;
    between_slots(world).await?;
    let next = world.clock().slot_now() + 1;
    let hash = traffic::send(world.replica(leader)?.public(), &traffic::made(world, |_| ())).await?;
    let look =
        || async { traffic::on_l1(world, next).await.ok().filter(|slots| slots.values().any(|block| block.contains(&hash))) };
    let slots = until("a block that nobody rehearses", world.clock().slots(6), look).await;
    restart_followers(world, leader, &l1).await?;
    outcome.check("a block that no follower executes is left once, and then lands", slots?.get(&next).is_none_or(Vec::is_empty));
    Ok(hash)
}

async fn restart_followers(world: &mut World, leader: u64, l1: &str) -> Result<()> {
    for id in (1..=3).filter(|id| *id != leader) {
        world.kill(id)?;
        world.replica_mut(id)?.set("ETHEREUM_HOSTS", l1);
        world.restart(id).await?;
    }
    Ok(())
}

async fn reorg(world: &mut World, outcome: &mut Outcome) -> Result<()> {
    let sent = traffic::send_around(world, 1).await?;
    let before = everywhere(world, sent[0], &["checkpointed"]).await?;
    let slots = traffic::on_l1(world, 0).await?;
    let (slot, _) = slots.iter().find(|(_, block)| block.contains(&sent[0])).context("it is not on L1")?;
    // Block the leader in a later slot first. If the checkpoint were dropped during its own slot, the leader would just publish
    // it again.
    let leader = hold(world).await?;
    for _ in world.chain().landed().await?.range(slot..) {
        world.chain().drop_newest_checkpoint().await?;
    }
    everywhere(world, sent[0], &["pending"]).await.context("after its block was dropped")?;
    world.replica(leader)?.failpoints().release(Point::BeforeFirstClaim)?;
    let after = everywhere(world, sent[0], &["checkpointed"]).await?;
    outcome.check(
        "a transaction whose block L1 drops waits again, and lands in another one",
        after["blockHash"] != before["blockHash"],
    );
    Ok(())
}

async fn loaded(world: &mut World, outcome: &mut Outcome) -> Result<Vec<TxHash>> {
    between_slots(world).await?;
    let sent = traffic::send_around(world, LOAD).await?;
    let struck = strike(world, Point::ClaimCommitted, Meanwhile::Nothing).await?;
    struck.report(outcome);
    let taken = traffic::on_l1(world, struck.slot).await?.get(&struck.slot).map_or(0, Vec::len);
    outcome.goal(
        format!("with {taken} transactions in the block the next grant comes within a second"),
        struck.next_grant_ms.is_some_and(|ms| ms <= 1_000),
    );
    Ok(sent)
}
