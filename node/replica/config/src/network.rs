//! The networks that the official node knows, the defaults that they bring, and the settings that are dangerous on a public
//! chain.
//!
//! Only a replica with `--sequencer` takes a network's profile and file. Whether the network's rollup fits is decided later, by L1.

mod file;
mod location;
mod profile;
mod resolve;

pub(crate) use file::NetworkFile;
pub use resolve::{NetworkSettings, registry_of_network};

use crate::fault::ExpectedValue;
use crate::layer::MergedSettings;
use crate::origin::SettingOrigin;
use crate::reader::SettingsReader;
use crate::request::Modules;
use crate::{L1Config, parse};

const MAINNET_CHAIN_ID: u64 = 1;
const SEPOLIA_CHAIN_ID: u64 = 11_155_111;
/// The chain ids of Ethereum mainnet, Sepolia, Holesky and Hoodi.
const PUBLIC_CHAIN_IDS: [u64; 4] = [MAINNET_CHAIN_ID, SEPOLIA_CHAIN_ID, 17_000, 560_048];

/// The network names that the official node accepts.
///
/// Source: npm @aztec/foundation 4.1.2, `src/config/network_name.ts`.
const OFFICIAL_NETWORKS: [&str; 8] =
    ["local", "testnet", "alpha-testnet", "mainnet", "devnet", "staging-ignition", "staging-public", "next-net"];

/// The keys of the settings whose values and origins are summarized for the operator.
const SUMMARIZED: [&str; 5] = ["l1.chain_id", "l1.registry_address", "proofs.real", "p2p.enabled", "sequencer.block_duration_ms"];

/// Checks whether the chain id belongs to a public L1, where real stake may be at risk.
pub fn is_public_chain(chain_id: u64) -> bool {
    PUBLIC_CHAIN_IDS.contains(&chain_id)
}

/// Checks that the `NETWORK` setting is known and matches the L1 chain id.
pub(crate) fn check(reader: &mut SettingsReader<'_>, chain_id: Option<u64>) {
    let expected = reader.required("network", chain_of).flatten();
    if let Some((expected, _)) = expected.zip(chain_id).filter(|(expected, chain_id)| expected != chain_id) {
        reader.refuse("l1.chain_id", ExpectedValue::rule("the chain of NETWORK").remedy(format!("set L1_CHAIN_ID={expected}")));
    }
}

/// Returns the L1 chain id of the named network, or `None` for `local`, which may use any L1.
fn chain_of(name: &str) -> Result<Option<u64>, ExpectedValue> {
    match name {
        "local" => Ok(None),
        "mainnet" => Ok(Some(MAINNET_CHAIN_ID)),
        _ if OFFICIAL_NETWORKS.contains(&name) => Ok(Some(SEPOLIA_CHAIN_ID)),
        _ => {
            Err(ExpectedValue::rule(format!("one of {}", OFFICIAL_NETWORKS.join(", ")))
                .remedy(format!("Unknown network: {name}")))
        }
    }
}

/// Returns the name of the network whose profile and file this replica takes. Returns `None` on `local`, without `--sequencer`,
/// and on a witness that does not read L1.
fn joined(layers: &MergedSettings, modules: Modules) -> Option<&'static str> {
    let setting = &layers.get("network")?.text;
    let name = OFFICIAL_NETWORKS.into_iter().find(|name| name == setting && *name != "local")?;
    let reads_l1 = !is_on(layers, "cluster.witness") || L1Config::is_set(&SettingsReader::new(layers, &mut Vec::new()));
    (modules.sequencer && reads_l1).then_some(if name == "alpha-testnet" { "testnet" } else { name })
}

fn is_on(layers: &MergedSettings, key: &str) -> bool {
    layers.get(key).is_some_and(|value| parse::switch(&value.text) == Ok(true))
}

fn public_chain(layers: &MergedSettings) -> Option<u64> {
    layers.get("l1.chain_id")?.text.parse().ok().filter(|chain_id| is_public_chain(*chain_id))
}

