//! Measures the lower bound on a claim's latency: one `fdatasync` plus one network round trip, on the disk and network of the
//! benchmark.

use std::fs::OpenOptions;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::proxy::DelayProxy;
use crate::sample::median;

/// The number of samples in each measurement. The median is reported.
const ROUNDS: usize = 100;
/// The number of round trips sampled when a network delay is added. It is smaller because each sample takes longer.
const ROUNDS_WITH_DELAY: usize = 15;
/// The bytes that are written to disk or sent for each sample. They are about the size of the message that replicates a claim.
const FRAME: [u8; 1024] = [7; 1024];

/// The two costs that no claim can avoid, in microseconds: a disk sync and a network round trip.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LatencyLowerBound {
    pub(crate) sync_us: u64,
    pub(crate) round_trip_us: u64,
}

impl LatencyLowerBound {
    /// Measures a disk sync in `directory` and a round trip on the loopback interface. `sync_delay` is added to each sync and
    /// `round_trip` to each round trip, to simulate a slower disk and network.
    pub(crate) fn measure(directory: &Path, round_trip: Duration, sync_delay: Duration) -> Result<Self> {
        Ok(Self { sync_us: sync_us(directory, sync_delay)?, round_trip_us: round_trip_us(round_trip)? })
    }

    pub(crate) const fn total_us(&self) -> u64 {
        self.sync_us.saturating_add(self.round_trip_us)
    }

    pub(crate) fn median(rounds: &[Self]) -> Option<Self> {
        let of = |pick: fn(&Self) -> u64| median(rounds.iter().map(pick).collect());
        Some(Self { sync_us: of(|one| one.sync_us)?, round_trip_us: of(|one| one.round_trip_us)? })
    }
}

fn sync_us(directory: &Path, delay: Duration) -> Result<u64> {
    let path = directory.join("sync-probe");
    let mut file = OpenOptions::new().create(true).append(true).open(&path).context("a file for syncs")?;
    let mut spent = Vec::with_capacity(ROUNDS);
    for _ in 0..ROUNDS {
        let start = Instant::now();
        file.write_all(&FRAME)?;
        file.sync_data()?;
        std::thread::sleep(delay);
        spent.push(micros(start));
    }
    std::fs::remove_file(path)?;
    median(spent).context("no sync was measured")
}

fn round_trip_us(added: Duration) -> Result<u64> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let behind = listener.local_addr()?;
    let proxy = (!added.is_zero()).then(|| DelayProxy::start(0, behind, added / 2)).transpose()?;
    let address: SocketAddr = proxy.as_ref().map_or(behind, DelayProxy::address);
    let rounds = if added.is_zero() { ROUNDS } else { ROUNDS_WITH_DELAY };
    let echo = std::thread::spawn(move || -> Result<()> {
        let (mut stream, _) = listener.accept()?;
        stream.set_nodelay(true)?;
        let mut frame = FRAME;
        for _ in 0..rounds {
            stream.read_exact(&mut frame)?;
            stream.write_all(&frame)?;
        }
        Ok(())
    });
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    let mut spent = Vec::with_capacity(rounds);
    let mut frame = FRAME;
    for _ in 0..rounds {
        let start = Instant::now();
        stream.write_all(&frame)?;
        stream.read_exact(&mut frame)?;
        spent.push(micros(start));
    }
    echo.join().map_err(|_| anyhow::anyhow!("the echo thread panicked"))??;
    median(spent).context("no round trip was measured")
}

fn micros(start: Instant) -> u64 {
    u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measuring_the_latency_lower_bound_includes_injected_delays_and_leaves_no_files() {
        let directory = tempfile::tempdir().unwrap();
        let (round_trip, sync) = (Duration::from_millis(4), Duration::from_millis(1));
        let floor = LatencyLowerBound::measure(directory.path(), round_trip, sync).unwrap();
        assert!(floor.round_trip_us >= 4000 && floor.sync_us >= 1000, "{floor:?}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
