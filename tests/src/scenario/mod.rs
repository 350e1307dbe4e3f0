//! Lists the scenarios, which are end-to-end tests on real processes, and runs them in order. Consecutive scenarios that need the
//! same setup share one `World`, which is a test cluster with its L1.

mod address_change;
mod alert_metrics;
mod blocks;
mod bytecode;
mod certificates;
mod cold_restart;
mod commands;
mod companion;
mod contracts;
mod dead_endpoint;
mod drop_in_migration;
mod failover;
mod fee_spike;
mod first_sync;
mod follow;
mod foreign_signer;
mod health;
mod hostile_checkpoints;
mod hostile_wallets;
mod input_changed;
mod key_migration;
mod l1_stall;
mod leader_kill;
mod leader_removal;
mod leadership;
mod member_kills;
mod members;
mod memory;
mod metrics;
mod missed;
mod monitoring;
mod networks;
mod official_history;
mod official_keys;
mod official_move;
mod official_nodes;
mod official_signer;
mod old_chain;
mod parent_lost;
mod pause;
mod peer;
mod pool;
mod port_faults;
mod ports;
mod proofs;
mod prune;
mod random_kills;
mod rates;
mod real;
mod reorg;
mod restored_stores;
mod rolling;
mod second_signer;
mod shared_causes;
mod silent_signer;
mod slots;
mod start_refusals;
mod status;
mod status_page;
mod survivor;
mod swap;
mod tips;
mod upgrade;
mod validators;
mod votes;
mod wallet;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use futures::future::LocalBoxFuture;
use ollin_dev_l1::{Prover, RollupProfile};

use crate::drop_in::TestChain;
use crate::failpoint::Failpoint;
use crate::judge;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// The timeout for a test cluster to have an active leader, with all other replicas caught up.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);

type SiteScenarioFn = fn(&TestChain, ScenarioOptions) -> LocalBoxFuture<'_, Result<ScenarioOutcome>>;

/// The length of a run: the short form or the full form of each scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RunLength {
    /// The short form, which runs for every push.
    Push,
    /// The long form, which measures the figures for the final summary and also enforces the timing goals.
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
    /// The seed for random choices, such as the order of failpoints and the times of kills.
    pub seed: u64,
}

