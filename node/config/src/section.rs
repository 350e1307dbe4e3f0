//! The sections of [`crate::NodeConfig`], each with the rules between its own settings.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy_primitives::Address;
use anyhow::Context;
use ollin_consensus::Timers;
use ollin_l1::BeaconEndpoint;
use ollin_lead::TimerProfile;
use ollin_mempool::{MAX_PENDING, PoolConfig, ValidatorLimits};
use ollin_protocol::chain::MAX_BLOCKS_PER_CHECKPOINT;
use ollin_protocol::genesis::GenesisSettings;
use ollin_protocol::schedule::{Schedule, Timetable};
use ollin_protocol::units::ReplicaId;
use ollin_publisher::fees::FeeCaps;
use ollin_rpc::{AdminKeySource, KeyHash, Limits};
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use crate::fault::Expected;
use crate::reader::Reader;
use crate::request::Modules;
use crate::{log_filter, network, parse};

/// The development chain's id, on which L1 inclusion takes no more than a second.
const DEVELOPMENT_CHAIN_ID: u64 = 31337;
/// An election timeout shorter than this many heartbeats makes elections out of jitter.
const HEARTBEATS_PER_ELECTION_MIN: u32 = 3;
/// Slots, epochs and time-outs above a day are typing errors.
const DAY_S: u64 = 86_400;

/// On an L1 with blocks of a second one or two may pass an attempt by that is on its way.
const SHORTEST_STALL: Duration = Duration::from_secs(3);

/// What is logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// Directives for `EnvFilter`.
    pub directives: String,
    /// One JSON object a line.
    pub json: bool,
}

impl LogConfig {
    pub(crate) fn read(reader: &mut Reader<'_>, notes: &mut Vec<String>) -> Option<Self> {
        let filter = reader.required("log.level", log_filter::parse);
        let json = reader.required("log.json", parse::switch);
        let filter = filter?;
        let unknown = filter.unknown_modules.iter();
        notes.extend(unknown.map(|module| format!("LOG_LEVEL names {module}, which no part of this version bears")));
        Some(Self { directives: filter.directives, json: json? })
    }
}

/// HTTP ports.
#[derive(Clone, Debug)]
pub struct RpcConfig {
    /// Public port.
    pub public: SocketAddr,
    /// Admin port.
    pub admin: SocketAddr,
    /// Where the admin key comes from.
    pub admin_key: AdminKeySource,
    /// Bounds on requests.
    pub limits: Limits,
}

impl RpcConfig {
    pub(crate) fn read(reader: &mut Reader<'_>, data_directory: Option<&Path>) -> Option<Self> {
        let ip = reader.required("rpc.listen_address", parse::ip);
        let port = reader.required("rpc.port", parse::port);
        let admin_port = reader.required("rpc.admin_port", parse::port);
        if port.is_some() && port == admin_port {
            reader.refuse("rpc.admin_port", Expected::rule("another port than rpc.port"));
        }
        let batch_size = reader.required("rpc.max_batch_size", parse::number(1, 10_000));
        let body_bytes = reader.required("rpc.max_body_size", parse::byte_size);
        let hash = reader.optional("rpc.admin_api_key_hash", |text| {
            KeyHash::from_hex(text).ok_or_else(|| Expected::rule("64 lower-case hex digits, the SHA-256 of the key"))
        });
        let disabled = reader.required("rpc.disable_admin_api_key", parse::switch);
        let reset = reader.required("rpc.reset_admin_api_key", parse::switch);
        let admin_key = match (disabled?, hash) {
            (true, _) => AdminKeySource::Disabled,
            (false, Some(hash)) => AdminKeySource::Given(hash),
            (false, None) => AdminKeySource::Stored { data_directory: data_directory?.to_owned(), reset: reset? },
        };
        let limits = Limits {
            batch_size: usize::try_from(batch_size?).unwrap_or(usize::MAX),
            body_bytes: body_bytes?,
            ..Limits::default()
        };
        Some(Self { public: SocketAddr::new(ip?, port?), admin: SocketAddr::new(ip?, admin_port?), admin_key, limits })
    }
}

/// L1 endpoints and contracts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct L1Config {
    /// Execution endpoints, in order of use.
    pub rpc_urls: Vec<Url>,
    /// Execution endpoints that are asked only for traces.
    pub trace_urls: Vec<Url>,
    /// Consensus endpoints, in order of use.
    pub consensus_urls: Vec<BeaconEndpoint>,
    /// Blob stores, in order of use.
    pub blob_file_store_urls: Vec<Url>,
    /// Time one endpoint has to answer.
    pub request_timeout: Duration,
    /// Chain id that every endpoint must have.
    pub chain_id: u64,
    /// The registry, from which all contracts are found.
    pub registry: Address,
    /// The rollup's version; `None` follows the registry.
    pub rollup_version: Option<u64>,
    /// On a replica that only signs: the rollup itself, in place of a version.
    pub rollup_address: Option<Address>,
    /// Seconds between L1 blocks.
    pub slot_duration_s: u64,
    /// Who was funded when the rollup was deployed.
    pub genesis: GenesisSettings,
}

