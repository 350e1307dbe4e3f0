//! Orders about leadership, on their way to the loop that can carry them out: this replica's, or another one's.

use std::time::Duration;

use futures::{StreamExt, stream};
use ollin_consensus::{Link, LinkError, SigningLog};
use ollin_link::Question;
use ollin_protocol::units::ReplicaId;
use ollin_rpc::view::LeadershipSection;
use tokio::sync::{mpsc, oneshot, watch};

use crate::ask::{ASKS, Answer, Ask, refuse};

/// The way to the loop.
#[derive(Clone)]
pub struct LeadHandle {
    pub(crate) log: SigningLog,
    pub(crate) link: Link,
    pub(crate) orders: mpsc::Sender<Order>,
    pub(crate) view: watch::Receiver<LeadershipSection>,
    /// How long another replica may take to answer.
    pub(crate) wait: Duration,
}

/// What the loop is told.
pub(crate) enum Order {
    Ask {
        ask: Ask,
        reply: oneshot::Sender<Answer>,
    },
    /// The process ends: hand over, then answer.
    Stop(oneshot::Sender<()>),
}

impl LeadHandle {
    /// What the loop sees.
    pub fn view(&self) -> watch::Receiver<LeadershipSection> {
        self.view.clone()
    }

    /// Has `ask` answered by the replica that it concerns: the leader for a transfer, `replica` (this one, if none is named) for
    /// a drain.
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

    /// Answers the asks of other replicas, several at once: one that takes a drain back must not wait for that drain.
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
            Ok(answer) => ASKS.decode(&answer).unwrap_or_else(|| unknown("an answer of another kind")),
            Err(LinkError::Unknown { reason }) => unknown(&reason),
            Err(LinkError::Unreachable { reason }) => refuse("unreachable", format!("replica {to} does not answer: {reason}")),
            Err(LinkError::NotServing) => {
                refuse("unreachable", format!("replica {to} takes no commands now: it is starting or stopping"))
            }
            Err(LinkError::NotPermitted) => {
                let own = self.log.replica();
                refuse(
                    "witness",
                    format!("replica {own} is a witness, which gives no orders: ask at a full replica's admin port"),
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

    /// Hands over if this replica leads; returns when it no longer does, or cannot, in bounded time.
    pub async fn stop(&self) {
        let (done, stopped) = oneshot::channel();
        if self.orders.send(Order::Stop(done)).await.is_ok() {
            // An error means that the loop has ended: nothing is left to hand over.
            let _ = tokio::time::timeout(self.wait, stopped).await;
        }
    }
}
