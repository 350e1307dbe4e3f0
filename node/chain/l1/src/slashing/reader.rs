//! Calls the slashing contracts of any release, one request at a time.

use std::num::NonZeroU64;
use std::time::Duration;

use alloy::eips::BlockId;
use alloy::primitives::{Address, U256};
use alloy::sol_types::SolCall;

use super::{SlashingRules, abi};
use crate::contract::ISlasher;
use crate::error::L1Error;
use crate::reader::{ContractReader, to_u64};

/// The value of `SLASHING_PROPOSER_TYPE` for a contract that tallies votes for each validator.
const TALLY: u8 = 1;
/// The maximum number of committee seats that one slashing vote covers. The contract stores 128 bytes, with two bits a seat.
const MAX_SEATS: u64 = 512;
/// The maximum number of slots in a round that the contract accepts.
const MAX_ROUND_SLOTS: u64 = 1024;
/// The number of rounds that the contract stores.
const STORED_ROUNDS: u64 = 128;
/// The number of times that a call is repeated after an error of the endpoint. A member of a provider's load balancer may not have
/// the newest block yet.
const MAX_RETRIES: u32 = 2;

/// A client for the slashing contracts as of one L1 block.
#[derive(Clone, Copy)]
pub(super) struct SlashingReader<'a> {
    pub(super) l1: &'a ContractReader,
    pub(super) block: BlockId,
    /// The pause before each request.
    pub(super) pause: Duration,
}

impl SlashingReader<'_> {
    /// Reads the parameters of the contract that tallies votes for `slasher`. Returns `None` for another kind of contract.
    pub(super) async fn rules(&self, slasher: Address) -> Result<Option<SlashingRules>, L1Error> {
        let contract = self.call(slasher, ISlasher::PROPOSERCall {}).await?;
        // Versions 5 and 6 have only the tally kind, and lack this getter.
        if self.call_if_present(contract, abi::SLASHING_PROPOSER_TYPECall {}).await?.is_some_and(|kind| kind != TALLY) {
            return Ok(None);
        }
        let slots = self.number(contract, abi::ROUND_SIZECall {}).await?;
        let epochs_per_round = self.number(contract, abi::ROUND_SIZE_IN_EPOCHSCall {}).await?;
        let members = self.number(contract, abi::COMMITTEE_SIZECall {}).await?;
        let quorum = self.number(contract, abi::QUORUMCall {}).await?;
        let lifetime = self.number(contract, abi::LIFETIME_IN_ROUNDSCall {}).await?;
        let is_possible = (1..=MAX_SEATS).contains(&members.saturating_mul(epochs_per_round))
            && slots <= MAX_ROUND_SLOTS
            && (1..=slots).contains(&quorum)
            && lifetime < STORED_ROUNDS;
        let (true, Some(round_size), Ok(committee_size)) = (is_possible, NonZeroU64::new(slots), members.try_into()) else {
            let reason = format!(
                "rounds of {slots} slots and {epochs_per_round} committees of {members}, with a quorum of {quorum} and a lifetime \
                 of {lifetime} rounds, are impossible"
            );
            return Err(L1Error::Malformed { call: "the slashing proposer", reason });
        };
        Ok(Some(SlashingRules {
            contract,
            slasher,
            round_size,
            epochs_per_round,
            committee_size,
            quorum,
            offset: self.number(contract, abi::SLASH_OFFSET_IN_ROUNDSCall {}).await?,
            execution_delay: self.number(contract, abi::EXECUTION_DELAY_IN_ROUNDSCall {}).await?,
            lifetime,
            amounts: [
                self.call(contract, abi::SLASH_AMOUNT_SMALLCall {}).await?,
                self.call(contract, abi::SLASH_AMOUNT_MEDIUMCall {}).await?,
                self.call(contract, abi::SLASH_AMOUNT_LARGECall {}).await?,
            ],
        }))
    }

    /// Reads the committees that the votes of `round` are about. An epoch without a committee has an empty list.
    pub(super) async fn committees(&self, rules: &SlashingRules, round: u64) -> Result<Vec<Vec<Address>>, L1Error> {
        let committees = self.call(rules.contract, abi::getSlashTargetCommitteesCall { round: U256::from(round) }).await?;
        let has_right_size = |committee: &Vec<Address>| committee.is_empty() || committee.len() == rules.committee_size;
        if u64::try_from(committees.len()) == Ok(rules.epochs_per_round) && committees.iter().all(has_right_size) {
            return Ok(committees);
        }
        let reason = format!("expected {} committees of {} members", rules.epochs_per_round, rules.committee_size);
        Err(L1Error::Malformed { call: abi::getSlashTargetCommitteesCall::SIGNATURE, reason })
    }

    /// Reads the number of votes in `round`. Returns `None` if the round has been executed.
    pub(super) async fn vote_count(&self, rules: &SlashingRules, round: u64) -> Result<Option<u64>, L1Error> {
        let found = self.call(rules.contract, abi::getRoundCall { round: U256::from(round) }).await?;
        let Some(count) = u64::try_from(found.voteCount).ok().filter(|count| *count <= rules.round_size.get()) else {
            let reason = format!("a round of {} slots cannot have {} votes", rules.round_size, found.voteCount);
            return Err(L1Error::Malformed { call: abi::getRoundCall::SIGNATURE, reason });
        };
        Ok((!found.isExecuted).then_some(count))
    }

    /// Calls a function, which errors name by its signature.
    pub(super) async fn call<C: SolCall + Clone>(&self, contract: Address, call: C) -> Result<C::Return, L1Error> {
        let mut retries = 0;
        loop {
            self.pace().await;
            match self.l1.call_at(C::SIGNATURE, contract, call.clone(), self.block).await {
                Err(error @ L1Error::Rpc { .. }) if retries < MAX_RETRIES && !error.is_revert_or_missing_contract() => {
                    retries += 1;
                }
                result => return result,
            }
        }
    }

    /// Calls a function that only some releases have. Returns `None` if the call reverts.
    pub(super) async fn call_if_present<C: SolCall + Clone>(
        &self,
        contract: Address,
        call: C,
    ) -> Result<Option<C::Return>, L1Error> {
        match self.call(contract, call).await {
            Err(error) if error.is_revert_or_missing_contract() => Ok(None),
            result => result.map(Some),
        }
    }

    pub(super) async fn pace(&self) {
        if !self.pause.is_zero() {
            tokio::time::sleep(self.pause).await;
        }
    }

    async fn number<C: SolCall<Return = U256> + Clone>(&self, contract: Address, call: C) -> Result<u64, L1Error> {
        to_u64(C::SIGNATURE, self.call(contract, call).await?)
    }
}
