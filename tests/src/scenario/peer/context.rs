//! Steps the `peer` scenario through its slots, and checks the checkpoint and the attestations of each slot.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ollin_protocol::tx::TxHash;
use serde_json::{Value, json};

use super::MAX_SLOTS_PER_WAIT;
use super::wallets::Wallets;
use crate::clock::now_ms;
use crate::failpoint::Failpoint;
use crate::peering::{KeyOwner, MixedCommittee, P2pIdentity, SUB_SLOTS, bundle_signed_ms, proposer};
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::scenario::SETTLE_TIMEOUT;
use crate::traffic;
use crate::wait::{until, until_every};
use crate::world::World;

/// The time after a checkpoint lands on L1 within which every node must have the attestations of all four committee members. L1
/// needs only three, so the fourth may arrive later.
const LAST_ATTESTATION_TIMEOUT: Duration = Duration::from_secs(4);
/// The target time, in milliseconds, from killing a leader that is collecting attestations until its successor claims the bundle.
const BUNDLE_AFTER_KILL_MS: u64 = 2_000;

/// The state of the `peer` scenario: the test cluster, the official validator, and the slots that have been checked so far.
pub(super) struct PeerScenario<'a> {
    pub(super) world: &'a mut World,
    pub(super) peering: MixedCommittee,
    pub(super) outcome: ScenarioOutcome,
    /// The next slot whose checkpoint and attestations the scenario will check.
    pub(super) slot: u64,
    /// The replicas to which the official validator is allowed to give a negative peer score. It penalizes a peer that does not
    /// respond, and it may have sent these replicas a request while they were down.
    pub(super) score_exempt: Vec<u64>,
    /// The id of the most recently restarted replica, and the last slot whose messages it may have missed.
    restarted: Option<(u64, u64)>,
    wallets: Option<Wallets>,
    /// One transaction that only Ollin received and one that only the official validator received, because they were sent before
    /// the two were connected. Each must fetch the other's transaction over p2p.
    unshared: [(KeyOwner, TxHash); 2],
    /// The proposer, Ollin or the official validator, of each slot checked so far.
    sides: BTreeMap<u64, KeyOwner>,
}

impl<'a> PeerScenario<'a> {
    /// Starts the replicas and the official validator, and connects them. Before that, sends one transaction to Ollin and another
    /// to the validator, so that each has to fetch the other's over p2p.
    pub(super) async fn start(world: &'a mut World, name: &str, later: &[P2pIdentity]) -> Result<Self> {
        let peering = MixedCommittee::start(world, &SUB_SLOTS, later).await?;
        world.wait_until_settled(SETTLE_TIMEOUT).await?;
        let unshared = [
            (KeyOwner::Ollin, traffic::send(world.replicas()[0].public(), &traffic::build_tx(world, |_| ())).await?),
            (KeyOwner::Official, traffic::send(&peering.official().rpc(), &traffic::build_tx(world, |_| ())).await?),
        ];
        peering.join_mesh(world).await?;
        let floor = world.replicas()[0].status().await.and_then(|status| status.floor).context("the cluster has no floor")?;
        let slot = slot_being_built(world).max(floor.get()) + 1;
        let wallets = Some(Wallets::start(world, peering.official().rpc()));
        let outcome = ScenarioOutcome::new(name, &["slot", "proposer", "transactions", "attestations", "event"]);
        Ok(Self {
            world,
            peering,
            outcome,
            slot,
            score_exempt: Vec::new(),
            restarted: None,
            wallets,
            unshared,
            sides: BTreeMap::new(),
        })
    }

    /// Leaves the slots unchecked whose building has already started.
    pub(super) fn skip_begun_slots(&mut self) {
        self.slot = self.slot.max(slot_being_built(self.world) + 1);
    }

    pub(super) fn last_restarted(&self) -> Option<u64> {
        self.restarted.map(|(replica, _)| replica)
    }

    /// Waits until one of the first three slots lands. Two slots may be lost, because an official node needs several seconds
    /// longer for its first checkpoint.
    pub(super) async fn warm_up(&mut self) -> Result<()> {
        for _ in 0..3 {
            let (slot, side) = (self.slot, self.next_side().await?);
            self.slot += 1;
            if self.world.wait_for_slot_result(slot).await?.is_some() {
                self.sides.insert(slot, side);
                return Ok(());
            }
        }
        bail!("none of the first three slots has landed\n{}", self.world.log_tails(10))
    }

