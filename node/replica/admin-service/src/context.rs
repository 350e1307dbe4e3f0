//! The parts of the replica that admin commands use, and the queries that several commands share.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_config::is_public_chain;
use ollin_consensus::{Binding, SetupPhase, SigningLog, Usage};
use ollin_drop_in::{PortActivity, PortsConfig};
use ollin_duty_monitor::missed::MissedFeed;
use ollin_gossip::Gossip;
use ollin_leader_policy::ChainHandles;
use ollin_protocol::units::{SigningRoot, Slot};
use ollin_schema::view::ClusterStatus;
use ollin_schema::{AcceptedRisk, CommandRefused, RefusalCode};
use ollin_votes::Votes;
use tokio::sync::watch;

use crate::refusal::{from_command_error, refused};

/// The time that a quorum gets to confirm that this replica leads.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

/// The handles to the running replica that admin commands need.
#[derive(Clone)]
pub struct AdminContext {
    pub log: SigningLog,
    /// The handles to L1 and the keystore. `None` on a witness without L1 settings, and if L1 has not been reachable since the
    /// start.
    pub chain: Option<ChainHandles>,
    /// The latest status, whose diagnosis explains a refusal during an outage.
    pub status: watch::Receiver<ClusterStatus>,
    pub missed: MissedFeed,
    pub ports: Option<PortsConfig>,
    /// The requests of official nodes, or `None` if this replica has no port for them.
    pub activity: Option<PortActivity>,
    /// The gossip handle, or `None` if p2p is off.
    pub gossip: Option<Gossip>,
    /// The handle to the votes. `None` unless this replica builds blocks.
    pub votes: Option<Votes>,
}

impl AdminContext {
    pub(crate) fn chain(&self) -> Result<&ChainHandles, CommandRefused> {
        let message = if self.chain.as_ref().is_some_and(|chain| chain.is_witness) {
            "this replica is a witness and holds no keys: ask another one"
        } else {
            "this replica is a witness, or L1 has not answered since its start: wait until `ollin status` shows L1's head, or ask \
             another replica"
        };
        self.chain.as_ref().filter(|chain| !chain.is_witness).ok_or_else(|| refused(RefusalCode::Witness, message.to_owned()))
    }

    /// Returns the slot and signing root of the latest attestation seen in gossip for each key in the keystore.
    pub(crate) fn gossiped_attestations(&self) -> BTreeMap<Address, (Slot, SigningRoot)> {
        self.gossip.as_ref().map(Gossip::observed_attestations).unwrap_or_default()
    }

    /// Returns a binding of `attesters` to the chain and rollup that this replica reads.
    pub(crate) fn binding(&self, attesters: impl IntoIterator<Item = (Address, Usage)>) -> Result<Binding, CommandRefused> {
        let rollup = self.chain()?.rollup.rollup();
        Ok(Binding { chain_id: rollup.chain_id, rollup: rollup.address, attesters: attesters.into_iter().collect() })
    }

    /// Returns a binding in which all of the keystore's attesters are native. Fails if this replica was started without
    /// `--sequencer`.
    pub(crate) fn native_binding(&self) -> Result<Binding, CommandRefused> {
        let ChainHandles { archiver: Some(_), keystore, .. } = self.chain()? else {
            let message =
                "this replica was started without --sequencer, and binds attesters for official nodes only: add --drop-in";
            return Err(refused(RefusalCode::Native, message.to_owned()));
        };
        self.binding(keystore.attesters().map(|entry| (entry.address, Usage::Native)))
    }

    /// Returns the latest slot for which any signer may have started work (rule R7). The look-ahead is added if the cluster signs
    /// for official nodes, or if `usage` shows that it is about to.
    pub(crate) async fn begun_slot(&self, usage: Usage) -> Result<Slot, CommandRefused> {
        self.limit_by_clock(usage, self.require_agreement_with_l1().await)
    }

