//! The operator's steps, and the check that they cost no slot except those of an empty publisher.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use alloy::primitives::{U256, utils::parse_ether};
use anyhow::{Context, Result};
use ollin_chaos::{Emission, Emitted};
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::official::Family;
use ollin_schema::view::{DutyName, MissReason, MissedDuties, MissedDuty};

use super::{FIRST_KEYS, NODES, NodePair, write_keystore};
use crate::chain::LandedCheckpoint;
use crate::clock::{now_ms, sleep_until_ms};
use crate::cluster::TestCluster;
use crate::drop_in::{Operator, TransactionPool};
use crate::prometheus::Prometheus;
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::{until, until_every};

/// The time before the building of a slot at which its transaction is sent.
const TRANSACTION_LEAD_MS: u64 = 3000;
/// The number of slots for which the publisher stays empty. The alert for missed duties in a row needs that many.
const SLOTS_WITHOUT_FUNDS: u64 = 3;
const ALERT_POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Schedule<'a, Nodes> {
    site: &'a TestChain,
    cluster: &'a mut TestCluster,
    family: Family,
    nodes: &'a Nodes,
    /// The first slot in which the nodes have the added key, once it is added.
    added_key_from: Option<u64>,
    /// The step that was played in each slot.
    steps: BTreeMap<u64, String>,
    outcome: ScenarioOutcome,
}

impl<'a, Nodes: NodePair> Schedule<'a, Nodes> {
    pub(super) async fn play(
        site: &'a TestChain,
        cluster: &'a mut TestCluster,
        family: Family,
        nodes: &'a Nodes,
    ) -> Result<ScenarioOutcome> {
        let outcome = ScenarioOutcome::new("mainnet", &["slot", "step", "published by"]);
        let mut schedule = Self { site, cluster, family, nodes, added_key_from: None, steps: BTreeMap::new(), outcome };
        let first = schedule.prepare_slot("the nodes have started", TransactionPool::Empty).await?;
        let first = site.wait_for_checkpoint(first).await?;
        for pool in [TransactionPool::Filled, TransactionPool::Empty] {
            schedule.kill_leader(pool).await?;
        }
        schedule.add_key().await?;
        // Prometheus starts this late so that it does not see the slots before the nodes' start.
        let prometheus = Prometheus::start(&site.directory, schedule.cluster.replicas()).await?;
        // The node that has won a slot is the likelier one to win the next, if the drain had no effect.
        let drained = schedule.builder(&first)?;
        let drained_slots = schedule.drain(drained).await?;
        let is_quiet = !has_fired(&prometheus, nodes.alert_for_empty_publisher()).await?;
        schedule.outcome.check("the alert does not fire while the slots land", is_quiet);
        nodes.stop(drained);
        let without_funds = schedule.empty_publisher(1 - drained, *drained_slots.end()).await?;
        let last = schedule.prepare_slot("the publisher has funds again", TransactionPool::Filled).await?;
        site.wait_for_checkpoint(last).await?;

        let lost = schedule.check_slots(first.slot()..=last, &without_funds).await?;
        schedule.check_reports(&prometheus, *drained_slots.start(), &lost).await?;
        Ok(schedule.outcome)
    }

    /// Kills the leader right after the first block of the next slot is signed, and starts it again.
    async fn kill_leader(&mut self, pool: TransactionPool) -> Result<()> {
        let slot = self.prepare_slot("the leader is killed", pool).await?;
        let leader = self.cluster.wait_until_serving().await?;
        let is_signed = || std::future::ready(self.first_block_ms(slot).ok().flatten());
        until(format!("the first block of slot {slot}"), STEP_TIMEOUT, is_signed).await?;
        self.cluster.kill(leader)?;
        self.cluster.wait_for_leader(Some(leader), STEP_TIMEOUT).await?;
        self.cluster.restart(leader).await
    }

    /// Adds the committee's fourth key as the manual says: to the replicas' keystore, to the log, and then to the nodes.
    async fn add_key(&mut self) -> Result<()> {
        let attesters = &self.site.l1_info().validators;
        write_keystore(self.site, self.cluster, attesters)?;
        let (operator, added) = (Operator::new(self.cluster)?, attesters[FIRST_KEYS].address);
        operator.run(&["attester", "add", &added.to_string(), "--drop-in", "--accept", "unheard"]).await?;
        self.nodes.use_attesters(attesters).await?;
        let known = operator.duty_list(self.site.rollup.address).await?.attesters;
        let floor = known.iter().find(|known| known.address == added).and_then(|known| known.floor).context("the key's floor")?;
        self.added_key_from = Some(self.next_unbuilt_slot().max(floor.get() + 1));
        Ok(())
    }

