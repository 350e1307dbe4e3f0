//! What an operator sets, from flags, environment and file, as types that cannot be wrong.
//!
//! Precedence: flag, then environment, then the TOML file (`--config`, `OLLIN_CONFIG`), then the default. Names and defaults are
//! those of the official node where it has the option (npm @aztec/aztec 4.1.2, `src/cli/aztec_start_options.ts`, and the config
//! mappings it refers to). All faults are reported at once; nothing that an operator sets is silently ignored.

mod companion;
mod fault;
mod layer;
mod log_filter;
mod network;
mod origin;
mod p2p;
mod parse;
mod ports;
mod print;
mod reader;
mod redaction;
mod request;
mod section;
mod setting;
mod slip;
mod unused;

use std::path::PathBuf;

pub use companion::{CompanionRequest, CompanionSettings};
use fault::Expected;
pub use fault::{ConfigError, Fault};
pub use network::is_public_chain;
pub use p2p::P2pConfig;
pub use request::{Environment, Modules, StartRequest};
pub use section::{ClusterConfig, L1Config, LogConfig, PublishingConfig, RpcConfig, SequencerConfig};
pub use setting::SettingFlags;
pub use slip::environment;

use layer::Layers;
use reader::Reader;

/// Everything a replica is started with.
#[derive(Debug)]
pub struct NodeConfig {
    /// Where this replica keeps its stores. Never shared with another process.
    pub data_directory: PathBuf,
    /// A keystore file, or a directory of them; `None` on a witness, and where the keys stay on official nodes.
    pub keystore_path: Option<PathBuf>,
    /// Started without `--sequencer`: official nodes build, and this replica runs the log, the keys and their ports.
    pub signs_only: bool,
    /// The ports for official nodes, if one is set.
    pub ports: Option<ollin_drop_in::PortsConfig>,
    /// What is logged.
    pub log: LogConfig,
    /// HTTP ports.
    pub rpc: RpcConfig,
    /// L1 endpoints and contracts; `None` on a witness that is given none: it votes and stores, and reads nothing of L1.
    pub l1: Option<L1Config>,
    /// Proposer's settings.
    pub sequencer: SequencerConfig,
    /// Memory for what is read from the archive.
    pub archive_cache_bytes: usize,
    /// Which transactions are kept.
    pub pool: ollin_mempool::PoolConfig,
    /// What L1 transactions may cost.
    pub publishing: PublishingConfig,
    /// This replica's place in its cluster.
    pub cluster: ClusterConfig,
    /// The address at which others reach this host, whether or not p2p is on.
    pub external_ip: Option<std::net::IpAddr>,
    /// The p2p network; `None` if this replica takes no part in it.
    pub p2p: Option<P2pConfig>,
    /// Where outlet records go, if anywhere.
    pub outlet_record: Option<PathBuf>,
    /// The folder of armed failpoints; only in a build that has them.
    pub failpoints: Option<PathBuf>,
    /// The rule that is broken on purpose; only in a build that can.
    pub planted: Option<ollin_planted::Fault>,
    /// The versions of the rules that it supports; more than a release does only in a build that can.
    pub rules: ollin_consensus::Supported,
    /// What the operator should know about these settings: logged once at start.
    pub notes: Vec<String>,
    printed: String,
}

impl NodeConfig {
    /// Reads and checks all settings.
    ///
    /// # Errors
    /// [`ConfigError`] with every fault found.
    pub fn load(request: &StartRequest, environment: &Environment) -> Result<Self, ConfigError> {
        let environment = &environment.iter().map(|(name, value)| (name.clone(), ollin_text::unquoted(value))).collect();
        let mut faults = Vec::new();
        faults.extend(request.modules.check());
        let layers = Layers::gather(setting::SETTINGS, (&request.flags, request.file.as_deref()), environment, &mut faults);
        let mut notes = unused::check(environment, &mut faults);
        let mut reader = Reader::new(&layers, &mut faults);

        let modules = request.modules;
        let data_directory = reader.required("data_directory", parse::path);
        if let Some(slip) = data_directory.as_ref().and_then(|path| slip::of_path(path.to_str()?)) {
            notes.push(format!("DATA_DIRECTORY is used as it is written, since a folder of that very name exists, but {slip}: is it on your volume?"));
        }
        let log = LogConfig::read(&mut reader, &mut notes);
        let rpc = RpcConfig::read(&mut reader, data_directory.as_deref());
        let cluster = ClusterConfig::read(&mut reader);
        let is_witness = cluster.as_ref().is_some_and(|cluster| cluster.witness);
        let l1 = if is_witness && !L1Config::is_set(&reader) {
            network::check(&mut reader, modules, None);
            Some(None)
        } else {
            L1Config::read(&mut reader, modules).map(Some)
        };
        if modules.sequencer && reader.is_set("l1.rollup_address") {
            notes.push("ROLLUP_CONTRACT_ADDRESS is set and ignored: with --sequencer the registry names the rollup".to_owned());
        }
        let sequencer = SequencerConfig::read(&mut reader, l1.as_ref().and_then(Option::as_ref));
        let pool = section::pool(&mut reader, &mut notes);
        let publishing = PublishingConfig::read(&mut reader, l1.as_ref().and_then(Option::as_ref));
        let keystore_path = if is_witness {
            if reader.is_set("keystore.path") {
                reader.refuse("keystore.path", Expected::rule("no value on a witness (OLLIN_WITNESS), which holds no keys"));
            }
            Some(None)
        } else if modules.sequencer {
            reader.required("keystore.path", parse::path).map(Some)
        } else {
            Some(reader.optional("keystore.path", parse::path))
        };
        let ports = ports::read(&mut reader, rpc.as_ref(), cluster.as_ref());
        if !modules.sequencer && !is_witness && ports.is_none() {
            notes.push(
                "neither --sequencer nor OLLIN_DATABASE_PORT is given: this replica keeps the log, and serves no duty".to_owned(),
            );
        }
        let external_ip = reader.optional("p2p.ip", parse::external_ip);
        let p2p =
            P2pConfig::read(&mut reader, &mut notes, (data_directory.as_deref(), external_ip), modules.sequencer && !is_witness);
        let archive_cache_mib: Option<u64> = reader.required("archive.cache_mib", parse::number(8, 1 << 20));
        let outlet_record = reader.optional("outlet_record", parse::path);
        let failpoints = reader.optional("failpoints", parse::failpoints);
        let planted = reader.optional("planted", parse::planted);
        let rules = reader.optional("next_rules", parse::next_rules).unwrap_or_default();

        let complete = (data_directory, keystore_path, log, rpc, l1, sequencer, pool, publishing, cluster, archive_cache_mib);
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
            signs_only: !modules.sequencer,
            ports,
            log,
            rpc,
            l1,
            sequencer,
            archive_cache_bytes: usize::try_from(archive_cache_mib << 20).unwrap_or(usize::MAX),
            pool,
            publishing,
            cluster,
            external_ip,
            p2p,
            outlet_record,
            failpoints,
            planted,
            rules,
            notes,
            printed,
        })
    }

    /// The settings in force as TOML, each with its origin; secrets are hidden.
    pub fn print(&self) -> &str {
        &self.printed
    }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
