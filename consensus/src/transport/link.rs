//! Lets a service of another crate send messages to the other replicas. The signing log supplies the member list, but does not
//! interpret the messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_link::{Lane, Member, MemberKind, Message, Service, ServiceEnvelope, WireError};
use ollin_protocol::units::ReplicaId;

use super::client::TransportClient;
use super::peers::TransportState;
use crate::pace::Pace;
use crate::primitives::incarnation::RaftId;
use crate::runtime;

/// The time without contact after which a replica is left out of `ServiceLink::replicas`, because a request to it would probably
/// time out.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(3);

/// A handle with which one service sends requests to the same service on other replicas.
pub struct ServiceLink<Request, Response> {
    service: Service<Request, Response>,
    shared: TransportState,
    client: TransportClient,
}

/// A response that the other replica has made at some moment between `sent` and `received`.
#[derive(Clone, Copy, Debug)]
pub struct Timed<Response> {
    pub value: Response,
    pub sent: Instant,
    pub received: Instant,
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
    /// The other replica may still process the message.
    #[error("none within {} ms", limit.as_millis())]
    Timeout { limit: Duration },
    /// No valid response arrived, but the other replica may have processed the message.
    #[error("{reason}")]
    Unknown { reason: String },
}

impl<Request: Message, Response: Message> ServiceLink<Request, Response> {
    pub(crate) fn new(service: Service<Request, Response>, shared: &TransportState, client: &TransportClient) -> Self {
        Self { service, shared: shared.clone(), client: client.clone() }
    }

    /// Returns how slowly the cluster works at present.
    pub fn pace(&self) -> Pace {
        self.shared.pace.get()
    }

    /// Returns the other members.
    pub fn members(&self) -> BTreeSet<ReplicaId> {
        self.others(|_, _| true)
    }

    /// Returns the other members that are no witnesses.
    pub fn full_members(&self) -> BTreeSet<ReplicaId> {
        self.others(|_, member| member.kind == MemberKind::Full)
    }

    /// Returns the other full members with which this replica has had contact lately.
    pub fn replicas(&self) -> BTreeSet<ReplicaId> {
        let timeout = self.pace().extend(CONTACT_TIMEOUT);
        self.others(|id, member| member.kind == MemberKind::Full && self.shared.last_heard(id).is_some_and(|ago| ago <= timeout))
    }

    /// Sends `request` to `replica`. `wait` is the timeout in a quick cluster, and is extended as by [`Pace::extend`].
    ///
    /// # Errors
    /// [`LinkError`].
    pub async fn ask(&self, replica: ReplicaId, request: &Request, wait: Duration) -> Result<Response, LinkError> {
        self.send(self.service.id.lane(), replica, request, self.pace().extend(wait)).await
    }

    /// Asks like [`Self::ask`], but on a connection of its own, so that a large response holds up no other message.
    ///
    /// # Errors
    /// [`LinkError`].
    pub async fn ask_apart(&self, replica: ReplicaId, request: &Request, wait: Duration) -> Result<Response, LinkError> {
        self.send(None, replica, request, self.pace().extend(wait)).await
    }

    /// Asks all `replicas` at once, and returns the responses that have arrived.
    pub async fn ask_all(
        &self,
        replicas: BTreeSet<ReplicaId>,
        request: &Request,
        wait: Duration,
    ) -> BTreeMap<ReplicaId, Response> {
        let responses = join_all(replicas.iter().map(|replica| self.ask(*replica, request, wait))).await;
        replicas.into_iter().zip(responses).filter_map(|(replica, response)| Some((replica, response.ok()?))).collect()
    }

    /// Asks for a response that is of no use after `limit`, which the pace does not extend.
    ///
    /// # Errors
    /// [`LinkError`].
    pub async fn ask_within(&self, replica: ReplicaId, request: &Request, limit: Duration) -> Result<Timed<Response>, LinkError> {
        let sent = runtime::now();
        let value = self.send(self.service.id.lane(), replica, request, limit).await?;
        // A timeout does not fire if the response arrives while this process is paused.
        let received = runtime::now();
        if received > sent + limit { Err(LinkError::Timeout { limit }) } else { Ok(Timed { value, sent, received }) }
    }

    async fn send(&self, lane: Option<Lane>, to: ReplicaId, request: &Request, limit: Duration) -> Result<Response, LinkError> {
        let envelope =
            ServiceEnvelope { cluster: self.shared.me.cluster, service: self.service.id as u8, message: request.to_message() };
        let response = runtime::timeout(limit, self.client.send_envelope(to, lane, envelope.encode())).await;
        Response::from_message(&response.map_err(|_| LinkError::Timeout { limit })??)
            .ok_or_else(|| LinkError::Unknown { reason: "its response cannot be decoded".to_owned() })
    }

    fn others(&self, select: impl Fn(RaftId, &Member) -> bool) -> BTreeSet<ReplicaId> {
        let others = self.shared.members().into_iter().filter(|(_, member)| member.name != self.shared.me.name);
        others.filter(|(id, member)| select(*id, member)).map(|(_, member)| member.name).collect()
    }
}

impl<Request: Message, Response: Message> Clone for ServiceLink<Request, Response> {
    fn clone(&self) -> Self {
        Self::new(self.service, &self.shared, &self.client)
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
