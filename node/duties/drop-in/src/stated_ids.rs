//! Detects nodes that share one login. Safety rule R28 can tell such nodes apart only by the ids that they state.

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
}

/// A login with which two different node ids were stated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedLogin {
    pub login: LoginName,
    pub ids: [NodeId; 2],
}

impl StatedIds {
    pub(crate) fn record(&mut self, login: &LoginName, id: &NodeId, now: Instant) {
        let before = self.latest.insert(login.clone(), (id.clone(), now));
        if let Some((other, _)) = before.filter(|(other, at)| other != id && now.saturating_duration_since(*at) < WINDOW) {
            let mut ids = [other, id.clone()];
            ids.sort();
            self.shared.insert(login.clone(), (SharedLogin { login: login.clone(), ids }, now));
        }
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
}
