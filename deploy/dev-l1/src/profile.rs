//! The rollup configurations that the development L1 can deploy, and the choice of accounts funded at genesis.

use ollin_protocol::genesis::{Genesis, GenesisSettings};
use serde::{Deserialize, Serialize};

use crate::account::DevAccount;
use crate::error::DevL1Error;
use crate::parameters::ETHEREUM_SLOT_DURATION_S;

/// The rollup configuration to deploy. Every profile except `real` mines one L1 block per second and has four slots per
/// epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum RollupProfile {
    /// The rollup has the testnet's parameters: 72 s slots, 12 s L1 blocks, epochs of 32 slots, and a committee of 48 out of 64
    /// validators. It starts four slots before the end of an epoch, and prunes unproven checkpoints one epoch after that.
    Real,
    /// The rollup has one validator and 6 s slots.
    Demo,
    /// The rollup has one validator and 12 s slots.
    Failover,
    /// The rollup has 12 s slots and four validators, all of them in the committee.
    Committee,
    /// The rollup has one validator and 6 s slots, and allows one extra epoch for proofs. Unproven checkpoints are pruned after
    /// two epochs.
    Prune,
    /// The rollup has 6 s slots and a committee of four. A slashing round has eight slots, and votes on the round before it.
    Votes,
    /// The rollup has a committee of four and 36 s slots, in which official nodes can keep mainnet's timetable on two cores.
    Timetable,
}

/// The L2 accounts that own fee juice (Aztec's fee token) at genesis. If there are none, no private-only transaction can be paid
/// for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum FundedAccounts {
    /// No account is funded, as on public networks.
    #[default]
    Nobody,
    /// The three test accounts are funded. Official nodes then need TEST_ACCOUNTS=true.
    TestAccounts,
}

impl FundedAccounts {
    /// Returns the L2 genesis state in which these accounts are funded.
    pub fn genesis(self) -> Genesis {
        let settings = GenesisSettings { test_accounts: self == Self::TestAccounts, ..GenesisSettings::default() };
        Genesis::new(&settings).expect("the test accounts are three different ones")
    }
}

impl RollupProfile {
    /// Returns the profile's name as used on the command line and in file names.
    pub fn name(self) -> &'static str {
        match self {
            Self::Real => "real",
            Self::Demo => "demo",
            Self::Failover => "failover",
            Self::Committee => "committee",
            Self::Prune => "prune",
            Self::Votes => "votes",
            Self::Timetable => "timetable",
        }
    }

    /// Returns the size of a committee. Except in the profile `real`, every validator is in every committee.
    pub fn committee_size(self) -> u32 {
        match self {
            Self::Real => 48,
            Self::Demo | Self::Failover | Self::Prune => 1,
            Self::Committee | Self::Votes | Self::Timetable => 4,
        }
    }

    /// Returns the time between L1 blocks, in seconds.
    pub(crate) fn ethereum_slot_duration_s(self) -> u64 {
        if self == Self::Real { 12 } else { ETHEREUM_SLOT_DURATION_S }
    }

    /// Returns the number of slots in an epoch.
    pub(crate) fn epoch_duration_slots(self) -> u64 {
        if self == Self::Real { 32 } else { 4 }
    }

    /// Returns the number of seconds in the past at which the contracts are deployed. A new rollup has no committee for its first
    /// epochs, and backdating ensures that they are over when the chain is used.
    pub(crate) fn backdate_s(self) -> u64 {
        (5 * self.epoch_duration_slots() * self.slot_duration_s()).max(3600)
    }

    /// Returns the duration of a slot, in seconds.
    pub(crate) fn slot_duration_s(self) -> u64 {
        match self {
            Self::Real => 72,
            Self::Demo | Self::Prune | Self::Votes => 6,
            Self::Failover | Self::Committee => 12,
            Self::Timetable => 36,
        }
    }

    /// Returns the number of further epochs within which an epoch must be proven before the rollup prunes it. No real prover runs
    /// on the development L1, so the number is huge unless the profile is meant to cause prunes or to be realistic.
    pub(crate) fn proof_submission_epochs(self) -> u64 {
        match self {
            Self::Real => 1,
            Self::Demo | Self::Failover | Self::Committee | Self::Votes | Self::Timetable => 10_000,
            Self::Prune => 1,
        }
    }

    /// Returns the registered validators, which are accounts 1, 2, ... of the test mnemonic. Those of the profile `real` begin
    /// at 100, so that none of them is also a publisher.
    pub(crate) fn validators(self) -> Result<Vec<DevAccount>, DevL1Error> {
        DevAccount::range(if self == Self::Real { 100..164 } else { 1..1 + self.committee_size() })
    }
}
