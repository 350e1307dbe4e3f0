//! A development L1 without a cluster.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_dev_l1::{Description, DevL1, Funded, Options, Profile};

use super::duty::Rollup;
use crate::chain::{Chain, Landed};
use crate::clock::{SlotClock, now_ms};
use crate::wait::until;

/// How long anything may take that an idle machine does in seconds.
pub const PATIENCE: Duration = Duration::from_secs(180);

/// The L1 and the directory of a scenario that makes its own clusters.
#[derive(Debug)]
pub struct Site {
    /// The chain.
    pub l1: DevL1,
    /// Its slots.
    pub clock: SlotClock,
    /// Its contracts.
    pub rollup: Rollup,
    /// Where all files are kept.
    pub directory: PathBuf,
}

impl Site {
    /// Starts the L1, with funded test accounts.
    ///
    /// # Errors
    /// When it does not come up.
    pub async fn start(profile: Profile, directory: &Path) -> Result<Self> {
        Self::start_with(Options { funded: Funded::TestAccounts, ..Options::new(profile) }, directory).await
    }

    /// Starts the L1 with these options.
    ///
    /// # Errors
    /// When it does not come up.
    pub async fn start_with(options: Options, directory: &Path) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let l1 = ollin_dev_l1::start(options).await.context("the development L1")?;
        let (clock, rollup) = (SlotClock::of(l1.info()), Rollup::read(l1.info()).await?);
        Ok(Self { l1, clock, rollup, directory: directory.to_owned() })
    }

    /// Addresses, keys and times of the L1.
    pub fn facts(&self) -> &Description {
        self.l1.info()
    }

    /// Every checkpoint on L1, by slot.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn landed(&self) -> Result<BTreeMap<u64, Landed>> {
        let chain = Chain::new(self.facts(), self.clock)?;
        Ok(until("L1's checkpoints", PATIENCE, || async { chain.landed().await.ok() }).await?)
    }

    /// Waits for a checkpoint of `slot` or a later one: official nodes lose slots on a busy machine.
    ///
    /// # Errors
    /// When none lands within [`PATIENCE`].
    pub async fn checkpoint_from(&self, slot: u64) -> Result<Landed> {
        self.reach(slot).await?;
        let chain = Chain::new(self.facts(), self.clock)?;
        // The checkpoints are read once for each L1 block: the nodes need the processors.
        let seen = Cell::new(0);
        let look = || async {
            chain.head_number().await.ok().filter(|head| seen.replace(*head) != *head)?;
            chain.landed().await.ok()?.split_off(&slot).into_values().next()
        };
        Ok(until(format!("a checkpoint from slot {slot} on"), PATIENCE, look).await?)
    }

    /// Waits until `slot` has begun.
    ///
    /// # Errors
    /// When that is further away than [`PATIENCE`].
    pub async fn reach(&self, slot: u64) -> Result<()> {
        let begun = || async { (now_ms() / 1000 >= self.clock.slot_start(slot)).then_some(()) };
        Ok(until(format!("slot {slot}"), PATIENCE, begun).await?)
    }
}
