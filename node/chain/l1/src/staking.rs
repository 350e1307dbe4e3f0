//! Reads the rollup's staking parameters, an attester's stake, and the queue of deposits that wait for admission.

pub mod abi;

use alloy::eips::BlockId;
use alloy::network::TransactionBuilder;
use alloy::primitives::{Address, Bytes, U256};
use alloy::providers::Provider;
use alloy::rpc::types::TransactionRequest;
use alloy::sol_types::SolCall;
use serde::Serialize;

use crate::client::L1;
use crate::contract::{Call3, IMulticall3, IRollup};
use crate::error::L1Error;
use crate::reader::{decode_returned, name_call_error, to_u64};
use abi::{IErc20, IGovernance, IGse, IStaking};

/// The number of waiting deposits that are read from the rollup's entry queue in one call. Each costs about 35,000 gas, so the
/// call stays below the gas limit that endpoints set.
const QUEUE_PAGE: u16 = 200;

/// The rollup's staking parameters. Amounts are in the staked token's smallest unit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StakingTerms {
    /// The address of the governance staking escrow (GSE), the contract that keeps attesters' stake in the governance contract.
    pub gse: Address,
    /// The governance contract, in which the staking escrow (GSE) keeps the stake.
    pub governance: Address,
    /// The token that is staked.
    pub asset: Address,
    /// The token's symbol, reduced to letters and digits.
    pub symbol: String,
    pub decimals: u8,
    /// The amount that one attester must deposit.
    pub activation_threshold: U256,
    /// The stake below which the governance staking escrow (GSE) removes an attester from the attester set.
    pub ejection_threshold: U256,
    /// The stake below which the rollup contract removes an attester from the attester set. The staking escrow (GSE) has a
    /// separate threshold.
    pub local_ejection_threshold: U256,
    /// The delay in seconds from starting an exit until the stake can be paid out. It is the longer of the rollup's delay and
    /// governance's delay.
    pub exit_delay_s: u64,
    /// The number of epochs by which committee selection lags. A committee is drawn from the attester set of this many epochs
    /// earlier.
    pub lag_epochs: u64,
}

/// The staking state of an attester, which mirrors the rollup contract's `Status` enum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "snake_case")]
pub enum StakeState {
    /// The attester has no stake, or its deposit is still waiting in the entry queue.
    None,
    /// The attester is active and may be drawn for committees.
    Validating,
    /// The attester has been removed from the attester set, but the account that controls its stake (the withdrawer) has not yet
    /// named a recipient for the stake. The attester was either slashed below an ejection threshold or, from Aztec version 6 on,
    /// requested the exit with its own key.
    Zombie,
    /// The attester has left the set, and its stake is locked until the exit delay has passed.
    Exiting,
}

/// The rollup's record of one attester's stake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StakeStatus {
    pub state: StakeState,
    /// The amount at stake, which is zero once the attester has left.
    pub effective_balance: U256,
    /// The account that may start the attester's exit. It remains set after an exit, and is `None` if the attester was never
    /// admitted.
    pub withdrawer: Option<Address>,
    /// The pending withdrawal, if the state is `Zombie` or `Exiting`.
    pub exit: Option<StakeExit>,
}

/// A pending withdrawal of an attester's stake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StakeExit {
    /// The amount being withdrawn, in the token's smallest unit.
    pub amount: U256,
    /// The account that receives the stake, or `None` if the withdrawer has not named a recipient yet (state `Zombie`).
    pub recipient: Option<Address>,
    /// The Unix time from which both the rollup and governance allow the stake to be paid out.
    pub finalizable_at: u64,
}

impl L1 {
    /// Evaluates a contract call at the latest block, without sending a transaction.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read or the call reverts.
    pub async fn view<C: SolCall>(&self, contract: Address, call: C) -> Result<C::Return, L1Error> {
        self.inner.reader.call(C::SIGNATURE, contract, call).await
    }

