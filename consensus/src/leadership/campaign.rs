//! Decides when this replica campaigns, by timers that follow the pace. openraft's own election timer is only the last resort.
//!
//! Every campaign begins with a pre-vote, which changes nothing and fails while a quorum has a working leader. A late answer
//! counts in the next round, but a new round discards the answers that have arrived.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::ServerState;
use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;
use tokio_util::sync::CancellationToken;

use super::{Leadership, LeadershipHandles};
use crate::config::RaftTimers;
use crate::pace::Pace;
use crate::raft::{Raft, Vote};
use crate::runtime;
use crate::transport::ElectionState;

/// The number of pre-votes that follow each other closely after the leader's exit. The others refuse until they have noticed it too.
const QUICK_ROUNDS: u32 = 8;
/// The least interval between those pre-votes.
const QUICK_ROUND_INTERVAL: Duration = Duration::from_millis(25);
/// The longest wait for the next round after a leader's exit, and for the first one after the end of its lease.
const SHORT_WAIT: Duration = Duration::from_secs(1);

/// This replica's campaigns while its vote stays the same.
struct Rounds {
    vote: Vote,
    /// The pace at which that vote was cast.
    pace: Pace,
    count: u32,
    /// The earliest time of the next round.
    next: Instant,
    /// The place of this replica's election timeout between the shortest and the longest, in thousandths.
    jitter_permille: u32,
}

/// Starts a pre-vote whenever this replica has been without a working leader for long enough. Runs until `stop` is cancelled.
pub(crate) async fn campaign_when_due(leadership: Arc<Leadership>, stop: CancellationToken) {
    // The role loop reports why Raft has stopped.
    drop(stop.run_until_cancelled(leadership.keep_campaigning()).await);
}

impl Rounds {
    fn new(vote: Vote, pace: Pace) -> Self {
        Self { vote, pace, count: 0, next: runtime::now(), jitter_permille: draw_jitter() }
    }

    fn election_timeout(&self, timers: RaftTimers) -> Duration {
        let RaftTimers { election_timeout_min: min, election_timeout_max: max, .. } = timers;
        min + max.saturating_sub(min) * self.jitter_permille / 1_000
    }
}

impl Leadership {
    async fn keep_campaigning(&self) -> Result<(), Fatal<Raft>> {
        let LeadershipHandles { raft, shared, .. } = &self.inner;
        let (mut votes, mut ended) = (raft.watch_vote_progress(), shared.ended_lease.subscribe());
        let mut rounds = Rounds::new(self.metrics().vote, self.pace());
        loop {
            let current = ElectionState::read(raft, shared).await?;
            if current.vote != rounds.vote {
                rounds = Rounds::new(current.vote, self.pace());
                shared.pace.follow_own_step(false);
            }
            let due = self.first_round(&current, &rounds).max(rounds.next);
            if current.state != ServerState::Leader && due <= runtime::now() {
                self.start_round(&current, &mut rounds).await?;
                continue;
            }
            tokio::select! {
                biased;
                changed = votes.changed() => if changed.is_err() { return Ok(()) },
                Ok(()) = ended.changed() => rounds = Rounds::new(current.vote, self.pace()),
                () = runtime::sleep_until(due), if current.state != ServerState::Leader => {}
            }
        }
    }

    /// Returns the time of this replica's first pre-vote, if it hears nothing more.
    fn first_round(&self, current: &ElectionState, rounds: &Rounds) -> Instant {
        let pace = &self.inner.shared.pace;
        let timers = pace.timers();
        // An election is under way, or a hand-over. Its syncs must be awaited too.
        let election = || self.limit_after_exit(rounds.election_timeout(timers)) + pace.get().excess();
        let first = match (current.ended, current.lease_end) {
            (Some(ended), _) if ended.has_exited => ended.at,
            // Nobody leads after a failed hand-over, so that must cost no more than a silent leader, whatever the pace.
            (Some(ended), _) => ended.at + election().min(current.lease),
            // The other followers' leases must have ended too.
            (None, Some(end)) => end + timers.election_timeout_min.min(SHORT_WAIT.max(pace.floor.election_timeout_min)),
            (None, None) => current.since + election(),
        };
        // Voters campaign one after another, best first, because two simultaneous candidates can split the vote.
        let (ahead, round) = self.place_in_line(current);
        first + round * ahead * 2
    }