    /// Drains a node, and checks that the other node publishes the slots with and without transactions. Returns those slots.
    async fn drain(&mut self, drained: usize) -> Result<RangeInclusive<u64>> {
        Operator::new(self.cluster)?.run(&["node", "drain", NODES[drained]]).await?;
        let step = format!("{} is drained", NODES[drained]);
        let filled = self.prepare_slot(&step, TransactionPool::Filled).await?;
        let empty = self.prepare_slot(&step, TransactionPool::Empty).await?;
        for slot in [filled, empty] {
            let has_yielded = self.builder(&self.site.wait_for_checkpoint(slot).await?)? != drained;
            let what = format!("the drained node lets the other build slot {slot}");
            self.outcome.check(format!("{what}, or waits as long as it can"), has_yielded || self.has_begun_late(slot)?);
            self.outcome.optional_check(what, has_yielded);
        }
        Ok(filled..=empty)
    }

    /// Checks whether the slot's first block was signed after the last moment until which a drained node's claim may wait. That is two
    /// blocks' time before the end of the building. On a busy machine, the other node may not have asked by then.
    fn has_begun_late(&self, slot: u64) -> Result<bool> {
        let twelfths_of_slot = if self.family == Family::V4 { 4 } else { 10 };
        let end_of_waiting_ms = self.build_start_ms(slot) + self.site.clock.slot_duration * 1000 * twelfths_of_slot / 12;
        Ok(self.first_block_ms(slot)? >= Some(end_of_waiting_ms))
    }

    /// Returns the Unix time in milliseconds at which the slot's first block was signed, if it was.
    fn first_block_ms(&self, slot: u64) -> Result<Option<u64>> {
        let is_block = |duty: &Duty| duty.slot.get() == slot && matches!(duty.kind, DutyKind::BlockProposal { .. });
        Ok(self.signed_duties()?.into_iter().filter(|(_, duty)| is_block(duty)).map(|(time_ms, _)| time_ms).min())
    }

    /// Returns the duties that the replicas have signed, each with its Unix time in milliseconds.
    fn signed_duties(&self) -> Result<Vec<(u64, Duty)>> {
        let signed = |emission: Emission| match emission.emitted {
            Emitted::Signature(signature) => Some((emission.origin.time_ms, signature.key.duty)),
            Emitted::Transaction(_) => None,
        };
        Ok(self.site.outlets()?.emissions.into_iter().filter_map(signed).collect())
    }

    /// Leaves a node's publisher without funds for some slots after `last_landed`. Returns the slots that may be lost by that.
    async fn empty_publisher(&mut self, node: usize, last_landed: u64) -> Result<RangeInclusive<u64>> {
        let publisher = self.site.l1_info().publisher_keys[node].address;
        self.site.l1.set_balance(publisher, U256::ZERO).await?;
        let mut slot = last_landed;
        for _ in 0..SLOTS_WITHOUT_FUNDS {
            slot = self.prepare_slot("the publisher is empty", TransactionPool::Empty).await?;
        }
        // The node has tried to publish the slot by this time. A node of 5 or 6 is already building the next, which may be lost too.
        sleep_until_ms(self.site.clock.build_start_ms(slot + 1) - TRANSACTION_LEAD_MS).await;
        self.site.l1.set_balance(publisher, parse_ether("100")?).await?;
        Ok(last_landed + 1..=self.next_unbuilt_slot() - 1)
    }

    /// Checks that each of our `slots` is on L1 unless it is among those `without_funds`. Returns the slots that are lost.
    async fn check_slots(&mut self, slots: RangeInclusive<u64>, without_funds: &RangeInclusive<u64>) -> Result<BTreeSet<u64>> {
        let (landed, mut lost) = (self.site.landed().await?, BTreeSet::new());
        for slot in slots {
            let publisher = match landed.get(&slot) {
                Some(checkpoint) => NODES[self.builder(checkpoint)?],
                None if self.is_ours(slot).await? => {
                    lost.insert(slot);
                    "lost"
                }
                None => "another validator's slot",
            };
            self.outcome.table.row([slot.to_string(), self.steps.remove(&slot).unwrap_or_default(), publisher.to_owned()]);
        }
        let is_explained = !lost.is_empty() && lost.iter().all(|slot| without_funds.contains(slot));
        self.outcome.check(format!("the lost slots {lost:?} are those of the empty publisher, {without_funds:?}"), is_explained);
        let added = self.site.l1_info().validators[FIRST_KEYS].address;
        let has_signed = self.signed_duties()?.iter().any(|(_, duty)| duty.attester == added);
        self.outcome.check("the added key signs", has_signed);
        Ok(lost)
    }

