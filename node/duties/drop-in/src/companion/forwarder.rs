//! Sends an official node's request to the replicas until one of them gives a final response, which is any response other than
//! "unavailable".

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::join;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::answer::AnswerKind;
use super::dispatch::{CopyOutcome, Dispatch, DispatchAction, FORWARD_TIMEOUT};
use super::failure::ForwardFailure;
use super::latency::{Latency, upload_time};
use super::pool::ReplicaConnection;
use super::ranking::rank;
use super::replica::ReplicaClient;
use crate::secrets::{Login, Secrets};

/// The companion's client for all replicas of the cluster. Each of its locks is held for a single read or update.
pub(super) struct Forwarder {
    /// The current replicas. A request keeps the list with which it began.
    replicas: Mutex<Arc<[Arc<ReplicaClient>]>>,
    latency: Mutex<Latency>,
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
}

impl Forwarder {
    pub(super) fn new(replicas: Vec<ReplicaClient>) -> Self {
        let replicas = Mutex::new(replicas.into_iter().map(Arc::new).collect());
        Self { replicas, latency: Mutex::default(), late_copies: Mutex::default() }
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

    /// Sends `request` to one replica after another, and returns the first response other than "this replica is unavailable".
    /// A refusal that rests on one replica's files or L1 endpoints is returned only if no replica gives another response.
    pub(super) async fn forward<C: ReplicaConnection>(
        &self,
        login: &Login,
        request: Bytes,
    ) -> Result<C::Answer, NoFinalResponse> {
        let replicas = self.replicas();
        let (order, started, answered) = (Self::order(&replicas), Instant::now(), CancellationToken::new());
        let mut dispatch = Dispatch::new(order.len(), self.copy_delay() + upload_time(&request));
        let (mut copies, mut failures, mut answer) = (FuturesUnordered::new(), vec![None; order.len()], None);
        let (mut is_first, mut local_refusal) = (true, None);
        loop {
            match dispatch.next(started.elapsed()) {
                DispatchAction::Send(turn) => {
                    let replica = Arc::clone(&replicas[order[turn]]);
                    let host = replica.endpoint.host.to_string();
                    if is_first {
                        metrics::counter!("ollin_companion_requests_total", "replica" => host, "port" => C::PORT).increment(1);
                    } else {
                        metrics::counter!("ollin_companion_copies_total", "replica" => host, "port" => C::PORT).increment(1);
                    }
                    is_first = false;
                    let (login, request, answered, sent) = (login.clone(), request.clone(), answered.clone(), Instant::now());
                    copies.push(async move { (turn, replica.send_copy::<C>(&login, request, &answered).await, sent) });
                }
                DispatchAction::WaitUntil(until) => tokio::select! {
                                   biased;
                                   Some((turn, Some(outcome), sent)) = copies.next() => {
                                       dispatch.report(turn, classify::<C>(&outcome), started.elapsed());
                                       match outcome {
                                           Ok(given) if C::kind_of(&given).is_local() => {
                local_refusal = local_refusal.into_iter().chain([given]).max_by_key(C::kind_of) }
                                           Ok(given) => answer = Some((turn, given, sent)),
                                           Err(failure) => failures[turn] = Some(failure),
                                       }
                                   }
                                   () = sleep_until(started + until) => {}
                               },
                DispatchAction::Stop => break,
            }
        }
        answered.cancel();
        if !copies.is_empty() {
            self.finish_in_background(copies.for_each(async |_| ()));
        }
        let Some((turn, answer, sent)) = answer else {
            if let Some(refusal) = local_refusal {
                return Ok(refusal);
            }
            metrics::counter!("ollin_companion_unanswered_total", "port" => C::PORT).increment(1);
            let hosts = order.iter().map(|index| replicas[*index].endpoint.host.to_string());
            return Err(NoFinalResponse { failures: hosts.zip(failures).collect() });
        };
        // All replicas delay a standby node's claim alike, so it says nothing about them which one responds first.
        let is_delayed = C::kind_of(&answer) == AnswerKind::Delayed;
        for earlier in (0..turn).filter(|earlier| !is_delayed || failures[*earlier].is_some()) {
            replicas[order[earlier]].rating.lock().record_fault();
        }
        if !is_delayed {
            replicas[order[turn]].rating.lock().record_answer();
            self.latency.lock().record(sent, Instant::now());
        }
        Ok(answer)
    }

    /// Checks whether at least one replica passed its latest health probe.
    pub(super) fn has_healthy_replica(&self) -> bool {
        self.replicas().iter().any(|replica| replica.rating.lock().serves() == Some(true))
    }

    /// Returns the indexes of the replicas in the order in which a request tries them.
    pub(super) fn order(replicas: &[Arc<ReplicaClient>]) -> Vec<usize> {
        rank(&replicas.iter().map(|replica| replica.rating.lock().clone()).collect::<Vec<_>>())
    }

    fn copy_delay(&self) -> Duration {
        let farthest = self.replicas().iter().filter_map(|replica| replica.rating.lock().distance()).max();
        self.latency.lock().copy_delay(farthest.unwrap_or_default())
    }

    pub(super) async fn probe_forever(&self, secrets: &Secrets) -> Infallible {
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
            write!(f, "no replica has answered within {} s, see `ollin status`", FORWARD_TIMEOUT.as_secs())?;
        }
        self.failures.iter().try_for_each(|(host, failure)| match failure {
            Some(failure) => write!(f, "; {host}: {failure}"),
            None => write!(f, "; {host}: no answer"),
        })
    }
}

fn classify<C: ReplicaConnection>(result: &Result<C::Answer, ForwardFailure>) -> CopyOutcome {
    match result {
        Ok(answer) if C::kind_of(answer).is_local() => CopyOutcome::LocalRefusal,
        Ok(_) => CopyOutcome::Answered,
        Err(failure) => failure.outcome(),
    }
}
