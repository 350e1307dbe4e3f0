//! Races for block 0 that only occur with mainnet's node settings: between nodes without transactions, which ask late, and with a
//! node that has missed the last proposal. They run on the cluster's first rollup.

use anyhow::{Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;

use crate::clock::{SlotClock, now_ms, sleep_until_ms};
use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, new_lock_token};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The replicas' `SEQ_BLOCK_DURATION_MS`. With mainnet's proportion, a late claim could wait for only 0.4 s in these short slots.
pub(super) const SUB_SLOT_MS: u64 = 200;
/// The longest time that a claim on standby waits.
const MAX_DELAY_MS: u64 = 2000;
/// The time by which the restarted node was ahead when whole nodes lost a slot to it.
const RESTARTED_HEAD_START_MS: u64 = 1500;
const DRAINED_HEAD_START_MS: u64 = 300;

/// The results of these races. They are recorded in the outcome later, because the scenario's other races run at the same time.
pub(super) struct RaceResults(Vec<RaceResult>);

struct RaceResult {
    what: &'static str,
    has_right_winner: bool,
    /// False if a busy machine has held a request up for so long that the race proves nothing.
    was_on_time: bool,
}

struct Proposer<'a> {
    attester: &'a DevAccount,
    clock: SlotClock,
}

/// Plays five slots. The node with the login `drained` must have been drained.
pub(super) async fn play(site: &TestChain, cluster: &TestCluster, attester: &DevAccount) -> Result<RaceResults> {
    // Each node uses another replica, so a replica must learn from the others what their nodes have done.
    let client = |login, replica| SignerClient::new(cluster.access(login, &[replica]), Family::V5, site.rollup);
    let (mut restarting, mut healthy, mut drained) = (client("node-1", 1)?, client("node-2", 2)?, client("drained", 3)?);
    let (proposer, first, mut results) = (Proposer { attester, clock: site.clock }, site.clock.slot_now() + 3, Vec::new());

    proposer.build(&mut healthy, first, proposer.start_ms(first)).await?;
    restarting.start().await?;
    restarting.checkpoints_behind = 1;
    let asks_at = proposer.start_ms(first + 1);
    let (_, answered) = proposer.race(first + 1, (&mut restarting, asks_at), (&mut healthy, RESTARTED_HEAD_START_MS)).await?;
    results.push(answered.result("a restarted node with an outdated checkpoint number yields", asks_at + MAX_DELAY_MS));

    let (slot, asks_at) = (first + 2, proposer.last_sub_slot_ms(first + 2));
    let (_, answered) = proposer.race(slot, (&mut drained, asks_at), (&mut healthy, DRAINED_HEAD_START_MS)).await?;
    let end_of_waiting = proposer.start_ms(slot + 1) - 2 * SUB_SLOT_MS;
    results.push(answered.result("a drained node without transactions yields", end_of_waiting));

    // The node has now run for more than two slots. It sees a prune before the other node does.
    restarting.checkpoints_behind = 10;
    let asks_at = proposer.start_ms(first + 3).max(now_ms());
    let (first_answer, _) = proposer.race(first + 3, (&mut restarting, asks_at), (&mut healthy, RESTARTED_HEAD_START_MS)).await?;
    // A claim that waits is answered only once the other node has won, so a late response must not excuse the loss.
    results.push(first_answer.result("after a prune, the node with the lower checkpoint number builds", u64::MAX));

    let slot = first + 4;
    let answered = proposer.build(&mut drained, slot, proposer.last_sub_slot_ms(slot)).await?;
    results.push(answered.result("a drained node without transactions builds if it is alone", proposer.start_ms(slot + 1)));
    Ok(RaceResults(results))
}

/// The response to a node's claim of block 0.
struct ClaimResponse {
    is_granted: bool,
    at_ms: u64,
}

impl ClaimResponse {
    /// Returns the result of a race that this node must win.
    fn result(&self, what: &'static str, deadline_ms: u64) -> RaceResult {
        RaceResult { what, has_right_winner: self.is_granted, was_on_time: self.at_ms < deadline_ms }
    }
}

impl Proposer<'_> {
    fn start_ms(&self, slot: u64) -> u64 {
        self.clock.build_start_ms(slot - 1)
    }

    /// Returns the time at which a node without transactions asks for block 0. On mainnet, that is 55 s into the 72 s of building.
    fn last_sub_slot_ms(&self, slot: u64) -> u64 {
        self.start_ms(slot) + self.clock.slot_duration * 1000 * 55 / 72
    }

    /// Lets the first node ask at its time, and the second that many milliseconds later. Returns the responses in this order.
    async fn race(
        &self,
        slot: u64,
        (first, asks_at_ms): (&mut SignerClient, u64),
        (second, lag_ms): (&mut SignerClient, u64),
    ) -> Result<(ClaimResponse, ClaimResponse)> {
        tokio::try_join!(self.build(first, slot, asks_at_ms), self.build(second, slot, asks_at_ms + lag_ms))
    }

    /// Claims block 0 at the given time. If the claim is granted, signs the whole slot.
    async fn build(&self, node: &mut SignerClient, slot: u64, asks_at_ms: u64) -> Result<ClaimResponse> {
        let (block, token) = (TestDuty::new(self.attester, slot, TestDutyKind::Block(0)), new_lock_token());
        sleep_until_ms(asks_at_ms).await;
        let is_granted = node.insert_with_retries(&block, &token).await?["is_new"] == "t";
        let response = ClaimResponse { is_granted, at_ms: now_ms() };
        if is_granted {
            node.finish(&block, &token).await?;
            for kind in [TestDutyKind::Checkpoint, TestDutyKind::Bundle] {
                let signed = node.sign(&TestDuty::new(self.attester, slot, kind)).await?;
                ensure!(signed == SigningOutcome::Signed, "{}: {kind:?} of slot {slot}: {signed:?}", node.node_id);
            }
        }
        Ok(response)
    }
}

impl RaceResults {
    pub(super) fn judge(self, outcome: &mut ScenarioOutcome) {
        for RaceResult { what, has_right_winner, was_on_time } in self.0 {
            outcome.check(what, has_right_winner || !was_on_time);
            outcome.optional_check(format!("{what}: the race is played on time"), was_on_time);
        }
    }
}
