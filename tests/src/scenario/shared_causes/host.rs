//! The causes that come from what the replicas' hosts have in common: DNS, the size of their disks, the source of their clocks,
//! the issuer of their certificates and a remote signer.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::json;

use super::SharedCauseScenario;
use crate::cluster::{ClusterMode, Placement, TestCluster};
use crate::drop_in::{HOST_NAME, attester};
use crate::fake_clock::{FakeClock, MonotonicClock};
use crate::network::which;
use crate::port;
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;

/// The script that gives a replica a mount namespace of its own. In it, names are looked up only in the file `$0/hosts`, and the
/// data directory is a file system of 400 MiB if `$0/small-disk` exists.
const OWN_MOUNTS: &str = r#"mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf &&
    { [ ! -e "$0/small-disk" ] || mount -t tmpfs -o size=400m disk "$DATA_DIRECTORY"; } && exec "$@""#;
/// The free space that is left on a disk that has filled up. It is below the limit at which a replica is unable to lead.
const LAST_FREE_BYTES: f64 = 100e6;

pub(crate) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let mut stage = SharedCauseScenario::of(site, prepare(site, "cluster").await?, "shared-services");
    stage.cluster.start().await?;
    stage.create().await?;
    stage.names_stop_resolving().await.context("DNS")?;
    stage.clocks_drift_together().await.context("the clocks")?;
    stage.certificates_and_signer_fail().await.context("certificates and a remote signer")?;

    stage.cluster = prepare(site, "small-disks").await?;
    std::fs::write(stage.cluster.directory.join("small-disk"), "")?;
    stage.cluster.start().await?;
    stage.create().await?;
    stage.disks_fill_together().await.context("the disks")?;
    Ok(stage.outcome)
}

/// Prepares a cluster whose replicas find each other by name, each in a mount namespace of its own.
async fn prepare(site: &TestChain, name: &str) -> Result<TestCluster> {
    let mut cluster =
        TestCluster::prepare_in(site, site.directory.join(name), ClusterMode::DropIn, Placement::LoopbackByName, &[attester(0)])
            .await?;
    std::fs::write(cluster.directory.join("nsswitch.conf"), "hosts: files\n")?;
    publish_name(&cluster.directory)?;
    let words = ["--map-root-user", "--mount", "sh", "-c", OWN_MOUNTS].map(OsString::from);
    let prefix = [vec![which("unshare")?.into()], words.into(), vec![cluster.directory.clone().into()]].concat();
    cluster.replicas.iter_mut().for_each(|replica| replica.extend_prefix(prefix.clone()));
    Ok(cluster)
}

fn publish_name(directory: &Path) -> Result<()> {
    Ok(std::fs::write(directory.join("hosts"), format!("127.0.0.1 {HOST_NAME}\n"))?)
}

impl SharedCauseScenario<'_> {
    async fn names_stop_resolving(&mut self) -> Result<()> {
        std::fs::write(self.cluster.directory.join("hosts"), "")?;
        self.site.wait_for_slot(self.site.clock.slot_now() + 2).await?;
        self.cluster.wait_for_warning("dns").await?;
        self.check_all_sign("while no name resolves").await?;
        for id in [1, 2] {
            self.cluster.replica_mut(id).kill()?;
        }
        self.cluster.start().await?;
        self.check_metric("ollin_quorum", "is 0 once two replicas have restarted without DNS", |quorum| quorum == 0.0).await?;
        publish_name(&self.cluster.directory)?;
        self.check_all_sign("when the names resolve again").await
    }

    async fn clocks_drift_together(&mut self) -> Result<()> {
        let mut clocks = Vec::new();
        for id in 1..=3 {
            clocks.push(FakeClock::install(self.cluster.replica_mut(id), MonotonicClock::Real)?);
            self.cluster.restart_gracefully(id).await?;
        }
        let set_all = |seconds| clocks.iter().try_for_each(|clock| clock.set_offset(seconds));
        set_all(-3)?;
        self.check_metric("ollin_l1_head_age_seconds", "is negative while the clocks are 3 s behind", |age| age < 0.0).await?;
        self.check_all_sign("while all their clocks are half a slot behind").await?;
        set_all(600)?;
        self.check_metric("ollin_ports_open", "is 0 while the clocks are ten minutes ahead", |open| open == 0.0).await?;
        set_all(0)?;
        self.check_all_sign("when their clocks are right again").await
    }

    async fn certificates_and_signer_fail(&mut self) -> Result<()> {
        let (mut parameters, key) = (CertificateParams::new([HOST_NAME.to_owned()])?, KeyPair::generate()?);
        parameters.not_before = date_time_ymd(4000, 1, 1);
        let (certificate, directory) = (parameters.self_signed(&key)?.pem(), self.cluster.directory.clone());
        let signer = format!("http://127.0.0.1:{}", port::free(1)?[0]);
        let validator = json!({"attester": self.attester.address, "feeRecipient": format!("{:#066x}", 0)});
        let keystore = json!({"schemaVersion": 1, "remoteSigner": signer, "validators": [validator]});
        std::fs::write(directory.join("keystore.json"), keystore.to_string())?;
        for id in 1..=3 {
            std::fs::write(directory.join(format!("cluster/replica-{id}/ports-cert.pem")), &certificate)?;
            std::fs::write(directory.join(format!("cluster/replica-{id}/ports-key.pem")), key.serialize_pem())?;
            self.cluster.restart_gracefully(id).await?;
        }
        let warning = self.cluster.wait_for_warning("certificate").await?;
        self.outcome
            .check(format!("all replicas warn: {warning}"), warning.contains("ports") && warning.contains("from 4000-01-01"));
        let warning = self.cluster.wait_for_warning("signer").await?;
        let is_ready = self.is_ready(1).await;
        self.outcome.check(format!("all replicas warn, and are not ready: {warning}"), !is_ready);
        Ok(())
    }

    async fn disks_fill_together(&mut self) -> Result<()> {
        for id in 1..=3 {
            let replica = self.cluster.replica(id);
            let data = replica.variable("DATA_DIRECTORY").context("no data directory")?;
            let data = PathBuf::from(format!("/proc/{}/root{data}", replica.child().context("the replica has ended")?.pid()));
            let disk = nix::sys::statvfs::statvfs(&data)?;
            let filler = usize::try_from(disk.blocks_available() * disk.fragment_size())?.saturating_sub(90_000_000);
            std::fs::write(data.join("filler"), vec![0; filler])?;
        }
        self.check_metric("ollin_disk_free_bytes", "is below 100 MB", |free| free < LAST_FREE_BYTES).await?;
        self.site.wait_for_slot(self.site.clock.slot_now() + 1).await?;
        self.check_all_sign("while all their disks are nearly full").await
    }
}
