//! A minimal L1 client that works with a rollup of any release. It reads only what signing needs, which is the rollup's identity,
//! its slot schedule and the L1 head.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use alloy::eips::BlockId;
use alloy::primitives::{Address, B256, U256, keccak256};
use alloy::providers::Provider;
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::tx::{PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};

use crate::block::{L1Block, excessive_lag_slots};
use crate::config::L1ClientConfig;
use crate::contract::IRollup;
use crate::endpoint::{EndpointHead, EndpointStatus, HeadTime};
use crate::endpoint_health::EndpointState;
use crate::error::L1Error;
use crate::follower::{HeadFollower, SlotTicker};
use crate::http::http_client;
use crate::pool::EndpointPool;
use crate::probe::{probe, probe_due};
use crate::reader::{ContractReader, name_call_error, to_u64};
use crate::registry::{self, RollupId};
use crate::release::{OtherRelease, later_release};

/// The age in hours of an endpoint's newest block from which the endpoint counts as still syncing. No chain that Aztec runs on
/// has ever halted for this long.
pub(crate) const SYNCED_WITHIN_HOURS: u64 = 6;
/// The name of the rollup contract's storage area for its state transition function (STF). The keccak256 hash of the name is the
/// area's first storage slot.
const STF_STORAGE: &str = "aztec.stf.storage";

/// A handle to L1 for a rollup of any release, which is cheap to clone. It makes only the rollup calls that official nodes of
/// both 4.1.2 and 6 make.
#[derive(Clone, Debug)]
pub struct RollupBasics {
    pub(crate) reader: ContractReader,
    pub(crate) http: reqwest::Client,
    pub(crate) config: Arc<L1ClientConfig>,
    pub(crate) follower: Arc<HeadFollower>,
    /// The rollup's verification key tree root and protocol contracts hash, which identify its circuits. The rollup has no
    /// getters for them, so they are read from the storage slots in which a 4.1.2 rollup keeps them.
    pub(crate) circuits: [B256; 2],
    rollup: RollupId,
    schedule: Schedule,
}

impl RollupBasics {
    /// Connects to L1 and finds the rollup. This is `bound` if the cluster is already bound to a rollup, and otherwise the rollup
    /// that the settings select.
    ///
    /// # Errors
    /// The same as for [`crate::L1::connect`], and [`L1Error::OtherRollup`] if the registry does not list `bound`.
    pub async fn connect(config: L1ClientConfig, bound: Option<RollupId>) -> Result<Self, L1Error> {
        Self::connect_to(config, bound, None).await
    }

    /// Connects like [`Self::connect`], but lets `named` select the rollup by its address. This is needed for a new rollup, which
    /// the registry does not list until it becomes canonical.
    ///
    /// # Errors
    /// The same as for [`Self::connect`].
    pub async fn connect_to(config: L1ClientConfig, bound: Option<RollupId>, named: Option<Address>) -> Result<Self, L1Error> {
        let (http, pool) = open_pool(&config)?;
        probe_due(&pool).await;
        let reader = ContractReader::new(pool.clone());
        require_synced(pool.best_head())?;
        let rollup = registry::find(&reader, &config, bound, named).await?;
        let found = read_schedule_and_circuits(&reader, rollup.address, config.ethereum_slot_duration).await?;
        Ok(Self::assemble(config, (http, reader), rollup, found))
    }

    /// Returns a handle for another rollup on the same chain. The two handles share the endpoints and their health.
    pub fn for_rollup(&self, address: Address, schedule: Schedule, circuits: [B256; 2]) -> Self {
        Self { rollup: RollupId { address, ..self.rollup }, schedule, circuits, ..self.clone() }
    }

