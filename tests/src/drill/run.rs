//! Runs drills. It starts test clusters, runs the rounds on them, and passes the resulting history to the oracles.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result};
use ollin_chaos::ChainFact;
use ollin_dev_l1::{Options, RollupProfile};
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::context::DrillContext;
use super::history;
use super::nodes::DrillNodes;
use super::report::SlotCounts;
use super::{DrillName, DrillReport};
use crate::classify::{Outages, SlotVerdict, verdicts};
use crate::cluster::{ClusterMode, Placement};
use crate::failpoint::FailpointSetting;
use crate::judge::Verdict;
use crate::l1_proxy::L1Proxy;
use crate::network::SNAPSHOT_EVERY;
use crate::network::VirtualNetwork;
use crate::test_chain::TestChain;
use crate::world::World;
use crate::{catalogue, failure};

/// The profile of the development L1 that drills use. Its slots last 6 s.
pub const PROFILE: RollupProfile = RollupProfile::Demo;
/// The number of drill rounds after which a test cluster is replaced by a fresh one. This keeps its L1 chain short, because the
/// whole chain is read at the end of each drill.
const MAX_ROUNDS_PER_CLUSTER: u32 = 100;
/// The failover duration, in milliseconds, above which the replicas' log files are kept for diagnosis.
const SLOW_TAKEOVER_MS: u64 = 1_500;

#[derive(Clone, Copy, Debug)]
pub struct DrillRequest {
    pub name: DrillName,
    pub mode: ClusterMode,
    pub times: u32,
    /// The seed for all random choices in the drill.
    pub seed: u64,
}

impl DrillRequest {
    /// Returns the name under which the results are reported. Those of the two modes are counted apart.
    fn report_name(self) -> String {
        match self.mode {
            ClusterMode::Native => self.name.cli_name(),
            ClusterMode::DropIn => format!("drop-in-{}", self.name.cli_name()),
        }
    }
}

/// Runs the requested drills in order, saves their histories under `directory`, and returns their reports.
///
/// Drills share a test cluster where possible. After a failed drill, the next drill gets a fresh cluster. The caller must
/// provide a `LocalSet`, on which the nodes run in drop-in mode.
pub async fn run_drills(requests: &[DrillRequest], directory: &Path) -> Result<Vec<DrillReport>> {
    let mut reports = Vec::new();
    let mut scene: Option<DrillCluster> = None;
    let needs = requests.iter().map(|request| catalogue::failpoints_of(&format!("drill::{}", request.report_name())));
    let failpoints = needs.collect::<Result<Vec<_>>>()?.into_iter().max().unwrap_or_default();
    for (number, request) in requests.iter().flat_map(split_request).enumerate() {
        let place = directory.join(format!("{number}-{}", request.report_name()));
        // Save a failing report first and overwrite it at the end, so that `chaos tally` shows an interrupted drill as failed.
        if let Err(fault) = failed_report(request, "broken off").save(&place) {
            println!("{fault:#}");
        }
        let report = match reuse_or_start_cluster(scene.take(), request, failpoints, &place).await {
            Ok(mut ready) => {
                let report = ready.drill(request, &place).await;
                ready.rounds += request.times;
                if report.passed() {
                    scene = Some(ready);
                } else {
                    println!("{}", failure::last_terms(&ready.place));
                    ready.end(KeepFiles::Yes).await;
                }
                report
            }
            Err(fault) => {
                let reason = format!("the world did not start: {fault:#}");
                println!("  FAILED {reason}\n{}", failure::last_terms(&place));
                failed_report(request, &reason)
            }
        };
        if let Err(fault) = report.save(&place) {
            println!("{fault:#}");
        }
        reports.push(report);
    }
    if let Some(scene) = scene {
        scene.end(KeepFiles::No).await;
    }
    Ok(reports)
}

/// Splits a request into requests of at most `MAX_ROUNDS_PER_CLUSTER` rounds, each with its own seed.
fn split_request(request: &DrillRequest) -> impl Iterator<Item = DrillRequest> + use<> {
    let request = *request;
    let worlds = request.times.div_ceil(MAX_ROUNDS_PER_CLUSTER);
    (0..worlds).map(move |world| DrillRequest {
        times: (request.times - world * MAX_ROUNDS_PER_CLUSTER).min(MAX_ROUNDS_PER_CLUSTER),
        seed: request.seed.wrapping_add(u64::from(world)),
        ..request
    })
}

