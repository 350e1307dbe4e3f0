//! Reads the contract addresses and the constants of an Aztec 4.1.2 rollup from L1.

use alloy::primitives::{Address, U256};
use ollin_protocol::field::Fr;
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::L1BlockNumber;

use crate::contract::{IGovernance, IOwned, IRegistry, IRollup};
use crate::error::L1Error;
use crate::reader::{ContractReader, to_field, to_u64};
use crate::registry::RollupId;
use crate::rollup_basics::RollupBasics;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RollupContracts {
    pub registry: Address,
    pub rollup: Address,
    /// The inbox contract for L1-to-L2 messages.
    pub inbox: Address,
    /// The outbox contract for L2-to-L1 messages.
    pub outbox: Address,
    pub multicall: Address,
}

/// The parameters with which a rollup was deployed. They do not change during its lifetime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollupConstants {
    pub chain_id: u64,
    /// The rollup's version. It is the start of a hash rather than a counter, so a higher version need not be newer.
    pub rollup_version: u64,
    /// The start of slot 0, in Unix seconds.
    pub genesis_time: u64,
    /// The length of a slot, in seconds.
    pub slot_duration: u64,
    /// The length of an epoch, in slots.
    pub epoch_duration: u64,
    /// The number of epochs after the end of an epoch in which its proof may still be submitted. An epoch that is still unproven
    /// after that is pruned.
    pub proof_submission_epochs: u64,
    /// The number of members in a committee. The value 0 turns committees off.
    pub target_committee_size: u64,
    /// The L1 block that created the rollup.
    pub l1_start_block: L1BlockNumber,
    /// The maximum mana (L2 gas) that one checkpoint may use.
    pub mana_limit: u128,
    /// The root of the archive tree before the first checkpoint.
    pub genesis_archive_root: Fr,
    /// The root of the tree of verification keys, which identifies the rollup's circuits.
    pub vk_tree_root: Fr,
    /// The hash that identifies the set of protocol contracts that the rollup expects.
    pub protocol_contracts_hash: Fr,
}

/// Reads the rollup's contract addresses and constants, which never change.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/rollup.ts`.
pub(crate) async fn discover(basics: &RollupBasics) -> Result<(RollupContracts, RollupConstants), L1Error> {
    let (reader, registry, rollup) = (&basics.reader, basics.config.registry, basics.rollup().address);
    let (inbox, outbox) = futures::try_join!(
        reader.call("Rollup.getInbox", rollup, IRollup::getInboxCall {}),
        reader.call("Rollup.getOutbox", rollup, IRollup::getOutboxCall {}),
    )?;
    let contracts = RollupContracts { registry, rollup, inbox, outbox, multicall: MULTICALL3 };
    Ok((contracts, constants(basics).await?))
}

/// The addresses of contracts related to the rollup. No duty needs them, but `node_getNodeInfo` reports them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RelatedContracts {
    /// The token in which L2 fees are paid (Fee Juice).
    pub fee_asset: Address,
    pub staking_asset: Address,
    /// The portal that bridges the fee asset to L2.
    pub fee_asset_portal: Address,
    /// The coin issuer, which is the owner of the fee asset's contract.
    pub coin_issuer: Address,
    pub reward_distributor: Address,
    pub governance: Address,
    /// The contract that collects proposers' signals for governance payloads.
    pub governance_proposer: Address,
    /// The governance staking escrow (GSE), the contract that keeps attesters' stake in the governance contract.
    pub gse: Address,
}

/// Reads the addresses of the contracts related to the rollup (see `l1-contracts/src/core/Rollup.sol` and
/// `governance/Registry.sol`).
pub(crate) async fn read_related_contracts(
    reader: &ContractReader,
    contracts: &RollupContracts,
) -> Result<RelatedContracts, L1Error> {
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
    Ok(RelatedContracts {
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

async fn constants(basics: &RollupBasics) -> Result<RollupConstants, L1Error> {
    let (reader, RollupId { chain_id, address: rollup }) = (&basics.reader, basics.rollup());
    let (version, proof_epochs, committee, start, mana_limit, genesis_archive) = futures::try_join!(
        reader.call("Rollup.getVersion", rollup, IRollup::getVersionCall {}),
        reader.call("Rollup.getProofSubmissionEpochs", rollup, IRollup::getProofSubmissionEpochsCall {}),
        reader.call("Rollup.getTargetCommitteeSize", rollup, IRollup::getTargetCommitteeSizeCall {}),
        reader.call("Rollup.L1_BLOCK_AT_GENESIS", rollup, IRollup::L1_BLOCK_AT_GENESISCall {}),
        reader.call("Rollup.getManaLimit", rollup, IRollup::getManaLimitCall {}),
        reader.call("Rollup.archiveAt", rollup, IRollup::archiveAtCall { checkpointNumber: U256::ZERO }),
    )?;
    let [vk_tree_root, protocol_contracts_hash] = basics.circuits.map(|word| to_field("eth_getStorageAt", word));
    let Schedule { genesis_time, slot_duration, epoch_duration, .. } = basics.schedule();
    Ok(RollupConstants {
        chain_id,
        rollup_version: to_u64("Rollup.getVersion", version)?,
        genesis_time,
        slot_duration,
        epoch_duration,
        proof_submission_epochs: to_u64("Rollup.getProofSubmissionEpochs", proof_epochs)?,
        target_committee_size: to_u64("Rollup.getTargetCommitteeSize", committee)?,
        l1_start_block: L1BlockNumber::new(to_u64("Rollup.L1_BLOCK_AT_GENESIS", start)?),
        mana_limit: u128::try_from(mana_limit).unwrap_or(u128::MAX),
        genesis_archive_root: to_field("Rollup.archiveAt", genesis_archive)?,
        vk_tree_root: vk_tree_root?,
        protocol_contracts_hash: protocol_contracts_hash?,
    })
}
