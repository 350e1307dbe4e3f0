//! Decides when the companion sends an official node's request to which replica. The same request may go to several replicas, and
//! each transmission is called a copy. This module does no IO, and takes the time as an argument.

use std::time::Duration;

use ollin_planted::{Fault, planted};

use super::pace::{CompanionPace, LONGEST_WAIT, QUICK_RESPONSE_TIMEOUT};

/// The time that the companion spends on one request at the quickest pace. If no replica has responded by then, and none is still
/// working on the request, the node gets an error.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay before a request is retried at a replica that was unavailable.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// The time after the first local refusal for which a replica that is down is tried again. Once most replicas have refused, it also
/// limits the wait for one that hangs. The cluster's pace stretches it.
const LOCAL_REFUSAL_TIMEOUT: Duration = Duration::from_millis(1500);

/// The state of one request that the companion is forwarding: which replicas have a copy, and when the next copy is due.
///
/// Replicas are numbered in the order in which they are tried. Times are measured from the request's arrival.
#[derive(Debug)]
pub(super) struct Dispatch {
    replicas: Vec<ReplicaCopies>,
    cluster_pace: CompanionPace,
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

/// The copies of the request that one replica has been sent.
#[derive(Debug)]
struct ReplicaCopies {
    state: CopyState,
    /// The time after which a copy is late.
    response_timeout: Duration,
    /// The number of late copies whose responses are still outstanding.
    late_copies: usize,
    /// True once the replica has held a copy for longer than a replica of a quick cluster does.
    is_slow: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CopyState {
    /// The request may be sent to this replica once `from` has passed since the request arrived.
    Free { from: Duration },
    /// The replica was sent a copy of the request at the time `sent`, and has not responded yet.
    InFlight { sent: Duration },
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
    /// Creates the state of a request for replicas with these `paces`. A large request gets its `upload_time` on top of each wait.
    pub(super) fn new(paces: &[CompanionPace], copy_delay: Duration, upload_time: Duration) -> Self {
        let copies = |pace: &CompanionPace| ReplicaCopies {
            state: CopyState::Free { from: Duration::ZERO },
            response_timeout: pace.response_timeout() + upload_time,
            late_copies: 0,
            is_slow: false,
        };
        Self {
            replicas: paces.iter().map(copies).collect(),
            cluster_pace: CompanionPace::of_cluster(paces.iter().copied()),
            copy_delay: copy_delay + upload_time,
            next_copy_at: Duration::ZERO,
            next_in_turn: 0,
            is_answered: false,
            local_refusals: Vec::new(),
            expects_return: false,
        }
    }

    /// Returns the caller's next action, given the time since the request arrived. `is_alive` tells for each replica whether it
    /// still responds to other requests, such as probes.
    pub(super) fn next(&mut self, now: Duration, is_alive: &[bool]) -> DispatchAction {
        self.notice_late_copies(now, is_alive);
        let is_hopeless = self.replicas.iter().all(|copies| copies.state == CopyState::Excluded);
        let deadline = self.deadline(is_alive);
        if (self.is_answered && !planted(Fault::AsksOnAfterRefusal)) || is_hopeless || now >= deadline {
            return DispatchAction::Stop;
        }
        let in_turn = (0..self.replicas.len()).map(|step| (self.next_in_turn + step) % self.replicas.len());
        let due = |replica: usize| match self.replicas[replica].state {
            CopyState::Free { from } => Some((replica, from.max(self.next_copy_at).max(now))),
            CopyState::InFlight { .. } | CopyState::Excluded => None,
        };
        let next_copy = in_turn.filter_map(due).min_by_key(|(_, at)| *at);
        if let Some((replica, _)) = next_copy.filter(|(_, at)| *at == now) {
            self.replicas[replica].state = CopyState::InFlight { sent: now };
            (self.next_copy_at, self.next_in_turn) = (now + self.copy_delay, replica + 1);
            return DispatchAction::Send(replica);
        }
        let turning_late = self.replicas.iter().filter_map(ReplicaCopies::late_at).filter(|at| *at > now);
        DispatchAction::WaitUntil(turning_late.chain(next_copy.map(|(_, at)| at)).fold(deadline, Duration::min))
    }

    /// Records the result of the copy that went to `replica` at the time `sent`. `now` is the time since the request arrived.
    pub(super) fn report(&mut self, replica: usize, sent: Duration, outcome: CopyOutcome, now: Duration) {
        let copies = &mut self.replicas[replica];
        let is_latest_copy = copies.state == CopyState::InFlight { sent };
        let is_new_refusal = outcome == CopyOutcome::LocalRefusal && copies.state != CopyState::Excluded;
        copies.is_slow |= now >= sent + QUICK_RESPONSE_TIMEOUT;
        copies.late_copies = copies.late_copies.saturating_sub(usize::from(!is_latest_copy));
        self.next_copy_at = now;
        self.expects_return |= outcome == CopyOutcome::Unavailable;
        self.local_refusals.extend(is_new_refusal.then_some(now));
        match outcome {
            CopyOutcome::Answered => self.is_answered = true,
            CopyOutcome::LocalRefusal if planted(Fault::LocalRefusalIsFinal) => self.is_answered = true,
            // The replica's turn was already given out again when this copy became late.
            CopyOutcome::Unavailable | CopyOutcome::Unreachable if !is_latest_copy => {}
            CopyOutcome::Unavailable | CopyOutcome::Unreachable if self.is_retried(now) => {
                self.replicas[replica].state = CopyState::Free { from: now + RETRY_BACKOFF }
            }
            CopyOutcome::Unavailable | CopyOutcome::Unreachable | CopyOutcome::LocalRefusal | CopyOutcome::Misconfigured => {
                self.replicas[replica].state = CopyState::Excluded
            }
        }
    }

    /// Lets a replica whose copy is late get another, because the first may be on a connection that has silently broken. The
    /// response to the first still counts.
    ///
    /// A replica that is alive is probably just slow. It gets only one more copy, and is never excluded for being late.
    fn notice_late_copies(&mut self, now: Duration, is_alive: &[bool]) {
        let is_retried = self.is_retried(now);
        for (copies, &is_alive) in self.replicas.iter_mut().zip(is_alive) {
            let CopyState::InFlight { sent } = copies.state else { continue };
            copies.is_slow |= now >= sent + QUICK_RESPONSE_TIMEOUT;
            let is_awaited = is_alive && (copies.late_copies > 0 || !is_retried);
            if now >= sent + copies.response_timeout && !is_awaited {
                copies.late_copies += 1;
                copies.state = if is_retried { CopyState::Free { from: now } } else { CopyState::Excluded };
            }
        }
    }

    /// Returns the time at which the request ends without a final response.
    ///
    /// One replica's refusal does not end the wait for copies in flight, because the others may be delaying a claim on purpose.
    /// Probes do not show slow disks or a slow link between the replicas. A replica that is alive and holds a copy for long does.
    fn deadline(&self, is_alive: &[bool]) -> Duration {
        let is_cluster_slow = self.replicas.iter().zip(is_alive).any(|(copies, is_alive)| copies.is_slow && *is_alive);
        let longest = if is_cluster_slow { LONGEST_WAIT } else { self.cluster_pace.stretch(FORWARD_TIMEOUT) };
        match self.local_refusals.first() {
            Some(first) if self.is_refused_by_most() => longest.min(*first + self.cluster_pace.stretch(LOCAL_REFUSAL_TIMEOUT)),
            Some(_) | None => longest,
        }
    }

    /// Checks whether a replica gets the request again after it has failed. Until most replicas have refused, one that
    /// responds may soon be able to sign, as after an election.
    fn is_retried(&self, now: Duration) -> bool {
        let may_return =
            |first: &Duration| self.expects_return || now < *first + self.cluster_pace.stretch(LOCAL_REFUSAL_TIMEOUT);
        !self.is_refused_by_most() && self.local_refusals.first().is_none_or(may_return)
    }

    fn is_refused_by_most(&self) -> bool {
        self.local_refusals.len() * 2 > self.replicas.len()
    }
}

impl ReplicaCopies {
    /// Returns the time at which the copy in flight is late, if there is one.
    fn late_at(&self) -> Option<Duration> {
        match self.state {
            CopyState::InFlight { sent } => Some(sent + self.response_timeout),
            CopyState::Free { .. } | CopyState::Excluded => None,
        }
    }
}

#[cfg(test)]
mod tests;
