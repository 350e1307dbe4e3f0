//! Starts and stops the development L1 as a whole: anvil or the relay to a running client, the blob server and the simulated
//! prover.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alloy::primitives::{Address, U256};
use serde::{Deserialize, Serialize, Serializer};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use url::Url;

use crate::account::DevAccount;
use crate::anvil::{Anvil, AnvilStartTime, CHAIN_ID};
use crate::blob_file;
use crate::blob_folder::BlobFolder;
use crate::blob_server::BlobServer;
use crate::clock::{self, poll_until};
use crate::contracts::IRollup;
use crate::control::Mining;
use crate::deployment::{Deployment, Project};
use crate::error::DevL1Error;
use crate::ethereum_pace;
use crate::listener::Listener;
use crate::packages::Packages;
use crate::parameters::ETHEREUM_SLOT_DURATION_S;
use crate::profile::{FundedAccounts, RollupProfile};
use crate::prover::ProvingTask;
use crate::relay::Relay;
use crate::rpc::ClientRpc;
use crate::running_client::RunningClient;
use crate::seed;
use crate::state_cache;
use crate::warm_up;

/// The indices, in anvil's test mnemonic, of the accounts that are offered as publishers. They are funded and are not validators.
pub(crate) const PUBLISHERS: std::ops::Range<u32> = 10..14;
/// The longest wait on anvil for the current epoch to have a committee. The deployment is backdated, so only a broken one reaches it.
const COMMITTEE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of epochs after which a new rollup has a committee, with one to spare.
const EPOCHS_TO_COMMITTEE: u64 = 3;
/// The time to wait for anvil's exit status after a background task fails. If anvil died, the task may fail just before the exit
/// is detected.
const EXIT_STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The switch for the simulated prover, which advances the rollup's proven tip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prover {
    /// Nothing is ever proven.
    Off,
    /// The checkpoints of finished epochs are marked as proven, without real proofs.
    On,
}

/// The settings for starting a development L1.
#[derive(Clone, Debug)]
pub struct Options {
    pub profile: RollupProfile,
    /// The L2 accounts that own fee juice at genesis.
    pub funded: FundedAccounts,
    /// The URL of a development client that runs already and mines a block each second, or `None` to start an anvil. On such a
    /// client there is no prover, no seed and no other chain id, and the controls of [`DevL1`] do not work.
    pub client: Option<Url>,
    /// The chain id that anvil reports. A public chain's id makes replicas apply their rules for public chains.
    pub chain_id: u64,
    /// The address on which the L1 RPC and the blob server listen. It is either loopback or the wildcard address.
    pub listen: IpAddr,
    /// The port of the L1 RPC. 0 selects any free port.
    pub port: u16,
    /// The port of the blob server. 0 selects any free port.
    pub blob_port: u16,
    pub prover: Prover,
    /// The cache directory. It defaults to `OLLIN_CACHE`, or else `~/.cache/ollin`.
    pub cache: Option<PathBuf>,
    /// The seed that decides the committees, the proposers and the offsets of further rollups. The chain then always begins in the
    /// same slot. The profile `real` keeps its changing randao, because its duties must be as hard to foresee as on a network.
    pub seed: Option<u64>,
}

impl Options {
    /// Returns options that use free loopback ports, no prover, no seed and the default cache directory.
    pub fn new(profile: RollupProfile) -> Self {
        Self {
            profile,
            funded: FundedAccounts::Nobody,
            client: None,
            chain_id: CHAIN_ID,
            listen: Ipv4Addr::LOCALHOST.into(),
            port: 0,
            blob_port: 0,
            prover: Prover::Off,
            cache: None,
            seed: None,
        }
    }
}

