//! Decides when the companion sends an official node's request to which replica. The same request may go to several replicas, and
//! each transmission is called a copy. This module does no IO, and takes the time as an argument.

use std::time::Duration;

use ollin_planted::{Fault, planted};

/// The maximum time that the companion spends on one request. If no replica has responded by then, the node gets an error.
pub(super) const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay before a request is retried at a replica that was unavailable.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// The time after the first local refusal for which a replica that is down is tried again. Once most replicas have refused, it also
/// limits the wait for one that hangs.
const LOCAL_REFUSAL_TIMEOUT: Duration = Duration::from_millis(1500);

/// The state of one request that the companion is forwarding: which replicas have a copy, and when the next copy is due.
///
/// Replicas are numbered in the order in which they are tried. Times are measured from the request's arrival.
#[derive(Debug)]
pub(super) struct Dispatch {
    replicas: Vec<CopyState>,
    /// The time to wait for a response before the request is also sent to the next replica.
    copy_delay: Duration,
    next_copy_at: Duration,
    /// The index at which the round-robin search for the next replica starts. It is one more than the index of the replica to
    /// which the request was last sent.
    next_in_turn: usize,
    is_answered: bool,
    /// The time of each local refusal so far.
    local_refusals: Vec<Duration>,
    /// True once a replica has said that it is unavailable. It may then close its ports until an election is over.
    expects_return: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CopyState {
    /// The request may be sent to this replica once `from` has passed since the request arrived.
    Free { from: Duration },
    /// The replica was sent a copy of the request, and has not responded yet.
    InFlight,
    /// The replica gets no further copy of this request.
    Excluded,
}

/// The result of sending a copy of the request to one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CopyOutcome {
    /// The replica gave a response that is passed to the official node. It may be a refusal.
    Answered,
    /// The replica's refusal rests on its own files or L1 endpoints. The node gets it unless another replica answers.
    LocalRefusal,
    /// The replica responded that it is unavailable.
    Unavailable,
    /// The connection failed or timed out.
    Unreachable,
    /// The companion's secret, certificate authority or database name does not match this replica.
    Misconfigured,
}

/// The next step that the caller of `Dispatch::next` must take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DispatchAction {
    /// The caller sends a copy of the request to the replica with this index.
    Send(usize),
    /// The caller waits until this time has passed since the request arrived, or until a replica that has the request responds or
    /// fails.
    WaitUntil(Duration),
    /// The caller sends the request to no more replicas. If none has served it, the official node gets an error.
    Stop,
}

impl Dispatch {
    pub(super) fn new(replicas: usize, copy_delay: Duration) -> Self {
        let replicas = vec![CopyState::Free { from: Duration::ZERO }; replicas];
        Self {
            replicas,
            copy_delay,
            next_copy_at: Duration::ZERO,
            next_in_turn: 0,
            is_answered: false,
            local_refusals: Vec::new(),
            expects_return: false,
        }
    }

    /// Returns the caller's next action, given the time since the request arrived.
    pub(super) fn next(&mut self, now: Duration) -> DispatchAction {
        let is_hopeless = self.replicas.iter().all(|state| *state == CopyState::Excluded);
        let deadline = self.deadline();
        if (self.is_answered && !planted(Fault::AsksOnAfterRefusal)) || is_hopeless || now >= deadline {
            return DispatchAction::Stop;
        }
        let in_turn = (0..self.replicas.len()).map(|step| (self.next_in_turn + step) % self.replicas.len());
        let due = |replica| match self.replicas[replica] {
            CopyState::Free { from } => Some((replica, from.max(self.next_copy_at).max(now))),
            CopyState::InFlight | CopyState::Excluded => None,
        };
        match in_turn.filter_map(due).min_by_key(|(_, at)| *at) {
            Some((replica, at)) if at == now => {
                self.replicas[replica] = CopyState::InFlight;
                (self.next_copy_at, self.next_in_turn) = (now + self.copy_delay, replica + 1);
                DispatchAction::Send(replica)
            }
            Some((_, at)) => DispatchAction::WaitUntil(at.min(deadline)),
            None => DispatchAction::WaitUntil(deadline),
        }
    }

