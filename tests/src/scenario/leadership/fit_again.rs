//! Makes the leader unfit, first with a wrong clock and then with an archiver that cannot read L1. Leadership must move to a fit
//! replica, stay away while the fault lasts, and be allowed back once the fault is fixed.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ollin_schema::view::{DutyState, FitnessClass, ReplicaFitness};

use super::{becomes, cluster, others, status};
use crate::clock::now_ms;
use crate::fake_clock::{FakeClock, MonotonicClock};
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;
use crate::world::World;

/// The offset that the test applies to a replica's clock, in seconds. The clock is then more than one slot behind, so the replica
/// does not start building any slot.
const CLOCK_OFFSET_S: i64 = -20;
/// The timeout for leadership to leave an unfit replica. It is sized for a leader whose archiver cannot read L1. It covers one
/// slot until L1 has something new, 12 s for which the archiver may lag behind, an election, and a margin for a busy machine.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(45);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FitnessFault {
    Clock,
    Archiver,
}

/// A replica whose clock and L1 endpoint the test controls, so that it can be made unfit and fit again while it runs.
struct ControlledReplica {
    id: u64,
    clock: FakeClock,
    endpoint: L1Proxy,
}

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("fit-again", &[]);
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let patient = ControlledReplica::restart(world, others(world, leader)?[0]).await?;
    may_lead(world, &mut outcome, leader, patient.id).await?;
    for diagnosis in [FitnessFault::Clock, FitnessFault::Archiver] {
        patient.set_fault(Some(diagnosis))?;
        let next = check_hands_over(world, &mut outcome, patient.id, diagnosis).await?;
        patient.set_fault(None)?;
        may_lead(world, &mut outcome, next, patient.id).await?;
    }
    Ok(outcome)
}

/// Checks that leadership leaves the unfit leader `id`, and that a transfer back to it is refused. Returns the new leader.
async fn check_hands_over(world: &World, outcome: &mut ScenarioOutcome, id: u64, diagnosis: FitnessFault) -> Result<u64> {
    let started = Instant::now();
    // Wait for the old leader's own status to change first. Until then it is still the leader, even if another replica's outdated
    // status shows that replica as active.
    let gives_up = || async { (status(world, id).await.ok()?.replica.duty_state != DutyState::Active).then_some(()) };
    until(format!("replica {id} to give up leadership"), HAND_OVER_TIMEOUT, gives_up)
        .await
        .with_context(|| format!("{diagnosis:?}"))?;
    let (next, _) =
        world.wait_for_leader(Some(id), HAND_OVER_TIMEOUT).await.with_context(|| format!("{diagnosis:?}: leadership stayed"))?;
    let (took, clock) = (started.elapsed(), world.clock());
    // Find the first slot whose building had not started when leadership moved.
    let slot = (clock.slot_now()..).find(|slot| clock.build_start_ms(*slot) > now_ms()).context("slots without end")?;
    let unable = |one: &ReplicaFitness| one.class == Some(FitnessClass::Unable);
    let why = fitness(world, next, id, unable).await?.reasons.join("; ");
    let named = match diagnosis {
        FitnessFault::Clock => "its clock is",
        FitnessFault::Archiver => "its archiver is",
    };
    outcome.check(format!("replica {next} took over from replica {id} in {took:.1?}: {why}"), why.contains(named));
    let (exit, said) = cluster(world, next, &["transfer", "--to", &id.to_string()]).await?;
    outcome.check(format!("it is not given back: exit {exit:?}, {said}"), exit == Some(3) && said.contains("unfit"));
    let landed = world.wait_for_slot_result(slot).await?.is_some();
    let leaders = || async {
        let released = status(world, next).await.ok()?.released.into_iter().find(|one| one.slot.get() == slot)?;
        Some(released.led_by.iter().map(|one| one.get()).collect::<Vec<_>>()).filter(|leaders| !leaders.is_empty())
    };
    let leaders = until(format!("who led in slot {slot}"), SETTLE_TIMEOUT, leaders).await?;
    outcome.check(format!("slot {slot} is on L1, led by {leaders:?}"), landed && !leaders.contains(&id));
    Ok(next)
}

/// Waits until replica `at` rates replica `id` as fit, and checks that a transfer of leadership to `id` succeeds.
async fn may_lead(world: &World, outcome: &mut ScenarioOutcome, at: u64, id: u64) -> Result<()> {
    // The leader may still show the fitness from before the replica's last restart, so the replica's own status counts too.
    world.wait_until_able_to_lead(id).await?;
    fitness(world, at, id, |one| one.class == Some(FitnessClass::Fit)).await?;
    let (exit, said) = cluster(world, at, &["transfer", "--to", &id.to_string()]).await?;
    outcome.check(
        format!("replica {id} is fit and may lead: {said}"),
        exit == Some(0) && becomes(world, id, DutyState::Active).await,
    );
    Ok(())
}

/// Waits until the fitness of replica `id`, as shown in the status of replica `at`, satisfies `should_be`, and returns it.
async fn fitness(world: &World, at: u64, id: u64, should_be: impl Fn(&ReplicaFitness) -> bool) -> Result<ReplicaFitness> {
    let look = || async {
        let replicas = status(world, at).await.ok()?.leadership.replicas;
        replicas.into_iter().find(|one| one.id.get() == id && should_be(one))
    };
    Ok(until(format!("another class of replica {id} in the status of replica {at}"), SETTLE_TIMEOUT, look).await?)
}

impl ControlledReplica {
    /// Restarts the follower `id` with an adjustable clock and its own L1 proxy.
    async fn restart(world: &mut World, id: u64) -> Result<Self> {
        let endpoint = L1Proxy::start(world.l1_info()).await?;
        let replica = world.replica_mut(id);
        replica.set_env("ETHEREUM_HOSTS", endpoint.url());
        let clock = FakeClock::install(replica, MonotonicClock::Real)?;
        replica.kill()?;
        replica.start()?;
        world.wait_until_caught_up(id, SETTLE_TIMEOUT).await?;
        Ok(Self { id, clock, endpoint })
    }

    fn set_fault(&self, diagnosis: Option<FitnessFault>) -> Result<()> {
        self.endpoint.set(if diagnosis == Some(FitnessFault::Archiver) { L1ProxyMode::NoLogs } else { L1ProxyMode::Honest });
        self.clock.set_offset(if diagnosis == Some(FitnessFault::Clock) { CLOCK_OFFSET_S } else { 0 })
    }
}
