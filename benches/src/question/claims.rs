//! Measures the latency and throughput of claims at the leader's database port, and compares them with writes to etcd.

use anyhow::{Result, ensure};
use ollin_bench_report::{ReportSection, ms};
use ollin_dev_l1::RollupProfile;
use ollin_protocol::official::Family;
use ollin_tests::drop_in::{SignerClient, SigningOutcome, attesters, statement};
use ollin_tests::test_chain::TestChain;

use crate::drop_in;
use crate::peer::Etcd;
use crate::rounds::Rounds;
use crate::setting::BenchSettings;

const KEYS: usize = 500;
const MAX_CALLERS: usize = 64;
/// The numbers of concurrent callers with which each load test runs.
const CALLERS: [usize; 3] = [1, 16, MAX_CALLERS];
const CLAIM: &str = "Ollin: a claim";
const ETCD: &str = "etcd: a write if the key is absent";
const DUTY: &str = "Ollin: a whole duty";

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    let rounds = drop_in::block_on(measure(setting))?;
    let mut section = ReportSection::new("claims");
    section.head([
        "call",
        "log entries",
        "callers",
        "p50, ms",
        "p99",
        "calls a second",
        "the client's processor time for a call, ms",
    ]);
    for (subject, entries) in [(CLAIM, 1), (ETCD, 1), (DUTY, 2)] {
        for callers in CALLERS {
            let Some(figures) = rounds.median(subject, callers) else { continue };
            section.row([
                subject.to_owned(),
                entries.to_string(),
                callers.to_string(),
                ms(figures.latency.p50_us),
                ms(figures.latency.p99_us),
                figures.per_second.to_string(),
                figures.client_cpu_us.map_or_else(|| "-".to_owned(), ms),
            ]);
        }
    }
    Ok(section)
}

async fn measure(setting: &BenchSettings) -> Result<Rounds> {
    let (site, keys) = (TestChain::start(RollupProfile::Demo, &setting.path("ours")).await?, attesters(0..KEYS));
    let mut cluster = drop_in::prepare(&site, "cluster", &keys).await?;
    cluster.start().await?;
    site.wait_for_slot(cluster.create(Family::V4, &keys).await?).await?;
    let etcd = if setting.peers.is_some() { Some(Etcd::start(&setting.path("etcd")).await?) } else { None };
    let (leader, mut rounds, mut clients) = (cluster.leader().await?, Rounds::default(), Vec::new());
    for _ in 0..MAX_CALLERS {
        clients.push(drop_in::connect(&site, &cluster, leader).await?);
    }
    for load in (0..setting.rounds()).flat_map(|_| CALLERS).map(|callers| setting.load(callers)) {
        let slot = start_in_next_slot(&site, &mut clients[..load.callers]).await?;
        let claim = async |client: &mut SignerClient, number| drop_in::claim(client, &drop_in::block(&keys, slot, number)?).await;
        rounds.add(CLAIM, load.callers, load.run(&mut clients, claim).await?)?;

        let slot = start_in_next_slot(&site, &mut clients[..load.callers]).await?;
        let sign = async |client: &mut SignerClient, number| {
            let outcome = client.sign(&drop_in::block(&keys, slot, number)?).await?;
            ensure!(outcome == SigningOutcome::Signed, "a duty in slot {slot} ended as {outcome:?}");
            Ok(())
        };
        rounds.add(DUTY, load.callers, load.run(&mut clients, sign).await?)?;

        if let Some(etcd) = &etcd {
            // The replicas use this time to record the last signatures, which would otherwise slow down etcd.
            site.wait_for_slot(slot + 1).await?;
            let put = async |(): &mut (), number| {
                let duty = drop_in::block(&keys, slot, number)?;
                etcd.put_if_absent(&duty.key().to_string(), duty.payload.as_slice()).await
            };
            rounds.add(ETCD, load.callers, load.run(&mut vec![(); load.callers], put).await?)?;
        }
    }
    ensure!(cluster.leader().await? == leader, "the leader has moved while it was measured: use an idle machine");
    Ok(rounds)
}

/// Waits for the next slot, in which the login's quota of duties is unused, and returns that slot. Makes sure that the clients
/// are connected to both ports, so that no measured call includes a handshake.
async fn start_in_next_slot(site: &TestChain, clients: &mut [SignerClient]) -> Result<u64> {
    let slot = site.clock.slot_now() + 1;
    site.wait_for_slot(slot).await?;
    for client in clients {
        client.query(statement::VERSION, &[]).await?;
        client.upcheck("/upcheck").await?;
    }
    Ok(slot)
}