/// The URLs, contract addresses, timing and keys that a replica, peer or test needs to use a running development L1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DevL1Info {
    pub profile: RollupProfile,
    /// The L2 accounts that own fee juice at genesis.
    pub funded: FundedAccounts,
    /// The URL of the L1 RPC, for the `ETHEREUM_HOSTS` setting.
    #[serde(serialize_with = "without_final_slash")]
    pub rpc_url: Url,
    /// The URL of the blob server, for the `BLOB_FILE_STORE_URLS` setting.
    #[serde(serialize_with = "without_final_slash")]
    pub blob_url: Url,
    /// The L1 chain id, for the `L1_CHAIN_ID` setting.
    pub chain_id: u64,
    /// The address of the registry contract, for the `REGISTRY_CONTRACT_ADDRESS` setting.
    pub registry: Address,
    pub rollup: Address,
    pub inbox: Address,
    /// The rollup's version, for the `ROLLUP_VERSION` setting.
    pub rollup_version: u64,
    /// Unix time at which slot 0 began.
    pub genesis_time: u64,
    /// The duration of a slot, in seconds.
    pub slot_duration: u64,
    /// The number of slots in an epoch.
    pub epoch_duration: u64,
    /// The time between L1 blocks in seconds, for the `ETHEREUM_SLOT_DURATION` setting.
    pub ethereum_slot_duration: u64,
    pub committee_size: u32,
    /// The registered validators. Except in the profile `real`, each has ETH and can act as its own publisher.
    pub validators: Vec<DevAccount>,
    /// Funded accounts that are not validators, for use as publishers.
    pub publisher_keys: Vec<DevAccount>,
    /// The process id of anvil, or `None` on a running client.
    pub pid_anvil: Option<u32>,
}

/// Serializes a URL without its trailing slash, so that scripts can append a path to it.
fn without_final_slash<S: Serializer>(url: &Url, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(url.as_str().trim_end_matches('/'))
}

/// A running development L1. Dropping it stops anvil and all background tasks. [`DevL1::stop`] also waits for them to exit.
#[derive(Debug)]
pub struct DevL1 {
    /// The anvil that this value has started, or `None` on a running client.
    anvil: Option<Anvil>,
    rpc: ClientRpc,
    description: DevL1Info,
    cache: PathBuf,
    /// The seed for the next further rollup. Each rollup gets the number after that of the one before.
    next_seed: Option<AtomicU64>,
    /// The mining state. It is shared with the simulated prover, which must not resume mining while a test has paused it.
    mining: Arc<Mutex<Mining>>,
    /// The background tasks, such as the blob server. A task returns only if it fails.
    tasks: JoinSet<DevL1Error>,
}

/// Installs the packages and deploys the contracts of `profile`, unless they are already in the default cache. A later [`start`]
/// then needs no network access.
///
/// # Errors
/// A [`DevL1Error`] if the installation or the deployment fails.
pub async fn prepare(profile: RollupProfile) -> Result<(), DevL1Error> {
    let cache = state_cache::directory(None)?;
    let packages = Packages::install(&cache).await?;
    state_cache::load_or_deploy(&packages, profile, FundedAccounts::Nobody, &cache).await.map(|_| ())
}

/// Installs the packages unless they are in the default cache, and returns the path of anvil.
///
/// # Errors
/// A [`DevL1Error`] if the installation fails.
pub async fn anvil_program() -> Result<PathBuf, DevL1Error> {
    Ok(Packages::install(&state_cache::directory(None)?).await?.anvil())
}

/// Starts a development L1, deploying the contracts first if no cached deployment matches. Returns once blocks are being
/// mined, the head's timestamp matches the wall clock, and the current epoch has a committee.
///
/// # Errors
/// Any [`DevL1Error`]. After an error, nothing is left running.
pub async fn start(options: Options) -> Result<DevL1, DevL1Error> {
    let cache = state_cache::directory(options.cache.as_deref())?;
    let blobs = Listener::bind(SocketAddr::new(options.listen, options.blob_port), "the blob server").await?;
    match &options.client {
        Some(client) => start_on_client(client, &options, cache, blobs).await,
        None => start_on_anvil(&options, cache, blobs).await,
    }
}

