//! Takes one request to the replicas, and rates them by their responses.
//!
//! This module combines the companion's decisions: `ranking`, `latency` and `dispatch`. It leaves the connections to its caller, and
//! takes its time from the signing log's runtime, so that the deterministic simulation runs this same code.

use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use ollin_consensus::runtime;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::answer::AnswerKind;
use super::dispatch::{CopyOutcome, Dispatch, DispatchAction};
use super::failure::ForwardFailure;
use super::latency::Latency;
use super::ranking::{ReplicaRating, rank};

/// The state that all of a companion's requests share, apart from the replicas' ratings. Its lock is held for a single read or update.
#[derive(Default)]
pub struct RequestRouter {
    latency: Mutex<Latency>,
}

/// The end of one request.
pub struct RoutedRequest<A> {
    /// The response for the node, or else each replica's failure in the order in which they were tried.
    pub result: Result<A, Vec<ReplicaFailure>>,
    /// The other replicas' responses, none of which was final.
    pub other_answers: Vec<A>,
    /// The future that reads and discards the responses that are still outstanding, if there are any.
    pub late_copies: Option<BoxFuture<'static, ()>>,
}

/// The latest failure of one replica for a request.
#[derive(Clone, Debug)]
pub struct ReplicaFailure {
    /// The replica's position in the list of ratings.
    pub replica: usize,
    /// The failure, or `None` if the replica did not respond.
    pub failure: Option<ForwardFailure>,
}

/// A replica's response to one copy of a request.
struct ReceivedAnswer<A> {
    answer: A,
    kind: AnswerKind,
    /// The replica's position in the order in which the request tries the replicas.
    turn: usize,
    sent: Instant,
}

impl RequestRouter {
    /// Sends a request to one replica after another, and returns the first final response. A response that rests on one replica's
    /// files or L1 endpoints is returned only if no replica gives another.
    ///
    /// `send` sends a copy to the replica at a position of `ratings`. Its token is cancelled once no response is needed, and its
    /// future may then yield `None`. The future must end by itself, but a late response counts for up to
    /// [`crate::LONGEST_WAIT`]. `upload_time` is the extra time that a large request gets before it is copied.
    pub async fn route<A, F>(
        &self,
        ratings: &[&Mutex<ReplicaRating>],
        upload_time: Duration,
        mut send: impl FnMut(usize, CancellationToken) -> F,
    ) -> RoutedRequest<A>
    where
        A: Send + 'static,
        F: Future<Output = Option<Result<(A, AnswerKind), ForwardFailure>>> + Send + 'static,
    {
        let order = Self::order(ratings);
        let started = runtime::now();
        let answered = CancellationToken::new();
        let paces: Vec<_> = order.iter().map(|replica| ratings[*replica].lock().pace()).collect();
        let mut dispatch = Dispatch::new(&paces, self.copy_delay(ratings), upload_time);
        let mut copies = FuturesUnordered::new();
        let mut failures: Vec<_> = order.iter().map(|replica| ReplicaFailure { replica: *replica, failure: None }).collect();
        let mut answers = Vec::new();
        loop {
            let now = runtime::now();
            let is_alive: Vec<_> = order.iter().map(|replica| ratings[*replica].lock().is_alive(now)).collect();
            match dispatch.next(now - started, &is_alive) {
                DispatchAction::Send(turn) => {
                    copies.push(send(order[turn], answered.clone()).map(move |result| (turn, result, now)));
                }
                DispatchAction::WaitUntil(until) => tokio::select! {
                    biased;
                    Some((turn, Some(result), sent)) = copies.next() => {
                        dispatch.report(turn, sent - started, classify(&result), runtime::elapsed(started));
                        match result {
                            Ok((answer, kind)) => answers.push(ReceivedAnswer { answer, kind, turn, sent }),
                            Err(failure) => failures[turn].failure = Some(failure),
                        }
                    }
                    () = runtime::sleep_until(started + until) => {}
                },
                DispatchAction::Stop => break,
            }
        }
        answered.cancel();
        let late_copies = (!copies.is_empty()).then(|| copies.count().map(drop).boxed());
        answers.sort_by_key(|received| received.kind);
        let best = answers.pop().inspect(|best| self.rate(ratings, &failures, best));
        let other_answers = answers.into_iter().map(|received| received.answer).collect();
        RoutedRequest { result: best.map(|best| best.answer).ok_or(failures), other_answers, late_copies }
    }

    /// Returns the positions of `ratings` in the order in which a request tries the replicas.
    pub(super) fn order(ratings: &[&Mutex<ReplicaRating>]) -> Vec<usize> {
        rank(&ratings.iter().map(|rating| rating.lock().clone()).collect::<Vec<_>>())
    }

    fn copy_delay(&self, ratings: &[&Mutex<ReplicaRating>]) -> Duration {
        let farthest = ratings.iter().filter_map(|rating| rating.lock().distance()).max();
        self.latency.lock().copy_delay(farthest.unwrap_or_default())
    }

    /// Rates the replica that has served a request, and those that were tried before it.
    fn rate<A>(&self, ratings: &[&Mutex<ReplicaRating>], tried: &[ReplicaFailure], served: &ReceivedAnswer<A>) {
        if served.kind.is_local() {
            return;
        }
        // All replicas delay a standby node's claim alike, so it says nothing about them which one responds first.
        let is_delayed = served.kind == AnswerKind::Delayed;
        for earlier in tried[..served.turn].iter().filter(|earlier| !is_delayed || earlier.failure.is_some()) {
            ratings[earlier.replica].lock().record_fault();
        }
        if !is_delayed {
            ratings[tried[served.turn].replica].lock().record_answer();
            self.latency.lock().record(served.sent, runtime::now());
        }
    }
}

fn classify<A>(result: &Result<(A, AnswerKind), ForwardFailure>) -> CopyOutcome {
    match result {
        Ok((_, kind)) if kind.is_local() => CopyOutcome::LocalRefusal,
        Ok(_) => CopyOutcome::Answered,
        Err(failure) => failure.outcome(),
    }
}