    /// Reads the schedule and the circuits of the rollup at `address`. Returns `None` if there is no contract, or if the contract
    /// does not answer like a rollup.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn read_rollup(&self, address: Address) -> Result<Option<(Schedule, [B256; 2])>, L1Error> {
        match read_schedule_and_circuits(&self.reader, address, self.config.ethereum_slot_duration).await {
            // A call to an address without code succeeds, and returns no bytes.
            Err(error) if error.is_revert_or_missing_contract() || matches!(error, L1Error::Malformed { .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Creates a handle for a rollup whose schedule and circuits are already known, without waiting for L1.
    ///
    /// # Errors
    /// [`L1Error::Setup`] if no endpoint is configured.
    pub fn of_known_rollup(
        config: L1ClientConfig,
        rollup: RollupId,
        schedule: Schedule,
        circuits: [B256; 2],
    ) -> Result<Self, L1Error> {
        let (http, pool) = open_pool(&config)?;
        Ok(Self::assemble(config, (http, ContractReader::new(pool)), rollup, (schedule, circuits)))
    }

    fn assemble(
        config: L1ClientConfig,
        (http, reader): (reqwest::Client, ContractReader),
        rollup: RollupId,
        (schedule, circuits): (Schedule, [B256; 2]),
    ) -> Self {
        reader.pool.set_slot_duration(schedule.slot_duration);
        let follower = Arc::new(HeadFollower::start(reader.clone(), config.ethereum_slot_duration));
        Self { reader, http, config: Arc::new(config), follower, circuits, rollup, schedule }
    }

    /// Returns the rollup's verification key tree root and protocol contracts hash.
    pub const fn circuits(&self) -> [B256; 2] {
        self.circuits
    }

    pub const fn rollup(&self) -> RollupId {
        self.rollup
    }

    pub const fn schedule(&self) -> Schedule {
        self.schedule
    }

    /// Checks whether the rollup uses the circuits of 4.1.2, in which case [`crate::L1`] can read its checkpoints.
    pub fn is_readable(&self) -> bool {
        self.circuits == [VK_TREE_ROOT, PROTOCOL_CONTRACTS_HASH]
    }

    /// Requires that the rollup uses the circuits of 4.1.2. Call it before anything else is read, because the contracts of other
    /// releases have other functions.
    ///
    /// # Errors
    /// [`OtherRelease`], which names the rollup's release.
    pub fn require_readable(&self) -> Result<(), OtherRelease> {
        if self.is_readable() { Ok(()) } else { Err(OtherRelease { rollup: self.rollup, circuits: self.circuits }) }
    }

    /// Fetches the address of the network's current rollup from the registry.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn canonical_rollup(&self) -> Result<Address, L1Error> {
        registry::canonical(&self.reader, self.config.registry).await
    }

    /// Returns the canonical rollup at the L1 block `block`, provided that the registry lists one of the rollups `earlier` in that
    /// block. The canonical rollup is always the one that was listed last.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn canonical_after(&self, earlier: &[Address], block: B256) -> Result<Option<Address>, L1Error> {
        registry::canonical_after(&self.reader, self.config.registry, earlier, BlockId::hash(block)).await
    }

    /// Returns the family of official nodes that runs this rollup, or `None` if that is not known for certain.
    pub fn family(&self) -> Option<Family> {
        if self.is_readable() { Some(Family::V4) } else { later_release(self.rollup).map(|_| Family::V5) }
    }

    /// Returns the status of each endpoint, in the configured order.
    pub fn endpoints(&self) -> Vec<EndpointStatus> {
        self.reader.pool.status()
    }

    /// Returns the time of the newest block that each endpoint has last reported, in the configured order.
    pub fn head_times(&self) -> Vec<HeadTime> {
        let healths = self.reader.pool.endpoints().iter().map(|endpoint| endpoint.health.lock());
        healths.map(|health| HeadTime { timestamp: health.head_time(), is_down: health.state() != EndpointState::Up }).collect()
    }

    /// Stops sending requests other than probes to the endpoints at the positions `ahead`, and uses all other endpoints again.
    pub fn pass_over(&self, ahead: &[usize]) {
        for (position, endpoint) in self.reader.pool.endpoints().iter().enumerate() {
            endpoint.health.lock().is_ahead = ahead.contains(&position);
        }
    }

    /// Asks every endpoint for its newest block now, even an endpoint that has failed recently.
    pub async fn probe_all(&self) {
        let pool = &self.reader.pool;
        futures::future::join_all(pool.endpoints().iter().map(|endpoint| probe(pool, endpoint))).await;
    }

    pub fn follower(&self) -> &HeadFollower {
        &self.follower
    }

    /// Returns the followed head, if it is recent enough to show the rollup's state at the Unix time `now`.
    ///
    /// # Errors
    /// [`L1Error::Stalled`] if it is not, or another [`L1Error`] if L1 has never answered.
    pub async fn recent_head(&self, now: u64) -> Result<L1Block, L1Error> {
        let head = self.follower.head().await?;
        excessive_lag_slots(&self.schedule, head.timestamp, now).map_or(Ok(head), |slots| Err(L1Error::Stalled { slots }))
    }

    /// Returns a timer for the rollup's slots after the present one.
    pub fn slot_ticker(&self) -> SlotTicker {
        SlotTicker::new(self.follower.subscribe(), self.schedule)
    }

    /// Fetches the newest L1 block. A periodic task takes it from [`Self::follower`] instead.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn head(&self) -> Result<L1Block, L1Error> {
        self.reader.existing_block(BlockId::latest()).await
    }

