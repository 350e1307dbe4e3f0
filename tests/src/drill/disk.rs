//! Drills in which a replica's disk is slow, hangs, or is full.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use rand::RngExt;

use super::context::{DrillContext, RECOVERY_TIMEOUT};
use super::directory::choose_victim;
use crate::clock::{now_ms, sleep_until_ms};
use crate::failpoint::Failpoint;
use crate::network::which;

/// The times for which the drill may make a disk sync hang, in milliseconds. A replica hands over leadership when a sync takes 1
/// s and exits when it takes 10 s, and these times are below, between and above those limits.
const HANG_DURATIONS_MS: [u64; 3] = [600, 4_000, 14_000];
/// The delays that the drill may add to every disk sync of a replica's log, in milliseconds.
const SYNC_DELAYS_MS: [u64; 3] = [50, 300, 900];
/// The size of a replica's tmpfs disk, except while it is filled. The replica keeps the disk in later drills, and with less than
/// 1 GiB free it would be too degraded to stay the leader. Only the data on the disk takes memory.
const ROOMY_DISK: &str = "size=2g";
/// The size to which that disk shrinks before it is filled. It fits the signing log and the archiver's database.
const SMALL_DISK: &str = "size=224m";

/// Runs one round that blocks a disk sync of one replica's log for a while. If the replica exits because of that, it is
/// restarted.
pub(super) async fn frozen(stage: &mut DrillContext<'_>) -> Result<()> {
    let victim = choose_victim(stage).await?;
    let for_ms = stage.pick(&HANG_DURATIONS_MS)?;
    let points = stage.world.replica(victim).failpoints().clone();
    stage.record_lasting_fault(victim, format!("disk frozen for {for_ms} ms")).await?;
    points.arm(Failpoint::LogSync)?;
    points.wait_for_hit(Failpoint::LogSync, RECOVERY_TIMEOUT).await?;
    sleep_until_ms(now_ms() + for_ms).await;
    points.release(Failpoint::LogSync)?;
    stage.wait_for_completed_slot().await?;
    restart_if_exited(stage, victim).await
}

/// Runs one round that slows down every disk sync of one replica's log until a checkpoint has landed.
pub(super) async fn slow(stage: &mut DrillContext<'_>) -> Result<()> {
    let victim = choose_victim(stage).await?;
    let each_ms = stage.pick(&SYNC_DELAYS_MS)?;
    let points = stage.world.replica(victim).failpoints().clone();
    stage.record_lasting_fault(victim, format!("every sync takes {each_ms} ms")).await?;
    points.delay(Failpoint::LogSync, each_ms)?;
    let landed = stage.wait_for_completed_slot().await;
    points.clear()?;
    landed?;
    restart_if_exited(stage, victim).await
}

/// Runs one round that moves a replica to a disk of its own, fills the disk until a checkpoint has landed, and frees the space.
pub(super) async fn full(stage: &mut DrillContext<'_>) -> Result<()> {
    let victim = choose_victim(stage).await?;
    let leading = stage.random.random_bool(0.5);
    let data = move_to_own_disk(stage, victim).await?;
    if leading {
        stage.wait_until_healthy().await?;
        stage.make_leader(victim).await?;
    }
    let ballast = data.join("ballast");
    stage.record_lasting_fault(victim, if leading { "disk full, leading" } else { "disk full, following" }).await?;
    mount_tmpfs(&data, &["remount", SMALL_DISK])?;
    fill(&ballast)?;
    let landed = stage.wait_for_completed_slot().await;
    std::fs::remove_file(&ballast)?;
    mount_tmpfs(&data, &["remount", ROOMY_DISK])?;
    landed.with_context(|| format!("while the disk of replica {victim} was full"))?;
    stage.restart(victim).await.context("with space on its disk again")
}

/// Restarts replica `victim` if it has exited, waits until it has caught up, and clears its failpoints.
async fn restart_if_exited(stage: &mut DrillContext<'_>, victim: u64) -> Result<()> {
    if !stage.world.replica_mut(victim).alive() {
        stage.world.replica_mut(victim).start()?;
    }
    stage.wait_until_caught_up(victim).await?;
    stage.world.replica(victim).failpoints().clear()
}

/// Mounts an empty tmpfs over a replica's data directory, and heals the replica on it. Returns the directory's path.
async fn move_to_own_disk(stage: &mut DrillContext<'_>, victim: u64) -> Result<PathBuf> {
    let data = stage.world.replica(victim).data_directory();
    stage.world.kill(victim)?;
    unmount_below(&data)?;
    mount_tmpfs(&data, &[ROOMY_DISK])?;
    stage.world.replica_mut(victim).start()?;
    super::directory::heal(stage, victim).await?;
    Ok(data)
}

fn mount_tmpfs(directory: &Path, options: &[&str]) -> Result<()> {
    let options = options.join(",");
    let mounted =
        std::process::Command::new(which("mount")?).args(["-t", "tmpfs", "-o", &options, "none"]).arg(directory).status()?;
    ensure!(mounted.success(), "mount -o {options} {}: {mounted}", directory.display());
    Ok(())
}

/// Unmounts every file system that is mounted at or below `directory`.
pub(super) fn unmount_below(directory: &Path) -> Result<()> {
    let mounts = std::fs::read_to_string("/proc/self/mounts")?;
    let places = mounts.lines().filter_map(|line| line.split(' ').nth(1)).map(Path::new);
    for place in places.filter(|place| place.starts_with(directory)) {
        let unmounted = std::process::Command::new(which("umount")?).arg(place).status()?;
        ensure!(unmounted.success(), "umount {}: {unmounted}", place.display());
    }
    Ok(())
}

/// Writes to the file at `path` until the disk is full.
fn fill(path: &Path) -> Result<()> {
    use std::io::Write;
    let mut file = std::fs::File::create(path)?;
    let piece = vec![7; 1 << 20];
    // Write large chunks first, then small chunks to use up the remaining space.
    for piece in [piece.as_slice(), &[7; 512]] {
        loop {
            match file.write(piece) {
                Ok(1..) => {}
                Ok(0) => break,
                Err(fault) if fault.kind() == std::io::ErrorKind::StorageFull => break,
                Err(fault) => return Err(fault).context("filling a disk"),
            }
        }
    }
    Ok(())
}