    /// Returns [`Self::begun_slot`] for a command that only the leader can write. Every limit is shared with the other replicas, so
    /// one from a leader that was paused and replaced would make them close slots.
    pub(crate) async fn begun_slot_as_leader(&self, usage: Usage) -> Result<Slot, CommandRefused> {
        self.chain()?;
        let agreement = self.require_agreement_with_l1().await;
        self.log
            .confirm_leadership(Instant::now() + self.log.pace().stretch(CONFIRM_TIMEOUT))
            .await
            .map_err(|error| from_command_error(&error))?;
        self.limit_by_clock(usage, agreement)
    }

    /// Computes the limit. `agreement` says whether the clock has just agreed with L1's head.
    fn limit_by_clock(&self, usage: Usage, agreement: Result<(), CommandRefused>) -> Result<Slot, CommandRefused> {
        let chain = self.chain()?;
        // Read the clock after L1's head, so that the reading covers that head too.
        let reading = chain.horizon.read();
        if !chain.horizon.is_schedule_confirmed() {
            let message = "this needs a time that this replica has verified against L1, and L1 has not answered since its start: \
                           repair ETHEREUM_HOSTS, or wait for L1";
            return Err(refused(RefusalCode::L1, message.to_owned()));
        }
        if let Some(position) = reading.endpoints_ahead.first() {
            let endpoint = chain.rollup.endpoints().swap_remove(*position).url_redacted;
            let remedy = "Set the clock, or remove that endpoint if the clock is right";
            return Err(refused(
                RefusalCode::Clock,
                format!("the clock is more than a slot behind the head of L1 at {endpoint}. {remedy}"),
            ));
        }
        let limit = chain.horizon.slot_limit(usage).map_err(|error| refused(RefusalCode::Clock, error.to_string()));
        // A running cluster keeps signing while L1 is unreachable, so it must also be able to release an attester then.
        if limit.is_ok() && self.log.view().phase == SetupPhase::Open { limit } else { agreement.and(limit) }
    }

    /// Checks, on a public chain, that an imported signing history ends less than a day ago, unless the operator has accepted an
    /// older history. If it is older, the official nodes may since have moved to another database and still be signing.
    pub(crate) fn require_recent(&self, stop_line: Slot, begun: Slot, accept: &[AcceptedRisk]) -> Result<(), CommandRefused> {
        let yesterday = begun.saturating_sub(self.slots_per_day());
        if is_public_chain(self.chain()?.rollup.rollup().chain_id) { require_since(yesterday, stop_line, accept) } else { Ok(()) }
    }

    pub(crate) fn slots_per_day(&self) -> u64 {
        let slot = self.chain.as_ref().map_or(1, |chain| chain.rollup.schedule().slot_duration);
        86_400_u64.checked_div(slot).unwrap_or(u64::MAX)
    }

    async fn require_agreement_with_l1(&self) -> Result<(), CommandRefused> {
        let l1 = &self.chain()?.rollup;
        let head = l1.head().await.map_err(|error| refused(RefusalCode::L1, format!("L1 cannot be read: {error}")))?.timestamp;
        let now = ollin_clock::now().as_secs();
        if now.abs_diff(head) <= l1.schedule().slot_duration {
            return Ok(());
        }
        let remedy = "Set the clock, or wait until the L1 node has caught up";
        Err(refused(
            RefusalCode::Clock,
            format!("the clock says {now} and the head of L1 {head}: more than a slot apart. {remedy}"),
        ))
    }
}

fn require_since(yesterday: Slot, stop_line: Slot, accept: &[AcceptedRisk]) -> Result<(), CommandRefused> {
    if stop_line >= yesterday || accept.contains(&AcceptedRisk::Unheard) {
        return Ok(());
    }
    let message = format!(
        "what was imported ends at slot {stop_line}, more than a day ago: the nodes may be signing through another database now. If none is, add \
         --accept unheard"
    );
    Err(refused(RefusalCode::Unheard, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outdated_signing_history_needs_explicit_operator_acceptance() {
        let passes = |stop_line, word: &str| require_since(Slot::new(50), Slot::new(stop_line), &[word.parse().unwrap()]).is_ok();
        assert_eq!([passes(50, ""), passes(49, "at_work"), passes(49, "unheard")], [true, false, true]);
    }
}
