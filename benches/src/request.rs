//! The requests that the benchmark sends to a replica's process, and the responses. Each is one line of JSON on the process's
//! standard input or output.

use std::path::PathBuf;

use ollin_consensus::RaftTimers;
use serde::{Deserialize, Serialize};

/// The settings of one replica process, passed as JSON on its command line.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BenchReplicaSpec {
    pub(crate) id: u64,
    /// The directory for the replica's store and outlet record.
    pub(crate) directory: PathBuf,
    pub(crate) certificates: PathBuf,
    pub(crate) keystore: PathBuf,
    pub(crate) port: u16,
    pub(crate) multi_region: bool,
    /// The delay added to every sync of the replica's store, in microseconds.
    pub(crate) sync_delay_us: u64,
}

impl BenchReplicaSpec {
    pub(crate) fn timers(&self) -> RaftTimers {
        if self.multi_region { RaftTimers::MULTI_REGION } else { RaftTimers::ONE_REGION }
    }
}

/// A request from the benchmark to a replica's process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum BenchRequest {
    /// The replica creates the cluster, with all attesters of the keystore.
    Create,
    /// The replica reports its status.
    Look,
    /// The replica runs concurrent callers, each of which claims one duty per call.
    Load(Load),
    /// The replica claims and signs an attestation in one slot for the first `attesters` attesters of its keystore. One log entry
    /// holds all the claims.
    Slot { attesters: usize },
    /// The replica waits for a leader other than `old`. If it becomes the leader itself, it claims a duty and responds once that
    /// is granted.
    Succeed { old: u64 },
    /// The replica claims the attestations of all attesters for `slots` slots, as fast as it can. If `keep` is true, the
    /// watermark stays where it is, so no duty record is deleted.
    History { slots: u64, keep: bool },
    /// The replica shuts down cleanly.
    End,
}

/// The parameters of a load test, in which `callers` concurrent tasks claim one duty after another for `millis` milliseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Load {
    pub(crate) callers: usize,
    pub(crate) millis: u64,
    /// True if each granted duty is also signed.
    pub(crate) signs: bool,
}

/// A response from a replica's process to the benchmark.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum BenchResponse {
    Done,
    Look(BenchReplicaStatus),
    Load(CallLatencies),
    Slot(SlotTime),
    /// A new leader was elected. `leads` is true if it is the responding replica.
    Succeed {
        leads: bool,
    },
    Failed(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BenchReplicaStatus {
    pub(crate) active: bool,
    pub(crate) whole: bool,
    pub(crate) leader: Option<u64>,
    pub(crate) applied: u64,
    pub(crate) halted: Option<String>,
    pub(crate) duties: usize,
}

/// The latencies measured in one load test, in microseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CallLatencies {
    /// The time from the start of each call until its grant.
    pub(crate) claim_us: Vec<u32>,
    /// The time from the start of each call until its signature, or until its grant if nothing is signed.
    pub(crate) total_us: Vec<u32>,
    pub(crate) elapsed_us: u64,
}

/// The time to claim one slot's attestations for many attesters, and the time to claim and sign them, in microseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct SlotTime {
    pub(crate) claim_us: u64,
    pub(crate) total_us: u64,
}
