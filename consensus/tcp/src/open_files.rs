//! Divides the process's limit on open files. A replica halts if its store cannot open a file, so clients that have not logged in
//! may use only a part of the limit.

use std::io;

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The minimum number of files that are kept for the stores, L1, the other replicas and the nodes that have logged in. Half of
/// the limit is kept if that is more.
const MIN_RESERVED_FILES: u64 = 512;
/// The number of a replica's listeners that anyone may connect to: the public, admin, cluster, database and signer ports.
const LISTENERS: u64 = 5;
const MIN_CONNECTIONS: u64 = 16;
const MAX_CONNECTIONS: u64 = 256;
/// The limit that is assumed if it cannot be read.
const USUAL_LIMIT: u64 = 1024;

/// Raises the soft limit on open files to the hard limit. Call it before any listener is created.
///
/// # Errors
/// Returns the system's error if the limit cannot be read or changed.
pub fn raise_limit() -> io::Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    Ok(setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?)
}

/// Returns the number of connections that one listener may keep for clients that have not logged in.
pub fn connections_per_listener() -> usize {
    let share = share_of(getrlimit(Resource::RLIMIT_NOFILE).map_or(USUAL_LIMIT, |(soft, _)| soft));
    usize::try_from(share).expect("it is at most 256")
}

fn share_of(limit: u64) -> u64 {
    (limit.saturating_sub(MIN_RESERVED_FILES.max(limit / 2)) / LISTENERS).clamp(MIN_CONNECTIONS, MAX_CONNECTIONS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listeners_connection_limit_scales_with_the_open_file_limit_up_to_a_cap() {
        assert_eq!([256, 1024, 2048, 4096, u64::MAX].map(share_of), [16, 102, 204, 256, 256]);
    }
}
