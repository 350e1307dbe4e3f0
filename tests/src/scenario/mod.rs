//! The scenarios, and the order in which they share worlds.

mod adoption;
mod blocks;
mod bytecode;
mod cold_restart;
mod commands;
mod companion;
mod contracts;
mod dead_endpoint;
mod duties;
mod failover;
mod fee_spike;
mod follow;
mod hostile_checkpoints;
mod hostile_wallets;
mod input_changed;
mod leadership;
mod leaving;
mod member_kills;
mod members;
mod memory;
mod metrics;
mod missed;
mod moved;
mod official_history;
mod official_keys;
mod official_move;
mod official_nodes;
mod official_signer;
mod page;
mod parent_lost;
mod pause;
mod peer;
mod pool;
mod port_faults;
mod ports;
mod prune;
mod random_kills;
mod rates;
mod refusals;
mod reorg;
mod rogue;
mod rolling;
mod silent_signer;
mod slots;
mod status;
mod stores;
mod strike;
mod survivor;
mod swap;
mod tips;
mod upgrade;
mod validators;
mod wallet;
mod withheld;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use futures::future::LocalBoxFuture;
use ollin_dev_l1::{Profile, Prover};

use crate::drop_in::Site;
use crate::failpoint::Point;
use crate::judge;
use crate::report::Outcome;
use crate::world::World;

/// How long a world may take to have a leader and nobody behind it.
const SETTLED: Duration = Duration::from_secs(60);

type OnSite = fn(&Site, Request) -> LocalBoxFuture<'_, Result<Outcome>>;

/// How much is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Form {
    /// For every push.
    Push,
    /// The figures of the closing table.
    Full,
}

impl Form {
    /// `push` or `full`, whichever this is.
    pub fn pick<T>(self, push: T, full: T) -> T {
        match self {
            Self::Push => push,
            Self::Full => full,
        }
    }
}

/// What a run was asked for.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    /// How much is done.
    pub form: Form,
    /// Orders points and chooses instants.
    pub seed: u64,
}

/// A scenario, in the order in which they run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Name {
    /// Consecutive slots by three replicas, the first within a minute.
    #[value(alias = "latency")]
    Slots,
    /// Memory and processor time of replicas, idle and leading.
    Memory,
    /// The status page in a browser, over a failover.
    Page,
    /// Exit codes and reasons of `ollin status`.
    Status,
    /// The leader killed at every named point.
    Failover,
    /// The leader killed at random instants.
    RandomKills,
    /// The leader stopped, woken a slot later.
    Pause,
    /// An input changed between a claim and its resumption.
    InputChanged,
    /// Base fee raised over the attempt's cap in mid-slot.
    FeeSpike,
    /// No L1 block for the rest of a slot.
    Withheld,
    /// A dead L1 endpoint before the good one.
    DeadEndpoint,
    /// `ollin cluster transfer` while slots are worked.
    Transfer,
    /// `ollin cluster drain` of one replica and of all.
    Drain,
    /// SIGTERM in the middle of a slot.
    Sigterm,
    /// L1 lost by the leader alone.
    Unfit,
    /// A leader's clock, then its archiver, unfit and cured.
    Cured,
    /// A log that does not reach the disk.
    HungDisk,
    /// A replica too far away for Raft's timers.
    Timers,
    /// A member at another address, which nobody reaches until `ollin cluster move`.
    Moved,
    /// All replicas killed at once.
    ColdRestart,
    /// A second holder of the key signs while the cluster is down.
    Rogue,
    /// What must not start.
    Refusals,
    /// Every command: its help, its JSON, its refusal.
    Commands,
    /// A fresh checkpoint taken away by a shallow L1 reorg.
    Reorg,
    /// The parent of a claimed checkpoint gone from L1.
    ParentLost,
    /// Rivals in the pools, a replica that was away, the death of all, a failover under load, a block that L1 drops.
    Pool,
    /// Official wallet software transfers through three replicas while leaders are killed.
    Wallet,
    /// Official wallet software deploys tokens and an exchange, mints, transfers and swaps.
    Swap,
    /// Random programs, here and in the official simulator.
    Bytecode,
    /// An official node that follows L1 only, from empty.
    Follower,
    /// Keys and staker output beside the official tools, and an official node on our keystore.
    OfficialKeys,
    /// Stores that were rolled back and exchanged, and a replica that is gone for good while the other machines restart.
    Stores,
    /// The leader killed at every named point of a change of the members.
    MemberKills,
    /// Replicas added, promoted, demoted, removed, replaced and healed while slots go on.
    Members,
    /// Programs exchanged one by one, and the version of the rules raised when all are.
    Upgrade,
    /// Two of three replicas lost for good: the third goes on as a new cluster.
    Survivor,
    /// A committee of four attesters, all ours; then one of their signers does not answer.
    Committee,
    /// Keys that move from one cluster to another by an interchange file.
    Duties,
    /// A chain that L1 prunes, since nobody proves it.
    Prune,
    /// A cluster of the first release, exchanged for today's program one replica at a time.
    Rolling,
    /// Checkpoints of several blocks: proposed receipts, the leader killed in each block and between them.
    Blocks,
    /// Proven and finalized tips under a prover.
    Tips,
    /// A chain of an official node and wallet: followed, with kills on the way, and then continued.
    OfficialHistory,
    /// What the ports for official nodes take and refuse.
    Ports,
    /// The official signer on PostgreSQL and on three replicas, hazard by hazard.
    OfficialSigner,
    /// The ports while replicas lag, die, lose their clock or their memory.
    PortFaults,
    /// A committee of official nodes, two of them an HA pair with their keys in our cluster.
    OfficialNodes,
    /// An official HA pair moves from PostgreSQL to our cluster and back, by the manual.
    OfficialMove,
    /// Attesters come to a cluster that only signs: imports, public chains, the next rollup, a silent L1.
    Adoption,
    /// A node behind its companion while replicas fail; wrong settings and bad input at the companion.
    Companion,
    /// Our replicas and an official validator in one committee.
    Peer,
    /// Contracts are published and upgraded in blocks of ours and of an official validator, and each side attests the other's.
    Contracts,
    /// A committee member proposes words that no node can follow, and loses only its own slot.
    HostileCheckpoints,
    /// Transfers land within two slots while expensive transactions pay little or nothing.
    HostileWallets,
}

