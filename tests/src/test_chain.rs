//! A development L1, which knows every cluster that a test prepares on it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy::primitives::{Address, B256, Bytes, U256, keccak256};
use alloy::sol_types::SolCall;
use anyhow::{Context, Result};
use ollin_chaos::OutletHistory;
use ollin_dev_l1::{DevAccount, DevL1, DevL1Info, FundedAccounts, NextRollup, Options, RollupProfile};
use parking_lot::Mutex;
use serde_json::json;

use crate::chain::{L1RollupReader, LandedCheckpoint};
use crate::clock::SlotClock;
use crate::drop_in::{TestRollup, TypedDataContracts};
use crate::failpoint::FailpointSetting;
use crate::l1_client::L1Client;
use crate::rpc::Rpc;
use crate::wait::{WaitTimeout, until, until_counted};

alloy::sol! {
    function getProposerAt(uint256 timestamp) external returns (address);
}

/// The timeout for any step of a test. An idle machine needs only seconds for each.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(180);

/// A development L1 and a working directory.
#[derive(Debug)]
pub struct TestChain {
    pub l1: DevL1,
    /// The client under L1, if that is not the anvil which the development L1 starts itself.
    pub client: Option<L1Client>,
    pub clock: SlotClock,
    pub chain: L1RollupReader,
    pub rollup: TypedDataContracts,
    /// The directory that holds all of the scenario's files.
    pub directory: PathBuf,
    /// The setting for the replicas of all clusters that are prepared on this L1.
    pub failpoints: FailpointSetting,
    /// The directory of each cluster. The oracles read their records, even after the clusters are gone.
    clusters: Mutex<Vec<PathBuf>>,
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
        let chain = L1RollupReader::new(l1.info(), clock)?;
        Ok(Self {
            l1,
            client: None,
            clock,
            chain,
            rollup,
            directory: directory.to_owned(),
            failpoints: FailpointSetting::Off,
            clusters: Mutex::default(),
        })
    }

    /// Starts a development L1 on the client that [`L1Client::provide`] returns. It has no seed.
    ///
    /// # Errors
    /// When the client or L1 fails to start.
    pub async fn start_on_client(options: Options, directory: &Path) -> Result<Self> {
        let client = L1Client::provide(directory).await?;
        let site = Self::start_with(Options { client: Some(client.url.clone()), seed: None, ..options }, directory).await?;
        Ok(Self { client: Some(client), ..site })
    }

    pub(crate) fn register_cluster(&self, directory: &Path) {
        self.clusters.lock().push(directory.to_owned());
    }

    /// Returns the directory of every cluster that was prepared on this L1.
    pub fn clusters(&self) -> Vec<PathBuf> {
        self.clusters.lock().clone()
    }

    /// Reads the outlet records of all clusters into one history.
    ///
    /// # Errors
    /// When a file cannot be read or contains a malformed line.
    pub fn outlets(&self) -> Result<OutletHistory> {
        read_outlets(&self.clusters())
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

    /// Makes Ollin treat the first rollup as one of a later release, by changing its verification key tree root.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn imitate_later_release(&self) -> Result<()> {
        let position = U256::from_be_bytes(keccak256("aztec.stf.storage").0) + U256::from(3);
        self.rpc()?
            .call::<bool>("anvil_setStorageAt", json!([self.rollup.address, position, B256::repeat_byte(7)]))
            .await
            .map(drop)
    }

    /// Returns the validator that proposes `slot` on the first rollup.
    ///
    /// # Errors
    /// When L1 does not answer, or the slot's committee is not known yet.
    pub async fn proposer(&self, slot: u64) -> Result<&DevAccount> {
        let call = Bytes::from(getProposerAtCall { timestamp: U256::from(self.clock.slot_start(slot)) }.abi_encode());
        let word = self.rpc()?.call("eth_call", json!([{"to": self.rollup.address, "data": call}, "latest"])).await?;
        self.l1_info().validators.iter().find(|key| key.address == Address::from_word(word)).context("the proposer's key")
    }

    /// Polls `look` like [`until`], but counts towards `max_wait` only the slots that one of `proposers` proposes. A slot whose
    /// proposer cannot be read counts too.
    ///
    /// # Errors
    /// When that time has passed.
    pub async fn until_in_slots_of<T, Fut: Future<Output = Option<T>>>(
        &self,
        proposers: &[Address],
        what: &str,
        max_wait: Duration,
        look: impl FnMut() -> Fut,
    ) -> Result<T, WaitTimeout> {
        let judged = Cell::new(None);
        let counts = || async {
            let slot = self.clock.slot_now();
            if let Some((_, counts)) = judged.get().filter(|(known, _)| *known == slot) {
                return counts;
            }
            let Ok(proposer) = self.proposer(slot).await else { return true };
            let counts = proposers.contains(&proposer.address);
            judged.set(Some((slot, counts)));
            counts
        };
        until_counted(what, max_wait, counts, look).await
    }

    /// Returns a client for L1 itself, with a long timeout.
    pub(crate) fn rpc(&self) -> Result<Rpc> {
        Ok(Rpc::new(self.l1_info().rpc_url.as_str())?.with_long_timeout())
    }

    /// Returns all checkpoints on L1, keyed by slot.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn landed(&self) -> Result<BTreeMap<u64, LandedCheckpoint>> {
        Ok(until("L1's checkpoints", STEP_TIMEOUT, || async { self.chain.landed().await.ok() }).await?)
    }

    /// Waits until L1 has a checkpoint for `slot` or a later slot, and returns the first. Later slots count because official
    /// nodes miss slots on a busy machine.
    ///
    /// # Errors
    /// When no such checkpoint is published within [`STEP_TIMEOUT`].
    pub async fn wait_for_checkpoint(&self, slot: u64) -> Result<LandedCheckpoint> {
        self.wait_for_slot(slot).await?;
        // Read the checkpoints only once for each L1 block, to leave the CPU to the nodes under test.
        let seen = Cell::new(0);
        let look = || async {
            self.chain.head_number().await.ok().filter(|head| seen.replace(*head) != *head)?;
            self.chain.landed().await.ok()?.split_off(&slot).into_values().next()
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

/// Returns the outlet records of the cluster in `directory`. Its replicas share one, or each has one in its own directory.
pub(crate) fn outlet_paths(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut directories: Vec<PathBuf> = directory.read_dir()?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    directories.push(directory.to_owned());
    directories.sort();
    Ok(directories.iter().map(|directory| directory.join("outlets.jsonl")).filter(|path| path.is_file()).collect())
}

/// Reads the outlet records of the clusters in these directories into one history.
pub(crate) fn read_outlets<'a>(clusters: impl IntoIterator<Item = &'a PathBuf>) -> Result<OutletHistory> {
    let mut history = OutletHistory::default();
    for directory in clusters {
        for path in outlet_paths(directory)? {
            history.add_record(&path.display().to_string(), &std::fs::read(&path)?)?;
        }
    }
    Ok(history)
}
