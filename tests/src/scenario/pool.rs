//! The scenario that tests the mempools of three replicas. It covers fee replacement, a replica that was down, followers without
//! L1, an L1 reorg, killing all replicas, and a failover under load.

use anyhow::{Context, Result};
use ollin_protocol::tx::{Tx, TxHash};
use serde_json::json;

use super::leader_kill::{L1ChangeBeforeKill, LeaderKillReport, hold_leader_at, kill_leader_at, wait_between_slots};
use crate::failpoint::Failpoint;
use crate::port;
use crate::report::ScenarioOutcome;
use crate::traffic::{self, wait_for_receipts};
use crate::wait::until;
use crate::world::World;

/// The number of transactions that are sent to test a failover under load. It is the number in one full checkpoint on a public
/// network.
const LOAD_TRANSACTIONS: usize = 72;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("pool", &LeaderKillReport::HEADINGS);
    let mut accepted = vec![check_fee_replacement(world, &mut outcome).await?];
    accepted.extend(check_follower_catch_up(world, &mut outcome).await?);
    accepted.push(check_unrehearsed_block(world, &mut outcome).await?);
    accepted.extend(check_failover_under_load(world, &mut outcome).await?);
    traffic::check_exactly_once(world, &accepted, &mut outcome).await?;
    reorg(world, &mut outcome).await?;
    Ok(outcome)
}

/// Blocks the leader at the failpoint before a slot's first claim, and returns its id. Transactions stay pending until the
/// failpoint is released.
async fn hold_leader(world: &mut World) -> Result<u64> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    hold_leader_at(world, leader, Failpoint::BeforeFirstClaim).await?;
    Ok(leader)
}

