//! Helpers that kill the leader at a failpoint, and observe the failover through L1, the replicas' status and their outlet
//! records.

use std::time::Duration;

use alloy::primitives::B256;
use anyhow::{Context, Result, bail, ensure};
use ollin_chaos::{Emitted, OutletHistory};

use crate::chain::LandedCheckpoint;
use crate::classify::{LeaderlessPeriod, Outages, SlotEvidence, SlotVerdict, slot_of};
use crate::clock::now_ms;
use crate::drill::at_point;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::traffic;
use crate::wait::until;
use crate::world::World;

/// The maximum time that a scenario waits for a new leader.
pub(super) const FAILOVER_TIMEOUT: Duration = Duration::from_secs(20);

/// The time, in milliseconds, that a test needs to send a few transactions and arm a failpoint before the leader starts building
/// a slot.
const PREPARATION_MS: u64 = 1_500;

/// The result of killing the leader once: which replica took over, how long that took, and whether the slot landed.
#[derive(Clone, Debug)]
pub(super) struct LeaderKillReport {
    pub point: Failpoint,
    pub slot: u64,
    pub old_leader: u64,
    pub new_leader: u64,
    pub gap: LeaderlessPeriod,
    /// The time in milliseconds from the kill until another replica first released a signature or L1 transaction for the
    /// interrupted slot, or `None` if none did.
    pub next_grant_ms: Option<u64>,
    pub landed: Option<LandedCheckpoint>,
    pub verdict: SlotVerdict,
}

/// A change to make on L1 after the leader has reached the failpoint and before it is killed.
pub(super) enum L1ChangeBeforeKill {
    Nothing,
    InboxMessage,
    BaseFeeTwofold,
    ParentDropped,
}

/// Waits until `leader` is blocked at the failpoint `point`, and returns the slot that it is working on.
///
/// For [`Failpoint::AttemptSent`], L1 mining is paused before the transaction is sent, so that the transaction is certain to be
/// unmined. Call [`World::resume_mining_after`] to resume mining.
pub(super) async fn hold_leader_at(world: &World, leader: u64, point: Failpoint) -> Result<u64> {
    let max_wait = world.clock().slots(4);
    let points = world.replica(leader).failpoints();
    points.clear()?;
    if point == Failpoint::AttemptSent {
        points.arm(Failpoint::AttemptRecorded)?;
        points.wait_for_hit(Failpoint::AttemptRecorded, max_wait).await?;
        world.l1().pause_mining().await?;
        points.arm(point)?;
        points.release(Failpoint::AttemptRecorded)?;
    } else {
        points.arm(point)?;
    }
    let reached = points.wait_for_hit(point, max_wait).await;
    if reached.is_err() {
        world.resume_mining_after(point).await?;
    }
    Ok(reached.with_context(|| world.log_tails(8))?.slot)
}

/// Kills the leader at the failpoint `point`, after making the L1 change `meanwhile`. Waits for the failover and the slot's
/// outcome, then restarts the killed replica.
pub(super) async fn kill_leader_at(
    world: &mut World,
    point: Failpoint,
    meanwhile: L1ChangeBeforeKill,
) -> Result<LeaderKillReport> {
    world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    // A busy machine can cause an election before the failpoint is reached, so take whichever leader gets there.
    let (old_leader, slot) = at_point::hold_any_leader_at(world, point).await?;
    if point == Failpoint::AttemptSent {
        check_unmined(world, slot).await?;
    }
    change(world, meanwhile).await?;
    kill_held_leader(world, old_leader, point, slot).await
}

/// Kills a leader that is already blocked at the failpoint `point` in `slot`. Waits for the failover and the slot's outcome, then
/// restarts the killed replica.
pub(super) async fn kill_held_leader(
    world: &mut World,
    old_leader: u64,
    point: Failpoint,
    slot: u64,
) -> Result<LeaderKillReport> {
    let killed_ms = world.kill(old_leader)?;
    let (released, acting) =
        tokio::join!(world.resume_mining_after(point), world.wait_for_leader(Some(old_leader), FAILOVER_TIMEOUT));
    released?;
    let (new_leader, active_ms) = acting?;
    let gap = LeaderlessPeriod { from_ms: killed_ms, until_ms: active_ms };
    let landed = world.wait_for_slot_result(slot).await?;
    let next_grant_ms = ms_to_next_emission(world, old_leader, slot, killed_ms)?;
    world.restart(old_leader).await?;
    let facts = SlotEvidence { slot, l1_block: landed.as_ref().map(LandedCheckpoint::l1_block), claimed: point.follows_claim() };
    let verdict = SlotVerdict::of(facts, Outages::only_leaderless(&[gap]), world.clock());
    Ok(LeaderKillReport { point, slot, old_leader, new_leader, gap, next_grant_ms, landed, verdict })
}

/// Waits until the current slot has landed and at least `PREPARATION_MS` remain before building starts for the next slot.
/// Transactions sent right afterwards are included in that next slot.
pub(super) async fn wait_between_slots(world: &World) -> Result<()> {
    for _ in 0..5 {
        let slot = world.clock().slot_now();
        if world.wait_for_slot_result(slot).await?.is_some() && now_ms() + PREPARATION_MS < world.clock().build_start_ms(slot + 1)
        {
            return Ok(());
        }
        world.wait_for_slot_end(slot).await?;
    }
    bail!("none of five slots landed with {PREPARATION_MS} ms to spare:\n{}", world.log_tails(6))
}