/// Returns the previous test cluster if it has run fewer than `MAX_ROUNDS_PER_CLUSTER` rounds. Otherwise starts a fresh cluster.
async fn reuse_or_start_cluster(
    former: Option<DrillCluster>,
    request: DrillRequest,
    failpoints: FailpointSetting,
    place: &Path,
) -> Result<DrillCluster> {
    match former {
        Some(scene) if scene.rounds < MAX_ROUNDS_PER_CLUSTER && scene.world.mode == request.mode => return Ok(scene),
        Some(scene) => scene.end(KeepFiles::No).await,
        None => {}
    }
    DrillCluster::start(request, failpoints, place.join("world")).await
}

/// A test cluster that consecutive drills share. It remembers the violations found so far, so that each is reported only once.
struct DrillCluster {
    nodes: Option<DrillNodes>,
    world: World,
    place: PathBuf,
    rounds: u32,
    known_violations: BTreeSet<String>,
    next_replica: u64,
    proxies: BTreeMap<u64, L1Proxy>,
}

/// The choice to keep or delete a test cluster's data directories and log files when it is stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeepFiles {
    Yes,
    No,
}

impl DrillCluster {
    async fn start(DrillRequest { mode, seed, .. }: DrillRequest, failpoints: FailpointSetting, place: PathBuf) -> Result<Self> {
        std::fs::create_dir_all(&place)?;
        let placement = Placement::Namespaces(VirtualNetwork::start(&place)?);
        let options = Options { listen: Ipv4Addr::UNSPECIFIED.into(), seed: Some(seed), ..Options::new(PROFILE) };
        let mut site = TestChain::start_with(options, &place).await?;
        site.failpoints = failpoints;
        let mut world = World::prepare(site, mode, placement).await?;
        world.set_env("OLLIN_SNAPSHOT_EVERY", &SNAPSHOT_EVERY.to_string());
        let nodes = match mode {
            ClusterMode::Native => {
                world.create_cluster().await?;
                world.wait_for_first_checkpoint().await?;
                None
            }
            ClusterMode::DropIn => Some(DrillNodes::start(&mut world).await?),
        };
        Ok(Self { nodes, world, place, rounds: 0, known_violations: BTreeSet::new(), next_replica: 4, proxies: BTreeMap::new() })
    }

    async fn drill(&mut self, request: DrillRequest, place: &Path) -> DrillReport {
        println!("\n{} x {}, seed {}", request.report_name(), request.times, request.seed);
        let start = Instant::now();
        let first_slot = self.world.clock().slot_now() + 1;
        let random = StdRng::seed_from_u64(request.seed);
        let mut stage = DrillContext {
            world: &mut self.world,
            nodes: self.nodes.as_ref(),
            random,
            faults: Vec::new(),
            gaps: Vec::new(),
            disruptions: Vec::new(),
            next_replica: &mut self.next_replica,
            proxies: &mut self.proxies,
        };
        let mut stuck = Vec::new();
        for round in 1..=request.times {
            let started = Instant::now();
            let ended = request.name.run_round(&mut stage).await;
            let done = stage.faults.last().map_or_else(String::new, |fault| format!("replica {}: {}", fault.replica, fault.what));
            println!("  {round}/{} {:.1} s  {done}", request.times, started.elapsed().as_secs_f64());
            if let Err(fault) = ended {
                println!("  FAILED {fault:#}");
                stuck.push(format!("round {round}, {done}: {fault:#}"));
                if let Err(fault) = stage.undo_faults().await {
                    stuck.push(format!("putting the world right: {fault:#}"));
                    break;
                }
            }
        }
        if let Err(fault) = check_final_recovery(&mut stage).await {
            stuck.push(format!("after the last round: {fault:#}"));
        }
        let DrillContext { faults, gaps, disruptions, .. } = stage;
        let takeovers_ms = gaps.iter().map(|gap| gap.until_ms.saturating_sub(gap.from_ms)).collect();
        let mut report =
            DrillReport { name: request.report_name(), faults: faults.len(), stuck, takeovers_ms, ..DrillReport::default() };
        // Nodes work a slot ahead, so the slot that the last recovery has completed may not have begun yet.
        let last_completed = self.nodes.as_ref().and_then(|nodes| nodes.completed_slots().pop_last());
        let last_slot = last_completed.unwrap_or(self.world.clock().slot_now().saturating_sub(1));
        let outages = Outages { leaderless: &gaps, disruptions: &disruptions };
        match self.judge_history(&faults, place, (first_slot, last_slot), outages).await {
            Ok((violations, slots)) => (report.violations, report.slots) = (violations, slots),
            Err(fault) => report.stuck.push(format!("judging: {fault:#}")),
        }
        report.seconds = start.elapsed().as_secs();
        report
    }