    pub(super) async fn next_side(&self) -> Result<KeyOwner> {
        Ok(proposer(self.world, self.slot).await?.0)
    }

    pub(super) fn checked_slots(&self) -> usize {
        self.sides.len()
    }

    /// Returns true if Ollin and the official validator have each been the proposer of at least two checked slots.
    pub(super) fn has_both_sides(&self) -> bool {
        [KeyOwner::Ollin, KeyOwner::Official].iter().all(|side| self.sides.values().filter(|of| *of == side).count() >= 2)
    }

    /// Checks slot after slot, until the next slot's building has not started yet and its proposer belongs to `side`, which is
    /// Ollin or the official validator.
    pub(super) async fn advance_to_slot_of(&mut self, side: KeyOwner) -> Result<()> {
        for _ in 0..MAX_SLOTS_PER_WAIT {
            if self.next_side().await? == side && slot_being_built(self.world) < self.slot {
                return Ok(());
            }
            self.check_next_slot("").await?;
        }
        bail!("no slot of {side:?} came")
    }

    /// Waits for the next slot's checkpoint, and checks that the replicas and the official validator know the attestations of all
    /// four committee members. `event` labels the slot's row in the result table.
    pub(super) async fn check_next_slot(&mut self, event: &str) -> Result<()> {
        let (slot, side) = (self.slot, self.next_side().await?);
        self.slot += 1;
        self.sides.insert(slot, side);
        let has_landed = self.world.wait_for_slot_result(slot).await?.is_some();
        let official = self.peering.official().rpc();
        let look = || async {
            let theirs = attestations(&official, slot).await.filter(|theirs| theirs.len() == 4)?;
            for replica in self.world.replicas().iter().filter(|replica| replica.child().is_some()) {
                // A replica keeps attestations for only four slots, and misses any that arrive while it is down. In those cases
                // its list is not compared.
                let was_down = self.restarted.is_some_and(|(id, last_slot)| id == replica.id() && slot <= last_slot);
                let is_kept = slot_being_built(self.world) < slot + 3 && !was_down;
                attestations(replica.public(), slot).await.filter(|ours| *ours == theirs || !is_kept)?;
            }
            Some(())
        };
        let are_known =
            until_every(Duration::from_millis(250), "four attestations", LAST_ATTESTATION_TIMEOUT, look).await.is_ok();
        let transactions =
            traffic::transactions_on_l1(self.world, slot).await?.remove(&slot).map(|hashes| hashes.len().to_string());
        let known = attestations(&official, slot).await.map_or(0, |known| known.len());
        self.outcome.table.row([
            slot.to_string(),
            format!("{side:?}"),
            transactions.unwrap_or_else(|| "lost".to_owned()),
            known.to_string(),
            event.to_owned(),
        ]);
        self.outcome.check(
            format!("slot {slot} of {side:?} lands, and both sides know the same four attestations"),
            has_landed && are_known,
        );
        Ok(())
    }

    /// Kills the leader at the failpoint `point` in an upcoming slot, checks that slot, and restarts the killed replica.
    pub(super) async fn kill_leader_at(&mut self, point: Failpoint) -> Result<()> {
        let side = self.next_side().await?;
        self.advance_to_slot_of(side).await?;
        let leader = self.world.wait_until_settled(SETTLE_TIMEOUT).await?;
        // Arm the failpoint on every replica, because leadership may still move. The exception is `BlockSent`, which followers
        // reach too, so it is armed only on the leader.
        let armed: Vec<_> =
            self.world.replicas().iter().filter(|one| point != Failpoint::BlockSent || one.id() == leader).collect();
        armed.iter().try_for_each(|replica| replica.failpoints().arm(point))?;
        let look =
            || std::future::ready(armed.iter().find(|replica| replica.failpoints().hit(point).is_some()).map(|one| one.id()));
        let victim = until(format!("a leader at {point}"), self.world.clock().slots(8), look).await;
        let victim = victim.with_context(|| self.world.log_tails(8))?;
        armed.iter().filter(|replica| replica.id() != victim).try_for_each(|replica| replica.failpoints().disarm(point))?;
        self.kill_when_reached(victim, point).await
    }

