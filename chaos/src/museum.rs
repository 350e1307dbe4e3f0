//! The `chaos museum` command, which plants each known fault in turn and shows which test or oracle catches it.
//!
//! A *catcher* is a test or simulation that is expected to detect a fault. It counts only if it passes without the fault, fails
//! with it, and prints the failure text listed in the catalogue. A failure for any other reason proves nothing.

mod artifacts;
mod catalogue;
mod exhibit;
mod patch;
mod rules;
mod trial;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use futures::{StreamExt, stream};
use serde_json::json;
use tokio::sync::Mutex;

use artifacts::Artifacts;
use catalogue::CATALOGUE;
use exhibit::{Catcher, Exhibit, Planting, Suite};
use patch::PatchedWorkspace;
use trial::{Trial, TrialOutcome, run};

/// The options of `chaos museum`, which select the faults to plant and the tests to run against them.
#[derive(Args)]
pub(crate) struct Museum {
    /// Runs only the fast unit tests, skipping tests that start a cluster and simulations.
    #[arg(long)]
    quick: bool,
    /// Plants only this fault. May be repeated.
    #[arg(long, value_parser = parse_fault_name)]
    only: Vec<&'static str>,
    /// A file with the output of `cargo test --no-run --message-format=json`. By default, that command is run now for the whole
    /// workspace.
    #[arg(long)]
    artifacts: Option<PathBuf>,
    /// Prints Markdown tables of the safety rules with the counterexamples that show why each is needed, and of the faults with
    /// the tests that catch them. Runs nothing.
    #[arg(long)]
    list: bool,
    /// Prints one JSON document instead of text lines.
    #[arg(long, conflicts_with = "list")]
    json: bool,
    /// Prints the output of the tests that caught a fault, too.
    #[arg(long)]
    show: bool,
}

