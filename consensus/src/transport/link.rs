//! Lets a service of another crate send messages to the other replicas. The signing log supplies the member list, but does not
//! interpret the messages.

use std::time::Duration;

use bytes::Bytes;
use ollin_link::{Lane, MemberKind, Service, ServiceEnvelope, WireError};
use ollin_protocol::units::ReplicaId;

use super::client::{TransportCallError, TransportClient};
use super::frame::{FrameRefusal, FrameRequest, FrameResponse};
use super::inline::{ASKS, DRAFTS, InlineMessage, REPORTS};
use super::peers::TransportState;
use crate::pace::Pace;
use crate::runtime::timeout;

/// The time without contact after which a replica is left out of `ServiceLink::replicas`, because a request to it would probably
/// time out.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(3);

/// A handle with which one service sends requests to the same service on other replicas. Each timeout is that for a quick cluster,
/// and is extended as by [`Pace::extend`].
#[derive(Clone)]
pub struct ServiceLink {
    pub(crate) service: Service,
    pub(crate) shared: TransportState,
    pub(crate) client: TransportClient,
}

/// An error from sending a service message to another replica.
#[derive(Debug, thiserror::Error)]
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

impl ServiceLink {
    /// Returns how slowly the cluster works at present.
    pub fn pace(&self) -> Pace {
        self.shared.pace.get()
    }

    /// Returns the other full members with which this replica has had contact lately.
    pub fn replicas(&self) -> Vec<ReplicaId> {
        let timeout = self.pace().extend(CONTACT_TIMEOUT);
        let others = self.shared.members().into_iter().filter(|(_, member)| member.name != self.shared.me.name);
        others
            .filter(|(id, member)| {
                member.kind == MemberKind::Full && self.shared.last_heard(*id).is_some_and(|ago| ago <= timeout)
            })
            .map(|(_, member)| member.name)
            .collect()
    }

    /// Sends `message` to the same service on `replica` and returns the response.
    ///
    /// # Errors
    /// [`LinkError`], at the latest after `wait`.
    pub async fn ask(&self, replica: ReplicaId, message: &[u8], wait: Duration) -> Result<Bytes, LinkError> {
        let extended = self.pace().extend(wait);
        let Some(request) = self.in_frame(message) else {
            return self
                .ask_on(Some(Lane::Link), replica, message, wait)
                .await
                .unwrap_or_else(|| Err(LinkError::Unknown { reason: format!("none within {} ms", extended.as_millis()) }));
        };
        let id = self
            .shared
            .id(replica)
            .ok_or_else(|| LinkError::Unreachable { reason: "no member has this replica id".to_owned() })?;
        match (self.service.number, self.client.call(id, Lane::Heartbeat, request, extended).await?) {
            (REPORTS, FrameResponse::Report(answer))
            | (ASKS, FrameResponse::Answer(answer))
            | (DRAFTS, FrameResponse::Ready(answer)) => Ok(answer.message()),
            _ => Err(LinkError::Unknown { reason: "an answer of another kind".to_owned() }),
        }
    }

    /// Sends `message` on the connection of `lane`, or without one on a connection that is opened for it alone. Returns `None` if
    /// no response arrives within `wait`.
    pub async fn ask_on(
        &self,
        lane: Option<Lane>,
        replica: ReplicaId,
        message: &[u8],
        wait: Duration,
    ) -> Option<Result<Bytes, LinkError>> {
        let message = Bytes::copy_from_slice(message);
        let envelope = ServiceEnvelope { cluster: self.shared.me.cluster, service: self.service.number, message };
        let wait = self.pace().extend(wait);
        Some(timeout(wait, self.client.send_envelope(replica, lane, envelope.encode())).await.ok()?.map_err(LinkError::from))
    }

    fn in_frame(&self, message: &[u8]) -> Option<FrameRequest> {
        let request = match self.service.number {
            REPORTS => FrameRequest::Report,
            ASKS => FrameRequest::Ask,
            DRAFTS => FrameRequest::Draft,
            _ => return None,
        };
        InlineMessage::of(message).map(request)
    }
}

impl From<WireError> for LinkError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::Unreachable { reason } | WireError::PortClosed { reason } => Self::Unreachable { reason },
            WireError::Broken { reason } => Self::Unknown { reason },
        }
    }
}

impl From<TransportCallError> for LinkError {
    fn from(error: TransportCallError) -> Self {
        match error {
            TransportCallError::Refused { refused: FrameRefusal::NotServing { .. } | FrameRefusal::Halted { .. }, .. } => {
                Self::NotServing
            }
            TransportCallError::Refused { refused: FrameRefusal::NotPermitted { .. }, .. } => Self::NotPermitted,
            TransportCallError::Refused { .. } | TransportCallError::Unreachable { .. } => {
                Self::Unreachable { reason: error.to_string() }
            }
            TransportCallError::Timeout { .. } | TransportCallError::Broken { .. } => Self::Unknown { reason: error.to_string() },
        }
    }
}
