//! Holds the companion's clients for all replicas, and sends an official node's requests through them.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use futures::future::join;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::failure::ForwardFailure;
use super::latency::upload_time;
use super::pool::ReplicaConnection;
use super::replica::ReplicaClient;
use super::router::{RequestRouter, RoutedRequest};
use crate::secrets::{Login, Secrets};

/// The companion's client for all replicas of the cluster. Each of its locks is held for a single read or update.
pub(super) struct Forwarder {
    /// The current replicas. A request keeps the list with which it began.
    replicas: Mutex<Arc<[Arc<ReplicaClient>]>>,
    router: RequestRouter,
    /// The tasks that read and discard responses that arrive after another replica has served the same request, so that their
    /// connections can be reused.
    late_copies: Mutex<JoinSet<()>>,
}

/// The error for a request that no replica served or refused, because each was unreachable, unavailable or misconfigured. Its
/// message lists each replica's latest failure.
#[derive(Debug)]
pub(super) struct NoFinalResponse {
    /// Each replica's host and latest failure. The failure is `None` if the replica did not respond.
    failures: Vec<(String, Option<ForwardFailure>)>,
    waited: Duration,
}

impl Forwarder {
    pub(super) fn new(replicas: Vec<ReplicaClient>) -> Self {
        let replicas = Mutex::new(replicas.into_iter().map(Arc::new).collect());
        Self { replicas, router: RequestRouter::default(), late_copies: Mutex::default() }
    }

    pub(super) fn replicas(&self) -> Arc<[Arc<ReplicaClient>]> {
        Arc::clone(&self.replicas.lock())
    }

    /// Replaces the list of replicas. Those that stay keep their connections and their rating.
    pub(super) fn replace_replicas(&self, listed: Vec<ReplicaClient>) {
        let old = self.replicas();
        for removed in old.iter().filter(|old| listed.iter().all(|new| new.endpoint.host != old.endpoint.host)) {
            // A series cannot be deleted, and a 0 would raise an alert.
            metrics::gauge!("ollin_companion_replica_serves", "replica" => removed.endpoint.host.to_string()).set(f64::NAN);
        }
        let reuse = |new: ReplicaClient| {
            old.iter().find(|old| old.endpoint.host == new.endpoint.host).cloned().unwrap_or_else(|| Arc::new(new))
        };
        *self.replicas.lock() = listed.into_iter().map(reuse).collect();
    }

    /// Sends `request` to the replicas, and returns the response that [`RequestRouter::route`] selects. Lists of accounts are combined.
    pub(super) async fn forward<C: ReplicaConnection>(
        &self,
        login: &Login,
        request: Bytes,
    ) -> Result<C::Answer, NoFinalResponse> {
        let replicas = self.replicas();
        let ratings: Vec<_> = replicas.iter().map(|replica| &replica.rating).collect();
        let started = Instant::now();
        let mut is_first = true;
        let send = |index: usize, answered: CancellationToken| {
            let replica = Arc::clone(&replicas[index]);
            let host = replica.endpoint.host.to_string();
            if std::mem::take(&mut is_first) {
                metrics::counter!("ollin_companion_requests_total", "replica" => host, "port" => C::PORT).increment(1);
            } else {
                metrics::counter!("ollin_companion_copies_total", "replica" => host, "port" => C::PORT).increment(1);
            }
            let login = login.clone();
            let request = request.clone();
            async move {
                let result = replica.send_copy::<C>(&login, request, &answered).await?;
                Some(result.map(|answer| {
                    let kind = C::kind_of(&answer);
                    (answer, kind)
                }))
            }
        };
        let RoutedRequest { result, other_answers, late_copies } = self.router.route(&ratings, upload_time(&request), send).await;
        if let Some(late_copies) = late_copies {
            self.finish_in_background(late_copies);
        }
        result.map(|answer| C::combine(answer, other_answers)).map_err(|failures| {
            metrics::counter!("ollin_companion_unanswered_total", "port" => C::PORT).increment(1);
            let failures = failures.into_iter().map(|tried| (replicas[tried.replica].endpoint.host.to_string(), tried.failure));
            NoFinalResponse { failures: failures.collect(), waited: started.elapsed() }
        })
    }

    /// Checks whether at least one replica passed its latest health probe.
    pub(super) fn has_healthy_replica(&self) -> bool {
        self.replicas().iter().any(|replica| replica.rating.lock().serves() == Some(true))
    }

    /// Returns the indexes of the replicas in the order in which a request tries them.
    pub(super) fn order(replicas: &[Arc<ReplicaClient>]) -> Vec<usize> {
        RequestRouter::order(&replicas.iter().map(|replica| &replica.rating).collect::<Vec<_>>())
    }

    pub(super) async fn probe_forever(&self, secrets: &Secrets) -> ! {
        let replicas = self.replicas();
        let mut probes: FuturesUnordered<_> =
            replicas.iter().map(|replica| join(replica.probe_forever(secrets), replica.check_path_forever(secrets))).collect();
        match probes.next().await {
            Some((never, _)) => never,
            None => std::future::pending().await,
        }
    }

    fn finish_in_background(&self, copies: impl Future<Output = ()> + Send + 'static) {
        let mut late_copies = self.late_copies.lock();
        while late_copies.try_join_next().is_some() {}
        late_copies.spawn(copies);
    }
}

impl NoFinalResponse {
    /// Checks whether every replica failed because the secret, the certificate authority or the database name does not match.
    pub(super) fn is_misconfigured(&self) -> bool {
        self.failures.iter().all(|(_, failure)| matches!(failure, Some(ForwardFailure::Misconfigured(_))))
    }
}

impl fmt::Display for NoFinalResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_misconfigured() {
            f.write_str("no replica accepts this companion's settings")?;
        } else {
            write!(f, "no replica has answered within {} s, see `ollin status`", self.waited.as_secs())?;
        }
        self.failures.iter().try_for_each(|(host, failure)| match failure {
            Some(failure) => write!(f, "; {host}: {failure}"),
            None => write!(f, "; {host}: no answer"),
        })
    }
}
