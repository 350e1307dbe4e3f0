//! Finds the rollup to use, from the registry contract, the settings and the rollup that the cluster is bound to.
//!
//! Source: npm @aztec/ethereum 4.1.2, `src/contracts/registry.ts`.

use alloy::eips::BlockId;
use alloy::primitives::{Address, U256};

use crate::config::L1ClientConfig;
use crate::contract::{IRegistry, IRollup};
use crate::error::L1Error;
use crate::reader::ContractReader;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RollupId {
    pub chain_id: u64,
    pub address: Address,
}

/// Determines which rollup to use. `bound` is the rollup that the cluster is already bound to, and `named` is the address in
/// `ROLLUP_CONTRACT_ADDRESS`.
///
/// If `bound` is given, it is used, and must either equal `named` or be listed in the registry. Otherwise `named` is used if
/// given, or else the rollup that `config` selects in the registry.
pub(crate) async fn find(
    reader: &ContractReader,
    config: &L1ClientConfig,
    bound: Option<RollupId>,
    named: Option<Address>,
) -> Result<RollupId, L1Error> {
    let (registry, chain_id) = (config.registry, reader.chain_id().await?);
    if let Some(expected) = config.expected_chain_id.filter(|expected| *expected != chain_id) {
        return Err(L1Error::OtherChain { found: chain_id, expected });
    }
    reader.require_code("the registry of rollups", registry, chain_id).await?;
    let named = named.map(|address| RollupId { chain_id, address });
    if let Some(named) = named.filter(|named| bound.is_none_or(|bound| bound == *named)) {
        reader.require_code("the rollup of ROLLUP_CONTRACT_ADDRESS", named.address, chain_id).await?;
        return Ok(named);
    }
    let address = match (bound, config.rollup_version) {
        (Some(bound), _) if bound.chain_id == chain_id && is_registered(reader, config, bound).await? => return Ok(bound),
        (Some(RollupId { chain_id: bound_chain_id, address: bound }), _) => {
            return Err(L1Error::OtherRollup { bound, bound_chain_id, registry, chain_id });
        }
        (None, None) => canonical(reader, registry).await?,
        (None, Some(version)) => by_version_or_index(reader, registry, version).await?,
    };
    reader.require_code("the rollup that the registry names", address, chain_id).await?;
    Ok(RollupId { chain_id, address })
}

/// Checks whether the registry lists `rollup`. A registry keeps every rollup that was ever registered, keyed by the rollup's
/// version.
async fn is_registered(reader: &ContractReader, config: &L1ClientConfig, rollup: RollupId) -> Result<bool, L1Error> {
    let listed = async {
        reader.require_code("the cluster's rollup", rollup.address, rollup.chain_id).await?;
        let version = reader.call("Rollup.getVersion", rollup.address, IRollup::getVersionCall {}).await?;
        if let Some(set) = config.rollup_version.filter(|set| version != *set) {
            tracing::info!(set, bound = %version, "the cluster is bound to its rollup: ROLLUP_VERSION has no effect any more");
        }
        reader.call("Registry.getRollup", config.registry, IRegistry::getRollupCall { version }).await
    };
    match listed.await {
        Ok(listed) => Ok(listed == rollup.address),
        Err(error) if error.is_revert_or_missing_contract() => Ok(false),
        Err(error) => Err(error),
    }
}

pub(crate) async fn canonical(reader: &ContractReader, registry: Address) -> Result<Address, L1Error> {
    canonical_at(reader, registry, BlockId::latest()).await.map_err(|error| not_a_registry(registry, error))
}

pub(crate) async fn canonical_at(reader: &ContractReader, registry: Address, block: BlockId) -> Result<Address, L1Error> {
    reader.call_at("Registry.getCanonicalRollup", registry, IRegistry::getCanonicalRollupCall {}, block).await
}

/// Returns the canonical rollup if the registry lists one of `earlier`. All calls read the same block. Otherwise a rollup that is
/// listed between two calls would seem to have come before its predecessor.
pub(crate) async fn canonical_after(
    reader: &ContractReader,
    registry: Address,
    earlier: &[Address],
    block: BlockId,
) -> Result<Option<Address>, L1Error> {
    for rollup in earlier {
        let listed = async {
            let version = reader.call_at("Rollup.getVersion", *rollup, IRollup::getVersionCall {}, block).await?;
            reader.call_at("Registry.getRollup", registry, IRegistry::getRollupCall { version }, block).await
        };
        match listed.await {
            Ok(listed) if listed == *rollup => return canonical_at(reader, registry, block).await.map(Some),
            Err(error) if !error.is_revert_or_missing_contract() => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(None)
}

/// Looks a rollup up in the registry by version. If there is no such version, the number is used as an index into the registry's
/// list of versions.
async fn by_version_or_index(reader: &ContractReader, registry: Address, version: u64) -> Result<Address, L1Error> {
    let number = U256::from(version);
    match reader.call("Registry.getRollup", registry, IRegistry::getRollupCall { version: number }).await {
        Ok(rollup) => return Ok(rollup),
        Err(L1Error::Reverted { .. }) => {}
        Err(error) => return Err(not_a_registry(registry, error)),
    }
    let no_such_rollup = |error: L1Error| {
        if error.revert().is_some() { L1Error::NoSuchRollup { registry, version } } else { error }
    };
    let call = IRegistry::getVersionCall { index: number };
    let version = reader.call("Registry.getVersion", registry, call).await.map_err(no_such_rollup)?;
    reader.call("Registry.getRollup", registry, IRegistry::getRollupCall { version }).await.map_err(no_such_rollup)
}

/// Converts a revert or a malformed response from the first registry call into `L1Error::NotARegistry`. Other errors are returned
/// unchanged.
fn not_a_registry(registry: Address, error: L1Error) -> L1Error {
    match error {
        L1Error::Reverted { .. } | L1Error::Malformed { .. } => {
            L1Error::NotARegistry { address: registry, reason: error.to_string() }
        }
        L1Error::Unreachable(_)
        | L1Error::Rpc { .. }
        | L1Error::NoContract { .. }
        | L1Error::NotARegistry { .. }
        | L1Error::NoSuchRollup { .. }
        | L1Error::OtherChain { .. }
        | L1Error::OtherRollup { .. }
        | L1Error::StillSyncing { .. }
        | L1Error::Stalled { .. }
        | L1Error::Setup { .. } => error,
    }
}
