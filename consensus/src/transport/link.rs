//! Lets a service of another crate send messages to the other replicas. The signing log supplies the member list, but does not
//! interpret the messages.

use std::time::Duration;

use bytes::Bytes;
use ollin_link::{Lane, MemberKind, Service, ServiceEnvelope, WireError};
use ollin_protocol::units::ReplicaId;

use super::client::TransportClient;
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
    /// The service is not running on the other replica, which may be starting or stopping, or it has refused the message.
    #[error("it does not serve that now")]
    NotServing,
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
        let timed_out = || LinkError::Unknown { reason: format!("none within {} ms", self.pace().extend(wait).as_millis()) };
        self.ask_on(Some(Lane::Link), replica, message, wait).await.ok_or_else(timed_out)?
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
}

impl From<WireError> for LinkError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::Unreachable { reason } | WireError::PortClosed { reason } => Self::Unreachable { reason },
            WireError::Broken { reason } => Self::Unknown { reason },
            WireError::NotServed => Self::NotServing,
        }
    }
}
