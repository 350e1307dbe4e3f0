//! Compares a duty whose key is in SoftHSM with a duty whose key is in the keystore. One cluster holds both keys, and they sign in
//! turns through a companion, so that noise affects them alike.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ollin_bench_report::{ReportSection, ms, ratio};
use ollin_dev_l1::RollupProfile;
use ollin_protocol::official::Family;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{CompanionProcess, SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester, keystore};
use ollin_tests::test_chain::TestChain;

use crate::drop_in::{self, PAUSE};
use crate::sample::Quantiles;
use crate::setting::BenchSettings;

const SLOTS: u64 = 10;
const DUTIES_PER_SLOT: u16 = 30;

pub(super) fn answer(setting: &BenchSettings) -> Result<ReportSection> {
    drop_in::block_on(measure(setting))
}

async fn measure(setting: &BenchSettings) -> Result<ReportSection> {
    let (site, keys) = (TestChain::start(RollupProfile::Failover, &setting.path("ours")).await?, [attester(0), attester(1)]);
    let mut cluster = drop_in::prepare(&site, "cluster", &keys).await?;
    let _token = cluster.use_hardware_module(&keys[1..])?;
    let mut listed = keystore(&keys);
    listed["validators"][0]["attester"][1] = keys[1].address.to_string().into();
    cluster.write_keystore(&listed)?;
    cluster.start().await?;
    let (mut slot, leader) = (cluster.create(Family::V4, &keys).await?, cluster.leader().await?);
    let replicas = cluster.access("node-1", &TestCluster::ids_starting_with(leader));
    let companion = CompanionProcess::start(&replicas, &cluster.directory.join("companion")).await?;
    companion.wait_until_preferred(cluster.host(leader)).await?;
    let (mut node, mut times_us) =
        (SignerClient::new(companion.access.clone(), Family::V4, site.rollup)?, [Vec::new(), Vec::new()]);
    for _ in 0..setting.repetitions(SLOTS) {
        site.wait_for_slot(slot + 1).await?;
        slot = site.clock.slot_now();
        for index in 1..=DUTIES_PER_SLOT {
            for (key, times_us) in keys.iter().zip(&mut times_us) {
                // Within this pause, the cluster finishes recording the last signature.
                tokio::time::sleep(2 * PAUSE).await;
                let (duty, started) = (TestDuty::new(key, slot, TestDutyKind::Block(index)), Instant::now());
                let outcome = node.sign(&duty).await?;
                times_us.push(started.elapsed().as_micros().try_into()?);
                ensure!(outcome == SigningOutcome::Signed, "{} ended as {outcome:?}", duty.key());
            }
        }
    }
    let [local, module] = times_us.map(|times_us| Quantiles::of(times_us).context("no duty was measured"));
    let (local, mut section) = (local?, ReportSection::new("hardware-module"));
    section.head(["the key is in", "a duty: p50, ms", "p99", "p50 over that with the keystore"]);
    for (place, own) in [("the keystore", &local), ("SoftHSM", &module?)] {
        section.row([place.to_owned(), ms(own.p50_us), ms(own.p99_us), ratio(own.p50_us, local.p50_us)]);
    }
    Ok(section)
}
