//! The queueing and forwarding of requests that any replica accepts but only the leader executes.

use std::time::Duration;

use ollin_link::Lane;
use tokio::sync::oneshot;

use super::SigningLog;
use crate::log_error::LogError;
use crate::runtime;
use crate::transport::{ForwardedRequest, ForwardedResponder, FrameRefusal, FrameRequest, FrameResponse, TransportCallError};

impl SigningLog {
    /// Queues a request that only the leader can execute, and waits for the result. Requests that other replicas have forwarded
    /// share the queue. Returns the refusal `busy` if the queue is full.
    pub(super) async fn queue<T, R>(
        &self,
        order: impl FnOnce(ForwardedResponder<T, R>) -> ForwardedRequest,
        busy: R,
    ) -> Result<T, LogError<R>> {
        let (started, (answer, answered)) = (runtime::now(), oneshot::channel());
        self.inner.leader_requests.try_send(order(answer)).map_err(|_| busy)?;
        answered.await.unwrap_or_else(|_| Err(LogError::unknown(started)))
    }

    /// Forwards a request to the leader and decodes the response with `read`. `as_witness` is the refusal to return if the leader
    /// does not permit the request because this replica is a witness.
    pub(super) async fn forward_to_leader<T, R>(
        &self,
        request: FrameRequest,
        wait: Duration,
        read: fn(FrameResponse) -> Option<Result<T, R>>,
        as_witness: Option<R>,
    ) -> Result<T, LogError<R>> {
        let (started, writer) = (runtime::now(), &self.inner.writer);
        let leader = writer.leader().filter(|leader| *leader != self.inner.shared.me.raft_id);
        let Some(leader) = leader else { return Err(writer.not_leader()) };
        match self.inner.client.call(leader, Lane::Heartbeat, request, self.pace().stretch(wait)).await.map(read) {
            Ok(Some(answer)) => Ok(answer?),
            Err(TransportCallError::Refused { refused: FrameRefusal::NotPermitted { .. }, .. }) => {
                Err(as_witness.map_or_else(|| writer.not_leader(), LogError::Refused))
            }
            Err(TransportCallError::Unreachable { .. } | TransportCallError::Refused { .. }) => Err(writer.not_leader()),
            Ok(None) | Err(TransportCallError::Timeout { .. } | TransportCallError::Broken { .. }) => {
                Err(LogError::unknown(started))
            }
        }
    }
}
