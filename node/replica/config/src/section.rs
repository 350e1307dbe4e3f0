//! The sections of [`crate::NodeConfig`]. Each section reads its own settings and checks the rules between them.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy_primitives::Address;
use anyhow::Context;
use ollin_consensus::RaftTimers;
use ollin_l1::BeaconEndpoint;
use ollin_mempool::{MAX_PENDING, PoolConfig, ValidatorLimits};
use ollin_protocol::chain::MAX_BLOCKS_PER_CHECKPOINT;
use ollin_protocol::genesis::GenesisSettings;
use ollin_protocol::schedule::{Schedule, Timetable};
use ollin_protocol::units::ReplicaId;
use ollin_publisher::fees::FeeCaps;
use ollin_rpc::{AdminKeySource, KeyHash, Limits};
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use crate::fault::ExpectedValue;
use crate::reader::SettingsReader;
use crate::request::Modules;
use crate::{log_filter, network, parse};

/// The chain id of the development L1. That chain mines a transaction within a second, so the default time reserved for
/// publishing is shorter there.
pub(crate) const DEVELOPMENT_CHAIN_ID: u64 = 31337;
/// The minimum election timeout, in heartbeat intervals. With a shorter timeout, ordinary jitter would trigger elections.
const HEARTBEATS_PER_ELECTION_MIN: u32 = 3;
/// The upper limit for settings that hold a duration, which is one day in seconds. A longer value is assumed to be a typing
/// error.
const DAY_S: u64 = 86_400;

/// The lower limit for the default time after which the fees of an unmined L1 transaction are raised. The default is otherwise
/// one L1 slot. With one-second slots, that could expire while the transaction is still propagating.
const MIN_DEFAULT_STALL_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// The filter directives for `tracing_subscriber`'s `EnvFilter`.
    pub directives: String,
    /// True if each log line is a JSON object.
    pub json: bool,
}

impl LogConfig {
    pub(crate) fn read(reader: &mut SettingsReader<'_>, notes: &mut Vec<String>) -> Option<Self> {
        let filter = reader.required("log.level", log_filter::parse);
        let json = reader.required("log.json", parse::switch);
        let filter = filter?;
        let unknown = filter.unknown_modules.iter();
        notes.extend(unknown.map(|module| format!("LOG_LEVEL names {module}, which is not a module of this version")));
        Some(Self { directives: filter.directives, json: json? })
    }
}

/// The settings of the public and admin HTTP ports.
#[derive(Clone, Debug)]
pub struct RpcConfig {
    pub public: SocketAddr,
    pub admin: SocketAddr,
    pub admin_key: AdminKeySource,
    /// The hash of the key with which the public port serves `/metrics/attesters`.
    pub metrics_key: Option<KeyHash>,
    /// The limits on requests, such as batch size and body size.
    pub limits: Limits,
}

