//! Publishes, calls and upgrades contracts in a committee that consists of our cluster and an official validator.
//!
//! A checkpoint lands only if both have executed it with the same result. Each test contract logs a distinct number when it is
//! called, so the chain shows which contract class has run.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use ollin_avm::{Opcode, Tag};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_workload::builders::{Call, call, returning};
use serde_json::{Value, json};

use super::SETTLE_TIMEOUT;
use super::leader_kill::wait_between_slots;
use crate::agreement;
use crate::contract::{self, TestContract};
use crate::peering::{KeyOwner, MixedCommittee, SUB_SLOTS, proposer};
use crate::report::ScenarioOutcome;
use crate::traffic::{self, wait_for_receipts};
use crate::world::World;

/// The number of slots from the announcement of a contract upgrade until it takes effect.
const DELAY_SLOTS: u64 = 3;
/// The maximum number of slots to wait for a slot with the wanted proposer, which is either our cluster or the official
/// validator.
const MAX_SLOTS_PER_WAIT: usize = 24;
/// An address without a contract: a call to it reverts.
const MISSING_CONTRACT: Fr = Fr::from_u64(99);

struct ContractsFixture<'a> {
    world: &'a World,
    peering: MixedCommittee,
    outcome: ScenarioOutcome,
}

/// A transaction whose checkpoint has landed on L1, with its slot, proposer and block number.
struct LandedTx {
    slot: u64,
    side: KeyOwner,
    block: Value,
    /// The first field of each public log that the transaction emitted.
    logged: Vec<u64>,
}

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let peering = MixedCommittee::start(world, &SUB_SLOTS, &[]).await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    peering.join_mesh(world).await?;
    world.wait_for_first_checkpoint().await?;
    let mut stage =
        ContractsFixture { world, peering, outcome: ScenarioOutcome::new("contracts", &["call", "slot", "proposer", "logged"]) };

    let upgraded = stage.publish_and_call(1, KeyOwner::Ollin).await?;
    let reverted = stage.publish_and_call(2, KeyOwner::Official).await?;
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

    let ContractsFixture { world, peering, mut outcome } = stage;
    let mut questions = Vec::new();
    for contract in [upgraded, reverted, wrapped, twice] {
        let tx = traffic::build_public_tx(world, &[], &[call(contract.address, &[])]);
        questions.push(("node_getContract".to_owned(), json!([contract.address])));
        questions.push(("node_simulatePublicCalls".to_owned(), json!([tx, false])));
    }
    agreement::compare_all(world, peering.official(), "questions about upgraded contracts", &questions, &mut outcome).await?;
    agreement::compare_chain(world, peering.official(), agreement::height(world).await?, &mut outcome).await?;
    Ok(outcome)
}