    /// Checks that the alert has fired, and that the missed proposals from slot `first` on are the `lost` slots.
    async fn check_reports(&mut self, prometheus: &Prometheus, first: u64, lost: &BTreeSet<u64>) -> Result<()> {
        let alert = self.nodes.alert_for_empty_publisher();
        let fired = || async { has_fired(prometheus, alert).await.ok()?.then_some(()) };
        self.outcome.check(format!("{alert} fires"), until_every(ALERT_POLL_INTERVAL, alert, STEP_TIMEOUT, fired).await.is_ok());
        let operator = Operator::new(self.cluster)?;
        let reported = || async {
            let listed: MissedDuties = serde_json::from_value(operator.run(&["duties", "missed"]).await.ok()?).ok()?;
            // The added key cannot propose up to its floor.
            let is_lost_proposal =
                |duty: &MissedDuty| duty.kind == DutyName::CheckpointProposal && duty.reason != MissReason::Floor;
            let proposals = listed.missed.into_iter().filter(is_lost_proposal);
            let slots: BTreeSet<u64> = proposals.map(|duty| duty.slot.get()).filter(|slot| *slot >= first).collect();
            (slots.last() >= lost.last()).then_some(slots)
        };
        let reported = until_every(ALERT_POLL_INTERVAL, "a report of each lost slot", STEP_TIMEOUT, reported).await?;
        self.outcome.check(format!("`ollin duties missed` lists the slots {reported:?}"), reported == *lost);
        Ok(())
    }

    /// Waits until the nodes are about to build the next slot of one of our attesters, and fills their pool if asked to. Returns
    /// that slot.
    async fn prepare_slot(&mut self, step: &str, pool: TransactionPool) -> Result<u64> {
        let after_last_step = self.steps.last_key_value().map_or(0, |(slot, _)| slot + 1);
        let mut slot = self.next_unbuilt_slot().max(after_last_step);
        loop {
            sleep_until_ms(self.build_start_ms(slot) - TRANSACTION_LEAD_MS).await;
            if now_ms() + TRANSACTION_LEAD_MS / 2 < self.build_start_ms(slot) && self.is_ours(slot).await? {
                break;
            }
            slot += 1;
        }
        let transactions = match pool {
            TransactionPool::Filled => self.nodes.send_transaction(slot).await.map(|()| "a transaction")?,
            TransactionPool::Empty => "no transaction",
        };
        self.steps.insert(slot, format!("{step}, {transactions}"));
        Ok(slot)
    }

    async fn is_ours(&self, slot: u64) -> Result<bool> {
        let has_added_key = self.added_key_from.is_some_and(|from| from <= slot);
        Ok(has_added_key || self.site.proposer(slot).await?.address != self.site.l1_info().validators[FIRST_KEYS].address)
    }

    /// Returns the index of the node that has published `checkpoint`.
    fn builder(&self, checkpoint: &LandedCheckpoint) -> Result<usize> {
        let publishers = &self.site.l1_info().publisher_keys[..NODES.len()];
        publishers.iter().position(|key| key.address == checkpoint.publisher).context("a checkpoint of an unknown publisher")
    }

    fn next_unbuilt_slot(&self) -> u64 {
        (self.site.clock.slot_now()..).find(|slot| self.build_start_ms(*slot) > now_ms()).expect("slots do not end")
    }

    fn build_start_ms(&self, slot: u64) -> u64 {
        self.site.clock.build_start_ms(slot - self.family.slots_ahead())
    }
}

/// Checks whether the alert `name` has fired since Prometheus started.
async fn has_fired(prometheus: &Prometheus, name: &str) -> Result<bool> {
    let query = format!(r#"sum(count_over_time(ALERTS{{alertname="{name}", alertstate="firing"}}[1h]))"#);
    Ok(!prometheus.query(&query).await?.is_empty())
}
