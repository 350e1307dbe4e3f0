//! Runs drills. It starts test clusters, runs the rounds on them, and passes the resulting history to the oracles.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result};
use ollin_chaos::{ChainFact, SignerKind, judge};
use ollin_dev_l1::Profile;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::history;
use super::report::Slots;
use super::stage::{Stage, landed};
use super::{Name, Report};
use crate::classify::{Gap, SlotVerdict, verdicts};
use crate::l1_proxy::L1Proxy;
use crate::world::World;

/// The profile of the development L1 that drills use. Its slots last 6 s.
pub const PROFILE: Profile = Profile::Demo;
/// The number of rounds after which a test cluster is replaced. The limit exists because the cluster's whole L1 chain is read at
/// the end of a drill.
const ROUNDS_IN_WORLD: u32 = 100;
/// The failover duration, in milliseconds, above which the replicas' log files are kept for diagnosis.
const SLOW_TAKEOVER_MS: u64 = 1_500;

/// A request to run one drill for a number of rounds.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    /// The drill to run.
    pub name: Name,
    /// The number of rounds to run.
    pub times: u32,
    /// The seed for all random choices in the drill.
    pub seed: u64,
}

/// Runs the requested drills in order, saves their histories under `directory`, and returns their reports.
///
/// Drills share a test cluster where possible. After a failed drill, the next drill gets a fresh cluster.
pub async fn play(requests: &[Request], directory: &Path) -> Vec<Report> {
    let mut reports = Vec::new();
    let mut scene: Option<Scene> = None;
    for (number, request) in requests.iter().flat_map(parts).enumerate() {
        let place = directory.join(format!("{number}-{}", request.name.word()));
        // Save a failing report first and overwrite it at the end, so that `chaos tally` shows an interrupted drill as failed.
        if let Err(fault) = nothing(request, "broken off").keep(&place) {
            println!("{fault:#}");
        }
        let report = match take(scene.take(), &place).await {
            Ok(mut ready) => {
                let report = ready.drill(request, &place).await;
                ready.rounds += request.times;
                if report.passed() {
                    scene = Some(ready);
                } else {
                    ready.end(Keep::Yes).await;
                }
                report
            }
            Err(fault) => {
                let reason = format!("the world did not start: {fault:#}");
                println!("  FAILED {reason}");
                nothing(request, &reason)
            }
        };
        if let Err(fault) = report.keep(&place) {
            println!("{fault:#}");
        }
        reports.push(report);
    }
    if let Some(scene) = scene {
        scene.end(Keep::No).await;
    }
    reports
}

/// Splits a request into requests of at most `ROUNDS_IN_WORLD` rounds, each with its own seed.
fn parts(request: &Request) -> impl Iterator<Item = Request> + use<> {
    let request = *request;
    let worlds = request.times.div_ceil(ROUNDS_IN_WORLD);
    (0..worlds).map(move |world| Request {
        times: (request.times - world * ROUNDS_IN_WORLD).min(ROUNDS_IN_WORLD),
        seed: request.seed.wrapping_add(u64::from(world)),
        ..request
    })
}

/// Returns the previous test cluster if it has run fewer than `ROUNDS_IN_WORLD` rounds. Otherwise starts a fresh cluster.
async fn take(former: Option<Scene>, place: &Path) -> Result<Scene> {
    match former {
        Some(scene) if scene.rounds < ROUNDS_IN_WORLD => return Ok(scene),
        Some(scene) => scene.end(Keep::No).await,
        None => {}
    }
    Scene::start(place.join("world")).await
}

/// A test cluster that consecutive drills share. It remembers the violations found so far, so that each is reported only once.
struct Scene {
    world: World,
    place: PathBuf,
    anchors: PathBuf,
    rounds: u32,
    known: BTreeSet<String>,
    next_replica: u64,
    proxies: BTreeMap<u64, L1Proxy>,
}

/// The choice to keep or delete a test cluster's data directories and log files when it is stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keep {
    Yes,
    No,
}

