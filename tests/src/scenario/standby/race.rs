//! A race for the slots of one attester, between a faster node and a healthy node that always asks later.

use std::time::Duration;

use anyhow::Result;
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;

use super::{OWN_SLOTS_PER_ROUND, ROUNDS, at_follower};
use crate::clock::{SlotClock, now_ms};
use crate::cluster::TestCluster;
use crate::drop_in::{CompanionProcess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, TestRollup, new_lock_token};
use crate::report::ScenarioOutcome;

/// The time by which the slower node is behind. It lets a companion send its copies to all replicas first.
const HEAD_START: Duration = Duration::from_millis(500);
/// The time into a slot's building after which a node on standby may win. A slot in which a busy machine has held the slower node
/// up for that long proves nothing.
const ON_TIME_MS: u64 = 2000;

/// The condition of the faster node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FastNode {
    Healthy,
    Drained,
    /// The node is drained, and the slower node is down.
    Alone,
    NeverAttests,
    CannotUpdate,
    /// The node signs block 0, and never a bundle.
    NeverFinishes,
}

pub(super) struct Race {
    condition: FastNode,
    attester: DevAccount,
    clock: SlotClock,
    fast: SignerClient,
    fast_at_other_replica: SignerClient,
    slow: SignerClient,
    _companion: Option<CompanionProcess>,
    has_attested_on_time: bool,
    slots_on_time: u64,
    built_by_fast: u64,
}

impl FastNode {
    pub(super) const ALL: [Self; 6] =
        [Self::Healthy, Self::Drained, Self::Alone, Self::NeverAttests, Self::CannotUpdate, Self::NeverFinishes];

    /// Returns the node's id and login.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Drained => "drained",
            Self::Alone => "alone",
            Self::NeverAttests => "never-attests",
            Self::CannotUpdate => "cannot-update",
            Self::NeverFinishes => "never-finishes",
        }
    }
}

impl Race {
    pub(super) async fn start(
        cluster: &TestCluster,
        rollup: TestRollup,
        condition: FastNode,
        attester: &DevAccount,
    ) -> Result<Self> {
        let (name, mut companion) = (condition.name(), None);
        let mut access = cluster.access(name, &[1, 2, 3]);
        if matches!(condition, FastNode::Alone | FastNode::NeverAttests) {
            access = companion.insert(CompanionProcess::start(&access, &cluster.directory.join(name)).await?).access.clone();
        }
        let start = async |access| {
            let mut node = SignerClient::new(access, Family::V5, rollup.contracts)?;
            node.start().await.map(|()| node)
        };
        Ok(Self {
            condition,
            attester: attester.clone(),
            clock: rollup.clock,
            fast: start(access).await?,
            fast_at_other_replica: start(cluster.access(name, &[2, 3, 1])).await?,
            slow: start(cluster.access("node-2", &[3, 1, 2])).await?,
            _companion: companion,
            has_attested_on_time: false,
            slots_on_time: 0,
            built_by_fast: 0,
        })
    }

    /// Drains the faster node, or lets it leave `slot` unfinished, if its condition says so.
    pub(super) async fn prepare(&mut self, cluster: &TestCluster, slot: u64) -> Result<()> {
        if matches!(self.condition, FastNode::Drained | FastNode::Alone) {
            at_follower(cluster, &["node", "drain", self.condition.name()]).await?.ensure_success()?;
        } else if self.condition == FastNode::NeverFinishes {
            self.fast.sign(&TestDuty::new(&self.attester, slot, TestDutyKind::Block(0))).await?;
        }
        Ok(())
    }

    /// Plays a slot of another proposer. The faster node's update goes to another replica than its insert.
    pub(super) async fn attest(&mut self, slot: u64) -> Result<()> {
        let (duty, token) = (TestDuty::new(&self.attester, slot, TestDutyKind::Attestation), new_lock_token());
        if self.condition != FastNode::NeverAttests {
            self.fast.insert_with_retries(&duty, &token).await?;
            if self.condition != FastNode::CannotUpdate {
                self.fast_at_other_replica.finish(&duty, &token).await?;
            }
        }
        if self.condition != FastNode::Alone {
            self.slow.sign(&duty).await?;
        }
        self.has_attested_on_time = is_on_time(self.clock, slot);
        Ok(())
    }

    /// Plays a slot in which the attester is the proposer.
    pub(super) async fn build(&mut self, slot: u64) -> Result<()> {
        let duty = |kind| TestDuty::new(&self.attester, slot, kind);
        let (block, tokens) = (duty(TestDutyKind::Block(0)), [new_lock_token(), new_lock_token()]);
        let slow = async {
            if self.condition == FastNode::Alone {
                return Ok(true);
            }
            tokio::time::sleep(HEAD_START).await;
            self.slow.insert_with_retries(&block, &tokens[1]).await?;
            anyhow::Ok(self.has_attested_on_time && is_on_time(self.clock, slot))
        };
        let (row, is_judged) = tokio::try_join!(self.fast.insert_with_retries(&block, &tokens[0]), slow)?;
        let has_fast_won = row["is_new"] == "t";
        self.slots_on_time += u64::from(is_judged);
        self.built_by_fast += u64::from(is_judged && has_fast_won);
        if has_fast_won && matches!(self.condition, FastNode::CannotUpdate | FastNode::NeverFinishes) {
            return Ok(());
        }
        let (winner, token) = if has_fast_won { (&mut self.fast, &tokens[0]) } else { (&mut self.slow, &tokens[1]) };
        winner.finish(&block, token).await?;
        for kind in [TestDutyKind::Checkpoint, TestDutyKind::Attestation, TestDutyKind::Bundle] {
            let signed = winner.sign(&duty(kind)).await?;
            anyhow::ensure!(signed == SigningOutcome::Signed, "{}: {kind:?} of slot {slot}: {signed:?}", winner.node_id);
        }
        Ok(())
    }

    pub(super) fn judge(&self, outcome: &mut ScenarioOutcome) {
        let (name, slots, built) = (self.condition.name(), self.slots_on_time, self.built_by_fast);
        let holds = match self.condition {
            FastNode::Alone => built == slots,
            // On a busy machine, the head start may not always be enough.
            FastNode::Healthy => built > slots / 2,
            FastNode::Drained | FastNode::NeverAttests | FastNode::CannotUpdate | FastNode::NeverFinishes => built == 0,
        };
        outcome.check(format!("the faster node '{name}' builds {built} of {slots} slots"), holds && slots > 0);
        outcome.optional_check(format!("all slots of '{name}' are played on time"), slots == ROUNDS * OWN_SLOTS_PER_ROUND);
        outcome.table.row([name.to_owned(), slots.to_string(), built.to_string()]);
    }
}

fn is_on_time(clock: SlotClock, slot: u64) -> bool {
    now_ms() < clock.build_start_ms(slot - 1) + ON_TIME_MS
}