/// The name of a scenario. Scenarios run in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ScenarioName {
    /// Three replicas land consecutive slots on L1, the first within a minute.
    #[value(alias = "latency")]
    Slots,
    /// The memory and CPU time of idle and leading replicas are measured.
    Memory,
    /// The status page renders in a browser and follows a failover.
    #[value(alias = "page")]
    StatusPage,
    /// `ollin status` gives the right exit codes and reasons.
    Status,
    /// The leader is killed at every failpoint of a slot.
    Failover,
    /// The leader is killed at random times.
    RandomKills,
    /// The leader's process is paused and resumed a slot later. It must emit nothing new.
    Pause,
    /// An L1 input changes after a claim, before the successor resumes the slot.
    InputChanged,
    /// L1's base fee rises above the fee cap of the pending transaction in the middle of a slot.
    FeeSpike,
    /// L1 includes no transaction for the rest of a slot. The next slot must still land.
    #[value(alias = "withheld")]
    L1Stall,
    /// An unreachable L1 endpoint is listed before the working endpoint.
    DeadEndpoint,
    /// `ollin cluster transfer` moves leadership while the cluster builds slots.
    Transfer,
    /// `ollin cluster drain` drains one replica, and then all replicas.
    Drain,
    /// The leader receives SIGTERM in the middle of a slot.
    Sigterm,
    /// The leader alone loses its connection to L1, and must hand over.
    #[value(alias = "unfit")]
    LeaderLosesL1,
    /// The leader becomes unfit through a wrong clock, and then through a stalled archiver. It may lead again after each fault is
    /// fixed.
    #[value(alias = "cured")]
    FitAgain,
    /// A disk sync of the leader's signing log hangs.
    HungDisk,
    /// A replica's network latency, and then a disk, is too slow for Raft's timers.
    Timers,
    /// A replica restarts at a new address, and is unreachable until `ollin cluster move` is run.
    #[value(alias = "moved")]
    AddressChange,
    /// All replicas are killed at once and restarted.
    ColdRestart,
    /// Someone else signs with the attester's key while the cluster is down. The cluster must freeze the attester.
    #[value(alias = "rogue")]
    ForeignSigner,
    /// Replicas must refuse to start with an invalid setup, and report why.
    #[value(alias = "refusals")]
    StartRefusals,
    /// Every operator command is checked for its help text, its JSON output and its refusal.
    Commands,
    /// A shallow L1 reorg removes a checkpoint that has just landed.
    Reorg,
    /// The parent of a claimed checkpoint disappears from L1 before the successor resumes the slot.
    ParentLost,
    /// The transaction pools face conflicting transactions, an absent replica, a kill of all replicas, a failover under load, and
    /// an L1 reorg.
    Pool,
    /// The official wallet sends transfers through three replicas while leaders are killed.
    Wallet,
    /// The official wallet deploys tokens and an exchange, and then mints, transfers and swaps.
    Swap,
    /// Random programs must have the same results in Ollin and in the official simulator.
    Bytecode,
    /// An official node starts empty, follows only L1, and must agree with our replicas.
    Follower,
    /// `ollin keys` must produce the same keys and staker output as the official tools, and an official node must start with our
    /// keystore.
    OfficialKeys,
    /// Replicas' stores are rolled back or swapped, and machines restart while one replica is permanently lost.
    #[value(alias = "stores")]
    RestoredStores,
    /// The leader is killed at every failpoint of a membership change.
    MemberKills,
    /// Replicas are added, promoted, demoted, removed, replaced and healed while the cluster builds slots.
    Members,
    /// The replicas' binaries are upgraded one at a time, and then the rules version is raised.
    Upgrade,
    /// Two of three replicas are permanently lost, and the third continues as a new cluster.
    Survivor,
    /// The cluster holds all four attesters of a committee. Later one attester's signer stops responding.
    Committee,
    /// Attesters move from one cluster to another through an exported file of their duties.
    #[value(alias = "duties")]
    KeyMigration,
    /// L1 prunes the chain because nobody proves it, and the cluster continues from the proven tip.
    Prune,
    /// A running cluster of Ollin's first release is upgraded to the current build, one replica at a time.
    Rolling,
    /// The same for a cluster of Ollin's second release, with each release's default timers and a kill of the leader.
    RollingSecond,
    /// Checkpoints have several blocks. Receipts must show proposed blocks, and the leader is killed in each block and between
    /// blocks.
    Blocks,
    /// The guide's command line with `--network testnet` gives a running sequencer, or one sentence about the rollup's release.
    Networks,
    /// Slots of 72 s and a committee of 48, across an epoch's end, with transactions, a signal, two kills and an official peer.
    Real,
    /// Missed duties, followers that cannot lead and a replica that nobody reaches must show in the cluster's health.
    Health,
    /// The duties that official nodes miss must show in the cluster's health.
    OfficialHealth,
    /// With the default timers, stalls of 500 ms cause no election and no pause, and a dead leader is replaced in time.
    Stalls,
    /// The certificate authority and every replica's certificate are replaced, and no slot is lost.
    Certificates,
    /// A real Prometheus scrapes the cluster, evaluates the alert rules and answers the dashboard's queries.
    Monitoring,
    /// The proven and finalized tips advance while a prover runs.
    Tips,
    /// An official node and wallet build a chain. Our replicas sync it, with kills along the way, and then continue it.
    OfficialHistory,
    /// L1 has dropped the old blobs, so a replica copies another replica's archive while both are killed, or restores a backup.
    OldChain,
    /// A new replica reads a long chain behind a delay of 50 ms, and shows its progress.
    FirstSync,
    /// The database port and the signer port must accept valid requests from official nodes and refuse all others.
    Ports,
    /// The official signing code runs against PostgreSQL and against three replicas, and the results are compared for each
    /// failure case.
    OfficialSigner,
    /// The database and signer ports are used while replicas lag, die, have a wrong clock or lose their disk.
    PortFaults,
    /// A second client states the builder's id, reads a signer's URL, claims blocks without end, or uses a revoked secret.
    SecondSigner,
    /// An L1 outage, a wrong L1 endpoint, idle clients and a log reader that hangs each hit all replicas at once.
    SharedCauses,
    /// DNS, the clocks, the certificates, a remote signer and the disks each fail at all replicas at once.
    SharedServices,
    /// Official nodes form a committee. Two of them are a high-availability pair whose keys are in our cluster.
    OfficialNodes,
    /// A high-availability pair of official nodes moves from PostgreSQL to our cluster and back, following the manual.
    OfficialMove,
    /// Attesters of official nodes join a cluster that only signs. Covers imports, public chains, a new rollup and an
    /// unresponsive L1.
    #[value(alias = "adoption")]
    DropInMigration,
    /// A node signs through its companion while replicas fail. Also covers wrong settings and bad input at the companion.
    Companion,
    /// Our cluster and an official validator work in one committee.
    Peer,
    /// Our cluster and an official validator both build blocks that publish and upgrade contracts, and each attests the other's
    /// blocks.
    Contracts,
    /// Another committee member proposes checkpoints that no node can process. Only that member's slots may be lost.
    HostileCheckpoints,
    /// Transfers must land within two slots while hostile wallets send expensive transactions that pay little or nothing.
    HostileWallets,
    /// Proofs from wallets, gossip and blocks are verified with the real `bb`, which gets the same calls as from an official node.
    Proofs,
    /// The cluster signals for a payload, also through a failover. It then votes to slash a proposer, and executes that round.
    Votes,
}

