//! An attester's stake: the rollup's terms, its standing, the entry queue.

pub mod abi;

use std::fmt;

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
use crate::reader::{answer, decode_returned, small};
use abi::{IErc20, IGovernance, IGse, IStaking};

/// Entries of the queue in one call: at some 35,000 gas each, below what endpoints allow a call.
const QUEUE_PAGE: u16 = 200;

/// What a rollup asks of stakers. Amounts are in the asset's smallest unit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Terms {
    /// The escrow.
    pub gse: Address,
    /// Where the escrow keeps the stake.
    pub governance: Address,
    /// The token that is staked.
    pub asset: Address,
    /// Its symbol, letters and digits only.
    pub symbol: String,
    /// Its decimal places.
    pub decimals: u8,
    /// What one attester deposits.
    pub activation_threshold: U256,
    /// Below this the escrow ejects an attester.
    pub ejection_threshold: U256,
    /// Below this the rollup does.
    pub local_ejection_threshold: U256,
    /// From an exit to its payment: the longer of the rollup's and governance's delays.
    pub exit_delay_s: u64,
    /// A committee is drawn from the attesters of so many epochs before.
    pub lag_epochs: u64,
}

/// The contract's `Status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// No stake; also while a deposit waits in the queue.
    None,
    /// May be drawn for committees.
    Validating,
    /// An attester that is out of the set, and whose withdrawer has yet to name a recipient for the stake. It was slashed below an
    /// ejection threshold or, from version 6 on, asked to leave with its own key.
    Zombie,
    /// Has left; the stake waits for its delay.
    Exiting,
}

/// What the rollup knows of one attester.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// Its state.
    pub state: State,
    /// What is at stake; zero once it has left.
    pub effective_balance: U256,
    /// Who may make it leave. Stays after an exit; `None` if it was never admitted.
    pub withdrawer: Option<Address>,
    /// Of a zombie, and of one that is exiting.
    pub exit: Option<Exit>,
}

/// Stake on its way out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// How much.
    pub amount: U256,
    /// To whom; a zombie has named nobody yet.
    pub recipient: Option<Address>,
    /// Unix time from which both the rollup and governance release it.
    pub finalizable_at: u64,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "none",
            Self::Validating => "validating",
            Self::Zombie => "zombie",
            Self::Exiting => "exiting",
        })
    }
}

impl L1 {
    /// Evaluates a call at the latest block.
    ///
    /// # Errors
    /// [`L1Error`].
    pub async fn view<C: SolCall>(&self, contract: Address, call: C) -> Result<C::Return, L1Error> {
        self.inner.reader.call(C::SIGNATURE, contract, call).await
    }

    /// The rollup's terms as of now.
    ///
    /// # Errors
    /// [`L1Error`].
    pub async fn staking_terms(&self) -> Result<Terms, L1Error> {
        let rollup = self.contracts().rollup;
        let gse = self.view(rollup, IRollup::getGSECall {}).await?;
        let asset = self.view(rollup, IRollup::getStakingAssetCall {}).await?;
        let governance = self.view(gse, IGse::getGovernanceCall {}).await?;
        let votes = self.view(governance, IGovernance::getConfigurationCall {}).await?;
        // Source: `ConfigurationLib.getWithdrawalDelay`, which has no getter.
        let held = (votes.votingDelay / U256::from(5)).saturating_add(votes.votingDuration).saturating_add(votes.executionDelay);
        Ok(Terms {
            gse,
            governance,
            asset,
            symbol: self.view(asset, IErc20::symbolCall {}).await?.chars().filter(char::is_ascii_alphanumeric).take(16).collect(),
            decimals: self.view(asset, IErc20::decimalsCall {}).await?,
            activation_threshold: self.view(rollup, IStaking::getActivationThresholdCall {}).await?,
            ejection_threshold: self.view(rollup, IStaking::getEjectionThresholdCall {}).await?,
            local_ejection_threshold: self.view(rollup, IStaking::getLocalEjectionThresholdCall {}).await?,
            exit_delay_s: small("Rollup.getExitDelay", self.view(rollup, IStaking::getExitDelayCall {}).await?.max(held))?,
            lag_epochs: self.view(rollup, IStaking::getLagInEpochsForValidatorSetCall {}).await?.saturating_to(),
        })
    }

    /// An attester's standing as of now.
    ///
    /// # Errors
    /// [`L1Error`].
    pub async fn standing(&self, terms: &Terms, attester: Address) -> Result<Standing, L1Error> {
        const CALL: &str = "Rollup.getAttesterView";
        let view = self.call_rollup(CALL, IStaking::getAttesterViewCall { attester }).await?;
        let state = [State::None, State::Validating, State::Zombie, State::Exiting].get(usize::from(view.status)).copied();
        let state = state.ok_or_else(|| L1Error::Malformed { call: CALL, reason: format!("status {}", view.status) })?;
        let mut exit = None;
        if view.exit.exists {
            let held = self.view(terms.governance, IGovernance::getWithdrawalCall { id: view.exit.withdrawalId }).await?;
            exit = Some(Exit {
                amount: view.exit.amount,
                recipient: view.exit.isRecipient.then_some(view.exit.recipientOrWithdrawer),
                finalizable_at: small(CALL, view.exit.exitableAt.max(held.unlocksAt))?,
            });
        }
        let withdrawer = Some(view.config.withdrawer).filter(|withdrawer| !withdrawer.is_zero());
        Ok(Standing { state, effective_balance: view.effectiveBalance, withdrawer, exit })
    }

    /// The attesters whose deposits wait for admission, the next one first. Read it before [`Self::standing`]: one that is admitted in
    /// between is then seen twice, and not missed.
    ///
    /// # Errors
    /// [`L1Error`], also for more than 65,535 of them.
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
    /// [`L1Error::Reverted`] under the name `call` if the contract would refuse it; otherwise [`L1Error`].
    pub async fn estimate_gas(&self, call: &'static str, from: Address, to: Address, calldata: Bytes) -> Result<u64, L1Error> {
        let request = TransactionRequest::default().with_from(from).with_to(to).with_input(calldata);
        answer(call, self.provider().estimate_gas(request).await)
    }
}
