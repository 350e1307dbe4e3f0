//! Reads and validates the settings of a replica or a companion, and turns them into typed configuration.
//!
//! A flag overrides the environment, which overrides the TOML file (`--config`, `OLLIN_CONFIG`), which overrides the default.
//! With `--sequencer`, the network's file and then the network's profile come before the default.
//! Names and defaults are those of the official node wherever it has the same option (npm @aztec/aztec 4.1.2,
//! `src/cli/aztec_start_options.ts`, and the config mappings it refers to).
//!
//! For `ollin start`, [`NodeConfig::resolve`] reads the network's file if there is one, and then takes these steps:
//!
//! 1. It receives the parsed command line as a [`StartRequest`], and the environment variables as an [`Environment`].
//! 2. `MergedSettings` picks the value with the highest precedence for each entry of the `SETTINGS` table, and remembers its origin.
//! 3. The `unused` module reports variables that are set but would have no effect.
//! 4. Each section, such as [`L1Config`] or [`ClusterConfig`], parses its values through a `SettingsReader` and checks the rules between
//!    them.
//! 5. The result is a [`NodeConfig`], or a [`ConfigError`] that lists every invalid setting.
//!
//! All errors are reported at once, unless the TOML file cannot be read. Nothing that an operator sets is silently ignored.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod bracketed_list;
mod certificate_files;
mod cluster_listen;
mod companion;
mod fault;
mod hardware_module;
mod layer;
mod local_address;
mod log_filter;
mod log_format;
mod markdown;
mod network;
mod origin;
mod p2p;
mod parse;
mod ports;
mod print;
mod proofs;
mod reader;
mod redaction;
mod request;
mod section;
mod setting;
mod unused;
mod value_check;
mod votes;

use std::path::PathBuf;

pub use bracketed_list::{LIST_REMEDY, is_bracketed_list};
pub use certificate_files::certificate_files;
pub use companion::{CompanionRequest, CompanionSettings};
use fault::ExpectedValue;
pub use fault::{ConfigError, ConfigFault};
pub use local_address::{LocalEndpoint, is_local_host};
pub use markdown::without_links;
pub use network::{NetworkSettings, is_public_chain, registry_of_network};
pub use p2p::P2pConfig;
pub use proofs::ProofsConfig;
pub use request::{Environment, Modules, StartRequest};
pub use section::{ClusterConfig, L1Config, LogConfig, PublishingConfig, RpcConfig, SequencerConfig};
pub use setting::{SettingFlags, SettingNature};
pub use unused::is_read_by_replica;
pub use value_check::environment;

use layer::MergedSettings;
use reader::SettingsReader;

