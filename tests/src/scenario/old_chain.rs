//! Tests how a replica gets an archive when L1 has dropped the chain's old blobs: by a copy from another replica, or from a
//! backup. It also covers the disk's reserve, and the transactions of a checkpoint that L1 removes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy::primitives::B256;
use anyhow::{Context, Result, ensure};
use ollin_protocol::tx::TxHash;
use ollin_schema::view::{CatchUpSection, CatchUpStep, ClusterStatus};
use serde_json::{Value, json};

use crate::l1_proxy::L1Proxy;
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::traffic;
use crate::wait::until_every;
use crate::world::World;

const TIMEOUT: Duration = Duration::from_secs(240);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time that the interrupted copy would take without interruptions. The receiver's rate limit is set accordingly.
const COPY_SECONDS: u64 = 20;
const RATE_SETTING: &str = "OLLIN_ARCHIVE_COPY_KIB_PER_SECOND";
const ON_L1: [&str; 3] = ["checkpointed", "proven", "finalized"];

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("old-chain", &[]);
    let proxy = L1Proxy::start(world.l1_info()).await?;
    for id in 1..=3 {
        let replica = world.replica_mut(id);
        proxy.connect(replica);
        replica.set_env("P2P_TX_POOL_DELETE_TXS_AFTER_REORG", "true");
        replica.start()?;
    }
    world.create_cluster().await?;
    let leader = world.wait_until_settled(TIMEOUT).await?;
    let (id, old) = (leader % 3 + 1, land_transactions(world).await?);
    let (early_backup, bytes) = save(world, leader, "running").await?;
    expire_blobs(world, &proxy).await?;

    world.kill(id)?;
    std::fs::remove_dir_all(archive_of(world, id)?)?;
    let report = world.replica(id).ollin(&["doctor", "--json", "--network", "local"]).await?.text;
    let line = report.lines().find(|line| line.contains("the oldest that the archive needs"));
    outcome.check(format!("the doctor misses the old blobs: {}", line.unwrap_or(&report).trim()), line.is_some());
    world.replica_mut(id).set_env(RATE_SETTING, (bytes / 1024 / COPY_SECONDS).max(1).to_string());
    check_interrupted_copy(world, id, old, &mut outcome).await?;
    world.replica_mut(id).unset_env(RATE_SETTING);
    let newer = check_leads(world, id, &mut outcome).await?;
    expire_blobs(world, &proxy).await?;

    world.kill(id)?;
    let (backup, _) = save(world, id, "stopped").await?;
    restore(world, id, &backup, newer).await?;
    outcome.check("a stopped replica's backup starts a replica without a copy", count_in_log(world, id, "is now in use")? == 1);

    world.kill(id)?;
    restore(world, id, &early_backup, newer).await?;
    outcome.check(
        "a replica whose archive ends before expired blobs says so, copies another one, and keeps its own",
        count_in_log(world, id, "is now in use")? == 2
            && count_in_log(world, id, "ollin archive save")? > 0
            && count_in_log(world, id, "begun anew")? == 0
            && folders_beside_archive(world, id)?.iter().filter(|name| name.starts_with("archiver.aside")).count() == 1,
    );

    check_disk_reserve(world, id, &mut outcome).await?;
    check_removed_checkpoint(world, &mut outcome).await?;
    Ok(outcome)
}