impl RpcConfig {
    pub(crate) fn read(reader: &mut SettingsReader<'_>, data_directory: Option<&Path>) -> Option<Self> {
        let ip = reader.required("rpc.listen_address", parse::ip);
        // The admin port has no TLS, so only an address that the operator has chosen opens it to other hosts.
        let chosen_ip = ip.filter(|_| reader.is_set_by_operator("rpc.listen_address"));
        let admin_ip = reader.optional("rpc.admin_listen_address", parse::ip).or(chosen_ip).unwrap_or(Ipv4Addr::LOCALHOST.into());
        let port = reader.required("rpc.port", parse::port);
        let admin_port = reader.required("rpc.admin_port", parse::port);
        if port.is_some() && port == admin_port {
            reader.refuse("rpc.admin_port", ExpectedValue::rule("another port than rpc.port"));
        }
        let batch_size = reader.required("rpc.max_batch_size", parse::number(1, 10_000));
        let body_bytes = reader.required("rpc.max_body_size", parse::byte_size);
        let [hash, metrics_key] = ["rpc.admin_api_key_hash", "rpc.metrics_key_hash"].map(|key| {
            reader.optional(key, |text| {
                KeyHash::from_hex(text).ok_or_else(|| ExpectedValue::rule("64 lower-case hex digits, the SHA-256 of the key"))
            })
        });
        if metrics_key.is_some() && metrics_key == hash {
            reader.refuse("rpc.metrics_key_hash", ExpectedValue::rule("the hash of another key than the admin key"));
        }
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
        Some(Self {
            public: SocketAddr::new(ip?, port?),
            admin: SocketAddr::new(admin_ip, admin_port?),
            admin_key,
            metrics_key,
            limits,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct L1Config {
    /// The URLs of the L1 execution clients, in order of preference.
    pub rpc_urls: Vec<Url>,
    /// The URLs of execution clients that are used only for transaction traces.
    pub trace_urls: Vec<Url>,
    /// The L1 consensus (beacon) endpoints, in order of preference.
    pub consensus_urls: Vec<BeaconEndpoint>,
    /// The URLs of the blob file stores, in order of preference.
    pub blob_file_store_urls: Vec<Url>,
    /// The timeout for one request to one endpoint.
    pub request_timeout: Duration,
    /// The chain id that every endpoint must report.
    pub chain_id: u64,
    /// The address of the registry contract, through which all other contracts are found.
    pub registry: Address,
    /// The version of the rollup to use. `None` selects the registry's canonical rollup.
    pub rollup_version: Option<u64>,
    /// The address of the rollup contract, as an alternative to `rollup_version`. Only a replica without `--sequencer` uses it.
    pub rollup_address: Option<Address>,
    /// The time between L1 blocks, in seconds.
    pub slot_duration_s: u64,
    /// The accounts that were funded in the rollup's genesis state.
    pub genesis: GenesisSettings,
}

impl L1Config {
    pub fn client(&self) -> ollin_l1::L1ClientConfig {
        ollin_l1::L1ClientConfig {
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

    /// Checks whether the operator has set any execution endpoint, blob source or registry address. These L1 settings have no
    /// default.
    pub(crate) fn is_set(reader: &SettingsReader<'_>) -> bool {
        ["l1.rpc_urls", "l1.consensus_urls", "l1.blob_file_store_urls", "l1.registry_address"]
            .iter()
            .any(|key| reader.is_set(key))
    }

    pub(crate) fn read(reader: &mut SettingsReader<'_>, modules: Modules) -> Option<Self> {
        let rpc_urls = reader.required("l1.rpc_urls", parse::urls);
        let trace_urls = reader.optional("l1.trace_urls", parse::urls).unwrap_or_default();
        let consensus_urls = beacon_endpoints(reader);
        let blob_file_store_urls = reader.optional("l1.blob_file_store_urls", parse::urls);
        if modules.sequencer && !reader.is_set("l1.consensus_urls") && !reader.is_set("l1.blob_file_store_urls") {
            let remedy = "set L1_CONSENSUS_HOST_URLS or BLOB_FILE_STORE_URLS, checkpoints cannot be read without their blobs";
            reader.refuse("l1.consensus_urls", ExpectedValue::rule("at least one source of blobs").remedy(remedy));
        }
        let request_timeout = reader.required("l1.request_timeout_ms", parse::milliseconds(100, 60_000));
        let chain_id = reader.required("l1.chain_id", parse::number(1, u64::MAX));
        network::check(reader, chain_id);
        let registry = reader.required("l1.registry_address", parse::address);
        let rollup_version = reader.required("l1.rollup_version", parse::rollup_version);
        let rollup_address = if modules.sequencer { None } else { reader.optional("l1.rollup_address", parse::address) };
        if rollup_address.is_some() && rollup_version.flatten().is_some() {
            let remedy = "ROLLUP_CONTRACT_ADDRESS names the rollup already, unset one of the two";
            reader.refuse("l1.rollup_version", ExpectedValue::rule("canonical").remedy(remedy));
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

/// Reads the consensus endpoints and pairs each with its API key. The key is sent in the configured header, or else as the query
/// parameter `key`.
///
/// Source: npm @aztec/blob-client 4.1.2, `src/client/http.ts`.
fn beacon_endpoints(reader: &mut SettingsReader<'_>) -> Vec<BeaconEndpoint> {
    let urls = reader.optional("l1.consensus_urls", parse::urls).unwrap_or_default();
    let mut keys = reader.optional("l1.consensus_api_keys", parse::per_endpoint_list::<HeaderValue>).into_iter().flatten();
    let mut names = reader.optional("l1.consensus_api_key_headers", parse::per_endpoint_list::<HeaderName>).into_iter().flatten();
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

/// The settings for building blocks and checkpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SequencerConfig {
    pub build_checkpoint_if_empty: bool,
    pub min_txs_per_block: u64,
    pub max_txs_per_block: Option<usize>,
    pub max_txs_per_checkpoint: Option<usize>,
    pub max_l2_gas_per_block: Option<u64>,
    pub max_da_gas_per_block: Option<u64>,
    /// The length of a sub-slot, in which one block is built. `None` means one block per checkpoint.
    pub block_duration: Option<Duration>,
    /// The part of a checkpoint's limits that one block may use, in percent of an even split between the sub-slots. For example,
    /// 200 allows twice the even share.
    pub block_allocation_percent: u64,
    /// The time at the end of a slot that is reserved for getting the checkpoint included on L1.
    pub l1_publishing_time: Duration,
    /// The time allowed for one message to reach the p2p peers.
    pub attestation_propagation_time: Duration,
}

impl SequencerConfig {
    pub(crate) fn read(reader: &mut SettingsReader<'_>, l1: Option<&L1Config>) -> Option<Self> {
        let build_checkpoint_if_empty = reader.required("sequencer.build_checkpoint_if_empty", parse::switch);
        let min_txs_per_block = reader.required("sequencer.min_txs_per_block", parse::number(0, u64::from(u32::MAX)));
        let [max_txs_per_block, max_txs_per_checkpoint] =
            ["sequencer.max_txs_per_block", "sequencer.max_txs_per_checkpoint"].map(|key| reader.optional(key, parse::count));
        let [max_l2_gas_per_block, max_da_gas_per_block] = ["sequencer.max_l2_block_gas", "sequencer.max_da_block_gas"]
            .map(|key| reader.optional(key, parse::number(1, u64::MAX)));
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
            max_l2_gas_per_block,
            max_da_gas_per_block,
            // The official node treats 0 as unset.
            block_duration: block_duration.filter(|duration| !duration.is_zero()),
            block_allocation_percent: block_allocation?,
            l1_publishing_time: publishing.unwrap_or(publishing_default),
            attestation_propagation_time: propagation?,
        })
    }

    /// Computes the deadlines within a slot from these settings.
    ///
    /// # Errors
    /// If the deadlines do not fit into a slot, or there would be more sub-slots than a checkpoint can have blocks.
    pub fn timetable(&self, schedule: &Schedule) -> anyhow::Result<Timetable> {
        let timetable = |block| Timetable::new(schedule, self.l1_publishing_time, self.attestation_propagation_time, block);
        timetable(None).context("the slot's timetable")?;
        let timetable = timetable(self.block_duration)
            .context("SEQ_BLOCK_DURATION_MS, or the network's default for it, is too long: set it lower, or to 0")?;
        let blocks = timetable.maximum_blocks;
        anyhow::ensure!(
            blocks <= MAX_BLOCKS_PER_CHECKPOINT as u64,
            "SEQ_BLOCK_DURATION_MS gives {blocks} sub-slots, and a checkpoint has {MAX_BLOCKS_PER_CHECKPOINT} blocks at most: raise it"
        );
        Ok(timetable)
    }
}

/// Reads the transaction pool's settings.
pub(crate) fn pool(reader: &mut SettingsReader<'_>, notes: &mut Vec<String>) -> Option<PoolConfig> {
    let disabled = reader.required("pool.disabled", parse::switch);
    let asked = reader.required("pool.max_pending", parse::count);
    let min_age = reader.required("pool.min_age_ms", parse::milliseconds(0, DAY_S * 1000));
    let price_bump = reader.required("pool.price_bump_percent", parse::number(0, u64::from(u32::MAX)));
    let drops_after_reorg = reader.required("pool.drop_after_reorg", parse::switch);
    let allow_list = reader.optional("pool.setup_allow_list", parse::allow_list).unwrap_or_default();
    let limits = ValidatorLimits {
        l2_gas_per_block: reader.optional("validator.max_l2_block_gas", parse::number(0, u64::MAX)),
        da_gas_per_block: reader.optional("validator.max_da_block_gas", parse::number(0, u64::MAX)),
        txs_per_block: reader.optional("validator.max_txs_per_block", parse::count),
        txs_per_checkpoint: reader.optional("validator.max_txs_per_checkpoint", parse::count),
    };
    // The official node treats 0 as unlimited, so 0 gets the largest size that this pool supports.
    let max_pending = Some(asked?).filter(|asked| (1..=MAX_PENDING).contains(asked)).unwrap_or_else(|| {
        notes.push(format!("P2P_MAX_PENDING_TX_COUNT asks for more than the {MAX_PENDING} transactions that a pool holds"));
        MAX_PENDING
    });
    Some(PoolConfig {
        is_open: !disabled?,
        max_pending,
        min_age: min_age?,
        price_bump_percent: price_bump?,
        drops_after_reorg: drops_after_reorg?,
        allow_list,
        limits,
    })
}

/// The fee limits for L1 transactions, and the rules for raising the fees of a transaction that is not included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishingConfig {
    pub caps: FeeCaps,
    /// The time, by L1's clock, that an attempt may stay unincluded before its fees are raised. It is rounded up to whole
    /// seconds.
    pub stall_timeout: Duration,
    /// The maximum number of fee increases in one slot.
    pub max_raises: usize,
}

impl PublishingConfig {
    /// Reads the publishing settings. The stall time defaults to one L1 slot, but at least three seconds.
    ///
    /// Source of the defaults: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/config.ts`.
    pub(crate) fn read(reader: &mut SettingsReader<'_>, l1: Option<&L1Config>) -> Option<Self> {
        let max_fee = reader.required("publisher.gas_price_max_gwei", parse::gwei);
        let max_blob_fee = reader.required("publisher.blob_fee_max_gwei", parse::gwei);
        // The parser reads 0 as the absence of a cap, which for a minimum is 0 again.
        let min_tip =
            reader.required("publisher.priority_fee_min_gwei", parse::gwei).map(|wei| if wei == u128::MAX { 0 } else { wei });
        if min_tip.zip(max_fee).is_some_and(|(min_tip, max_fee)| min_tip >= max_fee) {
            reader.refuse("publisher.priority_fee_min_gwei", ExpectedValue::rule("less than L1_GAS_PRICE_MAX"));
        }
        let transaction = reader.required("publisher.transaction_fee_cap_ether", parse::ether);
        let stall = reader.optional("publisher.stall_ms", parse::milliseconds(1_000, 3_600_000));
        let max_raises = reader.required("publisher.max_raises", parse::number(0, 10));
        let l1_slot = Duration::from_secs(l1.map_or(0, |l1| l1.slot_duration_s)).max(MIN_DEFAULT_STALL_TIMEOUT);
        Some(Self {
            caps: FeeCaps {
                max_fee_wei: max_fee?,
                max_blob_fee_wei: max_blob_fee?,
                transaction_wei: transaction?,
                min_priority_fee_wei: min_tip?,
            },
            stall_timeout: Duration::from_secs(
                stall.unwrap_or(l1_slot).as_millis().div_ceil(1_000).try_into().unwrap_or(u64::MAX),
            ),
            max_raises: usize::try_from(max_raises?).unwrap_or(usize::MAX),
        })
    }
}

/// This replica's identity in the cluster and its Raft settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// This replica's id in `cluster.json`.
    pub replica: ReplicaId,
    /// True if this replica is a witness, which votes but holds no keys.
    pub witness: bool,
    /// The directory that holds `cluster.json`, `ca.pem`, `cert.pem` and `key.pem`.
    pub directory: PathBuf,
    /// The listen address for connections from other replicas. `None` means all interfaces, on the port in this replica's entry
    /// in `cluster.json`.
    pub listen: Option<SocketAddr>,
    /// The name of the timer profile.
    pub profile: &'static str,
    /// The floor of the pace, which is Raft's timers in a quick cluster. They come from the profile unless a setting overrides them.
    pub timers: RaftTimers,
    /// The maximum time that a leadership hand-over is delayed so that the leader can finish the step of the slot that it is
    /// working on.
    pub hand_over_timeout: Duration,
    /// The memory-backed directory for the anchor, which proves after a restart that the store was not rolled back. `None`
    /// selects the default under `/dev/shm`.
    pub anchor_directory: Option<PathBuf>,
    /// The number of log entries between two snapshots.
    pub snapshot_every: u64,
}

impl ClusterConfig {
    pub(crate) fn read(reader: &mut SettingsReader<'_>) -> Option<Self> {
        let replica = reader.required("cluster.replica_id", parse::number(1, u64::MAX));
        let witness = reader.required("cluster.witness", parse::switch);
        let directory = reader.required("cluster.directory", parse::path);
        let listen = reader.optional("cluster.listen", parse::socket);
        let profile = reader.required("cluster.timer_profile", parse::timer_profile);
        let timers = profile.map(|(_, of_profile)| timers(reader, of_profile));
        let max_wait = reader.required("cluster.hand_over_patience_ms", parse::milliseconds(0, 120_000));
        let anchor_directory = reader.optional("cluster.anchor_directory", parse::path);
        let snapshot_every = reader.required("cluster.snapshot_every", parse::number(100, 1_000_000));
        Some(Self {
            replica: ReplicaId::new(replica?),
            witness: witness?,
            directory: directory?,
            listen,
            profile: profile?.0,
            timers: timers?,
            hand_over_timeout: max_wait?,
            anchor_directory,
            snapshot_every: snapshot_every?,
        })
    }
}

/// Applies the operator's overrides to the profile's timers, and checks that the election timeout spans enough heartbeats.
fn timers(reader: &mut SettingsReader<'_>, profile: RaftTimers) -> RaftTimers {
    let mut timers = profile;
    let heartbeat = reader.optional("cluster.heartbeat_interval_ms", parse::milliseconds(20, 1000));
    if let Some(election) = reader.optional("cluster.election_timeout_ms", parse::milliseconds(60, 60_000)) {
        (timers.election_timeout_min, timers.election_timeout_max) = (election, election * 2);
    }
    // A short election timeout also shortens the profile's heartbeat interval, but not below that of the fastest profile.
    let fitting = (timers.election_timeout_min / HEARTBEATS_PER_ELECTION_MIN).max(RaftTimers::ONE_REGION.heartbeat);
    timers.heartbeat = heartbeat.unwrap_or(profile.heartbeat.min(fitting));
    let shortest = timers.heartbeat * HEARTBEATS_PER_ELECTION_MIN;
    if timers.election_timeout_min < shortest {
        let rule = format!("at least {} ({HEARTBEATS_PER_ELECTION_MIN} heartbeats)", shortest.as_millis());
        reader.refuse("cluster.election_timeout_ms", ExpectedValue::rule(rule));
    }
    timers
}
