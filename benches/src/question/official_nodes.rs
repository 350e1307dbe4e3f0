//! Measures the official signer's latency with three replicas as its database, both directly and through a companion, and
//! compares it with PostgreSQL. The first table is about single duties, and the second about a whole committee's attestations.

mod committee;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ollin_bench_report::{ReportSection, ms, ratio};
use ollin_dev_l1::{DevAccount, RollupProfile};
use ollin_protocol::official::Family;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{CompanionProcess, NodeAccess, attester};
use ollin_tests::program::program;
use ollin_tests::test_chain::TestChain;
use serde_json::json;

use crate::drop_in::{self, PAUSE};
use crate::peer::{OfficialSignerProcess, SignerInstance};
use crate::sample::Quantiles;
use crate::setting::BenchSettings;

/// The number of attesters that the node signs for.
const KEYS: usize = 500;
/// The number of timed rounds, in each of which every setup has one turn.
const ROUNDS: u64 = 75;
/// The length of a turn. The speed of a shared disk changes within seconds, and short turns expose all setups to the same changes.
const TURN_MS: u64 = 200;

const POSTGRES: &str = "PostgreSQL";
const WITH_STANDBY: &str = "PostgreSQL, one synchronous standby";
const KEPT: &str = "direct, connections kept";
const IDLE: &str = "direct, idle timeout of 1 ms";
const COMPANION: &str = "companion";
const PEER: &str = "the peer's companion and replicas";

/// One setup of the official signer that is measured, given by where its keys are and how it connects to its database. Each setup
/// is a row of the result table.
struct Subject {
    keys: Keys,
    connection: &'static str,
    database: SignerInstance,
    /// The time of each duty, or of each committee's attestations, in all timed rounds.
    spent_us: Vec<u32>,
}

/// The location of the attesters' keys: on the official node, or behind the replicas' signer port.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keys {
    Node,
    SignerPort,
}

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut section = ReportSection::new("official-nodes");
    let Some(mut official) = setting.official("postgres")? else {
        section.line("Not measured: it needs the official signer.");
        return Ok(section);
    };
    drop_in::block_on(measure(setting, &mut official.signer, &mut section))?;
    Ok(section)
}

/// A running cluster, and a companion that sends its requests to the leader.
struct ClusterWithCompanion {
    cluster: TestCluster,
    direct: NodeAccess,
    companion: CompanionProcess,
}

impl ClusterWithCompanion {
    async fn start(site: &TestChain, name: &str, attesters: &[DevAccount], ollin: PathBuf) -> Result<Self> {
        let mut cluster = drop_in::prepare(site, name, attesters).await?;
        cluster.replicas.iter_mut().for_each(|replica| replica.set_program(ollin.clone()));
        cluster.start().await?;
        site.wait_for_slot(cluster.create(Family::V4, attesters).await? + 1).await?;
        let direct = cluster.access("node-1", &TestCluster::ids_starting_with(cluster.leader().await?));
        let companion = CompanionProcess::start_program(ollin, &direct, &cluster.directory.join("companion")).await?;
        companion.wait_until_preferred(direct.hosts[0]).await?;
        Ok(Self { cluster, direct, companion })
    }

    async fn require_same_leader(&self) -> Result<()> {
        let hosts = [self.companion.preferred().await?, self.cluster.host(self.cluster.leader().await?)];
        ensure!(
            hosts == [self.direct.hosts[0]; 2],
            "the leader or the companion has moved while it was measured: use an idle machine"
        );
        Ok(())
    }
}

