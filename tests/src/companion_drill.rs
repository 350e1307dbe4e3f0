//! The companion drill, in which official signers work through a steady stream of duties while replicas are killed, paused,
//! unplugged and restarted, and while causes that they share hit all of them.
//!
//! Two pairs of test nodes run the signer code of the official node 4.1.2 through the same faults. One pair has companions and
//! must lose no duty. The other pair connects directly to the replicas, as a control that shows that the faults do cost duties.
//! Each replica has its own network namespace.

mod fault;
mod stream;

use std::cell::Cell;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::Args;
use ollin_dev_l1::Options;
use ollin_protocol::official::Family;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use crate::cluster::{ClusterMode, Placement, TestCluster};
use crate::drill::PROFILE;
use crate::drop_in::{CompanionProcess, SigningSetup, attester};
use crate::judge::Verdict;
use crate::network::VirtualNetwork;
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use fault::{CompanionDrillFault, FaultInjector};
use stream::{ATTESTERS_PER_PAIR, DutyTally, SignerPair};

/// The longest delay of a duty that counts as prompt. It covers the replacement of a silent leader.
const PROMPT_DELAY: Duration = Duration::from_millis(1_500);

/// The settings of the companion drill, which say how often to inject each kind of fault.
#[derive(Clone, Debug, Args)]
pub struct CompanionDrillPlan {
    /// The number of times that a replica is killed with SIGKILL.
    #[arg(long, default_value_t = 200)]
    kills: usize,
    /// The number of times that a replica is paused with SIGSTOP for 10 s.
    #[arg(long, default_value_t = 50)]
    freezes: usize,
    /// The number of times that a replica's host loses its network link and its power at once. Its clients then get silence
    /// instead of a connection reset.
    #[arg(long, default_value_t = 50)]
    vanished_hosts: usize,
    /// The number of rolling restarts. Each restarts all three replicas, one after the other.
    #[arg(long, default_value_t = 20)]
    rolling_restarts: usize,
    /// The number of times that each cause hits all replicas at once: an L1 outage with a rolling restart, an L1 endpoint in the
    /// future, a log reader that hangs, and idle connections.
    #[arg(long, default_value_t = 5)]
    shared_causes: usize,
}

/// One injected fault, with the times at which it began and at which the cluster had recovered.
struct CompanionDrillRound {
    fault: CompanionDrillFault,
    began: Instant,
    ended: Instant,
}

/// Runs the companion drill and returns its results. The process must be alone in its network namespace.
///
/// # Errors
/// Fails if the cluster or the nodes do not start, or if a replica does not recover from a fault.
pub async fn run_drill(plan: &CompanionDrillPlan, seed: u64, directory: &Path) -> Result<ScenarioOutcome> {
    std::fs::create_dir_all(directory)?;
    let network = Placement::Namespaces(VirtualNetwork::start(directory)?);
    let options = Options { listen: Ipv4Addr::UNSPECIFIED.into(), seed: Some(seed), ..Options::new(PROFILE) };
    let site = TestChain::start_with(options, directory).await?;
    let attesters: Vec<_> = (0..2 * ATTESTERS_PER_PAIR).map(|number| attester(number.into())).collect();
    let (of_companions, of_direct) = attesters.split_at(ATTESTERS_PER_PAIR.into());
    let mut cluster = TestCluster::prepare_in(&site, directory.join("cluster"), ClusterMode::DropIn, network, &attesters).await?;
    let (endpoints, mut collectors) = (cluster.use_l1_proxies().await?, cluster.use_log_collectors()?);
    cluster.start().await?;
    let floor = cluster.create(Family::V4, &attesters).await?;

    let replicas = [cluster.access("node-1", &[1, 2, 3]), cluster.access("node-2", &[2, 3, 1])];
    let (first, first_collector) = CompanionProcess::start_with_collector(&replicas[0], &directory.join("companion-1")).await?;
    let (second, second_collector) = CompanionProcess::start_with_collector(&replicas[1], &directory.join("companion-2")).await?;
    let companions = [first, second];
    collectors.extend([first_collector, second_collector]);
    let publisher = &site.l1_info().publisher_keys[0];
    let behind_companion = |node: usize| SigningSetup::on_companion(&companions[node].access, of_companions, publisher);
    let direct = |node: usize| SigningSetup::on_ollin(&replicas[node], of_direct, publisher);
    let (with, without) = tokio::try_join!(
        SignerPair::start(&site, "with", of_companions, [behind_companion(0)?, behind_companion(1)?]),
        SignerPair::start(&site, "without", of_direct, [direct(0)?, direct(1)?]),
    )?;
    site.wait_for_slot(floor + 1).await?;

    let (is_over, steps) = (Cell::new(false), [Cell::new(0), Cell::new(0)]);
    let mut hosts = FaultInjector { cluster, endpoints, collectors, companions: &companions, steps: &steps[0] };
    let faults = async {
        let rounds = inject_faults(&mut hosts, &plan.faults(seed)).await;
        is_over.set(true);
        rounds
    };
    let (rounds, with, without) = tokio::try_join!(faults, with.run(&is_over, &steps[0]), without.run(&is_over, &steps[1]))?;
    judge(&rounds, [&with, &without], &site)
}

