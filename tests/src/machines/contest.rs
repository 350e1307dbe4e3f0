//! Lets the nodes try to sign different contents for one duty, which only a shared table or signing log can prevent.

use alloy::primitives::{B256, keccak256};
use anyhow::{Context, Result, bail, ensure};
use futures::future::{join_all, try_join_all};
use ollin_protocol::official::Family;

use super::hosted_node::{HostedNode, RETRY_BACKOFF};
use super::site::OperatorSite;
use crate::clock::now_ms;
use crate::drop_in::wire::PgServerError;
use crate::drop_in::{RecordedSignature, SignerClient, SigningOutcome, TestDuty, TestDutyKind, TestRollup};
use crate::wait::until_ok;

const FIRST_BLOCK: TestDutyKind = TestDutyKind::Block(0);
/// The slots of the first rollup that a pause of the signing includes, because a clock may be wrong.
const CLOCK_MARGIN_SLOTS: u64 = 1;
/// The slots of its own rollup that a pause includes, because a node builds ahead.
const LOOKAHEAD_SLOTS: u64 = 1;

impl OperatorSite {
    /// Runs `work` while each node tries to sign a block of its own in every slot. The oracles judge the result after the case.
    pub async fn while_competing<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            result = work => result,
            _ = join_all(self.nodes.iter().map(|node| self.keep_proposing(node))) => bail!("the site has no node"),
        }
    }

    /// Restarts the nodes one after the other. Each must sign before the next restarts, and must not sign an earlier block again.
    pub async fn restart_in_turn(&self) -> Result<()> {
        for node in &self.nodes {
            node.restart().await?;
            self.ensure_blocks_are_protected(node).await?;
            let signed = node.wait_for_signature(&self.attester).await?;
            self.wait_for_block(signed.slot).await?;
        }
        Ok(())
    }

    /// Waits until a node has signed a block for `slot` or a later one.
    pub async fn wait_for_block(&self, slot: u64) -> Result<()> {
        let find = async || self.slots_with_blocks()?.into_iter().find(|signed| *signed >= slot).context("no node has signed it");
        until_ok(&format!("a block from slot {slot} on"), find).await.map(drop)
    }

    /// Lets `node` try other contents for each block that was signed so far, and fails if it obtains a signature. PostgreSQL does not
    /// know the time, so after the way back only its minimum slot protects the blocks that were signed through Ollin.
    pub async fn ensure_blocks_are_protected(&self, node: &HostedNode) -> Result<()> {
        let slots = self.slots_with_blocks()?;
        println!("blocks were signed in the slots {slots:?}");
        ensure!(!slots.is_empty(), "no block was signed");
        let duties = Vec::from_iter(slots.into_iter().map(|slot| self.block(slot, keccak256("a further block"))));
        for duties in duties.chunks(8) {
            try_join_all(duties.iter().map(|duty| node.ensure_cannot_sign(duty))).await?;
        }
        Ok(())
    }

    /// Fails unless PostgreSQL accepts the slot of `rollup` in which a pause that begins now must end.
    pub async fn ensure_pause_is_short(&self, rollup: TestRollup) -> Result<()> {
        let first = self.chain.first_rollup().clock;
        let now = first.slot_at(now_ms() / 1000 + first.ethereum_slot_duration).context("a time before genesis")?;
        // The rollups' slots begin at different times, so `rollup` counts from its own slot in which the margin ends.
        let begun = rollup.clock.slot_at(first.slot_end(now + CLOCK_MARGIN_SLOTS) - 1).context("a time before genesis")?;
        let last = begun + LOOKAHEAD_SLOTS;
        self.try_insert(rollup, last + 1).await.context("the pause is too long")
    }

    /// Checks whether PostgreSQL refuses the nodes' duties even in the far future.
    pub async fn is_table_locked(&self) -> Result<bool> {
        let inserted = self.try_insert(self.chain.first_rollup(), u32::MAX.into()).await;
        if PgServerError::of(&inserted).is_some() { Ok(true) } else { inserted.map(|()| false) }
    }

    /// Inserts a duty as the nodes' role, in a transaction that is never committed.
    async fn try_insert(&self, rollup: TestRollup, slot: u64) -> Result<()> {
        let mut client = SignerClient::new(self.database.clone(), Family::V5, rollup.contracts)?;
        client.query("BEGIN", &[]).await?;
        client.insert(&TestDuty::new(&self.attester, slot, TestDutyKind::Bundle), "trial").await.map(drop)
    }

    /// Repeats each request until it is signed or its slot is over, so that it also reaches the database of a restarted node.
    async fn keep_proposing(&self, node: &HostedNode) {
        let mut last_signed = None;
        loop {
            let now = self.chain.clock.slot_now();
            for slot in [now, now + 1] {
                let block = self.block(slot, keccak256(format!("block {slot} of {}", node.machine.name)));
                if Some(slot) > last_signed && matches!(node.sign(&block).await, Ok(SigningOutcome::Signed)) {
                    last_signed = Some(slot);
                    // The replicas put a node on standby if it leaves its slot unfinished.
                    for kind in [TestDutyKind::Checkpoint, TestDutyKind::Bundle] {
                        node.sign(&TestDuty { kind, ..block.clone() }).await.ok();
                    }
                }
                tokio::time::sleep(RETRY_BACKOFF * 2).await;
            }
        }
    }

    fn block(&self, slot: u64, payload: B256) -> TestDuty {
        TestDuty { attester: self.attester.clone(), slot, kind: FIRST_BLOCK, payload }
    }

    fn slots_with_blocks(&self) -> Result<Vec<u64>> {
        let signatures = RecordedSignature::read_all(&self.chain.directory)?.into_iter();
        Ok(signatures.filter(|signed| signed.duty_type == FIRST_BLOCK.name()).map(|signed| signed.slot).collect())
    }
}
