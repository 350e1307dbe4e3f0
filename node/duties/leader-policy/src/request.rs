//! Defines an operator's leadership requests and their responses. A request is forwarded to the replica that can carry it out.

use ollin_link::{Service, ServiceId};
use ollin_protocol::units::ReplicaId;
use ollin_schema::{CommandRefused, RefusalCode};
use serde::{Deserialize, Serialize};

pub(crate) const REQUEST_SERVICE: Service<LeaderChangeRequest, LeaderChangeResponse> = Service::new(ServiceId::LeaderChanges);

/// An operator's request to change which replica leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaderChangeRequest {
    /// The leader should hand leadership over to another voter.
    Transfer {
        /// The replica that should take over, or `None` for the best available voter.
        to: Option<ReplicaId>,
    },
    /// The receiving replica should give up leadership and avoid it from now on, or end such a drain.
    Drain {
        /// True to cancel an earlier drain.
        undo: bool,
    },
}

/// The response to an operator's leadership request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaderChangeResponse {
    /// The request was carried out.
    Done {
        /// The current leader, if one is known.
        leader: Option<ReplicaId>,
        /// True if the replica was drained but still leads, because no other replica could take over.
        still_leads: bool,
        /// A description for the operator of what was done, with any caveats.
        message: String,
    },
    /// The request was refused or could not be completed.
    Refused(CommandRefused),
}

pub(crate) fn refuse(code: RefusalCode, message: String) -> LeaderChangeResponse {
    LeaderChangeResponse::Refused(CommandRefused { code, message })
}