impl CompanionDrillPlan {
    /// Returns all faults to inject, shuffled with `seed`.
    fn faults(&self, seed: u64) -> Vec<CompanionDrillFault> {
        let counts = [self.kills, self.freezes, self.vanished_hosts, self.rolling_restarts];
        let counts = counts.into_iter().chain(std::iter::repeat(self.shared_causes));
        let mut faults: Vec<CompanionDrillFault> =
            CompanionDrillFault::ALL.into_iter().zip(counts).flat_map(|(fault, count)| vec![fault; count]).collect();
        faults.shuffle(&mut StdRng::seed_from_u64(seed));
        faults
    }
}

async fn inject_faults(hosts: &mut FaultInjector<'_>, faults: &[CompanionDrillFault]) -> Result<Vec<CompanionDrillRound>> {
    let mut rounds = Vec::new();
    for (number, fault) in faults.iter().copied().enumerate() {
        let (victim, began) = (hosts.choose_victim(number).await?, Instant::now());
        hosts.inject(fault, victim).await.with_context(|| format!("round {}, {fault} of replica {victim}", number + 1))?;
        println!("  {}/{} {:.1} s  {fault} of replica {victim}", number + 1, faults.len(), began.elapsed().as_secs_f64());
        rounds.push(CompanionDrillRound { fault, began, ended: Instant::now() });
    }
    hosts.cluster.wait_until_all_fit().await.context("after the last round")?;
    Ok(rounds)
}

fn judge(rounds: &[CompanionDrillRound], [with, without]: [&DutyTally; 2], site: &TestChain) -> Result<ScenarioOutcome> {
    let heads =
        ["fault", "times", "cost a duty with companions", "without", "slowest duty with companions: median", "99 %", "most"];
    let mut outcome = ScenarioOutcome::new("companion drill", &heads);
    for fault in CompanionDrillFault::ALL {
        let rounds: Vec<&CompanionDrillRound> = rounds.iter().filter(|round| round.fault == fault).collect();
        let costly = |tally: &DutyTally| rounds.iter().filter(|round| tally.lost_between(round.began, round.ended) > 0).count();
        let mut delays: Vec<Duration> = rounds.iter().map(|round| with.slowest_between(round.began, round.ended)).collect();
        delays.sort_unstable();
        let percentile = |percent: usize| delays.get((delays.len() * percent).div_ceil(100).saturating_sub(1)).copied();
        let delays = [50, 99, 100].map(|percent| format!("{} ms", percentile(percent).unwrap_or_default().as_millis()));
        let counts = [rounds.len(), costly(with), costly(without)].map(|count| count.to_string());
        outcome.table.row([fault.to_string()].into_iter().chain(counts).chain(delays));
    }
    outcome.check(
        format!("with companions: {with} {:?}", with.errors),
        with.duties() > 0 && with.lost() == 0 && with.node_exits == 0,
    );
    let prompt = rounds.iter().filter(|round| with.slowest_between(round.began, round.ended) <= PROMPT_DELAY).count();
    outcome.figure(
        format!("faults that delay no duty by more than {} ms", PROMPT_DELAY.as_millis()),
        format!("{prompt} of {}", rounds.len()),
    );
    outcome.check(format!("without companions the same faults cost duties: {without}"), without.lost() > 0);
    Verdict::of_drop_in_clusters(site)?.record(&mut outcome);
    Ok(outcome)
}
