//! Networks that the official node knows, and who may run on them.

use crate::fault::Expected;
use crate::reader::Reader;
use crate::request::Modules;

const MAINNET_CHAIN_ID: u64 = 1;
const SEPOLIA_CHAIN_ID: u64 = 11_155_111;
/// With Holesky and Hoodi.
const PUBLIC_CHAIN_IDS: [u64; 4] = [MAINNET_CHAIN_ID, SEPOLIA_CHAIN_ID, 17_000, 560_048];

/// Source: npm @aztec/foundation 4.1.2, `src/config/network_name.ts`.
const OFFICIAL: [&str; 8] =
    ["local", "testnet", "alpha-testnet", "mainnet", "devnet", "staging-ignition", "staging-public", "next-net"];

/// Whether real stake may lie on that L1.
pub fn is_public_chain(chain_id: u64) -> bool {
    PUBLIC_CHAIN_IDS.contains(&chain_id)
}

/// Holds the network against the chain id. Nobody may stake on a sequencer that checks no proofs; a replica that only signs leaves
/// that to official nodes, and runs on every network.
pub(crate) fn check(reader: &mut Reader<'_>, modules: Modules, chain_id: Option<u64>) {
    let expected = reader.required("network", |name| chain_of(name, modules)).flatten();
    let Some(chain_id) = chain_id else { return };
    if modules.sequencer && is_public_chain(chain_id) {
        let remedy = "this version checks no proofs yet, and builds for development networks only. Without --sequencer it signs for official nodes";
        reader.refuse("l1.chain_id", Expected::rule("no public chain").remedy(remedy));
    } else if let Some(expected) = expected.filter(|expected| *expected != chain_id) {
        reader.refuse("l1.chain_id", Expected::rule("the chain of NETWORK").remedy(format!("set L1_CHAIN_ID={expected}")));
    }
}

/// The L1 of a network; `local` may be on any.
fn chain_of(name: &str, modules: Modules) -> Result<Option<u64>, Expected> {
    let rule = Expected::rule(if modules.sequencer {
        "local with --sequencer".to_owned()
    } else {
        format!("one of {}", OFFICIAL.join(", "))
    });
    match name {
        "local" => Ok(None),
        _ if !OFFICIAL.contains(&name) => Err(rule.remedy(format!("Unknown network: {name}"))),
        _ if modules.sequencer => Err(rule.remedy(format!("cannot yet check proofs on {name}"))),
        "mainnet" => Ok(Some(MAINNET_CHAIN_ID)),
        _ => Ok(Some(SEPOLIA_CHAIN_ID)),
    }
}
