//! Loads the settings together with the network's file, and keeps a copy of that file.
//!
//! A replica's first start needs the file. Later starts must not depend on a web server, so they fall back on the copy whenever
//! the file cannot be read or is refused.

use std::path::PathBuf;

use super::NetworkFile;
use super::location::{Location, read_file};
use crate::fault::{ConfigError, ConfigFault};
use crate::layer::MergedSettings;
use crate::request::{Environment, StartRequest};
use crate::{NodeConfig, parse, setting};

/// What a replica's network has contributed to its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkSettings {
    /// The network's name and its main settings, each with its origin. `None` if the replica takes no network's defaults.
    pub summary: Option<String>,
    /// Warnings about the network's file, and about settings that are dangerous on a public chain.
    pub warnings: Vec<String>,
    /// The path of the copy, and the content of the file that was just read and accepted.
    new_copy: Option<(PathBuf, Vec<u8>)>,
}

/// The places from which one replica gets the network's file.
struct FileSources {
    network: &'static str,
    /// The locations to try in turn. The list is never empty.
    locations: Vec<Location>,
    /// The path of the copy. `None` if `DATA_DIRECTORY` is missing or invalid.
    copy_path: Option<PathBuf>,
    /// True if the operator has set the registry's address.
    has_registry: bool,
    /// True if the replica may start with neither the file nor its copy. This holds once it has a signing log, and for an
    /// operator who names the registry and no file.
    is_optional: bool,
}

impl NetworkSettings {
    pub(super) const fn new(summary: Option<String>, warnings: Vec<String>) -> Self {
        Self { summary, warnings, new_copy: None }
    }

    /// Saves the network's file in the data directory, for later starts. Call it only once the replica has started with it, because
    /// later starts keep the registry that the copy names.
    ///
    /// # Errors
    /// If the copy cannot be written. An earlier copy then stays whole.
    pub fn save_copy(&self) -> std::io::Result<()> {
        let Some((path, bytes)) = &self.new_copy else { return Ok(()) };
        ollin_text::replace(path, 0o666, bytes)
    }
}

impl NodeConfig {
    /// Reads and validates all settings. With `--sequencer` on another network than `local`, it first reads the network's file,
    /// which may take a few seconds. It writes nothing.
    ///
    /// # Errors
    /// [`ConfigError`], which lists every problem found.
    pub async fn resolve(request: &StartRequest, environment: &Environment) -> Result<Self, ConfigError> {
        let Some(sources) = FileSources::of(request, environment) else { return Self::load(request, environment) };
        let load = |file: &NetworkFile| Self::load_with(request, environment, Some(file));
        let copy = sources.read_copy();
        let problem = match (sources.fetch().await, &copy) {
            (Err(problem), _) => problem,
            // The signing log may be bound to a rollup that only the earlier registry lists.
            (Ok((file, _)), Some(copy)) if file.registry != copy.registry && !sources.has_registry => {
                ConfigFault::plain(format!(
                    "{} now names the registry {} instead of {} (a cluster stays on its registry, so the new one needs a new cluster)",
                    file.description, file.registry, copy.registry
                ))
            }
            (Ok((file, bytes)), _) => match load(&file) {
                Ok(mut config) => {
                    config.network.new_copy = sources.copy_path.map(|path| (path, bytes));
                    return Ok(config);
                }
                Err(error) if copy.is_none() && !sources.is_optional => return Err(error),
                Err(error) => ConfigFault::plain(ollin_text::comma_separated(&error.faults)),
            },
        };
        let refusal =
            ConfigFault::plain(format!("{problem}: set NETWORK_CONFIG_LOCATION to the URL or the path of a valid file"));
        let (mut config, fallback) = match copy {
            Some(copy) => (load(&copy)?, format!("using {}", copy.description)),
            None if sources.is_optional => {
                let with_refusal = |error: ConfigError| ConfigError { faults: [vec![refusal], error.faults].concat() };
                (Self::load(request, environment).map_err(with_refusal)?, "starting without the file".to_owned())
            }
            None => return Err(ConfigError { faults: vec![refusal] }),
        };
        config.network.warnings.push(format!("{problem}: {fallback}"));
        Ok(config)
    }
}

/// Reads a network's registry from the file at `location`, or else from Aztec's.
///
/// # Errors
/// If no valid file can be read.
pub async fn registry_of_network(
    network: &'static str,
    location: Option<&str>,
) -> Result<alloy_primitives::Address, ConfigFault> {
    let named = location.map(Location::parse).transpose();
    let named = named.map_err(|_| ConfigFault::plain("NETWORK_CONFIG_LOCATION is neither a URL nor a path".to_owned()))?;
    let locations = named.map_or_else(Location::official, |location| vec![location]);
    let (file, _) = FileSources { network, locations, copy_path: None, has_registry: false, is_optional: false }.fetch().await?;
    Ok(file.registry)
}

impl FileSources {
    /// Returns `None` if the replica reads no network's file, or if the file's location is invalid. Faults in the settings are
    /// ignored here, because loading them reports each one.
    fn of(request: &StartRequest, environment: &Environment) -> Option<Self> {
        let environment = environment.iter().map(|(name, value)| (name.clone(), ollin_text::unquoted(value))).collect();
        let layers =
            MergedSettings::merge(setting::SETTINGS, (&request.flags, request.file.as_deref()), &environment, &mut Vec::new())
                .ok()?;
        let network = super::joined(&layers, request.modules)?;
        let named = layers.get("network_file").map(|value| Location::parse(&value.text)).transpose().ok()?;
        let directory = layers.get("data_directory").and_then(|value| parse::path(&value.text).ok());
        let has_log = directory.as_ref().is_some_and(|directory| directory.join("consensus").exists());
        let has_registry = layers.get("l1.registry_address").is_some();
        Some(Self {
            network,
            is_optional: has_log || has_registry && named.is_none(),
            locations: named.map_or_else(Location::official, |location| vec![location]),
            copy_path: directory.map(|directory| directory.join(format!("network-{network}.json"))),
            has_registry,
        })
    }

    /// Returns the first valid file with its bytes, or else the problem at each location.
    async fn fetch(&self) -> Result<(NetworkFile, Vec<u8>), ConfigFault> {
        let mut problems = Vec::new();
        for location in &self.locations {
            let (description, remark) = (format!("the network's file at {location}"), location.access_remark());
            match location.read().await {
                Ok(bytes) => match NetworkFile::parse(&bytes, self.network, description.clone()) {
                    Ok(file) => return Ok((file, bytes)),
                    Err(error) => problems.push(format!("{description} {error}{remark}")),
                },
                Err(error) => problems.push(format!("{description} cannot be read ({error}){remark}")),
            }
        }
        Err(ConfigFault::plain(problems.join(", and ")))
    }

    /// Returns the copy that an earlier start saved. A damaged copy counts as missing, and the next valid file replaces it.
    fn read_copy(&self) -> Option<NetworkFile> {
        let path = self.copy_path.as_ref()?;
        let description = format!("the copy of the network's file at {}", path.display());
        NetworkFile::parse(&read_file(path).ok()?, self.network, description).ok()
    }
}