/// The result of planting one fault, with the outcome and duration of each test that should catch it.
struct ExhibitResult {
    exhibit: &'static Exhibit,
    outcomes: Vec<(&'static Catcher, TrialOutcome, Duration)>,
}

impl Museum {
    /// Plants the selected faults and prints one line for each fault and test. The exit code is 0 if every fault was caught by
    /// all of its listed tests, and 1 otherwise.
    pub(crate) fn run(&self) -> anyhow::Result<ExitCode> {
        let exhibits = CATALOGUE.iter().filter(|exhibit| self.only.is_empty() || self.only.contains(&exhibit.fault.name()));
        let mut exhibits: Vec<_> = exhibits.filter(|exhibit| self.catchers(exhibit).next().is_some()).collect();
        if self.quick {
            exhibits.retain(|exhibit| !patch::needs_long_build(exhibit));
        }
        if self.list {
            println!("| Rule | Scripted histories | Planted faults |\n|---|---|---|");
            rules::rows()?.iter().for_each(|row| println!("{row}"));
            println!("\n| Fault | What goes wrong | Rule | Planted in | Caught by |\n|---|---|---|---|---|");
            exhibits.iter().for_each(|exhibit| println!("{}", exhibit.row()));
            return Ok(ExitCode::SUCCESS);
        }
        let started = Instant::now();
        let artifacts = Artifacts::load(self.artifacts.as_deref())?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("tokio")?;
        let tried = runtime.block_on(self.try_all(&artifacts, &exhibits))?;
        let caught = tried.iter().filter(|tried| tried.is_caught()).count();
        if self.json {
            let faults: Vec<_> = tried.iter().map(ExhibitResult::to_json).collect();
            println!("{:#}", json!({ "planted": tried.len(), "caught": caught, "faults": faults }));
        } else {
            println!("{} faults planted, {caught} caught, {:.0} s", tried.len(), started.elapsed().as_secs_f64());
        }
        anyhow::ensure!(!tried.is_empty(), "no fault was planted");
        Ok(if caught == tried.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn catchers(&self, exhibit: &'static Exhibit) -> impl Iterator<Item = &'static Catcher> {
        exhibit.catchers.iter().filter(|catcher| !self.quick || catcher.is_quick())
    }

    async fn try_all(&self, artifacts: &Artifacts, exhibits: &[&'static Exhibit]) -> anyhow::Result<Vec<ExhibitResult>> {
        // Tests that start a cluster are sensitive to timing, so they run one at a time.
        let processors = thread::available_parallelism().context("the number of processors")?.get();
        let workers = if self.quick { processors } else { 1 };
        // First run each test once without any fault, to check that it passes.
        let all: BTreeMap<String, &Catcher> =
            exhibits.iter().flat_map(|exhibit| self.catchers(exhibit)).map(|catcher| (catcher.command(), catcher)).collect();
        let total = all.len();
        let green = stream::iter(all.into_iter().zip(1..=total)).map(|((command, catcher), number)| async move {
            eprintln!("chaos: without a fault, {number} of {total}: {command}");
            (command, run(catcher, None, artifacts).await)
        });
        let green: BTreeMap<_, _> = green.buffer_unordered(workers).collect().await;

        let copy = &Mutex::new(PatchedWorkspace::new(&artifacts.binary(Suite::Guard)?.executable.with_file_name("museum"))?);
        let (green, catchers) = (&green, |exhibit| self.catchers(exhibit).collect::<Vec<_>>());
        let red = stream::iter(exhibits).map(|exhibit| async move {
            let mut tried = ExhibitResult { exhibit, outcomes: Vec::new() };
            for catcher in catchers(exhibit) {
                let started = Instant::now();
                let outcome = match green.get(&catcher.command()) {
                    Some(Ok(sober)) if sober.passed => match run_planted(catcher, exhibit, artifacts, copy).await {
                        Ok(trial) => TrialOutcome::of(trial, catcher.expected_failure()),
                        Err(error) => TrialOutcome::NotRun(format!("{error:#}")),
                    },
                    Some(Ok(sober)) => TrialOutcome::FailsWithoutFault(sober.output.clone()),
                    Some(Err(error)) => TrialOutcome::NotRun(format!("{error:#}")),
                    None => TrialOutcome::NotRun("it was not tried without the fault".to_owned()),
                };
                tried.outcomes.push((catcher, outcome, started.elapsed()));
            }
            tried
        });
        let mut red = red.buffered(workers);
        let mut all = Vec::new();
        while let Some(tried) = red.next().await {
            if !self.json {
                tried.print(self.show);
            }
            all.push(tried);
        }
        Ok(all)
    }
}

impl ExhibitResult {
    fn is_caught(&self) -> bool {
        !self.outcomes.is_empty() && self.outcomes.iter().all(|(_, outcome, _)| outcome.is_caught())
    }

    fn print(&self, show: bool) {
        for (catcher, outcome, took) in &self.outcomes {
            let (word, seconds) = (outcome.label(), took.as_secs_f64());
            let Exhibit { fault, rule, .. } = self.exhibit;
            println!("{word:<14} {rule:<4} {:<28} {} ({seconds:.1} s)", fault.name(), catcher.name());
            if show || !outcome.is_caught() {
                outcome.details().lines().for_each(|line| println!("    {line}"));
            }
        }
    }

    fn to_json(&self) -> serde_json::Value {
        let catchers = self.outcomes.iter().map(|(catcher, outcome, took)| {
            json!({ "catcher": catcher.name(), "outcome": outcome.label(), "seconds": took.as_secs_f64() })
        });
        let Exhibit { fault, rule, place, .. } = self.exhibit;
        json!({
            "fault": fault.name(), "what": fault.description(), "rule": rule, "place": place,
            "caught": self.is_caught(), "catchers": catchers.collect::<Vec<_>>(),
        })
    }
}

/// Runs the test `catcher` with the exhibit's fault planted. If the fault is a source patch, the patched workspace `copy` stays
/// locked until the test ends, because the next patched build would overwrite the test binary.
async fn run_planted(
    catcher: &Catcher,
    exhibit: &Exhibit,
    artifacts: &Artifacts,
    copy: &Mutex<PatchedWorkspace>,
) -> anyhow::Result<Trial> {
    match exhibit.fault {
        Planting::Switch(fault) => run(catcher, Some(fault), artifacts).await,
        Planting::Patch(..) => {
            let copy = copy.lock().await;
            run(catcher, None, &copy.build(exhibit)?).await
        }
    }
}

fn parse_fault_name(text: &str) -> anyhow::Result<&'static str> {
    let found = CATALOGUE.iter().map(|exhibit| exhibit.fault.name()).find(|name| *name == text);
    found.with_context(|| format!("no fault is called {text}: `chaos museum --list` has them all"))
}
