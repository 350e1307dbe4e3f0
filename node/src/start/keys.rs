//! Loads the keystore and connects to the hardware module at a replica's start.

use anyhow::Context;
use ollin_config::NodeConfig;
use ollin_keystore::{BareAddresses, HardwareModule, Keystore, KeystorePurpose, UnboundKeystore};
use tokio::sync::oneshot;

/// Starts connecting to the hardware module, if the settings name one.
pub(super) fn start_module(config: &NodeConfig) -> anyhow::Result<Option<HardwareModule>> {
    let Some(settings) = config.hardware_module.clone() else { return Ok(None) };
    // A refused PIN is noted in this directory. Otherwise a first start that fails again and again would lock the token.
    let directory = &config.data_directory;
    std::fs::create_dir_all(directory).with_context(|| format!("DATA_DIRECTORY {} cannot be created", directory.display()))?;
    Ok(Some(HardwareModule::start(settings, Some(directory)).context("the thread for the hardware module")?))
}

/// Loads the keystore on a thread outside the runtime. Decrypting many keys takes minutes, and a stop must not wait for that.
pub(super) async fn load(config: &NodeConfig, module: Option<&HardwareModule>) -> anyhow::Result<UnboundKeystore> {
    let Some(path) = config.keystore_path.clone() else { return Ok(Keystore::without_keys()) };
    let purpose = if config.signs_only { KeystorePurpose::Signing } else { KeystorePurpose::Sequencing };
    let (bare_addresses, (done, loaded)) = (BareAddresses::for_module(module), oneshot::channel());
    // An error of `send` only means that the replica is stopping.
    let read = move || drop(done.send(Keystore::load_at_start(&path, purpose, bare_addresses)));
    std::thread::Builder::new().name("keystore-load".to_owned()).spawn(read)?;
    let keystore = loaded.await.context("the thread that loads the keystore has ended")??;
    Ok(keystore.with_module(module.map(|module| module.client().clone())))
}
