//! The task that finds silent nodes, and the attesters for which no live node may sign.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use ollin_consensus::LoginName;

use super::file::restore;
use super::{NodeLiveness, UnservedAttesters};
use crate::exchange::exchange;
use crate::listener::AccessControl;
use crate::login_keys::{AllowedKeys, LoginKeys};
use crate::memo::Memo;
use crate::signing_service::SigningService;

/// The time by which a node may trail L1. It allows for a few missed L1 blocks and a slow endpoint.
const MAX_L1_LAG: Duration = Duration::from_secs(90);
/// The number of slots for which a claim shows that its node works. A member of the committee claims in nearly every slot.
const RECENT_CLAIM_SLOTS: u64 = 2;
const JUDGE_INTERVAL: Duration = Duration::from_secs(1);

/// Shares and stores the record of heard nodes, and publishes what follows from it.
pub(crate) async fn watch_forever(service: &SigningService, access: &AccessControl) -> ! {
    let judging = async {
        let mut outage = PortOutage { began: None, ended: Instant::now() };
        let mut were_closed = true;
        let mut latest = Memo::new();
        loop {
            tokio::select! {
                () = tokio::time::sleep(JUDGE_INTERVAL) => {}
                () = service.ports_opened.notified() => {}
            }
            let are_closed = service.activity.are_ports_closed();
            if are_closed {
                outage =
                    PortOutage { began: if were_closed { outage.began } else { Some(Instant::now()) }, ended: Instant::now() };
            }
            were_closed = are_closed;
            let nodes = judge(service, access);
            let without_node = nodes.as_ref().map(|nodes| {
                let inputs = CoverageInputs::of(service, access, nodes);
                Arc::clone(latest.get(inputs, |inputs| Arc::new(inputs.find_unserved(service, access))))
            });
            let nodes = nodes.unwrap_or_default();
            let may_be_outage = nodes.iter().any(|node| outage.may_explain(node, Instant::now()));
            let without_node = without_node.filter(|unserved| !may_be_outage || unserved.is_empty());
            service.activity.set_liveness(nodes, without_node);
        }
    };
    let nodes = &service.activity.heard;
    let directory = &service.parts.data_directory;
    let saving_nodes = restore(directory.join("official-nodes.json"), nodes).await;
    let saving_abilities = restore(directory.join("node-abilities.json"), &service.activity.abilities).await;
    let saving_landings = restore(directory.join("landings.json"), &service.activity.landings).await;
    tokio::select! {
        never = saving_landings => never,
        never = judging => never,
        never = exchange(&service.log, &service.activity.abilities) => never,
        never = exchange(&service.log, nodes) => never,
        never = saving_nodes => never,
        never = saving_abilities => never,
    }
}

/// Returns the state of each node, or `None` if this replica lacks the time or the cluster's
/// attesters. The alerts take the minimum over all replicas, so a count of zero from here would silence them.
fn judge(service: &SigningService, access: &AccessControl) -> Option<Vec<NodeLiveness>> {
    service.claims.drop_in.ready().ok()?;
    let now = (service.claims.context.current_time)()?;
    let exists = |login: Option<&LoginName>| match (&access.secrets, login) {
        (Some(secrets), Some(login)) => secrets.login(&login.to_string()).is_some(),
        (secrets, _) => secrets.is_none(),
    };
    let mut nodes = service.activity.heard.lock().judge(now.as_secs(), exists);
    service.activity.abilities.lock().prune(now, |login| exists(Some(login)));
    service.activity.landings.lock().prune(exists);
    // Each claim takes this lock too, so the nodes are judged on a copy.
    let abilities = service.activity.abilities.lock().clone();
    abilities.describe(&mut nodes, now, MAX_L1_LAG, &service.activity.l1_checkpoints.lock().clone());
    let since = now.saturating_sub(Duration::from_secs(RECENT_CLAIM_SLOTS * service.claims.context.schedule.slot_duration));
    let claimants = service.claims.logins_with_claim_since(since);
    nodes.iter_mut().filter(|node| claimants.contains(&node.login)).for_each(NodeLiveness::note_recent_claim);
    service.activity.prices.lock().describe(&mut nodes, service.parts.spending.ceilings(), now);
    let logins = nodes.iter().filter_map(|node| node.login.clone());
    *service.activity.keys_of_logins.lock() = logins.map(|login| (login.clone(), keys_of(access, Some(&login)))).collect();
    Some(nodes)
}

fn keys_of(access: &AccessControl, name: Option<&LoginName>) -> AllowedKeys {
    let login = access.secrets.as_ref().zip(name).and_then(|(secrets, name)| secrets.login(&name.to_string()));
    access.keys_of(login.as_ref())
}