/// The complete, validated configuration of a replica.
#[derive(Debug)]
pub struct NodeConfig {
    /// The directory that holds this replica's stores. It must never be shared with another process.
    pub data_directory: PathBuf,
    /// The path of a keystore file, or of a directory of keystore files. `None` on a witness, or if the keys stay on the official
    /// nodes.
    pub keystore_path: Option<PathBuf>,
    /// The module that holds the keys of the accounts that the keystore gives only as addresses.
    pub hardware_module: Option<ollin_keystore::ModuleSettings>,
    /// True if the replica was started without `--sequencer`. Official nodes then build the blocks, and this replica only runs
    /// the signing log, the keystore and the ports for those nodes.
    pub signs_only: bool,
    /// True if the operator has declared this cluster the only signer for the keys of its official nodes. The leader then admits
    /// new keys and rollups by itself (rule R30).
    pub auto_admit: bool,
    /// The settings of the database port and the signer port for official nodes. `None` if neither port is set.
    pub ports: Option<ollin_drop_in::PortsConfig>,
    /// The caps on the L1 transactions that the signer port signs.
    pub spending: ollin_drop_in::SpendingLimits,
    /// True if the signer port signs any hash with `eth_sign` for nodes of versions 5 and 6.
    pub allows_eth_sign: bool,
    pub log: LogConfig,
    pub rpc: RpcConfig,
    /// The L1 endpoints and contracts. `None` on a witness without L1 settings, which votes and stores the log but never reads
    /// L1.
    pub l1: Option<L1Config>,
    pub sequencer: SequencerConfig,
    /// The size, in bytes, of the read cache for the archiver's database.
    pub archive_cache_bytes: usize,
    /// The disk space that the archive leaves free, and the rate at which it is copied between replicas.
    pub archive_limits: ollin_archive_copy::CopyLimits,
    /// The transaction pool's limits and admission rules.
    pub pool: ollin_mempool::PoolConfig,
    /// The settings for verifying proofs. `None` if they are not verified, or if this replica handles no transactions.
    pub proofs: Option<ProofsConfig>,
    /// The limits on the fees of L1 transactions, and the rules for raising the fees of a transaction that is not mined.
    pub publishing: PublishingConfig,
    /// The settings for governance signals and slashing votes.
    pub votes: ollin_votes::VotesConfig,
    /// This replica's identity in the cluster and its Raft settings.
    pub cluster: ClusterConfig,
    /// The IP address at which other hosts reach this host (`P2P_IP`). If p2p is off, an invalid value is ignored.
    pub external_ip: Option<std::net::IpAddr>,
    /// The p2p network settings. `None` if this replica does not use p2p.
    pub p2p: Option<P2pConfig>,
    /// The path of the outlet record, a file with one line for each signature or transaction that leaves the replica. `None`
    /// disables it.
    pub outlet_record: Option<PathBuf>,
    /// The directory whose files activate failpoints. It can be set only in a test build.
    pub failpoints: Option<PathBuf>,
    /// The planted fault to activate, which breaks a safety rule on purpose. It can be set only in a test build.
    pub planted: Option<ollin_planted::Fault>,
    /// The rules versions that this replica supports. A test build can add the next, unreleased version with `OLLIN_NEXT_RULES`.
    pub rules: ollin_consensus::SupportedRules,
    /// Warnings about the configuration, such as variables that are set but unused. They are logged once at startup.
    pub notes: Vec<String>,
    /// The summary of the network's defaults, and the warnings about them.
    pub network: NetworkSettings,
    /// The settings that name an endpoint on the local machine.
    pub local_endpoints: Vec<LocalEndpoint>,
    printed: String,
}

impl NodeConfig {
    /// Reads and validates all settings, without a network's file.
    fn load(request: &StartRequest, environment: &Environment) -> Result<Self, ConfigError> {
        Self::load_with(request, environment, None)
    }