/// Checks that a conflicting transaction replaces a pending one only if it pays a 10 % higher priority fee. Then kills all
/// replicas while the replacement is pending, and checks that it still lands. Returns the replacement's hash.
async fn check_fee_replacement(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<TxHash> {
    hold_leader(world).await?;
    let base = traffic::build_tx(world, |_| ());
    let [first, cheap, better] = [100, 109, 110].map(|tip| {
        traffic::build_tx(world, |tx| {
            tx.data = base.data.clone();
            tx.data.constants.gas_settings.max_priority_fees_per_gas.fee_per_l2_gas = tip;
        })
    });
    let [one, two, three] = [0, 1, 2].map(|index| world.replicas()[index].public().clone());
    wait_for_receipts(world, traffic::send(&one, &first).await?, &["pending"]).await?;
    outcome.check("the same transaction twice is a success", traffic::send(&two, &first).await.is_ok());
    let refusal = traffic::send(&two, &cheap).await.err().context("a rival was taken for 9 % more")?.to_string();
    outcome.check("a rival hears what it must pay", refusal.contains("Minimum required fee: 110, got: 109"));
    traffic::send(&three, &better).await?;
    let receipt = wait_for_receipts(world, first.hash, &["dropped"]).await?;
    outcome.check("the receipt names the replacement", receipt["error"].to_string().contains(&better.hash.to_string()));
    let pending: Vec<Tx> = one.with_long_timeout().call("node_getPendingTxs", json!([])).await?;
    outcome.check("another replica lists it, byte for byte", pending == [better.clone()]);

    world.kill_all()?;
    world.recover().await?;
    wait_for_receipts(world, better.hash, &["checkpointed"]).await.context("after all replicas were killed")?;
    outcome.check(
        "it lands after the death of all, and sending it again is still a success",
        traffic::send(&one, &better).await.is_ok(),
    );
    Ok(better.hash)
}

/// Checks that a follower catches up after it was down while transactions were sent and a block was drafted. Returns the hashes
/// of those transactions.
async fn check_follower_catch_up(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<Vec<TxHash>> {
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let absent = world.replicas().iter().map(|replica| replica.id()).find(|id| *id != leader).context("a follower")?;
    world.kill(absent)?;
    wait_between_slots(world).await?;
    let mut sent = traffic::send_round_robin(world, 2).await?;
    let slot = hold_leader_at(world, leader, Failpoint::BundleClaimed).await?;
    let later = traffic::send_round_robin(world, 1).await?[0];
    world.restart(absent).await?;
    wait_for_receipts(world, later, &["pending", "checkpointed"]).await.context("at a replica that was away")?;
    let executed =
        async |id| world.find_replica(id)?.status().await?.transactions?.last_executed.filter(|block| block.slot.get() == slot);
    outcome.optional_check(
        "a follower had executed the block before its claim",
        executed(leader).await.is_some_and(|block| block.rehearsed_by.is_some()),
    );
    let caught_up = until("the claimed block", world.clock().slots(1), || executed(absent)).await;
    outcome.optional_check(
        "a replica that starts after the claim fetches the bodies and executes the block in its slot",
        caught_up.is_ok(),
    );
    world.replica(leader).failpoints().release(Failpoint::BundleClaimed)?;
    wait_for_receipts(world, later, &["checkpointed"]).await?;
    sent.push(later);
    Ok(sent)
}

/// Cuts the followers off from L1, so that they still vote in Raft but cannot execute drafts. Checks that the leader postpones a
/// transaction for one slot and then includes it anyway. Returns the transaction's hash.
async fn check_unrehearsed_block(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<TxHash> {
    let (leader, l1) = (world.wait_until_settled(super::SETTLE_TIMEOUT).await?, world.l1_info().rpc_url.to_string());
    let (followers, dead) = (world.others(leader), format!("http://127.0.0.1:{}", port::free(1)?[0]));
    world.restart_with(&followers, &[("ETHEREUM_HOSTS", &dead)]).await?;
    wait_between_slots(world).await?;
    let next = world.clock().slot_now() + 1;
    let hash = traffic::send(world.replica(leader).public(), &traffic::build_tx(world, |_| ())).await?;
    let look = || async {
        traffic::transactions_on_l1(world, next).await.ok().filter(|slots| slots.values().any(|block| block.contains(&hash)))
    };
    let slots = until("a block that nobody rehearses", world.clock().slots(6), look).await;
    world.restart_with(&followers, &[("ETHEREUM_HOSTS", &l1)]).await?;
    outcome.check("a block that no follower executes is left once, and then lands", slots?.get(&next).is_none_or(Vec::is_empty));
    Ok(hash)
}

async fn reorg(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let sent = traffic::send_round_robin(world, 1).await?;
    let before = wait_for_receipts(world, sent[0], &["checkpointed"]).await?;
    let slots = traffic::transactions_on_l1(world, 0).await?;
    let (slot, _) = slots.iter().find(|(_, block)| block.contains(&sent[0])).context("it is not on L1")?;
    // Block the leader in a later slot first. If the checkpoint were dropped during its own slot, the leader would just publish
    // it again.
    let leader = hold_leader(world).await?;
    for _ in world.chain().landed().await?.range(slot..) {
        world.chain().drop_newest_checkpoint().await?;
    }
    wait_for_receipts(world, sent[0], &["pending"]).await.context("after its block was dropped")?;
    world.replica(leader).failpoints().release(Failpoint::BeforeFirstClaim)?;
    let after = wait_for_receipts(world, sent[0], &["checkpointed"]).await?;
    outcome.check(
        "a transaction whose block L1 drops waits again, and lands in another one",
        after["blockHash"] != before["blockHash"],
    );
    Ok(())
}

async fn check_failover_under_load(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<Vec<TxHash>> {
    wait_between_slots(world).await?;
    let sent = traffic::send_round_robin(world, LOAD_TRANSACTIONS).await?;
    let struck = kill_leader_at(world, Failpoint::ClaimCommitted, L1ChangeBeforeKill::Nothing).await?;
    struck.report(outcome);
    let taken = traffic::transactions_on_l1(world, struck.slot).await?.get(&struck.slot).map_or(0, Vec::len);
    outcome.optional_check(
        format!("with {taken} transactions in the block the next grant comes within a second"),
        struck.next_grant_ms.is_some_and(|ms| ms <= 1_000),
    );
    Ok(sent)
}
