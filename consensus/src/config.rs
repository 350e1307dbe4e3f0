//! The settings of one replica of the signing log, and their validation.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use ollin_protocol::units::ReplicaId;

use crate::primitives::rules::SupportedRules;

/// The settings of one replica of the signing log.
#[derive(Clone, Debug)]
pub struct ConsensusConfig {
    /// The directory of the replica's store. Only one process can use it at a time.
    pub data_directory: PathBuf,
    /// The directory with `cluster.json`, `ca.pem`, `cert.pem` and `key.pem`, as written by [`crate::certificates::create`].
    pub cluster_directory: PathBuf,
    /// This replica's id. `cluster.json` must list it with the fingerprint of `cert.pem`.
    pub replica: ReplicaId,
    /// The address on which to listen for the other replicas.
    pub listen: SocketAddr,
    /// The directory of the local anchor, which lets a restarted process verify that its store was not rolled back (safety rule
    /// R6). It must be on a memory-backed file system, which survives a process restart but not a reboot. If it is `None`, the
    /// replica needs a response from all other voters after every start.
    pub anchor_directory: Option<PathBuf>,
    /// True if the replica may start elections from start-up, until [`crate::Leadership::set_campaigns`] overrides this. The
    /// default is `true`.
    pub campaigns: bool,
    /// The interval between the leader's heartbeats. The default is that of [`RaftTimers::ONE_REGION`].
    pub heartbeat: Duration,
    /// The minimum time that a follower waits before it starts an election. The wait begins when the leader's lease ends, which
    /// is the period after each heartbeat in which followers refuse to vote for another replica.
    pub election_timeout_min: Duration,
    /// The maximum time that a follower waits before it starts an election. It is also the leader's lease, the
    /// period after each heartbeat in which followers refuse to vote for another replica.
    pub election_timeout_max: Duration,
    /// The rules versions that this replica supports. The default is [`SupportedRules::RELEASED`].
    pub rules: SupportedRules,
    /// The number of log entries between snapshots. The default is 5000.
    pub snapshot_every: u64,
}

/// Raft's heartbeat interval and election timeouts. The configured ones are the floor, from which the [`crate::Pace`] raises them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimers {
    pub heartbeat: Duration,
    /// The minimum time that a follower waits before it starts an election. The wait begins when the leader's lease ends, which
    /// is the period after each heartbeat in which followers refuse to vote for another replica.
    pub election_timeout_min: Duration,
    /// The maximum time that a follower waits before it starts an election. It is also the leader's lease, the
    /// period after each heartbeat in which followers refuse to vote for another replica.
    pub election_timeout_max: Duration,
}

impl RaftTimers {
    /// The timers for hosts that do other work too. The lease outlasts a stall of 500 ms, and an election starts at most 1.4 s
    /// after the leader falls silent. A follower with [`Self::ONE_REGION`] waits at least 260 ms, so it starts no election between
    /// two of these heartbeats.
    pub const SHARED_HOSTS: Self = Self::from_millis(100, 300, 700);
    /// The timers for replicas that are up to 20 ms apart. An election starts about 290 ms after the last heartbeat, which is
    /// the sum of the lease and the election timeout.
    pub const ONE_REGION: Self = Self::from_millis(30, 100, 160);
    /// The timers for replicas that are up to 160 ms apart.
    pub const MULTI_REGION: Self = Self::from_millis(240, 800, 1_300);

    /// Returns the longest time from a leader's last heartbeat until a follower starts an election. The follower first waits for
    /// the leader's lease to end and then for its election timeout, and each lasts at most `election_timeout_max`.
    pub const fn longest_time_to_election(self) -> Duration {
        self.election_timeout_max.saturating_mul(2)
    }

    /// Returns the time for which the leader waits for the response to a heartbeat, which is half of the lease.
    ///
    /// A response renews the lease from the time at which its heartbeat was sent, and the next heartbeat is sent only after it. With
    /// slower responses, the lease would lapse between any two of them, and yet the followers would never start an election.
    pub fn heartbeat_timeout(self) -> Duration {
        self.election_timeout_max / 2
    }

    /// Returns the longest round trip that counts as quick. A replica that is further away from a quorum is no fit successor.
    pub fn quick_round_trip(self) -> Duration {
        self.election_timeout_min * 3 / 4
    }

