//! Derives the official nodes' ceilings for L1 fees from the replicas' cap on one transaction. A node's own lower ceiling stays.
//!
//! Source: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/config.ts` and `readonly_l1_tx_utils.ts`.

#[cfg(test)]
mod tests;

use ollin_protocol::amount::as_gwei;

use crate::source::env_file::EnvVariables;

/// The gas limit of the most expensive checkpoint, which is the first of an epoch.
///
/// A ceiling for the limit of 16,777,216, which a node uses if it cannot simulate, would be ten times lower. It would cost
/// checkpoints that the cap allows, and would leave a cancellation no room to outbid the transaction that it replaces.
const CHECKPOINT_GAS: u128 = 1_750_000;
/// The blob gas of a checkpoint with six blobs, times the factor of three speed-ups. A node's speed-ups ignore its blob ceiling.
const CHECKPOINT_BLOB_GAS: u128 = 6 * 131_072 * 8;

/// A limit on the price that a node offers to L1. Each node has two.
#[derive(Clone, Copy)]
pub(crate) enum FeeCeiling {
    Gas,
    BlobGas,
}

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

impl FeeCeiling {
    pub(crate) const ALL: [Self; 2] = [Self::Gas, Self::BlobGas];

    pub(crate) const fn variable(self) -> &'static str {
        match self {
            Self::Gas => "L1_GAS_PRICE_MAX",
            Self::BlobGas => "L1_BLOB_FEE_PER_GAS_MAX",
        }
    }

    /// Returns the name that a node reads if [`Self::variable`] is not defined.
    const fn former_variable(self) -> &'static str {
        match self {
            Self::Gas => "L1_FEE_PER_GAS_GWEI_MAX",
            Self::BlobGas => "L1_BLOB_FEE_PER_GAS_GWEI_MAX",
        }
    }

    /// Returns the ceiling that suits the replicas' cap, rounded down to two digits. Gas gets four fifths of the cap.
    pub(crate) fn wei_for_cap(self, transaction_fee_wei: u128) -> u128 {
        let fifth = transaction_fee_wei / 5;
        let exact = match self {
            Self::Gas => 4 * fifth / CHECKPOINT_GAS,
            Self::BlobGas => fifth / CHECKPOINT_BLOB_GAS,
        };
        // A node reads a ceiling of zero as no ceiling.
        let wei = exact.max(1);
        wei - wei % 10_u128.pow(wei.ilog10().saturating_sub(1))
    }

    /// Returns the ceiling that these variables give to a node, or `None` if they set none.
    pub(crate) fn wei_in(self, variables: &EnvVariables) -> Option<u128> {
        let text = variables.get(self.variable()).or(variables.get(self.former_variable()))?.trim();
        // A node reads the longest beginning that is a number, so `20gwei` is a ceiling too.
        let gwei: f64 = (1..=text.len()).rev().find_map(|end| text.get(..end)?.parse().ok())?;
        format!("{:.0}", gwei * 1e9).parse().ok().filter(|wei| *wei > 0)
    }
}

impl SeenCeilings {
    /// Reads the variables of a node's own files and of its process, each of which is `None` if it is unknown. `delivered` has the
    /// variables of Ollin's file on that host.
    pub fn of(configured: Option<&EnvVariables>, running: Option<&EnvVariables>, delivered: &EnvVariables) -> Self {
        Self(FeeCeiling::ALL.map(|ceiling| {
            // The process tells nothing about a variable that Ollin's file overrides.
            let sources = [configured, running.filter(|_| !delivered.contains_key(ceiling.variable()))];
            SeenCeiling {
                wei: sources.into_iter().flatten().filter_map(|variables| ceiling.wei_in(variables)).min(),
                is_complete: sources.iter().all(Option::is_some),
            }
        }))
    }

    /// Returns the node's own ceilings, given those that were `known` before. Only a complete observation raises or removes one.
    pub(crate) fn update(self, known: &EnvVariables) -> EnvVariables {
        let updated = |(ceiling, seen): (FeeCeiling, SeenCeiling)| {
            let kept = ceiling.wei_in(known).filter(|_| !seen.is_complete);
            Some((ceiling.variable().to_owned(), as_gwei(seen.wei.into_iter().chain(kept).min()?)))
        };
        FeeCeiling::ALL.into_iter().zip(self.0).filter_map(updated).collect()
    }
}

/// Returns the ceilings for Ollin's file. A node's `own` lower ceiling is left out, so that the node's own files go on deciding it.
/// `settings` are the node's in `cluster.toml`, where a former name would be hidden by the present one.
pub(crate) fn generated_ceilings(transaction_fee_wei: u128, own: &EnvVariables, settings: &EnvVariables) -> EnvVariables {
    let generated = |ceiling: FeeCeiling| {
        let wei = ceiling.wei_for_cap(transaction_fee_wei).min(ceiling.wei_in(settings).unwrap_or(u128::MAX));
        ceiling.wei_in(own).is_none_or(|own| own >= wei).then(|| (ceiling.variable().to_owned(), as_gwei(wei)))
    };
    FeeCeiling::ALL.into_iter().filter_map(generated).collect()
}
