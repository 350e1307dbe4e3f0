//! Records the recent events at the ports that the signing log does not hold: a node's start, the number of a signed checkpoint,
//! and a refused transaction. They only delay a claim or explain a missed duty, so no safety rule depends on them.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::ops::Range;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::LoginName;
use ollin_link::ServiceId;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use crate::activity::one_line;
use crate::exchange::SharedRecord;

const MAX_EVENTS: usize = 256;
/// The maximum number of events of one kind for one login, so that one client cannot displace the events of the others.
const MAX_SIMILAR_EVENTS: usize = 16;
const MAX_REASON_CHARACTERS: usize = 400;
const RETENTION: Duration = Duration::from_secs(600);

/// The events that this replica has seen, or has learned of from other replicas, oldest first. Times count from the Unix epoch.
/// The encoding is sent between replicas, so a change needs a new version of that service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeEvents(BTreeSet<NodeEvent>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct NodeEvent {
    at: Duration,
    login: Option<LoginName>,
    kind: NodeEventKind,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum NodeEventKind {
    /// A node has asked for the schema version, which it does only at its start. That query states no node id.
    Started,
    /// A node has been granted the proposal of this checkpoint, or an attestation to it.
    SignedCheckpoint {
        rollup: Address,
        slot: Slot,
        number: u64,
    },
    RefusedTransaction {
        reason: String,
    },
}

impl NodeEvents {
    pub(crate) fn record_start(&mut self, login: Option<LoginName>, at: Duration) {
        self.add(NodeEvent { at, login, kind: NodeEventKind::Started });
    }

    pub(crate) fn record_checkpoint(
        &mut self,
        login: Option<LoginName>,
        (rollup, slot): (Address, Slot),
        number: u64,
        at: Duration,
    ) {
        if self.checkpoint_number(rollup, slot).is_none_or(|known| number < known) {
            self.add(NodeEvent { at, login, kind: NodeEventKind::SignedCheckpoint { rollup, slot, number } });
        }
    }

    /// Records a refused transaction, unless the login had one within `pause`. A node retries every second, and its first
    /// refusal explains the most.
    pub(crate) fn record_refused_transaction(&mut self, login: Option<LoginName>, reason: &str, at: Duration, pause: Duration) {
        if self.refused_transaction(login.as_ref(), at.saturating_sub(pause)..Duration::MAX).is_none() {
            self.add(NodeEvent { at, login, kind: NodeEventKind::RefusedTransaction { reason: reason.to_owned() } });
        }
    }

    pub(crate) fn forget_old(&mut self, now: Duration) {
        self.0.retain(|event| now.abs_diff(event.at) < RETENTION);
    }

    /// Returns the time at which a node with this login has last started.
    pub(crate) fn last_start(&self, login: Option<&LoginName>) -> Option<Duration> {
        self.0.iter().rfind(|event| event.kind == NodeEventKind::Started && event.login.as_ref() == login).map(|event| event.at)
    }

    /// Returns the number of the checkpoint that was signed in `slot`. If nodes disagree, the lowest counts, which delays the
    /// fewest claims.
    pub(crate) fn checkpoint_number(&self, rollup: Address, slot: Slot) -> Option<u64> {
        let number = |event: &NodeEvent| match event.kind {
            NodeEventKind::SignedCheckpoint { rollup: of, slot: at, number } => ((of, at) == (rollup, slot)).then_some(number),
            NodeEventKind::Started | NodeEventKind::RefusedTransaction { .. } => None,
        };
        self.0.iter().filter_map(number).min()
    }

    /// Checks whether the checkpoint of `slot` is known to be built on an older one than that of the slot before.
    pub(crate) fn has_passed_over_parent(&self, rollup: Address, slot: Slot) -> bool {
        let of_parent = slot.previous().and_then(|parent| self.checkpoint_number(rollup, parent));
        self.checkpoint_number(rollup, slot).zip(of_parent).is_some_and(|(own, parent)| own <= parent)
    }

