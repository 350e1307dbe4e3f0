//! Routes an operator's leadership request to the leadership loop that can carry it out, on this replica or on another.

use std::time::Duration;

use ollin_consensus::{LinkError, ServiceLink, SigningLog};
use ollin_link::{Inbox, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use ollin_schema::RefusalCode;
use ollin_schema::view::LeadershipSection;
use tokio::sync::{mpsc, oneshot, watch};

use crate::request::{LeaderChangeRequest, LeaderChangeResponse, REQUEST_SERVICE, refuse};

/// The time that another replica gets for a request in a quick cluster, apart from its wait for a safe moment in the slot.
const REMOTE_TIMEOUT: Duration = Duration::from_secs(10);

/// A handle for sending requests to this replica's leadership loop and reading its status.
#[derive(Clone)]
pub struct LeaderPolicyHandle {
    pub(crate) log: SigningLog,
    pub(crate) link: ServiceLink<LeaderChangeRequest, LeaderChangeResponse>,
    pub(crate) is_witness: bool,
    pub(crate) requests: mpsc::Sender<PolicyMessage>,
    pub(crate) view: watch::Receiver<LeadershipSection>,
    /// The timeout for another replica's response.
    pub(crate) timeout: Duration,
}

/// A message from a handle to the leadership loop.
pub(crate) enum PolicyMessage {
    Ask {
        ask: LeaderChangeRequest,
        reply: oneshot::Sender<LeaderChangeResponse>,
    },
    /// The process is shutting down. The loop hands leadership over and then replies.
    Stop(oneshot::Sender<()>),
}

impl LeaderPolicyHandle {
    /// Returns a watch channel with the loop's latest leadership status.
    pub fn view(&self) -> watch::Receiver<LeadershipSection> {
        self.view.clone()
    }

    /// Sends `ask` to the replica that must carry it out, and returns the response. A transfer goes to the leader. A drain goes
    /// to `replica`, which defaults to this replica.
    pub async fn request(&self, replica: Option<ReplicaId>, ask: LeaderChangeRequest) -> LeaderChangeResponse {
        let own = self.log.replica();
        let target = match ask {
            LeaderChangeRequest::Drain { .. } => replica.unwrap_or(own),
            LeaderChangeRequest::Transfer { .. } => match self.log.view().leader {
                Some(leader) => leader,
                None => {
                    return refuse(
                        RefusalCode::NoLeader,
                        "no leader is known: an election is under way, or no quorum answers".to_owned(),
                    );
                }
            },
        };
        if target == own { self.send_local(ask).await } else { self.send_remote(target, ask).await }
    }

    /// Serves the requests that other replicas forward. They run concurrently, so that undoing a drain does not wait for the
    /// drain to finish.
    pub(crate) async fn serve(&self, requests: Inbox<LeaderChangeRequest, LeaderChangeResponse>) {
        let serve_one = async |ServiceRequest { message, reply, .. }: ServiceRequest<_, LeaderChangeResponse>| {
            if !self.log.is_halted() {
                reply.send(&self.send_local(message).await);
            }
        };
        requests.handle(REQUEST_SERVICE.id.queue(), serve_one).await;
    }

    async fn send_remote(&self, to: ReplicaId, ask: LeaderChangeRequest) -> LeaderChangeResponse {
        let own = self.log.replica();
        // The other replica would refuse a witness too, but without a reason.
        if self.is_witness {
            let message =
                format!("replica {own} is a witness, which cannot forward commands: ask at a full replica's admin port");
            return refuse(RefusalCode::Witness, message);
        }
        if self.log.is_halted() {
            return refuse(
                RefusalCode::Unreachable,
                format!("replica {own} is halted, so it cannot forward commands: ask another one"),
            );
        }
        let unknown = |reason: &str| {
            let advice = "it may have been done. See `ollin status`, then ask again";
            refuse(RefusalCode::Unknown, format!("replica {to} was asked and has not answered ({reason}): {advice}"))
        };
        let timeout = self.timeout.max(self.log.pace().stretch(REMOTE_TIMEOUT));
        match self.link.ask(to, &ask, timeout).await {
            Ok(answer) => answer,
            Err(LinkError::Timeout { .. }) => unknown("the request has timed out"),
            Err(LinkError::Unknown { reason }) => unknown(&reason),
            Err(LinkError::Unreachable { reason }) => {
                refuse(RefusalCode::Unreachable, format!("replica {to} does not answer: {reason}"))
            }
            Err(LinkError::NotServing) => refuse(
                RefusalCode::Unreachable,
                format!("replica {to} takes no commands now: it is starting, stopping or halted"),
            ),
        }
    }

    async fn send_local(&self, ask: LeaderChangeRequest) -> LeaderChangeResponse {
        let (reply, answer) = oneshot::channel();
        let stopping = || refuse(RefusalCode::Stopping, "this replica is stopping: ask another one".to_owned());
        if self.requests.send(PolicyMessage::Ask { ask, reply }).await.is_err() {
            return stopping();
        }
        answer.await.unwrap_or_else(|_| stopping())
    }

    /// Hands leadership over before shutdown, if this replica leads. Returns once it no longer leads, the hand-over has failed,
    /// or the timeout has passed.
    pub async fn stop(&self) {
        let (done, stopped) = oneshot::channel();
        if self.requests.send(PolicyMessage::Stop(done)).await.is_ok() {
            // Ignore errors. If the loop has already ended, there is nothing left to hand over.
            let _ = tokio::time::timeout(self.timeout, stopped).await;
        }
    }
}
