//! The questions: one file each.

mod attestations;
mod avm;
mod bytes;
mod claims;
mod failover;
mod footprint;
mod fsync;
mod growth;
mod history;
mod official_nodes;
mod round_trips;
mod slot;
mod start;
mod state;
mod throughput;

use anyhow::Result;

use crate::report::Section;
use crate::setting::Setting;

/// What can be asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Question {
    /// Latency and throughput of claims, three replicas and five, beside the peers.
    Claims,
    /// The same over long ways.
    RoundTrips,
    /// The same with slow disks.
    Fsync,
    /// 500 attesters in one slot.
    Slot,
    /// How long nobody grants after a leader's death.
    Failover,
    /// What a duty costs on disk and on the wire.
    Bytes,
    /// Memory and processor time of a replica.
    Footprint,
    /// A start with a million duties in the history.
    Start,
    /// Building and syncing blocks, beside the official world state.
    State,
    /// A chain with transactions read from L1, beside an official node.
    History,
    /// A token's public calls and each opcode, beside the official simulator.
    Avm,
    /// The official signer with three replicas as its database, beside PostgreSQL.
    OfficialNodes,
    /// The time from a proposal to its attestation, beside an official validator.
    Attestations,
    /// Transfers from `sendTx` to L1, beside an official sequencer.
    Throughput,
    /// Admitting, building and reading with a small archive and pool, and with ten times as much.
    Growth,
}

impl Question {
    pub(crate) fn answer(self, setting: &Setting) -> Result<Section> {
        match self {
            Self::Claims => claims::answer(setting),
            Self::RoundTrips => round_trips::answer(setting),
            Self::Fsync => fsync::answer(setting),
            Self::Slot => slot::answer(setting),
            Self::Failover => failover::answer(setting),
            Self::Bytes => bytes::answer(setting),
            Self::Footprint => footprint::answer(setting),
            Self::Start => start::answer(setting),
            Self::State => state::answer(setting),
            Self::History => history::answer(setting),
            Self::Avm => avm::answer(setting),
            Self::OfficialNodes => official_nodes::answer(setting),
            Self::Attestations => attestations::answer(setting),
            Self::Throughput => throughput::answer(setting),
            Self::Growth => growth::answer(setting),
        }
    }
}
