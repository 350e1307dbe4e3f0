//! Connection to L1 and lookup of the rollup for the staking commands. The flags and environment variables have the same names as
//! in `ollin start`.

use std::path::Path;
use std::time::Duration;

use alloy::primitives::{Address, address};
use ollin_console::address::AddressArgument;
use ollin_console::path::PathArgument;
use ollin_console::{errln, secret};
use ollin_folder::source::{DESCRIPTION_FILE, Description, SourceFolder, Standing};
use ollin_keys::KeysError;
use ollin_keystore::AttesterEntry;
use ollin_l1::diagnostics::ExecutionEndpoint;
use ollin_l1::staking::StakingTerms;
use ollin_l1::{L1, L1ClientConfig};
use ollin_schema::RefusalCode;
use url::Url;

use crate::error::StakeError;
use crate::keystore_need::KeystoreNeed;

/// The timeout of one L1 request. It can be long, because these commands are interactive and have no slot deadline.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The duration of an L1 slot in seconds. The staking commands use it only to set how often endpoints are probed.
const L1_SLOT_S: u64 = 12;
const REGISTRY: &str = "--registry-address (REGISTRY_CONTRACT_ADDRESS)";
/// The known registry contract addresses by L1 chain id, for Aztec's mainnet, its testnet on Sepolia, and the development L1.
///
/// Source of the first two: `network_config.json` of github.com/AztecProtocol/networks at 0d6c8c8, which the official node
/// downloads.
const REGISTRIES: [(u64, Address); 3] = [
    (1, address!("35b22e09Ee0390539439E24f06Da43D83f90e298")),
    (11_155_111, address!("a0bfb1b494fb49041e5c6e8c2c1be09cd171c6ba")),
    (31_337, address!("610178da211fef7d417bc0e6fed39f05609ad788")),
];

// The text fields are parsed later, because an error from clap would print a URL together with its API key.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Network")]
pub(crate) struct ConnectionArgs {
    /// L1 execution endpoints, separated by commas
    #[arg(long, global = true, value_name = "URLS", env = "ETHEREUM_HOSTS", hide_env_values = true)]
    l1_rpc_urls: Option<String>,
    /// Chain id that the L1 endpoints must serve; defaults to that of the first endpoint that responds
    #[arg(long, global = true, value_name = "ID", env = "L1_CHAIN_ID")]
    l1_chain_id: Option<String>,
    /// Address of the registry contract; has a default for mainnet, the testnet on Sepolia and the development L1
    #[arg(long, global = true, value_name = "ADDRESS", env = "REGISTRY_CONTRACT_ADDRESS", hide_env_values = true)]
    registry_address: Option<String>,
    /// Rollup version; defaults to the registry's canonical rollup
    #[arg(long, global = true, value_name = "VERSION", env = "ROLLUP_VERSION")]
    rollup_version: Option<String>,
    /// Keystore that lists your attesters and publishers
    #[arg(long, global = true, value_name = "PATH", env = "KEY_STORE_DIRECTORY", hide_env_values = true)]
    #[arg(value_parser = PathArgument::input_or_empty())]
    key_store_directory: Option<PathArgument>,
}

/// The context of a staking command: the L1 connection, the rollup's staking parameters and the operator's attesters.
pub(crate) struct StakeContext {
    pub(crate) l1: L1,
    pub(crate) terms: StakingTerms,
    /// The attesters in the operator's keystore. The list is empty if no keystore was given, or if the command goes on
    /// without it.
    pub(crate) ours: Vec<AttesterEntry>,
}

impl StakeContext {
    pub(crate) fn address(&self) -> Address {
        self.l1.contracts().rollup
    }
}

impl ConnectionArgs {
    /// Connects with the defaults of the current folder. A fault in the folder does not stop a command that names its endpoints.
    pub(crate) async fn connect(&self, need: KeystoreNeed) -> Result<StakeContext, StakeError> {
        match self.with_defaults_of_folder(Path::new(".")) {
            Ok(mut completed) => {
                let uses_folders_keys = self.key_store_directory.is_none() && completed.key_store_directory.is_some();
                // If the copy fails, loading the keystores themselves names the fault, or does without them.
                let copy = uses_folders_keys.then(|| SourceFolder::open(Path::new(".")).ok()?.loadable_keys().ok()?).flatten();
                if let Some(copy) = &copy {
                    completed.key_store_directory = copy.path().join("keys").try_into().ok();
                }
                completed.connect_as_given(need).await
            }
            Err(error) if non_empty(&self.l1_rpc_urls).is_some() => {
                errln!(
                    "warning: going on without this folder's settings and keys: {}",
                    secret::hide_arguments(&error.to_string())
                );
                self.connect_as_given(need).await
            }
            Err(error) => Err(error),
        }
    }

