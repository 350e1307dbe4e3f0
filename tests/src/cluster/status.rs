//! Waits for conditions in the replicas' status.

use std::time::Duration;

use alloy::primitives::Address;
use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use ollin_schema::view::{ClusterStatus, DutyState, FitnessClass};
use serde_json::Value;

use super::TestCluster;
use crate::clock::now_ms;
use crate::replica::ReplicaProcess;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::{WaitTimeout, until, until_ok};

/// The age up to which a report on a replica's fitness is current. The replicas exchange one every second.
const MAX_REPORT_AGE_MS: u64 = 1_500;

impl TestCluster {
    /// Returns the id of a replica that reports itself as the active leader, ignoring the replica `except`.
    pub async fn active_except(&self, except: Option<u64>) -> Option<u64> {
        for replica in self.replicas.iter().filter(|replica| Some(replica.id()) != except && replica.child().is_some()) {
            if replica.status().await.is_some_and(|status| status.replica.duty_state == DutyState::Active) {
                return Some(replica.id());
            }
        }
        None
    }

    /// Waits until a replica other than `except` is the active leader. Returns its id and the time at which this was seen, in
    /// milliseconds since the Unix epoch.
    pub async fn wait_for_leader(&self, except: Option<u64>, max_wait: Duration) -> Result<(u64, u64)> {
        let id = until("an active leader", max_wait, || self.active_except(except))
            .await
            .map_err(|fault| self.with_log_tails(fault))?;
        Ok((id, now_ms()))
    }

    /// Waits until all replicas are running, there is an active leader, and the followers have caught up with it. Returns the
    /// leader's id.
    pub async fn wait_until_settled(&mut self, max_wait: Duration) -> Result<u64> {
        self.replicas.iter_mut().try_for_each(ReplicaProcess::ensure_running)?;
        let (leader, _) = self.wait_for_leader(None, max_wait).await?;
        for replica in &self.replicas {
            self.wait_until_caught_up(replica.id(), max_wait).await?;
        }
        Ok(leader)
    }

    /// Waits until replica `id` knows an active leader and has applied everything that the leader has committed.
    pub async fn wait_until_caught_up(&self, id: u64, max_wait: Duration) -> Result<()> {
        let look = || async {
            let own = self.find_replica(id)?.status().await?;
            let leader = self.find_replica(own.leader?.get())?.status().await?;
            let active = leader.replica.duty_state == DutyState::Active;
            (active && own.log.applied? >= leader.log.committed?).then_some(())
        };
        until(format!("replica {id} caught up"), max_wait, look).await.map_err(|fault| self.with_log_tails(fault))
    }

    /// Waits until replica `id` has halted or exited with a message that contains `words`, and returns that message.
    pub async fn wait_for_halt(&mut self, id: u64, words: &str, max_wait: Duration) -> Result<String> {
        let replica = self.replica_mut(id);
        let admin = replica.admin().clone();
        let look = || {
            let last_words = (!replica.alive()).then(|| replica.log_tail(4));
            let admin = admin.clone();
            async move {
                let halted = || async { admin.get::<ClusterStatus>("/cluster/status").await.ok()?.halted };
                let said = match last_words {
                    Some(said) => Some(said),
                    None => halted().await,
                };
                said.filter(|said| said.contains(words))
            }
        };
        let said = until(format!("replica {id} to take no part or to end, and to name '{words}'"), max_wait, look).await;
        said.map_err(|fault| self.with_log_tails(fault))
    }

    /// Waits until a replica is the active leader, and returns its id.
    pub async fn leader(&self) -> Result<u64> {
        Ok(self.wait_for_leader(None, STEP_TIMEOUT).await?.0)
    }

    /// Waits until replica `id` is the active leader.
    pub async fn wait_until_leading(&self, id: u64) -> Result<()> {
        let leads = || async { self.replica(id).status().await.filter(|status| status.replica.duty_state == DutyState::Active) };
        until(format!("replica {id} as the leader"), STEP_TIMEOUT, leads)
            .await
            .map(drop)
            .map_err(|fault| self.with_log_tails(fault))
    }

    /// Waits until the statuses of replica `id` and of the leader both show that the replica may lead. Returns the leader's id.
    pub async fn wait_until_able_to_lead(&self, id: u64) -> Result<u64> {
        self.wait_for_fitness(id, FitnessClass::Degraded).await
    }

    /// Waits until the statuses of replica `id` and of the leader both rate the replica as `least` or better, or until it leads.
    /// Returns the leader's id.
    pub async fn wait_for_fitness(&self, id: u64, least: FitnessClass) -> Result<u64> {
        let shows_class = async |at: u64| {
            let reports = self.replica(at).status().await?.leadership.replicas;
            let report = reports.into_iter().find(|report| report.id.get() == id)?;
            let is_recent = at == id || report.age_ms.is_some_and(|age_ms| age_ms < MAX_REPORT_AGE_MS);
            (is_recent && report.class >= Some(least)).then_some(())
        };
        self.wait_until_caught_up(id, STEP_TIMEOUT).await?;
        let look = || async {
            let leader = self.active_except(None).await?;
            (leader == id || shows_class(id).await.and(shows_class(leader).await).is_some()).then_some(leader)
        };
        let what = format!("a rating of replica {id} as {least:?} or better");
        until(what, STEP_TIMEOUT, look).await.map_err(|fault| self.with_log_tails(fault))
    }

