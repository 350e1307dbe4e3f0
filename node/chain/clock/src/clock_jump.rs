//! Keeps hosts that were restored together with their memory from signing a forgotten duty (safety rule R38).
//!
//! Such a host resumes with the snapshot's clocks. When the time service steps its wall clock, that clock jumps ahead of the uptime.
//! A single host that was only paused shows the same jump, and must cost no slot. So a replica whose clock has jumped admits no
//! claim until one of these things has happened:
//!
//! - A quorum without a jump agrees with its wall clock. That quorum has forgotten nothing.
//! - A quorum has jumped, and the slots that had begun at the jump are closed.
//! - Those slots are long over. A cluster that lacks a replica for either quorum thus does not stay without this one.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ollin_consensus::{MemberView, ServiceLink, SetupPhase, SigningLog, SlotDoubt, runtime};
use ollin_link::{Service, ServiceId};
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{ReplicaId, Slot};
use tokio::sync::Notify;

use crate::comparison::IsQuorum;
use crate::horizon::HorizonUpdater;
use crate::lagging_limit::max_limit_age;

/// The service between replicas. A request is empty. The response is the wall clock, and whether that clock has jumped.
/// Witnesses take part, because they count toward a quorum.
const JUMPS: Service<(), (Duration, bool)> = Service::new(ServiceId::ClockJumps);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The interval at which a replica without L1 compares its wall clock with its uptime.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The decision on this host's clock jump.
#[derive(Debug, Default)]
pub(crate) struct JumpCheck {
    /// True once a quorum is known to have jumped. The others erase their records after the closing, which may not cover this jump.
    has_quorum_jumped: bool,
}

/// Another replica's wall clock at some moment between `sent` and the end of the round of requests.
#[derive(Clone, Copy, Debug)]
struct ClockReport {
    replica: ReplicaId,
    wall: Duration,
    has_jumped: bool,
    sent: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JumpVerdict {
    /// A quorum without a jump has this host's time.
    Harmless,
    QuorumJumped,
    Undecided,
}

impl JumpCheck {
    /// Looks for a jump of the wall clock, and demands a closing if a quorum has jumped. `time` is the verified time. Returns true
    /// if claims may be admitted, because there is no jump or because a demand holds back all grants.
    pub(crate) fn check_and_demand(
        &mut self,
        log: &SigningLog,
        schedule: &Schedule,
        (wall, time): (Duration, Option<Duration>),
    ) -> bool {
        let Some(age) = log.clock_jump_age(wall, Duration::from_secs(schedule.slot_duration)) else { return true };
        // A closing cannot be undone, so a clock that has jumped to a wrong time must not choose the slot.
        let at_jump = time.and_then(|time| schedule.slot_of_next_block(time.saturating_sub(age).as_secs()));
        let last_begun = at_jump.map(|slot| slot.saturating_add(1));
        if age > max_limit_age(log, schedule) || last_begun.is_some_and(|slot| has_nothing_to_close(log, slot)) {
            self.forget(log);
            return true;
        }
        let to_close = last_begun.filter(|slot| self.has_quorum_jumped && log.needs_closing(*slot));
        let Some(slot) = to_close else { return planted(Fault::GrantsAfterClockJump) };
        log.demand_closing_of(slot, SlotDoubt::ClockJump);
        true
    }