    /// Waits until replica `leader` reaches the already armed failpoint `point`, and kills it. Then checks that slot and restarts
    /// the replica.
    pub(super) async fn kill_when_reached(&mut self, leader: u64, point: Failpoint) -> Result<()> {
        let failpoints = self.world.replica(leader).failpoints().clone();
        let hit = failpoints.wait_for_hit(point, self.world.clock().slots(8)).await.with_context(|| self.world.log_tails(8))?;
        let killed_ms = self.world.kill(leader)?;
        // Exempt the first killed replica from the peer score check, and any replica killed right after sending a block. The long
        // form kills every replica, so exempting all victims would leave nothing to check.
        if self.score_exempt.is_empty() || point == Failpoint::BlockSent {
            self.score_exempt.push(leader);
        }
        while self.slot < hit.slot {
            self.check_next_slot("").await?;
        }
        self.check_next_slot(&format!("replica {leader} killed at {point}")).await?;
        if point == Failpoint::Collecting {
            let took_ms = bundle_signed_ms(self.world, hit.slot)?.saturating_sub(killed_ms);
            self.outcome.figure("from a kill while collecting to the bundle's signature", format!("{took_ms} ms"));
            self.outcome
                .optional_check("the bundle is claimed within 2 s of a kill while collecting", took_ms <= BUNDLE_AFTER_KILL_MS);
        }
        failpoints.clear()?;
        self.restart(leader).await
    }

    /// Restarts a killed replica, and records up to which slot it may have missed messages.
    pub(super) async fn restart(&mut self, replica: u64) -> Result<()> {
        self.world.restart(replica).await?;
        self.restarted = Some((replica, slot_being_built(self.world)));
        Ok(())
    }

    /// Stops the simulated wallets. Checks that transactions sent to Ollin have landed in blocks that the official validator
    /// built, and the reverse.
    pub(super) async fn check_transactions(&mut self) -> Result<()> {
        let sent = self.wallets.take().context("the wallets were stopped before")?.stop();
        let landed = traffic::transactions_on_l1(self.world, 0).await?;
        let mut builders = BTreeMap::new();
        for (slot, hashes) in landed {
            let side = proposer(self.world, slot).await?.0;
            builders.extend(hashes.into_iter().map(|hash| (hash, side)));
        }
        for (side, hash) in self.unshared {
            self.outcome.check(
                format!("a transaction that only {side:?} knew lands, so the other side has fetched it"),
                builders.contains_key(&hash),
            );
        }
        for (to, builder) in [(KeyOwner::Ollin, KeyOwner::Official), (KeyOwner::Official, KeyOwner::Ollin)] {
            let count = sent.iter().filter(|one| one.to == to && builders.get(&one.hash) == Some(&builder)).count();
            self.outcome.check(format!("{count} transactions that were sent to {to:?} land in blocks of {builder:?}"), count > 0);
        }
        let early = sent.iter().filter(|one| one.was_proposed && builders.get(&one.hash) == Some(&KeyOwner::Official)).count();
        self.outcome.check(
            format!("for {early} transactions in official blocks, a replica says `proposed` before L1 has them"),
            early > 0,
        );
        Ok(())
    }
}

/// Returns the attestations that a node has for `slot`, as sorted JSON strings that can be compared between nodes.
pub(super) async fn attestations(node: &Rpc, slot: u64) -> Option<Vec<String>> {
    let known: Vec<Value> = node.call("p2p_getCheckpointAttestationsForSlot", json!([slot])).await.ok()?;
    let mut texts: Vec<String> = known
        .into_iter()
        .map(|mut one| {
            one.sort_all_objects();
            one.to_string()
        })
        .collect();
    texts.sort_unstable();
    Some(texts)
}

pub(super) fn slot_being_built(world: &World) -> u64 {
    world.clock().slot_at(now_ms() / 1000 + world.clock().ethereum_slot_duration).unwrap_or_default()
}