impl Name {
    /// The development L1 that it needs. Neighbours with the same share one world.
    fn l1(self) -> (Profile, Prover) {
        match self {
            Self::Committee | Self::Duties | Self::OfficialNodes | Self::Peer | Self::Contracts | Self::HostileCheckpoints => {
                (Profile::Committee, Prover::Off)
            }
            Self::Adoption | Self::HostileWallets => (Profile::Demo, Prover::Off),
            Self::Prune => (Profile::Prune, Prover::Off),
            Self::Tips => (Profile::Demo, Prover::On),
            Self::Slots
            | Self::Memory
            | Self::Page
            | Self::Status
            | Self::Failover
            | Self::RandomKills
            | Self::Pause
            | Self::InputChanged
            | Self::FeeSpike
            | Self::Withheld
            | Self::DeadEndpoint
            | Self::Transfer
            | Self::Drain
            | Self::Sigterm
            | Self::Unfit
            | Self::Cured
            | Self::HungDisk
            | Self::Timers
            | Self::Rolling
            | Self::Blocks
            | Self::Moved
            | Self::ColdRestart
            | Self::Rogue
            | Self::Refusals
            | Self::Commands
            | Self::Follower
            | Self::OfficialKeys
            | Self::Pool
            | Self::Wallet
            | Self::Swap
            | Self::Bytecode
            | Self::OfficialHistory
            | Self::Ports
            | Self::OfficialSigner
            | Self::PortFaults
            | Self::Companion
            | Self::OfficialMove
            | Self::Stores
            | Self::Members
            | Self::Upgrade
            | Self::Survivor
            | Self::MemberKills
            | Self::Reorg
            | Self::ParentLost => (Profile::Failover, Prover::Off),
        }
    }

    /// Whether our cluster signs before it begins.
    fn needs_cluster(self) -> bool {
        self != Self::OfficialHistory && !self.starts_replicas()
    }

    /// Tells whether it configures and starts the replicas itself.
    fn starts_replicas(self) -> bool {
        matches!(self, Self::Peer | Self::Contracts | Self::HostileCheckpoints)
    }