    async fn connect_as_given(&self, need: KeystoreNeed) -> Result<StakeContext, StakeError> {
        let rpc_urls = self.urls()?;
        self.named_registry()?;
        let rollup_version = non_empty(&self.rollup_version).filter(|text| *text != "canonical").map(str::parse).transpose();
        let rollup_version = rollup_version
            .map_err(|_| invalid_setting("--rollup-version (ROLLUP_VERSION)", "expected a number or `canonical`"))?;
        let keystore = self.key_store_directory.as_deref().filter(|path| !path.as_os_str().is_empty());
        let ours = keystore.map(|path| need.read_attesters(path));
        let ours = ours.transpose().map_err(KeysError::from)?.unwrap_or_default();

        let chain_id = self.chain_id(&rpc_urls).await?;
        let l1 = L1::connect(L1ClientConfig {
            rpc_urls,
            consensus_urls: Vec::new(),
            blob_file_store_urls: Vec::new(),
            trace_urls: Vec::new(),
            registry: self.registry(chain_id)?,
            rollup_version,
            expected_chain_id: Some(chain_id),
            ethereum_slot_duration: L1_SLOT_S,
            request_timeout: REQUEST_TIMEOUT,
        })
        .await?;
        Ok(StakeContext { terms: l1.staking_terms().await?, l1, ours })
    }

    /// Completes the arguments from the `cluster.toml` in `root`, if there is one.
    pub(crate) fn with_defaults_of_folder(&self, root: &Path) -> Result<Self, StakeError> {
        if !root.join(DESCRIPTION_FILE).exists() {
            return Ok(self.clone());
        }
        let folder = SourceFolder::open(root).map_err(|error| StakeError::refused(RefusalCode::Folder, format!("{error:#}")))?;
        let setting = |given: &Option<String>, name| given.clone().or_else(|| setting_of(folder.description(), name));
        let keys = folder.description().keys.as_ref().and_then(|keys| root.join(keys).try_into().ok());
        Ok(Self {
            l1_rpc_urls: setting(&self.l1_rpc_urls, "ETHEREUM_HOSTS"),
            l1_chain_id: setting(&self.l1_chain_id, "L1_CHAIN_ID"),
            registry_address: setting(&self.registry_address, "REGISTRY_CONTRACT_ADDRESS"),
            // Replicas read that setting only until their cluster is created, so the folder's may name a rollup that has ended.
            rollup_version: self.rollup_version.clone(),
            key_store_directory: self.key_store_directory.clone().or(keys),
        })
    }

    pub(crate) fn keystore(&self) -> Result<&Path, StakeError> {
        let path = self.key_store_directory.as_deref().filter(|path| !path.as_os_str().is_empty());
        path.ok_or_else(|| invalid_setting("--key-store-directory (KEY_STORE_DIRECTORY)", "name the keystore's file or folder"))
    }

    /// Returns the endpoints, of which there is at least one.
    pub(crate) fn urls(&self) -> Result<Vec<Url>, StakeError> {
        const URLS: &str = "--l1-rpc-urls (ETHEREUM_HOSTS)";
        if non_empty(&self.l1_rpc_urls).is_some_and(|text| text.starts_with('[') && text.ends_with(']')) {
            return Err(invalid_setting(
                URLS,
                "this is a JSON list: write the items as first,second without brackets and quotes",
            ));
        }
        let url = |text| Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let rpc_urls: Option<Vec<Url>> = non_empty(&self.l1_rpc_urls).and_then(|text| text.split(',').map(url).collect());
        rpc_urls.ok_or_else(|| invalid_setting(URLS, "expected L1 endpoints, each with http:// or https://"))
    }

    fn named_registry(&self) -> Result<Option<Address>, StakeError> {
        non_empty(&self.registry_address)
            .map(|text| AddressArgument::non_zero(text).map(AddressArgument::get))
            .transpose()
            .map_err(|fault| invalid_setting(REGISTRY, fault))
    }

    pub(crate) fn registry(&self, chain_id: u64) -> Result<Address, StakeError> {
        let known = REGISTRIES.iter().find(|(chain, _)| *chain == chain_id).map(|(_, registry)| *registry);
        self.named_registry()?
            .or(known)
            .ok_or_else(|| invalid_setting(REGISTRY, format!("none is known for chain {chain_id}: name it")))
    }

    /// Returns the chain id of the first endpoint that responds and, if `--l1-chain-id` is set, serves that chain.
    pub(crate) async fn chain_id(&self, urls: &[Url]) -> Result<u64, StakeError> {
        const CHAIN: &str = "--l1-chain-id (L1_CHAIN_ID)";
        let expected = non_empty(&self.l1_chain_id)
            .map(str::parse::<u64>)
            .transpose()
            .map_err(|_| invalid_setting(CHAIN, "expected a number"))?;
        let mut failure = invalid_setting(CHAIN, "no endpoint is named");
        for url in urls {
            let endpoint = ExecutionEndpoint::new(url, REQUEST_TIMEOUT)?;
            failure = match (endpoint.chain_id().await, expected) {
                (Ok(found), Some(expected)) if found != expected => invalid_setting(
                    CHAIN,
                    format!("it is {expected}, and {} serves chain {found}: correct one of them", endpoint.name),
                ),
                (Ok(found), _) => return Ok(found),
                (Err(error), _) => error.into(),
            };
        }
        Err(failure)
    }
}

/// Returns the setting of all hosts, or else that of the first host that has one of its own.
fn setting_of(description: &Description, name: &str) -> Option<String> {
    let mut hosts = description.hosts.values().filter(|host| host.standing != Standing::Removed);
    description.settings.get(name).or_else(|| hosts.find_map(|host| host.settings.get(name))).cloned()
}

fn non_empty(setting: &Option<String>) -> Option<&str> {
    setting.as_deref().filter(|text| !text.is_empty())
}

fn invalid_setting(setting: &str, fault: impl std::fmt::Display) -> StakeError {
    StakeError::refused(RefusalCode::Setting, format!("{setting}: {fault}"))
}
