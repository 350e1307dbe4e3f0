//! Tests that a successor finishes a checkpoint of several blocks that the previous leader has begun.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ollin_chaos::Emitted;
use ollin_guard::DutyKind;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::TxHash;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use super::{INITIALIZATION_MS, MINED_STATUSES, SUB_SLOT_MS, coinbase, header};
use crate::clock::now_ms;
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::scenario::leader_kill::{FAILOVER_TIMEOUT, hold_leader_at, kill_held_leader, wait_between_slots};
use crate::scenario::{SETTLE_TIMEOUT, ScenarioOptions, failover};
use crate::traffic::{self, wait_for_receipts};
use crate::wait::until;
use crate::world::World;

/// The limit on transactions per block with which this scenario runs the replicas.
pub(super) const MAX_TXS_PER_BLOCK: usize = 2;
const SUB_SLOTS: usize = 4;
const TRIES: usize = 5;
/// The maximum time for a follower to report a claimed block as `proposed`.
const PROPOSED_TIMEOUT: Duration = Duration::from_secs(2);

/// A place at which the leader is paused: the failpoint `point` in the block with this `index`.
///
/// Enough transactions are sent to fill `blocks` blocks. If `index` equals `blocks`, the leader has built them all and is closing
/// the checkpoint.
#[derive(Clone, Copy, Debug)]
struct PausePoint {
    point: Failpoint,
    index: usize,
    blocks: usize,
}

/// A leader that is paused at a failpoint, with the slot it is building and the transactions sent for it.
struct PausedLeader {
    leader: u64,
    slot: u64,
    sent: Vec<TxHash>,
    /// The hashes of the paused leader's blocks that a follower already reports in its receipts as `proposed`.
    shown: BTreeSet<String>,
}

impl PausePoint {
    /// Returns every place at which the test pauses the leader.
    ///
    /// The list has each failpoint in `BLOCK_POINTS` for each block of the slot. Two more places cover a leader that runs out of
    /// transactions after two blocks, and closes the checkpoint without adding another block.
    fn all() -> Vec<Self> {
        let of_block = |index| Failpoint::BLOCK_POINTS.map(|point| Self { point, index, blocks: SUB_SLOTS });
        let closing = [Failpoint::BlockRehearsed, Failpoint::ClaimCommitted].map(|point| Self { point, index: 2, blocks: 2 });
        (0..SUB_SLOTS).flat_map(of_block).chain(closing).collect()
    }

    /// Returns the number of blocks that the signing log has bound when the leader reaches this failpoint.
    fn claimed(self) -> usize {
        (self.index + usize::from(self.point.follows_claim())).min(self.blocks)
    }

    /// Sends transactions, and waits until the leader is paused at this failpoint and a follower reports the claimed blocks.
    ///
    /// On a busy machine a sub-slot may pass unused, so that the leader misses the failpoint or reaches it in a different state.
    /// The function therefore tries several times. A follower that reports blocks other than the claimed ones fails every try.
    async fn reach(self, world: &mut World) -> Result<PausedLeader> {
        let (mut sent, mut seen) = (Vec::new(), Vec::new());
        for _ in 0..TRIES {
            let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
            for hash in &sent {
                wait_for_receipts(world, *hash, &["checkpointed"]).await?;
            }
            wait_between_slots(world).await?;
            let (slot, points) = (world.clock().slot_now() + 1, world.replica(leader).failpoints());
            points.clear()?;
            points.arm_for_block(self.point, self.index)?;
            sent.extend(traffic::send_round_robin(world, self.blocks * MAX_TXS_PER_BLOCK).await?);
            if points.wait_for_hit(self.point, world.clock().slots(2)).await.is_ok_and(|hit| hit.slot == slot) {
                let shown = proposed(world, leader, &sent, self.claimed()).await?;
                if shown.len() == self.claimed() {
                    return Ok(PausedLeader { leader, slot, sent, shown });
                }
                seen.push(shown.len());
            }
            points.disarm(self.point)?;
            points.release(self.point)?;
        }
        bail!("{self:?} was not reached in {TRIES} tries, with {seen:?} blocks proposed:\n{}", world.log_tails(8))
    }
}

