//! The request and response of the admin port's `POST /cluster/leadership`.

use std::fmt;

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// An operator's request to transfer leadership, drain a replica, or let a recovery proceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "order", rename_all = "snake_case", deny_unknown_fields)]
pub enum LeadershipRequest {
    /// The leader hands leadership over to another voter.
    Transfer {
        /// The replica that should become leader. If `None`, the fittest voter is chosen.
        to: Option<ReplicaId>,
    },
    /// A replica is drained, so that it avoids leading, or its drain is undone.
    Drain {
        /// The replica to drain. If `None`, this is the replica that receives the request.
        replica: Option<ReplicaId>,
        /// True to undo an earlier drain.
        undo: bool,
    },
    /// The recovering replica that receives this request stops waiting for another replica that is down (safety rules R6, R7).
    ProceedWithout {
        /// The replica that is down.
        replica: ReplicaId,
    },
}

impl fmt::Display for LeadershipRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = |replica: Option<ReplicaId>, otherwise: &str| {
            replica.map_or_else(|| otherwise.to_owned(), |replica| format!("replica {replica}"))
        };
        match *self {
            Self::Transfer { to } => write!(f, "transfer to {}", named(to, "the fittest replica")),
            Self::Drain { replica, undo: false } => write!(f, "drain {}", named(replica, "this replica")),
            Self::Drain { replica, undo: true } => write!(f, "undo the drain of {}", named(replica, "this replica")),
            Self::ProceedWithout { replica } => write!(f, "proceed without replica {replica}"),
        }
    }
}

/// The response to a leadership request that was executed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeadershipRequestOutcome {
    /// The current leader, if one is known.
    pub leader: Option<ReplicaId>,
    /// True if the drained replica is still the leader, because no other replica could take over.
    pub still_leads: bool,
    /// A human-readable description of the outcome.
    pub message: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leadership_request_is_displayed_as_readable_text() {
        let two = ReplicaId::new(2);
        let orders = [
            (LeadershipRequest::Transfer { to: Some(two) }, "transfer to replica 2"),
            (LeadershipRequest::Transfer { to: None }, "transfer to the fittest replica"),
            (LeadershipRequest::Drain { replica: None, undo: false }, "drain this replica"),
            (LeadershipRequest::Drain { replica: Some(two), undo: true }, "undo the drain of replica 2"),
            (LeadershipRequest::ProceedWithout { replica: two }, "proceed without replica 2"),
        ];
        for (order, words) in orders {
            assert_eq!(order.to_string(), words);
        }
    }
}
