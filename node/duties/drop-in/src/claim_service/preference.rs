//! Connects the preference for a healthy builder (`crate::standby`) to the requests of official nodes and to the status.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy_primitives::Address;
use futures::future::join4;
use ollin_consensus::{DropIn, Duty, DutyKind, HolderToken, LoginName, NodeId, runtime};
use ollin_keystore::FeeCeilings;

use super::{ClaimService, InsertRequest, SelectedRollup};
use crate::exchange::exchange;
use crate::node_report::NodeReport;
use crate::standby::{ClaimDelay, DutyHistory, FirstBlockClaim, LandingFacts, NodeIdentity, StandbyCheck, StandbyReason};

/// The interval at which all nodes are judged for the status and the metrics. A claim is always judged when it arrives.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// The time by which a node whose last checkpoint was lost longer ago goes first, among nodes that have all lost one.
const EARLIER_LOSS_HEAD_START: Duration = Duration::from_secs(1);

impl ClaimService {
    /// Records that a node with this login is starting.
    pub(crate) fn record_start(&self, login: Option<LoginName>) {
        if let Some(now) = (self.context.current_time)() {
            login.iter().for_each(|login| self.activity.abilities.lock().record_start(login.clone(), now));
            self.activity.events.lock().record_start(login, now);
        }
    }

    /// Records that a node has named the rollup on which it runs.
    pub(crate) fn record_rollup(&self, login: Option<LoginName>, rollup: Address) {
        if let Some((login, now)) = login.zip((self.context.current_time)()) {
            self.activity.abilities.lock().record_rollup(login, rollup, now);
        }
    }

    pub(crate) fn record_report(&self, login: LoginName, report: NodeReport) {
        if let Some(now) = (self.context.current_time)() {
            self.activity.abilities.lock().record_report(login, report, now);
        }
    }

    pub(crate) fn record_ceilings(&self, login: LoginName, ceilings: FeeCeilings) {
        if let Some(now) = (self.context.current_time)() {
            self.activity.prices.lock().record_ceilings(login, ceilings, now);
        }
    }

    /// Returns the logins that have claimed a duty at any replica since this time.
    pub(crate) fn logins_with_claim_since(&self, since: Duration) -> Vec<Option<LoginName>> {
        let sightings = self.sightings.lock();
        sightings
            .nodes()
            .filter(|(_, insert)| insert.is_some_and(|insert| insert.at >= since))
            .map(|(node, _)| node.login.clone())
            .collect()
    }

    fn reported_problem(&self, node: &NodeIdentity) -> Option<StandbyReason> {
        self.activity.problem_of(node.login.as_ref()?).map(StandbyReason::CannotWork)
    }

    /// Returns the reason why `node` is on standby for the duties of `proposer`, if there is one.
    fn standby_reason(&self, rollup: &SelectedRollup, node: &NodeIdentity, proposer: Address) -> Option<StandbyReason> {
        let check = self.standby_check(rollup)?;
        let own_fault = |node: &NodeIdentity| {
            let seen = self.sightings.lock().attestations(node, rollup.address);
            check.reason(node, proposer, seen).or_else(|| self.reported_problem(node))
        };
        if !self.activity.landings.lock().has_loss_on(rollup.address) {
            return own_fault(node);
        }
        let landings = self.activity.landings.lock().clone();
        landings.standby_reason((rollup.address, node), &self.rivals(rollup, node, proposer), own_fault)
    }

    /// Returns the other nodes that were heard lately, and that could build a slot of `proposer`.
    fn rivals(&self, rollup: &SelectedRollup, node: &NodeIdentity, proposer: Address) -> Vec<NodeIdentity> {
        let (sightings, keys) = (self.sightings.lock().clone(), self.activity.keys_of_logins.lock());
        let has_key = |other: &NodeIdentity| {
            other.login.as_ref().and_then(|login| keys.get(login)).is_none_or(|keys| keys.contains(&proposer))
        };
        let on_rollup = sightings.nodes().filter(|(_, insert)| insert.is_none_or(|insert| insert.rollup == rollup.address));
        on_rollup.map(|(other, _)| other).filter(|other| *other != node && has_key(other)).cloned().collect()
    }

    /// Records the checkpoint number of a granted `INSERT`, if its duty shows that the checkpoint has been proposed.
    pub(super) fn record_checkpoint(&self, rollup: &SelectedRollup, insert: &InsertRequest, number: u64) {
        if insert.duty.kind.shows_proposed_checkpoint()
            && let Some(now) = (self.context.current_time)()
        {
            self.activity.events.lock().record_checkpoint(insert.login.clone(), (rollup.address, insert.duty.slot), number, now);
        }
    }

    /// Records a statement that a node sends regularly even without duties.
    pub(crate) fn record_heartbeat(&self, id: NodeId, login: Option<LoginName>, period: Option<Duration>) {
        let now = (self.context.current_time)();
        self.activity.record_request(id.to_string(), now);
        if let Some(now) = now {
            let node = NodeIdentity { id, login };
            self.activity.heard.lock().record(node.clone(), now, period);
            self.sightings.lock().record_heartbeat(node, now);
        }
    }