impl L1Config {
    /// The same, as the client of L1 takes it.
    pub fn client(&self) -> ollin_l1::L1Config {
        ollin_l1::L1Config {
            rpc_urls: self.rpc_urls.clone(),
            trace_urls: self.trace_urls.clone(),
            consensus_urls: self.consensus_urls.clone(),
            blob_file_store_urls: self.blob_file_store_urls.clone(),
            registry: self.registry,
            rollup_version: self.rollup_version,
            expected_chain_id: Some(self.chain_id),
            ethereum_slot_duration: self.slot_duration_s,
            request_timeout: self.request_timeout,
        }
    }

    /// Whether any of the settings is there that have no default.
    pub(crate) fn is_set(reader: &Reader<'_>) -> bool {
        ["l1.rpc_urls", "l1.consensus_urls", "l1.blob_file_store_urls", "l1.registry_address"]
            .iter()
            .any(|key| reader.is_set(key))
    }

    pub(crate) fn read(reader: &mut Reader<'_>, modules: Modules) -> Option<Self> {
        let rpc_urls = reader.required("l1.rpc_urls", parse::urls);
        let trace_urls = reader.optional("l1.trace_urls", parse::urls).unwrap_or_default();
        let consensus_urls = beacon_endpoints(reader);
        let blob_file_store_urls = reader.optional("l1.blob_file_store_urls", parse::urls);
        if modules.sequencer && !reader.is_set("l1.consensus_urls") && !reader.is_set("l1.blob_file_store_urls") {
            let remedy = "set L1_CONSENSUS_HOST_URLS or BLOB_FILE_STORE_URLS, checkpoints cannot be read without their blobs";
            reader.refuse("l1.consensus_urls", Expected::rule("at least one source of blobs").remedy(remedy));
        }
        let request_timeout = reader.required("l1.request_timeout_ms", parse::milliseconds(100, 60_000));
        let chain_id = reader.required("l1.chain_id", parse::number(1, u64::MAX));
        network::check(reader, modules, chain_id);
        let registry = reader.required("l1.registry_address", parse::address);
        let rollup_version = reader.required("l1.rollup_version", parse::rollup_version);
        let rollup_address = if modules.sequencer { None } else { reader.optional("l1.rollup_address", parse::address) };
        if rollup_address.is_some() && rollup_version.flatten().is_some() {
            let remedy = "ROLLUP_CONTRACT_ADDRESS names the rollup already, unset one of the two";
            reader.refuse("l1.rollup_version", Expected::rule("canonical").remedy(remedy));
        }
        let slot_duration_s = reader.required("l1.slot_duration_s", parse::number(1, DAY_S));
        let test_accounts = reader.required("genesis.test_accounts", parse::switch);
        let sponsored_fpc = reader.required("genesis.sponsored_fpc", parse::switch);
        let prefund_addresses = reader.optional("genesis.prefund_addresses", parse::l2_addresses).unwrap_or_default();
        Some(Self {
            rpc_urls: rpc_urls?,
            trace_urls,
            consensus_urls,
            blob_file_store_urls: blob_file_store_urls.unwrap_or_default(),
            request_timeout: request_timeout?,
            chain_id: chain_id?,
            registry: registry?,
            rollup_version: rollup_version?,
            rollup_address,
            slot_duration_s: slot_duration_s?,
            genesis: GenesisSettings { test_accounts: test_accounts?, sponsored_fpc: sponsored_fpc?, prefund_addresses },
        })
    }
}

/// Source: npm @aztec/blob-client 4.1.2, `src/client/http.ts`.
fn beacon_endpoints(reader: &mut Reader<'_>) -> Vec<BeaconEndpoint> {
    let urls = reader.optional("l1.consensus_urls", parse::urls).unwrap_or_default();
    let mut keys = reader.optional("l1.consensus_api_keys", parse::places::<HeaderValue>).into_iter().flatten();
    let mut names = reader.optional("l1.consensus_api_key_headers", parse::places::<HeaderName>).into_iter().flatten();
    let endpoint = |mut url: Url| {
        let mut headers = HeaderMap::new();
        match (keys.next().flatten(), names.next().flatten()) {
            (Some(mut key), Some(name)) => {
                key.set_sensitive(true);
                headers.insert(name, key);
            }
            (Some(key), None) => {
                url.query_pairs_mut().append_pair("key", &String::from_utf8_lossy(key.as_bytes()));
            }
            (None, _) => {}
        }
        BeaconEndpoint { url, headers }
    };
    urls.into_iter().map(endpoint).collect()
}

