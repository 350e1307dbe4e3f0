//! A development L1 with one test cluster on it.

use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alloy::primitives::Address;
use anyhow::Result;
use ollin_chaos::{OutletHistory, Wake};
use ollin_dev_l1::{DevL1, DevL1Info, RollupProfile};

use crate::chain::{L1RollupReader, LandedCheckpoint};
use crate::clock::{SlotClock, now_ms};
use crate::cluster::{ClusterMode, Placement, TestCluster};
use crate::failpoint::Failpoint;
use crate::test_chain::TestChain;
use crate::wait::until;

/// A test cluster together with its development L1, and the state needed to check both. It has all methods of the cluster.
#[derive(Debug)]
pub struct World {
    /// The cluster. This field comes first so that the replicas are killed before L1 stops.
    pub cluster: TestCluster,
    pub site: TestChain,
    ready_ms: u64,
    wakes: Vec<Wake>,
    /// The L1 accounts from which validators outside this cluster publish their checkpoints.
    pub(crate) other_publishers: Vec<Address>,
}

impl World {
    /// Starts a development L1 with funded accounts and prepares the files of three native replicas. The caller configures and
    /// starts them.
    pub async fn unstarted(profile: RollupProfile, directory: &Path) -> Result<Self> {
        Self::prepare(TestChain::start(profile, directory).await?, ClusterMode::Native, Placement::Loopback).await
    }

    /// Prepares the files of three replicas with all attesters of an L1 that has just started.
    pub async fn prepare(site: TestChain, mode: ClusterMode, placement: Placement) -> Result<Self> {
        let ready_ms = now_ms();
        let cluster = TestCluster::prepare_in(&site, site.directory.clone(), mode, placement, &site.l1_info().validators).await?;
        Ok(Self { cluster, site, ready_ms, wakes: Vec::new(), other_publishers: Vec::new() })
    }

    pub const fn l1(&self) -> &DevL1 {
        &self.site.l1
    }

    /// Returns the development L1's contract addresses, account keys and timing parameters.
    pub fn l1_info(&self) -> &DevL1Info {
        self.site.l1.info()
    }

    pub const fn clock(&self) -> &SlotClock {
        &self.site.clock
    }

    /// Returns the client that reads the rollup's checkpoints from L1.
    pub const fn chain(&self) -> &L1RollupReader {
        &self.site.chain
    }

    /// Returns the time at which the development L1 became ready, in milliseconds since the Unix epoch.
    pub const fn ready_ms(&self) -> u64 {
        self.ready_ms
    }

    /// Waits until L1's time has passed the end of `slot`, so that L1 can no longer accept a checkpoint for it.
    pub async fn wait_for_slot_end(&self, slot: u64) -> Result<()> {
        let end = self.site.clock.slot_end(slot);
        let max_wait = Duration::from_secs(end.saturating_sub(now_ms() / 1000)) + Duration::from_secs(10);
        let look = || async { self.site.chain.head_timestamp().await.ok().filter(|now| *now >= end).map(|_| ()) };
        Ok(until(format!("end of slot {slot} on L1"), max_wait, look).await?)
    }

    /// Waits until `slot` has a checkpoint on L1 or has ended. Returns the checkpoint, or `None` if the slot was missed.
    pub async fn wait_for_slot_result(&self, slot: u64) -> Result<Option<LandedCheckpoint>> {
        let end = self.site.clock.slot_end(slot);
        let max_wait = Duration::from_secs(end.saturating_sub(now_ms() / 1000)) + Duration::from_secs(10);
        let searched_head = AtomicU64::new(0);
        let look = || async {
            // Search only once for each new L1 block, because the search fetches the logs of all checkpoints.
            let now = self.site.chain.head_timestamp().await.ok().filter(|now| *now != searched_head.load(Ordering::Relaxed))?;
            // Read the checkpoints after the L1 head, so that a checkpoint in the slot's last L1 block is not missed.
            let landed = self.site.chain.landed().await.ok()?.remove(&slot);
            searched_head.store(now, Ordering::Relaxed);
            (landed.is_some() || now >= end).then_some(landed)
        };
        Ok(until(format!("slot {slot} landed or over"), max_wait, look).await?)
    }