/// Everything that decides which attesters have a node. It is far smaller than the attesters and the logins' keys.
#[derive(PartialEq)]
struct CoverageInputs {
    /// The index of the last applied log entry. Only an entry changes the attesters or the rollups.
    applied: u64,
    login_keys: Option<B256>,
    /// The login and the rollups of each node that is alive and can work.
    working_nodes: Vec<(Option<LoginName>, BTreeSet<Address>)>,
}

impl CoverageInputs {
    fn of(service: &SigningService, access: &AccessControl, nodes: &[NodeLiveness]) -> Self {
        let applied = *service.log.applied().borrow();
        let working = nodes.iter().filter(|node| node.is_alive && node.problem.is_none());
        Self {
            applied,
            login_keys: access.login_keys.as_ref().map(LoginKeys::fingerprint),
            working_nodes: working.map(|node| (node.login.clone(), node.rollups.clone())).collect(),
        }
    }

    fn find_unserved(&self, service: &SigningService, access: &AccessControl) -> UnservedAttesters {
        let nodes: Vec<_> =
            self.working_nodes.iter().map(|(login, rollups)| (keys_of(access, login.as_ref()), rollups)).collect();
        unserved(&BTreeSet::from_iter(service.claims.unreleased_attesters()), &service.claims.rollup_addresses(), &nodes)
    }
}

/// Returns the `attesters` that none of the `nodes` serves. Each node has its keys and its rollups, and without any is on all.
fn unserved(
    attesters: &BTreeSet<Address>,
    rollups: &[Address],
    nodes: &[(AllowedKeys, &BTreeSet<Address>)],
) -> UnservedAttesters {
    let unserved_on = |rollups: &[Address]| {
        let mut unserved = attesters.clone();
        for (keys, own_rollups) in nodes {
            if own_rollups.is_empty() || rollups.iter().any(|rollup| own_rollups.contains(rollup)) {
                keys.remove_from(&mut unserved);
            }
        }
        unserved
    };
    let by_rollup = rollups.iter().map(|rollup| (*rollup, unserved_on(&[*rollup]))).collect();
    UnservedAttesters { on_all_rollups: unserved_on(rollups), by_rollup }
}

/// The last time during which this replica's ports were closed.
#[derive(Clone, Copy)]
struct PortOutage {
    /// The start, or `None` if it lies before the start of this process.
    began: Option<Instant>,
    ended: Instant,
}

impl PortOutage {
    /// Checks whether `node` may be silent only because the whole cluster was down. The status names such a node at once, but the
    /// alerts give it one period to be heard again.
    fn may_explain(self, node: &NodeLiveness, now: Instant) -> bool {
        let was_long = self.began.is_none_or(|began| self.ended.saturating_duration_since(began).as_secs() >= node.period_s);
        !node.is_alive && was_long && now.saturating_duration_since(self.ended).as_secs() <= node.period_s
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attester_is_served_only_by_a_node_that_has_its_key_and_is_on_the_rollup() {
        let [first, second, third, old, new] = [1, 2, 3, 4, 5].map(Address::repeat_byte);
        let listed = |address| AllowedKeys::Listed { login: String::new(), addresses: Arc::new([address].into()) };
        let attesters = BTreeSet::from([first, second, third]);
        let (anywhere, on_old) = (BTreeSet::new(), BTreeSet::from([old]));
        let found = unserved(&attesters, &[old, new], &[(listed(first), &anywhere), (listed(second), &on_old)]);
        assert_eq!(found.on_all_rollups, [third].into());
        assert_eq!(found.by_rollup, [(old, [third].into()), (new, [second, third].into())].into());
        assert!(unserved(&attesters, &[old, new], &[(AllowedKeys::All, &anywhere)]).is_empty());
    }

    #[test]
    fn after_a_start_or_a_long_outage_a_silent_node_has_one_period_to_be_heard_again() {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let node_at = |unix_time| crate::liveness::tests::heard("node", 1_000, None).judge(unix_time, |_| true).remove(0);
        let (alive, silent) = (node_at(1_100), node_at(9_000));
        for began in [None, Some(at(0))] {
            let outage = PortOutage { began, ended: at(200) };
            assert_eq!([344, 345].map(|second| outage.may_explain(&silent, at(second))), [true, false]);
            assert!(!outage.may_explain(&alive, at(200)));
        }
        let election = PortOutage { began: Some(at(198)), ended: at(200) };
        assert!(!election.may_explain(&silent, at(200)));
    }
}