/// Kills the leader at each failpoint of each block in turn, and checks that the slot still lands with the blocks that were
/// already claimed. The short form of the test uses only three failpoints, chosen by the seed.
pub(super) async fn kill_at_failpoints(
    world: &mut World,
    request: ScenarioOptions,
    outcome: &mut ScenarioOutcome,
) -> Result<Vec<TxHash>> {
    let all = PausePoint::all();
    let (mut accepted, mut strikes) = (Vec::new(), Vec::new());
    for stop in all.sample(&mut StdRng::seed_from_u64(request.seed), request.form.pick(3, all.len())) {
        let PausedLeader { leader, slot, sent, shown } = stop.reach(world).await?;
        let struck = kill_held_leader(world, leader, stop.point, slot).await?;
        let what = format!("killed at {} of block {}", stop.point, stop.index);
        outcome.table.row([vec![format!("{} {}", stop.point, stop.index)], struck.row().split_off(1)].concat());
        outcome.check(format!("{what}: slot {slot} has landed"), struck.landed.is_some());
        let mut headers = Vec::new();
        for hash in &sent {
            let receipt = wait_for_receipts(world, *hash, &["checkpointed"]).await?;
            headers.push((receipt["blockHash"].to_string(), header(world, &receipt).await?));
        }
        headers.retain(|(_, globals)| globals["slotNumber"] == json!(Fr::from_u64(slot)));
        let hashes: BTreeSet<String> = headers.iter().map(|(hash, _)| hash.clone()).collect();
        let is_as_shown = shown.is_subset(&hashes);
        outcome
            .check(format!("{what}: the {} claimed blocks were `proposed`, no other, and are on L1", shown.len()), is_as_shown);
        let first = json!(coinbase(if stop.claimed() > 0 { leader } else { struck.new_leader }));
        let constants = |globals: &Value| ["coinbase", "feeRecipient", "gasFees", "timestamp"].map(|key| globals[key].clone());
        let is_first = |(_, globals): &(_, Value)| globals["coinbase"] == first && constants(globals) == constants(&headers[0].1);
        outcome.check(
            format!("{what}: all have the first one's coinbase, fees and timestamp"),
            !headers.is_empty() && headers.iter().all(is_first),
        );
        outcome.optional_check(format!("{what}: the successor has signed all {} blocks", stop.blocks), {
            (hashes.len(), signed_blocks(world, struck.new_leader, slot)?) == (stop.blocks, stop.blocks)
        });
        accepted.extend(sent);
        strikes.push(struck);
    }
    failover::record_failover_times(&strikes, outcome);
    Ok(accepted)
}

/// Tests that a slot without transactions lands even if the successor takes over late. The leader is paused before its first
/// claim, which comes in the last sub-slot, and is killed only after that sub-slot has ended.
pub(super) async fn kill_in_idle_slot(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let slot = hold_leader_at(world, leader, Failpoint::BeforeFirstClaim).await?;
    let late_ms = world.clock().build_start_ms(slot) + INITIALIZATION_MS + SUB_SLOTS as u64 * SUB_SLOT_MS;
    until("the end of the last sub-slot", world.clock().slots(1), || async { (now_ms() >= late_ms).then_some(()) }).await?;
    let struck = kill_held_leader(world, leader, Failpoint::BeforeFirstClaim, slot).await?;
    outcome.optional_check("an idle slot whose leader is lost behind the last sub-slot lands", struck.landed.is_some());
    Ok(())
}

