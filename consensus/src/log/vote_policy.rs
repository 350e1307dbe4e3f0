//! The methods of `SigningLog` that read and change the cluster's vote policy.

use std::time::Duration;

use super::SigningLog;
use crate::log_error::LogError;
use crate::runtime;
use crate::state::submission;
use crate::state::votes::{VotePolicy, VotePolicyRefusal};
use crate::transport::{FrameRequest, FrameResponse};

/// The timeout for committing a change of the vote policy.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the leader's response when a follower forwards a change.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(8);
/// The time for which a follower waits to apply a change that the leader has committed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

impl SigningLog {
    /// Returns the vote policy in this replica's applied state.
    pub fn vote_policy(&self) -> VotePolicy {
        self.inner.state.read().vote_policy().clone()
    }

    /// Writes the fields that are set in `change` to the vote policy of all replicas. A follower forwards the request to the
    /// leader.
    ///
    /// # Errors
    /// [`LogError`]. After [`LogError::Unknown`] the policy may have been changed. Retrying is safe.
    pub async fn set_vote_policy(&self, change: VotePolicy) -> Result<(), LogError<VotePolicyRefusal>> {
        match self.submit_vote_policy(change.clone()).await {
            Err(LogError::NotLeader { .. }) => {}
            answer => return answer,
        }
        let read = |response| if let FrameResponse::VotePolicy(answer) = response { Some(answer) } else { None };
        self.forward_to_leader(FrameRequest::VotePolicy(change.clone()), FORWARD_TIMEOUT, read, None).await?;
        // Wait until this replica shows the change, so that the caller can read it back. The change is committed even if this
        // replica lags for longer, or if another change has already replaced it.
        let is_applied = |policy: VotePolicy| change.clone().or(&policy) == policy;
        let mut applied = self.applied();
        let catch_up = async { while !is_applied(self.vote_policy()) && applied.changed().await.is_ok() {} };
        if runtime::timeout(self.pace().extend(APPLY_TIMEOUT), catch_up).await.is_err() {
            tracing::debug!("the vote policy is committed, but this replica does not show it yet");
        }
        Ok(())
    }

    /// Submits a change of the vote policy to the log if this replica is the leader. The change is checked first, so that an
    /// oversized one takes no room in the log.
    pub(super) async fn submit_vote_policy(&self, change: VotePolicy) -> Result<(), LogError<VotePolicyRefusal>> {
        change.check(self.rules())?;
        Ok(self
            .inner
            .writer
            .submit(submission::vote_policy(change), runtime::now() + self.pace().extend(COMMIT_TIMEOUT))
            .await??)
    }
}
