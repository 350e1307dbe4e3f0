//! Votes of proposers that L1 has counted.

use alloy::primitives::{Address, B256};
use alloy::rpc::types::{Filter, Log};
use alloy::sol_types::SolEvent;
use ollin_protocol::units::L1BlockNumber;

use crate::client::L1;
use crate::contract::{IEmpire, IGovernance, IRegistry, IRollup, ISlasher, ITallySlashingProposer};
use crate::error::L1Error;
use crate::logs::{Scrutiny, Shown};
use crate::rollup::Place;

/// A vote was counted: a signal for a governance payload, or a vote to slash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteCounted {
    /// The contract that counted it.
    pub contract: Address,
    /// Whose it is: the proposer of the slot.
    pub voter: Address,
    /// The L1 block.
    pub l1_block: L1BlockNumber,
    /// The transaction.
    pub transaction: B256,
}

impl VoteCounted {
    /// Both events name the voter last.
    pub(crate) fn read(log: &Log) -> Result<Self, L1Error> {
        const CALL: &str = "SignalCast or VoteCast";
        let Place { block, transaction, .. } = Place::of(CALL, log)?;
        let voter = log.topics().get(3).ok_or(L1Error::Malformed { call: CALL, reason: "no voter".to_owned() })?;
        Ok(Self { contract: log.address(), voter: Address::from_word(*voter), l1_block: block, transaction })
    }
}

impl L1 {
    /// Votes that were counted in L1 blocks `from..=to`, in the order of L1, by the contracts that count them now.
    ///
    /// # Errors
    /// [`L1Error`].
    pub async fn votes_counted(
        &self,
        from: L1BlockNumber,
        to: L1BlockNumber,
        scrutiny: Scrutiny,
    ) -> Result<Shown<VoteCounted>, L1Error> {
        let events = vec![IEmpire::SignalCast::SIGNATURE_HASH, ITallySlashingProposer::VoteCast::SIGNATURE_HASH];
        let filter = Filter::new().address(self.vote_contracts().await?.to_vec()).event_signature(events);
        self.logs(filter, from, to, scrutiny).await?.read(VoteCounted::read)
    }

    /// Governance may replace both: they are asked for anew. A rollup without a slasher has zero for the second.
    async fn vote_contracts(&self) -> Result<[Address; 2], L1Error> {
        let (reader, contracts) = (&self.inner.reader, self.contracts());
        let governance = reader.call("Registry.getGovernance", contracts.registry, IRegistry::getGovernanceCall {}).await?;
        let signals = reader.call("Governance.governanceProposer", governance, IGovernance::governanceProposerCall {}).await?;
        let slasher = reader.call("Rollup.getSlasher", contracts.rollup, IRollup::getSlasherCall {}).await?;
        if slasher == Address::ZERO {
            return Ok([signals, slasher]);
        }
        Ok([signals, reader.call("Slasher.PROPOSER", slasher, ISlasher::PROPOSERCall {}).await?])
    }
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

    /// The topics are those of the ABI in npm @aztec/l1-artifacts 4.1.2, `EmpireBaseAbi` and `TallySlashingProposerAbi`.
    #[test]
    fn both_kinds_of_votes_name_their_voter() {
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
