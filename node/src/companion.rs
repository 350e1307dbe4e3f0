//! The `ollin companion` command. It reads its settings and runs the companion of one official node until a stop signal arrives.

use anyhow::Context;
use clap::Args;
use ollin_config::{CompanionRequest, CompanionSettings};
use ollin_console::out;
use ollin_drop_in::Companion;
use ollin_telemetry::metric;

use crate::start::Signals;

/// The arguments of `ollin companion`.
#[derive(Debug, Args)]
pub(crate) struct CompanionArgs {
    /// Print the effective settings and exit
    #[arg(long)]
    print_config: bool,
    #[command(flatten)]
    request: CompanionRequest,
}

/// Runs `ollin companion` until a stop signal arrives.
///
/// # Errors
/// Fails if a setting is invalid or keeps the companion from starting.
pub(crate) fn run(arguments: &CompanionArgs) -> anyhow::Result<()> {
    ollin_telemetry::set_json(arguments.request.wants_json_log(&ollin_config::environment()));
    let settings = CompanionSettings::load(&arguments.request, &ollin_config::environment())?;
    if arguments.print_config {
        out!("{}", settings.print());
        return Ok(());
    }
    ollin_telemetry::init(&settings.log)?;
    crate::raise_open_file_limit();
    // One thread is enough. A companion only forwards bytes, which takes less time than waking a second thread.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(serve(&settings));
    // Do not wait for blocking tasks, because a DNS lookup of a replica's name may still hang.
    runtime.shutdown_background();
    ended
}

async fn serve(settings: &CompanionSettings) -> anyhow::Result<()> {
    let (mut signals, config) = (Signals::listen()?, &settings.companion);
    settings.notes.iter().for_each(|note| tracing::warn!("{note}"));
    let (metrics, process) =
        (metric::install_recorder(metric::COMPANION).context("metrics")?, metrics_process::Collector::default());
    process.describe();
    let render_metrics = Box::new(move || {
        process.collect();
        ollin_telemetry::collect_metrics();
        metrics.render()
    });
    let companion = Companion::open(config, render_metrics).await?;
    let signer_port = config.replica_signer_port.map(|_| config.signer_port);
    tracing::info!(address = %config.listen, config.database_port, signer_port, config.status_port, "companion started");
    companion.run(signals.wait()).await;
    Ok(())
}
