//! L1 and a rollup of any release, as far as signing needs them: which rollup it is, when its slots begin, and L1's head.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use alloy::eips::BlockId;
use alloy::primitives::{Address, B256, U256, address, keccak256};
use alloy::providers::Provider;
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::tx::{PROTOCOL_CONTRACTS_HASH, VK_TREE_ROOT};

use crate::config::L1Config;
use crate::contract::IRollup;
use crate::endpoint::{EndpointHead, EndpointStatus};
use crate::error::L1Error;
use crate::http::http_client;
use crate::pool::Pool;
use crate::probe::{Prober, probe_due};
use crate::reader::{L1Block, Reader, answer, small};
use crate::registry::{self, RollupId};

/// How old the newest block of an L1 that is in sync may be: no chain that Aztec runs on ever stood still for so long.
pub(crate) const SYNCED_WITHIN_HOURS: u64 = 6;
/// Name whose hash is the first storage slot of the rollup's state-transition data.
const STF_STORAGE: &str = "aztec.stf.storage";
/// The rollups of 5.x and of 6.0.0, each on mainnet and on testnet. Source: aztec-labs-eng/aztec-node, `networks.md` of those releases.
const OF_5_AND_6: [RollupId; 4] = [
    RollupId { chain_id: 1, address: address!("0x91fF8bbD8Ebb07893010D50A48A1609e5EBd8E34") },
    RollupId { chain_id: 11_155_111, address: address!("0xD73A91bdcF6891C7642F3e460036e1ef2CC23178") },
    RollupId { chain_id: 1, address: address!("0xE37A2663Cc9c119BA41572C40fAb0bbb23a5402f") },
    RollupId { chain_id: 11_155_111, address: address!("0x1f435a7F2dA358caF887A470FAeEE7d5D5f4eFBA") },
];

/// Handle to L1 that asks the rollup only what the official nodes of 4.1.2 and of 6 both ask. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Outline {
    pub(crate) reader: Reader,
    pub(crate) http: reqwest::Client,
    pub(crate) config: Arc<L1Config>,
    pub(crate) prober: Arc<Prober>,
    /// The words in which a rollup of 4.1.2 stores its vk tree root and its protocol contracts hash. It has no getters for them.
    pub(crate) circuits: [B256; 2],
    rollup: RollupId,
    schedule: Schedule,
}

impl Outline {
    /// Reaches L1 and finds the rollup: the `bound` one, or else the one that the settings name.
    ///
    /// # Errors
    /// As [`crate::L1::connect`], and [`L1Error::OtherRollup`].
    pub async fn connect(config: L1Config, bound: Option<RollupId>) -> Result<Self, L1Error> {
        Self::connect_to(config, bound, None).await
    }

    /// The same, where a rollup may be `named` by its address: the registry lists none before it makes it canonical.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub async fn connect_to(config: L1Config, bound: Option<RollupId>, named: Option<Address>) -> Result<Self, L1Error> {
        if config.rpc_urls.is_empty() {
            return Err(L1Error::Setup { reason: "no L1 endpoint is configured (ETHEREUM_HOSTS)".to_owned() });
        }
        let http = http_client().map_err(|error| L1Error::Setup { reason: error.to_string() })?;
        let pool = Pool::new(config.rpc_urls.clone(), http.clone(), config.request_timeout, config.expected_chain_id);
        probe_due(&pool).await;
        let reader = Reader::new(pool.clone());
        require_synced(pool.best_head())?;
        let rollup = registry::find(&reader, &config, bound, named).await?;
        let (schedule, vk_tree_root, protocol_contracts_hash) = futures::try_join!(
            schedule(&reader, rollup.address, config.ethereum_slot_duration),
            stored(&reader, rollup.address, 3),
            stored(&reader, rollup.address, 4),
        )?;
        pool.set_slot_duration(schedule.slot_duration);
        let prober = Arc::new(Prober::start(pool, Duration::from_secs(config.ethereum_slot_duration.clamp(1, 12))));
        let circuits = [vk_tree_root, protocol_contracts_hash];
        Ok(Self { reader, http, config: Arc::new(config), prober, circuits, rollup, schedule })
    }

    /// Which rollup it is.
    pub const fn rollup(&self) -> RollupId {
        self.rollup
    }

    /// The rollup's slots.
    pub const fn schedule(&self) -> Schedule {
        self.schedule
    }

    /// Whether the rollup has the circuits of 4.1.2, so that [`crate::L1`] can read its checkpoints.
    pub fn is_readable(&self) -> bool {
        self.circuits == [VK_TREE_ROOT, PROTOCOL_CONTRACTS_HASH]
    }

    /// The family of the official nodes that serve the rollup, where that is known for sure.
    pub fn family(&self) -> Option<Family> {
        if self.is_readable() { Some(Family::V4) } else { OF_5_AND_6.contains(&self.rollup).then_some(Family::V5) }
    }

    /// Status of each endpoint, in the configured order.
    pub fn endpoints(&self) -> Vec<EndpointStatus> {
        self.reader.pool.status()
    }

    /// The newest block.
    ///
    /// # Errors
    /// [`L1Error`].
    pub async fn head(&self) -> Result<L1Block, L1Error> {
        self.existing(BlockId::latest()).await
    }

    /// The newest block that is final.
    ///
    /// # Errors
    /// [`L1Error`].
    pub async fn finalized(&self) -> Result<L1Block, L1Error> {
        self.existing(BlockId::finalized()).await
    }

    async fn existing(&self, id: BlockId) -> Result<L1Block, L1Error> {
        let block = self.reader.block(id).await?;
        block.ok_or_else(|| L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no {id} block") })
    }
}

async fn schedule(reader: &Reader, rollup: Address, ethereum_slot_duration: u64) -> Result<Schedule, L1Error> {
    let (genesis_time, slot, epoch) = futures::try_join!(
        reader.call("Rollup.getGenesisTime", rollup, IRollup::getGenesisTimeCall {}),
        reader.call("Rollup.getSlotDuration", rollup, IRollup::getSlotDurationCall {}),
        reader.call("Rollup.getEpochDuration", rollup, IRollup::getEpochDurationCall {}),
    )?;
    if slot.is_zero() || epoch.is_zero() {
        return Err(L1Error::Malformed { call: "Rollup", reason: "a slot or epoch of length 0".to_owned() });
    }
    Ok(Schedule {
        genesis_time: small("Rollup.getGenesisTime", genesis_time)?,
        slot_duration: small("Rollup.getSlotDuration", slot)?,
        epoch_duration: small("Rollup.getEpochDuration", epoch)?,
        ethereum_slot_duration,
    })
}

/// A word of the rollup's state-transition storage.
async fn stored(reader: &Reader, rollup: Address, offset: u64) -> Result<B256, L1Error> {
    let slot = U256::from_be_bytes(keccak256(STF_STORAGE).0).wrapping_add(U256::from(offset));
    answer("eth_getStorageAt", reader.provider().get_storage_at(rollup, slot).await).map(B256::from)
}

/// How old a block of that second is by this machine's clock.
pub(crate) fn age_hours(timestamp: u64) -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now.as_secs().saturating_sub(timestamp) / 3600
}

/// An L1 node that syncs from nothing has no contracts yet, or older ones.
fn require_synced(head: Option<EndpointHead>) -> Result<(), L1Error> {
    match head.map(|head| (head.number, age_hours(head.timestamp))) {
        Some((head, age_hours)) if age_hours >= SYNCED_WITHIN_HOURS => Err(L1Error::StillSyncing { head, age_hours }),
        // Without a head no endpoint is up: the first question says why.
        Some(_) | None => Ok(()),
    }
}
