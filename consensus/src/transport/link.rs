//! Lets a service of another crate send messages to the other replicas. The signing log supplies the member list, but does not
//! interpret the messages.

use std::time::Duration;

use bytes::Bytes;
use ollin_link::{Envelope, Lane, MemberKind, Service, WireError};
use ollin_protocol::units::ReplicaId;

use super::client::{CallError, Client};
use super::frame::{Refused, Request, Response};
use super::inline::{ASKS, DRAFTS, Inline, REPORTS};
use super::peers::Shared;

/// The time without contact after which a replica is left out of `Link::replicas`, because a request to it would probably time
/// out.
const SILENT: Duration = Duration::from_secs(3);

/// A handle with which one service sends requests to the same service on other replicas.
#[derive(Clone)]
pub struct Link {
    pub(crate) service: Service,
    pub(crate) shared: Shared,
    pub(crate) client: Client,
}

/// An error from sending a service message to another replica.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each message explains its fields")]
pub enum LinkError {
    /// The message did not reach the service.
    #[error("{reason}")]
    Unreachable { reason: String },
    /// The other replica is starting, stopping or halted.
    #[error("it does not serve that now")]
    NotServing,
    /// This replica is a witness, and the service is for full members.
    #[error("a witness may not ask for that")]
    NotPermitted,
    /// No valid response arrived, but the other replica may have processed the message.
    #[error("{reason}")]
    Unknown { reason: String },
}

impl Link {
    /// Returns the other full members with which this replica has had contact in the last three seconds.
    pub fn replicas(&self) -> Vec<ReplicaId> {
        let others = self.shared.members().into_iter().filter(|(_, member)| member.name != self.shared.me.name);
        others
            .filter(|(id, member)| {
                member.kind == MemberKind::Full && self.shared.last_heard(*id).is_some_and(|ago| ago <= SILENT)
            })
            .map(|(_, member)| member.name)
            .collect()
    }

    /// Sends `message` to the same service on `replica` and returns the response.
    ///
    /// # Errors
    /// [`LinkError`], at the latest after `wait`.
    pub async fn ask(&self, replica: ReplicaId, message: &[u8], wait: Duration) -> Result<Bytes, LinkError> {
        let Some(request) = self.in_frame(message) else {
            let (cluster, message) = (self.shared.me.cluster, Bytes::copy_from_slice(message));
            let envelope = Envelope { cluster, service: self.service.number, message };
            return Ok(self.client.send_envelope(replica, envelope.encode(), wait).await?);
        };
        let id = self
            .shared
            .id(replica)
            .ok_or_else(|| LinkError::Unreachable { reason: "no member has this replica id".to_owned() })?;
        match (self.service.number, self.client.call(id, Lane::Heartbeat, request, wait).await?) {
            (REPORTS, Response::Report(answer)) | (ASKS, Response::Answer(answer)) | (DRAFTS, Response::Ready(answer)) => {
                Ok(answer.message())
            }
            _ => Err(LinkError::Unknown { reason: "an answer of another kind".to_owned() }),
        }
    }

    fn in_frame(&self, message: &[u8]) -> Option<Request> {
        let request = match self.service.number {
            REPORTS => Request::Report,
            ASKS => Request::Ask,
            DRAFTS => Request::Draft,
            _ => return None,
        };
        Inline::of(message).map(request)
    }
}

impl From<WireError> for LinkError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::Unreachable { reason } => Self::Unreachable { reason },
            WireError::Broken { reason } => Self::Unknown { reason },
        }
    }
}

impl From<CallError> for LinkError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused { refused: Refused::NotServing { .. } | Refused::Halted { .. }, .. } => Self::NotServing,
            CallError::Refused { refused: Refused::NotPermitted { .. }, .. } => Self::NotPermitted,
            CallError::Refused { .. } | CallError::Unreachable { .. } => Self::Unreachable { reason: error.to_string() },
            CallError::Timeout { .. } | CallError::Broken { .. } => Self::Unknown { reason: error.to_string() },
        }
    }
}
