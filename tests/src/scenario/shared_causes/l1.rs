//! The causes that come from the L1 endpoints, which all replicas share.

use anyhow::Result;

use super::SharedCauseScenario;
use crate::drop_in::{TestDutyKind, attester};
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::scenario::alert_metrics::{ReplicaMode, check_alert_metrics};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

impl SharedCauseScenario<'_> {
    pub(super) async fn endpoint_is_ahead(&mut self, endpoints: &[L1Proxy; 3]) -> Result<()> {
        endpoints[0].set(L1ProxyMode::FutureTimestamps);
        let warning = self.cluster.wait_for_warning("l1_endpoint_ahead").await?;
        self.outcome.check(format!("the endpoint is named: {warning}"), warning.starts_with("endpoint 1 of"));
        self.check_all_sign("while one of three L1 endpoints is ahead").await?;
        let is_passed_over = |status: &serde_json::Value| status["l1"]["endpoints"][0]["healthy"] == false;
        self.cluster.wait_for_status(1, "an unhealthy endpoint", is_passed_over).await?;
        self.check_floor_is_refused("clock", "while an endpoint is ahead").await?;

        endpoints[2].set(L1ProxyMode::FutureTimestamps);
        self.check_metric("ollin_ports_open", "is 0 while two of three endpoints are ahead", |open| open == 0.0).await?;
        set_all(endpoints, L1ProxyMode::Honest);
        self.cluster.wait_for_end_of_warning("l1_endpoint_ahead").await?;
        self.cluster.wait_until_serving().await.map(drop)
    }

    pub(super) async fn rolling_restart_without_l1(&mut self, endpoints: &[L1Proxy; 3]) -> Result<()> {
        set_all(endpoints, L1ProxyMode::Down);
        for id in 1..=3 {
            self.cluster.restart_gracefully(id).await?;
        }
        self.cluster.wait_for_warning("l1_missing").await?;
        self.check_all_sign("after a rolling restart without L1").await?;
        let voted = self.node(1)?.sign(&self.duty(TestDutyKind::SlashingVote)).await?;
        self.outcome.check(format!("the stored contracts serve a vote: {voted:?}"), voted.refusal().is_none());
        let ready = until("readiness", STEP_TIMEOUT, || async { self.is_ready(3).await.then_some(()) }).await;
        self.outcome.check("a replica that signs with a borrowed time is ready", ready.is_ok());
        self.check_floor_is_refused("l1", "by a borrowed time").await?;

        let started_ms = self.cluster.status(1).await["replica"]["started_ms"].take();
        set_all(endpoints, L1ProxyMode::Honest);
        self.cluster.wait_for_end_of_warning("l1_missing").await?;
        let reads_l1 = |status: &serde_json::Value| status["official_nodes"]["looks_for_foreign"] == true;
        let status = self.cluster.wait_for_status(1, "the search for foreign signatures", reads_l1).await?;
        self.outcome.check("when L1 returns, a replica uses it without a restart", status["replica"]["started_ms"] == started_ms);
        Ok(())
    }

    pub(super) async fn rollup_is_replaced(&mut self, endpoints: &[L1Proxy; 3]) -> Result<()> {
        set_all(endpoints, L1ProxyMode::RollupReplaced);
        self.cluster.wait_for_warning("not_canonical").await?;
        self.check_all_sign("and warn after the registry has named another rollup").await
    }

    pub(super) async fn all_restart_without_l1(&mut self, endpoints: &[L1Proxy; 3]) -> Result<()> {
        set_all(endpoints, L1ProxyMode::Down);
        (1..=3).try_for_each(|id| self.cluster.replica_mut(id).kill())?;
        self.cluster.start().await?;
        check_alert_metrics(self.cluster.replica(1), ReplicaMode::Signing, &mut self.outcome).await?;
        self.cluster.leader().await?;
        let warning = self.cluster.wait_for_warning("l1_missing").await?;
        self.check_metric("ollin_ports_open", "is 0 while no replica has a verified time", |open| open == 0.0).await?;
        let is_ready = self.is_ready(1).await;
        self.outcome.check(format!("such a replica is not ready: {warning}"), !is_ready && warning.contains("cannot sign"));
        set_all(endpoints, L1ProxyMode::Honest);
        self.check_all_sign("once L1 has answered").await
    }

    /// Makes replica 1 lead with a borrowed time while the others lack one endpoint, so that no replica is fitter than another.
    /// It must hand over once slots have to be closed.
    pub(super) async fn leader_cannot_close_slots(&mut self, endpoints: &[L1Proxy; 3]) -> Result<()> {
        endpoints[0].set(L1ProxyMode::Down);
        self.cluster.replica_mut(1).set_env("ETHEREUM_HOSTS", endpoints[0].url());
        self.cluster.restart_gracefully(1).await?;
        self.cluster.wait_for_warning("l1_endpoint").await?;
        self.cluster.make_leader(1).await?;
        self.cluster.power_off(2)?;
        self.cluster.start().await?;
        self.check_all_sign("after a power cut under a leader that had only a borrowed time").await
    }

    /// Checks that the leader refuses, with the error `code`, to add an attester, which needs a floor.
    async fn check_floor_is_refused(&mut self, code: &str, when: &str) -> Result<()> {
        let add = ["attester", "add", &attester(1).address.to_string(), "--drop-in", "--accept", "unheard", "--json"];
        let said = self.cluster.ollin(self.cluster.leader().await?, &add).await?;
        self.outcome
            .check(format!("no floor is set {when}: {}", said.json["error"]["message"]), said.json["error"]["code"] == code);
        Ok(())
    }
}

fn set_all(endpoints: &[L1Proxy], mode: L1ProxyMode) {
    endpoints.iter().for_each(|endpoint| endpoint.set(mode));
}