async fn start_on_client(client: &Url, options: &Options, cache: PathBuf, blobs: Listener) -> Result<DevL1, DevL1Error> {
    let relay = Listener::bind(SocketAddr::new(options.listen, options.port), "the L1 RPC").await?;
    let client = RunningClient::check(client, options).await?;
    let project = Project::copy(&Packages::install(&cache).await?, &cache.join("dev-l1")).await?;
    let (deployment, ()) = tokio::try_join!(client.deploy(&project, options), blob_file::warm_up())?;
    let access = L1Access { rpc_url: relay.url(), blob_url: blobs.url(), chain_id: client.chain_id, pid_anvil: None };
    let description = describe(options, access, &client.rpc, &deployment).await?;
    let wait_s = EPOCHS_TO_COMMITTEE * description.epoch_duration * description.slot_duration;
    tracing::info!("waiting for the first committee (up to {wait_s} s)");
    wait_for_committee(&client.rpc, &description, Duration::from_secs(wait_s)).await?;

    let folder = Arc::new(BlobFolder::create()?);
    let mut tasks = JoinSet::new();
    tasks.spawn(Relay::new(client.url, Arc::clone(&folder))?.serve(relay));
    tasks.spawn(BlobServer { folder, anvil: None }.serve(blobs));
    let mining = Arc::new(Mutex::new(Mining::Running));
    Ok(DevL1 { anvil: None, rpc: client.rpc, description, cache, next_seed: None, mining, tasks })
}

async fn start_on_anvil(options: &Options, cache: PathBuf, blobs: Listener) -> Result<DevL1, DevL1Error> {
    let packages = Packages::install(&cache).await?;
    let deployed = state_cache::load_or_deploy(&packages, options.profile, options.funded, &cache).await?;

    let anvil = Anvil::start(&packages.anvil(), SocketAddr::new(options.listen, options.port), AnvilStartTime::Now).await?;
    let rpc = anvil.rpc().clone();
    rpc.request::<_, bool>("anvil_loadState", (deployed.state,)).await?;
    rpc.request::<_, ()>("anvil_setChainId", (options.chain_id,)).await?;
    let is_paced = options.profile == RollupProfile::Real;
    if is_paced {
        ethereum_pace::start(&rpc, deployed.deployment.rollup_address, options.profile).await?;
    } else {
        if let Some(seed) = options.seed {
            seed::fix_first_rollup(&rpc, deployed.deployment.rollup_address, options.profile, seed).await?;
        }
        clock::start(&rpc, ETHEREUM_SLOT_DURATION_S).await?;
        clock::wait_until_aligned(&rpc).await?;
    }
    tokio::try_join!(warm_up::send_first_blob(&rpc, options.chain_id), blob_file::warm_up())?;
    if !is_paced {
        // The first blob holds anvil up, which moves all later blocks to another moment of their second.
        clock::start(&rpc, ETHEREUM_SLOT_DURATION_S).await?;
        clock::wait_until_aligned(&rpc).await?;
    }
    let access =
        L1Access { rpc_url: anvil.url(), blob_url: blobs.url(), chain_id: options.chain_id, pid_anvil: Some(anvil.pid()) };
    let description = describe(options, access, &rpc, &deployed.deployment).await?;
    wait_for_committee(&rpc, &description, COMMITTEE_TIMEOUT).await?;

    let mining = Arc::new(Mutex::new(Mining::Running));
    let mut tasks = JoinSet::new();
    tasks.spawn(BlobServer { folder: Arc::new(BlobFolder::create()?), anvil: Some(rpc.clone()) }.serve(blobs));
    if is_paced {
        let DevL1Info { genesis_time, ethereum_slot_duration, .. } = description;
        tasks.spawn(ethereum_pace::run(rpc.clone(), genesis_time, ethereum_slot_duration, Arc::clone(&mining)));
    }
    if options.prover == Prover::On {
        tasks.spawn(ProvingTask { rpc: rpc.clone(), rollup: description.rollup, mining: Arc::clone(&mining), is_paced }.run());
    }
    Ok(DevL1 { anvil: Some(anvil), rpc, description, cache, next_seed: options.seed.map(AtomicU64::new), mining, tasks })
}

impl DevL1 {
    pub fn info(&self) -> &DevL1Info {
        &self.description
    }

