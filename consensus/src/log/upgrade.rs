//! The execution of a rules version upgrade (safety rule R13). [`crate::rules::upgrade`] decides whether the upgrade is allowed.

use std::time::Duration;

use super::{CreateError, SigningLog};
use crate::membership::rule::Situation;
use crate::outcome::{LogError, UpgradeError};
use crate::rules::upgrade::{FRESH_MS, Plan, Standing, plan};
use crate::rules::{RulesVersion, UpgradeRefusal, Upgraded};
use crate::transport::{Order, Request, Response};
use crate::{runtime, submission};

/// The timeout for committing the `Upgrade` command.
const DEADLINE: Duration = Duration::from_secs(15);
/// The timeout for the leader's response to a forwarded upgrade request.
const PASSED_ON: Duration = Duration::from_secs(20);
/// The interval between checks of whether all members have reported the rules versions that they support.
const POLL: Duration = Duration::from_millis(50);

impl SigningLog {
    /// Returns the rules version in this replica's applied state.
    pub fn rules(&self) -> RulesVersion {
        self.inner.state.read().rules()
    }

    /// Raises the rules version by one, if every member supports the next version. A follower forwards the request to the leader.
    /// If the cluster is not created yet, this first makes the replicas of `cluster.json` its members, and leaves it sealed.
    ///
    /// # Errors
    /// [`UpgradeError`]. After [`LogError::Unknown`] the version may have been raised. Retrying is safe.
    pub async fn upgrade(&self) -> Result<Upgraded, UpgradeError> {
        if self.inner.shared.chain.read().last_position().is_none() {
            self.assemble_for_upgrade().await.map_err(|error| UpgradeRefusal::NoMembers { reason: error.to_string() })?;
        }
        match self.queue(|answer| Order::Upgrade { answer }, UpgradeRefusal::UnderWay).await {
            Err(LogError::NotLeader { .. }) => {}
            answer => return answer,
        }
        let read = |response| if let Response::Upgrade(answer) = response { Some(answer) } else { None };
        self.pass_on(Request::Upgrade, PASSED_ON, read, Some(UpgradeRefusal::FromWitness { replica: self.replica() })).await
    }

    /// Initializes the members of a cluster that is not created yet, and waits briefly for them to report their supported rules
    /// versions. Replicas that have just started have not exchanged these reports yet.
    async fn assemble_for_upgrade(&self) -> Result<(), CreateError> {
        self.assemble(runtime::now() + DEADLINE).await?;
        let started = runtime::now();
        let is_early = || matches!(plan(&self.standing()), Err(UpgradeRefusal::Unheard { .. } | UpgradeRefusal::UnderWay));
        while is_early() && runtime::elapsed_ms(started) < FRESH_MS {
            runtime::sleep(POLL).await;
        }
        Ok(())
    }

    /// Executes an upgrade request on the leader. It runs on the same queue as membership changes and Raft id assignments, so it
    /// never overlaps with them.
    pub(super) async fn raise_rules(&self) -> Result<Upgraded, UpgradeError> {
        let started = runtime::now();
        if self.inner.role.borrow().active_term().is_none() {
            return Err(self.inner.writer.not_leader());
        }
        let version = match plan(&self.standing())? {
            Plan::Newest => return Ok(Upgraded { version: self.rules(), already: true }),
            Plan::Raise(version) => version,
        };
        let found = self.inner.writer.submit(submission::upgrade(version), started + DEADLINE).await?;
        if found < version {
            return Err(LogError::unknown(started));
        }
        tracing::info!(%version, "the version of the rules is raised");
        Ok(Upgraded { version: found, already: false })
    }

    fn standing(&self) -> Standing {
        let (Situation { configurations, members, committed, leader, .. }, _) = self.situation();
        let members = members
            .into_iter()
            .map(|(id, member)| (id, (member.name, self.inner.shared.program(id).map(|program| program.rules))))
            .collect();
        Standing { settled: committed && configurations.len() == 1, version: self.rules(), leader, members }
    }
}