impl ScenarioName {
    /// Returns the profile of the development L1 that this scenario needs, and whether a prover runs. Consecutive scenarios for
    /// which both are equal can share a test cluster.
    fn l1(self) -> (RollupProfile, Prover) {
        match self {
            Self::Committee
            | Self::KeyMigration
            | Self::Health
            | Self::OfficialNodes
            | Self::Peer
            | Self::Contracts
            | Self::HostileCheckpoints
            | Self::Proofs => (RollupProfile::Committee, Prover::Off),
            Self::DropInMigration | Self::HostileWallets => (RollupProfile::Demo, Prover::Off),
            Self::FirstSync => (RollupProfile::Demo, Prover::Off),
            Self::OfficialHealth => (RollupProfile::Demo, Prover::Off),
            Self::Prune => (RollupProfile::Prune, Prover::Off),
            Self::Votes => (RollupProfile::Votes, Prover::Off),
            Self::Networks => (RollupProfile::Committee, Prover::Off),
            Self::Real => (RollupProfile::Real, Prover::Off),
            Self::Tips => (RollupProfile::Demo, Prover::On),
            Self::Slots
            | Self::Memory
            | Self::StatusPage
            | Self::Status
            | Self::Monitoring
            | Self::Failover
            | Self::RandomKills
            | Self::Pause
            | Self::InputChanged
            | Self::FeeSpike
            | Self::L1Stall
            | Self::DeadEndpoint
            | Self::Transfer
            | Self::Drain
            | Self::Sigterm
            | Self::LeaderLosesL1
            | Self::FitAgain
            | Self::HungDisk
            | Self::Timers
            | Self::Certificates
            | Self::Stalls
            | Self::Rolling
            | Self::RollingSecond
            | Self::Blocks
            | Self::AddressChange
            | Self::ColdRestart
            | Self::ForeignSigner
            | Self::StartRefusals
            | Self::Commands
            | Self::Follower
            | Self::OfficialKeys
            | Self::Pool
            | Self::Wallet
            | Self::Swap
            | Self::Bytecode
            | Self::OfficialHistory
            | Self::OldChain
            | Self::Ports
            | Self::OfficialSigner
            | Self::PortFaults
            | Self::SecondSigner
            | Self::SharedCauses
            | Self::SharedServices
            | Self::Companion
            | Self::OfficialMove
            | Self::RestoredStores
            | Self::Members
            | Self::Upgrade
            | Self::Survivor
            | Self::MemberKills
            | Self::Reorg
            | Self::ParentLost => (RollupProfile::Failover, Prover::Off),
        }
    }

    /// Checks whether our cluster must already be created and signing when this scenario starts.
    fn needs_cluster(self) -> bool {
        self != Self::OfficialHistory && !self.starts_replicas()
    }

    /// Checks whether this scenario configures and starts the replicas itself.
    fn starts_replicas(self) -> bool {
        matches!(
            self,
            Self::Networks
                | Self::Real
                | Self::Health
                | Self::Stalls
                | Self::RollingSecond
                | Self::Peer
                | Self::Contracts
                | Self::HostileCheckpoints
                | Self::Proofs
                | Self::Votes
                | Self::OldChain
                | Self::FirstSync
        )
    }

