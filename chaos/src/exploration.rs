//! The `chaos model` subcommand. It model-checks each configuration (world) with all safety rules on, then drops rules to show
//! that each is needed.

use std::fmt::Display;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;

use anyhow::Context;
use clap::Args;
use ollin_model::{CheckOutcome, ModelConfig, ModelRule, RuleExperiment, exhaust, ledger};

/// The subdirectory for the counterexamples of the L1 publishing model, inside the directory that `chaos model --histories`
/// writes to.
const L1_SUBDIRECTORY: &str = "l1";

/// The arguments of `chaos model`.
#[derive(Args)]
pub(crate) struct ModelArguments {
    /// Check the larger model configurations instead of the small ones that the tests use. This takes minutes.
    #[arg(long)]
    full: bool,
    /// Check only the model configuration with this name. All safety rules stay on unless `--without` names some.
    #[arg(long)]
    world: Option<String>,
    /// Drop this safety rule in the configuration given by `--world`. May be repeated.
    #[arg(long, requires = "world")]
    without: Vec<String>,
    /// Write the counterexamples into this directory, one file per set of dropped rules. Those of the L1 model go into its `l1`
    /// subdirectory.
    #[arg(long)]
    histories: Option<PathBuf>,
}

impl ModelArguments {
    /// Runs the model checks and prints one line per configuration and per set of dropped rules. Returns exit code 1 if any
    /// result is unexpected.
    pub(crate) fn run(&self) -> anyhow::Result<ExitCode> {
        if let Some(name) = &self.world {
            return match name.parse::<ledger::LedgerConfig>() {
                Ok(world) => self.check_world(world, L1_SUBDIRECTORY, ledger::exhaust),
                Err(_) => self.check_world(name.parse::<ModelConfig>()?, "", |world, rules: &[ModelRule]| {
                    exhaust(world, rules.iter().copied().collect())
                }),
            };
        }
        let mut as_stated = true;
        println!("every rule followed");
        for world in if self.full { &ModelConfig::FULL[..] } else { &ModelConfig::SHORT[..] } {
            as_stated &= report_world(world.name, &exhaust(*world, Default::default()));
        }
        for world in if self.full { &ledger::LedgerConfig::FULL[..] } else { &ledger::LedgerConfig::SHORT[..] } {
            as_stated &= report_world(world.name, &ledger::exhaust(*world, &[]));
        }
        println!("rules dropped{}", if self.full { "" } else { " (two of them only with --full)" });
        for switch in RuleExperiment::ALL.into_iter().filter(|switch| self.full || switch.world.is_short()) {
            as_stated &= self.judge("", &switch, &switch.search())?;
        }
        for switch in ledger::EXPERIMENTS {
            as_stated &= self.judge(L1_SUBDIRECTORY, &switch, &switch.search())?;
        }
        println!("{}", if as_stated { "all as stated" } else { "NOT as stated" });
        Ok(exit_code(as_stated))
    }

    /// Checks one model configuration without the rules named by `--without`, and prints the steps that lead to a violation, if
    /// any.
    fn check_world<W, R, A>(
        &self,
        world: W,
        place: &str,
        exhaust: impl Fn(W, &[R]) -> CheckOutcome<A>,
    ) -> anyhow::Result<ExitCode>
    where
        W: Copy + Display,
        R: Clone + Display + FromStr<Err: std::error::Error + Send + Sync + 'static>,
        A: Clone + Display,
    {
        let rules = self.without.iter().map(|name| name.parse()).collect::<Result<Vec<R>, _>>()?;
        let outcome = exhaust(world, &rules);
        println!("{}", format_outcome(&world.to_string(), &outcome));
        for step in outcome.violation.iter().flat_map(|violation| &violation.steps) {
            println!("  {step}");
        }
        self.write(place, world, &rules, &outcome)?;
        Ok(exit_code(outcome.violation.is_none()))
    }

    /// Prints and saves the model checker's result for the experiment `switch`, which drops some safety rules. Returns true if
    /// the search found the violation that the experiment expects, or found none and none was expected.
    fn judge<W, R, A>(&self, place: &str, switch: &RuleExperiment<W, R>, outcome: &CheckOutcome<A>) -> anyhow::Result<bool>
    where
        W: Copy + Display,
        R: Clone + Display,
        A: Clone + Display,
    {
        println!("{}", format_outcome(&format!("{} ({})", switch.name(), switch.world), outcome));
        self.write(place, switch.world, switch.rules, outcome)?;
        Ok(outcome.violation.as_ref().map(|violation| violation.property) == switch.violates)
    }

    fn write<W, R, A>(&self, place: &str, world: W, rules: &[R], outcome: &CheckOutcome<A>) -> anyhow::Result<()>
    where
        W: Display,
        R: Clone + Display,
        A: Clone + Display,
    {
        let (Some(directory), Some(script)) = (&self.histories, outcome.script(world, rules)) else {
            return Ok(());
        };
        let directory = directory.join(place);
        let file = directory.join(format!("{}.txt", script.name()));
        fs::create_dir_all(&directory).with_context(|| format!("cannot make {}", directory.display()))?;
        fs::write(&file, script.to_string()).with_context(|| format!("cannot write {}", file.display()))
    }
}

fn report_world<A>(name: &str, outcome: &CheckOutcome<A>) -> bool {
    println!("{}", format_outcome(name, outcome));
    outcome.violation.is_none() && outcome.made_progress
}

fn format_outcome<A>(name: &str, outcome: &CheckOutcome<A>) -> String {
    let CheckOutcome { states, depth, elapsed, .. } = outcome;
    let found = match &outcome.violation {
        Some(violation) => format!("{} violated in {} steps", violation.property, violation.steps.len()),
        None => "no violation".to_owned(),
    };
    format!("  {name:<62} {states:>9} states  depth {depth:>2}  {:>6.1} s  {found}", elapsed.as_secs_f64())
}

fn exit_code(success: bool) -> ExitCode {
    if success { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
