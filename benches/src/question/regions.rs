//! Measures a duty of the official signer across three regions, and compares it with PostgreSQL and a synchronous standby.
//!
//! One node is in the region of the leader and the primary. The other is in the region of a follower and the standby.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_bench_report::{ReportSection, ms, ratio};
use ollin_dev_l1::RollupProfile;
use ollin_protocol::official::Family;
use ollin_test_servers::TcpProxy;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{CompanionProcess, NodeAccess, attesters};
use ollin_tests::port;
use ollin_tests::test_chain::TestChain;
use serde_json::json;

use crate::drop_in::{self, PAUSE};
use crate::peer::{OfficialSignerProcess, SignerDatabase, SignerInstance};
use crate::rounds::Rounds;
use crate::setting::BenchSettings;

const ROUND_TRIP: Duration = Duration::from_millis(50);
/// The two nodes, each with its login and its region.
const NODES: [(&str, &str); 2] = [("node-1", "beside the leader or primary"), ("node-2", "beside a follower or the standby")];
/// The setups that are measured for each node.
const SETUPS: [&str; 3] = ["PostgreSQL, keys on the node", "Ollin, keys on the node", "Ollin, keys at the signer port"];
/// The time for which the official signer keeps an idle connection. It is longer than the run.
const IDLE_TIMEOUT_MS: u64 = 3_600_000;

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let mut section = ReportSection::new("regions");
    let Some(peers) = &setting.peers else {
        section.line("Not measured: it needs the official signer.");
        return Ok(section);
    };
    let postgres = SignerDatabase::start(&setting.path("postgres"), Some(ROUND_TRIP))?;
    let official = OfficialSignerProcess::start(&setting.directory, &peers.driver, &peers.modules, &[])?;
    let rounds = drop_in::block_on(measure(setting, official, [postgres.url(), postgres.far_url()]))?;

    section.head(["node", "setup", "a duty: p50, ms", "p99", "p50 in round trips", "p50 over PostgreSQL's"]);
    for (_, region) in NODES {
        let figures = |setup| rounds.median(&format!("{region}, {setup}"), 1).context("a setup was not measured");
        for setup in SETUPS {
            let (own, reference) = (figures(setup)?.latency, figures(SETUPS[0])?.latency);
            let round_trips = ratio(own.p50_us, ROUND_TRIP.as_micros().try_into()?);
            section.row([
                region.into(),
                setup.into(),
                ms(own.p50_us),
                ms(own.p99_us),
                round_trips,
                ratio(own.p50_us, reference.p50_us),
            ]);
        }
    }
    Ok(section)
}

/// Measures each setup for each node. `postgres_urls` has the URL by which each node reaches the primary.
async fn measure(setting: &BenchSettings, mut official: OfficialSignerProcess, postgres_urls: [String; 2]) -> Result<Rounds> {
    let (site, keys) = (TestChain::start(RollupProfile::Failover, &setting.path("ours")).await?, attesters(0..48));
    let mut cluster = drop_in::prepare(&site, "cluster", &keys).await?;
    let mut proxies = drop_in::put_behind_proxies(&mut cluster)?;
    proxies.iter().for_each(|proxy| proxy.delay(ROUND_TRIP / 2));
    cluster.start().await?;
    site.wait_for_slot(cluster.create(Family::V4, &keys).await? + 1).await?;
    official.use_chain(&drop_in::describe_chain(&site, &cluster, &keys))?;

    let leader = cluster.leader().await?;
    let (mut companions, mut subjects) = (Vec::new(), Vec::new());
    for (((login, region), nearest), postgres) in NODES.into_iter().zip(TestCluster::ids_starting_with(leader)).zip(postgres_urls)
    {
        let companion =
            CompanionProcess::start(&access_beside(&cluster, login, nearest, &mut proxies)?, &setting.path(login)).await?;
        companion.wait_until_preferred(cluster.host(nearest)).await?;
        let signers = add_signers(&mut official, &postgres, &companion.access)?;
        subjects.extend(SETUPS.map(|setup| format!("{region}, {setup}")).into_iter().zip(signers));
        companions.push(companion);
    }
    let (mut rounds, load) = (Rounds::default(), setting.load(1));
    for (name, signer) in (0..setting.rounds()).flat_map(|_| &subjects) {
        rounds.add(name, 1, official.load_with_pauses(*signer, load.millis * 3, PAUSE)?)?;
    }
    ensure!(cluster.leader().await? == leader, "the leader has moved while it was measured: use an idle machine");
    Ok(rounds)
}

/// Returns the way to the replicas from the region of the replica `nearest`. That replica is listed last, so that the companion
/// has to find it.
fn access_beside(cluster: &TestCluster, login: &str, nearest: u64, proxies: &mut Vec<TcpProxy>) -> Result<NodeAccess> {
    let [_, second, third] = TestCluster::ids_starting_with(nearest);
    let (direct, proxied) = (cluster.access(login, &[second, third, nearest]), port::free(2)?);
    for host in direct.hosts.iter().copied() {
        let delay = if host == cluster.host(nearest) { Duration::ZERO } else { ROUND_TRIP / 2 };
        for (from, to) in proxied.iter().zip([direct.database_port, direct.signer_port.context("no signer port")?]) {
            let proxy = TcpProxy::start_at((host, *from).into(), (host, to).into())?;
            proxy.delay(delay);
            proxies.push(proxy);
        }
    }
    Ok(NodeAccess { database_port: proxied[0], signer_port: Some(proxied[1]), ..direct })
}

/// Creates one node's official signers, in the order of `SETUPS`.
fn add_signers(official: &mut OfficialSignerProcess, postgres: &str, companion: &NodeAccess) -> Result<Vec<SignerInstance>> {
    let signer_url = companion.signer_port.map(|port| format!("http://127.0.0.1:{port}/{}", companion.signer_token()));
    let add = |(database, signer): (String, Option<String>)| {
        official.add(&json!({"nodeId": companion.user, "databaseUrl": database, "signerUrl": signer, "poolIdleTimeoutMs": IDLE_TIMEOUT_MS}))
    };
    [(postgres.to_owned(), None), (companion.url(), None), (companion.url(), signer_url)].into_iter().map(add).collect()
}
