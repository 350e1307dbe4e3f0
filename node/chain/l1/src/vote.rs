//! Reads the governance signals and slashing votes that proposers have cast on L1.

use alloy::primitives::{Address, B256};
use alloy::rpc::types::{Filter, Log};
use alloy::sol_types::SolEvent;
use ollin_protocol::units::L1BlockNumber;

use crate::client::L1;
use crate::contract::{IEmpire, IGovernance, IRegistry, IRollup, ISlasher, ITallySlashingProposer};
use crate::error::L1Error;
use crate::logs::{FoundEvents, LogCheck};
use crate::reader::ContractReader;
use crate::rollup::LogLocation;
use crate::rollup_basics::RollupBasics;

/// The addresses of the contracts that count proposers' votes. A field is `None` if the deployment has no such contract.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VoteContracts {
    /// The contract that counts signals for governance payloads.
    pub governance: Option<Address>,
    /// The contract that counts votes to slash.
    pub slashing: Option<Address>,
}

/// An L1 event for a counted vote, which is either a signal for a governance payload or a vote to slash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteCounted {
    /// The contract that counted the vote.
    pub contract: Address,
    /// The attester that voted, which is the proposer of the slot.
    pub voter: Address,
    /// The L1 block that contains the event.
    pub l1_block: L1BlockNumber,
    /// The hash of the L1 transaction that emitted the event.
    pub transaction: B256,
}

impl VoteCounted {
    /// Decodes a `SignalCast` or `VoteCast` log. Both events have the voter as their last topic.
    pub(crate) fn read(log: &Log) -> Result<Self, L1Error> {
        const CALL: &str = "SignalCast or VoteCast";
        let LogLocation { block, transaction, .. } = LogLocation::of(CALL, log)?;
        let voter = log.topics().get(3).ok_or(L1Error::Malformed { call: CALL, reason: "no voter".to_owned() })?;
        Ok(Self { contract: log.address(), voter: Address::from_word(*voter), l1_block: block, transaction })
    }
}

impl L1 {
    /// Returns the contracts that currently count votes. A lookup that reverts is an error, so that a scan skips no votes.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn vote_contracts_to_scan(&self) -> Result<VoteContracts, L1Error> {
        let (reader, contracts) = (&self.inner.reader, self.contracts());
        Ok(VoteContracts {
            governance: Some(governance_proposer(reader, contracts.registry).await?),
            slashing: Some(slashing_proposer(reader, contracts.rollup).await?),
        })
    }

    /// Returns the votes that `contracts` have counted in L1 blocks `from..=to`, in log order.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn votes_counted(
        &self,
        contracts: VoteContracts,
        from: L1BlockNumber,
        to: L1BlockNumber,
        scrutiny: LogCheck,
    ) -> Result<FoundEvents<VoteCounted>, L1Error> {
        let events = vec![IEmpire::SignalCast::SIGNATURE_HASH, ITallySlashingProposer::VoteCast::SIGNATURE_HASH];
        // An empty list would match every contract.
        let counters = vec![contracts.governance.unwrap_or_default(), contracts.slashing.unwrap_or_default()];
        let filter = Filter::new().address(counters).event_signature(events);
        self.logs(filter, from, to, scrutiny).await?.read(VoteCounted::read)
    }
}

impl RollupBasics {
    /// Returns the contracts that currently count votes. A lookup that reverts yields `None` for that contract.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn vote_contracts(&self) -> Result<VoteContracts, L1Error> {
        let if_any = |found: Result<Address, L1Error>| match found {
            Err(error) if error.is_revert_or_missing_contract() => Ok(None),
            found => found.map(|address| Some(address).filter(|address| !address.is_zero())),
        };
        Ok(VoteContracts {
            governance: if_any(governance_proposer(&self.reader, self.config.registry).await)?,
            slashing: if_any(slashing_proposer(&self.reader, self.rollup().address).await)?,
        })
    }
}

pub(crate) async fn governance_proposer(reader: &ContractReader, registry: Address) -> Result<Address, L1Error> {
    let governance = reader.call("Registry.getGovernance", registry, IRegistry::getGovernanceCall {}).await?;
    reader.call("Governance.governanceProposer", governance, IGovernance::governanceProposerCall {}).await
}

/// Returns the contract that counts votes to slash, or the zero address if the rollup has no slasher.
async fn slashing_proposer(reader: &ContractReader, rollup: Address) -> Result<Address, L1Error> {
    let slasher = reader.call("Rollup.getSlasher", rollup, IRollup::getSlasherCall {}).await?;
    if slasher.is_zero() { Ok(slasher) } else { reader.call("Slasher.PROPOSER", slasher, ISlasher::PROPOSERCall {}).await }
}

#[cfg(test)]
mod tests {
    use alloy::primitives::{LogData, U256, b256};

    use super::*;

    fn read(data: LogData) -> VoteCounted {
        let inner = alloy::primitives::Log { address: Address::repeat_byte(5), data };
        let (block_hash, transaction_hash) = (Some(B256::ZERO), Some(B256::repeat_byte(6)));
        VoteCounted::read(&Log { inner, block_hash, block_number: Some(7), transaction_hash, ..Log::default() }).unwrap()
    }

    /// Checks that the voter is decoded from both governance signals and slashing votes. The expected event topics come from
    /// `EmpireBaseAbi` and `TallySlashingProposerAbi` in npm @aztec/l1-artifacts 4.1.2.
    #[test]
    fn the_voter_is_decoded_from_governance_signal_and_slashing_vote_events() {
        let signal = b256!("2df1cd192fdb24be652b19858ee33f7fc0aff1a85485e3a44d29d1ef79472f65");
        let vote = b256!("7fe1d4e6b34e228b5dc059fcdc037c71b216fb2417f47c171e505144a5e4f5fc");
        assert_eq!((IEmpire::SignalCast::SIGNATURE_HASH, ITallySlashingProposer::VoteCast::SIGNATURE_HASH), (signal, vote));
        let (voter, one) = (Address::repeat_byte(9), U256::from(1));
        let expected = VoteCounted {
            contract: Address::repeat_byte(5),
            voter,
            l1_block: L1BlockNumber::new(7),
            transaction: B256::repeat_byte(6),
        };
        let signal = IEmpire::SignalCast { payload: Address::repeat_byte(8), round: one, signaler: voter };
        assert_eq!(read(signal.encode_log_data()), expected);
        assert_eq!(read(ITallySlashingProposer::VoteCast { round: one, slot: one, proposer: voter }.encode_log_data()), expected);
    }
}
