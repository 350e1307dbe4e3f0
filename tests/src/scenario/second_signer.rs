//! The scenario in which a second client tries to sign beside the node that builds a slot, or without being a node at all.

use anyhow::{Context, Result};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::json;

use crate::cluster::TestCluster;
use crate::drop_in::{
    CompanionProcess, NodeAccess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, new_lock_token,
};
use crate::report::ScenarioOutcome;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

struct SecondSignerScenario<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    outcome: ScenarioOutcome,
}

pub(super) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let attesters = [0, 1, 2, 3].map(attester);
    let mut cluster = TestCluster::prepare(site, "cluster", &attesters).await?;
    cluster.start().await?;
    site.wait_for_slot(cluster.create(Family::V5, &attesters).await?).await?;
    let mut stage = SecondSignerScenario { site, cluster, outcome: ScenarioOutcome::new("second-signer", &[]) };
    stage.signer_url_is_logged(&attesters[0]).await.context("the signer's URL")?;
    stage.blocks_without_end(&attesters[1]).await.context("blocks without end")?;
    stage.node_states_another_id(&attesters[2]).await.context("another node's id")?;
    stage.all_secrets_are_commented_out(&attesters[3]).await.context("revoking all secrets")?;
    Ok(stage.outcome)
}

impl SecondSignerScenario<'_> {
    fn client(&self, access: NodeAccess) -> Result<SignerClient> {
        SignerClient::new(access, Family::V5, self.site.rollup)
    }

    /// Returns the slot that official nodes of version 5 build now.
    fn slot(&self) -> u64 {
        self.site.clock.slot_now() + 1
    }

    async fn signer_url_is_logged(&mut self, key: &DevAccount) -> Result<()> {
        let direct = self.cluster.access("node-3", &[1, 2, 3]);
        let companion = CompanionProcess::start(&direct, &self.site.directory.join("companion")).await?;
        for (place, access) in [("a replica", &direct), ("a companion", &companion.access)] {
            let mut node = self.client(access.clone())?;
            node.signer_path = access.signer_token();
            let signed = node.sign(&TestDuty::new(key, self.slot(), TestDutyKind::Attestation)).await?;
            self.outcome
                .check(format!("a node signs at {place} with its token in the signer's URL"), signed == SigningOutcome::Signed);
            let mut reader = self.client(NodeAccess { secret: access.signer_token(), ..access.clone() })?;
            let is_refused = reader.start().await.is_err_and(|error| format!("{error:#}").contains("wrong user or password"));
            self.outcome.check(format!("the token is not a database password at {place}"), is_refused);
        }
        let advice = self.cluster.status(2).await["official_nodes"]["advice"].take();
        self.outcome.check(format!("a new cluster whose nodes use tokens needs no advice: {advice}"), advice == json!([]));

        self.client(companion.access.clone())?.call("eth_accounts", json!([])).await?;
        self.cluster
            .wait_for_status(2, "advice", |status| status["official_nodes"]["advice"][0]["code"] == "secret_in_url")
            .await?;
        let report = self.cluster.replica(2).ollin(&["doctor", "--node"]).await?.text;
        self.outcome
            .check("the secret still works in the URL, and the doctor advises against it", report.contains("signer token"));
        Ok(())
    }

    async fn blocks_without_end(&mut self, key: &DevAccount) -> Result<()> {
        let (mut node, slot) = (self.client(self.cluster.access("node-1", &[2]))?, self.slot());
        for (index, is_allowed) in [(0, true), (71, true), (72, false), (999, false), (u16::MAX, false)] {
            let outcome = node.sign(&TestDuty::new(key, slot, TestDutyKind::Block(index))).await?;
            let is_refused = outcome.refusal().is_some_and(|reason| reason.contains("at most 72 blocks"));
            self.outcome.check(
                format!("block {index}: {outcome:?}"),
                if is_allowed { outcome == SigningOutcome::Signed } else { is_refused },
            );
        }
        Ok(())
    }

    async fn node_states_another_id(&mut self, key: &DevAccount) -> Result<()> {
        let mut builder = self.client(self.cluster.access("node-2", &[1]))?;
        let mut other = self.client(self.cluster.access("node-3", &[3]))?;
        (builder.node_id, other.node_id) = ("frankfurt".to_owned(), "frankfurt".to_owned());
        let (slot, token) = (self.slot(), new_lock_token());
        let [first, second, checkpoint] =
            [TestDutyKind::Block(0), TestDutyKind::Block(1), TestDutyKind::Checkpoint].map(|kind| TestDuty::new(key, slot, kind));
        builder.insert(&first, &token).await?;
        let is_kept = other.delete(&first, &token).await? == "DELETE 0" && other.insert(&first, &token).await?["is_new"] == "f";
        self.outcome.check("the builder's lock token lets another login neither give block 0 back nor repeat its claim", is_kept);
        builder.finish(&first, &token).await?;
        for duty in [&second, &checkpoint] {
            let outcome = other.sign(duty).await?;
            let is_refused = outcome.refusal().is_some_and(|reason| reason.contains("logged in as node-2"));
            self.outcome.check(format!("another login with the builder's id is refused: {outcome:?}"), is_refused);
        }
        self.outcome.check("the builder finishes its slot", builder.sign(&checkpoint).await? == SigningOutcome::Signed);

        let mut sharing = self.client(self.cluster.access("node-2", &[2]))?;
        sharing.sign(&first).await?;
        let warns = |status: &serde_json::Value| status["warnings"].to_string().contains("both log in as node-2");
        let warned = self.cluster.wait_for_status(2, "shared_login", warns).await;
        self.outcome.check("two ids with one login cause a warning, although the nodes use different replicas", warned.is_ok());
        Ok(())
    }

    async fn all_secrets_are_commented_out(&mut self, key: &DevAccount) -> Result<()> {
        let (path, access) = (self.cluster.directory.join("secrets"), self.cluster.access("node-1", &[1]));
        let (listed, mut connected) = (std::fs::read_to_string(&path)?, self.client(access.clone())?);
        connected.start().await?;
        std::fs::write(&path, listed.replace("node-", "# node-"))?;
        self.cluster.wait_for_warning("secrets_revoked").await?;
        let is_refused = connected.start().await.is_err() && connected.call("eth_accounts", json!([])).await.is_err();
        self.outcome.check("with every line commented out, open connections and the signer port refuse the secret", is_refused);
        self.cluster.restart_gracefully(1).await?;
        self.outcome.check("a replica restarts with that file, and refuses a new login", connected.start().await.is_err());
        std::fs::write(&path, listed)?;
        let signs = || async {
            self.client(access.clone()).ok()?.sign(&TestDuty::new(key, self.slot(), TestDutyKind::Attestation)).await.ok()
        };
        let signed = until("the restored secret", STEP_TIMEOUT, signs).await?;
        self.outcome.check("the secret works again when its line is restored", signed == SigningOutcome::Signed);
        Ok(())
    }
}