    /// Waits until anvil or a background task stops unexpectedly, and returns the cause. A running client may stop and start again.
    pub async fn wait_for_failure(&mut self) -> DevL1Error {
        let anvil_exit = async || match &self.anvil {
            Some(anvil) => anvil.wait_for_exit().await,
            None => std::future::pending().await,
        };
        tokio::select! {
            error = anvil_exit() => error,
            Some(ended) = self.tasks.join_next() => match tokio::time::timeout(EXIT_STATUS_TIMEOUT, anvil_exit()).await {
                Ok(died) => died,
                Err(_) => ended.unwrap_or_else(|panic| DevL1Error::Spawn { program: "a task".to_owned(), source: panic.into() }),
            },
        }
    }

    /// Stops anvil and the background tasks, and waits until they have exited. A running client goes on.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
        if let Some(anvil) = self.anvil {
            anvil.stop().await;
        }
    }

    pub(crate) fn rpc(&self) -> &ClientRpc {
        &self.rpc
    }

    pub(crate) fn cache(&self) -> &Path {
        &self.cache
    }

    /// Returns the seed for a further rollup, or `None` if this L1 has no seed.
    pub(crate) fn take_seed(&self) -> Option<u64> {
        self.next_seed.as_ref().map(|seed| seed.fetch_add(1, Ordering::Relaxed))
    }

    pub(crate) fn mining(&self) -> &Mutex<Mining> {
        &self.mining
    }
}

/// The parts of a [`DevL1Info`] that depend on the kind of client.
struct L1Access<'a> {
    rpc_url: &'a Url,
    blob_url: &'a Url,
    chain_id: u64,
    pid_anvil: Option<u32>,
}

async fn describe(
    &Options { profile, funded, .. }: &Options,
    access: L1Access<'_>,
    rpc: &ClientRpc,
    deployment: &Deployment,
) -> Result<DevL1Info, DevL1Error> {
    let rollup = IRollup::new(deployment.rollup_address, rpc.provider());
    let genesis = rollup.getGenesisTime().call().await;
    let slot = rollup.getSlotDuration().call().await;
    let epoch = rollup.getEpochDuration().call().await;
    Ok(DevL1Info {
        profile,
        funded,
        rpc_url: access.rpc_url.clone(),
        blob_url: access.blob_url.clone(),
        chain_id: access.chain_id,
        registry: deployment.registry_address,
        rollup: deployment.rollup_address,
        inbox: deployment.inbox_address,
        rollup_version: deployment.rollup_version,
        genesis_time: saturate_to_u64("getGenesisTime", genesis)?,
        slot_duration: saturate_to_u64("getSlotDuration", slot)?,
        epoch_duration: saturate_to_u64("getEpochDuration", epoch)?,
        ethereum_slot_duration: profile.ethereum_slot_duration_s(),
        committee_size: profile.committee_size(),
        validators: profile.validators()?,
        publisher_keys: DevAccount::range(PUBLISHERS)?,
        pid_anvil: access.pid_anvil,
    })
}

/// Converts the result of a contract call to `u64`, saturating on overflow. It is used for times and slot counts, which always
/// fit in a correct deployment.
pub(crate) fn saturate_to_u64(call: &'static str, answer: Result<U256, alloy::contract::Error>) -> Result<u64, DevL1Error> {
    answer.map(|number| number.saturating_to()).map_err(|source| DevL1Error::Contract { call, source: Box::new(source) })
}

async fn wait_for_committee(rpc: &ClientRpc, description: &DevL1Info, limit: Duration) -> Result<(), DevL1Error> {
    let rollup = IRollup::new(description.rollup, rpc.provider());
    poll_until(limit, "a committee of the current epoch", || async {
        let head = rpc.head().await?;
        // The call reverts while there is no committee yet, so an error counts as an empty committee.
        let committee = rollup.getCommitteeAt(U256::from(head.timestamp)).call().await.unwrap_or_default();
        Ok((u32::try_from(committee.len()) == Ok(description.committee_size)).then_some(()))
    })
    .await
}