    fn shares_world_with(self, next: Self) -> bool {
        let is_alone =
            |name: Self| matches!(name, Self::Rolling | Self::Blocks) || name.starts_replicas() || name.on_site().is_some();
        self.l1() == next.l1() && self.needs_cluster() == next.needs_cluster() && !is_alone(self) && !is_alone(next)
    }

    async fn world(self, place: &Path) -> Result<World> {
        let (profile, prover) = self.l1();
        if self == Self::Rolling {
            World::start_with(&rolling::first_release()?, profile, place).await
        } else if self.starts_replicas() {
            World::unstarted(profile, place).await
        } else if self.needs_cluster() {
            World::start(profile, prover, place).await
        } else {
            World::start_following(profile, prover, place).await
        }
    }

    /// What Ollin exists for is shown for every commit: a failover signs nothing twice and keeps the slot, and an official node agrees.
    pub const fn is_always_played(self) -> bool {
        matches!(self, Self::Failover | Self::Follower | Self::Peer)
    }

    /// Tells whether it is left out of every sample, and played only by name or in the full form.
    pub const fn is_never_sampled(self) -> bool {
        matches!(self, Self::Blocks | Self::Contracts | Self::HostileCheckpoints | Self::HostileWallets)
    }

    /// Whether whole official nodes must keep their timetable in it, which they cannot beside a compiler.
    pub const fn needs_idle_machine(self) -> bool {
        matches!(self, Self::OfficialNodes | Self::OfficialMove | Self::Peer | Self::Contracts | Self::HostileWallets)
    }

    /// How it is played, if it makes its own clusters of replicas that only sign.
    #[allow(clippy::wildcard_enum_match_arm, reason = "`play` lists every name")]
    fn on_site(self) -> Option<OnSite> {
        Some(match self {
            Self::Ports => |site, _| Box::pin(ports::play(site)),
            Self::OfficialSigner => |site, request| Box::pin(official_signer::play(site, request.form)),
            Self::PortFaults => |site, _| Box::pin(port_faults::play(site)),
            Self::OfficialNodes => |site, request| Box::pin(official_nodes::play(site, request.form)),
            Self::OfficialMove => |site, _| Box::pin(official_move::play(site)),
            Self::Adoption => |site, _| Box::pin(adoption::play(site)),
            Self::Companion => |site, _| Box::pin(companion::play(site)),
            _ => return None,
        })
    }

