//! Publishes, calls and upgrades contracts in a committee that consists of our cluster and an official validator.
//!
//! A checkpoint lands only if both have executed it with the same result. Each test contract logs a distinct number when it is
//! called, so the chain shows which contract class has run.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use ollin_avm::{Opcode, Tag};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Tx, TxHash};
use serde_json::{Value, json};

use super::SETTLED;
use super::strike::between_slots;
use crate::agreement;
use crate::contract::{self, Contract};
use crate::peering::{Peering, SUB_SLOTS, Side, proposer};
use crate::report::Outcome;
use crate::traffic::{self, everywhere};
use crate::workload::made::{Call, call, returning};
use crate::world::World;

/// The number of slots from the announcement of a contract upgrade until it takes effect.
const DELAY_SLOTS: u64 = 3;
/// The maximum number of slots to wait for a slot with the wanted proposer, which is either our cluster or the official
/// validator.
const MAX_SLOTS_PER_WAIT: usize = 24;
/// An address without a contract: a call to it reverts.
const NOBODY: Fr = Fr::from_u64(99);

struct Stage<'a> {
    world: &'a World,
    peering: Peering,
    outcome: Outcome,
}

/// A transaction whose checkpoint has landed on L1, with its slot, proposer and block number.
struct Mined {
    slot: u64,
    side: Side,
    block: Value,
    /// The first field of each public log that the transaction emitted.
    logged: Vec<u64>,
}

pub(super) async fn play(world: &mut World) -> Result<Outcome> {
    let peering = Peering::start(world, 1, &SUB_SLOTS, &[]).await?;
    world.settled(SETTLED).await?;
    peering.join_mesh(world).await?;
    world.first_landed().await?;
    let mut stage = Stage { world, peering, outcome: Outcome::new("contracts", &["call", "slot", "proposer", "logged"]) };

    let upgraded = stage.publish_and_call(1, Side::Ollin).await?;
    let reverted = stage.publish_and_call(2, Side::Official).await?;
    let (mut others, mut hashes) = (Vec::new(), Vec::new());
    for number in 3..=5 {
        let (tx, contract) = contract::publication(stage.world, &logging(number))?;
        hashes.push(stage.send(&tx).await?);
        others.push(contract);
    }
    for hash in hashes {
        stage.mined(hash).await?;
    }
    let [wrapped, twice, new] = others[..] else { bail!("three contracts were published") };

    stage.upgrade_twice_in_a_checkpoint(twice, [new, reverted]).await?;
    stage.upgrade_in_time([upgraded, reverted], new).await?;
    stage.upgrade_with_wrapped_time(wrapped, new).await?;

    let Stage { world, peering, mut outcome } = stage;
    let mut questions = Vec::new();
    for contract in [upgraded, reverted, wrapped, twice] {
        let tx = traffic::made_public(world, &[], &[call(contract.address, &[])]);
        questions.push(("node_getContract".to_owned(), json!([contract.address])));
        questions.push(("node_simulatePublicCalls".to_owned(), json!([tx, false])));
    }
    agreement::all(world, peering.official(), "questions about upgraded contracts", &questions, &mut outcome).await?;
    agreement::chain(world, peering.official(), agreement::height(world).await?, &mut outcome).await?;
    Ok(outcome)
}

