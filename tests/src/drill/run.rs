//! Runs drills. It starts test clusters, runs the rounds on them, and passes the resulting history to the oracles.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result};
use ollin_chaos::{ChainFact, SignerKind, judge};
use ollin_dev_l1::RollupProfile;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::context::{DrillContext, landed};
use super::history;
use super::report::SlotCounts;
use super::{DrillName, DrillReport};
use crate::classify::{Outages, SlotVerdict, verdicts};
use crate::l1_proxy::L1Proxy;
use crate::world::World;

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
    pub times: u32,
    /// The seed for all random choices in the drill.
    pub seed: u64,
}

/// Runs the requested drills in order, saves their histories under `directory`, and returns their reports.
///
/// Drills share a test cluster where possible. After a failed drill, the next drill gets a fresh cluster.
pub async fn run_drills(requests: &[DrillRequest], directory: &Path) -> Vec<DrillReport> {
    let mut reports = Vec::new();
    let mut scene: Option<DrillCluster> = None;
    for (number, request) in requests.iter().flat_map(split_request).enumerate() {
        let place = directory.join(format!("{number}-{}", request.name.cli_name()));
        // Save a failing report first and overwrite it at the end, so that `chaos tally` shows an interrupted drill as failed.
        if let Err(fault) = failed_report(request, "broken off").save(&place) {
            println!("{fault:#}");
        }
        let report = match reuse_or_start_cluster(scene.take(), &place).await {
            Ok(mut ready) => {
                let report = ready.drill(request, &place).await;
                ready.rounds += request.times;
                if report.passed() {
                    scene = Some(ready);
                } else {
                    ready.end(KeepFiles::Yes).await;
                }
                report
            }
            Err(fault) => {
                let reason = format!("the world did not start: {fault:#}");
                println!("  FAILED {reason}");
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
    reports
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
async fn reuse_or_start_cluster(former: Option<DrillCluster>, place: &Path) -> Result<DrillCluster> {
    match former {
        Some(scene) if scene.rounds < MAX_ROUNDS_PER_CLUSTER => return Ok(scene),
        Some(scene) => scene.end(KeepFiles::No).await,
        None => {}
    }
    DrillCluster::start(place.join("world")).await
}

/// A test cluster that consecutive drills share. It remembers the violations found so far, so that each is reported only once.
struct DrillCluster {
    world: World,
    place: PathBuf,
    anchors: PathBuf,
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
    async fn start(place: PathBuf) -> Result<Self> {
        let anchors = PathBuf::from(format!("/dev/shm/ollin-drill-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&anchors);
        let world = World::start_in_namespaces(PROFILE, &place, &anchors).await?;
        world.wait_for_first_checkpoint().await?;
        Ok(Self {
            world,
            place,
            anchors,
            rounds: 0,
            known_violations: BTreeSet::new(),
            next_replica: 4,
            proxies: BTreeMap::new(),
        })
    }

    async fn drill(&mut self, request: DrillRequest, place: &Path) -> DrillReport {
        println!("\n{} x {}, seed {}", request.name.cli_name(), request.times, request.seed);
        let start = Instant::now();
        let first_slot = self.world.clock().slot_now() + 1;
        let random = StdRng::seed_from_u64(request.seed);
        let mut stage = DrillContext {
            world: &mut self.world,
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
        let mut report = DrillReport {
            name: request.name.cli_name(),
            faults: faults.len(),
            violations: Vec::new(),
            stuck,
            takeovers_ms: gaps.iter().map(|gap| gap.until_ms.saturating_sub(gap.from_ms)).collect(),
            slots: SlotCounts::default(),
            seconds: 0,
        };
        let last_slot = self.world.clock().slot_now().saturating_sub(1);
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
        let landed = landed(&self.world).await?;
        let facts: Vec<ChainFact> = landed.values().map(|one| one.fact).collect();
        history::write(&self.world, &facts, faults, &place.join("history"))?;
        let outlets = self.world.outlets()?;
        let judgement = judge(&outlets, &facts, self.world.wakes(), SignerKind::Deterministic);
        println!("  history: {}; {}", place.join("history").display(), judgement.counts);
        let evidence = judgement.counts.signatures > 0 && judgement.counts.checkpoints > 0;
        anyhow::ensure!(evidence, "nothing left the replicas: a verdict over nothing is worth nothing");
        let found = judgement.violations.iter().map(ToString::to_string);
        let fresh: Vec<String> = found.filter(|one| self.known_violations.insert(one.clone())).collect();
        for violation in &fresh {
            println!("  VIOLATION {violation}");
        }
        let mut counts = SlotCounts::default();
        for (slot, verdict) in verdicts(slots, &outlets, &landed, outages, self.world.clock()) {
            counts.over += 1;
            match verdict {
                SlotVerdict::Landed(_) => counts.landed += 1,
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
        if let Err(fault) = self.world.stop().await {
            println!("ending the world: {fault:#}");
        }
        // Always delete the anchors, because a later test cluster cannot use them.
        let _ = std::fs::remove_dir_all(&self.anchors);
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

/// Checks the cluster after the last round. All replicas must catch up, and a new checkpoint must land on L1.
async fn check_final_recovery(stage: &mut DrillContext<'_>) -> Result<()> {
    stage.wait_until_healthy().await.context("a replica does not come back")?;
    stage.wait_for_checkpoint().await.map(|_| ())
}

fn failed_report(request: DrillRequest, reason: &str) -> DrillReport {
    DrillReport {
        name: request.name.cli_name(),
        faults: 0,
        violations: Vec::new(),
        stuck: vec![reason.to_owned()],
        takeovers_ms: Vec::new(),
        slots: SlotCounts::default(),
        seconds: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drill_of_950_rounds_is_split_into_ten_runs_with_distinct_seeds() {
        let request = DrillRequest { name: DrillName::LeaderKill, times: 950, seed: 7 };
        let parts: Vec<(u32, u64)> = split_request(&request).map(|part| (part.times, part.seed)).collect();
        assert_eq!(parts.len(), 10);
        assert_eq!(parts.iter().map(|(times, _)| times).sum::<u32>(), 950);
        assert_eq!(parts[9], (50, 16));
    }
}
