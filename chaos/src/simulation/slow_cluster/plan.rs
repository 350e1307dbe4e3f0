//! Generates the runs of a slow cluster.

use std::time::Duration;

use ollin_consensus::RaftTimers;
use rand::RngExt;

use super::{ADAPTATION, JUDGED, SlowCluster, SlownessCause, SlownessCourse};
use crate::simulation::drop_in::RollupSchedules;
use crate::simulation::fault::SimulatedFault;
use crate::simulation::faulty_host::FOREVER;
use crate::simulation::plan::{FaultGenerator, FaultSchedule, SimulationPlan, founding_hosts};
use crate::simulation::trace::HostId;

/// The time by which a quick cluster is created, and its floor has passed.
const CREATED_BY: Duration = Duration::from_secs(24);
/// The further time that the creation of a slow cluster may take. It commits a dozen entries, one after another.
const SLOW_CREATION: Duration = Duration::from_secs(90);

impl FaultGenerator {
    /// Returns a plan with the default timers, in which every quorum is slow.
    pub(in crate::simulation) fn plan_with_slow_cluster(&mut self) -> SimulationPlan {
        use SlownessCause::{Disks, Links, Stalls};
        use SlownessCourse::{FromCreation, LeaderKilled, Restart, Steady, ThirdDown};
        let cause = [Links, Links, Disks, Stalls][self.random.random_range(0..4)];
        let course = [Steady, Steady, FromCreation, ThirdDown, ThirdDown, LeaderKilled, LeaderKilled, Restart]
            [self.random.random_range(0..8)];
        let most_ms = u64::try_from(cause.outer_limit(course).as_millis()).unwrap_or(u64::MAX);
        // Small sizes may fall between two thresholds, and large ones are the hardest.
        let size =
            if self.random.random_ratio(1, 4) { Duration::from_millis(self.logarithmic(most_ms)) } else { self.ms(1, most_ms) };
        let plan = self.slow_plan(cause, course, size);
        if self.random.random_ratio(1, 3) { with_five_voters(plan) } else { plan }
    }

    pub(super) fn slow_plan(&mut self, cause: SlownessCause, course: SlownessCourse, size: Duration) -> SimulationPlan {
        let since = if course == SlownessCourse::FromCreation { Duration::ZERO } else { CREATED_BY + self.ms(0, 3_000) };
        // A round trip crosses the links of two hosts.
        let share = if cause == SlownessCause::Links { size / 2 } else { size };
        let mut faults: FaultSchedule = founding_hosts().map(|host| (since, cause.fault(host, share))).collect();
        let mut judged_from = since + ADAPTATION;
        match course {
            SlownessCourse::Steady => {}
            SlownessCourse::FromCreation => judged_from += SLOW_CREATION,
            SlownessCourse::ThirdDown => {
                let (host, down) = (self.host(), FOREVER);
                let fault =
                    if self.coin() { SimulatedFault::Kill { host, down } } else { SimulatedFault::Crash { host, kept: 0, down } };
                faults.push((since, fault));
            }
            SlownessCourse::LeaderKilled => {
                judged_from = since + self.ms(5_000, 15_000);
                // Host 1 creates the cluster, and so leads it.
                let follower = self.other(HostId(1));
                faults = vec![(since, cause.fault(follower, size)), (judged_from, SimulatedFault::KillLeader { down: FOREVER })];
            }
            SlownessCourse::Restart => {
                let (host, down) = (self.host(), self.ms(20, 3_000));
                let fault =
                    if self.coin() { SimulatedFault::Kill { host, down } } else { SimulatedFault::Crash { host, kept: 0, down } };
                faults.push((since + self.ms(0, 10_000), fault));
                // The restarted replica must be part of the quorum from then on.
                faults.push((judged_from + ADAPTATION / 2, SimulatedFault::Kill { host: self.other(host), down: FOREVER }));
                judged_from += ADAPTATION;
            }
        }
        let is_idle = self.random.random_ratio(7, 8);
        SimulationPlan {
            mode: self.mode,
            hosts: founding_hosts().collect(),
            rollups: RollupSchedules::SixBlocksPerSlot,
            has_failing_builder: false,
            faulty_host: None,
            slow_cluster: Some(SlowCluster { cause, size, course, judged_from, until: judged_from + JUDGED, is_idle }),
            faults,
            sync: self.ms(1, 12),
            latency: self.ms(1, 12),
            timers: RaftTimers::SHARED_HOSTS,
            timer_scale: 4,
        }
    }
}

/// Adds two hosts to the plan of a slow cluster. Both are slow too, or after the leader's death one is, so that every quorum still is.
pub(super) fn with_five_voters(mut plan: SimulationPlan) -> SimulationPlan {
    let Some(SlowCluster { cause, course, size, .. }) = plan.slow_cluster else { return plan };
    let (since, further) = (plan.faults[0].0, [HostId(4), HostId(5)]);
    let (slow, size) = match (course, cause) {
        (SlownessCourse::LeaderKilled, _) => (&further[1..], size),
        (_, SlownessCause::Links) => (&further[..], size / 2),
        (_, SlownessCause::Disks | SlownessCause::Stalls) => (&further[..], size),
    };
    plan.faults.splice(..0, slow.iter().map(|host| (since, cause.fault(*host, size))));
    plan.hosts.extend(further);
    plan
}