    /// Returns the time for which a leader sends nothing once its lease has lapsed, so that the followers can elect another. If they
    /// do not, it sends again for the same time. This is Raft's CheckQuorum.
    ///
    /// The time allows for the first election, and for half as long again in case that one ends in a split vote.
    pub(crate) fn quiet_period(self) -> Duration {
        self.longest_time_to_election() * 3 / 2
    }

    const fn from_millis(heartbeat: u64, min: u64, max: u64) -> Self {
        Self {
            heartbeat: Duration::from_millis(heartbeat),
            election_timeout_min: Duration::from_millis(min),
            election_timeout_max: Duration::from_millis(max),
        }
    }
}

/// An invalid setting in a [`ConsensusConfig`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConsensusConfigError {
    /// A setting's value is outside its allowed range.
    #[error("{key} is {value}, expected {rule}")]
    Value {
        key: &'static str,
        value: String,
        /// A description of the values that the setting allows, for the error message.
        rule: String,
    },
}

impl ConsensusConfig {
    /// Creates a configuration with the given directories, replica id and address, and defaults for all other settings.
    pub fn new(data_directory: PathBuf, cluster_directory: PathBuf, replica: ReplicaId, listen: SocketAddr) -> Self {
        let timers = RaftTimers::ONE_REGION;
        Self {
            data_directory,
            cluster_directory,
            replica,
            listen,
            anchor_directory: None,
            campaigns: true,
            heartbeat: timers.heartbeat,
            election_timeout_min: timers.election_timeout_min,
            election_timeout_max: timers.election_timeout_max,
            rules: SupportedRules::RELEASED,
            snapshot_every: 5000,
        }
    }

    pub const fn set_timers(&mut self, timers: RaftTimers) {
        self.heartbeat = timers.heartbeat;
        self.election_timeout_min = timers.election_timeout_min;
        self.election_timeout_max = timers.election_timeout_max;
    }

    pub(crate) const fn timers(&self) -> RaftTimers {
        let Self { heartbeat, election_timeout_min, election_timeout_max, .. } = *self;
        RaftTimers { heartbeat, election_timeout_min, election_timeout_max }
    }

    /// Validates the settings and returns every error found.
    pub fn validate(&self) -> Vec<ConsensusConfigError> {
        let mut faults = Vec::new();
        let mut fault = |key, value: String, rule: String| faults.push(ConsensusConfigError::Value { key, value, rule });
        let milliseconds = |duration: Duration| format!("{} ms", duration.as_millis());
        if !(Duration::from_millis(10)..=Duration::from_secs(5)).contains(&self.heartbeat) {
            fault("heartbeat", milliseconds(self.heartbeat), "10 ms to 5 s".to_owned());
        }
        let least = self.heartbeat.saturating_mul(2);
        if self.election_timeout_min < least {
            let rule = format!("at least {} (2 heartbeats)", milliseconds(least));
            fault("election_timeout_min", milliseconds(self.election_timeout_min), rule);
        }
        let room = self.election_timeout_min.saturating_add(Duration::from_millis(10));
        if self.election_timeout_max < room || self.election_timeout_max > Duration::from_secs(60) {
            let rule = format!("{} to 60 s", milliseconds(room));
            fault("election_timeout_max", milliseconds(self.election_timeout_max), rule);
        }
        if !(10..=1_000_000).contains(&self.snapshot_every) {
            fault("snapshot_every", self.snapshot_every.to_string(), "10 to 1000000".to_owned());
        }
        faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> ConsensusConfig {
        ConsensusConfig::new(PathBuf::new(), PathBuf::new(), ReplicaId::new(1), ([127, 0, 0, 1], 0).into())
    }

    #[test]
    fn the_default_config_passes_validation() {
        assert_eq!(config().validate(), Vec::new());
    }

    #[test]
    fn config_validation_reports_every_invalid_value_with_its_allowed_range() {
        let mut bad = config();
        bad.heartbeat = Duration::from_millis(100);
        bad.election_timeout_max = Duration::from_millis(100);
        bad.snapshot_every = 0;
        let faults: Vec<String> = bad.validate().iter().map(ToString::to_string).collect();
        assert_eq!(
            faults,
            [
                "election_timeout_min is 100 ms, expected at least 200 ms (2 heartbeats)",
                "election_timeout_max is 100 ms, expected 110 ms to 60 s",
                "snapshot_every is 0, expected 10 to 1000000",
            ]
        );
    }
}
