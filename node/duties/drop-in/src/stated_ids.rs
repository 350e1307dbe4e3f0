//! Detects nodes that share one login, which safety rule R28 can tell apart only by the ids that they state. Also detects logins
//! that share one id, which a drain and the status cannot tell apart.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_consensus::{LoginName, NodeId};

/// The time within which two ids of one login count as two nodes. The warning lasts as long.
const WINDOW: Duration = Duration::from_secs(600);

/// The ids that each login has stated recently. Only logins of the secrets file get an entry, which bounds the size.
#[derive(Default)]
pub(crate) struct StatedIds {
    latest: BTreeMap<LoginName, (NodeId, Instant)>,
    shared: BTreeMap<LoginName, (SharedLogin, Instant)>,
    shared_id: Option<(SharedId, Instant)>,
}

/// A login with which two different node ids were stated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedLogin {
    pub login: LoginName,
    pub ids: [NodeId; 2],
}

/// A node id that two logins have stated in turns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedId {
    pub id: NodeId,
    pub logins: [LoginName; 2],
}

impl StatedIds {
    pub(crate) fn record(&mut self, login: &LoginName, id: &NodeId, now: Instant) {
        let before = self.latest.insert(login.clone(), (id.clone(), now));
        if let Some((_, since)) =
            before.as_ref().filter(|(earlier, at)| earlier == id && now.saturating_duration_since(*at) < WINDOW)
        {
            // A node that has replaced its secret does not return to the old login, so only a claim in between counts.
            let mut others = self.latest.iter().filter(|(other, (stated, at))| *other != login && stated == id && at > since);
            if let Some((other, _)) = others.next() {
                let mut logins = [other.clone(), login.clone()];
                logins.sort();
                self.shared_id = Some((SharedId { id: id.clone(), logins }, now));
            }
        }
        if let Some((other, _)) = before.filter(|(other, at)| other != id && now.saturating_duration_since(*at) < WINDOW) {
            let mut ids = [other, id.clone()];
            ids.sort();
            self.shared.insert(login.clone(), (SharedLogin { login: login.clone(), ids }, now));
        }
    }

    pub(crate) fn shared_id(&self, now: Instant) -> Option<SharedId> {
        self.shared_id.clone().filter(|(_, at)| now.saturating_duration_since(*at) < WINDOW).map(|(shared, _)| shared)
    }

    pub(crate) fn shared(&self, now: Instant) -> Vec<SharedLogin> {
        let recent = self.shared.values().filter(|(_, at)| now.saturating_duration_since(*at) < WINDOW);
        recent.map(|(shared, _)| shared.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_counts_as_shared_if_two_node_ids_use_it_within_ten_minutes() {
        let (mut ids, start) = (StatedIds::default(), Instant::now());
        let mut shared_after = |login: &str, id: &str, seconds| {
            let now = start + Duration::from_secs(seconds);
            ids.record(&login.to_owned().try_into().unwrap(), &id.to_owned().try_into().unwrap(), now);
            ids.shared(now).len()
        };
        assert_eq!([shared_after("one", "a", 0), shared_after("one", "a", 1), shared_after("two", "b", 2)], [0, 0, 0]);
        assert_eq!(shared_after("one", "b", 3), 1);
        assert_eq!(shared_after("one", "b", 603), 0, "the other node has stopped");
        assert_eq!(shared_after("two", "c", 604), 0, "a node that returns much later under another id");
    }

    #[test]
    fn an_id_counts_as_shared_if_two_logins_state_it_in_turns_but_not_after_a_replaced_secret() {
        let (mut ids, start) = (StatedIds::default(), Instant::now());
        let mut is_shared_after = |login: &str, seconds| {
            let now = start + Duration::from_secs(seconds);
            ids.record(&login.to_owned().try_into().unwrap(), &"a".to_owned().try_into().unwrap(), now);
            ids.shared_id(now).is_some()
        };
        assert_eq!([is_shared_after("old", 0), is_shared_after("new", 1), is_shared_after("new", 2)], [false; 3]);
        assert_eq!([is_shared_after("old", 3), is_shared_after("old", 603)], [true, false]);
    }
}
