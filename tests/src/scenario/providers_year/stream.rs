//! Makes duties due in every slot, and has the running nodes request them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use alloy::primitives::Address;
use anyhow::{Context, Result};
use futures::future::join_all;
use futures::{FutureExt, StreamExt};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use tokio_util::sync::CancellationToken;

use super::ledger::Ledger;
use crate::clock::{now_ms, sleep_until_ms};
use crate::drop_in::{NodeSpeed, SigningOutcome, SlotRoutine, TestDuty, TestDutyKind, TestNode, TestRollup, TransactionPool};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The duties of the provider's keys. They fall due whether or not a node runs, and the provider proposes every second slot.
#[derive(Default)]
pub(super) struct DutyStream<'a> {
    /// The rollups on which the keys have duties.
    pub(super) rollups: RefCell<BTreeSet<Address>>,
    /// The keys from which the committees are drawn.
    pub(super) keys: RefCell<Vec<DevAccount>>,
    pub(super) ledger: RefCell<Ledger>,
    committee_size: usize,
    /// The running nodes. Each slot in progress holds a reference to its nodes.
    nodes: RefCell<Vec<Rc<TestNode<'a>>>>,
    /// The number of signatures that each node has obtained.
    signatures: RefCell<BTreeMap<&'static str, u64>>,
}

impl<'a> DutyStream<'a> {
    pub(super) fn new(committee_size: usize) -> Self {
        Self { committee_size, ..Self::default() }
    }

    /// Plays the slots of `rollup` until `end`, and then finishes those that have begun.
    pub(super) async fn run(&self, rollup: &TestRollup, end: &CancellationToken) {
        futures::stream::iter(rollup.clock.slot_now() + 3..)
            .then(|slot| sleep_until_ms(SlotRoutine::start_ms(&rollup.clock, slot)).map(move |()| slot))
            .take_until(end.cancelled())
            .filter(|_| std::future::ready(self.rollups.borrow().contains(&rollup.address())))
            .for_each_concurrent(None, |slot| self.play_slot(rollup, slot))
            .await;
    }

    /// Gives `node` the duties of its rollup from the next slot on.
    pub(super) fn add_node(&self, node: TestNode<'a>) {
        self.nodes.borrow_mut().push(Rc::new(node));
    }

    /// Gives a node no further slot, and stops it when it has finished the slots that it began.
    pub(super) async fn stop_node(&self, rollup: &TestRollup, id: &str) -> Result<()> {
        let node = self.nodes_of(rollup).into_iter().find(|node| node.settings.id == id).context("the node does not run")?;
        self.nodes.borrow_mut().retain(|other| !Rc::ptr_eq(other, &node));
        until("the end of a node's slots", STEP_TIMEOUT, || async { (Rc::strong_count(&node) == 1).then_some(()) }).await?;
        node.stop().await
    }

