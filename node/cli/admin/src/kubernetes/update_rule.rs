//! Decides which pod an update replaces next. This module does no IO.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ollin_judgement::{ReplicaHealth, Shortcoming, Standard, StopRule, VoterState, locked_out_logins, reaching_logins};
use ollin_schema::view::{ClusterPhase, ClusterStatus};
use ollin_text::counted;

/// The names of the ports through which official nodes sign.
const PORTS_FOR_NODES: [&str; 2] = ["database", "signer"];

pub(super) struct ReplicaPod {
    pub(super) uid: String,
    pub(super) is_outdated: bool,
    pub(super) ports: BTreeSet<String>,
    pub(super) state: PodState,
}

pub(super) enum PodState {
    /// Kubernetes shows that the replica does not run, for this reason. It may be about to start again.
    Down(String),
    /// The replica has never started, or has ended again and again.
    Stuck(String),
    /// The replica runs, but has given no status. It may still work for the others.
    Silent(String),
    Answers(Box<ClusterStatus>),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum UpdateStep {
    Replace(u64),
    Wait(String),
    Done,
}

/// The standard that each current pod must meet before the update takes another replica away.
#[derive(Default)]
pub(super) struct UpdateRule {
    /// The best health that any pod has had during the update.
    health: Option<ReplicaHealth>,
    /// The ports for official nodes that most pods had at the first look, if those pods signed.
    ports: Option<Vec<&'static str>>,
    /// The logins that missed one outdated pod alone at the first look. A node's broken path to that replica blocks no update.
    broken_paths: Option<BTreeMap<u64, BTreeSet<String>>>,
}

impl UpdateRule {
    pub(super) fn next_step(&mut self, pods: &BTreeMap<u64, ReplicaPod>) -> UpdateStep {
        self.raise_standard(pods);
        let outdated = || pods.iter().filter(|(_, pod)| pod.is_outdated);
        // A replica in a new pod waits for all other voters, so every pod that is of no use is replaced before any is judged.
        // Without a quorum, a replica that restarts or is silent may come back with its anchor, which a new pod would lack.
        let has_quorum = pods.values().filter(|pod| pod.takes_part()).count() * 2 > pods.len();
        let is_useless = |pod: &ReplicaPod| matches!(pod.state, PodState::Stuck(_)) || (has_quorum && !pod.takes_part());
        if let Some((id, _)) = outdated().find(|(_, pod)| is_useless(pod)) {
            return UpdateStep::Replace(*id);
        }
        let mut statuses = BTreeMap::new();
        for (id, pod) in pods {
            match &pod.state {
                PodState::Down(reason) | PodState::Stuck(reason) => {
                    return UpdateStep::Wait(format!("replica {id} does not run: {reason}"));
                }
                PodState::Silent(reason) => return UpdateStep::Wait(format!("replica {id} does not answer: {reason}")),
                PodState::Answers(status) => statuses.insert(*id, &**status),
            };
        }
        let Some(best) = statuses.values().max_by_key(|status| (ReplicaHealth::of(status), status.members.len())) else {
            return UpdateStep::Done;
        };
        // A pod that is no member, or whose cluster is not created, only has to answer.
        let is_member = |id: u64| best.phase != ClusterPhase::Sealed && best.members.iter().any(|member| member.id.get() == id);
        for (id, status) in statuses.iter().filter(|(id, _)| is_member(**id) && !pods[*id].is_outdated) {
            if let Some(shortcoming) = self.shortcoming(*id, status, pods) {
                return UpdateStep::Wait(format!("replica {id} {shortcoming}"));
            }
        }
        let health = |pod: &ReplicaPod| self.missing_port(pod).map_or(pod.health(), |_| pod.health().min(ReplicaHealth::Voting));
        let is_leader = |id: u64| best.leader.is_some_and(|leader| leader.get() == id);
        let Some((&id, pod)) = outdated().min_by_key(|(id, pod)| (health(pod), is_leader(**id))) else {
            return UpdateStep::Done;
        };
        let mut rule = StopRule::of(best);
        for (id, state) in &mut rule.voters {
            *state = pods.get(id).map_or(*state, |pod| VoterState::Full(health(pod)));
        }
        match rule.obstacle(id).filter(|_| pod.takes_part()) {
            Some(obstacle) => UpdateStep::Wait(format!("the cluster needs replica {id}: {obstacle}")),
            None => UpdateStep::Replace(id),
        }
    }

