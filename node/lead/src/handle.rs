//! Routes an operator's leadership request to the leadership loop that can carry it out, on this replica or on another.

use std::time::Duration;

use futures::{StreamExt, stream};
use ollin_consensus::{Link, LinkError, SigningLog};
use ollin_link::Question;
use ollin_protocol::units::ReplicaId;
use ollin_schema::view::LeadershipSection;
use tokio::sync::{mpsc, oneshot, watch};

use crate::ask::{ASKS, Answer, Ask, refuse};

/// A handle for sending requests to this replica's leadership loop and reading its status.
#[derive(Clone)]
pub struct LeadHandle {
    pub(crate) log: SigningLog,
    pub(crate) link: Link,
    pub(crate) orders: mpsc::Sender<Order>,
    pub(crate) view: watch::Receiver<LeadershipSection>,
    /// The timeout for another replica's response.
    pub(crate) wait: Duration,
}

/// A message from a handle to the leadership loop.
pub(crate) enum Order {
    Ask {
        ask: Ask,
        reply: oneshot::Sender<Answer>,
    },
    /// The process is shutting down. The loop hands leadership over and then replies.
    Stop(oneshot::Sender<()>),
}

impl LeadHandle {
    /// Returns a watch channel with the loop's latest leadership status.
    pub fn view(&self) -> watch::Receiver<LeadershipSection> {
        self.view.clone()
    }

    /// Sends `ask` to the replica that must carry it out, and returns the response. A transfer goes to the leader. A drain goes
    /// to `replica`, which defaults to this replica.
    pub async fn order(&self, replica: Option<ReplicaId>, ask: Ask) -> Answer {
        let own = self.log.replica();
        let target = match ask {
            Ask::Drain { .. } => replica.unwrap_or(own),
            Ask::Transfer { .. } => match self.log.view().leader {
                Some(leader) => leader,
                None => {
                    return refuse("no_leader", "no leader is known: an election is under way, or no quorum answers".to_owned());
                }
            },
        };
        if target == own { self.ask_here(ask).await } else { self.ask_there(target, ask).await }
    }

    /// Serves the requests that other replicas forward. They run concurrently, so that undoing a drain does not wait for the
    /// drain to finish.
    pub(crate) async fn serve(&self, mut questions: mpsc::Receiver<Question>) {
        let serve_one = |Question { bytes, reply, .. }| async move {
            if let Some(ask) = ASKS.decode(&bytes) {
                drop(reply.send(ASKS.encode(&self.ask_here(ask).await)));
            }
        };
        stream::poll_fn(|context| questions.poll_recv(context)).for_each_concurrent(ASKS.queue, serve_one).await;
    }

    async fn ask_there(&self, to: ReplicaId, ask: Ask) -> Answer {
        let unknown = |reason: &str| {
            let advice = "it may have been done. See `ollin status`, then ask again";
            refuse("unknown", format!("replica {to} was asked and has not answered ({reason}): {advice}"))
        };
        match self.link.ask(to, &ASKS.encode(&ask), self.wait).await {
            Ok(answer) => ASKS.decode(&answer).unwrap_or_else(|| unknown("its response cannot be decoded")),
            Err(LinkError::Unknown { reason }) => unknown(&reason),
            Err(LinkError::Unreachable { reason }) => refuse("unreachable", format!("replica {to} does not answer: {reason}")),
            Err(LinkError::NotServing) => {
                refuse("unreachable", format!("replica {to} takes no commands now: it is starting or stopping"))
            }
            Err(LinkError::NotPermitted) => {
                let own = self.log.replica();
                refuse(
                    "witness",
                    format!("replica {own} is a witness, which cannot forward commands: ask at a full replica's admin port"),
                )
            }
        }
    }

    async fn ask_here(&self, ask: Ask) -> Answer {
        let (reply, answer) = oneshot::channel();
        let stopping = || refuse("stopping", "this replica is stopping: ask another one".to_owned());
        if self.orders.send(Order::Ask { ask, reply }).await.is_err() {
            return stopping();
        }
        answer.await.unwrap_or_else(|_| stopping())
    }

    /// Hands leadership over before shutdown, if this replica leads. Returns once it no longer leads, the hand-over has failed,
    /// or the timeout has passed.
    pub async fn stop(&self) {
        let (done, stopped) = oneshot::channel();
        if self.orders.send(Order::Stop(done)).await.is_ok() {
            // Ignore errors. If the loop has already ended, there is nothing left to hand over.
            let _ = tokio::time::timeout(self.wait, stopped).await;
        }
    }
}