/// Proposer's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SequencerConfig {
    /// Make a checkpoint without transactions.
    pub build_checkpoint_if_empty: bool,
    /// Transactions that a block needs.
    pub min_txs_per_block: u64,
    /// The most of a block.
    pub max_txs_per_block: Option<usize>,
    /// The most of a checkpoint.
    pub max_txs_per_checkpoint: Option<usize>,
    /// Length of a sub-slot; none means one block a checkpoint.
    pub block_duration: Option<Duration>,
    /// What a block may take, in percent of an even share of its checkpoint.
    pub block_allocation_percent: u64,
    /// Part of a slot kept for inclusion on L1.
    pub l1_publishing_time: Duration,
    /// Time one message takes to peers.
    pub attestation_propagation_time: Duration,
}

impl SequencerConfig {
    pub(crate) fn read(reader: &mut Reader<'_>, l1: Option<&L1Config>) -> Option<Self> {
        let build_checkpoint_if_empty = reader.required("sequencer.build_checkpoint_if_empty", parse::switch);
        let min_txs_per_block = reader.required("sequencer.min_txs_per_block", parse::number(0, u64::from(u32::MAX)));
        let [max_txs_per_block, max_txs_per_checkpoint] =
            ["sequencer.max_txs_per_block", "sequencer.max_txs_per_checkpoint"].map(|key| reader.optional(key, parse::count));
        let block_duration = reader.optional("sequencer.block_duration_ms", parse::milliseconds(0, DAY_S * 1000));
        let block_allocation = reader.required("sequencer.block_allocation", parse::factor);
        let publishing = reader.optional("sequencer.l1_publishing_time_s", parse::seconds(0, DAY_S));
        let propagation = reader.required("sequencer.attestation_propagation_time_s", parse::seconds(0, DAY_S));
        // Source: npm @aztec/sequencer-client 4.1.2, `src/config.ts`.
        let is_development = l1.is_some_and(|l1| l1.chain_id == DEVELOPMENT_CHAIN_ID);
        let publishing_default = Duration::from_secs(if is_development { 1 } else { 12 });
        Some(Self {
            build_checkpoint_if_empty: build_checkpoint_if_empty?,
            min_txs_per_block: min_txs_per_block?,
            max_txs_per_block,
            max_txs_per_checkpoint,
            // To an official node 0 is none.
            block_duration: block_duration.filter(|duration| !duration.is_zero()),
            block_allocation_percent: block_allocation?,
            l1_publishing_time: publishing.unwrap_or(publishing_default),
            attestation_propagation_time: propagation?,
        })
    }

    /// The deadlines of a slot.
    ///
    /// # Errors
    /// If they do not fit into a slot.
    pub fn timetable(&self, schedule: &Schedule) -> anyhow::Result<Timetable> {
        let timetable = |block| Timetable::new(schedule, self.l1_publishing_time, self.attestation_propagation_time, block);
        timetable(None).context("the slot's timetable")?;
        let timetable = timetable(self.block_duration).context("SEQ_BLOCK_DURATION_MS is too long: lower it, or unset it")?;
        let blocks = timetable.maximum_blocks;
        anyhow::ensure!(
            blocks <= MAX_BLOCKS_PER_CHECKPOINT as u64,
            "SEQ_BLOCK_DURATION_MS gives {blocks} sub-slots, and a checkpoint has {MAX_BLOCKS_PER_CHECKPOINT} blocks at most: raise it"
        );
        Ok(timetable)
    }
}

/// The pool's settings.
pub(crate) fn pool(reader: &mut Reader<'_>, notes: &mut Vec<String>) -> Option<PoolConfig> {
    let disabled = reader.required("pool.disabled", parse::switch);
    let asked = reader.required("pool.max_pending", parse::count);
    let min_age = reader.required("pool.min_age_ms", parse::milliseconds(0, DAY_S * 1000));
    let price_bump = reader.required("pool.price_bump_percent", parse::number(0, u64::from(u32::MAX)));
    let allow_list = reader.optional("pool.setup_allow_list", parse::allow_list).unwrap_or_default();
    let limits = ValidatorLimits {
        l2_gas_per_block: reader.optional("validator.max_l2_block_gas", parse::number(0, u64::MAX)),
        da_gas_per_block: reader.optional("validator.max_da_block_gas", parse::number(0, u64::MAX)),
        txs_per_block: reader.optional("validator.max_txs_per_block", parse::count),
        txs_per_checkpoint: reader.optional("validator.max_txs_per_checkpoint", parse::count),
    };
    // To an official node 0 is no limit.
    let max_pending = Some(asked?).filter(|asked| (1..=MAX_PENDING).contains(asked)).unwrap_or_else(|| {
        notes.push(format!("P2P_MAX_PENDING_TX_COUNT asks for more than the {MAX_PENDING} transactions that a pool holds"));
        MAX_PENDING
    });
    Some(PoolConfig { is_open: !disabled?, max_pending, min_age: min_age?, price_bump_percent: price_bump?, allow_list, limits })
}

