//! The scenarios, which are end-to-end tests on real processes. Each scenario gets a development L1 and replicas of its own.

mod address_change;
mod alert_metrics;
mod any_client;
mod before_a_duty;
mod blocks;
mod bytecode;
mod certificates;
mod cold_restart;
mod commands;
mod companion;
mod contracts;
mod dashboard;
mod dead_endpoint;
mod drop_in_migration;
mod failover;
mod fee_spike;
mod first_sync;
mod follow;
mod foreign_signer;
mod hardware_module;
mod health;
mod hostile_checkpoints;
mod hostile_wallets;
mod input_changed;
mod key_migration;
mod l1_stall;
mod lagging_time;
mod leader_kill;
mod leader_removal;
mod leadership;
mod mainnet;
mod member_kills;
mod members;
mod memory;
mod metrics;
mod missed;
mod monitoring;
mod networks;
mod new_keys;
mod next_rollup;
mod node_ability;
mod official_history;
mod official_keys;
mod official_move;
mod official_nodes;
mod official_signer;
mod old_chain;
mod pace;
mod parent_lost;
mod pause;
mod peer;
mod pool;
mod port_faults;
mod ports;
mod proofs;
mod providers_year;
mod prune;
mod rates;
mod real;
mod remote_publisher;
mod reorg;
mod restarted_replica;
mod restored_stores;
mod rolling;
mod second_signer;
mod shared_causes;
mod silent_signer;
mod slots;
mod standby;
mod start_refusals;
mod status;
mod status_page;
mod survivor;
mod swap;
mod table;
mod tips;
mod upgrade;
mod validators;
mod votes;
mod wallet;

pub use table::SCENARIOS;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::LocalBoxFuture;
use ollin_dev_l1::{FundedAccounts, Options, Prover, RollupProfile};

use crate::catalogue;
use crate::cluster::{ClusterMode, Placement};
use crate::judge::Verdict;
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use crate::world::World;

/// The timeout for a test cluster to have an active leader, with all other replicas caught up.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The length of a run: the short form or the full form of each scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunLength {
    /// The short form, which the gate and the pool run.
    Push,
    /// The long form, which has more rounds and also enforces the timing goals.
    Full,
}

impl RunLength {
    pub fn pick<T>(self, push: T, full: T) -> T {
        match self {
            Self::Push => push,
            Self::Full => full,
        }
    }
}

/// The options for a run of scenarios.
#[derive(Clone, Copy, Debug)]
pub struct ScenarioOptions {
    pub form: RunLength,
    /// The seed for random choices, such as L1's proposers, the order of failpoints and the times of kills.
    pub seed: u64,
}

/// A scenario and the setup that it needs.
#[derive(Debug)]
pub struct Scenario {
    /// The name that `tests/run --test` takes.
    pub name: &'static str,
    rollup: RollupProfile,
    body: Body,
}

type Running<'a> = LocalBoxFuture<'a, Result<ScenarioOutcome>>;

/// The function that plays a scenario. Afterwards the oracles check all that was signed.
#[derive(Clone, Copy, Debug)]
enum Body {
    /// The function gets three native replicas.
    InWorld(Replicas, fn(&mut World, ScenarioOptions) -> Running<'_>),
    /// The function gets only an L1, and starts its own clusters of drop-in replicas.
    OnChain(fn(&TestChain, ScenarioOptions) -> Running<'_>),
    /// The function gets only an L1 and waits for no duty, so the run may end without a signature.
    WithoutDuties(fn(&TestChain) -> Running<'_>),
}

/// The state of the native replicas when a scenario begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Replicas {
    /// The cluster has published its first checkpoint.
    Signing,
    /// Like `Signing`, and a prover runs.
    SigningWithProver,
    /// The replicas follow the chain, and no cluster has been created yet.
    Following,
    /// The scenario configures and starts the replicas.
    Unstarted,
    /// Like `Unstarted`, on an L1 with Sepolia's chain id.
    UnstartedOnSepolia,
    /// Like `Unstarted`, on an L1 client that has only standard methods.
    UnstartedOnAnyClient,
    /// Like `Unstarted`, but the scenario creates no cluster, so the oracles have nothing to check.
    NeverSigning,
}

impl Scenario {
    /// Plays the scenario with its files in `directory`, and returns its checks.
    ///
    /// # Errors
    /// When the setup fails, or the scenario cannot continue.
    pub async fn run(&self, options: ScenarioOptions, directory: &Path) -> Result<ScenarioOutcome> {
        let l1_options = self.l1_options(options.seed);
        let mut site = if matches!(self.body, Body::InWorld(Replicas::UnstartedOnAnyClient, _)) {
            TestChain::start_on_client(l1_options, directory).await?
        } else {
            TestChain::start_with(l1_options, directory).await?
        };
        site.failpoints = catalogue::failpoints_of(&format!("scenario::{}", self.name))?;
        let mut outcome = match self.body {
            Body::OnChain(play) => {
                let mut outcome = play(&site, options).await?;
                Verdict::of_drop_in_clusters(&site)?.record(&mut outcome);
                outcome
            }
            Body::WithoutDuties(play) => {
                let mut outcome = play(&site).await?;
                Verdict::of_drop_in_clusters(&site)?.record_violations(&mut outcome);
                outcome
            }
            Body::InWorld(replicas, play) => {
                let mut world = replicas.start(site).await.context("the test cluster did not start")?;
                let mut outcome = play(&mut world, options).await?;
                if replicas != Replicas::NeverSigning {
                    Verdict::of_world(&world).await?.record(&mut outcome);
                }
                if let Err(fault) = world.stop().await {
                    println!("stopping the test cluster: {fault:#}");
                }
                outcome
            }
        };
        if options.form == RunLength::Full {
            outcome.require_optional_checks();
        }
        Ok(outcome)
    }

    fn l1_options(&self, seed: u64) -> Options {
        let usual = Options { funded: FundedAccounts::TestAccounts, seed: Some(seed), ..Options::new(self.rollup) };
        let Body::InWorld(replicas, _) = self.body else { return usual };
        match replicas {
            Replicas::SigningWithProver => Options { prover: Prover::On, ..usual },
            Replicas::UnstartedOnSepolia => Options { chain_id: networks::SEPOLIA, ..usual },
            Replicas::Signing
            | Replicas::Following
            | Replicas::Unstarted
            | Replicas::UnstartedOnAnyClient
            | Replicas::NeverSigning => usual,
        }
    }
}

impl Replicas {
    async fn start(self, site: TestChain) -> Result<World> {
        let mut world = World::prepare(site, ClusterMode::Native, Placement::Loopback).await?;
        match self {
            Self::Signing | Self::SigningWithProver => world.create_cluster().await?,
            Self::Following => return world.start().await.map(|()| world),
            Self::Unstarted | Self::UnstartedOnSepolia | Self::UnstartedOnAnyClient | Self::NeverSigning => return Ok(world),
        }
        world.wait_until_settled(SETTLE_TIMEOUT).await?;
        world.wait_for_first_checkpoint().await?;
        Ok(world)
    }
}
