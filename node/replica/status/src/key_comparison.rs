//! Finds the keys with which only some of the replicas can sign. This module does no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{ClusterStatus, KeyDifference, KeyRole, KeysSection, StatusWarning, WarningCode};
use ollin_text::counted;

/// The time for which a replica must lack a key before the status warns. It allows a minute for copying a keystore to all hosts,
/// and the time that the replicas need to reload and compare it.
const WARNING_DELAY: Duration = Duration::from_secs(75);
/// The same time for a publisher in native mode, which reaches the replicas only with a rolling restart.
const NATIVE_PUBLISHER_DELAY: Duration = Duration::from_secs(1_800);
/// The time after its last response for which a replica counts as running. It outlasts one request that times out.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(8);
/// The maximum number of differences in the status.
const MAX_LISTED: usize = 16;

pub(crate) type ListedKey = (KeyRole, Address);
/// The keys with which one replica can sign.
pub(crate) type KeyList = BTreeSet<ListedKey>;

/// The replicas' latest lists of keys, and their differences.
#[derive(Clone, Default)]
pub(crate) struct KeyComparison {
    /// Each member's last list, with the time of its arrival. A stopped member's list stays, because a key may be only there.
    lists: BTreeMap<ReplicaId, (Arc<KeyList>, Instant)>,
    /// The attesters in any of the lists. The value is replaced only when a list changes.
    listed: Arc<BTreeSet<Address>>,
    /// The members with a recent list, or `None` before the first update.
    running: Option<Vec<ReplicaId>>,
    /// The running members that lack each key, with the time since which they do.
    missing: BTreeMap<ListedKey, BTreeMap<ReplicaId, Instant>>,
}

impl KeyComparison {
    /// Records the lists that have just arrived, and compares those of all full `members`.
    pub(crate) fn update(
        &mut self,
        members: &BTreeSet<ReplicaId>,
        arrived: impl Iterator<Item = (ReplicaId, Arc<KeyList>)>,
        now: Instant,
    ) {
        let earlier: Vec<_> = self.lists.values().map(|(list, _)| Arc::clone(list)).collect();
        self.lists.extend(arrived.map(|(id, list)| (id, (list, now))));
        self.lists.retain(|id, _| members.contains(id));
        if !self.lists.values().map(|(list, _)| Arc::as_ptr(list)).eq(earlier.iter().map(Arc::as_ptr)) {
            let keys = self.lists.values().flat_map(|(list, _)| list.iter());
            self.listed = Arc::new(keys.filter(|(role, _)| *role == KeyRole::Attester).map(|(_, address)| *address).collect());
        }
        let running = self.lists.iter().filter(|(_, (_, at))| now.saturating_duration_since(*at) < RESPONSE_LIFETIME);
        let before = std::mem::take(&mut self.missing);
        for (id, (own, _)) in running.clone() {
            for key in self.lists.values().flat_map(|(other, _)| other.difference(own)) {
                let since = before.get(key).and_then(|replicas| replicas.get(id)).unwrap_or(&now);
                self.missing.entry(*key).or_default().insert(*id, *since);
            }
        }
        self.running = Some(running.map(|(id, _)| *id).collect());
    }

    /// Returns the attesters that some replica lists, in ascending order.
    pub(crate) fn attesters(&self) -> impl Iterator<Item = Address> {
        self.listed.iter().copied()
    }

    /// Returns the same attesters as a shared set.
    pub(crate) fn listed(&self) -> Arc<BTreeSet<Address>> {
        Arc::clone(&self.listed)
    }

    /// Returns the running replicas that can sign with `key`.
    pub(crate) fn held_by(&self, key: &ListedKey) -> Vec<ReplicaId> {
        let holds = |id: &ReplicaId| self.lists.get(id).is_some_and(|(list, _)| list.contains(key));
        self.running.iter().flatten().copied().filter(holds).collect()
    }

    /// Returns the running replicas that lack `key`. There are none if no replica has it, because it is then on the official nodes.
    pub(crate) fn missing_at(&self, key: &ListedKey) -> Vec<ReplicaId> {
        self.missing.get(key).into_iter().flat_map(BTreeMap::keys).copied().collect()
    }