    fn raise_standard(&mut self, pods: &BTreeMap<u64, ReplicaPod>) {
        self.health = self.health.max(pods.values().map(ReplicaPod::health).max());
        let is_common = |port: &&str| {
            pods.values().filter(|pod| pod.ports.contains(*port) && pod.health() >= ReplicaHealth::Serving).count() * 2
                > pods.len()
        };
        self.ports.get_or_insert_with(|| PORTS_FOR_NODES.into_iter().filter(is_common).collect());
        self.broken_paths.get_or_insert_with(|| {
            let missed = |pod: &ReplicaPod| Some(locked_out_logins(pod.status()?, pods.values().filter_map(ReplicaPod::status)));
            let is_missed_once =
                |login: &String| pods.values().filter_map(missed).filter(|logins| logins.contains(login)).count() == 1;
            // A pod that does not serve misses all logins for a reason of its own.
            let serving = pods.iter().filter(|(_, pod)| pod.is_outdated && pod.health() >= ReplicaHealth::Serving);
            serving.filter_map(|(id, pod)| Some((*id, missed(pod)?.into_iter().filter(is_missed_once).collect()))).collect()
        });
    }

    fn missing_port(&self, pod: &ReplicaPod) -> Option<&'static str> {
        self.ports.iter().flatten().copied().find(|port| !pod.ports.contains(*port))
    }

    /// Returns the way in which the current pod `id` works worse than the others do, or have done.
    fn shortcoming(&self, id: u64, status: &ClusterStatus, pods: &BTreeMap<u64, ReplicaPod>) -> Option<String> {
        if let Some(port) = self.missing_port(&pods[&id]) {
            return Some(format!("has no {port} port, which the official nodes may use: check `use` and `signing.holdsKeys`"));
        }
        // An update that ends without a cluster that signs has failed, even if the cluster did not sign before.
        let is_last = !pods.values().any(|pod| pod.is_outdated);
        let health = self.health.max(is_last.then_some(ReplicaHealth::Serving)).unwrap_or(ReplicaHealth::Failing);
        let others = pods.values().filter_map(ReplicaPod::status);
        let broken = self.broken_paths.as_ref().and_then(|paths| paths.get(&id)).cloned().unwrap_or_default();
        let logins = &others.clone().flat_map(reaching_logins).collect::<BTreeSet<_>>() - &broken;
        match (Standard { health, logins }).shortcoming(status, others) {
            Some(Shortcoming::Fault(fault)) => return Some(format!("does not work as it should: {fault}")),
            Some(Shortcoming::LockedOut(logins)) => {
                let remedy = "check the nodes' Secret, the certificates and the network policy";
                return Some(format!(
                    "has locked out {} that the other replicas let in: {remedy}",
                    counted(logins.len(), "login")
                ));
            }
            None => {}
        }
        let rule = StopRule::of(status);
        if rule.awaits_key_comparison && pods[&id].takes_part() {
            return Some("has not compared its keys with the others' yet".to_owned());
        }
        let is_outdated = |holder: &u64| pods.get(holder).is_some_and(|pod| pod.is_outdated);
        let lost = rule.keys.iter().find(|key| !key.held_by.contains(&id) && key.held_by.iter().any(is_outdated))?;
        Some(format!("cannot sign for {} {}: check its keystore", lost.role, lost.address))
    }
}

impl ReplicaPod {
    /// Checks whether the replica is part of a quorum.
    pub(super) fn takes_part(&self) -> bool {
        self.health() >= ReplicaHealth::Voting
    }

    fn health(&self) -> ReplicaHealth {
        self.status().map_or(ReplicaHealth::Failing, ReplicaHealth::of)
    }

    fn status(&self) -> Option<&ClusterStatus> {
        match &self.state {
            PodState::Down(_) | PodState::Stuck(_) | PodState::Silent(_) => None,
            PodState::Answers(status) => Some(status),
        }
    }
}
