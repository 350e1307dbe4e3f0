//! `ollin doctor`: the settings of `ollin start`, as the doctor takes them.

use std::path::PathBuf;
use std::process::ExitCode;

use ollin_config::{Modules, NodeConfig, SettingFlags, StartRequest};
use ollin_doctor::{DiskNeeds, Rollup, Settings};

/// `ollin doctor`.
#[derive(Debug, clap::Args)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    output: ollin_doctor::OutputArgs,
    /// TOML file with settings [env: OLLIN_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingFlags,
}

/// Examines this host. Faults of the settings are findings like any other.
pub(crate) async fn run(arguments: &DoctorArgs) -> ExitCode {
    let modules = Modules { node: true, archiver: true, sequencer: true };
    let request = StartRequest { modules, file: arguments.config.clone(), flags: arguments.settings.clone() };
    let loaded = NodeConfig::load(&request, &ollin_config::environment());
    let loaded = loaded.map(settings).map_err(|error| error.faults.iter().map(ToString::to_string).collect());
    ollin_doctor::run(loaded, &arguments.output, ollin_text::secret::hide_arguments).await
}

fn settings(config: NodeConfig) -> Settings {
    let rollup = config.l1.map(|l1| Rollup {
        genesis: l1.genesis,
        l1: ollin_l1::L1Config {
            rpc_urls: l1.rpc_urls,
            consensus_urls: l1.consensus_urls,
            blob_file_store_urls: l1.blob_file_store_urls,
            registry: l1.registry,
            rollup_version: l1.rollup_version,
            expected_chain_id: Some(l1.chain_id),
            ethereum_slot_duration: l1.slot_duration_s,
            request_timeout: l1.request_timeout,
        },
    });
    Settings {
        replica: config.cluster.replica,
        data_directory: config.data_directory,
        disk: DiskNeeds::of(config.cluster.timers),
        keystore: config.keystore_path,
        rollup,
        cluster_directory: config.cluster.directory,
        cluster_listen: config.cluster.listen,
        public: config.rpc.public,
        admin: config.rpc.admin,
        external_ip: config.p2p.ip,
    }
}