    /// Its name on the command line.
    pub fn word(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    async fn play(self, world: &mut World, request: Request) -> Result<Outcome> {
        match self {
            Self::Slots => slots::play(world, request.form.pick(5, 20)).await,
            Self::Committee => slots::play_committee(world, request.form.pick(2, 8)).await,
            Self::Memory => memory::play(world).await,
            Self::Page => page::play(world).await,
            Self::Status => status::play(world).await,
            Self::Failover => failover::play(world, request.seed, request.form.pick(1, 2)).await,
            Self::RandomKills => random_kills::play(world, request.seed, request.form.pick(2, 10)).await,
            Self::Pause => pause::play(world).await,
            Self::InputChanged => input_changed::play(world).await,
            Self::FeeSpike => fee_spike::play(world).await,
            Self::Withheld => withheld::play(world).await,
            Self::DeadEndpoint => dead_endpoint::play(world).await,
            Self::Transfer => leadership::play_transfer(world, request.seed, request.form.pick(3, 10)).await,
            Self::Drain => leadership::play_drain(world).await,
            Self::Sigterm => leadership::play_sigterm(world).await,
            Self::Unfit => leadership::play_unfit(world).await,
            Self::Cured => leadership::play_cured(world).await,
            Self::HungDisk => leadership::play_hung_disk(world).await,
            Self::Timers => leadership::play_timers(world).await,
            Self::Moved => moved::play(world).await,
            Self::ColdRestart => cold_restart::play(world).await,
            Self::Rogue => rogue::play(world).await,
            Self::Refusals => refusals::play(world).await,
            Self::Commands => commands::play(world).await,
            Self::Follower => follow::play(world, request.form.pick(1, 10)).await,
            Self::OfficialKeys => official_keys::play(world).await,
            Self::Pool => pool::play(world).await,
            Self::Wallet => wallet::play(world, request.seed, request.form.pick(1, Point::ALL.len())).await,
            Self::Swap => swap::play(world).await,
            Self::Bytecode => bytecode::play(world, request.seed, request.form.pick(100, 500)).await,
            Self::OfficialHistory => official_history::play(world, request.form.pick(5, 20), request.form.pick(2, 10)).await,
            Self::Stores => stores::play(world).await,
            Self::Members => members::play(world).await,
            Self::Upgrade => upgrade::play(world).await,
            Self::Survivor => survivor::play(world).await,
            Self::MemberKills => member_kills::play(world).await,
            Self::Reorg => reorg::play(world).await,
            Self::ParentLost => parent_lost::play(world).await,
            Self::Duties => duties::play(world).await,
            Self::Prune => prune::play(world).await,
            Self::Rolling => rolling::play(world).await,
            Self::Blocks => blocks::play(world, request).await,
            Self::Peer => peer::play(world, request).await,
            Self::Contracts => contracts::play(world).await,
            Self::HostileCheckpoints => hostile_checkpoints::play(world, request).await,
            Self::HostileWallets => hostile_wallets::play(world).await,
            Self::Tips => tips::play(world).await,
            Self::Ports
            | Self::OfficialSigner
            | Self::PortFaults
            | Self::OfficialNodes
            | Self::OfficialMove
            | Self::Adoption
            | Self::Companion => {
                bail!("{} makes its own clusters", self.word())
            }
        }
    }
}

/// Plays `names` in their order and prints each outcome as it comes. Worlds keep their files under `directory`; those of worlds
/// in which everything held are removed.
pub async fn play_all(names: &[Name], request: Request, directory: &Path) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for group in names.chunk_by(|one, next| one.shares_world_with(*next)) {
        let place = directory.join(group[0].word());
        if let Some(play) = group[0].on_site() {
            outcomes.push(play_on_site(group[0], play, request, &place).await);
            continue;
        }
        let start = Instant::now();
        match group[0].world(&place).await {
            Ok(world) => outcomes.extend(play_group(group, world, request, place).await),
            Err(fault) => {
                let fault = fault.context("the world did not start");
                outcomes.extend(group.iter().map(|name| failed(*name, &fault, start)));
            }
        }
    }
    outcomes
}

async fn play_group(names: &[Name], mut world: World, request: Request, place: PathBuf) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for name in names {
        println!("\n{} (profile {})", name.word(), world.facts().profile.name());
        let start = Instant::now();
        let outcome = match play_one(*name, &mut world, request).await {
            Ok(outcome) => shown(outcome, start),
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

async fn play_on_site(name: Name, play: OnSite, request: Request, place: &Path) -> Outcome {
    let ((profile, _), start) = (name.l1(), Instant::now());
    println!("\n{} (profile {})", name.word(), profile.name());
    let outcome = match async { play(&Site::start(profile, place).await?, request).await }.await {
        Ok(mut outcome) => {
            if request.form == Form::Full {
                outcome.require_goals();
            }
            shown(outcome, start)
        }
        Err(fault) => failed(name, &fault, start),
    };
    clear_up(place, std::slice::from_ref(&outcome));
    outcome
}

fn clear_up(place: &Path, outcomes: &[Outcome]) {
    if outcomes.iter().all(Outcome::passed) {
        if let Err(fault) = std::fs::remove_dir_all(place) {
            println!("removing {}: {fault}", place.display());
        }
    } else {
        println!("logs, outlet records and data directories are kept in {}", place.display());
    }
}

/// Lets the world settle, plays the scenario, and has the oracles judge everything that ever left the replicas.
async fn play_one(name: Name, world: &mut World, request: Request) -> Result<Outcome> {
    if name.needs_cluster() {
        world.settled(SETTLED).await.context("before the scenario")?;
        world.first_landed().await.context("before the scenario")?;
    }
    let mut outcome = name.play(world, request).await?;
    if request.form == Form::Full {
        outcome.require_goals();
    }
    judge::judge(world, &mut outcome).await?;
    Ok(outcome)
}

fn failed(name: Name, fault: &anyhow::Error, start: Instant) -> Outcome {
    let mut outcome = Outcome::new(&name.word(), &[]);
    outcome.check(format!("{fault:#}"), false);
    shown(outcome, start)
}

fn shown(mut outcome: Outcome, start: Instant) -> Outcome {
    outcome.figure("time", format!("{} s", start.elapsed().as_secs()));
    print!("{outcome}");
    outcome
}