    /// Fetches the newest finalized L1 block.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn finalized(&self) -> Result<L1Block, L1Error> {
        self.reader.existing_block(BlockId::finalized()).await
    }
}

fn open_pool(config: &L1ClientConfig) -> Result<(reqwest::Client, EndpointPool), L1Error> {
    if config.rpc_urls.is_empty() {
        return Err(L1Error::Setup { reason: "no L1 endpoint is configured (ETHEREUM_HOSTS)".to_owned() });
    }
    let http = http_client().map_err(|error| L1Error::Setup { reason: error.to_string() })?;
    let pool = EndpointPool::new(config.rpc_urls.clone(), http.clone(), config.request_timeout, config.expected_chain_id);
    Ok((http, pool))
}

async fn read_schedule_and_circuits(
    reader: &ContractReader,
    rollup: Address,
    ethereum_slot_duration: u64,
) -> Result<(Schedule, [B256; 2]), L1Error> {
    let (schedule, vk_tree_root, protocol_contracts_hash) = futures::try_join!(
        schedule(reader, rollup, ethereum_slot_duration),
        read_storage_word(reader, rollup, 3),
        read_storage_word(reader, rollup, 4),
    )?;
    Ok((schedule, [vk_tree_root, protocol_contracts_hash]))
}

pub(crate) async fn schedule(reader: &ContractReader, rollup: Address, ethereum_slot_duration: u64) -> Result<Schedule, L1Error> {
    let (genesis_time, slot, epoch) = futures::try_join!(
        reader.call("Rollup.getGenesisTime", rollup, IRollup::getGenesisTimeCall {}),
        reader.call("Rollup.getSlotDuration", rollup, IRollup::getSlotDurationCall {}),
        reader.call("Rollup.getEpochDuration", rollup, IRollup::getEpochDurationCall {}),
    )?;
    if slot.is_zero() || epoch.is_zero() {
        return Err(L1Error::Malformed { call: "Rollup", reason: "a slot or epoch of length 0".to_owned() });
    }
    Ok(Schedule {
        genesis_time: to_u64("Rollup.getGenesisTime", genesis_time)?,
        slot_duration: to_u64("Rollup.getSlotDuration", slot)?,
        epoch_duration: to_u64("Rollup.getEpochDuration", epoch)?,
        ethereum_slot_duration,
    })
}

/// Reads one word of the rollup contract's storage, at `offset` from the start of the area that `STF_STORAGE` names.
async fn read_storage_word(reader: &ContractReader, rollup: Address, offset: u64) -> Result<B256, L1Error> {
    let slot = U256::from_be_bytes(keccak256(STF_STORAGE).0).wrapping_add(U256::from(offset));
    name_call_error("eth_getStorageAt", reader.provider().get_storage_at(rollup, slot).await).map(B256::from)
}

/// Returns the age in whole hours of a block with this Unix timestamp, by this machine's clock.
pub(crate) fn age_hours(timestamp: u64) -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now.as_secs().saturating_sub(timestamp) / 3600
}

/// Fails if the best L1 head is hours old. An L1 node in its initial sync does not have the contracts yet, or has outdated
/// versions of them.
fn require_synced(head: Option<EndpointHead>) -> Result<(), L1Error> {
    match head.map(|head| (head.number, age_hours(head.timestamp))) {
        Some((head, age_hours)) if age_hours >= SYNCED_WITHIN_HOURS => Err(L1Error::StillSyncing { head, age_hours }),
        // No head means that no endpoint is up. The first real request will report the reason.
        Some(_) | None => Ok(()),
    }
}
