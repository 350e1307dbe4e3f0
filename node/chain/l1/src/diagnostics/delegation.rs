//! Reads delegations from the staking registry, which has no getter for them, and the outcome of each deposit from the rollups.
//!
//! Source: `StakingRegistry.sol` in github.com/AztecProtocol/ignition-contracts.

use std::collections::BTreeSet;

use alloy::eips::BlockId;
use alloy::primitives::{Address, Bytes};
use alloy::rpc::types::{Filter, Log};
use alloy::sol;
use alloy::sol_types::{SolCall, SolEvent};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::ExecutionEndpoint;
use crate::contract::IRegistry;
use crate::error::L1Error;
use crate::log_scan::{LogScan, ScanStep};
use crate::staking::abi::IStaking::{Deposit, FailedDeposit, ValidatorQueued, getAttesterViewCall};

sol! {
    event StakedWithProvider(uint256 indexed provider, address indexed rollup, address indexed attester, address split, address sender);
    function ROLLUP_REGISTRY() external view returns (address);
}

/// A log about a deposit for an attester.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DepositEvent {
    pub block: u64,
    pub rollup: Address,
    pub attester: Address,
    pub stage: DepositStage,
}

/// The stage that a deposit has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DepositStage {
    /// The deposit has entered the rollup's queue.
    Queued { withdrawer: Address },
    /// The deposit that was just queued is a delegation. The contract `split` divides its rewards.
    Delegated { provider: u64, split: Address },
    /// The deposit has left the queue, and is the attester's stake.
    Accepted { withdrawer: Address },
    /// The deposit has left the queue, and was refunded.
    Rejected { withdrawer: Address },
}

/// A scan of one endpoint for the events of deposits.
#[derive(Debug)]
pub struct DepositScan<'a> {
    logs: LogScan<'a>,
    staking_registry: Address,
}

impl DepositEvent {
    pub(crate) fn read(log: &Log, staking_registry: Address) -> Option<Self> {
        let block = log.block_number?;
        if log.address() == staking_registry {
            let event = StakedWithProvider::decode_log(&log.inner).ok().filter(|event| !event.split.is_zero())?;
            let stage = DepositStage::Delegated { provider: event.provider.try_into().ok()?, split: event.split };
            return Some(Self { block, rollup: event.rollup, attester: event.attester, stage });
        }
        let &[signature, attester, withdrawer] = log.topics() else { return None };
        let withdrawer = Address::from_word(withdrawer);
        let stage = match signature {
            ValidatorQueued::SIGNATURE_HASH => DepositStage::Queued { withdrawer },
            Deposit::SIGNATURE_HASH => DepositStage::Accepted { withdrawer },
            FailedDeposit::SIGNATURE_HASH => DepositStage::Rejected { withdrawer },
            _ => return None,
        };
        Some(Self { block, rollup: log.address(), attester: Address::from_word(attester), stage })
    }
}

impl DepositScan<'_> {
    /// Tries to read the events of the staking registry and of `rollups` in the first blocks of `from..=to`, in log order.
    ///
    /// # Errors
    /// [`L1Error`] if the endpoint fails even for a single block, or if its answer has any other log.
    pub async fn step(&mut self, rollups: &BTreeSet<Address>, from: u64, to: u64) -> Result<ScanStep<DepositEvent>, L1Error> {
        let contracts = Vec::from_iter(rollups.iter().copied().chain([self.staking_registry]));
        let filter = Filter::new().address(contracts).event_signature(vec![
            StakedWithProvider::SIGNATURE_HASH,
            ValidatorQueued::SIGNATURE_HASH,
            Deposit::SIGNATURE_HASH,
            FailedDeposit::SIGNATURE_HASH,
        ]);
        let read = |log| {
            DepositEvent::read(log, self.staking_registry)
                .ok_or_else(|| L1Error::Malformed { call: "eth_getLogs", reason: "logs that were not asked for".to_owned() })
        };
        Ok(match &self.logs.step(&filter, from, to).await? {
            ScanStep::Read { events, last_block } => {
                let events = events.iter().filter(|log| !log.removed).map(read).collect::<Result<_, _>>()?;
                ScanStep::Read { events, last_block: *last_block }
            }
            ScanStep::Narrowed => ScanStep::Narrowed,
            ScanStep::Paused => ScanStep::Paused,
        })
    }
}

impl ExecutionEndpoint {
    pub fn scan_deposits(&self, staking_registry: Address) -> DepositScan<'_> {
        DepositScan { logs: LogScan::new(&self.reader, &self.reader.pool.endpoints()[0]), staking_registry }
    }

    /// Returns the withdrawer of the deposit that `rollup` has accepted for each attester, if any. An exit does not change it.
    ///
    /// # Errors
    /// [`L1Error`] if a request fails.
    pub async fn withdrawers(&self, rollup: Address, attesters: &[Address]) -> Result<Vec<Option<Address>>, L1Error> {
        let calls = Vec::from_iter(attesters.iter().map(|&attester| getAttesterViewCall { attester }));
        let views = self.reader.call_each(rollup, &calls, BlockId::latest()).await?;
        Ok(views.iter().map(|view| Some(view.config.withdrawer).filter(|withdrawer| !withdrawer.is_zero())).collect())
    }

    /// Returns the current rollup of a registry of rollups.
    ///
    /// # Errors
    /// [`L1Error`] if the request fails.
    pub async fn canonical_rollup(&self, registry: Address) -> Result<Address, L1Error> {
        self.reader.call("Registry.getCanonicalRollup", registry, IRegistry::getCanonicalRollupCall {}).await
    }

    /// Returns the registry of rollups to which a staking registry belongs.
    ///
    /// # Errors
    /// [`L1Error`] if the request fails, or the address is no staking registry.
    pub async fn rollup_registry_of(&self, staking_registry: Address) -> Result<Address, L1Error> {
        let call = json!({"to": staking_registry, "data": Bytes::from(ROLLUP_REGISTRYCall {}.abi_encode())});
        let answer: Bytes = self.request("eth_call", json!([call, "latest"])).await?;
        ROLLUP_REGISTRYCall::abi_decode_returns(&answer).map_err(|_| L1Error::Malformed {
            call: "ROLLUP_REGISTRY",
            reason: format!("{staking_registry} is no staking registry"),
        })
    }

    /// Checks whether the endpoint of a public chain has pruned the logs of `block`. It then shows no log of any contract in three
    /// blocks from there on, or refuses the request.
    ///
    /// # Errors
    /// [`L1Error`] if the endpoint does not answer.
    pub async fn lacks_logs_near(&self, block: u64, contract: Address) -> Result<bool, L1Error> {
        match self.reader.logs_in_one_request(&Filter::new(), block, block.saturating_add(2)).await {
            // Some providers refuse every filter without an address.
            Err(L1Error::Rpc { .. }) => match self.count_logs(contract, block..=block).await {
                Err(L1Error::Rpc { .. }) => Ok(true),
                count => count.map(|_| false),
            },
            logs => Ok(logs?.is_empty()),
        }
    }
}
