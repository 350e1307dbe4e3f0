//! Reads delegations from the staking registry, which has no getter for them.
//!
//! Source: `StakingRegistry.sol` in github.com/AztecProtocol/ignition-contracts.

use std::ops::RangeInclusive;

use alloy::primitives::{Address, B256, Bytes, U64, U256};
use alloy::sol;
use alloy::sol_types::{SolCall, SolEvent};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::ExecutionEndpoint;
use crate::error::L1Error;
use crate::logs::LogFields;

sol! {
    event StakedWithProvider(uint256 indexed provider, address indexed rollup, address indexed attester, address split, address sender);
    function ROLLUP_REGISTRY() external view returns (address);
}

/// A deposit for one of a provider's keys. The rollup may have rejected it later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Delegation {
    pub block: u64,
    pub attester: Address,
    /// The contract that divides the attester's rewards between the provider and the delegator.
    pub split: Address,
}

impl ExecutionEndpoint {
    /// Requests one provider's delegations in `blocks`, in a single request.
    ///
    /// # Errors
    /// [`L1Error`] if the request fails, or if the answer has any other log. Anybody can list our keys under another provider.
    pub async fn delegations(
        &self,
        registry: Address,
        provider: u64,
        blocks: RangeInclusive<u64>,
    ) -> Result<Vec<Delegation>, L1Error> {
        let topics = [StakedWithProvider::SIGNATURE_HASH, B256::from(U256::from(provider))];
        let filter = json!({"address": registry, "topics": topics, "fromBlock": U64::from(*blocks.start()), "toBlock": U64::from(*blocks.end())});
        let logs: Vec<LogFields> = self.request("eth_getLogs", json!([filter])).await?;
        let delegations = logs.iter().map(LogFields::to_log).filter(|log| !log.removed).map(|log| {
            let event = StakedWithProvider::decode_log(&log.inner).ok().filter(|event| event.provider == U256::from(provider))?;
            let block =
                log.block_number.filter(|block| blocks.contains(block) && event.address == registry && !event.split.is_zero())?;
            Some(Delegation { block, attester: event.attester, split: event.split })
        });
        delegations
            .collect::<Option<_>>()
            .ok_or_else(|| L1Error::Malformed { call: "eth_getLogs", reason: "logs that were not asked for".to_owned() })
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

    /// Checks whether the endpoint shows no log of any contract in three blocks from `block` on. On a public chain, it has pruned them.
    pub async fn lacks_logs_near(&self, block: u64) -> bool {
        let filter = json!({"fromBlock": U64::from(block), "toBlock": U64::from(block.saturating_add(2))});
        self.request::<Vec<IgnoredAny>>("eth_getLogs", json!([filter])).await.is_ok_and(|logs| logs.is_empty())
    }
}