    /// Reads the rollup's current staking parameters.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn staking_terms(&self) -> Result<StakingTerms, L1Error> {
        let rollup = self.contracts().rollup;
        let gse = self.view(rollup, IRollup::getGSECall {}).await?;
        let asset = self.view(rollup, IRollup::getStakingAssetCall {}).await?;
        let governance = self.view(gse, IGse::getGovernanceCall {}).await?;
        let votes = self.view(governance, IGovernance::getConfigurationCall {}).await?;
        // Governance has no getter for its withdrawal delay, so the formula is repeated here. Source:
        // `ConfigurationLib.getWithdrawalDelay`.
        let held = (votes.votingDelay / U256::from(5)).saturating_add(votes.votingDuration).saturating_add(votes.executionDelay);
        Ok(StakingTerms {
            gse,
            governance,
            asset,
            symbol: self.view(asset, IErc20::symbolCall {}).await?.chars().filter(char::is_ascii_alphanumeric).take(16).collect(),
            decimals: self.view(asset, IErc20::decimalsCall {}).await?,
            activation_threshold: self.view(rollup, IStaking::getActivationThresholdCall {}).await?,
            ejection_threshold: self.view(rollup, IStaking::getEjectionThresholdCall {}).await?,
            local_ejection_threshold: self.view(rollup, IStaking::getLocalEjectionThresholdCall {}).await?,
            exit_delay_s: to_u64("Rollup.getExitDelay", self.view(rollup, IStaking::getExitDelayCall {}).await?.max(held))?,
            lag_epochs: self.view(rollup, IStaking::getLagInEpochsForValidatorSetCall {}).await?.saturating_to(),
        })
    }

    /// Reads the current status of an attester's stake.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn stake_status(&self, terms: &StakingTerms, attester: Address) -> Result<StakeStatus, L1Error> {
        const CALL: &str = "Rollup.getAttesterView";
        let view = self.call_rollup(CALL, IStaking::getAttesterViewCall { attester }).await?;
        let state = [StakeState::None, StakeState::Validating, StakeState::Zombie, StakeState::Exiting]
            .get(usize::from(view.status))
            .copied();
        let state = state.ok_or_else(|| L1Error::Malformed { call: CALL, reason: format!("status {}", view.status) })?;
        let mut exit = None;
        if view.exit.exists {
            let held = self.view(terms.governance, IGovernance::getWithdrawalCall { id: view.exit.withdrawalId }).await?;
            exit = Some(StakeExit {
                amount: view.exit.amount,
                recipient: view.exit.isRecipient.then_some(view.exit.recipientOrWithdrawer),
                finalizable_at: to_u64(CALL, view.exit.exitableAt.max(held.unlocksAt))?,
            });
        }
        let withdrawer = Some(view.config.withdrawer).filter(|withdrawer| !withdrawer.is_zero());
        Ok(StakeStatus { state, effective_balance: view.effectiveBalance, withdrawer, exit })
    }

    /// Returns the attesters whose deposits are waiting for admission, in queue order. Call this before [`Self::stake_status`],
    /// so that an attester admitted between the two calls is seen twice instead of being missed.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read, or if the queue has more than 65,535 entries.
    pub async fn entry_queue(&self) -> Result<Vec<Address>, L1Error> {
        const CALL: &str = "Rollup.getEntryQueueAt";
        let (reader, rollup, block) = (&self.inner.reader, self.contracts().rollup, BlockId::hash(self.head().await?.hash));
        let length = reader.call_at("Rollup.getEntryQueueLength", rollup, IStaking::getEntryQueueLengthCall {}, block).await?;
        let length = u16::try_from(length).map_err(|_| L1Error::Malformed { call: CALL, reason: format!("{length} entries") })?;
        let mut queue = Vec::new();
        for first in (0..length).step_by(QUEUE_PAGE.into()) {
            let calls = (first..length.min(first.saturating_add(QUEUE_PAGE))).map(|index| Call3 {
                target: rollup,
                allowFailure: false,
                callData: IStaking::getEntryQueueAtCall { index: U256::from(index) }.abi_encode().into(),
            });
            let page = IMulticall3::aggregate3Call { calls: calls.collect() };
            for entry in reader.call_at(CALL, self.contracts().multicall, page, block).await? {
                queue.push(decode_returned::<IStaking::getEntryQueueAtCall>(CALL, &entry.returnData)?.attester);
            }
        }
        Ok(queue)
    }

    /// Simulates a transaction, and returns the gas that it needs.
    ///
    /// # Errors
    /// [`L1Error::Reverted`], labelled with `call`, if the contract would revert. Another [`L1Error`] if L1 cannot be read.
    pub async fn estimate_gas(&self, call: &'static str, from: Address, to: Address, calldata: Bytes) -> Result<u64, L1Error> {
        let request = TransactionRequest::default().with_from(from).with_to(to).with_input(calldata);
        name_call_error(call, self.provider().estimate_gas(request).await)
    }
}
