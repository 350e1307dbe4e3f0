//! Drills with a host that half works. Each round strikes a follower and then the leader, and the cluster must complete a slot while
//! the fault lasts.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;

use super::context::DrillContext;
use crate::clock::{now_ms, sleep_until_ms};
use crate::fake_clock::{FakeClock, MonotonicClock};
use crate::replica::ReplicaPorts;
use crate::wait::until;

/// The longest time for which a first fault may pause the signing, in milliseconds.
const MAX_PAUSE_MS: u64 = 10_000;
/// The number of slots within which the status must name a host whose network is faulty.
const SLOTS_TO_NAME: u32 = 3;
/// The longest backoff of a replica that becomes unable to work as leader for the second time, in slots.
const MAX_BACKOFF_SLOTS: u64 = 4;
/// The longest delay of a full uplink at which a leader keeps its lease.
const TOLERATED_DELAY: Duration = Duration::from_millis(250);
/// The longest delay of a full uplink at which no heartbeat is answered in time, although all of them arrive.
const DEPOSING_DELAY: Duration = Duration::from_millis(900);
/// The length of a machine's pause in seconds. It is more than a slot, so the machine's clocks are wrong afterwards.
const MACHINE_PAUSE_S: u16 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NetworkFault {
    Firewall,
    SmallMtu,
}

pub(super) async fn network(stage: &mut DrillContext<'_>, fault: NetworkFault) -> Result<()> {
    let leader = stage.wait_until_healthy().await?;
    let slot_ms = stage.world.clock().slot_duration * 1000;
    let backoff_end_ms = now_ms() + MAX_BACKOFF_SLOTS * slot_ms;
    let follower = stage.pick(&stage.world.others(leader))?;
    strike(stage, follower, fault)?;
    wait_until_named(stage, follower).await?;
    complete_slot_and_repair(stage).await?;

    // The limit of the pause holds for a first fault, and an earlier drill may have struck the same leader.
    sleep_until_ms(backoff_end_ms).await;
    let leader = stage.wait_until_healthy().await?;
    let struck_at = strike(stage, leader, fault)?;
    stage.wait_for_failover(leader, struck_at).await?;
    // With a small MTU, claims are held up only from the first large entry on.
    let limit_ms = MAX_PAUSE_MS + if fault == NetworkFault::SmallMtu { 2 * slot_ms } else { 0 };
    let took_ms = now_ms() - struck_at;
    ensure!(took_ms <= limit_ms, "the leader gave way after {took_ms} ms, expected at most {limit_ms}");
    stage.record_disruption(struck_at, 0);
    wait_until_named(stage, leader).await?;
    complete_slot_and_repair(stage).await
}

pub(super) async fn full_uplink(stage: &mut DrillContext<'_>) -> Result<()> {
    // A native leader that keeps its lease makes too many requests to L1 over the slow link to fit into the tests' short slots.
    let tolerated = stage.nodes.is_some().then_some((true, TOLERATED_DELAY));
    for (strikes_leader, delay) in [Some((false, DEPOSING_DELAY)), tolerated, Some((true, DEPOSING_DELAY))].into_iter().flatten()
    {
        let leader = stage.wait_until_healthy().await?;
        let victim = if strikes_leader { leader } else { stage.pick(&stage.world.others(leader))? };
        let _uplink = stage.world.network()?.fill_uplink(victim, delay)?;
        let struck_at = stage.record_fault(victim, format!("its packets are delayed by up to {} ms", delay.as_millis()));
        if strikes_leader && delay == DEPOSING_DELAY {
            stage.wait_for_failover(leader, struck_at).await?;
            let took_ms = now_ms() - struck_at;
            ensure!(took_ms <= MAX_PAUSE_MS, "the leader was replaced after {took_ms} ms, expected at most {MAX_PAUSE_MS}");
        }
        // The first slot may have been all but complete before the fault.
        for _ in 0..2 {
            stage.wait_for_completed_slot().await.context("while the uplink was full")?;
        }
    }
    Ok(())
}

pub(super) async fn paused_machine(stage: &mut DrillContext<'_>) -> Result<()> {
    for is_leader in [false, true] {
        let leader = stage.wait_until_healthy().await?;
        let victim = stage.pick(&stage.world.others(leader))?;
        let clock = FakeClock::install(stage.world.replica_mut(victim), MonotonicClock::Faked)?;
        stage.restart(victim).await.context("under libfaketime")?;
        FakeClock::uninstall(stage.world.replica_mut(victim));
        if is_leader {
            stage.wait_until_healthy().await?;
            stage.make_leader(victim).await?;
        }
        stage.world.signal(victim, Signal::SIGSTOP)?;
        let paused_at = stage.record_fault(victim, format!("its machine is paused for {MACHINE_PAUSE_S} s"));
        if is_leader {
            stage.wait_for_failover(victim, paused_at).await?;
        }
        // The pause is a little longer than the time that the clocks lose, so the monotonic clock does not go back.
        sleep_until_ms(paused_at + u64::from(MACHINE_PAUSE_S) * 1000 + 200).await;
        clock.set_offset(-i64::from(MACHINE_PAUSE_S))?;
        stage.world.signal(victim, Signal::SIGCONT)?;
        stage.wait_for_completed_slot().await.with_context(|| format!("while the clocks of replica {victim} lagged"))?;
        stage.restart(victim).await?;
    }
    Ok(())
}

/// Injects the fault, and returns the current time in Unix milliseconds.
fn strike(stage: &mut DrillContext<'_>, victim: u64, fault: NetworkFault) -> Result<u64> {
    let network = stage.world.network()?;
    if fault == NetworkFault::SmallMtu {
        stage.world.others(victim).into_iter().try_for_each(|other| network.drop_large_packets(victim, other))?;
        return Ok(stage.record_fault(victim, "large packets are dropped"));
    }
    // The harness reads the status through these two ports.
    let ReplicaPorts { public, admin, .. } = stage.world.replica(victim).ports();
    let ports = stage.world.addresses(victim).into_iter().map(|address| address.port());
    ports.filter(|port| ![public, admin].contains(port)).try_for_each(|port| network.close_port(victim, port))?;
    Ok(stage.record_fault(victim, "a firewall closes its ports"))
}

async fn wait_until_named(stage: &DrillContext<'_>, victim: u64) -> Result<()> {
    let observer = stage.world.replica(*stage.world.others(victim).first().context("there is no other replica")?);
    let host = format!("the host of replica {victim}");
    let names_host = || async { observer.warning("path_fails").await.filter(|message| message.ends_with(&host)) };
    let named = until(format!("a warning that names {host}"), stage.world.clock().slots(SLOTS_TO_NAME), names_host).await;
    named.map(drop).map_err(|fault| stage.world.with_log_tails(fault))
}

async fn complete_slot_and_repair(stage: &mut DrillContext<'_>) -> Result<()> {
    stage.wait_for_completed_slot().await.context("while the fault lasted")?;
    stage.world.network()?.remove_packet_filters()?;
    stage.wait_until_healthy().await.context("after the network was repaired")?;
    stage.world.wait_for_end_of_warning("path_fails").await
}
