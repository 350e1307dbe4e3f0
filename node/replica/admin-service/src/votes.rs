//! The admin commands that change the cluster's vote policy and list slashable offences.

use std::time::Duration;

use ollin_consensus::VotePolicy;
use ollin_schema::{CommandRefused, OffenceRounds, RefusalCode, SlashOffence, VotePolicyChange};
use ollin_votes::Votes;

use crate::context::AdminContext;
use crate::refusal::{code, from_log_error, refused};

/// The time allowed for checking the offences against L1. Other admin commands wait meanwhile.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

impl AdminContext {
    pub(crate) async fn set_vote_policy(&self, change: VotePolicyChange) -> Result<(), CommandRefused> {
        self.votes()?;
        let VotePolicyChange { governance_payload, slash_always, slash_never } = change;
        let set = self.log.set_vote_policy(VotePolicy { governance_payload, slash_always, slash_never }).await;
        set.map_err(|error| from_log_error(&error, code::of_vote_policy, "the policy may have been changed, call again"))?;
        tracing::info!("the cluster's vote policy is changed");
        Ok(())
    }

    pub(crate) async fn list_offences(&self, rounds: OffenceRounds) -> Result<Vec<SlashOffence>, CommandRefused> {
        let listed = tokio::time::timeout(LIST_TIMEOUT, self.votes()?.offences(rounds)).await;
        let listed =
            listed.map_err(|_| refused(RefusalCode::L1, format!("L1 has not answered within {} s", LIST_TIMEOUT.as_secs())))?;
        listed.map_err(|error| refused(RefusalCode::L1, format!("the offences cannot be listed: {error}")))
    }

    fn votes(&self) -> Result<&Votes, CommandRefused> {
        let message = "this replica builds no blocks and casts no votes: ask a replica with --sequencer, or your official nodes";
        self.votes.as_ref().ok_or_else(|| refused(RefusalCode::NoVotes, message.to_owned()))
    }
}