/// Tests a hand-over between two blocks of a checkpoint. The hand-over need not wait for the end of the slot, and the successor
/// builds the remaining blocks.
pub(super) async fn transfer_between_blocks(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<Vec<TxHash>> {
    let stop = PausePoint { point: Failpoint::BlockSigned, index: 0, blocks: SUB_SLOTS };
    let PausedLeader { leader, slot, sent, .. } = stop.reach(world).await?;
    world.replica(leader).failpoints().release(stop.point)?;
    let successor = leader % 3 + 1;
    let (code, said) = world.cluster_command(leader, &["transfer", "--to", &successor.to_string()], FAILOVER_TIMEOUT).await?;
    let has_landed = world.wait_for_slot_result(slot).await?.is_some();
    outcome.check(format!("a transfer behind the first block keeps the slot: {said}"), code == 0 && has_landed);
    let signed = (signed_blocks(world, leader, slot)?, signed_blocks(world, successor, slot)?);
    outcome.optional_check(format!("the successor builds the later blocks: {signed:?} were signed"), signed == (1, SUB_SLOTS));
    Ok(sent)
}

/// Claims a checkpoint's second block, and then takes down the only replica that has the body of its transaction. The other
/// replicas should still land the checkpoint with only its first block, which is empty and so needs no bodies.
pub(super) async fn without_bodies(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<Vec<TxHash>> {
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    wait_between_slots(world).await?;
    let (points, max_wait) = (world.replica(leader).failpoints().clone(), world.clock().slots(2));
    points.arm_for_block(Failpoint::BlockSigned, 0)?;
    let slot = points.wait_for_hit(Failpoint::BlockSigned, max_wait).await?.slot;
    let sent = traffic::send_round_robin(world, 1).await?;
    points.arm_for_block(Failpoint::ClaimCommitted, 1)?;
    points.release(Failpoint::BlockSigned)?;
    points.wait_for_hit(Failpoint::ClaimCommitted, max_wait).await?;
    (1..=3).try_for_each(|id| world.kill(id).map(drop))?;
    for id in (1..=3).filter(|id| *id != leader) {
        for store in ["pool", "archiver"] {
            std::fs::remove_dir_all(world.replica(id).directory().join("data").join(store))?;
        }
        world.replica_mut(id).start()?;
    }
    world.wait_for_slot_result(slot).await?;
    let is_shortened = traffic::transactions_on_l1(world, slot).await?.get(&slot).is_some_and(Vec::is_empty);
    outcome.optional_check("a checkpoint ends before a claimed block whose bodies nobody has, and lands", is_shortened);
    world.restart(leader).await?;
    wait_for_receipts(world, sent[0], &["checkpointed"]).await.context("once the replica that has it is back")?;
    Ok(sent)
}

/// Returns the hashes of the blocks that a follower's receipts report as `proposed`. Waits until there are `count` of them, or
/// until a short timeout.
async fn proposed(world: &World, leader: u64, sent: &[TxHash], count: usize) -> Result<BTreeSet<String>> {
    let follower = world.replica(leader % 3 + 1).public().with_long_timeout();
    let look = || async {
        let mut hashes = BTreeSet::new();
        for hash in sent {
            let receipt: Value = follower.call("node_getTxReceipt", json!([hash])).await?;
            hashes.extend((receipt["status"] == MINED_STATUSES[0]).then(|| receipt["blockHash"].to_string()));
        }
        Ok(hashes)
    };
    match until("proposed blocks", PROPOSED_TIMEOUT, || async { look().await.ok().filter(|hashes| hashes.len() >= count) }).await
    {
        Ok(hashes) => Ok(hashes),
        Err(_) => look().await,
    }
}

/// Returns the number of blocks in `slot` for which the outlet record of `replica` shows a signature.
fn signed_blocks(world: &World, replica: u64, slot: u64) -> Result<usize> {
    let history = world.outlets()?;
    let own = history.emissions.iter().filter(|one| one.origin.replica.get() == replica);
    let duties = own.filter_map(|one| if let Emitted::Signature(signed) = &one.emitted { Some(signed.key.duty) } else { None });
    let blocks = duties.filter(|duty| duty.slot.get() == slot && matches!(duty.kind, DutyKind::BlockProposal { .. }));
    Ok(blocks.collect::<BTreeSet<_>>().len())
}
