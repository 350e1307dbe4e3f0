//! The slow clusters at the limits that the manual states, and what must still hold in them.

use std::time::Duration;

use super::SlownessCause::{Disks, Links, Stalls};
use super::SlownessCourse::{FromCreation, LeaderKilled, Restart, Steady};
use super::{SlownessCause, SlownessCourse};
use crate::simulation::plan::FaultGenerator;
use crate::simulation::{SimulatedMode, SimulationPlan, run_plan};

fn plan(mode: SimulatedMode, cause: SlownessCause, course: SlownessCourse) -> SimulationPlan {
    FaultGenerator::new(0, mode).slow_plan(cause, course, cause.usual_limit(course))
}

#[test]
fn a_slow_cluster_signs_at_the_stated_limits() {
    for (cause, course) in [(Links, FromCreation), (Links, LeaderKilled), (Disks, Restart), (Stalls, Steady)] {
        assert_eq!(run_plan(0, &plan(SimulatedMode::DropIn, cause, course)).findings, [], "{cause:?}, {course:?}");
    }
    assert_eq!(run_plan(0, &plan(SimulatedMode::Native, Links, Steady)).findings, []);
    assert_eq!(Links.outer_limit(Steady), Duration::from_secs(2));
}