/// What L1 transactions may cost, and when they are raised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishingConfig {
    /// Caps.
    pub caps: FeeCaps,
    /// Time of L1 without inclusion after which an attempt is raised, in whole seconds.
    pub stall: Duration,
    /// Raises in one slot.
    pub max_raises: usize,
}

impl PublishingConfig {
    /// Defaults: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/config.ts`. An L1 that is faster than Ethereum gets three seconds.
    pub(crate) fn read(reader: &mut Reader<'_>, l1: Option<&L1Config>) -> Option<Self> {
        let max_fee = reader.required("publisher.gas_price_max_gwei", parse::gwei);
        let max_blob_fee = reader.required("publisher.blob_fee_max_gwei", parse::gwei);
        let transaction = reader.required("publisher.transaction_fee_cap_ether", parse::ether);
        let stall = reader.optional("publisher.stall_ms", parse::milliseconds(1_000, 3_600_000));
        let max_raises = reader.required("publisher.max_raises", parse::number(0, 10));
        let l1_slot = Duration::from_secs(l1.map_or(0, |l1| l1.slot_duration_s)).max(SHORTEST_STALL);
        Some(Self {
            caps: FeeCaps { max_fee_wei: max_fee?, max_blob_fee_wei: max_blob_fee?, transaction_wei: transaction? },
            stall: Duration::from_secs(stall.unwrap_or(l1_slot).as_millis().div_ceil(1_000).try_into().unwrap_or(u64::MAX)),
            max_raises: usize::try_from(max_raises?).unwrap_or(usize::MAX),
        })
    }
}

/// This replica's place in its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// Its id in `cluster.json`.
    pub replica: ReplicaId,
    /// Whether it is a witness: it holds no keys.
    pub witness: bool,
    /// Holds `cluster.json`, `ca.pem`, `cert.pem`, `key.pem`.
    pub directory: PathBuf,
    /// Where other replicas connect; `None`: all addresses, at the port of the own entry in `cluster.json`.
    pub listen: Option<SocketAddr>,
    /// Where the timers come from.
    pub profile: TimerProfile,
    /// Raft's timers: the profile's, or those that are set in their place.
    pub timers: Timers,
    /// How long a hand-over waits for a moment at which no slot is half done.
    pub hand_over_patience: Duration,
    /// Where the local anchor is kept; `None`: where this machine keeps such things.
    pub anchor_directory: Option<PathBuf>,
    /// Log entries between snapshots.
    pub snapshot_every: u64,
}

impl ClusterConfig {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let replica = reader.required("cluster.replica_id", parse::number(1, u64::MAX));
        let witness = reader.required("cluster.witness", parse::switch);
        let directory = reader.required("cluster.directory", parse::path);
        let listen = reader.optional("cluster.listen", parse::socket);
        let profile = reader.required("cluster.timer_profile", parse::timer_profile);
        let timers = profile.map(|profile| timers(reader, profile.timers()));
        let patience = reader.required("cluster.hand_over_patience_ms", parse::milliseconds(0, 120_000));
        let anchor_directory = reader.optional("cluster.anchor_directory", parse::path);
        let snapshot_every = reader.required("cluster.snapshot_every", parse::number(100, 1_000_000));
        Some(Self {
            replica: ReplicaId::new(replica?),
            witness: witness?,
            directory: directory?,
            listen,
            profile: profile?,
            timers: timers?,
            hand_over_patience: patience?,
            anchor_directory,
            snapshot_every: snapshot_every?,
        })
    }
}

/// The profile's timers, save those that are set in their place.
fn timers(reader: &mut Reader<'_>, mut timers: Timers) -> Timers {
    if let Some(heartbeat) = reader.optional("cluster.heartbeat_interval_ms", parse::milliseconds(20, 1000)) {
        timers.heartbeat = heartbeat;
    }
    if let Some(election) = reader.optional("cluster.election_timeout_ms", parse::milliseconds(60, 60_000)) {
        (timers.election_timeout_min, timers.election_timeout_max) = (election, election * 2);
    }
    let shortest = timers.heartbeat * HEARTBEATS_PER_ELECTION_MIN;
    if timers.election_timeout_min < shortest {
        let rule = format!("at least {} ({HEARTBEATS_PER_ELECTION_MIN} heartbeats)", shortest.as_millis());
        reader.refuse("cluster.election_timeout_ms", Expected::rule(rule));
    }
    timers
}
