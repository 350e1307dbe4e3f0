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
    /// As given to `start`: --node alone examines a replica that only signs
    #[arg(long)]
    node: bool,
    /// Examine a replica that builds; so it is without either flag
    #[arg(long)]
    sequencer: bool,
    /// TOML file with settings [env: OLLIN_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingFlags,
}

/// Examines this host. Faults of the settings are findings like any other.
pub(crate) async fn run(arguments: &DoctorArgs) -> ExitCode {
    let modules = Modules { node: true, archiver: true, sequencer: arguments.sequencer || !arguments.node };
    let request = StartRequest { modules, file: arguments.config.clone(), flags: arguments.settings.clone() };
    let loaded = NodeConfig::load(&request, &ollin_config::environment());
    let loaded = loaded.map(settings).map_err(|error| error.faults.iter().map(ToString::to_string).collect());
    ollin_doctor::run(loaded, &arguments.output, ollin_text::secret::hide_arguments).await
}

fn settings(config: NodeConfig) -> Settings {
    let rollup = config.l1.map(|l1| Rollup { l1: l1.client(), address: l1.rollup_address, genesis: l1.genesis });
    Settings {
        replica: config.cluster.replica,
        data_directory: config.data_directory,
        disk: DiskNeeds::of(config.cluster.timers),
        keystore: config.keystore_path,
        rollup,
        witness: config.cluster.witness,
        signs_only: config.signs_only,
        ports: config.ports,
        cluster_directory: config.cluster.directory,
        cluster_listen: config.cluster.listen,
        public: config.rpc.public,
        admin: config.rpc.admin,
        external_ip: config.external_ip,
    }
}
