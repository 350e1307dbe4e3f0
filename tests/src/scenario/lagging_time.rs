//! The scenario in which the replicas' clocks, their L1 endpoint, or both are behind the true time (safety rules R7, R36 to R38).

use anyhow::{Context, Result};
use ollin_protocol::official::Family;
use serde_json::Value;

use crate::backup;
use crate::cluster::TestCluster;
use crate::drop_in::{Operator, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, keystore};
use crate::fake_clock::{FakeClock, MonotonicClock};
use crate::l1_proxy::L1ProxyMode;
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use crate::wait::until_ok;

/// The number of slots by which the time is set back.
const LAG_SLOTS: u64 = 6;
/// The folder of the signing log, inside a replica's directory.
const LOG: &str = "data/consensus";

struct LaggingTimeScenario<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    clocks: Vec<FakeClock>,
    outcome: ScenarioOutcome,
}

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut cluster = TestCluster::prepare(site, "cluster", &[attester(0)]).await?;
    cluster.set_env("OLLIN_AUTO_ADMIT", "true");
    let clocks =
        cluster.replicas.iter_mut().map(|replica| FakeClock::install(replica, MonotonicClock::Real)).collect::<Result<_>>()?;
    cluster.start().await?;
    cluster.create(Family::V5, &[attester(0)]).await?;
    let mut stage = LaggingTimeScenario { site, cluster, clocks, outcome: ScenarioOutcome::new("lagging-time", &[]) };
    stage.hosts_are_restored().await.context("a restore with the clocks")?;
    stage.clocks_are_set_back().await.context("clocks that are set back")?;
    stage.key_arrives_while_l1_lags().await.context("a new key while L1 lags")?;
    Ok(stage.outcome)
}

impl LaggingTimeScenario<'_> {
    async fn hosts_are_restored(&mut self) -> Result<()> {
        self.cluster.kill_all()?;
        let backups = [1, 2, 3].map(|id| (id, self.cluster.directory.join(format!("backup-{id}"))));
        backups.iter().try_for_each(|(id, copy)| backup::copy(&self.cluster.replica(*id).directory().join(LOG), copy))?;
        self.cluster.start().await?;
        self.site.wait_for_slot(self.site.clock.slot_now() + LAG_SLOTS).await?;
        let forgotten = self.sign_block().await?;

        for (id, copy) in &backups {
            self.cluster.power_off(*id)?;
            backup::restore(copy, &self.cluster.replica(*id).directory().join(LOG))?;
        }
        self.set_clocks_back(LAG_SLOTS)?;
        self.set_l1_back(LAG_SLOTS);
        self.cluster.start().await?;
        self.wait_until_closed(0).await?;
        // Each replica has now left an anchor, so its restart causes no closing by itself.
        self.cluster.wait_for_end_of_warning("doubtful").await?;
        self.cluster.kill_all()?;
        // The jump of the clocks would cause a closing too, and hide whether the first one is found to be too low.
        (1..=3).try_for_each(|id| self.cluster.delete_boot_record(id))?;
        self.set_clocks_back(0)?;
        self.set_l1_back(0);
        self.cluster.start().await?;
        self.wait_until_closed(forgotten + 1).await?;
        let signed = self.sign_block().await?;
        self.outcome
            .check("with corrected clocks, restarted replicas close the forgotten slot and sign again", signed > forgotten);
        Ok(())
    }

    async fn clocks_are_set_back(&mut self) -> Result<()> {
        let address = attester(1).address.to_string();
        let add = ["attester", "add", &address, "--drop-in", "--accept", "unheard"];
        self.set_clocks_back(LAG_SLOTS)?;
        self.set_l1_back(LAG_SLOTS);
        let is_set_back = |status: &Value| status["rollups"][0]["slot"].as_u64() < Some(self.site.clock.slot_now() - 2);
        for id in 1..=3 {
            self.cluster.wait_for_status(id, "the clock that was set back", is_set_back).await?;
        }
        let operator = Operator::new(&self.cluster)?;
        let error = operator.try_run(&add).await?.json["error"].take();
        self.outcome.check(format!("no floor comes from clocks and L1 that were set back: {error}"), error["code"] == "clock");

        self.set_clocks_back(0)?;
        self.set_l1_back(0);
        let being_built = self.site.clock.slot_now() + 1;
        let is_corrected = |status: &Value| status["rollups"][0]["slot"].as_u64() >= Some(being_built - 1);
        for id in 1..=3 {
            self.cluster.wait_for_status(id, "the corrected clock", is_corrected).await?;
        }
        // All clocks have jumped ahead, as they do after a restore with the memory.
        self.wait_until_closed(being_built).await?;
        self.sign_block().await?;
        let being_built = self.site.clock.slot_now() + 1;
        operator.run(&add).await?;
        let listed = operator.duty_list(self.site.rollup.address).await?.attesters;
        let floor = listed.iter().find(|key| key.address == attester(1).address).and_then(|key| Some(key.floor?.get()));
        self.outcome.check("with corrected clocks, the floor covers the slot that was being built", floor >= Some(being_built));
        Ok(())
    }

    async fn key_arrives_while_l1_lags(&mut self) -> Result<()> {
        let is_bound = |status: &Value| status["official_nodes"]["attesters"].as_array().is_some_and(|bound| bound.len() == 3);
        self.set_l1_back(LAG_SLOTS);
        let warning = self.cluster.wait_for_warning("signer_search").await?;
        let is_watching = self.cluster.status(1).await["official_nodes"]["looks_for_foreign"] == true;
        self.outcome.check(format!("the status says that the watch cannot see: {warning}"), !is_watching);
        self.cluster.write_keystore(&keystore(&[0, 2].map(attester)))?;
        let status = until_ok("the leader's verdict", async || {
            let status = self.cluster.status(self.cluster.leader().await?).await;
            let is_refused = status["warnings"].to_string().contains("because the newest L1 block is");
            (is_refused || is_bound(&status)).then_some(status).context("the key is neither admitted nor refused")
        });
        self.outcome.check("a key is not admitted while L1 lags", !is_bound(&status.await?));

        self.set_l1_back(0);
        self.cluster.wait_for_status(1, "the admission", is_bound).await?;
        self.cluster.wait_for_end_of_warning("signer_search").await
    }

    /// Has block 0 of the slot that nodes build now signed, and returns that slot.
    async fn sign_block(&self) -> Result<u64> {
        until_ok("a signed block", async || {
            let duty = TestDuty::new(&attester(0), self.site.clock.slot_now() + 1, TestDutyKind::Block(0));
            let mut node = SignerClient::new(self.cluster.access("node-1", &[1, 2, 3]), Family::V5, self.site.rollup)?;
            (node.sign(&duty).await? == SigningOutcome::Signed).then_some(duty.slot).context("the block is refused")
        })
        .await
    }

    async fn wait_until_closed(&self, slot: u64) -> Result<()> {
        for id in 1..=3 {
            self.cluster
                .wait_for_status(id, &format!("a closing of slot {slot}"), |status| status["closed"].as_u64() >= Some(slot))
                .await?;
        }
        Ok(())
    }

    fn set_clocks_back(&self, slots: u64) -> Result<()> {
        let seconds = i64::try_from(slots * self.site.clock.slot_duration)?;
        self.clocks.iter().try_for_each(|clock| clock.set_offset(-seconds))
    }

    fn set_l1_back(&self, slots: u64) {
        let blocks = slots * self.site.clock.slot_duration / self.site.clock.ethereum_slot_duration;
        self.cluster.endpoint().set(if slots == 0 { L1ProxyMode::Honest } else { L1ProxyMode::Lag(blocks) });
    }
}