    fn shares_world_with(self, next: Self) -> bool {
        let is_alone = |name: Self| {
            matches!(name, Self::Rolling | Self::Blocks | Self::Certificates)
                || name.starts_replicas()
                || name.on_site().is_some()
        };
        self.l1() == next.l1() && self.needs_cluster() == next.needs_cluster() && !is_alone(self) && !is_alone(next)
    }

    async fn world(self, place: &Path) -> Result<World> {
        let (profile, prover) = self.l1();
        if self == Self::Rolling {
            World::start_with(&rolling::first_release()?, profile, place).await
        } else if self == Self::Networks {
            World::unstarted_on_chain(profile, networks::SEPOLIA, place).await
        } else if self.starts_replicas() {
            World::unstarted(profile, place).await
        } else if self.needs_cluster() {
            World::start(profile, prover, place).await
        } else {
            World::start_following(profile, prover, place).await
        }
    }

    /// Checks whether this scenario runs for every commit, even when `--sample` selects only a tenth of the scenarios. Such
    /// scenarios test Ollin's main promises: a failover signs nothing twice and keeps the slot, an official node agrees with our
    /// chain, no second signer gets a duty, and no single cause stops all replicas.
    pub const fn is_always_run(self) -> bool {
        matches!(self, Self::Failover | Self::Follower | Self::Peer | Self::SecondSigner | Self::SharedCauses)
    }

    /// Checks whether this scenario is always left out when `--sample` selects a tenth of the scenarios. Such a scenario runs
    /// only when it is named, or in the full form.
    pub const fn is_never_sampled(self) -> bool {
        matches!(
            self,
            Self::Networks
                | Self::Real
                | Self::Blocks
                | Self::Contracts
                | Self::HostileCheckpoints
                | Self::HostileWallets
                | Self::Proofs
                | Self::Votes
                | Self::OldChain
                | Self::FirstSync
                | Self::RollingSecond
        ) || matches!(self, Self::Health | Self::OfficialHealth | Self::Monitoring | Self::Stalls | Self::Certificates)
    }

    /// Checks whether this scenario needs an otherwise idle machine. Full official nodes, for example, cannot keep their
    /// timetable while a compiler is running.
    pub const fn needs_idle_machine(self) -> bool {
        matches!(
            self,
            Self::OfficialNodes
                | Self::OfficialMove
                | Self::Peer
                | Self::Contracts
                | Self::HostileWallets
                | Self::Proofs
                | Self::Votes
                | Self::FirstSync
        )
    }

    /// Returns the function that runs this scenario, if the scenario creates its own clusters of replicas that only sign. Returns
    /// `None` if it runs in a `World`.
    #[allow(clippy::wildcard_enum_match_arm, reason = "`play` lists every name")]
    fn on_site(self) -> Option<SiteScenarioFn> {
        Some(match self {
            Self::Ports => |site, _| Box::pin(ports::run_scenario(site)),
            Self::OfficialSigner => |site, request| Box::pin(official_signer::run_scenario(site, request.form)),
            Self::OfficialHealth => |site, _| Box::pin(health::run_official(site)),
            Self::PortFaults => |site, _| Box::pin(port_faults::run_scenario(site)),
            Self::SecondSigner => |site, _| Box::pin(second_signer::run_scenario(site)),
            Self::SharedCauses => |site, _| Box::pin(shared_causes::run_scenario(site)),
            Self::SharedServices => |site, _| Box::pin(shared_causes::run_on_shared_services(site)),
            Self::OfficialNodes => |site, request| Box::pin(official_nodes::run_scenario(site, request.form)),
            Self::OfficialMove => |site, _| Box::pin(official_move::run_scenario(site)),
            Self::DropInMigration => |site, _| Box::pin(drop_in_migration::run_scenario(site)),
            Self::Companion => |site, _| Box::pin(companion::run_scenario(site)),
            _ => return None,
        })
    }