    pub(super) fn record_insert(&self, rollup: &SelectedRollup, insert: &InsertRequest) {
        let now = (self.context.current_time)();
        self.activity.record_request(insert.node.to_string(), now);
        if let Some(now) = now {
            self.sightings.lock().record_insert(identity(insert), (rollup.address, insert.duty), now);
        }
        if insert.duty.kind == DutyKind::Attestation {
            self.attesting_nodes.put((rollup.address, insert.token.clone()), insert.node.clone(), self.waits().request);
        }
    }

    /// Records that a client has reported a valid signature for the claim with `token`.
    pub(super) fn record_completion(&self, rollup: &SelectedRollup, duty: Duty, token: HolderToken, login: Option<&LoginName>) {
        if duty.kind == DutyKind::Attestation && rollup.log.has_other_proposer(duty.slot) {
            let id = self.attesting_nodes.take(&(rollup.address, token));
            self.sightings.lock().record_attestation(id.as_ref(), login, (rollup.address, duty.slot));
        }
    }

    /// Returns the delay for an `INSERT`, or `None` if the node is not on standby or this kind of duty never waits. Nodes of 4.x
    /// state no `checkpoint_number`.
    pub(super) fn standby_delay(
        &self,
        rollup: &SelectedRollup,
        insert: &InsertRequest,
        checkpoint_number: Option<u64>,
    ) -> Option<ClaimDelay> {
        if !insert.duty.kind.is_contested() {
            return None;
        }
        let (check, node) = (self.standby_check(rollup)?, identity(insert));
        let seen = self.sightings.lock().attestations(&node, rollup.address);
        let outdated_parent = || {
            let claim =
                FirstBlockClaim { node: &node, rollup: rollup.address, duty: insert.duty, checkpoint_number: checkpoint_number? };
            let events = self.activity.events.lock().clone();
            let reason = check.outdated_parent(&claim, seen, &events)?;
            tracing::info!(node = %node.id, slot = %insert.duty.slot, "a node's claim waits for another node, because {reason}");
            Some(reason)
        };
        let reason = self.standby_reason(rollup, &node, insert.duty.attester).or_else(outdated_parent)?;
        // If all nodes waited alike, the fastest would build, even one that is known to be unable.
        if reason != StandbyReason::Drained
            && node.login.as_ref().is_some_and(|login| self.activity.is_only_working_node(login, rollup.address))
        {
            return None;
        }
        metrics::counter!("ollin_official_standby_claims_total", "reason" => reason.code()).increment(1);
        let since_first_try = self.delayed_claims.time_since_first_seen((rollup.address, insert.token.clone()));
        // Of two nodes that have both lost a slot, the earlier one waits less, in case no third node takes the slot.
        let is_earlier_loss = matches!(reason, StandbyReason::NotLanded(lost) if self.activity.landings.lock().has_loss_after(rollup.address, lost));
        let head_start = if is_earlier_loss { EARLIER_LOSS_HEAD_START } else { Duration::ZERO };
        Some(check.delay(insert.duty.slot, since_first_try + head_start))
    }

    /// Exchanges what is known of the nodes with the other replicas, and keeps the status and the metrics up to date.
    pub(super) async fn watch_nodes(&self) -> ! {
        let report = async {
            loop {
                self.judge_landings();
                self.activity.set_standby(self.judge_all_nodes());
                runtime::sleep(REPORT_INTERVAL).await;
            }
        };
        let log = &self.context.log;
        let landings = exchange(log, &self.activity.landings);
        join4(report, exchange(log, &self.sightings), exchange(log, &self.activity.events), landings).await.0
    }

    fn judge_landings(&self) {
        let events = self.activity.events.lock().clone();
        for rollup in self.rollups() {
            let Some(check) = self.standby_check(&rollup) else { continue };
            let has_checkpoint = &|slot| (self.context.has_landed)(rollup.address, slot);
            let facts = LandingFacts { rollup: rollup.address, has_checkpoint, events: &events };
            check.judge_landings(&facts, &mut self.activity.landings.lock());
        }
    }

    fn judge_all_nodes(&self) -> BTreeMap<String, Option<StandbyReason>> {
        if let Some(now) = (self.context.current_time)() {
            self.sightings.lock().forget_silent_nodes(now);
            self.activity.events.lock().forget_old(now);
        }
        let (sightings, mut judged) = (self.sightings.lock().clone(), BTreeMap::new());
        // The sightings include the claims.
        sightings.last_heard().for_each(|(node, at)| self.activity.heard.lock().record(node.clone(), at, None));
        for (node, last_insert) in sightings.nodes() {
            let reason =
                last_insert.and_then(|insert| self.standby_reason(&self.applied_rollup(insert.rollup)?, node, insert.attester));
            let shown = judged.entry(node.id.to_string()).or_default();
            *shown = reason.or_else(|| self.reported_problem(node)).or(*shown);
        }
        judged.extend(self.drop_in.drained_nodes().iter().map(|id| (id.to_string(), Some(StandbyReason::Drained))));
        judged
    }

    /// Returns `None` if no node may be put on standby.
    fn standby_check<'a>(&self, rollup: &'a SelectedRollup) -> Option<StandbyCheck<'a, DropIn>> {
        let family = self.drop_in.family()?;
        let (timetable, now) = (self.context.node_timetable, (self.context.current_time)()?);
        Some(StandbyCheck { history: &rollup.log, schedule: rollup.schedule, family, timetable, now })
    }
}

fn identity(insert: &InsertRequest) -> NodeIdentity {
    NodeIdentity { id: insert.node.clone(), login: insert.login.clone() }
}
