//! The networks that the official node knows, and the check of whether this replica may run on them.

use crate::fault::ExpectedValue;
use crate::reader::SettingsReader;
use crate::request::Modules;

const MAINNET_CHAIN_ID: u64 = 1;
const SEPOLIA_CHAIN_ID: u64 = 11_155_111;
/// The chain ids of Ethereum mainnet, Sepolia, Holesky and Hoodi.
const PUBLIC_CHAIN_IDS: [u64; 4] = [MAINNET_CHAIN_ID, SEPOLIA_CHAIN_ID, 17_000, 560_048];

/// The network names that the official node accepts.
///
/// Source: npm @aztec/foundation 4.1.2, `src/config/network_name.ts`.
const OFFICIAL_NETWORKS: [&str; 8] =
    ["local", "testnet", "alpha-testnet", "mainnet", "devnet", "staging-ignition", "staging-public", "next-net"];

/// Checks whether the chain id belongs to a public L1, where real stake may be at risk.
pub fn is_public_chain(chain_id: u64) -> bool {
    PUBLIC_CHAIN_IDS.contains(&chain_id)
}

/// Checks that the `NETWORK` setting matches the L1 chain id, and refuses `--sequencer` on a public chain.
///
/// Ollin's sequencer has not run with a public network's timing, so nobody should stake on it. A replica that only signs leaves building to the
/// official nodes, and may run on any network.
pub(crate) fn check(reader: &mut SettingsReader<'_>, modules: Modules, chain_id: Option<u64>) {
    let expected = reader.required("network", |name| chain_of(name, modules)).flatten();
    let Some(chain_id) = chain_id else { return };
    if modules.sequencer && is_public_chain(chain_id) {
        let remedy = "this version builds for development networks only. Without --sequencer it signs for official nodes";
        reader.refuse("l1.chain_id", ExpectedValue::rule("no public chain").remedy(remedy));
    } else if let Some(expected) = expected.filter(|expected| *expected != chain_id) {
        reader.refuse("l1.chain_id", ExpectedValue::rule("the chain of NETWORK").remedy(format!("set L1_CHAIN_ID={expected}")));
    }
}

/// Returns the L1 chain id of the named network, or `None` for `local`, which may use any L1. With `--sequencer`, only `local` is
/// accepted.
fn chain_of(name: &str, modules: Modules) -> Result<Option<u64>, ExpectedValue> {
    let rule = ExpectedValue::rule(if modules.sequencer {
        "local with --sequencer".to_owned()
    } else {
        format!("one of {}", OFFICIAL_NETWORKS.join(", "))
    });
    match name {
        "local" => Ok(None),
        _ if !OFFICIAL_NETWORKS.contains(&name) => Err(rule.remedy(format!("Unknown network: {name}"))),
        _ if modules.sequencer => Err(rule.remedy(format!("this version cannot build blocks on {name}"))),
        "mainnet" => Ok(Some(MAINNET_CHAIN_ID)),
        _ => Ok(Some(SEPOLIA_CHAIN_ID)),
    }
}