    /// Saves the drill's history and runs the oracles on it. Returns the violations that were not reported earlier for this test
    /// cluster, and the counts of landed and lost slots.
    async fn judge_history(
        &mut self,
        faults: &[history::InjectedFault],
        place: &Path,
        slots: (u64, u64),
        outages: Outages<'_>,
    ) -> Result<(Vec<String>, SlotCounts)> {
        let landed = self.world.site.landed().await?;
        let facts: Vec<ChainFact> = landed.values().map(|one| one.fact).collect();
        history::write(&self.world, &facts, faults, &place.join("history"))?;
        let Verdict { violations, evidence, has_evidence } = Verdict::of_world(&self.world).await?;
        println!("  history: {}; {evidence}", place.join("history").display());
        anyhow::ensure!(has_evidence, "nothing left the replicas: a verdict over nothing is worth nothing");
        let fresh: Vec<String> = violations.into_iter().filter(|one| self.known_violations.insert(one.clone())).collect();
        for violation in &fresh {
            println!("  VIOLATION {violation}");
        }
        let mut counts = SlotCounts::default();
        let (clock, (first, last)) = (self.world.clock(), slots);
        let verdicts = match self.nodes.as_ref().map(DrillNodes::completed_slots) {
            None => verdicts(slots, &self.world.outlets()?, &landed, outages, clock),
            Some(completed) => {
                (first..=last).map(|slot| (slot, SlotVerdict::of_signed_slot(slot, &completed, outages, clock))).collect()
            }
        };
        for (slot, verdict) in verdicts {
            counts.over += 1;
            match verdict {
                SlotVerdict::Landed(_) | SlotVerdict::Signed => counts.landed += 1,
                SlotVerdict::Excused => {}
                SlotVerdict::Disrupted | SlotVerdict::Lost => {
                    counts.lost += 1;
                    counts.unexplained += u64::from(verdict == SlotVerdict::Lost);
                    println!("  slot {slot} {verdict}");
                }
            }
        }
        let was_slow = outages.leaderless.iter().any(|gap| gap.until_ms.saturating_sub(gap.from_ms) > SLOW_TAKEOVER_MS);
        if counts.lost > 0 || was_slow {
            let logs = place.join("logs");
            history::keep_logs(&self.world, &logs)?;
            println!("  the replicas' logs are kept in {}", logs.display());
        }
        Ok((fresh, counts))
    }

    async fn end(self, keep: KeepFiles) {
        drop(self.nodes);
        if let Err(fault) = self.world.stop().await {
            println!("ending the world: {fault:#}");
        }
        match keep {
            KeepFiles::Yes => println!("logs and data directories are kept in {}", self.place.display()),
            KeepFiles::No => {
                let unmounted = super::disk::unmount_below(&self.place);
                let removed = unmounted.and_then(|()| Ok(std::fs::remove_dir_all(&self.place)?));
                if let Err(fault) = removed {
                    println!("removing {}: {fault:#}", self.place.display());
                }
            }
        }
    }
}

/// Checks the cluster after the last round. All replicas must catch up and be fit to lead, and a further slot must be completed.
async fn check_final_recovery(stage: &mut DrillContext<'_>) -> Result<()> {
    stage.wait_until_healthy().await.context("a replica does not come back")?;
    stage.wait_for_completed_slot().await?;
    stage.world.wait_until_all_fit().await
}

fn failed_report(request: DrillRequest, reason: &str) -> DrillReport {
    DrillReport { name: request.report_name(), stuck: vec![reason.to_owned()], ..DrillReport::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drill_of_950_rounds_is_split_into_ten_runs_with_distinct_seeds() {
        let request = DrillRequest { name: DrillName::LeaderKill, mode: ClusterMode::Native, times: 950, seed: 7 };
        let parts: Vec<(u32, u64)> = split_request(&request).map(|part| (part.times, part.seed)).collect();
        assert_eq!(parts.len(), 10);
        assert_eq!(parts.iter().map(|(times, _)| times).sum::<u32>(), 950);
        assert_eq!(parts[9], (50, 16));
    }
}