/// Starts replica `id` without an archive, and kills first that replica and then its source during the copy.
async fn check_interrupted_copy(world: &mut World, id: u64, old: TxHash, outcome: &mut ScenarioOutcome) -> Result<()> {
    world.restart(id).await?;
    let first = copy_progress(world, id, |copy| copy.done * 5 >= copy.total && copy.seconds_left.is_some()).await?;
    let text = world.replica(id).ollin_status().await?.text;
    let line = text.lines().find(|line| line.contains("copying the archive of replica")).unwrap_or(&text).trim();
    outcome.check(format!("ollin status shows the copy: {line}"), line.contains(" left"));
    world.wait_until_caught_up(id, TIMEOUT).await?;
    let is_copying = world.replica(id).status().await.is_some_and(|status| status.catch_up.is_some());
    outcome.check("the replica keeps up with the signing log during the copy", is_copying);

    world.kill(id)?;
    world.restart(id).await?;
    let resumed = copy_progress(world, id, |_| true).await?;
    outcome.check(
        format!("the receiver is killed after {} of {} bytes, and continues at {}", first.done, first.total, resumed.done),
        resumed.done >= first.done && count_in_log(world, id, "continuing an interrupted copy")? > 0,
    );

    let source = resumed.source.context("a copy without a source")?.get();
    world.kill(source)?;
    let stopped = wait_for_status(world, id, "the warning archive_copy", |status| warning(&status, "archive_copy")).await?;
    outcome.check(format!("the source is killed: {stopped}"), stopped.contains(&format!("replica {source}")));
    world.restart(source).await?;
    wait_for_transaction(world, id, old).await?;
    let left = folders_beside_archive(world, id)?;
    outcome.check(
        format!("the copy is checked against L1 and used, and {} other folders are left", left.len()),
        count_in_log(world, id, "the copied archive agrees with L1")? == 1 && !left.iter().any(|name| name == "archiver.copy"),
    );
    left.iter().try_for_each(|name| Ok(std::fs::remove_dir_all(archive_of(world, id)?.with_file_name(name))?))
}

/// Makes replica `id` the leader, and checks that it publishes transactions. Returns the hash of one of them.
async fn check_leads(world: &World, id: u64, outcome: &mut ScenarioOutcome) -> Result<TxHash> {
    world.make_leader(id).await?;
    let hash = land_transactions(world).await?;
    let slot = traffic::slot_of(world, hash).await?;
    let leaders = wait_for_status(world, id, "the slot's leaders", |status| {
        Some(status.released.into_iter().find(|released| released.slot.get() == slot)?.led_by).filter(|led_by| !led_by.is_empty())
    })
    .await?;
    outcome.check(format!("replica {id} leads again and lands slot {slot}"), leaders.iter().any(|leader| leader.get() == id));
    Ok(hash)
}

async fn check_disk_reserve(world: &mut World, id: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    world.restart_with(&[id], &[("OLLIN_ARCHIVE_MIN_FREE_MIB", &(1_u64 << 30).to_string())]).await?;
    let said = wait_for_status(world, id, "the warning about the disk", |status| {
        warning(&status, "archiver").filter(|message| message.contains("archiving has stopped"))
    })
    .await?;
    let votes = world.wait_until_caught_up(id, TIMEOUT).await.is_ok();
    outcome.check(format!("the signing log works on while {said}"), votes);
    world.kill(id)?;
    world.replica_mut(id).unset_env("OLLIN_ARCHIVE_MIN_FREE_MIB");
    world.restart(id).await?;
    wait_for_status(world, id, "a complete sync", |status| (status.l2_tips.checkpointed.block.number.get() > 0).then_some(()))
        .await
}

async fn check_removed_checkpoint(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let hash = land_transactions(world).await?;
    let slot = traffic::slot_of(world, hash).await?;
    // During the checkpoint's own slot, the leader would publish it again.
    world.wait_for_slot_end(slot).await?;
    world.wait_for_slot_result(slot + 1).await?;
    for _ in world.chain().landed().await?.range(slot..) {
        world.chain().drop_newest_checkpoint().await?;
    }
    let receipt = traffic::wait_for_receipts(world, hash, &["dropped"]).await?;
    outcome.check(
        format!("P2P_TX_POOL_DELETE_TXS_AFTER_REORG drops the transaction of a removed checkpoint: {}", receipt["error"]),
        receipt["error"].as_str().is_some_and(|error| error.contains("L1 removed the checkpoint")),
    );
    Ok(())
}

