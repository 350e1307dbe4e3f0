//! Services, through which a crate exchanges messages with the same crate on other replicas.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::member::{Member, MemberKind};
use crate::message::Message;
use crate::service_id::ServiceId;

/// A protocol between replicas, with the types of its request and its response. Its crate declares it as a constant.
pub struct Service<Request, Response> {
    pub id: ServiceId,
    messages: PhantomData<fn(Request) -> Response>,
}

/// The requests that other replicas send to one service.
pub struct Inbox<Request, Response> {
    service: Service<Request, Response>,
    queue: mpsc::Receiver<Delivery>,
}

/// A request from another replica. Dropping it refuses the request.
pub struct ServiceRequest<Request, Response> {
    /// The sending replica, as identified by its certificate.
    pub from: ReplicaId,
    pub message: Request,
    pub reply: Reply<Response>,
}

/// The way back to the sender of a request.
pub struct Reply<Response>(oneshot::Sender<Bytes>, PhantomData<fn(Response)>);

/// The registry of the services running on this replica, by service number. The lock is held for one lookup or update.
#[derive(Clone, Default)]
pub struct Services(Arc<Mutex<BTreeMap<u8, OpenService>>>);

type OpenService = (ServiceId, mpsc::Sender<Delivery>);
type Delivery = (ReplicaId, Bytes, oneshot::Sender<Bytes>);

impl<Request, Response> Service<Request, Response> {
    pub const fn new(id: ServiceId) -> Self {
        Self { id, messages: PhantomData }
    }
}

impl<Request, Response> Copy for Service<Request, Response> {}

impl<Request, Response> Clone for Service<Request, Response> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Request: Message, Response: Message> Inbox<Request, Response> {
    /// Waits for the next request, and refuses those that cannot be decoded. It is cancel safe.
    pub async fn next(&mut self) -> ServiceRequest<Request, Response> {
        while let Some((from, bytes, reply)) = self.queue.recv().await {
            match Request::from_message(&bytes) {
                Some(message) => return ServiceRequest { from, message, reply: Reply(reply, PhantomData) },
                None => tracing::debug!(%from, service = self.service.id as u8, "cannot decode a request of another replica"),
            }
        }
        std::future::pending().await
    }

    /// Answers each request at once, forever. A request for which `answer` returns `None` is refused.
    pub async fn serve(mut self, mut answer: impl FnMut(ReplicaId, Request) -> Option<Response>) -> ! {
        loop {
            let ServiceRequest { from, message, reply } = self.next().await;
            if let Some(response) = answer(from, message) {
                reply.send(&response);
            }
        }
    }

    /// Handles up to `limit` requests at the same time, forever.
    pub async fn handle<F: Future<Output = ()>>(self, limit: usize, handle: impl FnMut(ServiceRequest<Request, Response>) -> F) {
        stream::unfold(self, async |mut inbox| Some((inbox.next().await, inbox))).for_each_concurrent(limit, handle).await;
    }
}

impl<Response: Message> Reply<Response> {
    /// Sends the response, unless the other replica has stopped waiting.
    pub fn send(self, response: &Response) {
        drop(self.0.send(response.to_message()));
    }

    /// Sends the result of `work`, or gives the work up as soon as the other replica stops waiting.
    pub async fn send_result_of(mut self, work: impl Future<Output = Response>) {
        tokio::select! {
            biased;
            () = self.0.closed() => {}
            response = work => self.send(&response),
        }
    }
}

impl Services {
    /// Registers a service. An earlier inbox of the same service gets no further requests.
    pub fn open<Request, Response>(&self, service: Service<Request, Response>) -> Inbox<Request, Response> {
        let (sender, queue) = mpsc::channel(service.id.queue());
        self.0.lock().insert(service.id as u8, (service.id, sender));
        Inbox { service, queue }
    }

    /// Passes a member's request to a service and waits for the response. Returns `None` if the service is not registered, is
    /// closed to witnesses and the member is one, has a full queue, or drops the request.
    pub async fn deliver(&self, from: &Member, service: u8, bytes: Bytes) -> Option<Bytes> {
        let (reply, answer) = oneshot::channel();
        let may_ask = |(id, _): &&OpenService| id.admits_witnesses() || from.kind == MemberKind::Full;
        self.0.lock().get(&service).filter(may_ask)?.1.try_send((from.name, bytes, reply)).ok()?;
        answer.await.ok()
    }
}