    fn load_with(
        request: &StartRequest,
        environment: &Environment,
        file: Option<&network::NetworkFile>,
    ) -> Result<Self, ConfigError> {
        let environment = &environment.iter().map(|(name, value)| (name.clone(), ollin_text::unquoted(value))).collect();
        let mut faults = Vec::new();
        faults.extend(request.modules.check());
        let mut layers =
            MergedSettings::merge(setting::SETTINGS, (&request.flags, request.file.as_deref()), environment, &mut faults)?;
        network::add_defaults(&mut layers, request.modules, file);
        let mut notes = unused::check(environment, &mut faults);
        let mut reader = SettingsReader::new(&layers, &mut faults);

        let modules = request.modules;
        let data_directory = reader.required("data_directory", parse::path);
        if let Some(Err(mistake)) = data_directory.as_deref().map(ollin_console::path::check_form) {
            notes.push(format!("DATA_DIRECTORY is used as it is written, since a folder of that very name exists, but check that it is on your volume: {mistake}"));
        }
        let log = LogConfig::read(&mut reader, &mut notes);
        let rpc = RpcConfig::read(&mut reader, data_directory.as_deref());
        let cluster = ClusterConfig::read(&mut reader);
        let is_witness = cluster.as_ref().is_some_and(|cluster| cluster.witness);
        let l1 = if is_witness && !L1Config::is_set(&reader) {
            network::check(&mut reader, None);
            Some(None)
        } else {
            L1Config::read(&mut reader, modules).map(Some)
        };
        if modules.sequencer && reader.is_set("l1.rollup_address") {
            notes.push("ROLLUP_CONTRACT_ADDRESS is set and ignored: with --sequencer the registry names the rollup".to_owned());
        }
        let sequencer = SequencerConfig::read(&mut reader, l1.as_ref().and_then(Option::as_ref));
        let pool = section::pool(&mut reader, &mut notes);
        let proofs = ProofsConfig::read(&mut reader).filter(|_| modules.sequencer && !is_witness);
        let publishing = PublishingConfig::read(&mut reader, l1.as_ref().and_then(Option::as_ref));
        let votes = votes::read(&mut reader);
        let keystore_path = if is_witness {
            if reader.is_set("keystore.path") {
                reader.refuse("keystore.path", ExpectedValue::rule("no value on a witness (OLLIN_WITNESS), which holds no keys"));
            }
            Some(None)
        } else if modules.sequencer {
            reader.required("keystore.path", parse::path).map(Some)
        } else {
            Some(reader.optional("keystore.path", parse::path))
        };
        let hardware_module = hardware_module::read(&mut reader);
        let ports = ports::read(&mut reader, rpc.as_ref(), cluster.as_ref());
        let spending = ports::read_spending(&mut reader);
        let allows_eth_sign = reader.optional("ports.allow_eth_sign", parse::switch).unwrap_or_default();
        if !modules.sequencer && !is_witness && ports.is_none() {
            notes.push(
                "neither --sequencer nor OLLIN_DATABASE_PORT is given: this replica keeps the log, and serves no duty".to_owned(),
            );
        }
        let auto_admit = reader.optional("auto_admit", parse::switch).unwrap_or_default();
        if auto_admit && modules.sequencer {
            let rule = ExpectedValue::rule("false with --sequencer, because it binds keys to official nodes permanently");
            reader.refuse("auto_admit", rule.remedy("unset it, and add keys with `ollin attester add`"));
        }
        let external_ip = reader.if_valid("p2p.ip", parse::external_ip);
        let p2p = P2pConfig::read(&mut reader, &mut notes, data_directory.as_deref(), modules.sequencer && !is_witness);
        let network = network::review(&layers, &mut reader, modules);
        let archive_cache_mib: Option<u64> = reader.required("archive.cache_mib", parse::number(8, 1 << 20));
        let copy_kib: Option<u64> = reader.required("archive.copy_kib_per_second", parse::number(1, 1 << 30));
        let min_free_mib: Option<u64> = reader.optional("archive.min_free_mib", parse::number(0, 1 << 30));
        let outlet_record = reader.optional("outlet_record", parse::path);
        let failpoints = reader.optional("failpoints", parse::failpoints);
        let planted = reader.optional("planted", parse::planted);
        let rules = reader.optional("next_rules", parse::next_rules).unwrap_or_default();

        let complete =
            (data_directory, keystore_path, log, rpc, l1, sequencer, pool, publishing, cluster, archive_cache_mib, spending);
        let (
            Some(data_directory),
            Some(keystore_path),
            Some(log),
            Some(rpc),
            Some(l1),
            Some(sequencer),
            Some(pool),
            Some(publishing),
            Some(cluster),
            Some(archive_cache_mib),
            Some(spending),
        ) = complete
        else {
            return Err(ConfigError { faults });
        };
        if !faults.is_empty() {
            return Err(ConfigError { faults });
        }
        let printed = print::render(&layers);
        Ok(Self {
            data_directory,
            keystore_path,
            hardware_module,
            signs_only: !modules.sequencer,
            auto_admit,
            ports,
            spending,
            allows_eth_sign,
            log,
            rpc,
            l1,
            sequencer,
            archive_cache_bytes: usize::try_from(archive_cache_mib << 20).unwrap_or(usize::MAX),
            archive_limits: ollin_archive_copy::CopyLimits {
                bytes_per_second: copy_kib.unwrap_or_default() << 10,
                reserve: ollin_archiver::DiskReserve { bytes: min_free_mib.map(|mib| mib << 20) },
            },
            pool,
            proofs,
            publishing,
            votes,
            cluster,
            external_ip,
            p2p,
            outlet_record,
            failpoints,
            planted,
            rules,
            notes,
            network,
            local_endpoints: local_address::find(&layers),
            printed,
        })
    }

    /// Returns the effective settings as TOML, each with its origin. Secrets are hidden.
    pub fn print(&self) -> &str {
        &self.printed
    }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod message_tests;
#[cfg(test)]
mod tests;
