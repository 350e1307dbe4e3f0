//! Checks the free space and the fsync latency of the disk that holds the data directory.

use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use nix::sys::statvfs::statvfs;

use crate::check_code::CheckCode;
use crate::report::CheckResult;
use crate::sandbox::WrittenPath;
use crate::settings::DiskRequirements;

const SYNC_SAMPLES: usize = 9;
/// The timeout for the disk check. It is needed because a system call on a hung disk never returns.
const DISK_CHECK_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn examine(directory: &Path, written: &[WrittenPath], needs: &DiskRequirements) -> Vec<CheckResult> {
    let (send, receive) = std::sync::mpsc::sync_channel(1);
    let (path, written, needs) = (directory.to_owned(), written.to_vec(), *needs);
    // The thread is never joined, because it may block forever on a hung disk.
    std::thread::spawn(move || {
        let faults = written.iter().filter_map(WrittenPath::fault);
        let faults: Vec<_> = faults.map(|fault| CheckCode::DiskUnwritable.with_message(fault)).collect();
        send.send(if faults.is_empty() { measure(&path, &needs) } else { Ok(faults) })
    });
    match receive.recv_timeout(DISK_CHECK_TIMEOUT) {
        Ok(Ok(lines)) => lines,
        Ok(Err(error)) => {
            let advice = ollin_console::sandbox::advice(directory, &error);
            vec![CheckCode::DiskUnwritable.with_message(format!("{} cannot be written: {error}{advice}", directory.display()))]
        }
        Err(_) => vec![CheckCode::DiskSlow.with_message(format!(
            "{} does not answer within {} s",
            directory.display(),
            DISK_CHECK_TIMEOUT.as_secs()
        ))],
    }
}

fn measure(directory: &Path, needs: &DiskRequirements) -> io::Result<Vec<CheckResult>> {
    // The data directory may not exist yet, because the replica creates it at its first start. Check its nearest existing
    // ancestor.
    let directory = std::path::absolute(directory)?;
    let is_missing = |path: &Path| path.metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
    let nearest = directory.ancestors().find(|path| !is_missing(path)).unwrap_or(&directory);
    let room = statvfs(nearest)?;
    let free = room.blocks_available().saturating_mul(room.fragment_size());
    let space = format!("{} MiB free in {}, {} MiB needed", free >> 20, directory.display(), needs.recommended_free_bytes >> 20);
    if free < needs.min_free_bytes {
        return Ok(vec![CheckCode::DiskFull.with_message(space)]);
    }
    let space =
        if free < needs.recommended_free_bytes { CheckCode::DiskLow.with_message(space) } else { CheckResult::ok("disk", space) };
    let took = median_sync(nearest)?;
    if statfs(nearest)?.filesystem_type() == TMPFS_MAGIC {
        return Ok(vec![space, CheckCode::DiskVolatile.with_message(format!("{} is in memory", directory.display()))]);
    }
    let sync = format!("a sync takes {:.1} ms", took.as_secs_f64() * 1e3);
    if took > needs.max_sync_time {
        let message = format!("{sync}, expected at most {} ms", needs.max_sync_time.as_millis());
        return Ok(vec![space, CheckCode::DiskSlow.with_message(message)]);
    }
    Ok(vec![space, CheckResult::ok("disk", sync)])
}

/// Measures the median time to sync a small append, which is how the signing log writes. The temporary file has no name, so
/// nothing is left behind even if this process is killed.
fn median_sync(directory: &Path) -> io::Result<Duration> {
    let (mut file, mut times) = (tempfile::tempfile_in(directory)?, [Duration::ZERO; SYNC_SAMPLES]);
    for time in &mut times {
        file.write_all(&[1; 4096])?;
        let start = Instant::now();
        file.sync_data()?;
        *time = start.elapsed();
    }
    times.sort_unstable();
    Ok(times[SYNC_SAMPLES / 2])
}