impl Stage<'_> {
    /// Publishes a contract that logs `number`, and calls it. Both transactions are timed to land in the same block, proposed by
    /// `side`.
    async fn publish_and_call(&mut self, number: u64, side: Side) -> Result<Contract> {
        let (publication, contract) = contract::publication(self.world, &logging(number))?;
        let (publication, calling) = (traffic::with_priority_fee(publication, 1), self.calling(&[contract]));
        self.before_slot_of(side).await?;
        let hashes = [self.send(&publication).await?, self.send(&calling).await?];
        let (published, called) = (self.mined(hashes[0]).await?, self.shown("after its publication", hashes[1]).await?);
        self.outcome.check(format!("contract {number} runs after its publication"), called.logged == [number]);
        self.outcome
            .goal(format!("in the same block, which {side:?} has built"), called.block == published.block && called.side == side);
        Ok(contract)
    }

    /// Announces upgrades of one contract in two blocks of the same checkpoint.
    ///
    /// The announcement in the earlier block has the higher position within its block. Official nodes order announcements with
    /// equal timestamps by that position, so the earlier announcement wins.
    async fn upgrade_twice_in_a_checkpoint(&mut self, contract: Contract, [first, second]: [Contract; 2]) -> Result<()> {
        let delay = self.short_delay();
        let earlier =
            traffic::made_public(self.world, &[], &[contract.upgrade(delay, second), contract.upgrade(delay, first)].concat());
        let later = traffic::made_public(self.world, &[], &contract.upgrade(delay, second)[1..]);
        self.before_slot_of(Side::Ollin).await?;
        everywhere(self.world, self.send(&earlier).await?, &["proposed", "checkpointed"]).await?;
        self.send(&later).await?;
        let (earlier, later) = (self.mined(earlier.hash).await?, self.mined(later.hash).await?);
        self.outcome.goal("two upgrades of a contract are announced in one checkpoint", earlier.slot == later.slot);
        Ok(())
    }

    /// Announces an upgrade for both contracts, but for `reverted` in a transaction phase that reverts. Then calls both in every
    /// slot until the upgrade has taken effect, and checks which class runs.
    async fn upgrade_in_time(&mut self, [upgraded, reverted]: [Contract; 2], new: Contract) -> Result<()> {
        let announcing = traffic::made_public(self.world, &[], &upgraded.upgrade(self.short_delay(), new));
        let failing: Vec<Call> = reverted.upgrade(self.short_delay(), new).into_iter().chain([call(NOBODY, &[])]).collect();
        self.send(&traffic::made_public(self.world, &[], &failing)).await?;
        let changes_in = self.mined(self.send(&announcing).await?).await?.slot + DELAY_SLOTS;
        let (mut times, mut sides) = (BTreeSet::new(), BTreeSet::new());
        for _ in 0..MAX_SLOTS_PER_WAIT {
            let hash = self.send(&self.calling(&[upgraded, reverted])).await?;
            let called = self.shown("upgraded and reverted", hash).await?;
            let expected = [if called.slot < changes_in { 1 } else { 5 }, 2];
            self.outcome.check(
                format!("in slot {}, with the change in {changes_in}, {expected:?} run", called.slot),
                called.logged == expected,
            );
            times.insert(called.slot.cmp(&changes_in));
            sides.extend((called.slot >= changes_in).then_some(called.side));
            if called.slot > changes_in && sides.len() == 2 {
                break;
            }
        }
        self.outcome.check("both sides have built a block with the new class", sides.len() == 2);
        self.outcome.goal("there was a call before, at and after the time of change", times.len() == 3);
        Ok(())
    }

    /// Announces an upgrade with such a long delay that its effective time overflows in the registry's storage, and appears to be
    /// in the past.
    async fn upgrade_with_wrapped_time(&mut self, contract: Contract, new: Contract) -> Result<()> {
        self.mined(self.send(&traffic::made_public(self.world, &[], &contract.upgrade(u32::MAX.into(), new))).await?).await?;
        let calling = self.calling(&[contract]);
        self.before_slot_of(Side::Ollin).await?;
        let receipt = everywhere(self.world, self.send(&calling).await?, &["dropped"]).await?;
        self.outcome
            .check("our proposer leaves out a call that no prover accepts", receipt["error"].to_string().contains("no proof"));
        self.before_slot_of(Side::Official).await?;
        let called = self.shown("wrapped time of change", calling.hash).await?;
        self.outcome.check(
            "an official proposer runs the old class, and we attest that",
            called.logged == [3] && called.side == Side::Official,
        );
        Ok(())
    }

    /// Returns the delay, in seconds, to request for an upgrade that takes effect after [`DELAY_SLOTS`]. The registry refuses
    /// short delays but stores only the low 32 bits, so this adds 2^32.
    fn short_delay(&self) -> u64 {
        (1 << 32) + DELAY_SLOTS * self.world.clock().slot_duration
    }

    fn calling(&self, contracts: &[Contract]) -> Tx {
        traffic::made_public(self.world, &[], &contracts.iter().map(|contract| call(contract.address, &[])).collect::<Vec<_>>())
    }

    /// Waits until the current slot's checkpoint has landed and `side` is the proposer of the next slot.
    async fn before_slot_of(&self, side: Side) -> Result<()> {
        for _ in 0..MAX_SLOTS_PER_WAIT {
            between_slots(self.world).await?;
            let slot = self.world.clock().slot_now();
            if proposer(self.world, slot + 1).await?.0 == side {
                return Ok(());
            }
            self.world.slot_over(slot).await?;
        }
        bail!("no slot of {side:?} came")
    }

    /// Sends a transaction to a replica. Gossip then carries it to the official validator.
    async fn send(&self, tx: &Tx) -> Result<TxHash> {
        traffic::send(self.world.replicas()[0].public(), tx).await
    }

    async fn mined(&self, hash: TxHash) -> Result<Mined> {
        let slot = traffic::slot_of(self.world, hash).await.with_context(|| self.world.log_tails(8))?;
        let mut effect: Value = self.world.replicas()[0].public().patient().call("node_getTxEffect", json!([hash])).await?;
        let first_field = |log: &Value| serde_json::from_value::<Fr>(log["fields"][0].clone()).ok()?.to_u64();
        let logged = effect["data"]["publicLogs"].as_array().into_iter().flatten().filter_map(first_field).collect();
        Ok(Mined { slot, side: proposer(self.world, slot).await?.0, block: effect["l2BlockNumber"].take(), logged })
    }

    /// Waits for the transaction like [`Self::mined`], and adds a row for it to the scenario's result table.
    async fn shown(&mut self, what: &str, hash: TxHash) -> Result<Mined> {
        let mined = self.mined(hash).await?;
        self.outcome.table.row([
            what.to_owned(),
            mined.slot.to_string(),
            format!("{:?}", mined.side),
            format!("{:?}", mined.logged),
        ]);
        Ok(mined)
    }
}

/// Returns the bytecode of a contract that logs and returns `number`.
fn logging(number: u64) -> Vec<u8> {
    returning(|code| code.set(1, Tag::Field, number).set(3, Tag::U32, 1).op(Opcode::EmitPublicLog, &[3, 1]))
}
