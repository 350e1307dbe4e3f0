//! A cluster with automatic admission and two rollups. The second rollup is the one with validators and checkpoints.

use alloy::primitives::Address;
use anyhow::{Context, Result};
use ollin_dev_l1::{DevAccount, NextRollup};
use ollin_protocol::official::Family;
use ollin_schema::view::DutyList;
use serde_json::Value;

use crate::cluster::{CommandOutput, TestCluster};
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, attesters};
use crate::test_chain::TestChain;

pub(super) struct KeysFixture<'a> {
    pub(super) site: &'a TestChain,
    pub(super) cluster: TestCluster,
    /// The 1,500 keys for the replicas' keystore. The cluster starts with the first thousand.
    pub(super) keys: Vec<DevAccount>,
}

impl<'a> KeysFixture<'a> {
    pub(super) async fn start(site: &'a TestChain) -> Result<Self> {
        let first = site.deploy_rollup(NextRollup::default()).await?;
        site.imitate_later_release().await?;
        let keys = attesters(0..1_500);
        let mut cluster = TestCluster::prepare(site, "cluster", &keys[..1_000]).await?;
        cluster.set_env("ROLLUP_CONTRACT_ADDRESS", &first.address().to_string());
        cluster.set_env("OLLIN_AUTO_ADMIT", "true");
        cluster.start().await?;
        cluster.create(Family::V5, &keys[..1_000]).await?;
        let stage = Self { site, cluster, keys };
        let add = format!("rollup add {} --accept unheard", site.rollup.address);
        let added = stage.ollin(&add).await?.ensure_success()?;
        site.wait_for_slot(added.json["floor"].as_u64().context("the rollup has no floor")?).await?;
        Ok(stage)
    }

    /// Runs a command with `--json` at a follower, which forwards it to the leader.
    pub(super) async fn ollin(&self, line: &str) -> Result<CommandOutput> {
        let words: Vec<_> = line.split(' ').chain(["--json"]).collect();
        self.cluster.ollin(self.cluster.leader().await? % 3 + 1, &words).await
    }

    pub(super) async fn leader_status(&self) -> Result<Value> {
        Ok(self.cluster.status(self.cluster.leader().await?).await)
    }

    /// Returns the second rollup's floor for an attester that was added later, or `None` if it is not bound.
    pub(super) async fn floor(&self, attester: Address) -> Result<Option<u64>> {
        let listed = self.ollin(&format!("duties list --rollup {}", self.site.rollup.address)).await?.ensure_success()?;
        let list: DutyList = serde_json::from_value(listed.json)?;
        Ok(list.attesters.iter().find(|known| known.address == attester).and_then(|known| Some(known.floor?.get())))
    }

    /// Returns a node of the second rollup that signs through the signer port.
    pub(super) fn node(&self) -> Result<SignerClient> {
        SignerClient::new(self.cluster.access("node-1", &[1, 2, 3]), Family::V5, self.site.rollup)
    }

    /// Returns the attestation for the slot that nodes build now.
    pub(super) fn attestation(&self, key: &DevAccount) -> TestDuty {
        TestDuty::new(key, self.site.clock.slot_now() + 1, TestDutyKind::Attestation)
    }

    /// Signs a duty as a node that holds the key itself.
    pub(super) async fn sign_with_own_key(&self, duty: &TestDuty) -> Result<SigningOutcome> {
        let mut access = self.cluster.access("node-2", &[2, 3, 1]);
        access.signer_port = None;
        SignerClient::new(access, Family::V5, self.site.rollup)?.sign(duty).await
    }
}

pub(super) fn addresses(keys: &[DevAccount]) -> String {
    keys.iter().map(|key| key.address.to_string()).collect::<Vec<_>>().join(",")
}
