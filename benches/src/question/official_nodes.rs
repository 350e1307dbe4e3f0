//! Measures the official signer's latency with three replicas as its database, both directly and through a companion, and
//! compares it with PostgreSQL.

use anyhow::{Context, Result};
use ollin_dev_l1::RollupProfile;
use ollin_protocol::official::Family;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{CompanionProcess, NodeAccess, attester};
use ollin_tests::test_chain::TestChain;
use serde_json::json;

use crate::drop_in::{self, PAUSE};
use crate::peer::{OfficialSignerProcess, SignerInstance};
use crate::report::{ReportSection, ms, ratio};
use crate::rounds::Rounds;
use crate::setting::BenchSettings;

const POSTGRES: &str = "PostgreSQL";
const WITH_STANDBY: &str = "PostgreSQL, one synchronous standby";
const KEPT: &str = "direct, connections kept";
const IDLE: &str = "direct, idle timeout of 1 ms";
const COMPANION: &str = "companion";

/// One setup of the official signer that is measured, given by where its keys are and how it connects to its database. Each setup
/// is a row of the result table.
struct Subject {
    keys: Keys,
    connection: &'static str,
    database: SignerInstance,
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

async fn measure(setting: &BenchSettings, official: &mut OfficialSignerProcess, section: &mut ReportSection) -> Result<()> {
    let site = TestChain::start(RollupProfile::Failover, &setting.path("ours")).await?;
    let attesters: Vec<_> = (0..500).map(attester).collect();
    let mut cluster = drop_in::prepare(&site, "cluster", &attesters).await?;
    cluster.start().await?;
    site.wait_for_slot(cluster.create(Family::V4, &attesters).await? + 1).await?;

    let direct = cluster.access("node-1", &TestCluster::ids_starting_with(cluster.leader().await?));
    let companion = CompanionProcess::start(&direct, &setting.path("companion")).await?;
    companion.wait_until_preferred(direct.hosts[0]).await?;
    official.use_chain(&drop_in::describe_chain(&site, &cluster, &attesters))?;
    let subjects = subjects(official, &direct, &companion.access)?;

    let (mut rounds, load) = (Rounds::default(), setting.load(1));
    for subject in (0..setting.rounds()).flat_map(|_| &subjects) {
        rounds.add(&subject.name(), 1, official.load_with_pauses(subject.database, load.millis * 2, PAUSE)?)?;
    }
    let is_at_leader =
        companion.preferred().await? == direct.hosts[0] && cluster.host(cluster.leader().await?) == direct.hosts[0];
    anyhow::ensure!(is_at_leader, "the leader or the companion has moved while it was measured: use an idle machine");
    table(&subjects, &rounds, section)
}

fn subjects(official: &mut OfficialSignerProcess, direct: &NodeAccess, companion: &NodeAccess) -> Result<Vec<Subject>> {
    let mut subjects = vec![
        Subject { keys: Keys::Node, connection: POSTGRES, database: SignerInstance::Alone },
        Subject { keys: Keys::Node, connection: WITH_STANDBY, database: SignerInstance::WithStandby },
    ];
    for keys in [Keys::Node, Keys::SignerPort] {
        for (connection, access, idle_timeout_ms) in [(KEPT, direct, 600_000), (IDLE, direct, 1), (COMPANION, companion, 10_000)]
        {
            let scheme = if access.authority.is_some() { "https" } else { "http" };
            let signer_url = access.signer_port.map(|port| format!("{scheme}://{}:{port}/{}", access.hosts[0], access.secret));
            let database = official.add(&json!({
                // The npm package `pg` cannot verify a certificate for an IP address.
                "databaseUrl": access.url().replace("verify-full", "no-verify"),
                "poolIdleTimeoutMs": idle_timeout_ms,
                "signerUrl": signer_url.filter(|_| keys == Keys::SignerPort),
            }))?;
            subjects.push(Subject { keys, connection, database });
        }
    }
    Ok(subjects)
}

fn table(subjects: &[Subject], rounds: &Rounds, section: &mut ReportSection) -> Result<()> {
    let latency = |keys: Keys, connection| {
        let name = keys.with(connection);
        rounds.median(&name, 1).map(|figures| figures.latency).with_context(|| format!("{name} was not measured"))
    };
    let (alone, with_standby) = (latency(Keys::Node, POSTGRES)?, latency(Keys::Node, WITH_STANDBY)?);
    section.head(["keys", "database", "a duty: p50, ms", "p99", "p50 over PostgreSQL's", "over that with a standby"]);
    for Subject { keys, connection, .. } in subjects {
        let own = latency(*keys, connection)?;
        section.row([
            keys.name().to_owned(),
            (*connection).to_owned(),
            ms(own.p50_us),
            ms(own.p99_us),
            ratio(own.p50_us, alone.p50_us),
            ratio(own.p50_us, with_standby.p50_us),
        ]);
    }
    Ok(())
}

impl Subject {
    fn name(&self) -> String {
        self.keys.with(self.connection)
    }
}

impl Keys {
    const fn name(self) -> &'static str {
        match self {
            Self::Node => "on the node",
            Self::SignerPort => "at the signer port",
        }
    }

    fn with(self, connection: &str) -> String {
        format!("{}, {connection}", self.name())
    }
}