/// Sends transactions with `send`, and kills the leader at the failpoint `point` in the slot that includes them. Tries up to
/// three times, because the transactions may arrive too late for that slot.
pub(super) async fn kill_leader_with_transactions(
    world: &mut World,
    point: Failpoint,
    mut send: impl AsyncFnMut(&World) -> Result<()>,
) -> Result<LeaderKillReport> {
    for _ in 0..3 {
        send(world).await?;
        let struck = kill_leader_at(world, point, L1ChangeBeforeKill::Nothing).await?;
        let is_filled =
            traffic::transactions_on_l1(world, struck.slot).await?.get(&struck.slot).is_some_and(|block| !block.is_empty());
        if is_filled || struck.landed.is_none() {
            return Ok(struck);
        }
    }
    bail!("the slots of three kills landed without the transactions that waited")
}

impl LeaderKillReport {
    /// The column headings for [`LeaderKillReport::row`].
    pub(super) const HEADINGS: [&str; 8] =
        ["point", "slot", "old leader", "new leader", "ms to active", "ms to next grant", "L1 block", "slot is"];

    /// Formats this kill as a row of the scenario's result table.
    pub(super) fn row(&self) -> Vec<String> {
        vec![
            self.point.to_string(),
            self.slot.to_string(),
            self.old_leader.to_string(),
            self.new_leader.to_string(),
            self.gap.until_ms.saturating_sub(self.gap.from_ms).to_string(),
            self.next_grant_ms.map_or_else(|| "-".to_owned(), |ms| ms.to_string()),
            self.landed.as_ref().map_or_else(|| "-".to_owned(), |one| one.l1_block().to_string()),
            self.verdict.to_string(),
        ]
    }

    /// Adds this kill to the result table of `outcome`, and checks that the slot was not lost.
    pub(super) fn report(&self, outcome: &mut ScenarioOutcome) {
        outcome.table.row(self.row());
        outcome.check(
            format!("killed at {}: slot {} {}", self.point, self.slot, self.verdict),
            matches!(self.verdict, SlotVerdict::Landed(_) | SlotVerdict::Excused),
        );
    }
}

/// Returns the milliseconds from `killed_ms` until a replica other than `killed` first wrote an outlet record entry for `slot`.
fn ms_to_next_emission(world: &World, killed: u64, slot: u64, killed_ms: u64) -> Result<Option<u64>> {
    let history = world.outlets()?;
    let others = history.emissions.iter().filter(|one| one.origin.replica.get() != killed && slot_of(&one.emitted) == slot);
    let times = others.map(|one| one.origin.time_ms).filter(|time_ms| *time_ms >= killed_ms);
    Ok(times.min().map(|time_ms| time_ms.saturating_sub(killed_ms)))
}

/// Returns the attempt number and hash of each L1 transaction that any replica sent for `slot`, oldest first.
pub(super) fn attempts(history: &OutletHistory, slot: u64) -> Vec<(u32, B256)> {
    let sent = history.emissions.iter().filter_map(|one| match &one.emitted {
        Emitted::Transaction(transaction) if transaction.slot.get() == slot => {
            Some((one.origin.time_ms, transaction.attempt.number, transaction.hash))
        }
        Emitted::Transaction(_) | Emitted::Signature(_) => None,
    });
    let mut sent: Vec<_> = sent.collect();
    sent.sort_unstable();
    sent.into_iter().map(|(_, number, hash)| (number, hash)).collect()
}

/// Searches the replicas' log files for the "slot missed" line of `slot`, and returns the reason given there.
pub(super) fn logged_miss_reason(world: &World, slot: u64) -> Result<Option<String>> {
    for replica in world.replicas() {
        let log = std::fs::read_to_string(replica.directory().join("log"))?;
        let says = |line: &&str| line.contains("slot missed") && line.contains(&format!("slot={slot} "));
        if let Some(line) = log.lines().find(says) {
            return Ok(line.split_once("reason=").map(|(_, reason)| reason.to_owned()));
        }
    }
    Ok(None)
}

/// Checks that L1 has received the latest transaction sent for `slot` but has not mined it. A kill at the `AttemptSent` failpoint
/// is meant to test exactly this state.
async fn check_unmined(world: &World, slot: u64) -> Result<()> {
    let (_, sent) = attempts(&world.outlets()?, slot).pop().context("attempt-sent was reached without an outlet record of it")?;
    let look = || async { world.chain().transaction(sent).await.ok().flatten() };
    let transaction = until("the attempt at L1", Duration::from_secs(2), look).await?;
    ensure!(transaction.get("blockNumber").is_none_or(serde_json::Value::is_null), "the attempt was mined while L1 stood still");
    Ok(())
}

async fn change(world: &World, meanwhile: L1ChangeBeforeKill) -> Result<()> {
    match meanwhile {
        L1ChangeBeforeKill::Nothing => {}
        L1ChangeBeforeKill::InboxMessage => {
            let word = B256::with_last_byte;
            world.l1().send_inbox_message(word(7), word(1), word(2)).await?;
        }
        L1ChangeBeforeKill::BaseFeeTwofold => {
            let fee = u128::from(world.chain().base_fee_wei().await?);
            world.l1().set_next_base_fee(fee.saturating_mul(2)).await?;
            next_l1_block(world).await?;
        }
        L1ChangeBeforeKill::ParentDropped => {
            world.chain().drop_newest_checkpoint().await?;
            next_l1_block(world).await?;
        }
    }
    Ok(())
}

/// Waits for the next L1 block, which makes a preceding change to L1 visible.
async fn next_l1_block(world: &World) -> Result<()> {
    let before = world.chain().head_number().await?;
    let mined = || async { world.chain().head_number().await.ok().filter(|head| *head > before).map(|_| ()) };
    Ok(until("a further L1 block", Duration::from_secs(10), mined).await?)
}
