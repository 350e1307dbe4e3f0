//! The harness for end-to-end tests of a whole cluster, which use real `ollin` processes, the real Aztec contracts and official
//! nodes.
//!
//! A scenario runs in these steps:
//!
//! 1. The harness starts a development L1 ([`test_chain::TestChain`]). It or the scenario prepares a [`cluster::TestCluster`] of
//!    three replicas, in either mode. A [`world::World`] is an L1 with one cluster.
//! 2. The scenario (see [`scenario`]) injects a fault. For example, it pauses the leader at a [`failpoint`] and kills it.
//! 3. The scenario observes the replicas' status ports and L1 (see [`chain`]), and records its checks in a
//!    [`report::ScenarioOutcome`].
//! 4. The [`judge`] module passes every outlet record, the nodes' own signatures and the checkpoints on L1 to the oracles of
//!    `ollin-chaos`.
//! 5. The [`report`] module prints the results.
//!
//! The commands that change hosts over SSH are tested on [`machines`] instead.
//!
//! The harness never reads the signing log, and never just waits for time to pass. Every wait is for a condition and has a
//! deadline (see [`wait::until`]). It runs a command once, unless the test's own fault has interrupted that command.
//!
//! The test target `system` presents the scenarios and drills to cargo and nextest. It needs the `ollin` binary of a build with the
//! cargo feature `failpoints`. Child processes are killed when the harness exits.

pub mod agreement;
pub mod backup;
pub mod browser;
pub mod catalogue;
pub mod chain;
pub mod child;
pub mod classify;
pub mod clock;
pub mod cluster;
pub mod companion_drill;
pub mod contract;
pub mod drill;
pub mod drop_in;
pub mod explorer;
pub mod failpoint;
pub mod failure;
pub mod fake_clock;
pub mod idle_clients;
pub mod judge;
pub mod l1_client;
pub mod l1_proxy;
pub mod log_collector;
pub mod long_chain;
pub mod machines;
pub mod network;
pub mod official;
pub mod peering;
pub mod program;
pub mod prometheus;
mod remote_signer;
pub mod replica;
pub mod report;
pub mod rpc;
pub mod scenario;
pub mod test_chain;
pub mod traffic;
pub mod wait;
pub mod wallet;
pub mod world;

pub use ollin_ports as port;

// It is a dependency only for its features, as `Cargo.toml` explains.
use taceo_poseidon2 as _;
