//! Tests safety rule R28 on real replicas. If two official nodes of version 5 or 6 try to sign the blocks of the same slot,
//! exactly one of them must get to build that slot.

use anyhow::{Result, ensure};
use ollin_chaos::invariant::{NodeSignature, one_builder};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;

use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, new_lock_token};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The number of attesters that [`run_scenario`] needs, one for each test case.
pub(super) const ATTESTERS: usize = 4;

/// Two test nodes that compete for one slot, and the signatures that they have obtained.
struct CompetingNodes {
    nodes: [SignerClient; 2],
    first_block: TestDuty,
    signatures: Vec<NodeSignature>,
}

pub(super) async fn run_scenario(
    site: &TestChain,
    cluster: &mut TestCluster,
    attesters: &[DevAccount],
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    for (attester, second_id) in attesters.iter().zip(["node-2", "node-1"]) {
        let mut pair = CompetingNodes::new(site, cluster, attester, second_id).await?;
        pair.holder_stalls(outcome).await?;
        pair.judge(&format!("node-1 stalls at block 0, and {second_id} wants it"), outcome);
    }
    let mut pair = CompetingNodes::new(site, cluster, &attesters[2], "node-2").await?;
    pair.update_is_lost(cluster, outcome).await?;
    pair.judge("a replica dies after it has answered the update of block 0", outcome);

    let mut pair = CompetingNodes::new(site, cluster, &attesters[3], "node-2").await?;
    pair.out_of_turn(outcome).await?;
    pair.judge("nodes ask out of turn", outcome);
    Ok(())
}

impl CompetingNodes {
    /// Starts two test nodes, each connected to a different follower.
    async fn new(site: &TestChain, cluster: &mut TestCluster, attester: &DevAccount, second_id: &str) -> Result<Self> {
        cluster.start().await?;
        let [_, first, second] = TestCluster::ids_starting_with(cluster.wait_until_serving().await?);
        let node = |id, replicas: &[u64]| SignerClient::new(cluster.access(id, replicas), Family::V5, site.rollup);
        let mut nodes = [node("node-1", &TestCluster::ids_starting_with(first))?, node(second_id, &[second])?];
        for node in &mut nodes {
            node.start().await?;
        }
        Ok(Self {
            nodes,
            first_block: TestDuty::new(attester, site.clock.slot_now() + 1, TestDutyKind::Block(0)),
            signatures: Vec::new(),
        })
    }

    /// Stalls the first node after it has claimed a block and before it requests the signature. The second node, which waits 3 s
    /// for the same block, must give up instead of taking the block over.
    async fn holder_stalls(&mut self, outcome: &mut ScenarioOutcome) -> Result<()> {
        let own = new_lock_token();
        self.nodes[0].insert_with_retries(&self.first_block, &own).await?;
        let waiting = self.build(1, &[TestDutyKind::Block(0), TestDutyKind::Checkpoint]).await?;
        outcome.check(format!("5/6: a block is not taken from a silent holder: {waiting:?}"), waiting == SigningOutcome::GaveUp);
        let verdict = self.nodes[0].finish(&self.first_block, &own).await?;
        self.note(0, TestDutyKind::Block(0), &verdict);
        self.build(0, &[TestDutyKind::Block(1), TestDutyKind::Checkpoint]).await.map(drop)
    }

    /// Kills the replica that the first node uses, right after that node has reported its signature of block 0 with an `UPDATE`.
    /// A replica records an `UPDATE` a few milliseconds after acknowledging it, so the report is lost and the node seems to have
    /// gone silent while holding the block.
    async fn update_is_lost(&mut self, cluster: &mut TestCluster, outcome: &mut ScenarioOutcome) -> Result<()> {
        let [_, asked, _] = TestCluster::ids_starting_with(cluster.leader().await?);
        ensure!(self.build(0, &[TestDutyKind::Block(0)]).await? == SigningOutcome::Signed, "the first node has no block 0");
        cluster.replica_mut(asked).kill()?;
        self.build(0, &[TestDutyKind::Block(1)]).await?;
        let waiting = self.build(1, &[TestDutyKind::Block(0), TestDutyKind::Checkpoint]).await?;
        outcome.optional_check("the replica has died before it recorded the update", waiting == SigningOutcome::GaveUp);
        self.build(0, &[TestDutyKind::Checkpoint]).await.map(drop)
    }

    /// Requests duties in sequences that no official node would use, and checks that the out-of-order requests are refused.
    async fn out_of_turn(&mut self, outcome: &mut ScenarioOutcome) -> Result<()> {
        for (node, kind, refusal) in [
            (0, TestDutyKind::Block(1), Some("no node holds block 0")),
            (0, TestDutyKind::Checkpoint, Some("no node holds block 0")),
            (0, TestDutyKind::Block(0), None),
            (1, TestDutyKind::Block(1), Some("node-1 holds block 0")),
            (1, TestDutyKind::Checkpoint, Some("node-1 holds block 0")),
            (0, TestDutyKind::Checkpoint, None),
            (0, TestDutyKind::Block(1), Some("no new block")),
        ] {
            let verdict = self.build(node, &[kind]).await?;
            let is_expected = match refusal {
                Some(words) => verdict.refusal().is_some_and(|reason| reason.contains(words)),
                None => verdict == SigningOutcome::Signed,
            };
            outcome.check(format!("5/6: node-{} asks for {kind:?}: {verdict:?}", node + 1), is_expected);
        }
        Ok(())
    }

    /// Has `node` sign the duties `kinds` in order, and returns the last verdict. Like an official node, it abandons the slot at
    /// the first duty that it cannot sign.
    async fn build(&mut self, node: usize, kinds: &[TestDutyKind]) -> Result<SigningOutcome> {
        for kind in kinds {
            let verdict = self.nodes[node].sign(&TestDuty::new(&self.first_block.attester, self.first_block.slot, *kind)).await?;
            self.note(node, *kind, &verdict);
            if verdict != SigningOutcome::Signed {
                return Ok(verdict);
            }
        }
        Ok(SigningOutcome::Signed)
    }

    fn note(&mut self, node: usize, kind: TestDutyKind, verdict: &SigningOutcome) {
        if *verdict == SigningOutcome::Signed {
            let duty = TestDuty { kind, ..self.first_block.clone() }.key();
            self.signatures.push(NodeSignature { node: format!("process {node}"), duty });
        }
    }

    fn judge(&self, schedule: &str, outcome: &mut ScenarioOutcome) {
        let violations: Vec<String> = one_builder(&self.signatures).iter().map(ToString::to_string).collect();
        let checkpoint = TestDuty { kind: TestDutyKind::Checkpoint, ..self.first_block.clone() }.key();
        let is_finished = self.signatures.iter().any(|signature| signature.duty == checkpoint);
        outcome
            .check(format!("5/6: {schedule}: one node finishes the slot {violations:?}"), is_finished && violations.is_empty());
    }
}