    pub fn cli_name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    async fn run_scenario(self, world: &mut World, request: ScenarioOptions) -> Result<ScenarioOutcome> {
        match self {
            Self::Slots => slots::run_scenario(world, request.form.pick(5, 20)).await,
            Self::Committee => slots::run_committee(world, request.form.pick(2, 8)).await,
            Self::Memory => memory::run_scenario(world).await,
            Self::StatusPage => status_page::run_scenario(world).await,
            Self::Status => status::run_scenario(world).await,
            Self::Health => health::run_native(world).await,
            Self::Monitoring => monitoring::run_scenario(world).await,
            Self::Failover => failover::run_scenario(world, request.seed, request.form.pick(1, 2)).await,
            Self::RandomKills => random_kills::run_scenario(world, request.seed, request.form.pick(2, 10)).await,
            Self::Pause => pause::run_scenario(world).await,
            Self::InputChanged => input_changed::run_scenario(world).await,
            Self::FeeSpike => fee_spike::run_scenario(world).await,
            Self::L1Stall => l1_stall::run_scenario(world).await,
            Self::DeadEndpoint => dead_endpoint::run_scenario(world).await,
            Self::Transfer => leadership::play_transfer(world, request.seed, request.form.pick(3, 10)).await,
            Self::Drain => leadership::play_drain(world).await,
            Self::Sigterm => leadership::play_sigterm(world).await,
            Self::LeaderLosesL1 => leadership::play_unfit(world).await,
            Self::FitAgain => leadership::play_cured(world).await,
            Self::HungDisk => leadership::play_hung_disk(world).await,
            Self::Timers => leadership::play_timers(world).await,
            Self::Stalls => leadership::play_stalls(world, request.form.pick(3, 10)).await,
            Self::Certificates => certificates::run_scenario(world).await,
            Self::AddressChange => address_change::run_scenario(world).await,
            Self::ColdRestart => cold_restart::run_scenario(world).await,
            Self::ForeignSigner => foreign_signer::run_scenario(world).await,
            Self::StartRefusals => start_refusals::run_scenario(world).await,
            Self::Commands => commands::run_scenario(world).await,
            Self::Follower => follow::run_scenario(world, request.form.pick(1, 10)).await,
            Self::OfficialKeys => official_keys::run_scenario(world).await,
            Self::Pool => pool::run_scenario(world).await,
            Self::Wallet => wallet::run_scenario(world, request.seed, request.form.pick(1, Failpoint::SLOT_POINTS.len())).await,
            Self::Swap => swap::run_scenario(world).await,
            Self::Bytecode => bytecode::run_scenario(world, request.seed, request.form.pick(100, 500)).await,
            Self::OfficialHistory => {
                official_history::run_scenario(world, request.form.pick(5, 20), request.form.pick(2, 10)).await
            }
            Self::OldChain => old_chain::run_scenario(world).await,
            Self::FirstSync => first_sync::run_scenario(world, request.form.pick(400, 2_000)).await,
            Self::RestoredStores => restored_stores::run_scenario(world).await,
            Self::Members => members::run_scenario(world).await,
            Self::Upgrade => upgrade::run_scenario(world).await,
            Self::Survivor => survivor::run_scenario(world).await,
            Self::MemberKills => member_kills::run_scenario(world).await,
            Self::Reorg => reorg::run_scenario(world).await,
            Self::ParentLost => parent_lost::run_scenario(world).await,
            Self::KeyMigration => key_migration::run_scenario(world).await,
            Self::Prune => prune::run_scenario(world).await,
            Self::Rolling => rolling::run_scenario(world).await,
            Self::RollingSecond => rolling::run_second(world).await,
            Self::Blocks => blocks::run_scenario(world, request).await,
            Self::Networks => networks::run_scenario(world).await,
            Self::Real => real::run_scenario(world, request.form.pick(3, 20)).await,
            Self::Peer => peer::run_scenario(world, request).await,
            Self::Contracts => contracts::run_scenario(world).await,
            Self::HostileCheckpoints => hostile_checkpoints::run_scenario(world, request).await,
            Self::Proofs => proofs::run_scenario(world).await,
            Self::Votes => votes::run_scenario(world).await,
            Self::HostileWallets => hostile_wallets::run_scenario(world).await,
            Self::Tips => tips::run_scenario(world).await,
            Self::Ports
            | Self::OfficialSigner
            | Self::OfficialHealth
            | Self::PortFaults
            | Self::SecondSigner
            | Self::SharedCauses
            | Self::SharedServices
            | Self::OfficialNodes
            | Self::OfficialMove
            | Self::DropInMigration
            | Self::Companion => {
                bail!("{} makes its own clusters", self.cli_name())
            }
        }
    }
}

