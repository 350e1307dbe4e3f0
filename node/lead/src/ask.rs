//! What an operator asks about leadership, on its way to the replica that can do it.

use ollin_link::{Audience, Service};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

/// An [`Ask`], answered by an [`Answer`].
pub(crate) const ASKS: Service = Service { number: 3, version: 1, audience: Audience::FullMembers, queue: 16 };

/// What is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ask {
    /// The leader hands over; `None`: to the best voter there is.
    Transfer {
        /// To whom.
        to: Option<ReplicaId>,
    },
    /// The replica that is asked does not want to lead any more, or does again.
    Drain {
        /// Whether a drain is taken back.
        undo: bool,
    },
}

/// What came of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// It is done.
    Done {
        /// Who leads now, if anybody is known to.
        leader: Option<ReplicaId>,
        /// The replica was drained and leads all the same, for no other one could.
        still_leads: bool,
        /// For a person: what was done, and what is left to be known.
        message: String,
    },
    /// Nothing was done.
    Refused {
        /// For programs.
        code: String,
        /// For a person.
        message: String,
    },
}

pub(crate) fn refuse(code: &str, message: String) -> Answer {
    Answer::Refused { code: code.to_owned(), message }
}