    /// Waits until the leader's status rates every replica as fit, itself included. The error has the ratings with their reasons.
    pub async fn wait_until_all_fit(&self) -> Result<()> {
        until_ok("a rating of all replicas as fit", async || {
            let leader = self.active_except(None).await.context("no replica leads")?;
            let reports = self.replica(leader).status().await.context("the leader has no status")?.leadership.replicas;
            let is_fit = |id| reports.iter().any(|report| report.id.get() == id && report.class == Some(FitnessClass::Fit));
            ensure!(self.ids().into_iter().all(is_fit), "replica {leader} reports {}", serde_json::to_string(&reports)?);
            Ok(())
        })
        .await
    }

    /// Waits until each replica's status shows the rules that every member supports, which `ollin cluster upgrade` needs. All
    /// replicas must be running.
    pub async fn wait_until_rules_are_known(&self) -> Result<()> {
        for id in self.ids() {
            let own = self.wait_for_status(id, "its rules", |status| status["rules"]["supported"].is_array()).await?;
            let is_current = |member: &Value| member["id"] == id && member["rules"] == own["rules"]["supported"];
            let knows = |status: &Value| status["members"].as_array().is_some_and(|members| members.iter().any(is_current));
            for other in self.others(id) {
                self.wait_for_status(other, &format!("the rules of replica {id}"), knows).await?;
            }
        }
        Ok(())
    }

    /// Waits until every replica's status shows a block of L1. A replica that has started without L1 refuses most commands. All
    /// replicas must be running, and none may be a witness.
    pub async fn wait_for_l1(&self) -> Result<()> {
        for id in self.ids() {
            self.wait_for_status(id, "an answer from L1", |status| status["l1"]["head"].is_u64()).await?;
        }
        Ok(())
    }

    /// Returns the cluster's attesters, once a replica's status shows them.
    pub async fn attesters(&self) -> Result<Vec<Address>> {
        let look = || async {
            let statuses = join_all(self.replicas.iter().map(ReplicaProcess::status)).await;
            statuses.into_iter().flatten().map(|status| status.attesters).find(|attesters| !attesters.is_empty())
        };
        until("the cluster's attesters", STEP_TIMEOUT, look).await.map_err(|fault| self.with_log_tails(fault))
    }

    /// Waits until all replicas have opened their ports for official nodes, and returns the leader's id.
    pub async fn wait_until_serving(&mut self) -> Result<u64> {
        for id in self.ids() {
            self.wait_for_status_while_running(id, "open ports", |status| status["official_nodes"]["ports_open"] == true).await?;
        }
        self.leader().await
    }

    /// Returns a replica's `/cluster/status`, or null if the replica does not respond.
    pub async fn status(&self, id: u64) -> Value {
        self.replica(id).admin().get("/cluster/status").await.unwrap_or_default()
    }

    /// Waits until a replica's status satisfies `holds`, and returns that status. `what` describes the condition in the timeout
    /// error.
    pub async fn wait_for_status(&self, id: u64, what: &str, holds: impl Fn(&Value) -> bool) -> Result<Value> {
        let shown =
            until(format!("{what} at replica {id}"), STEP_TIMEOUT, || async { Some(self.status(id).await).filter(&holds) });
        shown.await.with_context(|| self.replica(id).log_tail(8))
    }

    /// Waits until every replica shows the warning `code`, and returns the last replica's message.
    pub async fn wait_for_warning(&self, code: &str) -> Result<String> {
        let mut message = None;
        for id in self.ids() {
            message = warning(&self.wait_for_status(id, code, |status| warning(status, code).is_some()).await?, code);
        }
        message.context("the warning has no message")
    }

    /// Waits until no replica shows the warning `code`.
    pub async fn wait_for_end_of_warning(&self, code: &str) -> Result<()> {
        let what = format!("the end of {code}");
        for id in self.ids() {
            self.wait_for_status(id, &what, |status| status.is_object() && warning(status, code).is_none()).await?;
        }
        Ok(())
    }

    /// Waits like [`Self::wait_for_status`], but fails at once if the replica has ended.
    pub(super) async fn wait_for_status_while_running(
        &mut self,
        id: u64,
        what: &str,
        holds: impl Fn(&Value) -> bool,
    ) -> Result<()> {
        let (replica, holds) = (self.replica_mut(id), &holds);
        let admin = &replica.admin().clone();
        let look = || {
            let runs = replica.alive();
            async move { if runs { admin.get("/cluster/status").await.ok().filter(holds).map(|_| true) } else { Some(false) } }
        };
        let shown = until(what, STEP_TIMEOUT, look).await;
        ensure!(matches!(shown, Ok(true)), "replica {id} does not show {what}:\n{}", replica.log_tail(10));
        Ok(())
    }

    pub(crate) fn with_log_tails(&self, fault: WaitTimeout) -> anyhow::Error {
        anyhow::Error::new(fault).context(self.log_tails(6))
    }
}

/// Returns the message of the warning `code` in a status.
fn warning(status: &Value, code: &str) -> Option<String> {
    Some(status["warnings"].as_array()?.iter().find(|warning| warning["code"] == code)?["message"].as_str()?.to_owned())
}