    fn forget(&mut self, log: &SigningLog) {
        self.has_quorum_jumped = false;
        log.forget_clock_jump();
    }
}

/// Checks whether `slot` is closed, or the cluster is not created. A process that has yet to replay its log only seems to have no
/// cluster.
fn has_nothing_to_close(log: &SigningLog, slot: Slot) -> bool {
    let view = log.view();
    let is_known = view.phase == SetupPhase::Open || view.applied >= view.last_log;
    is_known && !log.needs_closing(slot)
}

/// Answers other replicas' requests for the wall clock, and asks for theirs whenever `has_jumped` is notified.
pub(crate) async fn exchange_jumps(horizon: &HorizonUpdater, has_jumped: &Notify) -> ! {
    let (link, requests) = horizon.log.link(JUMPS);
    let read = || {
        let wall = horizon.sources.wall_clock();
        Some((wall, horizon.log.clock_jump_age(wall, slot_length(horizon)).is_some()))
    };
    tokio::join!(ask(horizon, &link, has_jumped), requests.serve(|_, ()| read())).0
}

/// Tells the other replicas of this host's clock jumps, forever. A replica without a [`HorizonUpdater`] runs this instead, such as a
/// witness without L1. It admits no claims, but forgets a harmless jump too, because that would count toward a closing.
pub async fn report_clock_jumps(log: SigningLog) -> ! {
    let (link, requests) = log.link(JUMPS);
    // Only the length of the rollup's slots is needed.
    let schedule = || log.rollup_parameters().map(|parameters| parameters.schedule(0));
    let read = || {
        let (schedule, wall) = (schedule()?, crate::now());
        let age = log.clock_jump_age(wall, Duration::from_secs(schedule.slot_duration));
        if age > Some(max_limit_age(&log, &schedule)) {
            log.forget_clock_jump();
        }
        Some((wall, age.is_some()))
    };
    let poll = async {
        loop {
            if let (Some((_, true)), Some(schedule)) = (read(), schedule()) {
                let (reports, slot) = (ask_others(&log, &link).await, Duration::from_secs(schedule.slot_duration));
                // The clock is read again, so that the verdict covers a further jump.
                let wall = read().map_or(Duration::ZERO, |(wall, _)| wall);
                if judge((log.replica(), wall), &reports, slot, &|replicas| log.is_quorum(replicas)) == JumpVerdict::Harmless {
                    log.forget_clock_jump();
                }
            }
            runtime::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::join!(poll, requests.serve(|_, ()| read())).0
}

async fn ask(horizon: &HorizonUpdater, link: &ServiceLink<(), (Duration, bool)>, has_jumped: &Notify) -> ! {
    let log = &horizon.log;
    loop {
        has_jumped.notified().await;
        let reports = ask_others(log, link).await;
        {
            // The lock keeps a reading of the clock from finding another jump between the verdict and its effect.
            let mut check = horizon.jump_check.lock();
            let (wall, slot) = (horizon.sources.wall_clock(), slot_length(horizon));
            let has_jump = log.clock_jump_age(wall, slot).is_some();
            match judge((log.replica(), wall), &reports, slot, &|replicas| log.is_quorum(replicas)) {
                JumpVerdict::Harmless => check.forget(log),
                JumpVerdict::QuorumJumped => check.has_quorum_jumped = has_jump,
                JumpVerdict::Undecided => {}
            }
        }
        runtime::sleep(RETRY_INTERVAL).await;
    }
}

async fn ask_others(log: &SigningLog, link: &ServiceLink<(), (Duration, bool)>) -> Vec<ClockReport> {
    let may_answer = |member: &MemberView| member.last_answer.is_none_or(|ago| ago < MemberView::SILENCE_TIMEOUT);
    let others = log.leadership().members().into_iter().filter(|member| member.id != log.replica() && may_answer(member));
    let sent = runtime::now();
    let responses = link.ask_all(others.map(|member| member.id).collect(), &(), RESPONSE_TIMEOUT).await;
    responses.into_iter().map(|(replica, (wall, has_jumped))| ClockReport { replica, wall, has_jumped, sent }).collect()
}

/// Judges the jump of the replica `own`, whose wall clock now shows `wall`.
///
/// Wall clocks are compared, and not verified times. A restored host whose clock is not stepped yet may take its verified time from
/// an L1 block that is up to a slot ahead of that clock.
fn judge((own, wall): (ReplicaId, Duration), reports: &[ClockReport], slot: Duration, is_quorum: IsQuorum<'_>) -> JumpVerdict {
    let agrees = |report: &&ClockReport| {
        let latest = report.wall.saturating_add(runtime::elapsed(report.sent));
        !report.has_jumped && wall.abs_diff(report.wall).max(wall.abs_diff(latest)) <= slot / 2
    };
    let jumped: BTreeSet<_> =
        reports.iter().filter(|report| report.has_jumped).map(|report| report.replica).chain([own]).collect();
    if is_quorum(&jumped) {
        JumpVerdict::QuorumJumped
    } else if is_quorum(&reports.iter().filter(agrees).map(|report| report.replica).collect()) {
        JumpVerdict::Harmless
    } else {
        JumpVerdict::Undecided
    }
}

fn slot_length(horizon: &HorizonUpdater) -> Duration {
    Duration::from_secs(horizon.sources.schedule().slot_duration)
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;
    use std::path::Path;

    use futures::future::join_all;
    use ollin_consensus::certificates::{self, NewReplica};
    use ollin_consensus::{Binding, ConsensusConfig, RecoveryStatus, RollupParameters};

    use super::JumpVerdict::{Harmless, QuorumJumped, Undecided};
    use super::*;

    /// Judges a jump to the time 10,000 s, given the wall clock of each other replica and whether that clock has jumped.
    fn verdict(quorum: usize, others: &[(u64, bool)]) -> JumpVerdict {
        let report = |(id, &(wall_s, has_jumped)): (u64, &(u64, bool))| ClockReport {
            replica: ReplicaId::new(id),
            wall: Duration::from_secs(wall_s),
            has_jumped,
            sent: Instant::now(),
        };
        let reports = Vec::from_iter((2..).zip(others).map(report));
        judge((ReplicaId::new(1), Duration::from_secs(10_000)), &reports, Duration::from_secs(720), &|set| set.len() >= quorum)
    }

    /// Returns the logs of a new cluster of three, whose slots last an hour.
    async fn three_replicas(directory: &Path) -> Vec<SigningLog> {
        let addresses = [1, 2, 3].map(|id| (ReplicaId::new(id), ollin_ports::free_address().unwrap()));
        certificates::create(directory, &addresses.map(|(id, listen)| NewReplica::full(id, listen.to_string()))).unwrap();
        let logs = join_all(addresses.map(async |(id, listen)| {
            let files = directory.join(format!("replica-{id}"));
            SigningLog::open(ConsensusConfig::new(files.join("store"), files, id, listen)).await.unwrap()
        }))
        .await;
        for log in &logs {
            log.set_slot_horizon(Slot::new(3));
            log.recovery_status().wait_for(|status| *status == RecoveryStatus::Whole).await.unwrap();
        }
        logs[0].create_cluster(Binding::native(1, Default::default(), [[1; 20].into()]), Slot::new(2)).await.unwrap();
        let hour = NonZeroU64::new(3_600).unwrap();
        let parameters = RollupParameters {
            genesis_time: 0,
            slot_duration: hour,
            epoch_duration: hour,
            circuits: Default::default(),
            governance_proposer: None,
            slashing_proposer: None,
        };
        // Only the leader accepts these calls, and it may change on a busy machine.
        let mut tick = tokio::time::interval(RETRY_INTERVAL);
        while logs.iter().any(|log| log.rollup_parameters().is_none()) {
            tick.tick().await;
            for log in &logs {
                drop(log.upgrade().await);
                drop(log.record_rollup_parameters(parameters, Instant::now() + RESPONSE_TIMEOUT).await);
            }
        }
        logs
    }

    #[tokio::test]
    async fn a_replica_without_l1_forgets_a_jump_to_the_time_of_the_others() {
        let directory = tempfile::tempdir().unwrap();
        let steps = async {
            let (logs, slot) = (three_replicas(directory.path()).await, Duration::from_secs(3_600));
            let jump_age = |wall| logs[2].clock_jump_age(wall, slot);
            assert_eq!(jump_age(crate::now() - slot * 2), None);
            assert!(jump_age(crate::now()).is_some());
            let forgotten = async {
                let mut tick = tokio::time::interval(RETRY_INTERVAL);
                while jump_age(crate::now()).is_some() {
                    tick.tick().await;
                }
            };
            tokio::select! {
                _ = join_all(logs.iter().map(|log| report_clock_jumps(log.clone()))) => {}
                () = forgotten => {}
            }
            join_all(logs.iter().map(SigningLog::shutdown)).await;
        };
        tokio::time::timeout(Duration::from_secs(120), steps).await.expect("the jump still counts toward a closing");
    }

    #[test]
    fn a_jump_is_harmless_only_if_a_quorum_without_one_has_the_same_time() {
        assert_eq!(verdict(2, &[(10_000, false), (9_700, false)]), Harmless);
        assert_eq!(verdict(2, &[(9_200, false), (9_200, false)]), Undecided, "the other clocks are not stepped yet");
        assert_eq!(verdict(2, &[(10_000, false)]), Undecided, "the third replica is silent");
        assert_eq!(verdict(2, &[(10_000, true), (9_200, false)]), QuorumJumped);
        assert_eq!(verdict(3, &[(10_000, true), (10_000, false), (10_000, false), (10_000, false)]), Harmless);
        assert_eq!(verdict(1, &[]), QuorumJumped, "the only replica");
    }
}
