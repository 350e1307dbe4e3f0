//! The list of benchmarks. Each is implemented in its own submodule.

mod claims;
mod failover;
mod hardware_module;
mod idle;
mod library;
mod many_keys;
mod official_nodes;
mod regions;
mod slow;
mod throughput;

use anyhow::Result;
use ollin_bench_report::ReportSection;

use crate::setting::BenchSettings;

/// A benchmark that can be selected on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Benchmark {
    /// Latency and throughput of claims and of whole duties, compared with etcd.
    Claims,
    /// The time from the leader's failure to the next grant.
    Failover,
    /// The processor time of an idle drop-in replica, and its requests to L1 in a day.
    Idle,
    /// The time to build and sync blocks, compared with the official world state.
    State,
    /// The time to execute a token's public calls and each opcode, compared with the official simulator.
    Avm,
    /// The latency of the official signer with three replicas as its database, compared with PostgreSQL.
    OfficialNodes,
    /// The latency of the official signer across three regions, compared with PostgreSQL and a synchronous standby.
    Regions,
    /// The wait of a duty when the links between the replicas are slow, compared with etcd.
    Slow,
    /// The latency of a duty and the memory of a replica with 1,500 keys on three rollups, compared with one key.
    ManyKeys,
    /// The latency of a duty whose key is in SoftHSM, compared with a key in the keystore.
    HardwareModule,
    /// Throughput of transfers from `sendTx` to L1, compared with an official sequencer.
    Throughput,
}

/// The subject of a benchmark, which decides how another build of Ollin is compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Measured {
    /// This checkout's libraries. They cannot be taken from a program, so no other build is compared.
    Libraries,
    /// A single program, so that the benchmark is repeated for another build.
    OneProgram,
    /// Both builds, which run side by side and share each table.
    BothPrograms,
}

impl Benchmark {
    pub(crate) const fn measured(self) -> Measured {
        match self {
            Self::State | Self::Avm => Measured::Libraries,
            Self::Idle | Self::OfficialNodes | Self::Slow => Measured::BothPrograms,
            Self::Claims | Self::Failover | Self::Regions | Self::HardwareModule | Self::ManyKeys | Self::Throughput => {
                Measured::OneProgram
            }
        }
    }

    pub(crate) fn run(self, setting: &BenchSettings) -> Result<ReportSection> {
        match self {
            Self::Claims => claims::answer(setting),
            Self::Failover => failover::answer(setting),
            Self::Idle => idle::answer(setting),
            Self::State => library::answer(setting, "state"),
            Self::Avm => library::answer(setting, "avm"),
            Self::OfficialNodes => official_nodes::answer(setting),
            Self::Regions => regions::answer(setting),
            Self::Slow => slow::answer(setting),
            Self::HardwareModule => hardware_module::answer(setting),
            Self::ManyKeys => many_keys::answer(setting),
            Self::Throughput => throughput::answer(setting),
        }
    }
}
