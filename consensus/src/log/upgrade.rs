//! The execution of a rules version upgrade (safety rule R13). [`crate::primitives::rules::upgrade`] decides whether the upgrade
//! is allowed.

use std::time::Duration;

use super::{CreateError, SigningLog};
use crate::log_error::{LogError, UpgradeError};
use crate::membership::rule::MembershipContext;
use crate::primitives::rules::upgrade::{MAX_REPORT_AGE_MS, UpgradeContext, UpgradePlan, plan};
use crate::primitives::rules::{RulesVersion, UpgradeRefusal, Upgraded};
use crate::runtime;
use crate::state::submission;
use crate::transport::{ForwardedRequest, FrameRequest, FrameResponse};

/// The timeout for committing the log entry that raises the rules version.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for the leader's response to a forwarded upgrade request.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between checks of whether all members have reported the rules versions that they support.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl SigningLog {
    pub fn rules(&self) -> RulesVersion {
        self.inner.state.read().rules()
    }

    /// Raises the rules version by one, if every member supports the next version. A follower forwards the request to the leader.
    /// If the cluster is not created yet, this first makes the replicas of `cluster.json` its members, and leaves it sealed.
    ///
    /// # Errors
    /// [`UpgradeError`]. After [`LogError::Unknown`] the version may have been raised. Retrying is safe.
    pub async fn upgrade(&self) -> Result<Upgraded, UpgradeError> {
        self.initialize_for_upgrade().await.map_err(|error| UpgradeRefusal::NoMembers { reason: error.to_string() })?;
        match self.queue(|answer| ForwardedRequest::Upgrade { answer }, UpgradeRefusal::UnderWay).await {
            Err(LogError::NotLeader { .. }) => {}
            answer => return answer,
        }
        let read = |response| if let FrameResponse::Upgrade(answer) = response { Some(answer) } else { None };
        self.forward_to_leader(
            FrameRequest::Upgrade,
            FORWARD_TIMEOUT,
            read,
            Some(UpgradeRefusal::FromWitness { replica: self.replica() }),
        )
        .await
    }

    /// Makes the checks of [`Self::upgrade`] with this replica's knowledge, and changes nothing. While the log is empty, it only
    /// checks that all replicas of `cluster.json` answer, and that none has a log.
    ///
    /// # Errors
    /// The refusal that the upgrade would get.
    pub async fn check_upgrade(&self) -> Result<(), UpgradeRefusal> {
        if self.inner.shared.chain.read().last_position().is_some() {
            return plan(&self.upgrade_context()).map(drop);
        }
        self.require_fresh_members().await.map_err(|error| UpgradeRefusal::NoMembers { reason: error.to_string() })
    }

    /// Initializes the members of a cluster that is not created yet, and waits briefly for them to report their supported rules
    /// versions. Replicas that have just started have not exchanged these reports yet. Does nothing unless the log is empty.
    ///
    /// # Errors
    /// [`CreateError`], for example if a replica of `cluster.json` cannot be reached.
    pub async fn initialize_for_upgrade(&self) -> Result<(), CreateError> {
        if self.inner.shared.chain.read().last_position().is_some() {
            return Ok(());
        }
        self.initialize_members(runtime::now() + self.pace().stretch(COMMIT_TIMEOUT)).await?;
        let started = runtime::now();
        let is_early = || matches!(plan(&self.upgrade_context()), Err(UpgradeRefusal::Unheard { .. } | UpgradeRefusal::UnderWay));
        while is_early() && runtime::elapsed_ms(started) < MAX_REPORT_AGE_MS {
            runtime::sleep(POLL_INTERVAL).await;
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
        let version = match plan(&self.upgrade_context())? {
            UpgradePlan::Newest => return Ok(Upgraded { version: self.rules(), already: true }),
            UpgradePlan::Raise(version) => version,
        };
        let found = self.inner.writer.submit(submission::upgrade(version), started + COMMIT_TIMEOUT).await?;
        if found < version {
            return Err(LogError::unknown(started));
        }
        tracing::info!(%version, "the version of the rules is raised");
        Ok(Upgraded { version: found, already: false })
    }

    fn upgrade_context(&self) -> UpgradeContext {
        let (MembershipContext { configurations, members, committed, leader, .. }, _) = self.membership_context();
        let members = members
            .into_iter()
            .map(|(id, member)| (id, (member.name, self.inner.shared.program(id).map(|program| program.rules))))
            .collect();
        UpgradeContext { settled: committed && configurations.len() == 1, version: self.rules(), leader, members }
    }
}