/// Sends a few transactions, waits until all replicas have read them from L1, and returns the hash of the last one.
async fn land_transactions(world: &World) -> Result<TxHash> {
    let sent = traffic::send_round_robin(world, 3).await?;
    for hash in &sent {
        traffic::wait_for_receipts(world, *hash, &ON_L1).await.with_context(|| world.log_tails(8))?;
    }
    sent.last().copied().context("nothing was sent")
}

/// Makes the proxy hide the blobs of all checkpoints so far.
async fn expire_blobs(world: &World, proxy: &L1Proxy) -> Result<()> {
    let l1 = Rpc::new(world.l1_info().rpc_url.as_str())?.with_long_timeout();
    for landed in world.chain().landed().await?.values() {
        let mut transaction: Value = l1.call("eth_getTransactionByHash", json!([landed.fact.transaction])).await?;
        proxy.expire(serde_json::from_value::<Vec<B256>>(transaction["blobVersionedHashes"].take())?);
    }
    Ok(())
}

/// Runs `ollin archive save` for replica `id`, and returns the backup's directory and its size in bytes.
async fn save(world: &World, id: u64, name: &str) -> Result<(PathBuf, u64)> {
    let (backup, data) = (world.directory().join(format!("backup-{name}")), world.replica(id).data_directory());
    let words = ["archive", "save", &backup.display().to_string(), "--data-directory", &data.display().to_string(), "--json"];
    let saved = world.run_locally(&words).await?.json;
    ensure!(saved["checkpoint"].as_u64() > Some(0), "ollin archive save: {saved}");
    Ok((backup, saved["bytes"].as_u64().context("no size")?))
}

/// Replaces the archive of the stopped replica `id` with `backup`, starts the replica, and waits until it has read `hash`.
async fn restore(world: &mut World, id: u64, backup: &Path, hash: TxHash) -> Result<()> {
    std::fs::remove_dir_all(archive_of(world, id)?)?;
    std::fs::rename(backup, archive_of(world, id)?)?;
    world.restart(id).await?;
    wait_for_transaction(world, id, hash).await
}

/// Waits until replica `id` has caught up with L1, and reports the transaction `hash` as published there.
async fn wait_for_transaction(world: &World, id: u64, hash: TxHash) -> Result<()> {
    wait_for_status(world, id, "a complete sync", |status| (status.l2_tips.checkpointed.block.number.get() > 0).then_some(()))
        .await?;
    traffic::wait_for_receipts(world, hash, &ON_L1).await.map(drop)
}

async fn copy_progress(world: &World, id: u64, condition: fn(&CatchUpSection) -> bool) -> Result<CatchUpSection> {
    let look = |status: ClusterStatus| status.catch_up.filter(|copy| copy.step == CatchUpStep::Copying && condition(copy));
    wait_for_status(world, id, "the copy's progress", look).await
}

async fn wait_for_status<T>(world: &World, id: u64, what: &str, look: impl Fn(ClusterStatus) -> Option<T>) -> Result<T> {
    let replica = world.replica(id);
    let found = until_every(POLL_INTERVAL, what, TIMEOUT, || async { look(replica.status().await?) }).await;
    found.with_context(|| replica.log_tail(15))
}

fn warning(status: &ClusterStatus, code: &str) -> Option<String> {
    status.warnings.iter().find(|warning| warning.code.as_str() == code).map(|warning| warning.message.clone())
}

fn count_in_log(world: &World, id: u64, words: &str) -> Result<usize> {
    Ok(std::fs::read_to_string(world.replica(id).log_path())?.matches(words).count())
}

fn archive_of(world: &World, id: u64) -> Result<PathBuf> {
    Ok(world.replica(id).directory().join("data/archiver"))
}

/// Returns the names of the unfinished copies and the old archives in the data directory of replica `id`.
fn folders_beside_archive(world: &World, id: u64) -> Result<Vec<String>> {
    let entries = std::fs::read_dir(world.replica(id).data_directory())?.flatten();
    Ok(entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| name.starts_with("archiver."))
        .collect())
}