    /// Polls `look` like [`until`], but counts towards `max_wait` only the slots that the cluster's attesters propose.
    pub async fn until_in_own_slots<T, Fut: Future<Output = Option<T>>>(
        &self,
        what: &str,
        max_wait: Duration,
        look: impl FnMut() -> Fut,
    ) -> Result<T> {
        let found = match self.l1_info().validators.len() {
            1 => until(what, max_wait, look).await,
            _ => self.site.until_in_slots_of(&self.attesters().await?, what, max_wait, look).await,
        };
        found.map_err(|fault| self.with_log_tails(fault))
    }

    /// Waits for the first checkpoint on L1 and returns it. A new cluster may skip earlier slots, because they are at or below
    /// its floor.
    pub async fn wait_for_first_checkpoint(&self) -> Result<LandedCheckpoint> {
        let look = || async { self.site.chain.landed().await.ok()?.into_values().next() };
        let max_wait = self.site.clock.slots(6) + Duration::from_secs(20);
        self.until_in_own_slots("the first checkpoint on L1", max_wait, look).await
    }

    /// Waits up to `slots` of the cluster's own slots for a checkpoint in the L1 block `first_block` or a later one.
    pub async fn wait_for_checkpoint_since(&self, first_block: u64, slots: u32) -> Result<LandedCheckpoint> {
        let look = || async { self.site.chain.landed_since(first_block).await.ok()?.into_values().next() };
        self.until_in_own_slots("a further checkpoint on L1", self.site.clock.slots(slots), look).await
    }

    /// Waits up to `slots` of the cluster's own slots for a checkpoint after L1's current head, and returns it.
    pub async fn wait_for_next_checkpoint(&self, slots: u32) -> Result<LandedCheckpoint> {
        self.wait_for_checkpoint_since(self.site.chain.head_number().await? + 1, slots).await
    }

    /// Resumes L1 mining, which a test pauses while it holds the leader at the failpoint `AttemptSent`.
    pub async fn resume_mining_after(&self, point: Failpoint) -> Result<()> {
        if point == Failpoint::AttemptSent {
            self.site.l1.resume_mining().await?;
        }
        Ok(())
    }

    /// Records that a paused replica was resumed, so that the oracles can check what it did afterwards.
    pub fn record_wake(&mut self, wake: Wake) {
        self.wakes.push(wake);
    }

    /// Returns the records of all paused replicas that were resumed so far.
    pub fn wakes(&self) -> &[Wake] {
        &self.wakes
    }

    /// Reads the outlet records of all replicas that have ever run on this L1 into one history.
    pub fn outlets(&self) -> Result<OutletHistory> {
        self.site.outlets()
    }

    /// Makes `next` the world's cluster, and returns the former one. The oracles still begin after the former cluster's floor.
    pub fn replace_cluster(&mut self, mut next: TestCluster) -> TestCluster {
        next.created = self.cluster.created.clone();
        std::mem::replace(&mut self.cluster, next)
    }

    /// Returns the test cluster to a working state after a test has failed midway. L1 resumes mining too.
    pub async fn recover(&mut self) -> Result<()> {
        self.site.l1.resume_mining().await?;
        self.cluster.revive()
    }

    /// Kills all replicas and stops the development L1.
    pub async fn stop(mut self) -> Result<()> {
        self.cluster.kill_all()?;
        self.site.l1.stop().await;
        Ok(())
    }
}

impl Deref for World {
    type Target = TestCluster;

    fn deref(&self) -> &TestCluster {
        &self.cluster
    }
}

impl DerefMut for World {
    fn deref_mut(&mut self) -> &mut TestCluster {
        &mut self.cluster
    }
}
