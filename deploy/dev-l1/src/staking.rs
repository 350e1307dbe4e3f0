//! Test helpers that simulate what happens to a staker on a real network: being funded, being slashed, and days passing.

use alloy::network::TransactionBuilder;
use alloy::primitives::utils::Unit;
use alloy::primitives::{Address, U256};
use alloy::rpc::types::TransactionRequest;
use alloy::sol_types::SolCall;

use crate::account::DevAccount;
use crate::contracts::{IRollup, ITestToken};
use crate::dev_l1::DevL1;
use crate::error::DevL1Error;

impl DevL1 {
    /// Sets an account's ETH balance, in wei.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn set_balance(&self, account: Address, wei: U256) -> Result<(), DevL1Error> {
        self.rpc().request("anvil_setBalance", (account, wei)).await
    }

    /// Mints `amount` of the staking token for an account.
    ///
    /// # Errors
    /// [`DevL1Error::Transaction`], [`DevL1Error::Rpc`].
    pub async fn mint_stake(&self, to: Address, amount: U256) -> Result<(), DevL1Error> {
        self.send_as(
            DevAccount::at(DevAccount::DEPLOYER)?.address,
            self.staking_asset().await?,
            ITestToken::mintCall { to, amount },
        )
        .await
    }

    /// Returns an account's balance of the staking token.
    ///
    /// # Errors
    /// [`DevL1Error::Contract`].
    pub async fn staking_balance(&self, owner: Address) -> Result<U256, DevL1Error> {
        let asset = ITestToken::new(self.staking_asset().await?, self.rpc().provider());
        asset.balanceOf(owner).call().await.map_err(failed("balanceOf"))
    }

    /// Slashes an attester by impersonating the rollup's slasher. The effect is that of an executed round of slashing votes.
    ///
    /// # Errors
    /// [`DevL1Error::Transaction`], [`DevL1Error::Rpc`].
    pub async fn slash(&self, attester: Address, amount: U256) -> Result<(), DevL1Error> {
        let rollup = self.info().rollup;
        let slasher = self.slasher().await?;
        self.rpc().request::<_, ()>("anvil_impersonateAccount", (slasher,)).await?;
        self.set_balance(slasher, Unit::ETHER.wei()).await?;
        self.send_as(slasher, rollup, IRollup::slashCall { attester, amount }).await
    }

    /// Returns the address of the rollup's slasher.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn slasher(&self) -> Result<Address, DevL1Error> {
        IRollup::new(self.info().rollup, self.rpc().provider()).getSlasher().call().await.map_err(failed("getSlasher"))
    }

    /// Mines a block with the given future timestamp. L1 then stays ahead of the wall clock, so replicas can no longer use it.
    ///
    /// # Errors
    /// [`DevL1Error::Rpc`].
    pub async fn leap_to(&self, timestamp: u64) -> Result<(), DevL1Error> {
        self.rpc().request::<_, ()>("evm_setNextBlockTimestamp", (timestamp,)).await?;
        self.rpc().request::<_, serde_json::Value>("evm_mine", ()).await.map(drop)
    }

    async fn staking_asset(&self) -> Result<Address, DevL1Error> {
        IRollup::new(self.info().rollup, self.rpc().provider()).getStakingAsset().call().await.map_err(failed("getStakingAsset"))
    }

    pub(crate) async fn send_as<C: SolCall>(&self, from: Address, to: Address, call: C) -> Result<(), DevL1Error> {
        // The gas limit is fixed, because an estimate is too low when the call appends a new entry to a history in the contract's
        // storage.
        let request = TransactionRequest::default().with_from(from).with_to(to).with_gas_limit(3_000_000);
        let hash = self.rpc().request("eth_sendTransaction", (request.with_input(call.abi_encode()),)).await?;
        match self.rpc().receipt(hash).await?.status() {
            true => Ok(()),
            false => Err(DevL1Error::Transaction { call: C::SIGNATURE, outcome: "was reverted".to_owned() }),
        }
    }
}

pub(crate) fn failed(call: &'static str) -> impl Fn(alloy::contract::Error) -> DevL1Error {
    move |source| DevL1Error::Contract { call, source: Box::new(source) }
}