    /// Adds the differences among the keys in use, and a warning about those that have lasted.
    pub(crate) fn add_to(&self, status: &mut ClusterStatus, now: Instant) {
        let attesters = BTreeSet::from_iter(&status.attesters);
        let in_use =
            self.missing.iter().filter(|((role, address), _)| *role == KeyRole::Publisher || attesters.contains(address));
        let mut in_use = Vec::from_iter(in_use);
        in_use.sort_by_key(|(_, replicas)| std::cmp::Reverse(replicas.len()));
        let mut lasting = in_use.iter().filter(|((role, _), replicas)| {
            let needs_restart = *role == KeyRole::Publisher && !status.replica.signs_only;
            let delay = if needs_restart { NATIVE_PUBLISHER_DELAY } else { WARNING_DELAY };
            replicas.values().any(|since| now.saturating_duration_since(*since) >= delay)
        });
        if let Some((key, _)) = lasting.next() {
            status.warnings.push(warning(&self.difference(key), lasting.count()));
        }
        status.keys = Some(KeysSection {
            compared: self.running.clone(),
            differences: in_use.iter().take(MAX_LISTED).map(|(key, _)| self.difference(key)).collect(),
            omitted: in_use.len().saturating_sub(MAX_LISTED),
        });
    }

    fn difference(&self, key @ &(role, address): &ListedKey) -> KeyDifference {
        KeyDifference { address, role, held_by: self.held_by(key), missing_at: self.missing_at(key) }
    }
}

/// Returns words such as `replica 2 and replica 3`.
pub(crate) fn name_replicas(ids: &[ReplicaId]) -> String {
    Vec::from_iter(ids.iter().map(|id| format!("replica {id}"))).join(" and ")
}

fn warning(KeyDifference { address, role, missing_at, .. }: &KeyDifference, more: usize) -> StatusWarning {
    let more = if more == 0 { String::new() } else { format!(", and the replicas differ in {}", counted(more, "more key")) };
    let remedy = "give all replicas the same keystore, or repair the signer that fails";
    let message = format!("{} cannot sign for {role} {address}{more}: {remedy}", name_replicas(missing_at));
    StatusWarning { code: WarningCode::KeysDiffer, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ATTESTER: ListedKey = (KeyRole::Attester, Address::repeat_byte(0x11));

    /// Returns the status in each of 300 seconds. `holds` says for a second and a replica whether the replica has `key`, or gives
    /// `None` while the replica is down.
    fn history(key: ListedKey, holds: impl Fn(u64, u64) -> Option<bool>) -> Vec<ClusterStatus> {
        let members = BTreeSet::from([1, 2, 3].map(ReplicaId::new));
        let start = Instant::now();
        let mut comparison = KeyComparison::default();
        let step = |second| {
            let now = start + Duration::from_secs(second);
            let list = |id: &ReplicaId| Some((*id, Arc::new(KeyList::from_iter(holds(second, id.get())?.then_some(key)))));
            comparison.update(&members, members.iter().filter_map(list), now);
            let mut status = ClusterStatus { attesters: vec![ATTESTER.1], ..ClusterStatus::default() };
            status.replica.signs_only = true;
            comparison.add_to(&mut status, now);
            status
        };
        (0..300).map(step).collect()
    }

    fn first_warning(history: &[ClusterStatus]) -> Option<usize> {
        history.iter().position(|status| !status.warnings.is_empty())
    }

    #[test]
    fn a_key_on_one_replica_is_listed_at_once_and_causes_a_warning_that_outlasts_that_replica() {
        for key in [ATTESTER, (KeyRole::Publisher, Address::ZERO)] {
            let history = history(key, |second, id| (id != 1 || second < 100).then_some(id == 1));
            let holders = |second: usize| history[second].keys.as_ref().unwrap().differences[0].held_by.len();
            assert_eq!([holders(0), holders(299)], [1, 0]);
            assert_eq!(first_warning(&history), Some(75));
            let expected = format!("replica 2 and replica 3 cannot sign for {} {}:", key.0, key.1);
            assert!(history[299].warnings[0].message.starts_with(&expected));
        }
    }

    #[test]
    fn a_key_that_reaches_all_hosts_within_a_minute_causes_no_warning() {
        assert_eq!(first_warning(&history(ATTESTER, |second, id| Some(second >= 30 * id))), None);
    }

    #[test]
    fn a_slow_rolling_restart_causes_no_warning_about_keys() {
        assert_eq!(first_warning(&history(ATTESTER, |second, id| (second / 100 + 1 != id).then_some(true))), None);
    }

    #[test]
    fn an_unused_key_a_key_on_the_nodes_and_an_older_release_cause_no_warning_about_keys() {
        assert_eq!(first_warning(&history((KeyRole::Attester, Address::ZERO), |_, id| Some(id == 1))), None);
        assert_eq!(first_warning(&history(ATTESTER, |_, _| Some(false))), None);
        assert_eq!(first_warning(&history(ATTESTER, |_, id| (id == 1).then_some(true))), None);
    }
}
