//! Deploys a further rollup on the running L1 and makes it canonical, as a network's upgrade does.
//!
//! Source: npm @aztec/l1-artifacts 4.1.2, `script/deploy/DeployRollupForUpgrade.s.sol`,
//! `src/periphery/RegisterNewRollupVersionPayload.sol`.

use alloy::primitives::utils::Unit;
use alloy::primitives::{Address, B256, U64};
use serde::Deserialize;

use crate::account::DevAccount;
use crate::clock::poll_until;
use crate::contracts::{IRollup, IRollupList};
use crate::deployment::{Project, Sending};
use crate::dev_l1::{DevL1, DevL1Info, saturate_to_u64};
use crate::error::DevL1Error;
use crate::packages::Packages;
use crate::parameters::DeployParameters;
use crate::rpc::RECEIPT_TIMEOUT;
use crate::seed::{fix_randao, further_genesis_time, set_genesis_time};
use crate::staking::failed;

/// The differences between a further rollup and the rollup of the L1's profile.
#[derive(Clone, Copy, Debug, Default)]
pub struct NextRollup {
    /// The length of a slot, or `None` for that of the profile.
    pub slot_duration_s: Option<u64>,
    pub circuits: Circuits,
}

/// The circuits that a rollup names. Its contracts are those of Aztec 4.1.2 in either case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Circuits {
    /// The rollup names unknown circuits, so that Ollin treats it like a rollup of version 5 or 6.
    #[default]
    Later,
    /// The rollup names the circuits of Aztec 4.1.2.
    Of412,
}

/// The result that the upgrade script prints.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeployedRollup {
    rollup_address: Address,
    inbox_address: Address,
    rollup_version: u64,
}

impl DevL1 {
    /// Deploys a rollup whose slot 0 has just begun, and returns this L1's description with that rollup in place of the first. The
    /// registry does not list the rollup yet. Calls must not overlap, because they send from the same account.
    ///
    /// If L1 has a seed, the new rollup's slots begin that many seconds after those of the first rollup, modulo the length of a
    /// slot. Each further call adds one second.
    ///
    /// # Errors
    /// [`DevL1Error::Forge`] if the upgrade script fails, [`DevL1Error::Timeout`] if an earlier transaction of that account is
    /// not mined in time, for example because mining is paused.
    pub async fn deploy_rollup(&self, next: NextRollup) -> Result<DevL1Info, DevL1Error> {
        let first = self.info();
        let slot_duration = next.slot_duration_s.unwrap_or(first.slot_duration);
        // A rollup's version is a hash of its parameters, and the registry takes each version only once.
        let unique_mana_target = 100_000_000 + self.rpc().head().await?.number;
        let mut parameters = DeployParameters::of(first.profile, first.funded)?;
        parameters.variables.extend([
            ("REGISTRY_ADDRESS", first.registry.to_string()),
            ("INITIAL_VALIDATORS", "[]".to_owned()),
            ("AZTEC_SLOT_DURATION", slot_duration.to_string()),
            ("AZTEC_MANA_TARGET", unique_mana_target.to_string()),
        ]);
        if next.circuits == Circuits::Later {
            parameters.variables.insert("VK_TREE_ROOT", B256::repeat_byte(5).to_string());
        }
        let project = Project::copy(&Packages::install(self.cache()).await?, &self.cache().join("dev-l1")).await?;
        self.wait_for_deployer_transactions().await?;
        let deployed: DeployedRollup =
            project.run_script("DeployRollupForUpgrade", &parameters, &first.rpc_url, Sending::Together).await?;
        let genesis_time = IRollup::new(deployed.rollup_address, self.rpc().provider()).getGenesisTime().call().await;
        let mut genesis_time = saturate_to_u64("getGenesisTime", genesis_time)?;
        if let Some(seed) = self.take_seed() {
            genesis_time = further_genesis_time(first.genesis_time, genesis_time, slot_duration, seed);
            set_genesis_time(self.rpc(), deployed.rollup_address, genesis_time).await?;
            fix_randao(self.rpc(), deployed.rollup_address, seed).await?;
        }
        Ok(DevL1Info {
            rollup: deployed.rollup_address,
            inbox: deployed.inbox_address,
            rollup_version: deployed.rollup_version,
            genesis_time,
            slot_duration,
            ..first.clone()
        })
    }

    /// Waits until the deployer has no pending transaction, such as the blob that it sends at startup. forge takes its first nonce
    /// from the latest block, and fails if another transaction then uses that nonce.
    async fn wait_for_deployer_transactions(&self) -> Result<(), DevL1Error> {
        let deployer = DevAccount::at(DevAccount::DEPLOYER)?.address;
        let next_nonce = |block: &'static str| self.rpc().request::<_, U64>("eth_getTransactionCount", (deployer, block));
        poll_until(RECEIPT_TIMEOUT, "the deployer's pending transactions to be mined", || async {
            Ok((next_nonce("pending").await? == next_nonce("latest").await?).then_some(()))
        })
        .await
    }

    /// Moves the validators' stake to `rollup` and makes it the registry's canonical rollup, by impersonating governance.
    ///
    /// # Errors
    /// [`DevL1Error::Transaction`] if the registry already lists the rollup.
    pub async fn make_canonical(&self, rollup: Address) -> Result<(), DevL1Error> {
        let staking_escrow = IRollup::new(rollup, self.rpc().provider()).getGSE().call().await.map_err(failed("getGSE"))?;
        for list in [staking_escrow, self.info().registry] {
            let owner = IRollupList::new(list, self.rpc().provider()).owner().call().await.map_err(failed("owner"))?;
            self.rpc().request::<_, ()>("anvil_impersonateAccount", (owner,)).await?;
            self.set_balance(owner, Unit::ETHER.wei()).await?;
            self.send_as(owner, list, IRollupList::addRollupCall { rollup }).await?;
        }
        Ok(())
    }
}
