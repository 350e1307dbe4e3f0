//! The rollups and the helper functions that all parts of the `next-rollup` scenario share.

use std::time::Duration;

use alloy::primitives::{Address, U256};
use anyhow::Result;
use ollin_protocol::official::Family;
use serde_json::Value;

use crate::clock::SlotClock;
use crate::cluster::{CommandOutput, TestCluster};
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, TypedDataContracts, attester};
use crate::replica::ReplicaProcess;
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::scenario::drop_in_migration::contract::deploy;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until_every;

/// The delay before a signing request is repeated.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The address of the stub slasher of [`SECOND`]. The other stub rollups have no slasher.
const SLASHER: Address = Address::repeat_byte(0x51);
/// A rollup that is old enough for its watermark to rise.
pub(super) const SECOND: StubRollup = StubRollup { address: Address::repeat_byte(0x62), slot_s: 4, age_s: 100_000 };
/// A rollup whose slots are so long that it decides when a release ends.
pub(super) const THIRD: StubRollup = StubRollup { address: Address::repeat_byte(0x63), slot_s: 600, age_s: 50_000 };

pub(super) struct RollupFixture<'a> {
    pub(super) site: &'a TestChain,
    pub(super) l1: Rpc,
    /// The contracts that official nodes of [`SECOND`] sign for.
    second: TypedDataContracts,
    pub(super) outcome: ScenarioOutcome,
}

#[derive(Clone, Copy)]
pub(super) struct StubRollup {
    pub(super) address: Address,
    pub(super) slot_s: u64,
    /// The time by which its slot 0 precedes that of the development L1's real rollup.
    pub(super) age_s: u64,
}

impl<'a> RollupFixture<'a> {
    /// Deploys [`SECOND`] and [`THIRD`], without adding them to the registry.
    pub(super) async fn new(site: &'a TestChain) -> Result<Self> {
        let l1 = Rpc::new(site.l1_info().rpc_url.as_str())?.with_long_timeout();
        let second = TypedDataContracts { address: SECOND.address, ..site.rollup };
        let mut stage = Self { site, l1, second, outcome: ScenarioOutcome::new("next-rollup", &[]) };
        stage.set_slashing_proposer(Address::repeat_byte(0x52)).await?;
        stage.deploy(SECOND).await?;
        stage.deploy(THIRD).await?;
        Ok(stage)
    }

    pub(super) async fn deploy(&self, rollup: StubRollup) -> Result<()> {
        let slasher = if rollup.address == SECOND.address { SLASHER } else { Address::ZERO };
        let getters = [
            ("getVersion()", U256::from(rollup.address[0])),
            ("getGenesisTime()", U256::from(self.clock(rollup).genesis_time)),
            ("getSlotDuration()", U256::from(rollup.slot_s)),
            ("getEpochDuration()", U256::from(32)),
            ("getSlasher()", slasher.into_word().into()),
        ];
        deploy(&self.l1, rollup.address, &getters).await
    }

    /// Replaces the contract that counts the slashing votes of [`SECOND`], as governance can.
    pub(super) async fn set_slashing_proposer(&mut self, address: Address) -> Result<()> {
        self.second.slashing_proposer = address;
        deploy(&self.l1, SLASHER, &[("PROPOSER()", address.into_word().into())]).await
    }

    pub(super) fn clock(&self, rollup: StubRollup) -> SlotClock {
        SlotClock { genesis_time: self.site.clock.genesis_time - rollup.age_s, slot_duration: rollup.slot_s, ..self.site.clock }
    }

    /// Returns a test client that acts as an official node of [`SECOND`], and uses only the replica `via`.
    pub(super) fn node(&self, cluster: &TestCluster, via: u64) -> Result<SignerClient> {
        SignerClient::new(cluster.access("node-1", &[via]), Family::V5, self.second)
    }

    /// Returns the duty of this `kind` on which a node of [`SECOND`] works now.
    pub(super) fn current_duty(&self, kind: TestDutyKind) -> TestDuty {
        TestDuty::new(&attester(1), self.clock(SECOND).slot_now() + 1, kind)
    }

    /// Requests duties of this `kind` on [`SECOND`] until one is signed, and returns that duty.
    pub(super) async fn sign(&self, cluster: &TestCluster, via: u64, kind: TestDutyKind) -> Result<TestDuty> {
        let sign = || async {
            let duty = self.current_duty(kind);
            (self.node(cluster, via).ok()?.sign(&duty).await.ok()? == SigningOutcome::Signed).then_some(duty)
        };
        Ok(until_every(RETRY_DELAY, format!("a signed {} on the second rollup", kind.name()), STEP_TIMEOUT, sign).await?)
    }

    /// Checks that the `ollin` command `line` is refused with the error `code`.
    pub(super) async fn check_refused(&mut self, cluster: &TestCluster, line: &str, code: &str, what: &str) -> Result<()> {
        let said = ollin(cluster, line).await?;
        let error = &said.json["error"];
        self.outcome.check(
            format!("{what} is refused with `{code}`: {}", error["message"]),
            said.code == Some(3) && error["code"] == code,
        );
        Ok(())
    }

    /// Waits until every replica's warning `not_canonical` gives this `advice`, and checks that the cluster still has one rollup.
    pub(super) async fn check_only_warns(&mut self, cluster: &TestCluster, advice: &str, what: &str) -> Result<()> {
        let mut counts = Vec::new();
        for id in 1..=3 {
            let status = cluster.wait_for_status(id, advice, |status| status["warnings"].to_string().contains(advice)).await?;
            counts.push(rollups(&status).len());
        }
        let message = cluster.wait_for_warning("not_canonical").await?;
        self.outcome.check(format!("{what} adds no rollup, and warns: {message}"), counts == [1; 3]);
        Ok(())
    }
}

pub(super) fn add_command(rollup: Address) -> String {
    format!("rollup add {rollup} --accept unheard")
}

/// Returns the addresses of the rollups in a status.
pub(super) fn rollups(status: &Value) -> Vec<Address> {
    status["rollups"].as_array().into_iter().flatten().filter_map(|rollup| rollup["address"].as_str()?.parse().ok()).collect()
}

/// Runs an `ollin` command with `--json`, at the leader if there is one.
pub(super) async fn ollin(cluster: &TestCluster, line: &str) -> Result<CommandOutput> {
    let via = cluster.status(1).await["leader"].as_u64().unwrap_or(1);
    cluster.ollin(via, &Vec::from_iter(line.split(' ').chain(["--json"]))).await
}

/// Runs an `ollin` command with the settings of `replica`, and without its admin port.
pub(super) async fn ollin_beside(replica: &ReplicaProcess, line: &str) -> Result<CommandOutput> {
    replica.ollin(&Vec::from_iter(line.split(' '))).await
}