    /// Returns the reason for the first refusal of one of the login's transactions in `period`.
    pub(crate) fn refused_transaction(&self, login: Option<&LoginName>, period: Range<Duration>) -> Option<&str> {
        self.0.iter().filter(|event| event.login.as_ref() == login && period.contains(&event.at)).find_map(|event| {
            match &event.kind {
                NodeEventKind::RefusedTransaction { reason } => Some(reason.as_str()),
                NodeEventKind::Started | NodeEventKind::SignedCheckpoint { .. } => None,
            }
        })
    }

    fn add(&mut self, mut new: NodeEvent) {
        if let NodeEventKind::RefusedTransaction { reason } = &mut new.kind {
            *reason = one_line(reason, MAX_REASON_CHARACTERS);
        }
        let (login, kind) = (new.login.clone(), discriminant(&new.kind));
        self.0.insert(new);
        let mut similar = self.0.iter().rev().filter(|event| event.login == login && discriminant(&event.kind) == kind);
        if let Some(oldest) = similar.nth(MAX_SIMILAR_EVENTS).cloned() {
            self.0.remove(&oldest);
        } else if self.0.len() > MAX_EVENTS {
            self.0.pop_first();
        }
    }
}

impl SharedRecord for NodeEvents {
    const SERVICE: ServiceId = ServiceId::NodeEvents;

    fn merge(&mut self, other: Self) {
        other.0.into_iter().take(MAX_EVENTS).for_each(|event| self.add(event));
    }
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use ollin_link::Message;

    use super::*;

    const ROLLUP: Address = Address::repeat_byte(1);
    const ALWAYS: Range<Duration> = Duration::ZERO..Duration::MAX;

    fn login(name: &str) -> Option<LoginName> {
        name.to_owned().try_into().ok()
    }

    fn one_of_each_kind() -> NodeEvents {
        let mut events = NodeEvents::default();
        events.record_start(login("one"), Duration::from_secs(1));
        events.record_checkpoint(login("one"), (ROLLUP, Slot::new(7)), 45, Duration::from_secs(2));
        events.record_refused_transaction(login("one"), "too\ncostly", Duration::from_secs(3), Duration::from_secs(12));
        events
    }

    #[test]
    fn another_replica_learns_each_event_for_its_login_and_rollup_until_it_expires() {
        let mut other = NodeEvents::default();
        other.merge(NodeEvents::from_message(&Message::to_message(&one_of_each_kind())).unwrap());
        let logins = [login("one"), login("two"), None];
        assert_eq!(logins.each_ref().map(|login| other.last_start(login.as_ref())), [Some(Duration::from_secs(1)), None, None]);
        assert_eq!(
            logins.each_ref().map(|login| other.refused_transaction(login.as_ref(), ALWAYS)),
            [Some("too costly"), None, None]
        );
        assert_eq!([ROLLUP, Address::ZERO].map(|rollup| other.checkpoint_number(rollup, Slot::new(7))), [Some(45), None]);
        other.forget_old(Duration::from_secs(603));
        assert_eq!(other, NodeEvents::default());
    }

    #[test]
    fn the_first_refusal_outlasts_a_slot_of_retries_and_a_flood_from_another_login() {
        let mut events = one_of_each_kind();
        for second in 4..180 {
            events.record_refused_transaction(login("one"), "a retry", Duration::from_secs(second), Duration::from_secs(12));
            (0..10).for_each(|ms| events.record_start(login("two"), Duration::from_millis(second * 1000 + ms)));
        }
        assert_eq!(events.refused_transaction(login("one").as_ref(), ALWAYS), Some("too costly"));
        assert_eq!(events.last_start(login("one").as_ref()), Some(Duration::from_secs(1)));
    }

    #[test]
    fn fuzzed_events_never_exceed_the_limit() {
        let mut full = NodeEvents::default();
        (0..2 * MAX_EVENTS).for_each(|number| full.record_start(login(&number.to_string()), Duration::ZERO));
        Fuzz::new("node-events").seeds([Message::to_message(&one_of_each_kind()).to_vec()]).run(|bytes| {
            let Some(received) = NodeEvents::from_message(bytes) else { return };
            let mut events = full.clone();
            events.merge(received);
            assert_eq!(events.0.len(), MAX_EVENTS);
        });
    }
}
