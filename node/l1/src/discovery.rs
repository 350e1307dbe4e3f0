//! The contracts and constants of a rollup of 4.1.2.

use alloy::primitives::{Address, U256};
use ollin_protocol::field::Fr;
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::L1BlockNumber;

use crate::contract::{IGovernance, IOwned, IRegistry, IRollup};
use crate::error::L1Error;
use crate::outline::Outline;
use crate::reader::{Reader, field, small};
use crate::registry::RollupId;

/// Addresses of one rollup deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contracts {
    /// The registry that was configured.
    pub registry: Address,
    /// The rollup.
    pub rollup: Address,
    /// Its inbox of L1-to-L2 messages.
    pub inbox: Address,
    /// Its outbox.
    pub outbox: Address,
    /// Multicall3.
    pub multicall: Address,
}

/// What a rollup was deployed with. Nothing here changes during its life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollupConstants {
    /// Chain id of L1.
    pub chain_id: u64,
    /// The rollup's version: a hash prefix, not a counter.
    pub rollup_version: u64,
    /// Start of slot 0, seconds since the Unix epoch.
    pub genesis_time: u64,
    /// Seconds.
    pub slot_duration: u64,
    /// Slots.
    pub epoch_duration: u64,
    /// Epochs after which an unproven epoch is pruned, beyond the one that follows it.
    pub proof_submission_epochs: u64,
    /// Members of a committee; 0 switches committees off.
    pub target_committee_size: u64,
    /// The L1 block that created the rollup.
    pub l1_start_block: L1BlockNumber,
    /// Most mana in one checkpoint.
    pub mana_limit: u128,
    /// Root of the archive tree before the first checkpoint.
    pub genesis_archive_root: Fr,
    /// Root of the verification keys' tree: which circuits.
    pub vk_tree_root: Fr,
    /// Hash of the protocol contracts.
    pub protocol_contracts_hash: Fr,
}

/// Reads everything about a rollup that never changes.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/rollup.ts`.
pub(crate) async fn discover(outline: &Outline) -> Result<(Contracts, RollupConstants), L1Error> {
    let (reader, registry, rollup) = (&outline.reader, outline.config.registry, outline.rollup().address);
    let (inbox, outbox) = futures::try_join!(
        reader.call("Rollup.getInbox", rollup, IRollup::getInboxCall {}),
        reader.call("Rollup.getOutbox", rollup, IRollup::getOutboxCall {}),
    )?;
    let contracts = Contracts { registry, rollup, inbox, outbox, multicall: MULTICALL3 };
    Ok((contracts, constants(outline).await?))
}

/// Contracts around the rollup that no duty needs and that `node_getNodeInfo` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Surroundings {
    /// Fee Juice.
    pub fee_asset: Address,
    /// The asset that attesters stake.
    pub staking_asset: Address,
    /// The bridge of Fee Juice.
    pub fee_asset_portal: Address,
    /// Owner of the fee asset.
    pub coin_issuer: Address,
    /// Pays rewards.
    pub reward_distributor: Address,
    /// Governance.
    pub governance: Address,
    /// Collects signals of proposers.
    pub governance_proposer: Address,
    /// The staking escrow.
    pub gse: Address,
}

/// Finds the contracts around the rollup (`l1-contracts/src/core/Rollup.sol`, `governance/Registry.sol`).
pub(crate) async fn surroundings(reader: &Reader, contracts: &Contracts) -> Result<Surroundings, L1Error> {
    let rollup = contracts.rollup;
    let (fee_asset, staking_asset, fee_asset_portal, reward_distributor, gse, governance) = futures::try_join!(
        reader.call("Rollup.getFeeAsset", rollup, IRollup::getFeeAssetCall {}),
        reader.call("Rollup.getStakingAsset", rollup, IRollup::getStakingAssetCall {}),
        reader.call("Rollup.getFeeAssetPortal", rollup, IRollup::getFeeAssetPortalCall {}),
        reader.call("Rollup.getRewardDistributor", rollup, IRollup::getRewardDistributorCall {}),
        reader.call("Rollup.getGSE", rollup, IRollup::getGSECall {}),
        reader.call("Registry.getGovernance", contracts.registry, IRegistry::getGovernanceCall {}),
    )?;
    let (governance_proposer, coin_issuer) = futures::try_join!(
        reader.call("Governance.governanceProposer", governance, IGovernance::governanceProposerCall {}),
        reader.call("FeeAsset.owner", fee_asset, IOwned::ownerCall {}),
    )?;
    Ok(Surroundings {
        fee_asset,
        staking_asset,
        fee_asset_portal,
        coin_issuer,
        reward_distributor,
        governance,
        governance_proposer,
        gse,
    })
}

async fn constants(outline: &Outline) -> Result<RollupConstants, L1Error> {
    let (reader, RollupId { chain_id, address: rollup }) = (&outline.reader, outline.rollup());
    let (version, proof_epochs, committee, start, mana_limit, genesis_archive) = futures::try_join!(
        reader.call("Rollup.getVersion", rollup, IRollup::getVersionCall {}),
        reader.call("Rollup.getProofSubmissionEpochs", rollup, IRollup::getProofSubmissionEpochsCall {}),
        reader.call("Rollup.getTargetCommitteeSize", rollup, IRollup::getTargetCommitteeSizeCall {}),
        reader.call("Rollup.L1_BLOCK_AT_GENESIS", rollup, IRollup::L1_BLOCK_AT_GENESISCall {}),
        reader.call("Rollup.getManaLimit", rollup, IRollup::getManaLimitCall {}),
        reader.call("Rollup.archiveAt", rollup, IRollup::archiveAtCall { checkpointNumber: U256::ZERO }),
    )?;
    let [vk_tree_root, protocol_contracts_hash] = outline.circuits.map(|word| field("eth_getStorageAt", word));
    let Schedule { genesis_time, slot_duration, epoch_duration, .. } = outline.schedule();
    Ok(RollupConstants {
        chain_id,
        rollup_version: small("Rollup.getVersion", version)?,
        genesis_time,
        slot_duration,
        epoch_duration,
        proof_submission_epochs: small("Rollup.getProofSubmissionEpochs", proof_epochs)?,
        target_committee_size: small("Rollup.getTargetCommitteeSize", committee)?,
        l1_start_block: L1BlockNumber::new(small("Rollup.L1_BLOCK_AT_GENESIS", start)?),
        mana_limit: u128::try_from(mana_limit).unwrap_or(u128::MAX),
        genesis_archive_root: field("Rollup.archiveAt", genesis_archive)?,
        vk_tree_root: vk_tree_root?,
        protocol_contracts_hash: protocol_contracts_hash?,
    })
}
