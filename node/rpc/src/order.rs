//! Orders about leadership, as the admin port takes them at `POST /cluster/leadership`.

use std::fmt;

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// What an operator orders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "order", rename_all = "snake_case", deny_unknown_fields)]
pub enum LeadershipOrder {
    /// The leader hands over.
    Transfer {
        /// To whom; to the best voter if nobody is named.
        to: Option<ReplicaId>,
    },
    /// A replica does not lead any more, or may again.
    Drain {
        /// Which; the one that is asked if none is named.
        replica: Option<ReplicaId>,
        /// Whether a drain is taken back.
        undo: bool,
    },
    /// The replica that is asked, which recovers, is not to wait for another one that is down (safety rules R6, R7).
    ProceedWithout {
        /// Which one is down.
        replica: ReplicaId,
    },
}

impl fmt::Display for LeadershipOrder {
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

/// An order was carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderDone {
    /// Who leads now, if anybody is known to.
    pub leader: Option<ReplicaId>,
    /// A replica was drained and leads all the same, for no other one could.
    pub still_leads: bool,
    /// For a person.
    pub message: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_logged_in_words() {
        let two = ReplicaId::new(2);
        let orders = [
            (LeadershipOrder::Transfer { to: Some(two) }, "transfer to replica 2"),
            (LeadershipOrder::Transfer { to: None }, "transfer to the fittest replica"),
            (LeadershipOrder::Drain { replica: None, undo: false }, "drain this replica"),
            (LeadershipOrder::Drain { replica: Some(two), undo: true }, "undo the drain of replica 2"),
            (LeadershipOrder::ProceedWithout { replica: two }, "proceed without replica 2"),
        ];
        for (order, words) in orders {
            assert_eq!(order.to_string(), words);
        }
    }
}