async fn measure(setting: &BenchSettings, official: &mut OfficialSignerProcess, section: &mut ReportSection) -> Result<()> {
    let site = TestChain::start(RollupProfile::Failover, &setting.path("ours")).await?;
    let attesters: Vec<_> = (0..KEYS).map(attester).collect();
    let own = ClusterWithCompanion::start(&site, "cluster", &attesters, program("ollin")?).await?;
    let peer = match setting.peer_program.clone() {
        Some(ollin) => Some(ClusterWithCompanion::start(&site, "peer", &attesters, ollin).await?),
        None => None,
    };
    official.use_chain(&drop_in::describe_chain(&site, &own.cluster, &attesters))?;
    let mut subjects = subjects(official, &own, peer.as_ref())?;

    // The first round is not timed, because it opens the connections.
    for subject in &subjects {
        official.load_with_pauses(subject.database, TURN_MS, PAUSE)?;
    }
    for _ in 0..setting.repetitions(ROUNDS) {
        for subject in &mut subjects {
            subject.spent_us.extend(official.load_with_pauses(subject.database, TURN_MS, PAUSE)?.spent_us);
        }
    }
    let committees = committee::measure(setting, official, &subjects, Duration::from_secs(site.clock.slot_duration)).await?;
    for cluster in peer.iter().chain([&own]) {
        cluster.require_same_leader().await?;
    }
    table(&subjects, "a duty: p50, ms", section)?;
    table(&committees, &format!("{} attestations at once: p50, ms", committee::SIZE), section)
}

/// Creates the setups. PostgreSQL comes first, and then PostgreSQL with a standby.
fn subjects(
    official: &mut OfficialSignerProcess,
    own: &ClusterWithCompanion,
    peer: Option<&ClusterWithCompanion>,
) -> Result<Vec<Subject>> {
    let mut subjects = vec![
        Subject::new(Keys::Node, POSTGRES, SignerInstance::Alone),
        Subject::new(Keys::Node, WITH_STANDBY, SignerInstance::WithStandby),
    ];
    let mut connections = vec![(KEPT, &own.direct, 600_000), (IDLE, &own.direct, 1)];
    connections.extend(peer.map(|peer| (PEER, &peer.companion.access, 10_000)));
    connections.push((COMPANION, &own.companion.access, 10_000));
    for keys in [Keys::Node, Keys::SignerPort] {
        for &(connection, access, idle_timeout_ms) in &connections {
            let scheme = if access.authority.is_some() { "https" } else { "http" };
            let signer_url = access.signer_port.map(|port| format!("{scheme}://{}:{port}/{}", access.hosts[0], access.secret));
            let database = official.add(&json!({
                // The npm package `pg` cannot verify a certificate for an IP address.
                "databaseUrl": access.url().replace("verify-full", "no-verify"),
                "poolIdleTimeoutMs": idle_timeout_ms,
                "signerUrl": signer_url.filter(|_| keys == Keys::SignerPort),
            }))?;
            subjects.push(Subject::new(keys, connection, database));
        }
    }
    Ok(subjects)
}

/// Adds a table with a row for each setup. `timed` is the heading of the column with the median.
fn table(subjects: &[Subject], timed: &str, section: &mut ReportSection) -> Result<()> {
    let [alone, with_standby, ..] = subjects else { bail!("PostgreSQL was not measured") };
    let alone = alone.latency()?;
    let with_standby = with_standby.latency()?;
    section.head(["keys", "database", timed, "p99", "p50 over PostgreSQL's", "over that with a standby"]);
    for subject in subjects {
        let own = subject.latency()?;
        section.row([
            subject.keys.name().to_owned(),
            subject.connection.to_owned(),
            ms(own.p50_us),
            ms(own.p99_us),
            ratio(own.p50_us, alone.p50_us),
            ratio(own.p50_us, with_standby.p50_us),
        ]);
    }
    Ok(())
}

impl Subject {
    const fn new(keys: Keys, connection: &'static str, database: SignerInstance) -> Self {
        Self { keys, connection, database, spent_us: Vec::new() }
    }

    fn latency(&self) -> Result<Quantiles> {
        Quantiles::of(self.spent_us.clone())
            .with_context(|| format!("{}, {} was not measured", self.keys.name(), self.connection))
    }
}

impl Keys {
    const fn name(self) -> &'static str {
        match self {
            Self::Node => "on the node",
            Self::SignerPort => "at the signer port",
        }
    }
}
