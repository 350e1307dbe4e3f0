//! Reads what a proposer must know before it signals for a governance payload.
//!
//! Source: npm @aztec/l1-artifacts 4.1.2, `l1-contracts/src/governance/{proposer/EmpireBase,Registry}.sol`.

use std::num::NonZeroU64;

use alloy::primitives::{Address, U256};
use alloy::rpc::types::{Filter, Log};
use alloy::sol_types::SolEvent;
use ollin_protocol::units::{L1BlockNumber, Slot};

use crate::client::L1;
use crate::error::L1Error;
use crate::logs::LogCheck;
use crate::reader::to_u64;
use crate::rollup::LogLocation;
use crate::vote::governance_proposer;

mod abi {
    #![allow(unreachable_pub, reason = "generated")]
    alloy::sol! {
        event PayloadSubmitted(address indexed payload, uint256 indexed round);
        event CanonicalRollupUpdated(address indexed instance, uint256 indexed version);

        function QUORUM_SIZE() external view returns (uint256);
        function ROUND_SIZE() external view returns (uint256);
        function getInstance() external view returns (address);
        function signalCount(address instance, uint256 round, address payload) external view returns (uint256);
    }
}

/// The contract that counts governance signals, with its parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GovernanceRules {
    pub contract: Address,
    /// The number of slots in a round.
    pub round_size: NonZeroU64,
    /// The number of signals in one round with which a payload can be submitted to governance.
    pub quorum: u64,
    /// The canonical rollup, whose proposers alone can signal.
    pub instance: Address,
}

impl L1 {
    /// Returns the contract that now counts governance signals. Governance can replace it, and can change the canonical rollup.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn governance_rules(&self) -> Result<GovernanceRules, L1Error> {
        const ROUND_SIZE: &str = "GovernanceProposer.ROUND_SIZE";
        const QUORUM: &str = "GovernanceProposer.QUORUM_SIZE";
        let reader = &self.inner.reader;
        let contract = governance_proposer(reader, self.contracts().registry).await?;
        let (round_size, quorum, instance) = futures::try_join!(
            reader.call(ROUND_SIZE, contract, abi::ROUND_SIZECall {}),
            reader.call(QUORUM, contract, abi::QUORUM_SIZECall {}),
            reader.call("GovernanceProposer.getInstance", contract, abi::getInstanceCall {}),
        )?;
        let round_size = NonZeroU64::new(to_u64(ROUND_SIZE, round_size)?)
            .ok_or(L1Error::Malformed { call: ROUND_SIZE, reason: "a round has no slots".to_owned() })?;
        Ok(GovernanceRules { contract, round_size, quorum: to_u64(QUORUM, quorum)?, instance })
    }

    /// Returns the number of signals for `payload` so far in the round of `slot`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn signal_count(&self, rules: &GovernanceRules, slot: Slot, payload: Address) -> Result<u64, L1Error> {
        const CALL: &str = "GovernanceProposer.signalCount";
        let call = abi::signalCountCall { instance: rules.instance, round: U256::from(slot.get() / rules.round_size), payload };
        to_u64(CALL, self.inner.reader.call(CALL, rules.contract, call).await?)
    }

    /// Checks whether a contract is deployed at `address`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn has_code(&self, address: Address) -> Result<bool, L1Error> {
        match self.inner.reader.require_code("a contract", address, self.constants().chain_id).await {
            Err(L1Error::NoContract { .. }) => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    /// Returns the payloads that `contract` has submitted to governance in L1 blocks `from..=to`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn payloads_submitted(
        &self,
        contract: Address,
        from: L1BlockNumber,
        to: L1BlockNumber,
    ) -> Result<Vec<Address>, L1Error> {
        let filter = Filter::new().address(contract).event_signature(abi::PayloadSubmitted::SIGNATURE_HASH);
        let payload = |log: &Log| log.topics().get(1).copied().map(Address::from_word);
        Ok(self.logs(filter, from, to, LogCheck::DetectPruning).await?.events.iter().filter_map(payload).collect())
    }

    /// Returns the slot in which our rollup became the canonical one, or `None` if that did not happen in L1 blocks `from..=to`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn slot_of_registration(&self, from: L1BlockNumber, to: L1BlockNumber) -> Result<Option<Slot>, L1Error> {
        const CALL: &str = "CanonicalRollupUpdated";
        let contracts = self.contracts();
        let filter = Filter::new().address(contracts.registry).event_signature(abi::CanonicalRollupUpdated::SIGNATURE_HASH);
        let found = self.logs(filter.topic1(contracts.rollup.into_word()), from, to, LogCheck::DetectPruning).await?;
        let Some(log) = found.events.first() else { return Ok(None) };
        let block = self.block_at(LogLocation::of(CALL, log)?.block).await?;
        let block = block.ok_or(L1Error::Malformed { call: CALL, reason: "the block of the log is unknown".to_owned() })?;
        Ok(Some(self.schedule().slot_at(block.timestamp).unwrap_or_default()))
    }
}