    /// Records the result of sending the request to `replica`. `now` is the time since the request arrived.
    pub(super) fn report(&mut self, replica: usize, outcome: CopyOutcome, now: Duration) {
        self.next_copy_at = now;
        self.expects_return |= outcome == CopyOutcome::Unavailable;
        self.local_refusals.extend((outcome == CopyOutcome::LocalRefusal).then_some(now));
        match outcome {
            CopyOutcome::Answered => self.is_answered = true,
            CopyOutcome::LocalRefusal if planted(Fault::LocalRefusalIsFinal) => self.is_answered = true,
            CopyOutcome::Unavailable | CopyOutcome::Unreachable if self.is_retried(now) => {
                self.replicas[replica] = CopyState::Free { from: now + RETRY_BACKOFF }
            }
            CopyOutcome::Unavailable | CopyOutcome::Unreachable | CopyOutcome::LocalRefusal | CopyOutcome::Misconfigured => {
                self.replicas[replica] = CopyState::Excluded
            }
        }
    }

    /// Returns the time at which the request ends without a final response.
    ///
    /// One replica's refusal does not end the wait for copies in flight, because the others may be delaying a claim on purpose.
    fn deadline(&self) -> Duration {
        match self.local_refusals.first() {
            Some(first) if self.is_refused_by_most() => FORWARD_TIMEOUT.min(*first + LOCAL_REFUSAL_TIMEOUT),
            Some(_) | None => FORWARD_TIMEOUT,
        }
    }

    /// Checks whether a replica gets the request again after it has failed. Until most replicas have refused, one that
    /// responds may soon be able to sign, as after an election.
    fn is_retried(&self, now: Duration) -> bool {
        let may_return = |first: &Duration| self.expects_return || now < *first + LOCAL_REFUSAL_TIMEOUT;
        !self.is_refused_by_most() && self.local_refusals.first().is_none_or(may_return)
    }

