//! Networks that the official node knows, and the one that this version runs on.

use crate::fault::Expected;

/// Source: npm @aztec/foundation 4.1.2, `src/config/network_name.ts`.
const OFFICIAL: [&str; 8] =
    ["local", "testnet", "alpha-testnet", "mainnet", "devnet", "staging-ignition", "staging-public", "next-net"];

/// Accepts `local` only: nobody may stake on a node that checks no proofs and has no peers.
pub(crate) fn parse(text: &str) -> Result<(), Expected> {
    match text {
        "local" => Ok(()),
        other if OFFICIAL.contains(&other) => {
            Err(Expected::rule("local").remedy(format!("cannot yet check proofs or reach peers on {other}")))
        }
        other => Err(Expected::rule("local").remedy(format!("Unknown network: {other}"))),
    }
}
