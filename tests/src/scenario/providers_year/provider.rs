//! The provider's state during the year, and the steps that several events share. The neighbouring modules add the events.

use std::collections::BTreeMap;
use std::time::Instant;

use alloy::primitives::Address;
use anyhow::{Context, Result};
use ollin_dev_l1::DevAccount;
use ollin_protocol::units::Slot;
use ollin_schema::view::DutyList;
use serde_json::Value;

use super::ledger::OpenSlots;
use super::stream::DutyStream;
use super::supervisor::Supervisor;
use super::{FIRST_KEYS, SLOT_DURATIONS_S};
use crate::clock::now_ms;
use crate::cluster::TestCluster;
use crate::drop_in::statement::Schema;
use crate::drop_in::{CompanionProcess, NodeSettings, OfficialSignerScript, Operator, TestNode, TestRollup, attesters};
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::{until, until_ok};

/// The ids and logins of the nodes. The first signs with the test client, and the second with the official code.
pub(super) const NODES: [&str; 2] = ["node-1", "node-2"];
/// The goal for the time until the cluster has admitted a key or a rollup, in seconds. It allows for kills and a rolling upgrade.
const ADMISSION_GOAL_S: u64 = 60;

/// The staking provider, who operates the cluster and the nodes.
pub(super) struct Provider<'a, 'script> {
    pub(super) fixture: YearFixture<'a, 'script>,
    pub(super) operator: Operator<'a>,
    pub(super) outcome: &'a mut ScenarioOutcome,
    /// The rollup of the nodes that start from now on.
    pub(super) rollup: TestRollup,
    /// The attesters of the nodes that start from now on.
    pub(super) keys: Vec<DevAccount>,
    /// The schema of the nodes that start from now on.
    pub(super) schema: Schema,
    /// The floor with which each rollup began. A floor that rises later excuses no missed duty.
    pub(super) floors: BTreeMap<Address, u64>,
    companions: BTreeMap<&'static str, CompanionProcess>,
}

/// The processes and tasks that last the whole year.
#[derive(Clone, Copy)]
pub(super) struct YearFixture<'a, 'script> {
    pub(super) site: &'a TestChain,
    pub(super) cluster: &'a TestCluster,
    pub(super) script: &'script OfficialSignerScript,
    pub(super) supervisor: &'a Supervisor<'a>,
    pub(super) stream: &'a DutyStream<'script>,
}

impl<'a, 'script> Provider<'a, 'script> {
    /// Creates the provider, and starts a companion for each node.
    pub(super) fn new(fixture: YearFixture<'a, 'script>, rollup: TestRollup, outcome: &'a mut ScenarioOutcome) -> Result<Self> {
        let mut companions = BTreeMap::new();
        for (id, first) in NODES.into_iter().zip(1..) {
            let access = fixture.cluster.access(id, &TestCluster::ids_starting_with(first));
            let directory = fixture.site.directory.join(format!("companion-{first}"));
            companions
                .insert(id, CompanionProcess::launch(&access, &directory, CompanionProcess::prepare(&access, &directory)?)?);
        }
        let (operator, keys) = (Operator::new(fixture.cluster)?, attesters(FIRST_KEYS));
        Ok(Self { fixture, operator, outcome, rollup, keys, schema: Schema::Second, floors: BTreeMap::new(), companions })
    }

    /// Plays one event of the year. The event is over when a leader has been killed since its start, and both nodes sign after it.
    pub(super) async fn play(&mut self, name: &str, event: impl AsyncFnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let YearFixture { supervisor, stream, .. } = self.fixture;
        let counts = || [supervisor.kills.get().into(), stream.signatures_of(NODES[0]), stream.signatures_of(NODES[1])];
        let (started, before, leader_kills) = (Instant::now(), counts(), supervisor.leader_kills.get());
        println!("{name} begins at {}", now_ms());
        event(self).await.with_context(|| name.to_owned())?;
        until("a kill of the leader", STEP_TIMEOUT, || async { (supervisor.leader_kills.get() > leader_kills).then_some(()) })
            .await?;
        tokio::try_join!(stream.wait_for_signature(NODES[0]), stream.wait_for_signature(NODES[1]))?;
        let gained = counts().into_iter().zip(before).map(|(now, before)| (now - before).to_string());
        self.outcome.table.row([name.to_owned(), started.elapsed().as_secs().to_string()].into_iter().chain(gained));
        Ok(())
    }

