//! A simulated companion. The real router makes all of its decisions, and this module only carries requests over the network.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ollin_consensus::runtime;
use ollin_drop_in::{
    AnswerKind, ForwardFailure, LONGEST_WAIT, ProbeOutcome, ReplicaRating, RequestError, RequestRouter, keep_probing,
};
use parking_lot::Mutex;

use super::replica::{SigningReplica, SigningReplicas};
use crate::simulation::fault::FrameKind;
use crate::simulation::network::{CLIENT_HOST, SimulatedNetwork, world};
use crate::simulation::trace::HostId;

/// A health probe is small, and uses an old connection.
const PROBE: FrameKind = FrameKind { is_request: true, opens_connection: false, bytes: 20 };
/// An SQL statement fills a packet. A slot's duties need more connections than the companion keeps open.
const STATEMENT: FrameKind = FrameKind { is_request: true, opens_connection: true, bytes: 1_400 };

/// A replica's result for a request, with its meaning for the companion.
pub(super) type ReplicaResponse<T> = Result<(T, AnswerKind), RequestError>;

/// The companion of one node. Clones share the same state.
#[derive(Clone)]
pub(super) struct SimulatedCompanion {
    replicas: SigningReplicas,
    network: SimulatedNetwork,
    router: Arc<RequestRouter>,
    /// The listed hosts, each with its rating.
    hosts: Arc<[(HostId, Mutex<ReplicaRating>)]>,
}

impl SimulatedCompanion {
    /// Creates a companion that has just started, and lists `hosts` in a random order.
    pub(super) fn new(replicas: SigningReplicas, network: SimulatedNetwork, mut hosts: Vec<HostId>) -> Self {
        hosts.sort_by_cached_key(|_| world().random());
        let hosts = hosts.into_iter().map(|host| (host, Mutex::default())).collect();
        Self { replicas, network, router: Arc::default(), hosts }
    }

    /// Probes each replica once a second. This never returns.
    pub(super) async fn keep_probing(self) {
        let companion = &self;
        let probes: Vec<_> =
            self.hosts.iter().map(|(host, rating)| keep_probing(rating, move || companion.probe(*host), |_| ())).collect();
        join_all(probes).await;
    }

    /// Forwards a request that `handle` serves at a replica. Returns `None` if the node gets an error.
    pub(super) async fn forward<T, F>(&self, handle: impl FnOnce(SigningReplica) -> F + Clone + Send + 'static) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = ReplicaResponse<T>> + Send + 'static,
    {
        let ratings: Vec<_> = self.hosts.iter().map(|(_, rating)| rating).collect();
        let send = |position: usize, _| {
            let exchange = self.clone().exchange(self.hosts[position].0, STATEMENT, handle.clone());
            async move { Some(exchange.await.and_then(classify)) }
        };
        let routed = self.router.route(&ratings, Duration::ZERO, send).await;
        if let Some(late_copies) = routed.late_copies {
            drop(world().spawn(late_copies));
        }
        routed.result.ok().flatten()
    }

    async fn probe(&self, host: HostId) -> ProbeOutcome {
        let sent = runtime::now();
        let availability = self.clone().exchange(host, PROBE, |replica| async move { replica.claims.availability() }).await?;
        availability.map_err(|unavailable| ForwardFailure::AskElsewhere(unavailable.to_string()))?;
        Ok(runtime::elapsed(sent))
    }

    /// Carries a request to the replica on `host`, runs `handle` in that replica's process, and carries the result back.
    async fn exchange<T, F>(
        self,
        host: HostId,
        request: FrameKind,
        handle: impl FnOnce(SigningReplica) -> F + Send + 'static,
    ) -> Result<T, ForwardFailure>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let exchange = async {
            self.network.carry_for_client(CLIENT_HOST, host, request).await;
            let replica = self.replicas.on(host)?;
            let handling = world().spawn_in(replica.process, async move { handle(replica).await });
            let result = handling.await?;
            self.network.carry_for_client(host, CLIENT_HOST, FrameKind { bytes: request.bytes, ..FrameKind::default() }).await;
            Some(result)
        };
        let result = runtime::timeout(LONGEST_WAIT, exchange).await;
        result.ok().flatten().ok_or_else(|| ForwardFailure::Connection("no response".to_owned()))
    }
}

/// Converts a replica's response as its database port does. An error that the companion passes on becomes `None`.
fn classify<T>(response: ReplicaResponse<T>) -> Result<(Option<T>, AnswerKind), ForwardFailure> {
    match response {
        Ok((answer, kind)) => Ok((Some(answer), kind)),
        Err(error) => error.answer_kind().map(|kind| (None, kind)).ok_or_else(|| ForwardFailure::AskElsewhere(error.to_string())),
    }
}