    /// Starts a pre-vote if this replica is able to lead, and sets the time of the next one.
    async fn start_round(&self, current: &ElectionState, rounds: &mut Rounds) -> Result<(), Fatal<Raft>> {
        let LeadershipHandles { raft, shared, stalled, .. } = &self.inner;
        // After an exit, a replica that prefers not to lead campaigns too. It is the last in line.
        let is_willing = shared.recovery.campaigns() || self.is_soon_after_exit() && shared.recovery.could_lead();
        if !is_willing || *stalled.borrow() {
            rounds.next = runtime::now() + shared.pace.floor.heartbeat;
            return Ok(());
        }
        if current.state == ServerState::Candidate && rounds.count == 0 {
            shared.pace.note_failed_election(rounds.pace);
        }
        let leader = current.vote.leader_id.voted_for;
        if current.vote.committed && leader != shared.me.raft_id {
            // A transfer to the leader itself ends openraft's lease, which would prevent the pre-vote, and starts no campaign.
            drop(raft.handle_transfer_leader(TransferLeaderRequest::new(current.vote, leader, None)).await?);
        }
        raft.trigger().elect(true).await?;
        (rounds.count, rounds.jitter_permille) = (rounds.count.saturating_add(1), draw_jitter());
        let pause = if current.ended.is_some_and(|ended| ended.has_exited) && rounds.count < QUICK_ROUNDS {
            self.place_in_line(current).1
        } else {
            // Where one answer makes a quorum, no round needs to wait for it.
            let needs_one_answer = matches!(&shared.voters()[..], [voters] if voters.len() <= 3);
            self.limit_after_exit(rounds.election_timeout(if needs_one_answer {
                shared.pace.floor
            } else {
                shared.pace.timers()
            }))
        };
        rounds.next = runtime::now() + pause;
        Ok(())
    }

    /// Checks whether a leader has exited whose lease would still last.
    fn is_soon_after_exit(&self) -> bool {
        let shared = &self.inner.shared;
        let lease = shared.pace.timers().election_timeout_max;
        shared.ended_lease.borrow().is_some_and(|ended| ended.has_exited && runtime::elapsed(ended.at) < lease)
    }

    /// Shortens `wait` after a leader's exit. With long configured timers, a split vote would otherwise cost what the detection of
    /// the exit has saved.
    fn limit_after_exit(&self, wait: Duration) -> Duration {
        if self.is_soon_after_exit() { wait.min(self.pace().stretch(SHORT_WAIT)) } else { wait }
    }

    /// Returns the number of voters that should campaign before this replica, and the time of a pre-vote among them. These are the
    /// better-ranked voters, and equally ranked voters with smaller Raft ids. The failed leader is left out.
    fn place_in_line(&self, current: &ElectionState) -> (u32, Duration) {
        let shared = &self.inner.shared;
        let failed = (current.vote.committed || current.ended.is_some()).then_some(current.vote.leader_id.voted_for);
        let mut voters = Vec::from_iter(shared.voters().into_iter().flatten().filter(|id| Some(*id) != failed));
        voters.sort_unstable();
        voters.dedup();
        let rank = |id| (shared.name(id).map_or(usize::MAX, |name| self.rank(name)), id);
        let ahead = voters.iter().filter(|id| rank(**id) < rank(shared.me.raft_id)).count();
        // One distant voter must not delay the others.
        let farthest = voters.iter().filter_map(|id| shared.contacts.recurring_round_trip(*id)).max().unwrap_or_default();
        let round = farthest.min(shared.pace.timers().quick_round_trip()).max(QUICK_ROUND_INTERVAL);
        (u32::try_from(ahead).unwrap_or(u32::MAX), round)
    }
}

fn draw_jitter() -> u32 {
    u32::try_from(runtime::random() % 1_000).unwrap_or_default()
}
