//! The `chaos simulate` subcommand. It runs one cluster simulation per seed, by default on one thread per processor.

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use ollin_chaos::simulation::verdict::{longest_wait, signing_pause};
use ollin_chaos::simulation::{SimulatedMode, SimulatedRun, SimulationOptions, keep_panics_quiet, run};

/// The arguments of `chaos simulate`.
#[derive(Args)]
pub(crate) struct SimulateArguments {
    /// A single seed, or a range `A..B` that excludes B.
    #[arg(long, value_parser = parse_seeds)]
    seeds: Range<u64>,
    /// The use of the simulated clusters. A seed gives another run in each mode.
    #[arg(long, value_enum, default_value_t)]
    mode: SimulatedMode,
    /// Print every event of each simulated run.
    #[arg(long)]
    trace: bool,
    /// The number of threads. The default is the number of processors.
    #[arg(long)]
    threads: Option<usize>,
    /// Do not inject faults that roll back, copy or wipe a disk.
    #[arg(long)]
    honest_disks: bool,
    /// Give faults to one host only, and never repair them.
    #[arg(long)]
    lasting: bool,
    /// Make all hosts slow to the end, or two while the third is down.
    #[arg(long, conflicts_with = "lasting")]
    slow: bool,
    /// Stop after this many seeds have shown violations.
    #[arg(long, default_value_t = 20)]
    max_failures: u64,
}

pub(crate) fn simulate(arguments: &SimulateArguments) -> anyhow::Result<ExitCode> {
    keep_panics_quiet();
    let processors = thread::available_parallelism().context("the number of processors")?;
    let threads = if arguments.trace { 1 } else { arguments.threads.unwrap_or(processors.get()) };
    let SimulateArguments { mode, honest_disks, lasting, slow, .. } = *arguments;
    let switches = SimulationOptions { mode, honest_disks, lasting, slow };
    let started = Instant::now();
    let next = AtomicU64::new(arguments.seeds.start);
    let (sender, runs) = mpsc::sync_channel::<SimulatedRun>(threads);
    let mut totals = SimulationTotals::default();
    thread::scope(|scope| {
        for _ in 0..threads {
            let (sender, next, seeds) = (sender.clone(), &next, &arguments.seeds);
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if !seeds.contains(&seed) || sender.send(run(seed, switches)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for run in runs {
            totals.add(&run);
            show(&run, arguments.trace);
            if totals.failed >= arguments.max_failures {
                next.store(arguments.seeds.end, Ordering::Relaxed);
            }
        }
    });
    let seconds = started.elapsed().as_secs_f64();
    let SimulationTotals { runs, failed, events, frames, signatures, pauses } = totals;
    if lasting || slow {
        for (fault, pauses) in &pauses {
            println!(
                "{:4.1} s at most in {:4} runs: {fault}",
                pauses.iter().max().unwrap_or(&Duration::ZERO).as_secs_f64(),
                pauses.len()
            );
        }
        let longest_pause = pauses.into_values().flatten().max().unwrap_or_default();
        println!("the longest pause of the signing took {:.1} s", longest_pause.as_secs_f64());
    }
    println!("{runs} seeds, {failed} with violations; {events} events, {frames} frames, {signatures} signatures");
    println!("{:.1} seeds/s on {threads} threads, {seconds:.1} s", f64::from(u32::try_from(runs).unwrap_or(u32::MAX)) / seconds);
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[derive(Default)]
struct SimulationTotals {
    runs: u64,
    failed: u64,
    events: usize,
    frames: u64,
    signatures: usize,
    /// The signing's pause in each run with a faulty host or a slow cluster, by the description of the fault.
    pauses: BTreeMap<String, Vec<Duration>>,
}

impl SimulationTotals {
    fn add(&mut self, run: &SimulatedRun) {
        self.runs += 1;
        self.failed += u64::from(!run.findings.is_empty());
        self.events += run.story.events.len();
        self.frames += run.story.frame_count;
        self.signatures += run.story.signatures();
        if let Some(faulty) = run.story.faulty_host {
            let pause = signing_pause(&run.story).map(|pause| pause.end - pause.start).unwrap_or_default();
            self.pauses.entry(faulty.describe(&run.story)).or_default().push(pause);
        }
        if let Some((slow, wait)) = run.story.slow_cluster.zip(longest_wait(&run.story)) {
            self.pauses.entry(slow.describe()).or_default().push(wait.end - wait.start);
        }
    }
}

fn show(run: &SimulatedRun, trace: bool) {
    if trace {
        run.story.events.iter().for_each(|told| println!("{told}"));
        println!("seed {}: {} frames, hash {:016x}", run.seed, run.story.frame_count, run.story.frame_hash);
    }
    for finding in &run.findings {
        let slowness = run.story.slow_cluster.map(|slow| format!(" ({}, {:?})", slow.describe(), slow.size));
        println!("seed {}: {finding}{}", run.seed, slowness.unwrap_or_default());
    }
}

fn parse_seeds(text: &str) -> anyhow::Result<Range<u64>> {
    let number = |part: &str| part.parse::<u64>().with_context(|| format!("{part:?} is no seed"));
    match text.split_once("..") {
        Some((first, end)) => {
            let seeds = number(first)?..number(end)?;
            anyhow::ensure!(!seeds.is_empty(), "no seed in {text}");
            Ok(seeds)
        }
        None => {
            let seed = number(text)?;
            Ok(seed..seed.checked_add(1).context("the last seed is not run")?)
        }
    }
}
