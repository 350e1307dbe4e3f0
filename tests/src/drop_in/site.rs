//! A development L1 without a cluster.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_dev_l1::{DevL1, DevL1Info, FundedAccounts, NextRollup, Options, RollupProfile};

use super::duty::TypedDataContracts;
use super::rollup::TestRollup;
use crate::chain::{L1RollupReader, LandedCheckpoint};
use crate::clock::SlotClock;
use crate::wait::until;

/// The timeout for any step of a drop-in test. An idle machine needs only seconds for each.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(180);

/// A development L1 and a working directory, for a scenario that creates its own clusters.
#[derive(Debug)]
pub struct TestChain {
    pub l1: DevL1,
    pub clock: SlotClock,
    pub rollup: TypedDataContracts,
    /// The directory that holds all of the scenario's files.
    pub directory: PathBuf,
}

impl TestChain {
    /// Starts a development L1 with funded test accounts.
    ///
    /// # Errors
    /// When L1 fails to start.
    pub async fn start(profile: RollupProfile, directory: &Path) -> Result<Self> {
        Self::start_with(Options { funded: FundedAccounts::TestAccounts, ..Options::new(profile) }, directory).await
    }

    /// Starts a development L1 with these options.
    ///
    /// # Errors
    /// When L1 fails to start.
    pub async fn start_with(options: Options, directory: &Path) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let l1 = ollin_dev_l1::start(options).await.context("the development L1")?;
        let (clock, rollup) = (SlotClock::of(l1.info()), TypedDataContracts::read(l1.info()).await?);
        Ok(Self { l1, clock, rollup, directory: directory.to_owned() })
    }

    /// Returns the development L1's contract addresses, account keys and timing parameters.
    pub fn l1_info(&self) -> &DevL1Info {
        self.l1.info()
    }

    /// Returns the rollup with which L1 started.
    pub fn first_rollup(&self) -> TestRollup {
        TestRollup { contracts: self.rollup, clock: self.clock, version: self.l1_info().rollup_version }
    }

    /// Deploys a further rollup, which the registry does not list yet. Calls must not overlap.
    ///
    /// # Errors
    /// When the deployment fails.
    pub async fn deploy_rollup(&self, next: NextRollup) -> Result<TestRollup> {
        let deployed = self.l1.deploy_rollup(next).await?;
        let contracts = TypedDataContracts::read(&deployed).await?;
        Ok(TestRollup { contracts, clock: SlotClock::of(&deployed), version: deployed.rollup_version })
    }

    /// Makes `rollup` the registry's canonical rollup, and moves the validators to it.
    ///
    /// # Errors
    /// When the registry already lists the rollup.
    pub async fn make_canonical(&self, rollup: &TestRollup) -> Result<()> {
        Ok(self.l1.make_canonical(rollup.address()).await?)
    }

    /// Returns all checkpoints on L1, keyed by slot.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn landed(&self) -> Result<BTreeMap<u64, LandedCheckpoint>> {
        let chain = L1RollupReader::new(self.l1_info(), self.clock)?;
        Ok(until("L1's checkpoints", STEP_TIMEOUT, || async { chain.landed().await.ok() }).await?)
    }

    /// Waits until L1 has a checkpoint for `slot` or a later slot, and returns the first. Later slots count because official
    /// nodes miss slots on a busy machine.
    ///
    /// # Errors
    /// When no such checkpoint is published within [`STEP_TIMEOUT`].
    pub async fn wait_for_checkpoint(&self, slot: u64) -> Result<LandedCheckpoint> {
        self.wait_for_slot(slot).await?;
        let chain = L1RollupReader::new(self.l1_info(), self.clock)?;
        // Read the checkpoints only once for each L1 block, to leave the CPU to the nodes under test.
        let seen = Cell::new(0);
        let look = || async {
            chain.head_number().await.ok().filter(|head| seen.replace(*head) != *head)?;
            chain.landed().await.ok()?.split_off(&slot).into_values().next()
        };
        Ok(until(format!("a checkpoint from slot {slot} on"), STEP_TIMEOUT, look).await?)
    }

    /// Waits until `slot` has begun.
    ///
    /// # Errors
    /// When the slot does not begin within [`STEP_TIMEOUT`].
    pub async fn wait_for_slot(&self, slot: u64) -> Result<()> {
        self.first_rollup().wait_for_slot(slot).await
    }
}