    fn is_refused_by_most(&self) -> bool {
        self.local_refusals.len() * 2 > self.replicas.len()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const COPY_DELAY: Duration = Duration::from_millis(100);

    /// The record of one simulated request: when it was sent to which replica, and the time at which `Dispatch` stopped.
    #[derive(Debug, Default)]
    struct DispatchTrace {
        /// One entry for each time that the request was sent, with the time in milliseconds and the replica's index.
        copies: Vec<(u128, usize)>,
        answered_by: Vec<usize>,
        stopped_at: Duration,
    }

    /// Simulates forwarding one request to a cluster of `replicas` replicas. The n-th entry of `script` gives the response time
    /// in milliseconds and the outcome for the n-th time that the request is sent. After its last entry, `script` starts over.
    fn simulate(replicas: usize, script: &[(u64, CopyOutcome)]) -> DispatchTrace {
        let (mut dispatch, mut script) = (Dispatch::new(replicas, COPY_DELAY), script.iter().cycle());
        let (mut run, mut now, mut pending) = (DispatchTrace::default(), Duration::ZERO, BTreeMap::new());
        let mut may_be_asked_from = vec![Duration::ZERO; replicas];
        loop {
            match dispatch.next(now) {
                DispatchAction::Send(replica) => {
                    assert_eq!(run.answered_by, [0; 0], "a copy was sent after a final answer");
                    assert!(now >= may_be_asked_from[replica], "replica {replica} was asked again too early");
                    let (after_ms, outcome) = script.next().unwrap();
                    let earlier = pending.insert(replica, (now + Duration::from_millis(*after_ms), *outcome));
                    assert_eq!(earlier, None, "replica {replica} has two copies");
                    run.copies.push((now.as_millis(), replica));
                }
                DispatchAction::WaitUntil(until) => {
                    assert!(until > now && until <= FORWARD_TIMEOUT);
                    now = pending.values().map(|(at, _)| *at).fold(until, Duration::min);
                    let Some((&replica, &(_, outcome))) = pending.iter().find(|(_, (at, _))| *at == now) else { continue };
                    pending.remove(&replica);
                    dispatch.report(replica, outcome, now);
                    match outcome {
                        CopyOutcome::Answered => run.answered_by.push(replica),
                        CopyOutcome::Unavailable | CopyOutcome::Unreachable if dispatch.is_retried(now) => {
                            may_be_asked_from[replica] = now + RETRY_BACKOFF
                        }
                        CopyOutcome::Unavailable
                        | CopyOutcome::Unreachable
                        | CopyOutcome::LocalRefusal
                        | CopyOutcome::Misconfigured => may_be_asked_from[replica] = Duration::MAX,
                    }
                }
                DispatchAction::Stop => {
                    let is_hopeless = may_be_asked_from.iter().all(|from| *from == Duration::MAX);
                    assert!(!run.answered_by.is_empty() || is_hopeless || now >= dispatch.deadline(), "it gave up early");
                    return DispatchTrace { stopped_at: now, ..run };
                }
            }
        }
    }

    #[test]
    fn a_request_that_is_answered_promptly_goes_to_only_one_replica() {
        assert_eq!(simulate(3, &[(99, CopyOutcome::Answered)]).copies, [(0, 0)]);
    }

    #[test]
    fn the_next_replica_is_tried_immediately_on_failure_and_after_a_delay_on_no_response() {
        let run = simulate(
            3,
            &[
                (5, CopyOutcome::Unavailable),
                (4000, CopyOutcome::Unavailable),
                (300, CopyOutcome::Answered),
                (4000, CopyOutcome::Answered),
            ],
        );
        assert_eq!((run.copies, run.answered_by), (vec![(0, 0), (5, 1), (105, 2), (205, 0)], vec![2]));
    }

    #[test]
    fn forwarding_fails_without_delay_if_every_replica_reports_misconfiguration() {
        assert_eq!(simulate(3, &[(2, CopyOutcome::Misconfigured)]).stopped_at, Duration::from_millis(6));
    }

    #[test]
    fn a_replica_that_is_down_or_hangs_holds_back_the_others_local_refusals_for_less_than_two_seconds() {
        let (refuses, is_down, hangs) =
            ((2, CopyOutcome::LocalRefusal), (2, CopyOutcome::Unreachable), (4000, CopyOutcome::Unreachable));
        let stopped_at_ms = |script: &[_]| simulate(3, script).stopped_at.as_millis();
        assert_eq!(stopped_at_ms(&[refuses, refuses, is_down]), 6);
        assert_eq!(stopped_at_ms(&[hangs, refuses, refuses]), 1602);
        assert!(stopped_at_ms(&[[refuses].as_slice(), &[is_down; 200]].concat()) < 2000);
    }

    #[test]
    fn one_local_refusal_does_not_end_the_wait_for_a_delayed_claim_or_a_replica_that_returns() {
        let (refuses, is_down) = ((2, CopyOutcome::LocalRefusal), (2, CopyOutcome::Unreachable));
        let lacks_leader = (3000, CopyOutcome::Unavailable);
        assert_eq!(simulate(3, &[refuses, lacks_leader, lacks_leader, (2, CopyOutcome::Answered)]).answered_by, [1]);
        let closed_ports =
            [[refuses, lacks_leader, lacks_leader].as_slice(), &[is_down; 8], &[(2, CopyOutcome::Answered)]].concat();
        assert_eq!(simulate(3, &closed_ports).answered_by.len(), 1);
        assert_eq!(simulate(2, &[refuses, (2050, CopyOutcome::Answered)]).answered_by, [1]);
        assert_eq!(simulate(3, &[refuses, (2050, CopyOutcome::Answered), (2050, CopyOutcome::Answered)]).answered_by, [1]);
        assert_eq!(simulate(3, &[refuses, is_down, is_down, (2, CopyOutcome::Answered)]).answered_by, [1]);
    }

    fn ending() -> impl Strategy<Value = (u64, CopyOutcome)> {
        let outcome = prop_oneof![
            3 => Just(CopyOutcome::Unavailable),
            3 => Just(CopyOutcome::Unreachable),
            2 => Just(CopyOutcome::Misconfigured),
            2 => Just(CopyOutcome::LocalRefusal),
            1 => Just(CopyOutcome::Answered),
        ];
        (prop_oneof![0..3_u64, 0..300_u64, Just(4000)], outcome)
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(29), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn forwarding_ends_within_the_timeout_and_accepts_at_most_one_response(
            replicas in 1..6_usize,
            script in prop::collection::vec(ending(), 1..12),
        ) {
            let run = simulate(replicas, &script);
            prop_assert!(run.answered_by.len() <= 1 && run.stopped_at <= FORWARD_TIMEOUT);
            prop_assert_eq!(run.copies[0], (0, 0));
        }
    }
}
