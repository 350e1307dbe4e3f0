//! The nodes of a drill in drop-in mode. Two test nodes of version 5 race for every slot's duties, each through its companion.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use anyhow::Result;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_protocol::official::Family;
use tokio::task::JoinSet;

use crate::clock::{now_ms, sleep_until_ms};
use crate::cluster::TestCluster;
use crate::drop_in::statement::Schema;
use crate::drop_in::{
    CompanionProcess, NodeSettings, NodeSpeed, SigningOutcome, SlotRoutine, TestDuty, TestDutyKind, TestNode, TransactionPool,
};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;
use crate::world::World;

/// The running nodes, which stop when this value is dropped.
#[derive(Debug)]
pub(super) struct DrillNodes {
    /// The slots whose bundle a node has signed in time for L1.
    completed: Rc<RefCell<BTreeSet<u64>>>,
    _tasks: JoinSet<()>,
    _companions: Vec<CompanionProcess>,
}

impl DrillNodes {
    /// Creates the world's cluster for nodes of 5 and 6, and starts the nodes. It must be called inside a `LocalSet`.
    pub(super) async fn start(world: &mut World) -> Result<Self> {
        let attesters = world.l1_info().validators.clone();
        world.start().await?;
        world.create(Family::V5, &attesters).await?;
        let (completed, mut tasks, mut companions) = (Rc::default(), JoinSet::new(), Vec::new());
        for (id, first_replica, pace) in [("node-1", 1, NodeSpeed::Faster), ("node-2", 2, NodeSpeed::Slower)] {
            let replicas = world.access(id, &TestCluster::ids_starting_with(first_replica));
            let companion = CompanionProcess::start(&replicas, &world.directory().join(format!("companion-of-{id}"))).await?;
            let (access, rollup, attesters) = (companion.access.clone(), world.site.first_rollup(), attesters.clone());
            let node = TestNode::start(NodeSettings { id, access, rollup, schema: Schema::of(Family::V5), attesters }).await?;
            tasks.spawn_local(play_every_slot(node, pace, Rc::clone(&completed)));
            companions.push(companion);
        }
        let nodes = Self { completed, _tasks: tasks, _companions: companions };
        until("the first signed bundle", STEP_TIMEOUT, || std::future::ready(nodes.completed_slots().first().copied())).await?;
        Ok(nodes)
    }

    pub(super) fn completed_slots(&self) -> BTreeSet<u64> {
        self.completed.borrow().clone()
    }
}

async fn play_every_slot(node: TestNode<'static>, pace: NodeSpeed, completed: Rc<RefCell<BTreeSet<u64>>>) {
    let NodeSettings { rollup, attesters, .. } = &node.settings;
    let sign = async |duty: TestDuty| {
        let is_signed = matches!(node.sign(&duty).await, Ok(SigningOutcome::Signed));
        if is_signed && duty.kind == TestDutyKind::Bundle && now_ms() < SlotRoutine::deadline_ms(&rollup.clock, duty.slot) {
            completed.borrow_mut().insert(duty.slot);
        }
        is_signed
    };
    let play = async |slot| {
        let routine = SlotRoutine {
            clock: rollup.clock,
            slot,
            proposer: attesters.first().cloned(),
            committee: attesters.clone(),
            pool: TransactionPool::Filled,
        };
        routine.play(pace, &sign).await;
    };
    // A slot that hangs must not delay the next one.
    let (mut slot, mut running) = (rollup.clock.slot_now() + 2, FuturesUnordered::new());
    loop {
        tokio::select! {
            () = sleep_until_ms(SlotRoutine::start_ms(&rollup.clock, slot)) => {
                running.push(play(slot));
                slot += 1;
            }
            Some(()) = running.next() => {}
        }
    }
}
