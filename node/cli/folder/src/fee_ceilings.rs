//! Gives the official nodes the ceilings for L1 fees that suit the replicas' cap. A node's own lower ceiling stays.
//!
//! Source: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/config.ts` and `readonly_l1_tx_utils.ts`.

#[cfg(test)]
mod tests;

use ollin_keystore::{FeeCeiling, FeeCeilings};
use ollin_protocol::amount::as_gwei;

use crate::source::env_file::EnvVariables;

/// The ceilings that a node was seen to have without Ollin's file, in the order of `FeeCeiling::ALL`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SeenCeilings([SeenCeiling; 2]);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SeenCeiling {
    /// The lowest value that was seen.
    wei: Option<u128>,
    /// True if both the node's own files and its process were seen, so that no lower value can be hidden.
    is_complete: bool,
}

/// Returns the value that these variables give to a node's `ceiling`, or `None` if they set none.
pub(crate) fn wei_in(ceiling: FeeCeiling, variables: &EnvVariables) -> Option<u128> {
    let former_variable = match ceiling {
        FeeCeiling::Gas => "L1_FEE_PER_GAS_GWEI_MAX",
        FeeCeiling::BlobGas => "L1_BLOB_FEE_PER_GAS_GWEI_MAX",
    };
    let text = variables.get(ceiling.variable()).or(variables.get(former_variable))?.trim();
    // A node reads the longest beginning that is a number, so `20gwei` is a ceiling too.
    let gwei: f64 = (1..=text.len()).rev().find_map(|end| text.get(..end)?.parse().ok())?;
    format!("{:.0}", gwei * 1e9).parse().ok().filter(|wei| *wei > 0)
}

impl SeenCeilings {
    /// Reads the variables of a node's own files and of its process, each of which is `None` if it is unknown. `delivered` has the
    /// variables of Ollin's file on that host.
    pub fn of(configured: Option<&EnvVariables>, running: Option<&EnvVariables>, delivered: &EnvVariables) -> Self {
        Self(FeeCeiling::ALL.map(|ceiling| {
            // The process tells nothing about a variable that Ollin's file overrides.
            let sources = [configured, running.filter(|_| !delivered.contains_key(ceiling.variable()))];
            SeenCeiling {
                wei: sources.into_iter().flatten().filter_map(|variables| wei_in(ceiling, variables)).min(),
                is_complete: sources.iter().all(Option::is_some),
            }
        }))
    }

    /// Returns the node's own ceilings, given those that were `known` before. Only a complete observation raises or removes one.
    pub(crate) fn update(self, known: &EnvVariables) -> EnvVariables {
        let updated = |(ceiling, seen): (FeeCeiling, SeenCeiling)| {
            let kept = wei_in(ceiling, known).filter(|_| !seen.is_complete);
            Some((ceiling.variable().to_owned(), as_gwei(seen.wei.into_iter().chain(kept).min()?)))
        };
        FeeCeiling::ALL.into_iter().zip(self.0).filter_map(updated).collect()
    }
}

/// Returns the ceilings for Ollin's file. A node's `own` lower ceiling is left out, so that the node's own files go on deciding it.
/// `settings` are the node's in `cluster.toml`, where a former name would be hidden by the present one.
pub(crate) fn generated_ceilings(for_cap: FeeCeilings, own: &EnvVariables, settings: &EnvVariables) -> EnvVariables {
    let generated = |ceiling: FeeCeiling| {
        let wei = for_cap.wei(ceiling).min(wei_in(ceiling, settings).unwrap_or(u128::MAX));
        wei_in(ceiling, own).is_none_or(|own| own >= wei).then(|| (ceiling.variable().to_owned(), as_gwei(wei)))
    };
    FeeCeiling::ALL.into_iter().filter_map(generated).collect()
}

/// Returns the companion's setting that states its node's ceilings, unless the replicas assume the right ones anyway. `given` has
/// the variables of Ollin's file.
pub(crate) fn companion_setting(for_cap: FeeCeilings, own: &EnvVariables, given: &EnvVariables) -> Option<(String, String)> {
    // The replicas read no ceiling of more than nine digits.
    const HIGHEST_WEI: u128 = 10_u128.pow(18) - 1;
    let in_effect = EnvVariables::from_iter(own.clone().into_iter().chain(given.clone()));
    let ceilings = FeeCeilings::from_fn(|ceiling| match wei_in(ceiling, &in_effect) {
        Some(wei) => wei.min(HIGHEST_WEI),
        None if in_effect.contains_key(ceiling.variable()) => HIGHEST_WEI,
        None => FeeCeilings::OF_OFFICIAL_NODE.wei(ceiling),
    });
    let value = format!("{},{}", as_gwei(ceilings.gas_wei), as_gwei(ceilings.blob_gas_wei));
    (ceilings != for_cap).then(|| ("OLLIN_NODE_FEE_CEILINGS".to_owned(), value))
}