impl Scene {
    async fn start(place: PathBuf) -> Result<Self> {
        let anchors = PathBuf::from(format!("/dev/shm/ollin-drill-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&anchors);
        let world = World::start_apart(PROFILE, &place, &anchors).await?;
        world.first_landed().await?;
        Ok(Self { world, place, anchors, rounds: 0, known: BTreeSet::new(), next_replica: 4, proxies: BTreeMap::new() })
    }

    async fn drill(&mut self, request: Request, place: &Path) -> Report {
        println!("\n{} x {}, seed {}", request.name.word(), request.times, request.seed);
        let start = Instant::now();
        let first_slot = self.world.clock().slot_now() + 1;
        let random = StdRng::seed_from_u64(request.seed);
        let mut stage = Stage {
            world: &mut self.world,
            random,
            faults: Vec::new(),
            gaps: Vec::new(),
            next_replica: &mut self.next_replica,
            proxies: &mut self.proxies,
        };
        let mut stuck = Vec::new();
        for round in 1..=request.times {
            let started = Instant::now();
            let ended = request.name.round(&mut stage).await;
            let done = stage.faults.last().map_or_else(String::new, |fault| format!("replica {}: {}", fault.replica, fault.what));
            println!("  {round}/{} {:.1} s  {done}", request.times, started.elapsed().as_secs_f64());
            if let Err(fault) = ended {
                println!("  FAILED {fault:#}");
                stuck.push(format!("round {round}, {done}: {fault:#}"));
                if let Err(fault) = stage.put_right().await {
                    stuck.push(format!("putting the world right: {fault:#}"));
                    break;
                }
            }
        }
        if let Err(fault) = after(&mut stage).await {
            stuck.push(format!("after the last round: {fault:#}"));
        }
        let (faults, gaps) = (std::mem::take(&mut stage.faults), std::mem::take(&mut stage.gaps));
        let mut report = Report {
            name: request.name.word(),
            faults: faults.len(),
            violations: Vec::new(),
            stuck,
            takeovers_ms: gaps.iter().map(|gap| gap.until_ms.saturating_sub(gap.from_ms)).collect(),
            slots: Slots::default(),
            seconds: 0,
        };
        let last_slot = self.world.clock().slot_now().saturating_sub(1);
        match self.judged(&faults, place, (first_slot, last_slot), &gaps).await {
            Ok((violations, slots)) => (report.violations, report.slots) = (violations, slots),
            Err(fault) => report.stuck.push(format!("judging: {fault:#}")),
        }
        report.seconds = start.elapsed().as_secs();
        report
    }

    /// Saves the drill's history and runs the oracles on it. Returns the violations that were not reported earlier for this test
    /// cluster, and the counts of landed and lost slots.
    async fn judged(
        &mut self,
        faults: &[history::Fault],
        place: &Path,
        slots: (u64, u64),
        gaps: &[Gap],
    ) -> Result<(Vec<String>, Slots)> {
        let landed = landed(&self.world).await?;
        let facts: Vec<ChainFact> = landed.values().map(|one| one.fact).collect();
        history::write(&self.world, &facts, faults, &place.join("history"))?;
        let outlets = self.world.outlets()?;
        let judgement = judge(&outlets, &facts, self.world.wakes(), SignerKind::Deterministic);
        println!("  history: {}; {}", place.join("history").display(), judgement.counts);
        let evidence = judgement.counts.signatures > 0 && judgement.counts.checkpoints > 0;
        anyhow::ensure!(evidence, "nothing left the replicas: a verdict over nothing is worth nothing");
        let found = judgement.violations.iter().map(ToString::to_string);
        let fresh: Vec<String> = found.filter(|one| self.known.insert(one.clone())).collect();
        for violation in &fresh {
            println!("  VIOLATION {violation}");
        }
        let mut counts = Slots::default();
        for (slot, verdict) in verdicts(slots, &outlets, &landed, gaps, self.world.clock()) {
            counts.over += 1;
            match verdict {
                SlotVerdict::Landed(_) => counts.landed += 1,
                SlotVerdict::NotOursToKeep => {}
                SlotVerdict::Lost => {
                    counts.lost += 1;
                    println!("  slot {slot} {verdict}");
                }
            }
        }
        let was_slow = gaps.iter().any(|gap| gap.until_ms.saturating_sub(gap.from_ms) > SLOW_TAKEOVER_MS);
        if counts.lost > 0 || was_slow {
            let logs = place.join("logs");
            history::keep_logs(&self.world, &logs)?;
            println!("  the replicas' logs are kept in {}", logs.display());
        }
        Ok((fresh, counts))
    }

    async fn end(self, keep: Keep) {
        if let Err(fault) = self.world.stop().await {
            println!("ending the world: {fault:#}");
        }
        // Always delete the anchors, because a later test cluster cannot use them.
        let _ = std::fs::remove_dir_all(&self.anchors);
        match keep {
            Keep::Yes => println!("logs and data directories are kept in {}", self.place.display()),
            Keep::No => {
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
async fn after(stage: &mut Stage<'_>) -> Result<()> {
    stage.well().await.context("a replica does not come back")?;
    stage.lands().await.map(|_| ())
}

fn nothing(request: Request, reason: &str) -> Report {
    Report {
        name: request.name.word(),
        faults: 0,
        violations: Vec::new(),
        stuck: vec![reason.to_owned()],
        takeovers_ms: Vec::new(),
        slots: Slots::default(),
        seconds: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_rounds_are_ten_worlds_with_seeds_of_their_own() {
        let request = Request { name: Name::LeaderKill, times: 950, seed: 7 };
        let parts: Vec<(u32, u64)> = parts(&request).map(|part| (part.times, part.seed)).collect();
        assert_eq!(parts.len(), 10);
        assert_eq!(parts.iter().map(|(times, _)| times).sum::<u32>(), 950);
        assert_eq!(parts[9], (50, 16));
    }
}