    /// Runs a command that must succeed unless a kill disturbs it, and returns its result.
    pub(super) async fn run(&self, words: &[&str]) -> Result<Value> {
        self.fixture.supervisor.despite_kills(async || self.operator.run(words).await).await
    }

    /// Returns the floors and attesters of a rollup that the cluster serves.
    pub(super) async fn duty_list(&self, rollup: Address) -> Result<DutyList> {
        self.fixture.supervisor.despite_kills(async || self.operator.duty_list(rollup).await).await
    }

    /// Returns the settings with which the node `id` signs through its companion.
    pub(super) fn settings(&self, id: &'static str) -> NodeSettings {
        let access = self.companions[id].access.clone();
        NodeSettings { id, access, rollup: self.rollup, schema: self.schema, attesters: self.keys.clone() }
    }

    /// Starts a node, again and again if it fails, and gives it duties.
    pub(super) async fn start_node(&self, settings: NodeSettings) -> Result<()> {
        let start = async || match settings.id == NODES[0] {
            true => TestNode::start(settings.clone()).await,
            false => TestNode::start_official(settings.clone(), self.fixture.script).await,
        };
        self.fixture.stream.add_node(until_ok(&format!("the start of {}", settings.id), start).await?);
        Ok(())
    }

    /// Starts both nodes with their companions.
    pub(super) async fn start_nodes(&self) -> Result<()> {
        tokio::try_join!(self.start_node(self.settings(NODES[0])), self.start_node(self.settings(NODES[1]))).map(drop)
    }

    pub(super) async fn stop_nodes(&self, rollup: &TestRollup) -> Result<()> {
        let stream = self.fixture.stream;
        tokio::try_join!(stream.stop_node(rollup, NODES[0]), stream.stop_node(rollup, NODES[1])).map(drop)
    }

    /// Checks a floor that the cluster has set on the current rollup since `asked_ms`. The floor must cover every slot that a node
    /// could have requested by then, with a margin of one slot of the first rollup. Rounding may add one more such slot.
    pub(super) fn check_floor(&mut self, of: &str, floor: u64, asked_ms: u64) {
        let (clock, margin_s) = (self.rollup.clock, SLOT_DURATIONS_S[0]);
        let horizon = |time_s: u64| clock.slot_at(time_s + clock.ethereum_slot_duration).unwrap_or_default() + 1;
        let (asked_s, now_s) = (asked_ms / 1000, now_ms() / 1000);
        let expected = horizon(asked_s + margin_s)..=horizon(now_s + 2 * margin_s);
        self.outcome.check(format!("the floor of {of} is slot {floor}, within {expected:?}"), expected.contains(&floor));
        let took_s = now_s - asked_s;
        self.outcome.optional_check(
            format!("the floor of {of} is set within {ADMISSION_GOAL_S} s: {took_s} s"),
            took_s <= ADMISSION_GOAL_S,
        );
    }

    /// Checks all duties of the year against the floors and releases.
    pub(super) async fn check_duties(&mut self) -> Result<()> {
        let mut open_slots = OpenSlots::new();
        for (&rollup, &floor) in &self.floors {
            let list = self.operator.duty_list(rollup).await?;
            let is_undisturbed = list.closed.is_none() && list.attesters.iter().all(|key| key.frozen.is_none());
            self.outcome.check(format!("no slot was closed and no key frozen on rollup {rollup}"), is_undisturbed);
            for key in list.attesters {
                let first = floor.max(key.floor.map_or(0, Slot::get)) + 1;
                open_slots.insert((rollup, key.address), first..=key.released.map_or(u64::MAX, Slot::get));
            }
        }
        let ledger = self.fixture.stream.ledger.borrow();
        ledger.check(&open_slots, self.outcome);
        self.outcome
            .figure("duties with the same key, slot and kind on two rollups", ledger.repeated_on_another_rollup().to_string());
        Ok(())
    }
}