impl ContractsFixture<'_> {
    /// Publishes a contract that logs `number`, and calls it. Both transactions are timed to land in the same block. `side`
    /// selects whether Ollin or the official validator proposes that block.
    async fn publish_and_call(&mut self, number: u64, side: KeyOwner) -> Result<TestContract> {
        let (publication, contract) = contract::publication(self.world, &logging(number))?;
        let (publication, calling) = (traffic::with_priority_fee(publication, 1), self.calling(&[contract]));
        self.before_slot_of(side).await?;
        let hashes = [self.send(&publication).await?, self.send(&calling).await?];
        let (published, called) = (self.mined(hashes[0]).await?, self.report_mined("after its publication", hashes[1]).await?);
        self.outcome.check(format!("contract {number} runs after its publication"), called.logged == [number]);
        self.outcome.optional_check(
            format!("in the same block, which {side:?} has built"),
            called.block == published.block && called.side == side,
        );
        Ok(contract)
    }

    /// Announces conflicting upgrades of one contract in two blocks of the same checkpoint, so that the announcements have equal
    /// timestamps.
    ///
    /// Official nodes break such a tie by each announcement's position within its own block, and the higher position wins. The
    /// test gives the higher position to the announcement in the earlier block, which must therefore win.
    async fn upgrade_twice_in_a_checkpoint(&mut self, contract: TestContract, [first, second]: [TestContract; 2]) -> Result<()> {
        let delay = self.short_delay();
        let earlier = traffic::build_public_tx(
            self.world,
            &[],
            &[contract.upgrade(delay, second), contract.upgrade(delay, first)].concat(),
        );
        let later = traffic::build_public_tx(self.world, &[], &contract.upgrade(delay, second)[1..]);
        self.before_slot_of(KeyOwner::Ollin).await?;
        wait_for_receipts(self.world, self.send(&earlier).await?, &["proposed", "checkpointed"]).await?;
        self.send(&later).await?;
        let (earlier, later) = (self.mined(earlier.hash).await?, self.mined(later.hash).await?);
        self.outcome.optional_check("two upgrades of a contract are announced in one checkpoint", earlier.slot == later.slot);
        Ok(())
    }

    /// Announces an upgrade of the contracts `upgraded` and `reverted` to the class of `new`. The announcement for `reverted` is
    /// undone by a revert in its transaction. Then calls both contracts in every slot until the upgrade has taken effect, and
    /// checks which class runs.
    async fn upgrade_in_time(&mut self, [upgraded, reverted]: [TestContract; 2], new: TestContract) -> Result<()> {
        let announcing = traffic::build_public_tx(self.world, &[], &upgraded.upgrade(self.short_delay(), new));
        let failing: Vec<Call> =
            reverted.upgrade(self.short_delay(), new).into_iter().chain([call(MISSING_CONTRACT, &[])]).collect();
        self.send(&traffic::build_public_tx(self.world, &[], &failing)).await?;
        let changes_in = self.mined(self.send(&announcing).await?).await?.slot + DELAY_SLOTS;
        let (mut times, mut sides) = (BTreeSet::new(), BTreeSet::new());
        for _ in 0..MAX_SLOTS_PER_WAIT {
            let hash = self.send(&self.calling(&[upgraded, reverted])).await?;
            let called = self.report_mined("upgraded and reverted", hash).await?;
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
        self.outcome.optional_check("there was a call before, at and after the time of change", times.len() == 3);
        Ok(())
    }

    /// Announces a contract upgrade with a delay of `u32::MAX` seconds. The time at which it takes effect then overflows in the
    /// storage of the contract instance registry, and appears to be in the past.
    async fn upgrade_with_wrapped_time(&mut self, contract: TestContract, new: TestContract) -> Result<()> {
        self.mined(self.send(&traffic::build_public_tx(self.world, &[], &contract.upgrade(u32::MAX.into(), new))).await?).await?;
        let calling = self.calling(&[contract]);
        self.before_slot_of(KeyOwner::Ollin).await?;
        let receipt = wait_for_receipts(self.world, self.send(&calling).await?, &["dropped"]).await?;
        self.outcome
            .check("our proposer leaves out a call that no prover accepts", receipt["error"].to_string().contains("no proof"));
        self.before_slot_of(KeyOwner::Official).await?;
        let called = self.report_mined("wrapped time of change", calling.hash).await?;
        self.outcome.check(
            "an official proposer runs the old class, and we attest that",
            called.logged == [3] && called.side == KeyOwner::Official,
        );
        Ok(())
    }

    /// Returns the delay, in seconds, to request for a contract upgrade that takes effect after [`DELAY_SLOTS`]. The contract
    /// instance registry refuses short delays but stores only the low 32 bits, so this adds 2^32.
    fn short_delay(&self) -> u64 {
        (1 << 32) + DELAY_SLOTS * self.world.clock().slot_duration
    }

    fn calling(&self, contracts: &[TestContract]) -> Tx {
        traffic::build_public_tx(
            self.world,
            &[],
            &contracts.iter().map(|contract| call(contract.address, &[])).collect::<Vec<_>>(),
        )
    }

    /// Waits until the current slot's checkpoint has landed on L1 and the next slot's proposer belongs to `side`, which is Ollin
    /// or the official validator.
    async fn before_slot_of(&self, side: KeyOwner) -> Result<()> {
        for _ in 0..MAX_SLOTS_PER_WAIT {
            wait_between_slots(self.world).await?;
            let slot = self.world.clock().slot_now();
            if proposer(self.world, slot + 1).await?.0 == side {
                return Ok(());
            }
            self.world.wait_for_slot_end(slot).await?;
        }
        bail!("no slot of {side:?} came")
    }

    /// Sends a transaction to a replica. Gossip then carries it to the official validator.
    async fn send(&self, tx: &Tx) -> Result<TxHash> {
        traffic::send(self.world.replicas()[0].public(), tx).await
    }

    async fn mined(&self, hash: TxHash) -> Result<LandedTx> {
        let slot = traffic::slot_of(self.world, hash).await.with_context(|| self.world.log_tails(8))?;
        let mut effect: Value =
            self.world.replicas()[0].public().with_long_timeout().call("node_getTxEffect", json!([hash])).await?;
        let first_field = |log: &Value| serde_json::from_value::<Fr>(log["fields"][0].clone()).ok()?.to_u64();
        let logged = effect["data"]["publicLogs"].as_array().into_iter().flatten().filter_map(first_field).collect();
        Ok(LandedTx { slot, side: proposer(self.world, slot).await?.0, block: effect["l2BlockNumber"].take(), logged })
    }

    /// Waits for the transaction like [`Self::mined`], and adds a row for it to the scenario's result table.
    async fn report_mined(&mut self, what: &str, hash: TxHash) -> Result<LandedTx> {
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
