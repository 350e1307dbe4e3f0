//! Services, through which a crate exchanges messages with the same crate on other replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};

use crate::member::{Member, MemberKind};

/// The description of one crate's protocol between replicas. The crate declares it as a constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Service {
    /// The service's number, which is never reused for another service. `docs/dev/ARCHITECTURE.md` lists the numbers in use.
    pub number: u8,
    /// The version of the service's message format. A release must read each version that the previous release sends, or replicas
    /// cannot be upgraded one at a time.
    pub version: u8,
    /// The members that may send requests to this service.
    pub audience: Audience,
    /// The maximum number of incoming requests that may wait for the service to handle them. Further requests are refused.
    pub queue: usize,
}

/// The set of members that may send requests to a service (safety rule R24).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// All members may send requests, including witnesses.
    Members,
    /// The service accepts requests only from full replicas, which hold keys.
    FullMembers,
}

/// A request from another replica to a service, with a channel for the response. Dropping it refuses the request.
#[derive(Debug)]
pub struct ServiceRequest {
    /// The sending replica, as identified by its certificate.
    pub from: ReplicaId,
    /// The request as written by `Service::encode`, which is a version byte followed by postcard data.
    pub bytes: Bytes,
    /// The channel for the response. It closes if the sender stops waiting.
    pub reply: oneshot::Sender<Bytes>,
}

/// The registry of the services running on this replica, by service number. The lock is held for one lookup or update.
#[derive(Clone, Default)]
pub struct Services(Arc<Mutex<BTreeMap<u8, Inbox>>>);

struct Inbox {
    audience: Audience,
    questions: mpsc::Sender<ServiceRequest>,
}

impl Service {
    /// Encodes a message as the service's version byte followed by its postcard encoding.
    pub fn encode(&self, message: &impl Serialize) -> Bytes {
        postcard::serialize_with_flavor(message, vec![self.version]).expect("every sequence has a known length").into()
    }

    /// Decodes a message written by [`Self::encode`]. Returns `None` for another version, malformed input or trailing bytes.
    pub fn decode<T: DeserializeOwned>(&self, bytes: &[u8]) -> Option<T> {
        postcard::from_bytes_exact(bytes.strip_prefix(&[self.version])?).ok()
    }
}

impl Services {
    /// Registers a service and returns the receiver for its requests. Any earlier receiver for the same service gets no further
    /// requests.
    pub fn open(&self, service: Service) -> mpsc::Receiver<ServiceRequest> {
        let (questions, opened) = mpsc::channel(service.queue);
        self.0.lock().insert(service.number, Inbox { audience: service.audience, questions });
        opened
    }

    /// Passes a member's request to a service and waits for the response. Returns `None` if the service is not registered, is
    /// closed to witnesses and the member is one, has a full queue, or drops the request.
    pub async fn deliver(&self, from: &Member, service: u8, bytes: Bytes) -> Option<Bytes> {
        let (reply, answer) = oneshot::channel();
        let may_ask = |inbox: &&Inbox| inbox.audience == Audience::Members || from.kind == MemberKind::Full;
        self.0.lock().get(&service).filter(may_ask)?.questions.try_send(ServiceRequest { from: from.name, bytes, reply }).ok()?;
        answer.await.ok()
    }
}