/// Gives the settings that the operator has not set their network's values. The network's file takes precedence over the built-in
/// profile, as on the official node.
pub(crate) fn add_defaults(layers: &mut MergedSettings, modules: Modules, file: Option<&NetworkFile>) {
    if let Some(network) = joined(layers, modules) {
        if let Some(file) = file {
            for (variable, value) in &file.values {
                layers.replace_default(variable, value, SettingOrigin::NetworkFile(file.description.clone()));
            }
        }
        for (variable, value) in profile::of(network) {
            layers.replace_default(variable, value, SettingOrigin::Profile(network));
        }
    }
    if modules.sequencer && public_chain(layers).is_some() {
        layers.replace_default("PROVER_REAL_PROOFS", "true", SettingOrigin::PublicChain);
    }
    // A drop-in replica takes no profile, but must know how late the official nodes may sign a block.
    if !modules.sequencer && public_chain(layers).is_some() {
        let (variable, seconds) = profile::L1_PUBLISHING_TIME;
        layers.replace_default(variable, seconds, SettingOrigin::PublicChain);
    }
}

/// Refuses the settings that would cost stake on Ethereum mainnet, warns about them on other public chains, and summarizes what
/// the network has set.
pub(crate) fn review(layers: &MergedSettings, reader: &mut SettingsReader<'_>, modules: Modules) -> NetworkSettings {
    let network = joined(layers, modules);
    let mut warnings = Vec::new();
    if network.is_some() {
        reader.optional("network_file", location::Location::parse);
    } else if reader.is_set("network_file") {
        let reason = "the network's file is read only with --sequencer, on another network than `local`";
        warnings.push(format!("NETWORK_CONFIG_LOCATION is set and ignored: {reason}"));
    }
    let summary = network.map(|network| {
        let settings = SUMMARIZED.into_iter().filter_map(|key| {
            let value = layers.get(key)?;
            Some(format!("{key} = {} ({})", value.text, value.origin))
        });
        format!("{network}: {}", ollin_text::comma_separated(settings))
    });
    if let Some(chain_id) = public_chain(layers).filter(|_| modules.sequencer && !is_on(layers, "cluster.witness")) {
        warnings.extend(review_public_chain(layers, reader, (network, chain_id)));
    }
    NetworkSettings::new(summary, warnings)
}

fn review_public_chain(
    layers: &MergedSettings,
    reader: &mut SettingsReader<'_>,
    (network, chain_id): (Option<&str>, u64),
) -> Vec<String> {
    let is_off = |key| layers.get(key).is_some_and(|value| parse::switch(&value.text) == Ok(false));
    let mut warnings = Vec::new();
    if is_off("proofs.real") {
        let danger = "a block with a forged transaction cannot be proven, and its proposer and attesters can be slashed";
        if chain_id == MAINNET_CHAIN_ID {
            reader.refuse(
                "proofs.real",
                ExpectedValue::rule("true on Ethereum mainnet").remedy(format!("unset it, because {danger}")),
            );
        } else if network != Some("devnet") && !is_on(layers, "proofs.force_verification") {
            warnings.push(format!("PROVER_REAL_PROOFS is false on the public chain {chain_id}: unset it, because {danger}"));
        }
    }
    if is_off("p2p.enabled") {
        let danger = "without peers, the cluster misses its attestations and can be slashed for inactivity";
        if chain_id == MAINNET_CHAIN_ID {
            let remedy = format!("set P2P_ENABLED=true, because {danger}");
            reader.refuse("p2p.enabled", ExpectedValue::rule("true on Ethereum mainnet").remedy(remedy));
        } else {
            warnings.push(format!("p2p is off on the public chain {chain_id}: set P2P_ENABLED=true, because {danger}"));
        }
    }
    if is_on(layers, "rpc.disable_admin_api_key") {
        let danger = "whoever reaches the admin port can stop the cluster from signing";
        warnings.push(format!("AZTEC_DISABLE_ADMIN_API_KEY is true on the public chain {chain_id}: unset it, because {danger}"));
    }
    warnings
}

#[cfg(test)]
mod tests;