    pub(super) fn nodes_of(&self, rollup: &TestRollup) -> Vec<Rc<TestNode<'a>>> {
        self.nodes.borrow().iter().filter(|node| node.settings.rollup.address() == rollup.address()).cloned().collect()
    }

    pub(super) fn signatures_of(&self, id: &str) -> u64 {
        self.signatures.borrow().get(id).copied().unwrap_or_default()
    }

    /// Waits until the node `id` has obtained another signature.
    pub(super) async fn wait_for_signature(&self, id: &str) -> Result<()> {
        let before = self.signatures_of(id);
        Ok(until(format!("a signature of {id}"), STEP_TIMEOUT, || async { (self.signatures_of(id) > before).then_some(()) })
            .await?)
    }

    /// Has `node` request a duty outside its routine. Returns true if the node obtained a signature in time.
    pub(super) async fn sign(&self, node: &TestNode<'_>, duty: &TestDuty) -> bool {
        let is_done = self.request(node, duty).await.unwrap_or(false);
        self.ledger.borrow_mut().entry(node.settings.rollup.address(), duty.key()).is_done |= is_done;
        is_done
    }

    async fn play_slot(&self, rollup: &TestRollup, slot: u64) {
        let routine = self.routine(rollup, slot);
        let due: Vec<TestDuty> = match &routine.proposer {
            // The attestations fall due when a node requests them, because there are none without a checkpoint.
            Some(proposer) => SlotRoutine::PROPOSER_KINDS.map(|kind| TestDuty::new(proposer, slot, kind)).into(),
            None => routine.committee.iter().map(|key| TestDuty::new(key, slot, TestDutyKind::Attestation)).collect(),
        };
        for duty in &due {
            self.ledger.borrow_mut().entry(rollup.address(), duty.key());
        }
        let paces = if slot % 4 < 2 { [NodeSpeed::Faster, NodeSpeed::Slower] } else { [NodeSpeed::Slower, NodeSpeed::Faster] };
        join_all(self.nodes_of(rollup).iter().zip(paces).map(|(node, pace)| self.play_node(node, &routine, pace))).await;

        // A faulty node asks for other roots a few seconds later, when another replica may lead.
        sleep_until_ms(rollup.clock.slot_start(slot) * 1000).await;
        if let Some(node) = self.nodes_of(rollup).first() {
            for duty in due.iter().take(3) {
                // The ledger records the answer.
                let _ = self.request(node, &duty.conflicting().conflicting()).await;
            }
        }
    }

    async fn play_node(&self, node: &TestNode<'_>, routine: &SlotRoutine, pace: NodeSpeed) {
        let (attested, has_failed) = (RefCell::new(Vec::new()), Cell::new(false));
        let sign = async |duty: TestDuty| {
            if duty.kind != TestDutyKind::Attestation {
                // The two nodes want different blocks and votes.
                return self.sign(node, &if pace == NodeSpeed::Slower { duty.conflicting() } else { duty }).await;
            }
            let is_signed = self.request(node, &duty).await.inspect_err(|_| has_failed.set(true)).unwrap_or(false);
            attested.borrow_mut().extend(is_signed.then(|| duty.key()));
            is_signed
        };
        // An official node only logs a failed clean-up.
        let ((), _) = tokio::join!(routine.play(pace, sign), node.clean_up(routine.slot));
        // An official node sends none of a slot's attestations if one of them ends in an error.
        for duty in attested.take() {
            self.ledger.borrow_mut().entry(node.settings.rollup.address(), duty).is_done |= !has_failed.get();
        }
    }

    /// Requests a duty and records the answer. Returns true if the node obtained a signature before the slot's deadline.
    async fn request(&self, node: &TestNode<'_>, duty: &TestDuty) -> Result<bool> {
        let (settings, asked_ms) = (&node.settings, now_ms());
        let answer = node.sign(duty).await;
        let mut ledger = self.ledger.borrow_mut();
        let entry = ledger.entry(settings.rollup.address(), duty.key());
        let text = answer.as_ref().map_or_else(|error| format!("{error:#}"), |outcome| format!("{outcome:?}"));
        entry.answers.push(format!("{} at {asked_ms}, after {} ms: {text}", settings.id, now_ms().saturating_sub(asked_ms)));
        if answer? != SigningOutcome::Signed {
            return Ok(false);
        }
        entry.roots.insert(duty.root(Family::V5, &settings.rollup.contracts));
        entry.is_signed_by_cluster |= settings.access.signer_port.is_some();
        *self.signatures.borrow_mut().entry(settings.id).or_default() += 1;
        Ok(now_ms() <= SlotRoutine::deadline_ms(&settings.rollup.clock, duty.slot))
    }

    /// Draws a committee that is spread evenly over the keys, and that is the same for equal slot numbers of different rollups.
    fn routine(&self, rollup: &TestRollup, slot: u64) -> SlotRoutine {
        let keys = self.keys.borrow();
        let first = usize::try_from(slot * 331).expect("a scenario has few slots") % keys.len();
        let spread = keys.iter().cycle().skip(first).step_by(keys.len() / self.committee_size);
        let proposer = slot.is_multiple_of(2).then(|| keys[first].clone());
        SlotRoutine {
            clock: rollup.clock,
            slot,
            proposer,
            committee: spread.take(self.committee_size).cloned().collect(),
            pool: TransactionPool::Filled,
        }
    }
}