/// Runs the scenarios in `names` in order, and prints each outcome as soon as it is known. Each test cluster keeps its files
/// under `directory`. The files are removed if all of that cluster's scenarios passed.
pub async fn run_all(names: &[ScenarioName], request: ScenarioOptions, directory: &Path) -> Vec<ScenarioOutcome> {
    let mut outcomes = Vec::new();
    for group in names.chunk_by(|one, next| one.shares_world_with(*next)) {
        let place = directory.join(group[0].cli_name());
        if let Some(play) = group[0].on_site() {
            outcomes.push(run_on_site(group[0], play, request, &place).await);
            continue;
        }
        let start = Instant::now();
        match group[0].world(&place).await {
            Ok(world) => outcomes.extend(run_group(group, world, request, place).await),
            Err(fault) => {
                let fault = fault.context("the world did not start");
                outcomes.extend(group.iter().map(|name| failed(*name, &fault, start)));
            }
        }
    }
    outcomes
}

async fn run_group(names: &[ScenarioName], mut world: World, request: ScenarioOptions, place: PathBuf) -> Vec<ScenarioOutcome> {
    let mut outcomes = Vec::new();
    for name in names {
        println!("\n{} (profile {})", name.cli_name(), world.l1_info().profile.name());
        let start = Instant::now();
        let outcome = match run_one(*name, &mut world, request).await {
            Ok(outcome) => print_outcome(outcome, start),
            Err(fault) => {
                let outcome = failed(*name, &fault, start);
                if let Err(fault) = world.recover().await {
                    println!("putting the world right: {fault:#}");
                }
                outcome
            }
        };
        outcomes.push(outcome);
    }
    if let Err(fault) = world.stop().await {
        println!("ending the world: {fault:#}");
    }
    clear_up(&place, &outcomes);
    outcomes
}

async fn run_on_site(name: ScenarioName, play: SiteScenarioFn, request: ScenarioOptions, place: &Path) -> ScenarioOutcome {
    let ((profile, _), start) = (name.l1(), Instant::now());
    println!("\n{} (profile {})", name.cli_name(), profile.name());
    let outcome = match async { play(&TestChain::start(profile, place).await?, request).await }.await {
        Ok(mut outcome) => {
            if request.form == RunLength::Full {
                outcome.require_optional_checks();
            }
            print_outcome(outcome, start)
        }
        Err(fault) => failed(name, &fault, start),
    };
    clear_up(place, std::slice::from_ref(&outcome));
    outcome
}

fn clear_up(place: &Path, outcomes: &[ScenarioOutcome]) {
    if outcomes.iter().all(ScenarioOutcome::passed) {
        if let Err(fault) = std::fs::remove_dir_all(place) {
            println!("removing {}: {fault}", place.display());
        }
    } else {
        println!("logs, outlet records and data directories are kept in {}", place.display());
    }
}

/// Waits until the test cluster is ready, runs the scenario, and then has the oracles check every signature and transaction that
/// has left the replicas.
async fn run_one(name: ScenarioName, world: &mut World, request: ScenarioOptions) -> Result<ScenarioOutcome> {
    if name.needs_cluster() {
        world.wait_until_settled(SETTLE_TIMEOUT).await.context("before the scenario")?;
        world.wait_for_first_checkpoint().await.context("before the scenario")?;
    }
    let mut outcome = name.run_scenario(world, request).await?;
    if request.form == RunLength::Full {
        outcome.require_optional_checks();
    }
    // No cluster is created in `first-sync`, so the oracles would have nothing to check.
    if name != ScenarioName::FirstSync {
        judge::judge(world, &mut outcome).await?;
    }
    Ok(outcome)
}

fn failed(name: ScenarioName, fault: &anyhow::Error, start: Instant) -> ScenarioOutcome {
    let mut outcome = ScenarioOutcome::new(&name.cli_name(), &[]);
    outcome.check(format!("{fault:#}"), false);
    print_outcome(outcome, start)
}

fn print_outcome(mut outcome: ScenarioOutcome, start: Instant) -> ScenarioOutcome {
    outcome.figure("time", format!("{} s", start.elapsed().as_secs()));
    print!("{outcome}");
    outcome
}
